//! The account of what a client has sent, and the comparison with what a node has after a crash.
//!
//! ```text
//!     before --write 1--> --write 2--> ... --write n-->        what the client has sent, in its order
//!                             ^                ^
//!                     the last one that     the node may have anything up to here,
//!                     has to be there       but only the first writes, each as a whole
//! ```
//!
//! Each client has a database of its own, so its data depends on its own writes alone, and on FLUSHALL.

use super::data::{Change, Data, Span, is_same};
use crate::pair::show_args;
use std::collections::BTreeSet;
use std::fmt::{self, Write as _};

/// How many keys a report shows.
const SHOWN_KEYS: usize = 5;
/// How many writes a report shows before and after the place where they end.
const SHOWN_WRITES: usize = 4;

/// How commands are sent together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// One command.
    Single,
    /// Commands on different keys in one piece. Each may be there without the others.
    Pipeline,
    /// MSET.
    Mset,
    /// MULTI and EXEC.
    Transaction,
    /// A script that runs all commands.
    Script,
    /// FLUSHALL, which another client has sent.
    Flush,
}

/// Something that a client has sent and waited for.
#[derive(Clone, Debug)]
pub struct Write {
    /// How the changes were sent.
    pub form: Form,
    /// The changed keys.
    pub changes: Vec<(String, Change)>,
    /// When it was sent, unix milliseconds.
    pub sent_ms: u64,
    /// When the reply came, unix milliseconds.
    pub acknowledged_ms: Option<u64>,
}

impl Write {
    /// Returns a FLUSHALL that was sent and acknowledged at these times.
    pub fn flush(sent_ms: u64, acknowledged_ms: Option<u64>) -> Write {
        Write { form: Form::Flush, changes: Vec::new(), sent_ms, acknowledged_ms }
    }

    /// Changes the data as the node does.
    pub fn apply(&self, data: &mut Data) {
        if self.form == Form::Flush {
            data.clear();
        }
        let when = (self.sent_ms, self.acknowledged_ms.unwrap_or(u64::MAX));
        self.changes.iter().for_each(|(key, change)| change.apply(key, data, when));
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let answered = match self.acknowledged_ms {
            Some(at) => format!("acknowledged at {at}"),
            None => "not acknowledged".to_string(),
        };
        write!(f, "{:?}, sent at {}, {answered}", self.form, self.sent_ms)?;
        self.changes.iter().try_for_each(|(key, change)| write!(f, "; {}", show_args(&change.command(key))))
    }
}

/// How many writes of a client a node has after a crash. There may be several answers, because a write need not change
/// anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Survivors {
    /// The least number.
    pub least: usize,
    /// The greatest number.
    pub most: usize,
}

/// Finds the number of writes after which the data is what the node has, which was read in the span `read`. `required`
/// writes have to be there. Fails with a text that shows what is wrong.
pub fn find_survivors(
    before: &Data,
    writes: &[Write],
    required: usize,
    actual: &Data,
    read: Span,
) -> Result<Survivors, String> {
    let mut data = before.clone();
    let all = |data: &Data| -> BTreeSet<String> {
        let keys = data.keys().chain(actual.keys());
        keys.filter(|key| !is_same(data.get(*key), actual.get(*key), read)).cloned().collect()
    };
    let mut wrong = all(&data);
    let mut found = wrong.is_empty().then_some(Survivors { least: 0, most: 0 });
    let mut nearest = (wrong.len(), 0);
    for (at, write) in writes.iter().enumerate() {
        let others_are_right =
            wrong.iter().all(|key| write.changes.iter().any(|(changed, _)| changed == key));
        let old = std::mem::take(&mut wrong);
        write.apply(&mut data);
        match write.form {
            Form::Flush => wrong = all(&data),
            _ => {
                wrong.clone_from(&old);
                for (key, _) in &write.changes {
                    match is_same(data.get(key), actual.get(key), read) {
                        true => wrong.remove(key),
                        false => wrong.insert(key.clone()),
                    };
                }
            }
        }
        // Of a pipeline that was cut off, each command may be there or not.
        let is_part = write.form == Form::Pipeline && others_are_right && wrong.is_disjoint(&old);
        let count = match (wrong.is_empty(), is_part) {
            (true, _) => at + 1,
            (false, true) => at,
            (false, false) => {
                nearest = nearest.min((wrong.len(), at + 1));
                continue;
            }
        };
        found = Some(Survivors { least: found.map_or(count, |found| found.least), most: count });
    }
    match found {
        Some(found) if found.most >= required => Ok(found),
        Some(found) => {
            let lost = required - found.most;
            Err(format!("{lost} acknowledged writes are lost:\n{}", show_writes(writes, found.most)))
        }
        None => {
            let count = nearest.1;
            let mut data = before.clone();
            writes[..count].iter().for_each(|write| write.apply(&mut data));
            let mut text = format!(
                "no number of writes gives this data ({} were sent, {required} have to be there). The nearest is \
                 {count}, with {} different keys:\n",
                writes.len(),
                nearest.0
            );
            for key in all(&data).iter().take(SHOWN_KEYS) {
                let (expected, actual) = (data.get(key), actual.get(key));
                let _ = writeln!(text, "  {key}: expected {}", cut(&format!("{expected:?}")));
                let _ = writeln!(text, "  {key}: found    {}", cut(&format!("{actual:?}")));
            }
            Err(text + &show_writes(writes, count))
        }
    }
}

/// Returns the writes before and after the place `at`.
fn show_writes(writes: &[Write], at: usize) -> String {
    let mut text = String::new();
    let end = writes.len().min(at + SHOWN_WRITES);
    for (number, write) in writes.iter().enumerate().take(end).skip(at.saturating_sub(SHOWN_WRITES)) {
        let mark = if number < at { "there  " } else { "missing" };
        let _ = writeln!(text, "  {mark} {number}: {write}");
    }
    text
}

fn cut(text: &str) -> String {
    const LONGEST: usize = 1000;
    match text.char_indices().nth(LONGEST) {
        Some((at, _)) => format!("{}... and {} bytes more", &text[..at], text.len() - at),
        None => text.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READ: Span = (1000, 1010);

    fn write(form: Form, keys: &[&str], value: &str) -> Write {
        let changes = keys.iter().map(|key| (key.to_string(), Change::Set(value.into(), None))).collect();
        Write { form, changes, sent_ms: 0, acknowledged_ms: None }
    }

    fn after(writes: &[Write]) -> Data {
        let mut data = Data::new();
        writes.iter().for_each(|write| write.apply(&mut data));
        data
    }

    #[test]
    fn the_first_writes_may_be_there_and_no_others() {
        let writes = [
            write(Form::Single, &["a"], "1"),
            write(Form::Single, &["b"], "2"),
            write(Form::Single, &["a"], "3"),
        ];
        for count in 0..=3 {
            let found = find_survivors(&Data::new(), &writes, 0, &after(&writes[..count]), READ);
            assert_eq!(found, Ok(Survivors { least: count, most: count }));
        }
        let found = find_survivors(&Data::new(), &writes, 0, &after(&writes[1..2]), READ);
        assert!(found.is_err_and(|why| why.contains("no number of writes")));
        let found = find_survivors(&Data::new(), &writes, 2, &after(&writes[..1]), READ);
        assert!(found.is_err_and(|why| why.contains("1 acknowledged writes are lost")));
    }

    #[test]
    fn only_a_pipeline_may_be_there_in_part() {
        let part = after(&[write(Form::Single, &["a"], "1"), write(Form::Single, &["b"], "2")]);
        for (form, is_good) in [(Form::Pipeline, true), (Form::Mset, false), (Form::Transaction, false)] {
            let writes = [write(Form::Single, &["a"], "1"), write(form, &["b", "c"], "2")];
            assert_eq!(find_survivors(&Data::new(), &writes, 0, &part, READ).is_ok(), is_good, "{form:?}");
        }
    }
}
