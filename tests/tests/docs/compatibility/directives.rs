//! Generates docs/reference/directives.md. Meanings come from config/ringslot.conf, and all else from the table of directives.
//!
//! The file consists of paragraphs. A paragraph is the banner of a section, or a comment and the lines that it describes:
//!
//!     # What the directives mean. Ringslot only. (start)
//!     #   value    An indented line becomes an item of a list.
//!     name default
//!     # other-name example

use std::collections::BTreeSet;

use config::{Config, Directive, Effect, Id, Kind, NumberForm, TABLE};

use super::{check_generated, link_to_heading, read};

/// What a file may have beside the directives of the table. CONFIG GET and CONFIG SET do not know these.
const ONLY_IN_FILES: [&str; 3] = ["include", "user", "rename-command"];
const OWN: &str = "Ringslot only.";
const IMMUTABLE: &str = "(start)";

/// A comment of the file, without its `# `, and the lines of configuration below it.
struct Paragraph<'a> {
    comment: Vec<&'a str>,
    settings: Vec<&'a str>,
}

impl<'a> Paragraph<'a> {
    fn parse(text: &'a str) -> Self {
        let lines: Vec<&str> = text.lines().collect();
        let count = lines.iter().rev().take_while(|line| !line.starts_with('#') || is_example(line)).count();
        let (comment, settings) = lines.split_at(lines.len() - count);
        let comment = comment.iter().map(|line| line.trim_start_matches("# ")).collect();
        Paragraph { comment, settings: settings.to_vec() }
    }

    fn names(&self) -> Vec<&'a str> {
        let mut names: Vec<&str> = self.settings.iter().copied().map(name_in).collect();
        names.dedup();
        names
    }

    fn says(&self, mark: &str) -> bool {
        self.comment.join(" ").contains(mark)
    }

    /// Returns the comment as Markdown.
    fn meaning(&self) -> String {
        let (mut text, mut was_indented) = (String::new(), false);
        for line in &self.comment {
            let is_indented = line.starts_with(' ');
            text.push_str(if is_indented == was_indented { "\n" } else { "\n\n" });
            was_indented = is_indented;
            let line = match line.trim().split_once("  ") {
                Some((value, meaning)) => format!("- `{}`: {}", value.replace(", ", "`, `"), meaning.trim()),
                None if is_indented => format!("  {}", line.trim()),
                None => line.replace(IMMUTABLE, ""),
            };
            text.push_str(&line.trim_end().split(' ').map(linked).collect::<Vec<_>>().join(" "));
        }
        text.trim().to_owned()
    }

    /// Returns the facts about one of the paragraph's directives, as a row.
    fn row(&self, name: &str) -> String {
        let lines = self.settings.iter().filter(|line| !line.starts_with('#') && name_in(line) == name);
        let default = quoted(lines.map(|line| line[name.len()..].trim()));
        let default = if default.is_empty() { "not set" } else { default.as_str() };
        let Some(directive) = Id::find(name.as_bytes()).map(Id::directive) else {
            return format!("| `{name}` | {default} | see above | no | no |");
        };
        assert_eq!(directive.effect, Effect::Used, "ringslot.conf describes {name}");
        assert_eq!(self.says(IMMUTABLE), directive.immutable, "{IMMUTABLE} for {name} in ringslot.conf");
        let shared = if directive.is_shared() { "yes" } else { "no" };
        let (names, values, set) = (with_alias(directive), values(directive), config_set(directive));
        format!("| {names} | {default} | {values} | {set} | {shared} |")
    }

    fn markdown(&self) -> String {
        let (names, mut meaning) = (self.names(), self.meaning());
        assert!(!meaning.is_empty(), "ringslot.conf has no comment for {names:?}");
        if names.is_empty() {
            return meaning;
        }
        let examples = quoted(self.settings.iter().filter_map(|line| line.strip_prefix("# ")));
        if !examples.is_empty() {
            meaning = format!("{meaning}\n\nExample: {examples}");
        }
        let rows: Vec<String> = names.iter().map(|name| self.row(name)).collect();
        let head = "| directive | default | values | CONFIG SET | shared |\n|---|---|---|---|---|";
        format!("### {}\n\n{meaning}\n\n{head}\n{}", names.join(", "), rows.join("\n"))
    }
}

fn name_in(line: &str) -> &str {
    line.trim_start_matches("# ").split(' ').next().unwrap_or_default()
}

/// Returns whether a line is a setting that is commented out, and not the end of a sentence.
fn is_example(line: &str) -> bool {
    let name = name_in(line);
    !line.ends_with(['.', ')']) && (ONLY_IN_FILES.contains(&name) || Id::find(name.as_bytes()).is_some())
}

/// Makes a link of a word that is the path of a page of the guide or the reference.
fn linked(word: &str) -> String {
    match word.strip_prefix("docs/").and_then(|rest| rest.split_once(".md")) {
        Some((page, rest)) => format!("[{page}.md](../{page}.md){rest}"),
        None => word.to_owned(),
    }
}

fn quoted<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    texts.into_iter().map(|text| format!("`{text}`")).collect::<Vec<_>>().join(", ")
}

fn with_alias(directive: &Directive) -> String {
    let alias = directive.alias.map(|alias| format!(" (alias `{alias}`)"));
    format!("`{}`{}", directive.name, alias.unwrap_or_default())
}

fn values(directive: &Directive) -> String {
    match directive.kind {
        Kind::YesNo { .. } => quoted(["yes", "no"]),
        Kind::Choice { names, several, .. } => {
            let names = quoted(names.iter().map(|(name, _)| *name));
            format!("{}{names}", if several { "one or more of " } else { "" })
        }
        Kind::Number { form, low, high, .. } => {
            let end = if high >= i128::from(i64::MAX) { "or more".to_owned() } else { format!("to {high}") };
            match form {
                NumberForm::Integer => format!("{low} {end}"),
                NumberForm::Octal => format!("{low:o} to {high:o}, in octal"),
                NumberForm::Memory => format!("a size: {low} {end}"),
                NumberForm::MemoryOrPercent | NumberForm::MemoryOrShare => "a size or a percentage".into(),
            }
        }
        Kind::Text { .. } | Kind::Special(_) => "see above".into(),
    }
}

fn config_set(directive: &Directive) -> String {
    let answer = match directive {
        Directive { immutable: true, .. } => "no",
        Directive { protected: true, .. } => "with `enable-protected-configs`",
        _ => "yes",
    };
    format!("{answer}{}", if directive.deny_loading { ", but not while data loads" } else { "" })
}

/// Returns the sections about the directives that the file does not describe, each with its heading.
fn undescribed() -> [(&'static str, String); 3] {
    let (defaults, mut ids) = (Config::default(), Id::ALL.to_vec());
    ids.sort_by_key(|id| id.name());
    let (mut accepted, mut missing) = (Vec::new(), Vec::new());
    for id in ids {
        let default = String::from_utf8(defaults.show(id)).expect("a default is text");
        let default = if default.is_empty() { "not set".to_owned() } else { format!("`{default}`") };
        let row = |last: &str| format!("| {} | {default} | {last} |", with_alias(id.directive()));
        match id.directive().effect {
            Effect::Accepted => accepted.push(row(&config_set(id.directive()))),
            Effect::Missing(feature) => missing.push(row(feature)),
            Effect::Used => {}
        }
    }
    let hidden = TABLE.iter().filter(|row| row.hidden && row.effect == Effect::Used).map(|row| row.name);
    let accepted = format!(
        "Ringslot stores these directives of Redis and Valkey, and they change nothing. You can leave them in your file.\n\n\
         | directive | default | CONFIG SET |\n|---|---|---|\n{}",
        accepted.join("\n")
    );
    let missing = format!(
        "Ringslot lacks these features. CONFIG SET refuses any value but the default. With another value in its file,\n\
         a node logs a warning and runs with the default.\n\n\
         | directive | default | missing feature |\n|---|---|---|\n{}",
        missing.join("\n")
    );
    let hidden = format!("Do not set these in production. `CONFIG GET *` hides them:\n{}.", quoted(hidden));
    [("Accepted without effect", accepted), ("Not supported", missing), ("Only for tests", hidden)]
}

#[test]
fn the_reference_is_what_the_table_and_the_annotated_file_say() {
    let file = read("config/ringslot.conf");
    let mut sections: Vec<(&str, String)> = Vec::new();
    let (mut described, mut own) = (BTreeSet::new(), BTreeSet::new());
    // The first paragraph is about the file itself.
    for text in file.split("\n\n").skip(1) {
        if text.starts_with("##") {
            sections.push((text.trim_matches(['#', ' ']), String::new()));
            continue;
        }
        let paragraph = Paragraph::parse(text);
        described.extend(paragraph.names());
        if paragraph.says(OWN) {
            own.extend(paragraph.names());
        }
        let (_, section) = sections.last_mut().expect("a banner comes first");
        section.push_str(&paragraph.markdown());
        section.push_str("\n\n");
    }
    for directive in TABLE.iter().filter(|row| row.effect == Effect::Used && !row.hidden) {
        assert!(described.contains(directive.name), "ringslot.conf does not describe {}", directive.name);
    }
    let own: Vec<String> = Vec::from_iter(own).chunks(5).map(|line| quoted(line.iter().copied())).collect();
    let own = format!(
        "Redis and Valkey [do not start](../manual/migrating.md#going-back) with these:\n\n{}.",
        own.join(",\n")
    );
    sections.push(("Ringslot's own directives", own));
    sections.extend(undescribed());

    let mut page = vec!["## Contents\n".to_owned()];
    page.extend(sections.iter().map(|(heading, _)| format!("- {}", link_to_heading(heading))));
    page.extend(sections.iter().map(|(heading, text)| format!("\n## {heading}\n\n{}", text.trim_end())));
    check_generated("docs/reference/directives.md", &page.join("\n"));
}
