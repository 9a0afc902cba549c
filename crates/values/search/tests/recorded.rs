//! Answers of Redis Stack that valkey-search has recorded, and commands that libraries have sent. They are not part of this project:
//! the variable `RINGSLOT_SEARCH_SAMPLES` names their folder. So the tests run only when they are asked for:
//!
//!     RINGSLOT_SEARCH_SAMPLES=/path/to/folder make test-recorded
//!
//! In `text.jsonl.xz` and `aggregate.jsonl.xz`, a line has the commands of a `setup`, or a `command` with its `reply` or `error`.

use crate::support::{Node, Stored, split};
use resp::Response;
use serde_json::Value as Json;
use std::collections::BTreeMap;

fn folder() -> String {
    std::env::var("RINGSLOT_SEARCH_SAMPLES").expect("RINGSLOT_SEARCH_SAMPLES names a folder")
}

fn response(value: &Json) -> Response {
    match value {
        Json::Null | Json::Bool(_) => Response::Null,
        Json::Number(number) => Response::Integer(number.as_i64().expect("a number is an integer")),
        Json::String(text) => Response::Text(text.clone().into_bytes()),
        Json::Array(items) => Response::Array(items.iter().map(response).collect()),
        Json::Object(object) => {
            let hex = object["hex"].as_str().expect("bytes are in hex");
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("bytes are in hex");
            Response::Text((0..hex.len()).step_by(2).map(byte).collect())
        }
    }
}

fn arguments(command: &Json) -> Vec<Vec<u8>> {
    let text = |arg| match response(arg) {
        Response::Text(text) => text,
        other => panic!("{other:?} is no argument"),
    };
    command.as_array().expect("a command is a list").iter().map(text).collect()
}

fn set_up(commands: &[Json]) -> Node {
    let mut node = Node::new(&arguments(&commands[0])[1..], 2).expect("the definition is valid");
    for command in commands[1..].iter().map(arguments) {
        let value =
            if command[0] == b"HSET" { Some(Stored::hash(&command[2..])) } else { Stored::json(&command[3]) };
        value.into_iter().for_each(|value| node.put(&command[1], value, None));
    }
    node
}

/// Returns a value as a text, with numbers rounded and lists sorted.
fn normal(value: &Response) -> String {
    match value {
        Response::Text(text) => match String::from_utf8_lossy(text).parse::<f64>() {
            Ok(number) => format!("{:.4}", (number * 1e4).round() / 1e4 + 0.0),
            Err(_) => text.escape_ascii().to_string(),
        },
        Response::Array(items) => {
            let mut items: Vec<_> = items.iter().map(normal).collect();
            items.sort();
            format!("{items:?}")
        }
        other => format!("{other:?}"),
    }
}

/// Returns the rows of a reply with their fields by name: in their order if the command sorts.
fn rows(command: &[Vec<u8>], reply: &Response) -> Vec<String> {
    let Response::Array(items) = reply else { return vec![normal(reply)] };
    let has = |word: &str| command.iter().any(|arg| arg.eq_ignore_ascii_case(word.as_bytes()));
    let part = |part: &Response| match part {
        Response::Array(pairs) => {
            format!(
                "{:?}",
                pairs.chunks(2).map(|pair| (normal(&pair[0]), normal(&pair[1]))).collect::<BTreeMap<_, _>>()
            )
        }
        other => normal(other),
    };
    let width = if has("FT.SEARCH") { 2 + usize::from(has("WITHSORTKEYS")) } else { 1 };
    let mut rows: Vec<String> = items[1..].chunks(width).map(|row| row.iter().map(part).collect()).collect();
    if !has("SORTBY") {
        rows.sort();
    }
    rows.extend(has("FT.SEARCH").then(|| normal(&items[0])));
    rows
}

#[test]
#[ignore = "needs the recorded answers: make test-recorded"]
fn answers_agree_with_redis() {
    // For each kind of answer, how many agree and how many there are.
    let mut counts = BTreeMap::<&str, (usize, usize)>::new();
    for name in ["text", "aggregate"] {
        let output =
            std::process::Command::new("xz").args(["-dc", &format!("{}/{name}.jsonl.xz", folder())]).output();
        let mut node = None;
        for line in String::from_utf8(output.expect("xz runs").stdout).expect("the file is text").lines() {
            let line: Json = serde_json::from_str(line).expect("a line is JSON");
            if let Some(commands) = line["setup"].as_array() {
                node = Some(set_up(commands));
                continue;
            }
            let command = arguments(&line["command"]);
            let ours = node.as_mut().expect("a setup comes first").ask(&command);
            let ours = ours.map(|bytes| {
                rows(&command, &resp::read_response(&mut &bytes[..]).expect("the reply is RESP"))
            });
            let theirs = line.get("reply").map(|reply| rows(&command, &response(reply)));
            let kind = match line["reply"].as_array() {
                None => "errors",
                Some(items) if items.len() == 1 => "empty",
                Some(_) => "not empty",
            };
            let agrees = ours.as_ref().ok() == theirs.as_ref();
            if !agrees {
                println!("differs ({kind}): {}\n    ours   {ours:?}\n    theirs {theirs:?}", line["command"]);
            }
            let (agreeing, all) = counts.entry(kind).or_default();
            (*agreeing, *all) = (*agreeing + usize::from(agrees), *all + 1);
        }
    }
    println!("agreeing, and all: {counts:?}");
    assert_eq!(counts.len(), 3, "the folder has answers of each kind");
    assert!(counts.values().all(|(agreeing, all)| agreeing * 100 >= all * 98));
}

#[test]
#[ignore = "needs the recorded commands: make test-recorded"]
fn the_commands_of_libraries_run() {
    let text = std::fs::read_to_string(format!("{}/libraries.txt", folder())).expect("the file can be read");
    let mut nodes = BTreeMap::new();
    for line in
        text.lines().filter(|line| !line.is_empty() && !line.starts_with('#') && !line.starts_with("FT.INFO"))
    {
        let command = split(&line.replace("<vector>", "aaaabbbbccccdddd"));
        let result = match command[0].eq_ignore_ascii_case(b"FT.CREATE") {
            true => Node::new(&command[1..], 1).map(|node| drop(nodes.insert(command[1].clone(), node))),
            false => nodes.get_mut(&command[1]).expect("the index was created").ask(&command).map(drop),
        };
        assert_eq!(result, Ok(()), "{line}");
    }
    assert!(!nodes.is_empty());
}
