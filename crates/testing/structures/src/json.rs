//! A JSON document beside a simple tree of values. It goes back and forth between its record and a tree of texts.

mod model;

use crate::copies;
use crate::draw::Draw;
use datatypes::extension::{Extension, Field, Loaded, ReadField};
use fastrand::Rng;
use json::{Arithmetic, Budget, Condition, Error, Fragment, Json, KIND, Number, Origin, Path, Plan, Write};
use model::Model::{Boolean, Container, Integer, Text};
use model::{Change, Model, any_name, any_string, quoted};

/// Sizes of values, on both sides of those of a group, of an item in a run, and of a record.
const SIZES: [usize; 10] = [4, 4, 30, 30, 250, 500, 1500, 3000, 9000, 25_000];
/// A write with many matches is left out if it adds more bytes.
const MOST_GROWTH: usize = 200_000;
/// So many bytes of text cost as much as a repeat.
const BYTES_A_REPEAT: usize = 64;

/// Which values a write changes, seen from the value to which a walk has led.
enum Selector {
    Itself,
    /// The member with this name, which is added if it is missing.
    Member(String),
    Members(Vec<String>),
    /// Every nth element from an index to the one before another.
    Slice(usize, usize, usize),
    Children,
    Descendants,
    DescendantsNamed(String),
}

impl Selector {
    fn path(&self) -> String {
        match self {
            Selector::Itself => String::new(),
            Selector::Member(name) => format!("[{}]", quoted(name)),
            Selector::Members(names) => {
                format!("[{}]", Vec::from_iter(names.iter().map(|name| quoted(name))).join(","))
            }
            Selector::Slice(start, end, step) => format!("[{start}:{end}:{step}]"),
            Selector::Children => ".*".into(),
            Selector::Descendants => "..*".into(),
            Selector::DescendantsNamed(name) => format!("..[{}]", quoted(name)),
        }
    }

    fn apply(&self, change: &Change, value: &mut Model) {
        match (self, value) {
            (Selector::Itself, value) => _ = change.apply(value),
            (Selector::Member(name), Container(_, members)) => {
                let at = members.iter().position(|member| member.0 == *name).unwrap_or(members.len());
                members.extend((at == members.len()).then(|| (name.clone(), Model::Null)));
                change.apply(&mut members[at].1);
            }
            (_, value) => {
                let descends = matches!(self, Selector::Descendants | Selector::DescendantsNamed(_));
                change.apply_within(value, descends, &|name, rank| match self {
                    Selector::Members(names) => names.iter().any(|wanted| wanted == name),
                    Selector::Slice(start, end, step) => {
                        (*start..*end).contains(&rank) && (rank - start).is_multiple_of(*step)
                    }
                    Selector::DescendantsNamed(wanted) => wanted == name,
                    _ => true,
                })
            }
        }
    }
}

fn write_of(change: &Change, selector: &Selector) -> Write {
    let fragment = |text: String| Fragment::parse(text.as_bytes()).expect("the model's text is valid");
    match change {
        Change::Set(value) if matches!(selector, Selector::Member(_)) => {
            Write::Set(fragment(value.text()), Condition::Always)
        }
        Change::Set(value) => Write::Set(fragment(value.text()), Condition::IfPresent),
        Change::Merge(patch) => Write::Merge(fragment(patch.text())),
        Change::Delete => Write::Delete,
        Change::Clear => Write::Clear,
        Change::Toggle => Write::Toggle,
        Change::Add(added) => Write::Compute(Arithmetic::Add, Number::Integer((*added).into())),
        Change::Append(string) => Write::AppendString(fragment(quoted(string))),
        Change::Insert(index, values) => {
            let texts: Vec<String> = values.iter().map(Model::text).collect();
            let all =
                Fragment::parse_all(texts.iter().map(String::as_bytes)).expect("the model's text is valid");
            Write::Insert(index.map(|index| index as i64), all)
        }
        Change::Pop(index) => Write::Pop(*index as i64),
        Change::Trim(first, last) => Write::Trim(*first as i64, *last as i64),
    }
}

/// The choices that all repeats of a write share.
struct Repeated {
    kind: usize,
    /// Where the write is in its container: at the front, at the end, in the middle or anywhere.
    place: usize,
    /// How many neighbours it adds or removes at most, and the size of a new value.
    width: usize,
    bytes: usize,
    rng: Rng,
}

impl Repeated {
    fn value(&mut self) -> Model {
        Model::any(self.bytes, &mut self.rng)
    }

    /// Returns a write that suits a value.
    fn next(&mut self, value: &Model) -> (Selector, Change) {
        let (all, width) = (value.children(), self.rng.usize(1..=self.width));
        let at = [0, all.len(), all.len() / 2, self.rng.usize(..=all.len())][self.place];
        let first = at.min(all.len().saturating_sub(width));
        let neighbours = match value {
            Container(true, _) if !all.is_empty() => {
                let names = all[first..].iter().take(width).map(|member| member.0.clone());
                // A path has room for few long names.
                let fitting = names.enumerate().filter(|(nth, name)| *nth < 10 || name.len() < 100);
                Selector::Members(fitting.map(|(_, name)| name).collect())
            }
            Container(false, _) => Selector::Slice(first, first + width, self.rng.usize(1..3)),
            _ => Selector::Children,
        };
        match (self.kind, value) {
            (0..6, Container(true, _)) => {
                (Selector::Member(any_name(2 * all.len() + 50, &mut self.rng)), Change::Set(self.value()))
            }
            (0..6, Container(false, _)) => {
                let small: Vec<Model> = (1..width).map(|_| Model::any(4, &mut self.rng)).collect();
                let index = (self.place != 1).then_some(at);
                (Selector::Itself, Change::Insert(index, [vec![self.value()], small].concat()))
            }
            (6, Container(false, _)) => (Selector::Itself, Change::Pop(at)),
            (7, Container(false, _)) => (
                Selector::Itself,
                Change::Trim(width - 1, all.len().saturating_sub(self.rng.usize(..=width))),
            ),
            (6..9, Container(..)) => (neighbours, Change::Delete),
            (9, Container(..)) => (neighbours, Change::Set(self.value())),
            (10 | 11, Container(..)) => (neighbours, self.for_many()),
            (12, Container(..)) => (Selector::Children, self.for_many()),
            (13, Container(..)) => (Selector::Descendants, self.for_many()),
            (14, Container(..)) => match (any_name(4, &mut self.rng), self.for_many()) {
                // A patch would add the member where the path has no match.
                (name, Change::Merge(value)) => (Selector::DescendantsNamed(name), Change::Set(value)),
                (name, change) => (Selector::DescendantsNamed(name), change),
            },
            (0..14, Text(_)) => (Selector::Itself, Change::Append(any_string(self.bytes / 4, &mut self.rng))),
            (0..10, Integer(_)) => (Selector::Itself, Change::Add(950)),
            (0..10, Boolean(_)) => (Selector::Itself, Change::Toggle),
            // The text keeps its length, but the items get other places.
            (18 | 19, Container(is_object, _)) => {
                (Selector::Itself, Change::Set(Container(*is_object, all.iter().rev().cloned().collect())))
            }
            (15 | 16, _) => (Selector::Itself, Change::Merge(self.value())),
            _ => (Selector::Itself, Change::Set(self.value())),
        }
    }

    /// Returns a write that any number of values of any type can take.
    fn for_many(&mut self) -> Change {
        match self.rng.u8(..12) {
            0 => Change::Clear,
            1 => Change::Delete,
            2 => Change::Toggle,
            3 | 4 => Change::Add(self.rng.i64(-999..999)),
            5 | 6 => Change::Append(any_string(self.bytes, &mut self.rng)),
            7 | 8 => Change::Insert(self.rng.bool().then_some(0), vec![self.value()]),
            9 => Change::Pop(self.rng.usize(..3)),
            10 => Change::Trim(1, self.rng.usize(..100)),
            _ => Change::Merge(self.value()),
        }
    }
}

fn root(document: &Extension) -> Json<'_> {
    json::view(document.as_ref()).expect("the value is a document")
}

/// Returns the text that a snapshot writes, so many bytes at a time.
fn saved(document: &Extension, budget: usize) -> Vec<u8> {
    let Extension::Large(value) = document else {
        return root(document).text().expect("a record is text").to_vec();
    };
    match value.field(0) {
        Some(Field::Bytes(text)) => text.to_vec(),
        Some(Field::Printed(len)) => {
            let (mut text, mut place) = (Vec::new(), Vec::new());
            while text.len() < len {
                let before = text.len();
                value.print(0, &mut place, budget, &mut text);
                assert!((1..=budget).contains(&(text.len() - before)));
            }
            text
        }
        other => panic!("a document has no {other:?}"),
    }
}

/// Compares a value with its model, by the functions that commands read it with.
fn assert_reads(value: Json<'_>, model: &Model) {
    match model {
        Text(string) => {
            assert_eq!(
                (value.string_len(), value.string()),
                (Some(string.len()), Some(string.as_bytes().into()))
            )
        }
        Container(_, all) => {
            assert_eq!((value.count(), value.children().count()), (all.len(), all.len()));
            for (child, (name, model)) in value.children().zip(all) {
                assert_eq!(json::unescape(child.name), name.as_bytes());
                assert_reads(child.value, model);
            }
        }
        _ => assert_eq!(value.text(), Some(model.text().as_bytes())),
    }
}

struct Life {
    document: Extension,
    model: Model,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let model = Model::any(draw.pick(&SIZES), &mut draw.rng());
    let mut life =
        Life { document: json::parse_document(model.text().as_bytes()).expect("valid text"), model };
    while !draw.is_over() {
        match draw.below(10) {
            0..8 => life.write(draw),
            8 => life.copy(draw),
            _ => assert_reads(root(&life.document), &life.model),
        }
        json::check_invariants(life.document.as_ref());
        let text = life.model.text();
        assert!(
            saved(&life.document, 1 + draw.size(10_000)) == text.as_bytes(),
            "the text is not the model's"
        );
        draw.spend(text.len() / 8 / BYTES_A_REPEAT);
    }
    copies::dismantle(life.document, draw);
}

impl Life {
    /// Walks to a value. Returns its path and its ranks.
    fn walk(&self, draw: &mut Draw) -> (String, Vec<usize>) {
        let (mut value, mut path, mut ranks) = (&self.model, "$".to_string(), Vec::new());
        for _ in 0..draw.size(7) {
            let all = value.children();
            let Some(longest) = (0..all.len()).max_by_key(|&rank| all[rank].1.children().len()) else {
                break;
            };
            let rank = if draw.flag() { longest } else { draw.below(all.len()) };
            path += &match value {
                Container(true, _) => format!("[{}]", quoted(&all[rank].0)),
                _ if rank.is_multiple_of(2) => format!("[{rank}]"),
                _ => format!("[-{}]", all.len() - rank),
            };
            ranks.push(rank);
            value = &all[rank].1;
        }
        (path, ranks)
    }

    /// Repeats a write at one value. The first one may be taken back before it counts.
    fn write(&mut self, draw: &mut Draw) {
        let ((path, ranks), mut undoing) = (self.walk(draw), draw.below(4));
        let (kind, place, width, bytes) =
            (draw.below(20), draw.below(4), 1 + draw.size(300), draw.pick(&SIZES));
        let mut repeated = Repeated { kind, place, width, bytes, rng: draw.rng() };
        for _ in 0..=if kind < 10 { draw.size(2000) * 4 / bytes.min(400) } else { 0 } {
            let (selector, change) = repeated.next(self.model.at(&ranks));
            let (path, write) = (path.clone() + &selector.path(), write_of(&change, &selector));
            let (parsed, root) =
                (Path::parse(path.as_bytes()).expect("the path is valid"), root(&self.document));
            let plan = match write.plan(root, &parsed, Origin::Ringslot, &mut Budget::unlimited()) {
                Err(Error::TooDeep) => return,
                plan => plan.expect("the write is valid"),
            };
            let growth = plan.edits.multiplied_growth(root).unwrap_or(0);
            if growth > MOST_GROWTH || draw.is_over() {
                return;
            }
            draw.spend(1 + (growth + bytes + 16 * plan.changed + root.text_len() / 256) / BYTES_A_REPEAT);
            if !plan.edits.is_empty() {
                self.undo(&plan, std::mem::take(&mut undoing));
                plan.edits.apply(&mut self.document);
            }
            selector.apply(&change, self.model.at(&ranks));
        }
    }

    /// Takes a write back: as JSON.MSET does, or as for a script, whose command has run or has failed.
    fn undo(&mut self, plan: &Plan<'_>, how: usize) {
        match (how, &self.document) {
            (1, _) => plan.edits.apply_reversibly(&mut self.document).apply(&mut self.document),
            (2 | 3, Extension::Large(value)) => {
                let Some(undo) = plan.edits.undo(&***value, usize::MAX) else { return };
                if how == 2 {
                    plan.edits.apply(&mut self.document);
                }
                let Extension::Large(value) = &mut self.document else {
                    panic!("with an undo, it stays a tree")
                };
                undo.apply(&mut ***value);
            }
            _ => return,
        }
        assert!(saved(&self.document, usize::MAX) == self.model.text().as_bytes(), "the write is not undone");
    }

    fn copy(&mut self, draw: &mut Draw) {
        self.document = match draw.below(4) {
            0 => self.document.clone(),
            1 => copies::loaded_extension(&self.document),
            2 => copies::stored(std::mem::replace(&mut self.document, Extension::Absent(Vec::new())), draw),
            _ => {
                let (text, budget) =
                    (ReadField::Bytes(saved(&self.document, usize::MAX)), 1 + draw.size(10_000));
                match (KIND.load)(KIND.formats[0], &mut vec![text].into()).expect("saved text is valid") {
                    Loaded::Value(value) => value,
                    Loaded::Unfinished(mut loading) => loop {
                        if let Some(value) = loading.step(budget).expect("saved text is valid") {
                            break value;
                        }
                    },
                }
            }
        };
    }
}
