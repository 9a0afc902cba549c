//! The commands of search. `search/define.rs` has those that change definitions, and `search/ask.rs` those that ask an index.
//!
//! A query names no key. So its user needs the right to read every key that the index may have.

mod ask;
mod define;
mod part;

pub(super) use define::{confirm, drop_all};
pub(super) use part::PART;

use crate::framework::Exec;
use crate::framework::rights::{Call, log_denial};
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run, Trait};
use config::Config;
use resp::Args;
use search::Family;
use state::clients::Session;
use state::clients::acl_log::LONGEST_NAME;
use state::error::{CommandError, Denial, Way};
use state::searches::Defined;

type Outcome<T = ()> = Result<T, CommandError>;

const fn defining(name: &'static str, arity: i16, tour: EveryCore) -> Command {
    let command = Command::running(name, Run::EveryCore(tour)).arity(arity).asking(|_, _| Ok(None));
    command.flags(&[Flags::WRITE]).acl(Categories::SEARCH).with_trait(Trait::DefinesIndex)
}

const fn reading(name: &'static str, arity: i16, run: Run) -> Command {
    Command::running(name, run).arity(arity).flags(&[Flags::READONLY]).acl(Categories::SEARCH)
}

const fn of_nodes(name: &'static str, flag: Flags) -> Command {
    let command = Command::running(name, Run::EveryCore(part::PART)).arity(-11).asking(part::query);
    command.flags(&[flag, Flags::ADMIN, Flags::NOSCRIPT])
}

pub(crate) const TABLE: &[Command] = &[
    defining("ft.create", -5, define::CREATE).flags(&[Flags::DENYOOM]),
    defining("ft.alter", -6, define::ALTER).flags(&[Flags::DENYOOM]),
    defining("ft.dropindex", -2, define::DROP).asking(define::deletion).acl(Categories::DANGEROUS),
    defining("ft.aliasadd", 3, define::ALIAS),
    defining("ft.aliasupdate", 3, define::ALIAS),
    defining("ft.aliasdel", 2, define::UNALIAS),
    defining("ft.synupdate", -4, define::SYNONYMS).flags(&[Flags::DENYOOM]),
    reading("ft.syndump", 2, Run::Here(ask::list_synonyms)),
    reading("ft.aliaslist", 2, Run::Here(ask::list_aliases)),
    reading("ft.search", -3, Run::EveryCore(ask::AT_ONCE)).asking(ask::query),
    reading("ft.aggregate", -3, Run::EveryCore(ask::AT_ONCE)).asking(ask::query),
    reading("ft.hybrid", -7, Run::EveryCore(ask::AT_ONCE)).asking(ask::query),
    reading("ft.info", -2, Run::EveryCore(ask::AT_ONCE)).asking(ask::query),
    reading("ft._list", 1, Run::Here(ask::list)),
    of_nodes("ft._part", Flags::READONLY),
    of_nodes("ft._purge", Flags::WRITE),
    Command::container(
        "ft.cursor",
        &[
            reading("ft.cursor|del", 4, Run::Here(ask::delete_cursor)),
            reading("ft.cursor|read", -4, Run::EveryCore(ask::READ_AT_ONCE)).asking(ask::read_cursor),
        ],
    ),
];

/// Returns the family whose replies clients get.
fn family(config: &Config) -> Family {
    config.announce_server().valkey_version().map_or(Family::Redis, |_| Family::Valkey)
}

fn unknown_index(config: &Config, name: &[u8]) -> CommandError {
    CommandError::unknown_index(family(config), name)
}

/// Returns the index that the argument names, if the user may read its keys.
fn index_of(cx: &Exec<'_>, args: Args<'_>, at: usize) -> Outcome<Defined> {
    let catalog = cx.facts.node.definitions.catalog();
    let index = catalog
        .find(args.get(at))
        .filter(|_| cx.session.db == 0)
        .ok_or_else(|| unknown_index(cx.config, args.get(at)))?;
    permit(cx, args, index.definition.prefixes(), false).map(|()| index.clone())
}

/// Checks that the user may read every key with these prefixes, and write it if the command `deletes`.
fn permit(cx: &Exec<'_>, args: Args<'_>, prefixes: &[Vec<u8>], deletes: bool) -> Outcome {
    let Some(error) = denial(cx.config, cx.session, args, prefixes, deletes) else { return Ok(()) };
    log_denial(&error, cx.session, &cx.facts.node, cx.config, cx.now);
    Err(error)
}

/// Returns the error of [`permit`], if there is one.
fn denial(
    config: &Config,
    session: &Session,
    args: Args<'_>,
    prefixes: &[Vec<u8>],
    deletes: bool,
) -> Option<CommandError> {
    let Some(user) = config.users().get(session.user) else {
        return (session.user != acl::UserId::NODE).then_some(CommandError::NoAuth);
    };
    let command = TABLE
        .iter()
        .find(|row| args.get(0).eq_ignore_ascii_case(row.name.as_bytes()))
        .expect("it is one of these");
    // The subcommands of FT.CURSOR need the same keys and databases.
    let row = (session.last_command, command.subcommands.first().unwrap_or(command));
    let (call, wanted) = (Call::new(row, args, session, config), acl::Access { read: true, write: deletes });
    if user.may_do_everything() || user.has_prefixes_in(&call, prefixes, wanted) {
        return None;
    }
    let lacking =
        prefixes.chunks(1).find(|prefix| !user.has_prefixes_in(&call, prefix, wanted)).unwrap_or(prefixes);
    let object = [&lacking[0][..lacking[0].len().min(LONGEST_NAME)], b"*"].concat();
    let way = if session.in_script { Way::Script } else { Way::Sent };
    Some(CommandError::Denied(Box::new(Denial {
        reason: acl::Reason::Key,
        object,
        user: user.name().clone(),
        way,
    })))
}
