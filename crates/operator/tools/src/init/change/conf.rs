//! The configuration file of a node as lines of text. An edit leaves all other lines as they are, with comments and order.

use crate::init::node_file;
use crate::init::secrets::hash;
use config::{arguments, lines};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

const PLAIN_PORTS: [&str; 2] = ["tls-plain-port", "plain-port"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conf {
    lines: Vec<String>,
}

impl Conf {
    pub fn of(text: &str) -> Conf {
        Conf {
            lines: lines::split(text.as_bytes()).map(|line| String::from_utf8_lossy(line).into()).collect(),
        }
    }

    /// Fails if a node would refuse the file. The files that it names are on its host, so such a file is left to `ringslot check`.
    pub fn verify(&self) -> Result<(), String> {
        if self.value("include").or(self.value("aclfile")).is_some() {
            return Ok(());
        }
        node_file::verify(&self.to_string()).map_err(|error| match error {
            // The line itself may have a secret.
            config::LoadError::Line(config::ConfigFileError { line: Some((number, _)), why }) => {
                format!("line {number}: {why}")
            }
            error => error.to_string(),
        })
    }

    /// Returns the directive and the arguments of each line that is no comment.
    pub fn directives(&self) -> impl Iterator<Item = Vec<String>> {
        self.lines.iter().map(|line| words(line)).filter(|words| !words.is_empty())
    }

    /// Returns the arguments of a directive, with blanks between them. The last line counts.
    pub fn value(&self, name: &str) -> Option<String> {
        self.directives().filter(|words| words[0] == name).last().map(|words| words[1..].join(" "))
    }

    pub fn number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.value(name)?.parse().ok()
    }

    pub fn is_on(&self, name: &str) -> bool {
        self.value(name).is_some_and(|value| value.eq_ignore_ascii_case("yes"))
    }

    /// Calls a function with the directive and the arguments of each line, and writes those lines again that it has changed.
    pub fn edit(&mut self, mut edit: impl FnMut(&str, &mut Vec<String>)) {
        for line in &mut self.lines {
            let words = words(line);
            let Some((name, old)) = words.split_first() else { continue };
            let mut new = old.to_vec();
            edit(name, &mut new);
            if new != old {
                *line = line_of(name, &new);
            }
        }
    }

    /// Gives a directive these arguments, which have blanks between them.
    pub fn set(&mut self, name: &str, value: impl fmt::Display) {
        let value = value.to_string();
        let new: Vec<String> = value.split(' ').map(String::from).collect();
        match self.value(name) {
            Some(old) if old == value => {}
            Some(_) => self.edit(|other, old| {
                if other == name {
                    old.clone_from(&new);
                }
            }),
            None => self.lines.push(line_of(name, &new)),
        }
    }

    pub fn append(&mut self, text: &str) {
        self.lines.extend(text.lines().map(String::from));
    }

    /// Replaces a text in the first line, if that is a comment.
    pub fn retitle(&mut self, old: &str, new: &str) {
        if let Some(title) = self.lines.first_mut().filter(|line| line.starts_with('#')) {
            *title = title.replace(old, new);
        }
    }

    /// Returns the rules of a user.
    pub fn user(&self, name: &str) -> Option<Vec<String>> {
        let line =
            self.directives().find(|words| words[0] == "user" && words.get(1).is_some_and(|it| it == name));
        line.map(|words| words[2..].to_vec())
    }

    /// Returns the hashes of a user's passwords.
    pub fn hashes(&self, name: &str) -> Option<BTreeSet<String>> {
        let of_rule =
            |rule: &String| rule.strip_prefix('#').map(String::from).or(rule.strip_prefix('>').map(hash));
        Some(self.user(name)?.iter().filter_map(of_rule).collect())
    }

    /// Gives a user exactly the passwords with these hashes.
    pub fn set_hashes(&mut self, name: &str, hashes: &BTreeSet<String>) {
        if self.hashes(name).as_ref() == Some(hashes) {
            return;
        }
        self.edit(|directive, rules| {
            if directive == "user" && rules.first().is_some_and(|it| it == name) {
                let is_password = |rule: &String| rule.starts_with(['#', '>']);
                let at = rules.iter().position(is_password).unwrap_or(rules.len());
                rules.retain(|rule| !is_password(rule));
                rules.splice(at..at, hashes.iter().map(|hash| format!("#{hash}")));
            }
        });
    }

    pub fn tls_port(&self) -> Option<u16> {
        self.number("tls-port").filter(|&port| port != 0)
    }

    /// Returns the ordinary port, if the file names it.
    pub fn port(&self) -> Option<u16> {
        self.tls_port().or(self.number("port"))
    }

    pub fn plain_port(&self) -> Option<u16> {
        PLAIN_PORTS.iter().find_map(|name| self.number(name).filter(|&port| port != 0))
    }

    /// Returns the file with its plain port on or off. Off is a comment, so that the file still knows the port.
    pub fn with_plain_port(&self, is_on: bool) -> Conf {
        let mut conf = self.clone();
        if is_on == self.plain_port().is_some() {
            return conf;
        }
        for line in &mut conf.lines {
            let bare = line.trim_start_matches(['#', ' ']).to_owned();
            let is_port = |port: &String| matches!(port.parse(), Ok(1..=u16::MAX));
            if matches!(&words(&bare)[..], [name, port] if PLAIN_PORTS.contains(&name.as_str()) && is_port(port))
            {
                *line = if is_on { bare } else { format!("#{bare}") };
            }
        }
        // A plain port brings the databases with it. A node whose files have other databases than it knows does not start.
        if !is_on && self.number::<u32>("cluster-databases").unwrap_or(1) == 1 {
            conf.set("cluster-databases", self.number::<u32>("databases").unwrap_or(16));
        }
        conf
    }
}

impl fmt::Display for Conf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

/// Returns the directive of a line in lower case, and its arguments. A comment has none.
fn words(line: &str) -> Vec<String> {
    let line = line.trim_ascii();
    let split = arguments::split(line.as_bytes()).filter(|_| !line.starts_with('#')).unwrap_or_default();
    let mut words: Vec<String> = split.iter().map(|word| String::from_utf8_lossy(word).into()).collect();
    words.iter_mut().take(1).for_each(|name| name.make_ascii_lowercase());
    words
}

fn line_of(name: &str, values: &[String]) -> String {
    let quoted = |value: &String| match arguments::split(value.as_bytes()) {
        Some(split) if split == [value.as_bytes()] => format!(" {value}"),
        _ => format!(" {}", String::from_utf8_lossy(&arguments::quote(value.as_bytes()))),
    };
    name.to_owned() + &values.iter().map(quoted).collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_changes_only_its_lines() {
        let mut conf =
            Conf::of("\u{feff}# ours\r\nCluster-Join \"a b\"\r\n  port   7\r\nuser u on >pw \"~a b\"\r\n");
        assert_eq!((conf.value("cluster-join"), conf.number("port")), (Some("a b".into()), Some(7)));
        assert_eq!(conf.hashes("u"), Some([hash("pw")].into()));
        conf.set("port", 7);
        conf.set("cluster-join", "a c");
        conf.set("cluster-secret-also", "");
        conf.set_hashes("u", &["1".into(), "2".into()].into());
        let wanted =
            "# ours\ncluster-join a c\n  port   7\nuser u on #1 #2 \"~a b\"\ncluster-secret-also \"\"\n";
        assert_eq!(conf.to_string(), wanted);
    }

    #[test]
    fn a_plain_port_goes_and_comes_back_and_the_databases_stay() {
        let off = Conf::of("# plain-port is ours\ntls-plain-port 6380\ndatabases 4\n").with_plain_port(false);
        assert_eq!(
            off.to_string(),
            "# plain-port is ours\n#tls-plain-port 6380\ndatabases 4\ncluster-databases 4\n"
        );
        assert_eq!((off.plain_port(), off.with_plain_port(true).plain_port()), (None, Some(6380)));
        assert_eq!(off.with_plain_port(false), off);
    }
}
