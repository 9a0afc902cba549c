//! Loading at start-up: makes a [`Config`] from a configuration file, standard input and the command line.
//!
//! The three are joined into one text, in this order, which is read line by line. So later lines win, and the line
//! number in an error counts through all three, as in Redis. An option `--port 7000` becomes the line `port "7000"`.
//!
//! 1. The `save` lines add up. The first of them replaces the default.
//! 2. An `include` line is replaced by the lines of the file, at most [`DEEPEST_INCLUDE`] files deep.
//! 3. A line is an error if it would be dangerous to ignore it: `loadmodule` of a module that is not built in. If a user might
//!    rely on a missing feature, the log gets a warning.
//! 4. An error does not quote what may be a secret.
//! 5. If two lines give other passwords, the later one holds with a warning. It is an error if CONFIG REWRITE has added the later
//!    one: then the earlier one was edited since. That cannot be told of a line that version 0.6.0 has written, so it holds.
//!
//! The caller reads the files, through [`Sources`].

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use acl::{Catalog, User};

use crate::included::Tail;
use crate::rewrite::SIGNATURE;
use crate::secrets::without_secrets;
use crate::{BadValue, Config, Id, Value, arguments, lines, modules};

/// The environment variable that has the lines of [`Sources::defaults`].
pub const DEFAULTS: &str = "RINGSLOT_DEFAULTS";

/// How deep files may include each other. Redis overflows its stack here, and nobody needs this many levels.
const DEEPEST_INCLUDE: usize = 16;

/// Directives of older versions, which are skipped if they have one argument.
const FORGOTTEN: [&[u8]; 3] =
    [b"list-max-ziplist-entries", b"list-max-ziplist-value", b"lua-replicate-commands"];

const DUPLICATE_USER: &str = "Duplicate user found. A user can only be defined once in config files";
const OPENS_DEFAULT: &str = "This line would remove the password that an earlier line for the user 'default' asks for. Keep one of them";
const OTHER_PASSWORD: &str =
    "'requirepass' is none of the passwords that this line gives the user 'default'. Keep one of them";
const OVERRULED: &str = "WARNING: 'requirepass' has no effect, because a 'user default' line has other passwords. Keep one of them.";

/// Reads the files that the command line and `include` name.
pub trait Sources {
    /// Returns the contents of a file. A name with `*`, `?` or `[` means all the files that match it, one after the
    /// other; there may be none. The error is the text of the operating system.
    fn read_file(&mut self, name: &[u8]) -> Result<Vec<u8>, String>;
    /// Returns all of standard input.
    fn read_stdin(&mut self) -> Result<Vec<u8>, String>;
    /// Returns the files that were read, each with the time of its last change in unix milliseconds, if that is known.
    fn files(&self) -> Option<Vec<(std::path::PathBuf, u64)>> {
        None
    }
    /// Returns lines that are read before all others.
    fn defaults(&self) -> Vec<u8> {
        Vec::new()
    }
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
    /// What `dir` would be without the options, if they set it.
    pub overridden_dir: Option<Vec<u8>>,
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

    let text = match config_file {
        Some(name) => read(sources.read_file(name), name)?,
        None => Vec::new(),
    };
    let mut loader = Loader::with_defaults(sources)?;
    let stdin = wants_stdin.then(|| read(sources.read_stdin(), b"-")).transpose()?;
    loader.load_with_tail(text, Tail { stdin, options }, sources)?;
    let overridden_dir = loader.overridden_dir.take();
    let (config, notes) = loader.finish()?;
    Ok(Launch { config, config_file: config_file.map(<[u8]>::to_vec), overridden_dir, notes })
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

/// Returns the text of a file. Fails if its lines cannot be told.
fn read(contents: Result<Vec<u8>, String>, name: &[u8]) -> Result<Vec<u8>, LoadError> {
    let unreadable = |why| LoadError::Unreadable { name: String::from_utf8_lossy(name).into_owned(), why };
    contents.and_then(|text| lines::check(&text).map(|()| text)).map_err(unreadable)
}

/// Reads several texts into one configuration.
#[derive(Debug, Default)]
pub struct Loader {
    pub(crate) config: Config,
    seen_save: bool,
    depth: usize,
    users: Vec<UserLine>,
    /// How many lines of the outermost text are those of the file, if not all.
    lines_of_file: Option<usize>,
    /// How many of its lines come before the options, if not all.
    lines_before_options: Option<usize>,
    /// What `dir` was when the first option set it.
    overridden_dir: Option<Vec<u8>>,
    notes: Vec<String>,
}

/// A `user` line, which is kept until all directives are known.
#[derive(Debug)]
struct UserLine {
    /// The number of the line, and what an error may show of it.
    shown: (usize, String),
    name: Vec<u8>,
    rules: Vec<Vec<u8>>,
    catalog: &'static Catalog,
    /// Whether CONFIG REWRITE has added the line.
    is_generated: bool,
}

impl UserLine {
    fn user(&self, config: &Config) -> Result<User, acl::BadRule> {
        let context = config.acl_context(self.catalog);
        Ok(config.with_requirepass(&User::new(&self.name, context)?.with_rules(&self.rules, context)?))
    }
}

impl Loader {
    /// Begins with the lines of [`Sources::defaults`]. Fails if they have a user or a secret, which CONFIG REWRITE would copy.
    fn with_defaults(sources: &mut dyn Sources) -> Result<Loader, LoadError> {
        let mut loader = Loader::default();
        let in_defaults = |line, why: &str| {
            LoadError::Line(ConfigFileError { line, why: format!("{why} (in {DEFAULTS})") })
        };
        loader.load(&sources.defaults(), sources).map_err(|error| match error {
            LoadError::Line(error) => in_defaults(error.line, &error.why),
            unreadable => unreadable,
        })?;
        let is_other = |id: &Id| *loader.config.requested(*id) != Value::default_of(id.directive());
        let others: Vec<Id> = Id::ALL.iter().copied().filter(is_other).collect();
        if !loader.users.is_empty() || others.iter().any(|id| id.directive().sensitive) {
            return Err(in_defaults(None, "Users and secrets belong in the configuration file"));
        }
        let included = Arc::make_mut(&mut loader.config.included);
        included.other_defaults = others;
        included.lines.clear();
        Ok(Loader { seen_save: false, ..loader })
    }

    /// Reads the text of a configuration file, and what follows it.
    pub(crate) fn load_with_tail(
        &mut self,
        mut text: Vec<u8>,
        tail: Tail,
        sources: &mut dyn Sources,
    ) -> Result<(), LoadError> {
        self.lines_of_file = Some(lines::split(&text).count());
        if let Some(stdin) = &tail.stdin {
            if text.last().is_some_and(|byte| *byte != b'\n') {
                text.push(b'\n');
            }
            text.extend(stdin);
        }
        text.push(b'\n');
        text.extend(&tail.options);
        self.lines_before_options = Some(lines::split(&text).count() - lines::split(&tail.options).count());
        self.load(&text, sources)?;
        let included = Arc::make_mut(&mut self.config.included);
        for words in lines::split(&tail.options).filter_map(arguments::split) {
            if let Some(id) = words.first().and_then(|name| Id::find(name)) {
                included.options.entry(id).or_default().extend_from_slice(&words[1..]);
            }
        }
        (included.tail, included.files) = (tail, sources.files());
        Ok(())
    }

    /// Reads the lines of a text.
    pub fn load(&mut self, text: &[u8], sources: &mut dyn Sources) -> Result<(), LoadError> {
        let (mut is_generated, mut written_secrets) = (false, HashSet::new());
        Arc::make_mut(&mut self.config.included).catalog = Some(sources.catalog());
        for (i, line) in lines::split(text).enumerate() {
            let line = trim(line);
            let is_in_file = self.depth > 0 || self.lines_of_file.is_none_or(|count| i < count);
            is_generated = is_in_file && (is_generated || line == SIGNATURE);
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
                Arc::make_mut(&mut self.config.included).add(&args[0], &included);
                self.depth += 1;
                self.load(&included, sources)?;
                self.depth -= 1;
            } else if let (true, [user, rules @ ..]) = (name.eq_ignore_ascii_case(b"user"), args) {
                let (name, rules) = (user.clone(), rules.to_vec());
                self.users.push(UserLine {
                    shown: shown(),
                    name,
                    rules,
                    catalog: sources.catalog(),
                    is_generated,
                });
            } else if let (true, [from, to]) = (name.eq_ignore_ascii_case(b"rename-command"), args) {
                let renames = Arc::make_mut(&mut self.config.renames);
                renames
                    .rename(from, to, sources.catalog())
                    .map_err(|error| at_this_line(error.to_string()))?;
            } else {
                if !is_in_file && Id::find(name) == Some(Id::Dir) {
                    self.overridden_dir.get_or_insert_with(|| self.config.dir().to_vec());
                }
                let secret = Id::find(name).filter(|id| id.directive().sensitive);
                let earlier = secret.and_then(|id| self.config.text(id)).map(<[u8]>::to_vec);
                self.apply(name, args).map_err(|BadValue(why)| at_this_line(why.into_owned()))?;
                let is_option = self.depth == 0 && self.lines_before_options.is_some_and(|count| i >= count);
                if let Some(id) = Id::find(name).filter(|_| !is_option) {
                    let value = self.config.text_to_set(id);
                    Arc::make_mut(&mut self.config.included).lines.insert(id, vec![value]);
                }
                let Some(id) = secret else { continue };
                if earlier.is_some_and(|earlier| self.config.text(id) != Some(&earlier)) {
                    if is_generated && written_secrets.contains(&id) {
                        return Err(at_this_line(edited_above(id.name())));
                    }
                    self.notes.push(format!(
                        "WARNING: '{}' is given with two values. The later one holds.",
                        id.name()
                    ));
                }
                written_secrets.extend((!is_generated).then_some(id));
            }
        }
        Ok(())
    }

    /// Checks the combination of all lines, and returns the configuration with warnings for the log.
    pub fn finish(mut self) -> Result<(Config, Vec<String>), LoadError> {
        let mut notes = self.config.warnings();
        notes.append(&mut self.notes);
        if self.config.cluster_enabled() && self.config.replicaof().is_some() {
            let why = "replicaof directive not allowed in cluster mode".to_string();
            return Err(LoadError::Line(ConfigFileError { line: None, why }));
        }
        if let Some(why) = self.config.contradiction() {
            return Err(LoadError::Line(ConfigFileError { line: None, why: why.to_string() }));
        }
        self.declare_users(&mut notes)?;
        let databases = self.config.databases();
        if self.config.has_plain_port() {
            // Files that were copied from ringslot.conf name the default.
            let named = if self.config.number(Id::ClusterDatabases) > 1 {
                Id::ClusterDatabases
            } else {
                Id::Databases
            };
            let number = self.config.number(named);
            for id in [Id::Databases, Id::ClusterDatabases] {
                self.config.values[id as usize] = Value::Number(number);
            }
        } else if self.config.cluster_enabled() && databases > 1 {
            if databases != 16 && self.config.usable_databases() == 1 {
                notes.push(format!(
                    "WARNING: Changing databases number from {databases} to 1 since we are in cluster mode"
                ));
            }
            self.config.values[Id::Databases as usize] = Value::Number(1);
        }
        Ok((self.config, notes))
    }

    /// Returns the users of the `user` lines, as they are beside the directives of this configuration.
    pub(crate) fn users_for(self, config: &Config) -> HashMap<Vec<u8>, User> {
        let with_name = |line: UserLine| line.user(config).ok().map(|user| (line.name, user));
        self.users.into_iter().filter_map(with_name).collect()
    }

    fn declare_users(&mut self, notes: &mut Vec<String>) -> Result<(), LoadError> {
        let mut seen: HashMap<&[u8], User> = HashMap::new();
        let mut contradiction = None;
        for line @ UserLine { shown, name, is_generated, .. } in &self.users {
            let refused = |why: String| LoadError::Line(ConfigFileError { line: Some(shown.clone()), why });
            if self.config.aclfile().is_some() {
                return Err(refused(
                    "Users are defined either by 'user' lines or in the 'aclfile', not in both".into(),
                ));
            }
            let invalid =
                |bad: acl::BadRule| refused(format!("Error in user declaration: {}", bad.without_secrets()));
            let user = line.user(&self.config).map_err(invalid)?;
            let is_unmarked = acl::is_unmarked(&line.rules[..]);
            match seen.insert(name, user.clone()).filter(|earlier| *earlier != user) {
                Some(_) if name != acl::DEFAULT => return Err(refused(DUPLICATE_USER.into())),
                // Of several lines for `default` the last one holds.
                Some(earlier)
                    if user.is_on() && (!earlier.is_on() || user.takes_more_passwords_than(&earlier)) =>
                {
                    if *is_generated && !(is_unmarked && earlier.is_on()) {
                        return Err(refused(edited_above("user default")));
                    } else if user.takes_any_password() {
                        return Err(refused(OPENS_DEFAULT.into()));
                    }
                    notes.push(
                        "WARNING: 'user default' is given with other passwords twice. The later line holds."
                            .into(),
                    );
                }
                _ => {}
            }
            if name == acl::DEFAULT {
                let contradicts = self.config.contradicts_requirepass(&user);
                contradiction = (contradicts && !is_unmarked).then(|| refused(OTHER_PASSWORD.into()));
                if contradicts && is_unmarked {
                    notes.push(OVERRULED.into());
                }
            } else if !user.is_on() {
                notes
                    .push(format!("The user '{}' is disabled: its rules have no 'on'.", name.escape_ascii()));
            }
            self.config.users_mut().put(user).map_err(|problem| invalid(problem.into()))?;
        }
        contradiction.map_or(Ok(()), Err)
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
        match lower.as_slice() {
            name if FORGOTTEN.contains(&name) && args.len() == 1 => Ok(()),
            b"loadmodule" if !args.is_empty() => self.load_module(&args[0], &args[1..]),
            name if modules::is_directive(name) && !args.is_empty() => {
                self.notes.push(format!(
                    "WARNING: '{}' is a module's directive that has no effect here.",
                    name.escape_ascii()
                ));
                Ok(())
            }
            b"sentinel" => Err(BadValue("sentinel directive while not in sentinel mode".into())),
            _ => {
                let mut why = "Bad directive or wrong number of arguments".to_string();
                if let Some(near) = nearest(&lower) {
                    why.push_str(&format!("\nDid you mean '{near}'?"));
                }
                Err(BadValue(why.into()))
            }
        }
    }

    fn load_module(&mut self, path: &[u8], args: &[Vec<u8>]) -> Result<(), BadValue> {
        let Some(module) = modules::of_file(path) else {
            return Err(BadValue(
                "Ringslot does not have this module, and to ignore this would be dangerous".into(),
            ));
        };
        for pair in args.chunks(2) {
            match modules::of_argument(&pair[0]) {
                Some(id) => self.apply(id.name().as_bytes(), &pair[1..])?,
                None => self.notes.push(format!(
                    "WARNING: the argument '{}' of the module {} has no effect here.",
                    pair[0].escape_ascii(),
                    module.name
                )),
            }
        }
        Ok(())
    }
}

fn edited_above(name: &str) -> String {
    format!("CONFIG REWRITE has added this line, and an earlier '{name}' contradicts it. Keep one of them")
}

fn trim(line: &[u8]) -> &[u8] {
    let blank = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
    let start = line.iter().position(|byte| !blank(byte)).unwrap_or(line.len());
    let end = line.iter().rposition(|byte| !blank(byte)).map_or(start, |last| last + 1);
    &line[start..end]
}

/// Returns the known name that is most like this one, if it is so near that the name may be a typing error.
pub(crate) fn nearest(name: &[u8]) -> Option<&'static str> {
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
