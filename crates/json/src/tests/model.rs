//! Random writes against a plain tree of values, on documents that cross the limits of all forms.

use super::*;
use proptest::prelude::*;

#[derive(Clone, Debug, PartialEq)]
enum Model {
    /// The text of null, a boolean or an integer.
    Scalar(String),
    String(String),
    /// Whether it is an object, and the children. Those of an array have no names.
    Container(bool, Vec<(String, Model)>),
}
use Model::{Container, Scalar};

impl Model {
    fn text(&self) -> String {
        let mut text = Vec::new();
        self.print(&mut text);
        String::from_utf8(text).expect("UTF-8")
    }

    fn print(&self, into: &mut Vec<u8>) {
        let quote = |string: &str, into: &mut Vec<u8>| serde_json::to_writer(into, string).expect("a string");
        match self {
            Scalar(text) => into.extend_from_slice(text.as_bytes()),
            Model::String(string) => quote(string, into),
            Container(is_object, all) => {
                into.push(if *is_object { b'{' } else { b'[' });
                for (rank, (name, value)) in all.iter().enumerate() {
                    into.extend((rank > 0).then_some(b','));
                    if *is_object {
                        quote(name, into);
                        into.push(b':');
                    }
                    value.print(into);
                }
                into.push(if *is_object { b'}' } else { b']' });
            }
        }
    }

    fn merge(&mut self, patch: &Model) {
        let Container(true, changes) = patch else { return *self = patch.clone() };
        if !matches!(self, Container(true, _)) {
            *self = Container(true, Vec::new());
        }
        let Container(_, members) = self else { unreachable!() };
        for (name, change) in changes {
            let at = members.iter().position(|member| member.0 == *name).unwrap_or_else(|| {
                members.push((name.clone(), Scalar("null".into())));
                members.len() - 1
            });
            members[at].1.merge(change);
            if members[at].1 == Scalar("null".into()) {
                members.remove(at);
            }
        }
    }
}

struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        (self.0 >> 33) as usize % bound
    }

    fn size(&mut self) -> usize {
        [4, 4, 30, 30, 300, 300, 1500, 3000, 9000, 25_000][self.below(10)]
    }

    fn name(&mut self, among: usize) -> String {
        let number = self.below(among);
        match self.below(200) {
            0 => format!("{}{number}", "long".repeat(600)),
            1..20 => format!("\"é,]\\{number}"),
            _ => format!("k{number}"),
        }
    }

    fn string(&mut self, bytes: usize) -> String {
        (0..self.below(bytes + 1)).map(|_| b"abcdefgh\"\\\n\x01{[,:]}"[self.below(18)] as char).collect()
    }

    /// Returns a value whose text has about so many bytes.
    fn value(&mut self, bytes: usize) -> Model {
        match self.below(if bytes < 12 { 9 } else { 40 }) + if bytes < 12 { 0 } else { 5 } {
            0 => Scalar("null".into()),
            1 => Scalar(["true", "false"][self.below(2)].into()),
            2..5 => Scalar(self.below(1000).to_string()),
            5 | 6 | 9 | 10 => Model::String(self.string(bytes)),
            kind => {
                let count = [bytes / 10, bytes / 100, self.below(6)][self.below(3)].min(bytes / 4);
                let mut children = Vec::new();
                let mut names = std::collections::HashSet::new();
                for _ in 0..count {
                    let name = if kind % 2 == 0 { self.name(2 * count) } else { String::new() };
                    if name.is_empty() || names.insert(name.clone()) {
                        children.push((name, self.value(bytes / count.max(2))));
                    }
                }
                Container(kind % 2 == 0, children)
            }
        }
    }

    fn any_value(&mut self) -> Model {
        let bytes = self.size();
        self.value(bytes)
    }
}

fn step(name: &str) -> String {
    format!("[{}]", serde_json::to_string(name).expect("a string"))
}

/// Walks to a random value. Returns its path and the value.
fn walk<'m>(mut value: &'m mut Model, dice: &mut Dice) -> (String, &'m mut Model) {
    let mut path = "$".to_string();
    while matches!(value, Container(_, all) if !all.is_empty()) && dice.below(5) < 3 {
        let Container(is_object, all) = value else { unreachable!() };
        let at = dice.below(all.len());
        path += &match (*is_object, dice.below(2)) {
            (true, _) => step(&all[at].0),
            (false, 0) => format!("[{at}]"),
            (false, _) => format!("[-{}]", all.len() - at),
        };
        value = &mut all[at].1;
    }
    (path, value)
}

/// Changes a value of the model. Returns what has to be added to its path, and the write that does the same.
fn change(value: &mut Model, dice: &mut Dice) -> (String, Write) {
    let new = dice.any_value();
    let given = fragment(&new.text());
    let (here, set) = (String::new(), Write::Set(given.clone(), Condition::Always));
    match (dice.below(20), &mut *value) {
        (0, _) => {
            *value = new;
            (here, set)
        }
        (1 | 2, _) | (3..6, Container(true, _)) if matches!(new, Container(true, _)) => {
            value.merge(&new);
            (here, Write::Merge(given))
        }
        (_, Model::String(string)) => {
            let bytes = dice.size();
            let added = dice.string(bytes / 4);
            string.push_str(&added);
            (here, Write::AppendString(fragment(&Model::String(added).text())))
        }
        (_, Scalar(text)) => match (text.parse::<i128>(), text.parse::<bool>()) {
            (Ok(old), _) => {
                *text = (old + 950).to_string();
                (here, Write::Compute(Arithmetic::Add, Number::Integer(950)))
            }
            (_, Ok(old)) => {
                *text = (!old).to_string();
                (here, Write::Toggle)
            }
            _ => {
                *value = new;
                (here, set)
            }
        },
        (6, Container(_, all)) if dice.below(4) == 0 => {
            all.clear();
            (here, Write::Clear)
        }
        (7, Container(_, all)) => {
            let numbers =
                all.iter_mut()
                    .filter_map(|child| if let Scalar(text) = &mut child.1 { Some(text) } else { None });
            numbers.for_each(|text| {
                *text = text.parse::<i128>().map_or(text.clone(), |old| (old + 99).to_string())
            });
            (".*".into(), Write::Compute(Arithmetic::Add, Number::Integer(99)))
        }
        (8..13, Container(true, all)) if !all.is_empty() => {
            let (start, count) = (dice.below(all.len()), 1 + dice.below(2) * dice.below(300));
            let names: Vec<_> =
                all.drain(start..all.len().min(start + count)).map(|member| member.0).take(300).collect();
            (
                format!("[{}]", joined(names.len(), |at| step(&names[at]).trim_matches(['[', ']']).into())),
                Write::Delete,
            )
        }
        (_, Container(true, all)) => {
            let name = dice.name(2 * all.len() + 1);
            match all.iter_mut().find(|member| member.0 == name) {
                Some(member) => member.1 = new,
                None => all.push((name.clone(), new)),
            }
            (step(&name), set)
        }
        (kind, Container(false, all)) => change_array(all, kind, new, dice),
    }
}

fn change_array(all: &mut Vec<(String, Model)>, kind: usize, new: Model, dice: &mut Dice) -> (String, Write) {
    let at = dice.below(all.len() + 1);
    match kind {
        8..11 if !all.is_empty() => {
            let at = [0, at.min(all.len() - 1), all.len() - 1][dice.below(3)];
            all.remove(at);
            (String::new(), Write::Pop(at as i64))
        }
        11 => {
            let (start, stop) = (at / 3, all.len() - dice.below(all.len() + 1) / 3);
            *all = all[start..all.len().min(stop + 1)].to_vec();
            (String::new(), Write::Trim(start as i64, stop as i64))
        }
        12 => {
            let (stride, mut indexes) = (1 + dice.below(3), 0..);
            all.retain(|_| {
                indexes.next().is_some_and(|index| index < at || !(index - at).is_multiple_of(stride))
            });
            (format!("[{at}::{stride}]"), Write::Delete)
        }
        _ => {
            let mut added = vec![new];
            added.extend((0..dice.below(2) * dice.below(400)).map(|_| dice.value(4)));
            let texts: Vec<_> = added.iter().map(Model::text).collect();
            let given = Fragment::parse_all(texts.iter().map(String::as_bytes)).expect("valid texts");
            let index = kind.is_multiple_of(2).then_some(at);
            let at = index.unwrap_or(all.len());
            all.splice(at..at, added.into_iter().map(|value| (String::new(), value)));
            (String::new(), Write::Insert(index.map(|at| at as i64), given))
        }
    }
}

/// Checks that every value is found by its rank and by its name.
fn check_lookups(value: Json<'_>, model: &Model) {
    match model {
        Scalar(text) => assert_eq!(value.text(), Some(text.as_bytes())),
        Model::String(string) => {
            assert_eq!(
                (value.string_len(), value.string()),
                (Some(string.len()), Some(string.as_bytes().into()))
            );
        }
        Container(is_object, all) => {
            assert_eq!((value.count(), value.children().count()), (all.len(), all.len()));
            assert!(value.member(b"absent").is_none() && value.child(all.len()).is_none());
            for (rank, (child, (name, model))) in value.children().zip(all).enumerate() {
                assert_eq!(unescape(child.name), name.as_bytes());
                assert_eq!(value.member(child.name).map(|found| found.0), is_object.then_some(rank));
                check_lookups(value.child(rank).expect("it is there"), model);
            }
        }
    }
}

fn run(seed: u64) {
    let dice = &mut Dice(seed);
    let mut model = dice.any_value();
    let mut stored = document(&model.text());
    for round in 0..120 {
        let before = model.text();
        let (path, value) = walk(&mut model, dice);
        let (more, write) = change(value, dice);
        let (path, after) = (path + &more, model.text());
        let parsed = Path::parse(path.as_bytes()).expect("a valid path");
        let plan = write
            .plan(root(&stored), &parsed, Origin::Ringslot, &mut Budget::unlimited())
            .expect("a valid write");
        let undo =
            if let Extension::Large(value) = &stored { plan.edits.undo(&***value, usize::MAX) } else { None };
        match (dice.below(4), undo) {
            (0, _) => plan.edits.apply_reversibly(&mut stored).apply(&mut stored),
            (1 | 2, Some(undo)) => {
                if dice.below(4) > 0 {
                    plan.edits.apply(&mut stored);
                }
                let Extension::Large(value) = &mut stored else {
                    panic!("with an undo, the value stays on the heap")
                };
                undo.apply(&mut ***value);
            }
            _ => {}
        }
        assert!(text_of(root(&stored)) == before, "round {round}: {path} is not undone");
        plan.edits.apply(&mut stored);
        assert!(saved(&stored, 1 + dice.size()) == after.as_bytes(), "round {round}: {path} {write:?}");
        match &stored {
            Extension::Compact(_, record) => assert!(record.len() <= Extension::COMPACT_MAX),
            _ => assert!((after.len()..5 * after.len()).contains(&root(&stored).memory())),
        }
        if round % 8 == 0 {
            check_lookups(root(&stored), &model);
        }
        match dice.below(30) {
            0 => stored = load(after.as_bytes(), 1 + dice.size()).expect("saved text is valid"),
            1 => stored = stored.clone(),
            _ => {}
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn random_writes_agree_with_a_plain_tree(seed: u64) {
        run(seed);
    }

    #[test]
    fn a_number_is_spelled_as_its_value_is_printed(written in r"-?(0|[1-9][0-9]{0,17})(\.0{0,7}[0-9]{1,12})?") {
        let mut printed = Vec::new();
        Number::read(written.as_bytes()).print(&mut printed);
        prop_assert_eq!(fragment(&written).text, printed);
    }
}
