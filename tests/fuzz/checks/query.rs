//! Definitions, documents, queries and pipelines of search, with any arguments.
//!
//! A line is a command, and tabs separate its arguments. Its first byte says which: `c` FT.CREATE, `l` FT.ALTER, `h` a hash, `j` a JSON
//! document, `s` FT.SEARCH, `a` FT.AGGREGATE, `y` FT.HYBRID, `p` the bytes of a part. Nothing may panic, a definition has to come back from its
//! arguments, and a search has to give the same in one step on one index as in many steps on three.

#[path = "../../../crates/values/search/tests/support/mod.rs"]
mod support;

use resp::Protocol;
use search::{Answer, Figures, Need, Part, Round, Statistics};
use support::{Node, Stored, bytes_of, show, slices, split};

const SCHEMA: &str = "i SCHEMA t TEXT INDEXEMPTY u TEXT NOSTEM SORTABLE g TAG INDEXMISSING n NUMERIC p GEO \
    v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2";
const DOCUMENTS: [&str; 4] = [
    "a t 'red foxes jump' u Fox g x,y n 1 p 1,2 v a",
    "b t 'a fox is red' g y n -2.5 p 1.1,2 v c",
    "c t '' u 'jumping red' n inf v d",
    "d g 'z z' other 1",
];

fn nodes(definition: &[Vec<u8>]) -> Option<[Node; 2]> {
    let mut nodes = [Node::new(definition, 1).ok()?, Node::new(definition, 3).ok()?];
    for document in DOCUMENTS.map(split) {
        nodes.iter_mut().for_each(|node| node.put(&document[0], Stored::hash(&document[1..]), None));
    }
    Some(nodes)
}

pub fn check(input: &[u8]) {
    let mut both = nodes(&split(SCHEMA)).expect("the schema is valid");
    for line in input.split(|&byte| byte == b'\n').take(16) {
        let Some((&kind, rest)) = line.split_first() else { continue };
        let mut args = vec![b"i".to_vec()];
        args.extend(rest.split(|&byte| byte == b'\t').map(<[u8]>::to_vec));
        match kind {
            b'c' => both = nodes(&args).unwrap_or(both),
            b'l' => {
                if let Ok(altered) = both[0].definition.altered(search::Family::Valkey, slices(&args)) {
                    both = nodes(&altered.arguments()).expect("an altered definition is valid");
                    assert_eq!(*both[0].definition, altered);
                }
            }
            b'h' | b'j' => {
                for node in &mut both {
                    match if kind == b'h' {
                        Some(Stored::hash(&args[2..]))
                    } else {
                        Stored::json(&args[args.len() - 1])
                    } {
                        Some(value) => node.put(&args[1], value, None),
                        None => node.delete(&args[1]),
                    }
                }
            }
            b'p' => {
                let _ = (Statistics::decode(rest), Figures::decode(rest), Round::decode(rest));
                let request = both[0]
                    .request(&split("FT.AGGREGATE i * APPLY 1 AS x SORTBY 1 @x"))
                    .expect("the request is valid");
                let mut answer = Answer::new(request, Protocol::Resp3, search::PAGE_ROWS);
                answer.handle_parts(Vec::from_iter(Part::decode(rest)));
                if answer.step(usize::MAX) == Ok(Need::Nothing) {
                    show(&bytes_of(&mut answer));
                }
            }
            b'y' => {
                args.insert(0, "FT.HYBRID".into());
                ask(&mut both, &args, true);
            }
            _ => {
                args.insert(0, if kind == b'a' { "FT.AGGREGATE" } else { "FT.SEARCH" }.into());
                ask(&mut both, &args, kind != b'a');
            }
        }
    }
}

/// The last digits of a standard deviation depend on the order of the rows, so only searches are compared.
fn ask([one, three]: &mut [Node; 2], command: &[Vec<u8>], compares: bool) {
    let protocol = [Protocol::Resp2, Protocol::Resp3][command.concat().len() % 2];
    let replies = [(one, search::STEP), (three, 1)].map(|(node, budget)| {
        let mut answer = node.run_in(protocol, command, budget, &mut |_| {}).ok()?;
        Some(show(&bytes_of(&mut answer)))
    });
    assert!(!compares || replies[0] == replies[1], "{replies:?}");
}
