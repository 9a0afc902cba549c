//! Parses case files. They have one command a line, and say how to compare its reply.
//!
//! ```text
//!     # a comment
//!     @server maxclients 100              both servers of this file get this directive
//!     @cluster                            both are cluster nodes that own every slot
//!     == SET: options                     a section: empty servers, new connections
//!     @protocols 2                        only in RESP2 (default: once in each of 2 and 3)
//!     @direct                             not through a relay, behind which the subject has a replica
//!     SET k {v|""} {EX|PX} {1|0|x}        2 x 2 x 3 cases, in this order
//!     SET k "a\x00\r\n" 'b'               quotes as in redis-cli
//!     SETRANGE k 0 {ab*1000}              an argument of "ab" 1,000 times
//!     [near 1000] PTTL k                  a mask: type, shape, near N, unordered, has "text", silent
//!     [differs lib-name] CLIENT INFO      a difference between Redis versions, then the subject's reply
//!     => "+OK\r\n"                        (=>2 and =>3 for one protocol)
//!     @conn b                             the next lines are sent on another connection
//!     @raw 2 "PING\r\nPING\r\n"           bytes as they are, then this many replies
//!     @raw close "*x\r\n"                 bytes, then everything until the server closes
//!     @read 1                             replies that were not read after [silent]
//!     @closed                             the server closes this connection
//! ```
//!
//! Alternatives are in braces with a `|` between them, outside of quotes. Braces without a `|` are ordinary characters,
//! as in hash tags. `""` is an empty argument. An empty alternative is no argument.

use crate::compare::Mask;

/// A parsed case file.
#[derive(Clone, Debug, Default)]
pub struct Script {
    /// The directives for both servers.
    pub directives: Vec<(String, String)>,
    /// Whether both servers are cluster nodes with all slots.
    pub cluster: bool,
    /// The sections, in order.
    pub sections: Vec<Section>,
}

/// A part of the file that starts with empty servers and new connections.
#[derive(Clone, Debug)]
pub struct Section {
    /// The heading of the section.
    pub name: String,
    /// The versions of RESP in which the section runs.
    pub protocols: Vec<u8>,
    /// Whether the section needs a subject without replicas, and so does not run through a relay.
    pub is_direct: bool,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// A step, and the line that it comes from.
#[derive(Clone, Debug)]
pub struct Step {
    /// The line's number in the file.
    pub line: usize,
    /// The action of the step.
    pub action: Action,
}

/// The action of a step.
#[derive(Clone, Debug)]
pub enum Action {
    /// Sends a command and compares its reply.
    Command {
        /// The command's name and arguments.
        args: Vec<Vec<u8>>,
        /// How to compare the reply.
        check: Check,
    },
    /// Sends bytes, and compares this number of replies.
    Raw(Vec<u8>, usize),
    /// Sends bytes, and compares everything that comes until the server closes the connection.
    RawClose(Vec<u8>),
    /// Compares this number of replies that were not read before.
    Read(usize),
    /// Checks that both servers close the connection, after the same replies.
    Closed,
    /// Uses this connection for the following steps.
    Connection(String),
}

/// How the reply of a command is compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Check {
    /// The reply is compared under this mask.
    Mask(Mask),
    /// The reply has a named difference between Redis versions, which depends on the protocol.
    Version {
        /// The name of the difference.
        name: String,
        /// The subject's reply in RESP2 and in RESP3.
        expected: [Vec<u8>; 2],
    },
    /// The command has no reply.
    Silent,
}

impl Check {
    /// Returns the mask for a protocol, or `None` if there is no reply.
    pub fn mask(&self, protocol: u8) -> Option<Mask> {
        match self {
            Check::Mask(mask) => Some(mask.clone()),
            Check::Version { name, expected } => {
                let expected = expected[usize::from(protocol == 3)].clone();
                Some(Mask::Version { name: name.clone(), expected })
            }
            Check::Silent => None,
        }
    }
}

impl Script {
    /// Parses the text of a case file. An error names the line.
    pub fn parse(text: &str) -> Result<Script, String> {
        let mut script = Script::default();
        for (index, line) in text.lines().enumerate() {
            let number = index + 1;
            let line = line.trim();
            parse_line(&mut script, number, line).map_err(|why| format!("line {number}: {why}: {line}"))?;
        }
        for section in &script.sections {
            for step in &section.steps {
                if let Action::Command { check: Check::Version { name, expected }, .. } = &step.action
                    && expected.iter().all(Vec::is_empty)
                {
                    return Err(format!("line {}: difference {name} without => line", step.line));
                }
            }
        }
        Ok(script)
    }

    /// Returns how many cases the file has: commands and raw exchanges, counted once for each protocol.
    pub fn cases(&self) -> usize {
        let is_case = |step: &&Step| !matches!(step.action, Action::Connection(_));
        self.sections.iter().map(|s| s.steps.iter().filter(is_case).count() * s.protocols.len()).sum()
    }
}

fn parse_line(script: &mut Script, number: usize, line: &str) -> Result<(), String> {
    if line.is_empty() || line.starts_with('#') {
        return Ok(());
    }
    if let Some(name) = line.strip_prefix("== ") {
        let section =
            Section { name: name.into(), protocols: vec![2, 3], is_direct: false, steps: Vec::new() };
        script.sections.push(section);
        return Ok(());
    }
    if line == "@cluster" {
        script.cluster = true;
        return Ok(());
    }
    if let Some(rest) = line.strip_prefix("@server ") {
        let mut args = split(rest)?.into_iter().map(|w| String::from_utf8_lossy(&w).into_owned());
        match (args.next(), args.next(), args.next()) {
            (Some(directive), Some(value), None) => script.directives.push((directive, value)),
            _ => return Err("a directive and a value".into()),
        }
        return Ok(());
    }
    let section = script.sections.last_mut().ok_or("before the first section")?;
    if let Some(rest) = line.strip_prefix("=>") {
        return expected_reply(section, rest);
    }
    if let Some(rest) = line.strip_prefix('@') {
        return directive(section, number, rest);
    }
    let (check, command) = check_of(line)?;
    for text in alternatives(command)? {
        let args = split(&text)?;
        if args.is_empty() {
            return Err("no command".into());
        }
        section.steps.push(Step { line: number, action: Action::Command { args, check: check.clone() } });
    }
    Ok(())
}

fn directive(section: &mut Section, line: usize, text: &str) -> Result<(), String> {
    let (name, rest) = text.split_once(' ').unwrap_or((text, ""));
    let mut add = |action| section.steps.push(Step { line, action });
    match name {
        "protocols" => {
            section.protocols = rest
                .split_whitespace()
                .map(|p| p.parse::<u8>().ok().filter(|p| matches!(p, 2 | 3)).ok_or("2 or 3".to_string()))
                .collect::<Result<_, _>>()?;
        }
        "direct" => section.is_direct = true,
        "conn" => add(Action::Connection(rest.to_string())),
        "closed" => add(Action::Closed),
        "read" => add(Action::Read(rest.parse().map_err(|_| "a number of replies")?)),
        "raw" => {
            let (count, bytes) = rest.split_once(' ').ok_or("a number of replies, or close, and bytes")?;
            for text in alternatives(bytes)? {
                let bytes = split(&text)?.concat();
                match count {
                    "close" => add(Action::RawClose(bytes)),
                    n => add(Action::Raw(bytes, n.parse().map_err(|_| "a number of replies")?)),
                }
            }
        }
        _ => return Err("unknown directive".into()),
    }
    Ok(())
}

/// Parses `=> "bytes"`, `=>2 "bytes"` or `=>3 "bytes"`, which is the expected reply of the command before.
fn expected_reply(section: &mut Section, rest: &str) -> Result<(), String> {
    let (which, text): (&[usize], &str) = match rest.as_bytes().first() {
        Some(b'2') => (&[0], &rest[1..]),
        Some(b'3') => (&[1], &rest[1..]),
        _ => (&[0, 1], rest),
    };
    let bytes = split(text)?.concat();
    match section.steps.last_mut().map(|s| &mut s.action) {
        Some(Action::Command { check: Check::Version { expected, .. }, .. }) => {
            for &i in which {
                expected[i] = bytes.clone();
            }
            Ok(())
        }
        _ => Err("not after a [differs ...] command".into()),
    }
}

/// Parses `[mask]` at the beginning of a line. Returns the check and the rest of the line.
fn check_of(line: &str) -> Result<(Check, &str), String> {
    let Some(inside) = line.strip_prefix('[') else { return Ok((Check::Mask(Mask::Exact), line)) };
    let (mask, command) = inside.split_once("] ").ok_or("[ without ]")?;
    let (name, rest) = mask.split_once(' ').unwrap_or((mask, ""));
    let check = match name {
        "type" => Check::Mask(Mask::Type),
        "shape" => Check::Mask(Mask::Shape),
        "unordered" => Check::Mask(Mask::Unordered),
        "times" => Check::Mask(Mask::Times),
        "near" => Check::Mask(Mask::Near(rest.parse().map_err(|_| "near a number")?)),
        "has" => Check::Mask(Mask::Has(String::from_utf8_lossy(&split(rest)?.concat()).into_owned())),
        "differs" => Check::Version { name: rest.to_string(), expected: [Vec::new(), Vec::new()] },
        "silent" => Check::Silent,
        _ => return Err("unknown mask".into()),
    };
    Ok((check, command.trim_start()))
}

/// Returns a line for each combination of the alternatives in `{a|b}`. The last alternatives change first.
fn alternatives(line: &str) -> Result<Vec<String>, String> {
    let bytes = line.as_bytes();
    let mut quote = None;
    let mut open = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        match (quote, bytes[at]) {
            (Some(b'"'), b'\\') => at += 1,
            (Some(q), b) if b == q => quote = None,
            (Some(_), _) => {}
            (None, b @ (b'"' | b'\'')) => quote = Some(b),
            (None, b'{') => open.push(at),
            (None, b'}') => {
                // The braces of a repetition may be inside of an alternative. Only the outer braces count.
                let begin = open.pop();
                if let Some(begin) = begin.filter(|_| open.is_empty()) {
                    let inside = &line[begin + 1..at];
                    if inside.contains('|') {
                        let rest = alternatives(&line[at + 1..])?;
                        let heads = inside.split('|').map(|choice| format!("{}{choice}", &line[..begin]));
                        return Ok(heads.flat_map(|h| rest.iter().map(move |r| format!("{h}{r}"))).collect());
                    }
                }
            }
            _ => {}
        }
        at += 1;
    }
    Ok(vec![line.to_string()])
}

/// Splits a line into arguments as redis-cli does, and expands `{text*N}`.
fn split(line: &str) -> Result<Vec<Vec<u8>>, String> {
    let bytes = line.as_bytes();
    let mut args = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        if bytes[at].is_ascii_whitespace() {
            at += 1;
            continue;
        }
        let mut arg = Vec::new();
        let begin = at;
        let mut plain = true;
        while at < bytes.len() && !bytes[at].is_ascii_whitespace() {
            match bytes[at] {
                b'"' => {
                    plain = false;
                    at = double_quoted(bytes, at + 1, &mut arg)?;
                }
                b'\'' => {
                    plain = false;
                    let len = bytes[at + 1..].iter().position(|&b| b == b'\'').ok_or("unbalanced quotes")?;
                    arg.extend_from_slice(&bytes[at + 1..at + 1 + len]);
                    at += len + 2;
                }
                b => {
                    arg.push(b);
                    at += 1;
                }
            }
        }
        let repeated = if plain { repetition(&line[begin..at]) } else { None };
        args.push(repeated.unwrap_or(arg));
    }
    Ok(args)
}

/// Parses a text in double quotes from the first character after the opening quote. Returns the position of the closing
/// quote.
fn double_quoted(bytes: &[u8], mut at: usize, arg: &mut Vec<u8>) -> Result<usize, String> {
    loop {
        match *bytes.get(at).ok_or("unbalanced quotes")? {
            b'"' => return Ok(at + 1),
            b'\\' => {
                let escape = *bytes.get(at + 1).ok_or("unbalanced quotes")?;
                at += 2;
                arg.push(match escape {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'x' => {
                        let hex = bytes.get(at..at + 2).and_then(|h| std::str::from_utf8(h).ok());
                        at += 2;
                        hex.and_then(|h| u8::from_str_radix(h, 16).ok())
                            .ok_or("\\x without two hex digits")?
                    }
                    other => other,
                });
            }
            b => {
                arg.push(b);
                at += 1;
            }
        }
    }
}

/// Expands `{text*N}`, if the argument has this form.
fn repetition(arg: &str) -> Option<Vec<u8>> {
    let (text, count) = arg.strip_prefix('{')?.strip_suffix('}')?.rsplit_once('*')?;
    Some(text.repeat(count.parse().ok()?).into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(text: &str) -> Vec<Vec<String>> {
        let script = Script::parse(&format!("== s\n{text}")).unwrap();
        let texts =
            |args: &Vec<Vec<u8>>| args.iter().map(|w| String::from_utf8_lossy(w).into_owned()).collect();
        script.sections[0]
            .steps
            .iter()
            .filter_map(|s| match &s.action {
                Action::Command { args, .. } => Some(texts(args)),
                _ => None,
            })
            .collect()
    }

    #[test]
    fn alternatives_multiply_and_hash_tags_do_not() {
        let all = commands("SET {t}k {a|\"\"} {EX 1|}");
        assert_eq!(all.len(), 4);
        assert_eq!(all[0], ["SET", "{t}k", "a", "EX", "1"]);
        assert_eq!(all[3], ["SET", "{t}k", ""]);
        assert_eq!(commands("GET \"{a|b}\""), [["GET", "{a|b}"]]);
        assert_eq!(commands("GET {a|{b*3}|\"c}\"}"), [["GET", "a"], ["GET", "bbb"], ["GET", "c}"]]);
    }

    #[test]
    fn quotes_and_repetitions() {
        assert_eq!(commands(r#"SET 'a b' "c\x41\"\n""#), [["SET", "a b", "cA\"\n"]]);
        assert_eq!(commands("SET k {ab*3}"), [["SET", "k", "ababab"]]);
    }

    #[test]
    fn mistakes_name_their_line() {
        for bad in
            ["GET k", "== s\n[nonsense] GET k", "== s\n[differs x] GET k", "== s\n=> \"x\"", "== s\nGET \"k"]
        {
            assert!(Script::parse(bad).unwrap_err().contains("line "), "{bad}");
        }
    }
}
