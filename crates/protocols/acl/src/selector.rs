//! A selector: one set of commands, keys, channels and databases. A command runs if one selector allows all that it needs.
//!
//! The rules about commands are kept twice: as bits for checks, and as the text that ACL GETUSER shows.

use crate::{Access, Call, Catalog, Context, Databases, Problem, Reason, Refusal};
use syntax::glob;

/// A glob pattern for keys or channels.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Pattern {
    text: Vec<u8>,
    /// Whether it is literal text with a `*` at the end, as most are.
    is_prefix: bool,
}

impl Pattern {
    fn new(text: &[u8]) -> Result<Pattern, Problem> {
        if has_spaces(text) {
            return Err(Problem::Syntax);
        }
        let is_literal =
            |start: &[u8]| !start.is_empty() && !start.iter().any(|byte| b"*?[\\".contains(byte));
        Ok(Pattern { text: text.to_vec(), is_prefix: text.strip_suffix(b"*").is_some_and(is_literal) })
    }

    #[inline]
    fn matches(&self, name: &[u8]) -> bool {
        match self.is_prefix {
            true => name.starts_with(&self.text[..self.text.len() - 1]),
            false => glob::matches(&self.text, name),
        }
    }

    /// Whether the pattern matches the prefix, and ends with a star that takes whatever follows. A star behind a backslash or a
    /// bracket may be none.
    fn matches_all_with(&self, prefix: &[u8]) -> bool {
        let is_open =
            self.text.strip_suffix(b"*").is_some_and(|start| !start.iter().any(|byte| b"[\\".contains(byte)));
        is_open && (self.text == b"*" || self.matches(prefix))
    }
}

/// Whether a text has white space or a zero byte, and so cannot stand in an ACL file.
pub(crate) fn has_spaces(text: &[u8]) -> bool {
    text.iter().any(|byte| matches!(byte, 0 | b'\t'..=b'\r' | b' '))
}

/// One set of rights. Where a list is `None`, everything is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    /// A bit for each entry of the catalog.
    commands: [u64; Catalog::MOST / 64],
    /// Whether the rules about commands begin with `+@all`, and not with `-@all`.
    starts_with_all: bool,
    /// The rules that follow it, in lower case.
    command_rules: Vec<Vec<u8>>,
    /// Commands that are allowed with a certain first argument (`+select|0`).
    first_arguments: Vec<(usize, Vec<u8>)>,
    keys: Option<Vec<(Pattern, Access)>>,
    channels: Option<Vec<Pattern>>,
    databases: Option<Databases>,
}

impl Selector {
    /// Returns a selector with all databases and nothing else, or with all channels, too.
    pub(crate) fn new(all_channels: bool) -> Selector {
        Selector {
            commands: [0; Catalog::MOST / 64],
            starts_with_all: false,
            command_rules: Vec::new(),
            first_arguments: Vec::new(),
            keys: Some(Vec::new()),
            channels: (!all_channels).then(Vec::new),
            databases: None,
        }
    }

    /// Applies one rule.
    pub(crate) fn apply(&mut self, rule: &[u8], context: Context<'_>) -> Result<(), Problem> {
        let lower = rule.to_ascii_lowercase();
        match lower.as_slice() {
            b"allkeys" | b"~*" => self.keys = None,
            b"resetkeys" => self.keys = Some(Vec::new()),
            b"allchannels" | b"&*" => self.channels = None,
            b"resetchannels" => self.channels = Some(Vec::new()),
            b"alldbs" => self.databases = None,
            b"resetdbs" => self.databases = Some(Databases::default()),
            b"allcommands" | b"+@all" => self.set_all_commands(true),
            b"nocommands" | b"-@all" => self.set_all_commands(false),
            [b'~' | b'%', ..] => self.add_keys(rule)?,
            [b'&', ..] => self.add_channels(&rule[1..])?,
            [b'd', b'b', b'=', list @ ..] => self.databases = Some(parse_databases(list)?),
            [sign @ (b'+' | b'-'), name @ ..] => {
                match self.change_commands(name, *sign == b'+', context.catalog) {
                    Err(Problem::UnknownName) if context.keeps_unknown_names && !has_spaces(name) => {}
                    result => result?,
                }
                // A rule for a container replaces those for its subcommands.
                let is_replaced = |old: &[u8]| matches!(old.strip_prefix(name), Some([] | [b'|', ..]));
                self.command_rules.retain(|old| !is_replaced(&old[1..]));
                self.command_rules.push(lower);
            }
            _ => return Err(Problem::Syntax),
        }
        Ok(())
    }

    fn set_all_commands(&mut self, allowed: bool) {
        self.commands.fill(if allowed { u64::MAX } else { 0 });
        self.starts_with_all = allowed;
        self.command_rules.clear();
        self.first_arguments.clear();
    }

    /// Allows or forbids a category, a command, a subcommand, or a command with one first argument.
    fn change_commands(&mut self, name: &[u8], allowed: bool, catalog: &Catalog) -> Result<(), Problem> {
        if let Some(category) = name.strip_prefix(b"@") {
            let members = catalog.members(category).ok_or(Problem::UnknownName)?;
            members.for_each(|index| self.set_command(index, allowed, catalog));
            return Ok(());
        }
        if let Some(bar) = name.iter().rposition(|&byte| byte == b'|').filter(|_| allowed) {
            let (index, argument) =
                (catalog.find(&name[..bar]).ok_or(Problem::UnknownName)?, &name[bar + 1..]);
            let entry = catalog.entry(index);
            if entry.name.contains('|') {
                return Err(Problem::ArgumentOfSubcommand);
            }
            if argument.is_empty() || entry.subcommands == 0 && has_spaces(argument) {
                return Err(Problem::Syntax);
            }
            if entry.subcommands == 0 {
                self.first_arguments.retain(|(command, old)| (*command, old.as_slice()) != (index, argument));
                self.first_arguments.push((index, argument.to_vec()));
                return Ok(());
            }
        }
        self.set_command(catalog.find(name).ok_or(Problem::UnknownName)?, allowed, catalog);
        Ok(())
    }

    fn set_command(&mut self, index: usize, allowed: bool, catalog: &Catalog) {
        self.first_arguments.retain(|(command, _)| *command != index);
        for index in catalog.family(index) {
            let (word, bit) = (&mut self.commands[index / 64], 1 << (index % 64));
            *word = if allowed { *word | bit } else { *word & !bit };
        }
    }

    /// Applies `~pattern`, `%R~pattern`, `%W~pattern` or `%RW~pattern`.
    fn add_keys(&mut self, rule: &[u8]) -> Result<(), Problem> {
        let keys = self.keys.as_mut().ok_or(Problem::AfterAllKeys)?;
        let tilde = rule.iter().position(|&byte| byte == b'~').unwrap_or(rule.len());
        let access = match rule[..tilde].to_ascii_lowercase().as_slice() {
            b"" | b"%rw" | b"%wr" => Access::BOTH,
            b"%r" => Access { read: true, write: false },
            b"%w" => Access { read: false, write: true },
            _ => return Err(Problem::Syntax),
        };
        let pattern = Pattern::new(rule.get(tilde + 1..).unwrap_or_default())?;
        match keys.iter_mut().find(|(known, _)| *known == pattern) {
            Some((_, known)) => {
                *known = Access { read: known.read || access.read, write: known.write || access.write }
            }
            None => keys.push((pattern, access)),
        }
        Ok(())
    }

    fn add_channels(&mut self, text: &[u8]) -> Result<(), Problem> {
        let channels = self.channels.as_mut().ok_or(Problem::AfterAllChannels)?;
        let pattern = Pattern::new(text)?;
        if !channels.contains(&pattern) {
            channels.push(pattern);
        }
        Ok(())
    }

    /// Checks a command.
    #[inline]
    pub(crate) fn check(&self, call: &impl Call) -> Result<(), Refusal> {
        let refuse = |reason, at: Option<usize>| at.map_or(Ok(()), |at| Err(Refusal { reason, at }));
        if let Some(allowed) = &self.databases {
            refuse(Reason::Database, call.find_database(allowed))?;
        }
        if call.command().is_some_and(|index| !self.has_command(index, call)) {
            return Err(Refusal { reason: Reason::Command, at: 0 });
        }
        if let Some(keys) = &self.keys {
            let allows = |key: &[u8], wanted| {
                keys.iter().any(|(pattern, access)| access.covers(wanted) && pattern.matches(key))
            };
            refuse(Reason::Key, call.find_key(allows))?;
        }
        if self.channels.is_some() {
            refuse(
                Reason::Channel,
                call.find_channel(|name, is_pattern| self.has_channel(name, is_pattern)),
            )?;
        }
        Ok(())
    }

    #[inline]
    fn has_command(&self, index: usize, call: &impl Call) -> bool {
        self.commands[index / 64] & 1 << (index % 64) != 0
            || self.first_arguments.iter().any(|(command, allowed)| {
                *command == index
                    && call.first_argument().is_some_and(|first| first.eq_ignore_ascii_case(allowed))
            })
    }

    /// Whether the command is allowed, with any first argument or with a certain one.
    pub(crate) fn may_have_command(&self, index: usize) -> bool {
        self.commands[index / 64] & 1 << (index % 64) != 0
            || self.first_arguments.iter().any(|(command, _)| *command == index)
    }

    pub(crate) fn has_some_command(&self) -> bool {
        self.commands.iter().any(|&word| word != 0) || !self.first_arguments.is_empty()
    }

    pub(crate) fn has_database(&self, db: u32) -> bool {
        self.databases.as_ref().is_none_or(|allowed| allowed.contains(db))
    }

    /// Whether a channel is allowed. A pattern of PSUBSCRIBE has to be one of the selector's own, letter by letter.
    pub(crate) fn has_channel(&self, name: &[u8], is_pattern: bool) -> bool {
        let allows = |own: &Pattern| if is_pattern { own.text == name } else { own.matches(name) };
        self.channels.as_ref().is_none_or(|channels| channels.iter().any(allows))
    }

    /// Whether every key may be read, whatever its name.
    pub(crate) fn reads_all_keys(&self) -> bool {
        let is_for_all = |(pattern, access): &(Pattern, Access)| access.read && pattern.text == b"*";
        self.keys.as_ref().is_none_or(|keys| keys.iter().any(is_for_all))
    }

    /// Whether some key may be read.
    pub(crate) fn reads_any_key(&self) -> bool {
        self.keys.as_ref().is_none_or(|keys| keys.iter().any(|(_, access)| access.read))
    }

    /// Whether one pattern gives this access to every key that begins with the prefix.
    pub(crate) fn has_prefix(&self, prefix: &[u8], wanted: Access) -> bool {
        self.keys.as_ref().is_none_or(|keys| {
            keys.iter().any(|(pattern, access)| access.covers(wanted) && pattern.matches_all_with(prefix))
        })
    }

    pub(crate) fn has_all_channels(&self) -> bool {
        self.channels.is_none()
    }

    pub(crate) fn allows_everything(&self) -> bool {
        let has_all_commands = self.commands.iter().all(|&word| word == u64::MAX);
        has_all_commands && self.keys.is_none() && self.channels.is_none() && self.databases.is_none()
    }

    /// Returns the rules about commands.
    pub fn command_rules(&self) -> Vec<Vec<u8>> {
        let first = if self.starts_with_all { b"+@all" } else { b"-@all" };
        [first.to_vec()].into_iter().chain(self.command_rules.iter().cloned()).collect()
    }

    /// Returns the patterns of keys, as ACL GETUSER shows them.
    pub fn key_rules(&self) -> Vec<Vec<u8>> {
        let Some(keys) = &self.keys else { return vec![b"~*".to_vec()] };
        let rule = |(pattern, access): &(Pattern, Access)| match (access.read, access.write) {
            (true, true) => [b"~", &pattern.text[..]].concat(),
            (true, false) => [b"%R~", &pattern.text[..]].concat(),
            (false, _) => [b"%W~", &pattern.text[..]].concat(),
        };
        keys.iter().map(rule).collect()
    }

    /// Returns the patterns of channels.
    pub fn channel_rules(&self) -> Vec<Vec<u8>> {
        let Some(channels) = &self.channels else { return vec![b"&*".to_vec()] };
        channels.iter().map(|pattern| [b"&", &pattern.text[..]].concat()).collect()
    }

    /// Returns `db=0,3`, or an empty text for no database. Returns `None` if all are allowed.
    pub fn database_rule(&self) -> Option<String> {
        let numbers: Vec<String> = self.databases.as_ref()?.0.iter().map(u32::to_string).collect();
        Some(if numbers.is_empty() { String::new() } else { format!("db={}", numbers.join(",")) })
    }

    /// Returns rules that make this selector of a new one.
    pub(crate) fn rules(&self) -> Vec<Vec<u8>> {
        let mut rules = self.key_rules();
        // `%R~* %W~*` is shown as `~*`, behind which no other pattern could be read.
        if let Some(star) = rules.iter_mut().find(|rule| *rule == b"~*").filter(|_| self.keys.is_some()) {
            *star = b"%RW~*".to_vec();
        }
        rules.extend(self.channels.is_some().then(|| b"resetchannels".to_vec()));
        rules.extend(self.channel_rules());
        rules.extend(
            self.database_rule().map(|rule| if rule.is_empty() { b"resetdbs".to_vec() } else { rule.into() }),
        );
        rules.extend(self.command_rules());
        rules
    }
}

/// Reads the numbers of `db=0,3`.
fn parse_databases(list: &[u8]) -> Result<Databases, Problem> {
    let number = |text: &[u8]| {
        let number: i64 =
            std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or(Problem::Syntax)?;
        i32::try_from(number).ok().and_then(|db| u32::try_from(db).ok()).ok_or(Problem::DatabaseOutOfRange)
    };
    list.split(|&byte| byte == b',').map(number).collect::<Result<_, _>>().map(Databases)
}
