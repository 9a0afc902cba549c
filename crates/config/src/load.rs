//! Loading at start-up: makes a [`Config`] from a configuration file, standard input and the command line.
//!
//! The three are joined into one text, in this order, which is read line by line. So later lines win, and the line
//! number in an error counts through all three, as in Redis. An option `--port 7000` becomes the line `port "7000"`.
//!
//! 1. The `save` lines add up. The first of them replaces the default.
//! 2. An `include` line is replaced by the lines of the file, at most [`DEEPEST_INCLUDE`] files deep.
//! 3. A line is an error if it would be dangerous to ignore it: `loadmodule`. If a user might
//!    rely on a missing feature, the log gets a warning.
//! 4. An error does not quote what may be a secret.
//!
//! The caller reads the files, through [`Sources`].

use std::fmt;
use std::sync::Arc;

use acl::Catalog;

use crate::{arguments, BadValue, Config, Id, Value};

/// How deep files may include each other. Redis overflows its stack here, and nobody needs this many levels.
const DEEPEST_INCLUDE: usize = 16;

/// Directives of older versions, which are skipped if they have one argument.
const FORGOTTEN: [&[u8]; 3] =
    [b"list-max-ziplist-entries", b"list-max-ziplist-value", b"lua-replicate-commands"];

/// Reads the files that the command line and `include` name.
pub trait Sources {
    /// Returns the contents of a file. A name with `*`, `?` or `[` means all the files that match it, one after the
    /// other; there may be none. The error is the text of the operating system.
    fn read_file(&mut self, name: &[u8]) -> Result<Vec<u8>, String>;
    /// Returns all of standard input.
    fn read_stdin(&mut self) -> Result<Vec<u8>, String>;
    /// Returns the commands that `user` and `rename-command` lines can name.
    fn catalog(&self) -> &'static Catalog {
        static NONE: Catalog = Catalog::empty();
        &NONE
    }
}

/// The result of reading a command line.
#[derive(Clone, Debug, PartialEq)]
pub struct Launch {
    /// The configuration.
    pub config: Config,
    /// The file that it came from. CONFIG REWRITE writes to it.
    pub config_file: Option<Vec<u8>>,
    /// Warnings for the log.
    pub notes: Vec<String>,
}

/// Why the configuration cannot be loaded. Displayed, it is the text to print before the process ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadError {
    /// A file or standard input could not be read.
    Unreadable {
        /// The name of the file.
        name: String,
        /// The reason, as the operating system gives it.
        why: String,
    },
    /// A line is not valid.
    Line(ConfigFileError),
}

/// A line that is not valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigFileError {
    /// The line, with its number from 1; `None` if the fault is in the combination of several lines.
    pub line: Option<(usize, String)>,
    /// The reason.
    pub why: String,
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LoadError::Unreadable { name, why } => {
                write!(f, "Fatal error, can't open config file '{name}': {why}")
            }
            LoadError::Line(error) => error.fmt(f),
        }
    }
}

impl fmt::Display for ConfigFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n*** FATAL CONFIG FILE ERROR (Ringslot {}) ***", env!("CARGO_PKG_VERSION"))?;
        if let Some((number, line)) = &self.line {
            writeln!(f, "Reading the configuration file, at line {number}\n>>> '{line}'")?;
        }
        f.write_str(&self.why)
    }
}

impl std::error::Error for LoadError {}
impl std::error::Error for ConfigFileError {}

/// Reads the arguments that `redis-server` takes, without the name of the program: `[file] [--directive value ...]
/// ...`, with `-` first or last for standard input.
pub fn from_command_line<A: AsRef<[u8]>>(args: &[A], sources: &mut dyn Sources) -> Result<Launch, LoadError> {
    let args: Vec<&[u8]> = args.iter().map(AsRef::as_ref).collect();
    let config_file = args.first().copied().filter(|name| !name.starts_with(b"-"));
    let (options, wants_stdin) = options_text(&args, config_file.is_some());

    let mut text = match config_file {
        Some(name) => read(sources.read_file(name), name)?,
        None => Vec::new(),
    };
    if wants_stdin {
        if text.last().is_some_and(|byte| *byte != b'\n') {
            text.push(b'\n');
        }
        text.extend(read(sources.read_stdin(), b"-")?);
    }
    text.push(b'\n');
    text.extend(options);

    let mut loader = Loader::default();
    loader.load(&text, sources)?;
    let (config, notes) = loader.finish()?;
    Ok(Launch { config, config_file: config_file.map(<[u8]>::to_vec), notes })
}

/// Returns the options as lines of a configuration file, and whether standard input is to be read.
fn options_text(args: &[&[u8]], skip_file: bool) -> (Vec<u8>, bool) {
    let mut text = Vec::new();
    let mut wants_stdin = false;
    // A name counts as an option only if the option before it has a value already: `--requirepass --secret` sets a
    // password that looks like an option.
    let mut has_value = true;
    for (i, &arg) in args.iter().enumerate().skip(usize::from(skip_file)) {
        let is_last = i + 1 == args.len();
        if arg == b"-" && (i == 0 || is_last) {
            wants_stdin = true;
        } else if let Some(name) = arg.strip_prefix(b"--").filter(|_| has_value) {
            if !text.is_empty() {
                text.push(b'\n');
            }
            text.extend_from_slice(name);
            text.push(b' ');
            // `"--port 7000"` has its value in the same argument.
            has_value = arguments::split(arg).is_none_or(|args| args.len() != 1);
            let next_is_option = args.get(i + 1).is_some_and(|next| next.starts_with(b"--"));
            if !has_value && arg.eq_ignore_ascii_case(b"--save") && (is_last || next_is_option) {
                // In scripts, `--save` without a value means "never".
                text.extend_from_slice(b"\"\"");
                has_value = true;
            }
        } else {
            text.extend(arguments::quote(arg));
            text.push(b' ');
            has_value = true;
        }
    }
    (text, wants_stdin)
}

/// Returns the text of a file without its byte-order mark.
fn read(contents: Result<Vec<u8>, String>, name: &[u8]) -> Result<Vec<u8>, LoadError> {
    let unreadable = |why| LoadError::Unreadable { name: String::from_utf8_lossy(name).into_owned(), why };
    let mut text = contents.map_err(unreadable)?;
    if is_utf16(&text) {
        return Err(unreadable("it is in UTF-16; save it as UTF-8".to_string()));
    }
    text.drain(..text.len() - without_mark(&text).len());
    Ok(text)
}

/// Returns a text without its byte-order mark, which some editors write.
pub(crate) fn without_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text)
}

/// Returns whether a text seems to be UTF-16: it begins with the mark of UTF-16, or with a letter that takes two bytes.
fn is_utf16(text: &[u8]) -> bool {
    match text {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => true,
        [first, second, ..] => (*first == 0) != (*second == 0),
        _ => false,
    }
}

/// Reads several texts into one configuration.
#[derive(Debug, Default)]
pub struct Loader {
    config: Config,
    seen_save: bool,
    depth: usize,
    users: Vec<UserLine>,
}

/// A `user` line, which is kept until all directives are known.
#[derive(Debug)]
struct UserLine {
    /// The number of the line, and what an error may show of it.
    shown: (usize, String),
    name: Vec<u8>,
    rules: Vec<Vec<u8>>,
    catalog: &'static Catalog,
}

impl Loader {
    /// Reads the lines of a text.
    pub fn load(&mut self, text: &[u8], sources: &mut dyn Sources) -> Result<(), LoadError> {
        for (i, line) in text.split(|&byte| byte == b'\n').enumerate() {
            let line = trim(line);
            if line.is_empty() || line[0] == b'#' {
                continue;
            }
            let shown = || (i + 1, without_secrets(line));
            let at_this_line = |why: String| LoadError::Line(ConfigFileError { line: Some(shown()), why });
            let Some(args) = arguments::split(line) else {
                return Err(at_this_line("Unbalanced quotes in configuration line".to_string()));
            };
            let Some((name, args)) = args.split_first() else { continue };
            if name.eq_ignore_ascii_case(b"include") && args.len() == 1 {
                if self.depth == DEEPEST_INCLUDE {
                    return Err(at_this_line("Files include each other too deeply".to_string()));
                }
                let included = read(sources.read_file(&args[0]), &args[0])?;
                self.depth += 1;
                self.load(&included, sources)?;
                self.depth -= 1;
            } else if let (true, [user, rules @ ..]) = (name.eq_ignore_ascii_case(b"user"), args) {
                let (name, rules) = (user.clone(), rules.to_vec());
                self.users.push(UserLine { shown: shown(), name, rules, catalog: sources.catalog() });
            } else if let (true, [from, to]) = (name.eq_ignore_ascii_case(b"rename-command"), args) {
                let renames = Arc::make_mut(&mut self.config.renames);
                renames
                    .rename(from, to, sources.catalog())
                    .map_err(|error| at_this_line(error.to_string()))?;
            } else {
                self.apply(name, args).map_err(|BadValue(why)| at_this_line(why.into_owned()))?;
            }
        }
        Ok(())
    }

    /// Checks the combination of all lines, and returns the configuration with warnings for the log.
    pub fn finish(mut self) -> Result<(Config, Vec<String>), LoadError> {
        let mut notes = self.config.warnings();
        if self.config.cluster_enabled() && self.config.replicaof().is_some() {
            let why = "replicaof directive not allowed in cluster mode".to_string();
            return Err(LoadError::Line(ConfigFileError { line: None, why }));
        }
        if let Some(why) = self.config.contradiction() {
            return Err(LoadError::Line(ConfigFileError { line: None, why: why.to_string() }));
        }
        self.declare_users(&mut notes)?;
        let databases = self.config.databases();
        if self.config.cluster_enabled() && databases > 1 {
            if databases != 16 && self.config.usable_databases() == 1 {
                notes.push(format!(
                    "WARNING: Changing databases number from {databases} to 1 since we are in cluster mode"
                ));
            }
            self.config.values[Id::Databases as usize] = Value::Number(1);
        }
        Ok((self.config, notes))
    }

    fn declare_users(&mut self, notes: &mut Vec<String>) -> Result<(), LoadError> {
        let mut seen = std::collections::HashSet::new();
        for UserLine { shown, name, rules, catalog } in &self.users {
            let refused = |why: String| LoadError::Line(ConfigFileError { line: Some(shown.clone()), why });
            if self.config.aclfile().is_some() {
                return Err(refused(
                    "Users are defined either by 'user' lines or in the 'aclfile', not in both".into(),
                ));
            }
            // Of several lines for `default` the last one holds.
            if !seen.insert(name) && name != acl::DEFAULT {
                return Err(refused(
                    "Duplicate user found. A user can only be defined once in config files".into(),
                ));
            }
            let declared = self.config.declare(name, rules, catalog);
            declared
                .map_err(|bad| refused(format!("Error in user declaration: {}", bad.without_secrets())))?;
            if name != acl::DEFAULT && self.config.users().find(name).is_some_and(|(_, user)| !user.is_on()) {
                notes
                    .push(format!("The user '{}' is disabled: its rules have no 'on'.", name.escape_ascii()));
            }
        }
        Ok(())
    }

    fn apply(&mut self, name: &[u8], args: &[Vec<u8>]) -> Result<(), BadValue> {
        let Some(id) = Id::find(name) else { return self.apply_unknown(name, args) };
        let directive = id.directive();
        if !directive.takes_several() && args.len() != 1 {
            return Err(BadValue("wrong number of arguments".into()));
        }
        let inner;
        let args = match args {
            // In `--save "900 1"` one argument holds several.
            [all] if directive.takes_several() && !all.is_empty() => {
                inner = arguments::split(all)
                    .ok_or(BadValue("Unbalanced quotes in configuration line".into()))?;
                inner.as_slice()
            }
            args => args,
        };
        let adding = id == Id::Save && self.seen_save;
        let value = Value::parse(directive, args, self.config.requested(id), adding)?;
        self.config.store(id, value);
        self.seen_save |= id == Id::Save;
        Ok(())
    }

    fn apply_unknown(&mut self, name: &[u8], args: &[Vec<u8>]) -> Result<(), BadValue> {
        let lower = name.to_ascii_lowercase();
        let dangerous = match lower.as_slice() {
            name if FORGOTTEN.contains(&name) && args.len() == 1 => return Ok(()),
            b"loadmodule" => "modules",
            b"sentinel" => return Err(BadValue("sentinel directive while not in sentinel mode".into())),
            _ => {
                let mut why = "Bad directive or wrong number of arguments".to_string();
                if let Some(near) = nearest(&lower) {
                    why.push_str(&format!("\nDid you mean '{near}'?"));
                }
                return Err(BadValue(why.into()));
            }
        };
        let why = format!("Ringslot does not have {dangerous} yet, and to ignore this would be dangerous");
        Err(BadValue(why.into()))
    }
}

/// Returns a line as an error may show it. What follows a name that is unknown may be the value of a mistyped `requirepass`.
fn without_secrets(line: &[u8]) -> String {
    let words: Vec<&[u8]> = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).collect();
    let name = words.first().map(|name| name.to_ascii_lowercase()).unwrap_or_default();
    let meant = Id::find(&name).or_else(|| Id::find(nearest(&name)?.as_bytes()));
    let kept = match name.as_slice() {
        b"user" | b"rename-command" => 2,
        _ if meant.is_some_and(|id| id.directive().sensitive) => 1,
        _ => usize::MAX,
    };
    match words.len() > kept {
        true => format!("{} (redacted)", String::from_utf8_lossy(&words[..kept].join(&b' '))),
        false => String::from_utf8_lossy(line).into_owned(),
    }
}

/// Returns the indexes of the arguments of a command line that may have secrets in them.
pub fn secret_arguments<A: AsRef<[u8]>>(args: &[A]) -> Vec<usize> {
    let has_secrets = |name: &[u8]| {
        [&b"user"[..], b"rename-command"].iter().any(|known| name.eq_ignore_ascii_case(known))
            || Id::find(name).is_some_and(|id| id.directive().sensitive)
    };
    let (mut secrets, mut is_secret, mut has_value) = (Vec::new(), false, true);
    for (at, arg) in args.iter().map(AsRef::as_ref).enumerate() {
        match arg.strip_prefix(b"--").filter(|_| has_value || !is_secret) {
            Some(option) => {
                let name = option.split(u8::is_ascii_whitespace).next().unwrap_or_default();
                (is_secret, has_value) = (has_secrets(name), name != option);
            }
            None => has_value = true,
        }
        secrets.extend((is_secret && has_value).then_some(at));
    }
    secrets
}

fn trim(line: &[u8]) -> &[u8] {
    let blank = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
    let start = line.iter().position(|byte| !blank(byte)).unwrap_or(line.len());
    let end = line.iter().rposition(|byte| !blank(byte)).map_or(start, |last| last + 1);
    &line[start..end]
}

/// Returns the known name that is most like this one, if it is so near that the name may be a typing error.
fn nearest(name: &[u8]) -> Option<&'static str> {
    // Such a name is too long to be near any known one.
    if name.len() > 64 {
        return None;
    }
    let names = Id::ALL.iter().flat_map(|id| [Some(id.directive().name), id.directive().alias]).flatten();
    let (changes, near) = names
        .chain(["include"])
        .map(|known| (edit_distance(name, known.as_bytes()), known))
        .min_by_key(|(changes, _)| *changes)?;
    (changes <= (name.len() / 3).clamp(1, 4)).then_some(near)
}

/// The Levenshtein distance, with an exchange of two neighbours counted as one change.
fn edit_distance(a: &[u8], b: &[u8]) -> usize {
    let (mut before, mut row) = (Vec::new(), (0..=b.len()).collect::<Vec<usize>>());
    for (i, x) in a.iter().enumerate() {
        let mut next = vec![i + 1];
        for (j, y) in b.iter().enumerate() {
            let replaced = row[j] + usize::from(x != y);
            let mut least = replaced.min(row[j + 1] + 1).min(next[j] + 1);
            if i > 0 && j > 0 && (x, &a[i - 1]) == (&b[j - 1], y) {
                let exchanged: usize = before[j - 1];
                least = least.min(exchanged + 1);
            }
            next.push(least);
        }
        before = std::mem::replace(&mut row, next);
    }
    row[b.len()]
}
