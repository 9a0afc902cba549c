//! ACL: shows and changes users.
//!
//! Every core has the users, from which it answers. Only the control plane makes a new version, and the reply leaves when all
//! cores have it.
//!
//! Not here: what rules mean (`acl`); the check of commands (`framework/rights.rs`); files (the shell).

use super::acl_catalog;
use super::client::line_of_session;
use super::command::called_by;
use crate::framework::rights::{Call, check};
use crate::framework::table::{Categories, Command, Flags, Run};
use crate::framework::{ControlAction, ControlExec, Exec};
use acl::{BadRule, Selector, User};
use resp::{Args, Reply, parse_integer};
use state::clients::acl_log::Entry;
use state::error::{CommandError, Way};
use std::sync::Arc;

type Result = std::result::Result<(), CommandError>;

const FOR_ALL: &[Flags] = &[Flags::NOSCRIPT, Flags::LOADING, Flags::STALE];
const ADMIN: &[Flags] = &[Flags::ADMIN, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE];
const TO_ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

/// ACL.
pub const TABLE: &[Command] = &[Command::container(
    "acl",
    &[
        Command::running("acl|cat", Run::Here(cat)).arity(-2).flags(FOR_ALL),
        Command::running("acl|deluser", Run::Control(deluser)).arity(-3).flags(ADMIN).tips(TO_ALL_NODES),
        Command::running("acl|dryrun", Run::Here(dryrun)).arity(-4).flags(ADMIN),
        Command::running("acl|genpass", Run::Here(genpass)).arity(-2).flags(FOR_ALL),
        Command::running("acl|getuser", Run::Here(getuser)).arity(3).flags(ADMIN),
        Command::running("acl|help", Run::Here(help)).arity(2).flags(&[Flags::LOADING, Flags::STALE]),
        Command::running("acl|list", Run::Here(list)).arity(2).flags(ADMIN),
        Command::running("acl|load", Run::Control(load)).arity(2).flags(ADMIN),
        Command::running("acl|log", Run::Here(log)).arity(-2).flags(ADMIN),
        Command::running("acl|save", Run::Control(save)).arity(2).flags(ADMIN).tips(TO_ALL_NODES),
        Command::running("acl|setuser", Run::Control(setuser)).arity(-3).flags(ADMIN).tips(TO_ALL_NODES),
        Command::running("acl|users", Run::Here(users)).arity(2).flags(ADMIN),
        Command::running("acl|whoami", Run::Here(whoami)).arity(2).flags(FOR_ALL),
    ],
)];

/// ACL SETUSER username [rule ...]
fn setuser(cx: &mut ControlExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let (name, rules): (_, Vec<&[u8]>) = (args.get(2), args.from(3).iter().collect());
    let context = cx.config.acl_context(acl_catalog());
    let mut change = || -> std::result::Result<(), BadRule> {
        let user = match cx.config.users().find(name) {
            Some((_, user)) => user.with_rules(&rules, context)?,
            None => User::new(name, context)?.with_rules(&rules, context)?,
        };
        Ok(cx.config.users_mut().put(user)?)
    };
    change().map_err(|bad| CommandError::bad_rule(&bad))?;
    cx.actions.extend([ControlAction::ShareUsers(vec![name.into()]), ControlAction::PublishConfig]);
    reply.ok();
    Ok(())
}

/// ACL DELUSER username [username ...]
fn deluser(cx: &mut ControlExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let names = args.from(2);
    if names.iter().any(|name| name == acl::DEFAULT) {
        return Err(CommandError::default_user_stays());
    }
    let users = cx.config.users_mut();
    let deleted: Vec<Arc<[u8]>> = names.iter().filter(|name| users.remove(name)).map(Arc::from).collect();
    reply.integer(deleted.len() as i64);
    if !deleted.is_empty() {
        cx.actions.extend([ControlAction::ShareUsers(deleted), ControlAction::PublishConfig]);
    }
    Ok(())
}

/// ACL LOAD
fn load(cx: &mut ControlExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    with_file(cx, ControlAction::LoadUsers, reply)
}

/// ACL SAVE
fn save(cx: &mut ControlExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    with_file(cx, ControlAction::SaveUsers, reply)
}

fn with_file(cx: &mut ControlExec<'_>, action: ControlAction, reply: &mut Reply) -> Result {
    cx.config.aclfile().ok_or_else(CommandError::no_acl_file)?;
    cx.actions.push(action);
    reply.ok();
    Ok(())
}

/// ACL GETUSER username
fn getuser(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let Some((_, user)) = cx.config.users().find(args.get(2)) else {
        reply.null();
        return Ok(());
    };
    let root = fields_of(user.root());
    reply.map(3 + root.len());
    reply.bulk(b"flags");
    reply.set(user.flags().len());
    user.flags().iter().for_each(|flag| reply.bulk(flag.as_bytes()));
    reply.bulk(b"passwords");
    write_all(user.password_hashes(), reply);
    write_fields(&root, reply);
    reply.bulk(b"selectors");
    reply.array(user.selectors().len());
    for fields in user.selectors().iter().map(fields_of) {
        reply.map(fields.len());
        write_fields(&fields, reply);
    }
    Ok(())
}

/// Returns what ACL GETUSER shows of a selector. One that has all databases looks as in Redis.
fn fields_of(selector: &Selector) -> Vec<(&'static str, Vec<u8>)> {
    let mut fields = vec![
        ("commands", selector.command_rules().join(&b' ')),
        ("keys", selector.key_rules().join(&b' ')),
        ("channels", selector.channel_rules().join(&b' ')),
    ];
    fields.extend(selector.database_rule().map(|rule| ("databases", rule.into_bytes())));
    fields
}

fn write_fields(fields: &[(&str, Vec<u8>)], reply: &mut Reply) {
    for (name, text) in fields {
        reply.bulk(name.as_bytes());
        reply.bulk(text);
    }
}

fn write_all(texts: Vec<impl AsRef<[u8]>>, reply: &mut Reply) {
    reply.array(texts.len());
    texts.iter().for_each(|text| reply.bulk(text.as_ref()));
}

/// ACL LIST
fn list(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    write_all(cx.config.users().iter().map(User::line).collect(), reply);
    Ok(())
}

/// ACL USERS
fn users(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    write_all(cx.config.users().iter().map(User::name).collect(), reply);
    Ok(())
}

/// ACL WHOAMI
fn whoami(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    match cx.config.users().get(cx.session.user) {
        Some(user) => reply.bulk(user.name()),
        None => reply.null(),
    }
    Ok(())
}

/// `ACL CAT [category]`
fn cat(_: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let names = match only_option(args)? {
        None => Categories::ALL.names().collect(),
        Some(name) => acl_catalog().names_in(name).ok_or_else(|| CommandError::unknown_category(name))?,
    };
    write_all(names, reply);
    Ok(())
}

/// Returns the argument of a subcommand that takes one or none.
fn only_option(args: Args<'_>) -> std::result::Result<Option<&[u8]>, CommandError> {
    match args.len() {
        ..=3 => Ok(args.try_get(2)),
        _ => Err(CommandError::too_many_for_subcommand("ACL", args.get(1))),
    }
}

/// `ACL GENPASS [bits]`
fn genpass(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let bits = only_option(args)?.map_or(Some(256), parse_integer).ok_or(CommandError::NotInteger)?;
    let bits = usize::try_from(bits).ok().filter(|bits| (1..=4096).contains(bits));
    let digits = bits.ok_or_else(CommandError::bad_password_bits)?.div_ceil(4);
    let mut password = String::new();
    while password.len() < digits {
        let random = (cx.facts.node.shell.secret_bits)().ok_or_else(CommandError::no_randomness)?;
        password += &format!("{random:016x}");
    }
    reply.bulk(&password.as_bytes()[..digits]);
    Ok(())
}

/// ACL DRYRUN username command [arg ...]
fn dryrun(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let (name, call) = (args.get(2), args.from(3));
    let (_, user) = cx.config.users().find(name).ok_or_else(|| CommandError::user_not_found(name))?;
    let row = called_by(cx.config, call).ok_or_else(|| CommandError::command_not_found(call.get(0)))?;
    if !row.1.takes(call.len()) {
        return Err(CommandError::WrongArity(row.1.name));
    }
    match check(user, &Call::new(row, call, cx.session, cx.config), Way::Sent, usize::MAX) {
        Ok(()) => reply.ok(),
        Err(denial) => reply.bulk(&denial.explained()),
    }
    Ok(())
}

/// ACL LOG [count | RESET]
fn log(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let (log, option) = (&cx.facts.node.acl_log, only_option(args)?);
    if option.is_some_and(|option| option.eq_ignore_ascii_case(b"reset")) {
        log.entries().entries.clear();
        reply.ok();
        return Ok(());
    }
    let count = option.map_or(Some(10), parse_integer).ok_or(CommandError::NotInteger)?;
    let entries: Vec<Entry> = log.entries().entries.iter().take(count.max(0) as usize).cloned().collect();
    reply.array(entries.len());
    entries.iter().for_each(|entry| write_entry(cx, entry, reply));
    Ok(())
}

fn write_entry(cx: &Exec<'_>, entry: &Entry, reply: &mut Reply) {
    let number = |reply: &mut Reply, name: &str, number: u64| {
        reply.bulk(name.as_bytes());
        reply.integer(number as i64);
    };
    reply.map(10);
    number(reply, "count", entry.count);
    let texts = [
        ("reason", entry.refused.reason().into()),
        ("context", entry.context.into()),
        ("object", entry.object.clone()),
        ("username", entry.user.clone()),
    ];
    write_fields(&texts, reply);
    reply.bulk(b"age-seconds");
    let age_s = cx.now.unix_ms().saturating_sub(entry.updated_ms) as f64 / 1000.0;
    reply.double_text(age_s.to_string().as_bytes());
    write_fields(&[("client-info", line_of_session(&entry.client, cx.config))], reply);
    number(reply, "entry-id", entry.id);
    number(reply, "timestamp-created", entry.created_ms);
    number(reply, "timestamp-last-updated", entry.updated_ms);
}

/// ACL HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    crate::spec::help::write(reply, "ACL", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "CAT [<category>]",
    "    The categories, or the commands in one.",
    "DELUSER <username> [<username> ...]",
    "    Deletes users, and closes their connections.",
    "DRYRUN <username> <command> [<arg> ...]",
    "    Whether the user may run the command. Nothing runs.",
    "GETUSER <username>",
    "    The flags, password hashes and rights of a user.",
    "GENPASS [<bits>]",
    "    A random password of 256 bits, or of so many.",
    "LIST",
    "    The rules of all users, as they stand in a file.",
    "LOAD",
    "    Replaces all users by those of the ACL file.",
    "LOG [<count> | RESET]",
    "    The last commands and logins that were refused.",
    "SAVE",
    "    Writes all users to the ACL file.",
    "SETUSER <username> [<rule> ...]",
    "    Creates a user, or changes it by these rules.",
    "USERS",
    "    The names of all users.",
    "WHOAMI",
    "    The user of this connection.",
];
