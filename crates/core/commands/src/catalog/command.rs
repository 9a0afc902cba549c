//! COMMAND: the command table, as clients can read it.
//!
//! All answers come from the rows (`table.rs`) and the texts about them (`docs.rs`), so they cannot
//! be outdated.
//!
//! For a few commands the options decide how a key is used: SET overwrites, but with GET it also
//! reads. GETKEYSANDFLAGS tells how the given call uses its keys.

use crate::framework::rights::flags_of;
use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, Run};
use crate::framework::{Exec, Row, Table};
use crate::spec::docs;
use acl::Name;
use config::Config;
use resp::{Args, Reply};
use state::error::CommandError;

type Result = std::result::Result<(), CommandError>;

const QUIET: &[Flags] = &[Flags::LOADING, Flags::STALE];
const ANY_ORDER: &[&str] = &["nondeterministic_output_order"];

const fn row(name: &'static str, handler: crate::framework::table::Handler) -> Command {
    Command::running(name, Run::Here(handler)).flags(QUIET).acl(Categories::CONNECTION)
}

/// COMMAND.
pub const TABLE: &[Command] = &[row("command", all).arity(-1).tips(ANY_ORDER).subcommands(&[
    row("command|count", count).arity(2),
    row("command|docs", docs_of).arity(-2).tips(ANY_ORDER),
    row("command|getkeys", getkeys).arity(-3),
    row("command|getkeysandflags", getkeysandflags).arity(-3),
    row("command|help", help).arity(2),
    row("command|info", info).arity(-2).tips(ANY_ORDER),
    row("command|list", list).arity(-2).tips(ANY_ORDER),
])];

/// Returns the commands that `rename-command` has not turned off.
fn offered(cx: &Exec<'_>) -> Vec<&'static Command> {
    let all = Table::standard().commands().map(|(_, command)| command);
    all.filter(|command| !cx.config.renames().is_off(command.name)).collect()
}

/// COMMAND
fn all(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let commands = offered(cx);
    reply.array(commands.len());
    commands.into_iter().for_each(|command| write_info(reply, command));
    Ok(())
}

/// COMMAND COUNT
fn count(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.integer(offered(cx).len() as i64);
    Ok(())
}

/// COMMAND INFO [command-name [command-name ...]]
fn info(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if args.len() == 2 {
        return all(cx, args, reply);
    }
    reply.array(args.len() - 2);
    for name in args.from(2).iter() {
        match named(cx, name) {
            Some(command) => write_info(reply, command),
            None => reply.null(),
        }
    }
    Ok(())
}

/// Returns the command of this name, or the subcommand if the name is `container|sub`.
fn named(cx: &Exec<'_>, name: &[u8]) -> Option<&'static Command> {
    let (first, sub) = name.split_at(name.iter().position(|&byte| byte == b'|').unwrap_or(name.len()));
    let (_, command) = find_as_client(cx.config, first)?;
    Table::standard().find_full_name(&[command.name.as_bytes(), sub].concat()).map(|(_, command)| command)
}

/// Returns the command that a client calls by this name.
fn find_as_client(config: &Config, name: &[u8]) -> Option<Row> {
    match config.renames().meaning(name) {
        Name::Ordinary => Table::standard().find_name(name),
        Name::Of(original) => Table::standard().find_name(original.as_bytes()),
        Name::Hidden => None,
    }
}

/// Returns the command or subcommand that a client calls with these arguments, whatever their number is.
pub(super) fn called_by(config: &Config, call: Args<'_>) -> Option<Row> {
    let found = find_as_client(config, call.get(0))?;
    match call.try_get(1).filter(|_| !found.1.subcommands.is_empty()) {
        Some(sub) => Table::standard().find_sub(found, sub),
        None => Some(found),
    }
}

fn write_info(reply: &mut Reply, command: &Command) {
    let range = command.key_range();
    reply.array(10);
    reply.bulk(command.name.as_bytes());
    reply.integer(command.arity.into());
    // Redis does not show this flag.
    let flags: Vec<&str> = command.flags.without(Flags::MAY_REPLICATE).names().collect();
    docs::write_flags(reply, &flags);
    reply.integer(range.first.into());
    reply.integer(range.last.into());
    reply.integer(range.step.into());
    let categories: Vec<String> = command.categories.names().map(|name| format!("@{name}")).collect();
    docs::write_flags(reply, &categories.iter().map(String::as_str).collect::<Vec<_>>());
    reply.set(command.tips.len());
    for tip in command.tips {
        reply.bulk(tip.as_bytes());
    }
    reply.set(command.keys.len());
    for spec in command.keys {
        write_key_spec(reply, spec);
    }
    if command.subcommands.is_empty() {
        return reply.set(0);
    }
    reply.array(command.subcommands.len());
    for sub in command.subcommands {
        write_info(reply, sub);
    }
}

fn write_key_spec(reply: &mut Reply, spec: &KeySpec) {
    reply.map(3 + usize::from(spec.notes.is_some()));
    if let Some(notes) = spec.notes {
        reply.bulk(b"notes");
        reply.bulk(notes.as_bytes());
    }
    reply.bulk(b"flags");
    write_key_flags(reply, spec.flags);
    reply.bulk(b"begin_search");
    match spec.begin {
        Begin::Index(at) => write_search(reply, "index", &[("index", at.into())]),
        Begin::Unknown => write_search(reply, "unknown", &[]),
        Begin::Keyword(keyword, from) => {
            search_type(reply, "keyword");
            reply.map(2);
            reply.bulk(b"keyword");
            reply.bulk(keyword.as_bytes());
            reply.bulk(b"startfrom");
            reply.integer(from.into());
        }
    }
    reply.bulk(b"find_keys");
    match spec.find {
        Find::Range { last, step, limit } => {
            let fields = [("lastkey", last.into()), ("keystep", step.into()), ("limit", limit.into())];
            write_search(reply, "range", &fields);
        }
        Find::KeyNum { at, first, step } => {
            let fields = [("keynumidx", at.into()), ("firstkey", first.into()), ("keystep", step.into())];
            write_search(reply, "keynum", &fields);
        }
        Find::Unknown => write_search(reply, "unknown", &[]),
    }
}

fn search_type(reply: &mut Reply, name: &str) {
    reply.map(2);
    reply.bulk(b"type");
    reply.bulk(name.as_bytes());
    reply.bulk(b"spec");
}

fn write_search(reply: &mut Reply, name: &str, fields: &[(&str, i64)]) {
    search_type(reply, name);
    reply.map(fields.len());
    for (field, number) in fields {
        reply.bulk(field.as_bytes());
        reply.integer(*number);
    }
}

/// COMMAND DOCS [command-name [command-name ...]]
fn docs_of(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let commands: Vec<&Command> = match args.len() {
        2 => offered(cx),
        _ => args.from(2).iter().filter_map(|name| named(cx, name)).collect(),
    };
    reply.map(commands.len());
    for command in commands {
        let subcommands: Vec<&str> = command.subcommands.iter().map(|sub| sub.name).collect();
        reply.bulk(command.name.as_bytes());
        docs::write(reply, command.name, &subcommands);
    }
    Ok(())
}

/// Which names COMMAND LIST shows.
enum Filter<'a> {
    All,
    /// The commands of a module that is built in, by the beginnings of their names.
    Module(&'static [&'static str]),
    Category(Categories),
    Pattern(&'a [u8]),
}

impl<'a> Filter<'a> {
    /// COMMAND LIST [FILTERBY MODULE module-name | ACLCAT category | PATTERN pattern]
    fn parse(args: Args<'a>) -> std::result::Result<Filter<'a>, CommandError> {
        if args.len() == 2 {
            return Ok(Filter::All);
        }
        if args.len() != 5 || !args.get(2).eq_ignore_ascii_case(b"filterby") {
            return Err(CommandError::Syntax);
        }
        let value = args.get(4);
        match args.get(3).to_ascii_lowercase().as_slice() {
            b"module" => {
                let module = config::modules::BUILT_IN.iter().find(|module| module.name.as_bytes() == value);
                Ok(Filter::Module(module.map_or(&[], |module| module.prefixes)))
            }
            b"pattern" => Ok(Filter::Pattern(value)),
            b"aclcat" => {
                let names = Categories::NAMES.iter();
                let mut of_name = names.filter(|(_, name)| value.eq_ignore_ascii_case(name.as_bytes()));
                Ok(Filter::Category(of_name.next().map_or(Categories::NONE, |(category, _)| *category)))
            }
            _ => Err(CommandError::Syntax),
        }
    }

    fn shows(&self, command: &Command) -> bool {
        match self {
            Filter::All => true,
            Filter::Module(prefixes) => prefixes.iter().any(|prefix| command.name.starts_with(prefix)),
            Filter::Category(category) => command.categories.has(*category),
            Filter::Pattern(pattern) => config::glob::matches_ignoring_case(pattern, command.name.as_bytes()),
        }
    }
}

fn list(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let filter = Filter::parse(args)?;
    let names: Vec<&str> = offered(cx)
        .into_iter()
        .flat_map(|command| [command].into_iter().chain(command.subcommands))
        .filter(|command| filter.shows(command))
        .map(|command| command.name)
        .collect();
    reply.array(names.len());
    for name in names {
        reply.bulk(name.as_bytes());
    }
    Ok(())
}

/// COMMAND GETKEYS command [arg ...]
fn getkeys(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let call = args.from(2);
    let keys = keys_of(cx.config, call)?;
    reply.array(keys.len());
    for (at, _) in keys {
        reply.bulk(call.get(at));
    }
    Ok(())
}

/// COMMAND GETKEYSANDFLAGS command [arg ...]
fn getkeysandflags(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let call = args.from(2);
    let keys = keys_of(cx.config, call)?;
    reply.array(keys.len());
    for (at, flags) in keys {
        reply.array(2);
        reply.bulk(call.get(at));
        write_key_flags(reply, flags);
    }
    Ok(())
}

fn write_key_flags(reply: &mut Reply, flags: KeyFlags) {
    docs::write_flags(reply, &flags.names().collect::<Vec<_>>());
}

/// Returns the keys of a call, each with the flags of its specification.
fn keys_of(config: &Config, call: Args<'_>) -> std::result::Result<Vec<(usize, KeyFlags)>, CommandError> {
    let (_, command) = called_by(config, call).ok_or_else(CommandError::getkeys_unknown)?;
    if command.keys.iter().all(|spec| spec.flags.has(KeyFlags::NOT_KEY)) {
        return Err(CommandError::getkeys_without_keys());
    }
    if !command.takes(call.len()) {
        return Err(CommandError::getkeys_arity());
    }
    let mut keys = Vec::new();
    let mut readable = true;
    for spec in command.keys {
        // One specification is read as if the command had no other.
        let alone = command.with_one_spec(std::slice::from_ref(spec));
        readable &= alone.for_each_key(call, |at| keys.push((at, flags_of(command, spec, call)))).is_ok();
    }
    if !readable && command.has_key_finder() {
        // This is the case of SORT: the first key is read, and another one may be written.
        let [source, other] =
            [0, command.keys.len() - 1].map(|at| flags_of(command, &command.keys[at], call));
        keys.clear();
        let _ = command.for_each_key(call, |at| keys.push((at, if at == 1 { source } else { other })));
        readable = true;
    }
    if readable && !keys.is_empty() {
        Ok(keys)
    } else if command.flags.has(Flags::NO_MANDATORY_KEYS) {
        Ok(Vec::new())
    } else {
        Err(CommandError::getkeys_arguments())
    }
}

/// COMMAND HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    crate::spec::help::write(reply, "COMMAND", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "(no subcommand)",
    "    What INFO answers about all commands.",
    "COUNT",
    "    How many commands there are.",
    "DOCS [<command-name> ...]",
    "    Summaries and arguments of these commands, or of all.",
    "GETKEYS <full-command>",
    "    The keys in a command with its arguments.",
    "GETKEYSANDFLAGS <full-command>",
    "    The same, with how each key is used.",
    "INFO [<command-name> ...]",
    "    Arity, flags, keys and subcommands of these commands, or of all.",
    "LIST [FILTERBY (MODULE <module-name>|ACLCAT <category>|PATTERN <pattern>)]",
    "    The names of all commands, or of some.",
];
