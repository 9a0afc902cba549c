//! The server's table of commands, as COMMAND shows it.

use crate::client::Client;
use crate::reply::Value;

/// A command, or a subcommand such as `xinfo|stream`.
#[derive(Clone, Debug)]
pub struct Row {
    pub name: String,
    /// The least number of words, with those of the name.
    pub least_words: usize,
    /// The place of the first key among the words, or 0.
    pub first_key: usize,
    /// The flags, such as `write`, and the ACL categories, such as `@hash`.
    pub marks: Vec<String>,
}

impl Row {
    pub fn has(&self, mark: &str) -> bool {
        self.marks.iter().any(|own| own == mark)
    }
}

/// Returns all commands that can be called, by name. A container is among them only if it runs without a subcommand.
pub fn read(client: &mut Client) -> Vec<Row> {
    let mut rows = Vec::new();
    client.call(&["COMMAND"]).items().iter().for_each(|entry| add(entry, &mut rows));
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    rows
}

fn add(entry: &Value, rows: &mut Vec<Row>) {
    let [name, arity, flags, first_key, _, _, categories, _, _, subcommands] = entry.items() else {
        panic!("an entry of COMMAND has ten parts: {entry:?}");
    };
    let least_words = arity.integer().unsigned_abs() as usize;
    if subcommands.items().is_empty() || least_words == 1 {
        rows.push(Row {
            name: name.text().to_lowercase(),
            least_words,
            first_key: first_key.integer() as usize,
            marks: flags.items().iter().chain(categories.items()).map(Value::text).collect(),
        });
    }
    subcommands.items().iter().for_each(|entry| add(entry, rows));
}
