//! Files that other servers have written, with the values that a reader must find in them. They are not part of this project:
//! the variable `RINGSLOT_RDB_SAMPLES` names their folder. So the test runs only when it is asked for:
//!
//!     RINGSLOT_RDB_SAMPLES=/path/to/folder make test-samples
//!
//! The folder is `test/dumps` of redis/librdb, or has a part of it. What `NAME.rdb` holds stands in `NAME_data.json`.

use crate::support::{self, limits};
use datatypes::listpack::Item;
use rdb::file::{EntryReader, FileReader, Inspector, LeftOut, Piece, Unreadable, write_family};
use rdb::{Corrupt, Value};
use serde_json::{Map, Value as Json};
use std::collections::BTreeMap;
use std::path::Path;

/// Files whose values have another name.
const NAMES: [(&str, &str); 7] = [
    ("hash_v3", "hash_data"),
    ("hash_with_expire_v12", "hash_ex_v12_data"),
    ("hash_lp_with_hexpire_v12", "hash_lp_ex_v12_data"),
    ("quicklist2_v11", "single_list_data"),
    ("stream_v11", "stream_data"),
    ("stream_v13_idmp", "stream_v13"),
    ("ziplist_v3", "ziplist_data"),
];

/// Files that no reader accepts, and a part of the text that says why.
const REFUSED: [(&str, &str); 2] =
    [("future_v19", "its RDB version is 99"), ("invalid_chksum_v8", "the checksum is wrong")];

#[test]
#[ignore = "needs the RDB files of redis/librdb: make test-samples"]
fn samples_have_their_values() {
    let folder = std::env::var("RINGSLOT_RDB_SAMPLES").expect("RINGSLOT_RDB_SAMPLES names a folder");
    let mut checked = 0;
    let mut paths: Vec<_> = std::fs::read_dir(&folder)
        .expect("the folder can be listed")
        .map(|entry| entry.expect("the folder can be listed").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "rdb"))
        .collect();
    paths.sort();
    for path in paths {
        let name = path.file_stem().expect("a file has a name").to_string_lossy().into_owned();
        let bytes = std::fs::read(&path).expect("a sample can be read");
        support::file::check(&bytes);
        if let Some((_, expected)) = REFUSED.iter().find(|(refused, _)| *refused == name) {
            let reason = inspect(&bytes, false).expect_err("this file must be refused");
            assert!(reason.to_string().contains(expected), "{name}: {reason}");
            println!("{name}: refused, because {reason}");
            continue;
        }
        // A file may have more than this server. Then this is named, and the rest can be read.
        let lacking = match inspect(&bytes, false) {
            Ok(_) => None,
            Err(reason @ (Unreadable::Key { .. } | Unreadable::Module(_))) => Some(reason),
            Err(reason) => panic!("{name}: {reason}"),
        };
        let left_out = inspect(&bytes, true).unwrap_or_else(|reason| panic!("{name}: {reason}"));
        assert_eq!(left_out.is_empty(), lacking.is_none(), "{name}: {left_out}");
        if let Some(reason) = lacking {
            println!("{name}: refused, because {reason}. Otherwise: {left_out}");
        }
        let found = read(&bytes, &left_out).unwrap_or_else(|reason| panic!("{name}: {reason}"));
        let Some(mut expected) = expected(Path::new(&folder), &name) else {
            println!("{name}: {} keys, and nothing to compare them with", found.len());
            continue;
        };
        left_out.first().iter().for_each(|key| drop(expected.remove(&key.key)));
        assert_eq!(found, expected, "{name}");
        println!("{name}: {} keys, and all values are right", found.len());
        checked += 1;
    }
    assert!(checked > 0, "{folder} has samples with values");
}

/// Returns what has to be left out of a file. Fails if there is something, unless it may be left out.
fn inspect(file: &[u8], may_leave_out: bool) -> Result<LeftOut, Unreadable> {
    let mut inspector = Inspector::new(limits().string_bytes, 16);
    if may_leave_out {
        inspector = inspector.leave_out();
    }
    inspector.inspect(file)?;
    inspector.keys()?;
    Ok(inspector.left_out().cloned().unwrap_or_default())
}

/// Returns the values of a file by their keys.
fn read(file: &[u8], left_out: &LeftOut) -> Result<BTreeMap<String, Json>, Corrupt> {
    let mut reader = FileReader::new(limits().string_bytes).leave_out(left_out.clone());
    let mut values = BTreeMap::new();
    reader.feed(file);
    while let Some(piece) = reader.next_piece()? {
        let Piece::Entry { family, bytes, .. } = piece else { continue };
        let mut part = Vec::new();
        write_family(family, &mut part);
        part.extend_from_slice(bytes);
        // The values of some hashes follow in another piece.
        let mut entries = EntryReader::new();
        entries.feed(part);
        loop {
            if let Some(entry) = entries.next_entry(&limits(), &mut { usize::MAX })? {
                values.insert(text(entry.key), json(&entry.value));
                break;
            }
            match reader.next_piece()? {
                Some(Piece::More { bytes, .. }) => entries.feed(bytes.to_vec()),
                _ => return Err(Corrupt::Truncated),
            }
        }
    }
    Ok(values)
}

/// Returns bytes as the samples have them: each as the character with this number.
fn text(bytes: &[u8]) -> String {
    bytes.iter().map(|&byte| char::from(byte)).collect()
}

fn item(item: Item<'_>) -> Json {
    Json::String(text(&item.to_bytes()))
}

/// Returns a value in the form of the samples.
fn json(value: &Value) -> Json {
    match value {
        Value::Extension(_) => unreachable!("no sample has a type that is built in"),
        Value::String(bytes) => Json::String(text(bytes)),
        Value::List(list) => list.as_ref().iter().map(|element| item(element.item())).collect(),
        Value::Set(set) => sorted(set.as_ref().iter().map(item).collect()),
        Value::SortedSet(set) => {
            let pairs = set.as_ref().iter().map(|(member, score)| (text(&member.to_bytes()), score.into()));
            Json::Object(pairs.map(|(member, score): (String, Score)| (member, score.0)).collect())
        }
        Value::Hash(hash) => {
            let fields = hash.as_ref().entries();
            Json::Object(fields.map(|entry| (text(&entry.field.to_bytes()), item(entry.value))).collect())
        }
        Value::Stream(stream) => {
            let entries = stream.iter().map(|entry| {
                let fields = entry.fields().map(|(field, value)| (text(&field.to_bytes()), item(value)));
                let id = format!("{}-{}", entry.id().ms, entry.id().seq);
                serde_json::json!({ "id": id, "items": Json::Object(fields.collect()) })
            });
            serde_json::json!({ "entries": entries.collect::<Json>() })
        }
    }
}

/// A score in the one form that both sides get here.
struct Score(Json);

impl From<f64> for Score {
    fn from(score: f64) -> Score {
        // The sum makes a negative zero positive.
        Score(Json::String(format!("{:e}", score + 0.0)))
    }
}

fn sorted(mut members: Vec<Json>) -> Json {
    members.sort_by_key(|member| member.to_string());
    Json::Array(members)
}

/// Returns the values that a sample must have, if they are known.
fn expected(folder: &Path, name: &str) -> Option<BTreeMap<String, Json>> {
    let other = NAMES.iter().find(|(sample, _)| *sample == name).map(|(_, data)| (*data).to_owned());
    let data = folder.join(other.unwrap_or_else(|| format!("{name}_data")) + ".json");
    let data = std::fs::read_to_string(data).ok()?;
    // The files have the contents of an object without its braces, or a list of databases.
    let data = if data.trim_start().starts_with('[') { data } else { format!("{{{data}}}") };
    let data: Json = serde_json::from_str(&data).unwrap_or_else(|error| panic!("{name}: {error}"));
    let databases = match data {
        Json::Array(databases) => databases,
        one => vec![one],
    };
    let keys = databases.into_iter().flat_map(|database| match database {
        Json::Object(keys) => keys,
        other => panic!("{name}: {other}"),
    });
    let keys = keys.filter(|(key, _)| !key.starts_with("__"));
    Some(keys.map(|(key, value)| (key.clone(), normal(name, value))).collect())
}

/// Returns a value of a sample without what differs only in form: the order of sets, the digits of scores, and facts about a
/// stream that are not its entries.
fn normal(name: &str, value: Json) -> Json {
    match value {
        Json::Array(members) if name.contains("set") => sorted(members),
        Json::Object(members) if name.contains("zset") => {
            let score = |score: Json| {
                let score = score.as_str().and_then(|score| score.parse::<f64>().ok()).expect("a score");
                Score::from(score).0
            };
            Json::Object(members.into_iter().map(|(member, of)| (member, score(of))).collect())
        }
        Json::Object(mut stream) if stream.contains_key("entries") => {
            let entries = stream.remove("entries").expect("it has them");
            Json::Object(Map::from_iter([("entries".to_owned(), entries)]))
        }
        other => other,
    }
}
