//! Gives each command of the table its calls: the lines of `calls.txt`, or else calls that follow from its row.
//!
//! The top of `calls.txt` describes that file.

use super::stage::Setting;
use super::table::Row;
use super::words::Size;

const FILE: &str = include_str!("calls.txt");
const PATH: &str = "tests/src/memory/calls.txt";
const CONDITIONS: [&str; 8] =
    ["cluster", "adaptive", "session", "noscript", "refusable", "unchanged", "fills", "sparse"];

/// Commands that are repeated together, for the sake of one of them.
#[derive(Clone, Debug)]
pub struct Call {
    /// The name of that command in the table.
    pub command: String,
    pub line: String,
    heading: &'static str,
    /// The rows of the commands that are repeated, in their order.
    rows: Vec<Row>,
}

impl Call {
    /// Returns the name of the command as an option has it.
    pub fn name(&self) -> String {
        self.command.to_uppercase()
    }

    /// Returns whether the heading has this condition.
    pub fn is(&self, condition: &str) -> bool {
        self.heading.split(' ').any(|word| word == condition)
    }

    /// Returns whether a command that is repeated has this flag or category.
    pub fn has(&self, mark: &str) -> bool {
        self.rows.iter().any(|row| row.has(mark))
    }

    /// Returns whether the repeated command at this place is the tested one, and has to change something.
    pub fn has_to_change(&self, at: usize) -> bool {
        self.rows.get(at).is_some_and(|row| row.name == self.command && row.has("write"))
            && !self.is("unchanged")
    }

    pub fn size(&self) -> Size {
        self.heading.split(' ').find_map(Size::parse).unwrap_or(Size::USUAL)
    }

    pub fn setting(&self) -> Setting {
        Setting { is_cluster: self.is("cluster"), is_adaptive: self.is("adaptive") }
    }

    /// Returns the commands of the clients that stop reading, and those that are repeated.
    pub fn parts(&self) -> (Vec<&str>, Vec<&str>) {
        let (idle, repeated) = self.line.split_once(" & ").unwrap_or(("", &self.line));
        (steps(idle), steps(repeated))
    }
}

/// The calls of all commands.
pub struct Calls {
    pub all: Vec<Call>,
    /// A message for each command without a call, and for each line without a command.
    pub gaps: Vec<String>,
}

impl Calls {
    pub fn of(table: &[Row]) -> Calls {
        let (mut all, mut gaps, mut excused, mut heading) = (Vec::new(), Vec::new(), Vec::new(), "");
        for line in lines().filter(|line| definition_in(line).is_none()) {
            if let Some(conditions) = line.strip_prefix("==") {
                heading = conditions.trim();
                let is_known = |word: &str| CONDITIONS.contains(&word) || Size::parse(word).is_some();
                assert!(heading.split_whitespace().all(is_known), "{PATH}: unknown condition in {line}");
            } else if let Some(excuse) = line.strip_prefix("- ") {
                let (names, _) = excuse.split_once(": ").unwrap_or_else(|| panic!("{line} gives no reason"));
                excused.extend(names.split(", ").map(|name| name.to_lowercase().replace(' ', "|")));
            } else {
                match call(table, heading, line) {
                    Some(call) => all.push(call),
                    None => gaps.push(format!("{PATH} has a command that the server lacks: {line}")),
                }
            }
        }
        for name in excused.iter().filter(|name| table.iter().all(|row| row.name != **name)) {
            gaps.push(format!("{PATH} excuses {name}, which the server lacks"));
        }
        for row in table.iter().filter(|row| !excused.contains(&row.name)) {
            if all.iter().any(|call: &Call| call.command == row.name && !call.is("fills")) {
                continue;
            }
            let heading = if row.name.starts_with("cluster") { "cluster" } else { "" };
            let derived = derive(row);
            if derived.is_empty() {
                let name = row.name.to_uppercase();
                gaps.push(format!(
                    "{name} has no call: give it a line with large values in {PATH}, or an excuse"
                ));
            }
            all.extend(derived.iter().filter_map(|line| call(table, heading, line)));
        }
        all.sort_by(|one, other| one.command.cmp(&other.command));
        Calls { all, gaps }
    }
}

/// What a name in angle brackets stands for.
#[derive(Clone, Copy, Debug)]
pub enum Definition {
    /// A key or an index, with the commands that make it.
    Made(&'static str),
    /// The reply to the last of these commands.
    Reply(&'static str),
}

/// Returns what the file says of a name, which is given without its brackets.
pub fn definition(name: &str) -> Option<Definition> {
    lines().filter_map(definition_in).find(|(own, _)| *own == name).map(|(_, definition)| definition)
}

/// Splits a line into its commands, and drops the mark of the one that is tested.
pub fn steps(line: &str) -> Vec<&str> {
    line.split("; ").filter(|step| !step.is_empty()).map(|step| step.trim_start_matches('!')).collect()
}

fn lines() -> impl Iterator<Item = &'static str> {
    FILE.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn definition_in(line: &'static str) -> Option<(&'static str, Definition)> {
    let (name, rest) = line.strip_prefix('<')?.split_once("> ")?;
    let made = rest.strip_prefix("= ").map(Definition::Made);
    Some((name, made.or(rest.strip_prefix(":= ").map(Definition::Reply))?))
}

/// Returns the call of a line, unless the server lacks one of its commands.
fn call(table: &[Row], heading: &'static str, line: &str) -> Option<Call> {
    let row_of = |step: &str| {
        let step = step.trim_start_matches('!').trim_start_matches("each ").to_lowercase();
        let words: Vec<&str> = step.split(' ').take(2).collect();
        [words.join("|"), words[0].into()].iter().find_map(|name| table.iter().find(|row| row.name == *name))
    };
    let all = || line.split(" & ").flat_map(|part| part.split("; "));
    let command = row_of(all().find(|step| step.starts_with('!')).or(all().last())?)?.name.clone();
    let mut call = Call { command, line: line.into(), heading, rows: Vec::new() };
    call.rows = call.parts().1.into_iter().map(|step| row_of(step).cloned()).collect::<Option<_>>()?;
    Some(call)
}

/// Returns lines for a command that needs no argument, or only a key. That key has the type of the command's category.
fn derive(row: &Row) -> Vec<String> {
    let (name, words) = (row.name.to_uppercase().replace('|', " "), row.name.split('|').count());
    if row.least_words == words {
        return vec![name];
    }
    if row.least_words != words + 1 || row.first_key != words {
        return Vec::new();
    }
    let types = row.marks.iter().filter_map(|mark| mark.strip_prefix('@'));
    let line = |key: &str| match row.has("write") {
        true => format!("COPY <{key}> <own> REPLACE; {name} <own>"),
        false => format!("{name} <{key}>"),
    };
    types.filter(|key| definition(key).is_some()).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, least_words: usize, first_key: usize, marks: &[&str]) -> Row {
        Row { name: name.into(), least_words, first_key, marks: marks.iter().map(|&it| it.into()).collect() }
    }

    #[test]
    fn a_new_command_gets_a_call_or_is_named() {
        let table = [
            row("copy", 3, 1, &["write"]),
            row("hshuffle", 2, 1, &["write", "@hash"]),
            row("new|status", 2, 0, &[]),
            row("zmedian", 3, 1, &["@sortedset"]),
        ];
        let calls = Calls::of(&table);
        let line = |name: &str| calls.all.iter().find(|call| call.command == name).map(|call| &*call.line);
        assert_eq!(line("hshuffle"), Some("COPY <hash> <own> REPLACE; HSHUFFLE <own>"));
        assert_eq!(line("new|status"), Some("NEW STATUS"));
        assert_eq!(line("zmedian"), None);
        assert!(calls.gaps.iter().any(|gap| gap.starts_with("ZMEDIAN has no call")));
    }
}
