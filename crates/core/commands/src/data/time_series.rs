//! The commands on time series. The crate `timeseries` has the values.
//!
//! 1. What the clock or the configuration has decided is logged as arguments.
//! 2. The other end of a rule is a [further key](crate::framework::further). Its changes are logged as commands of their own, so
//!    that the mirror and the moves of slots see them.

mod access;
mod add;
mod create;
mod info;
mod links;
mod query;
mod read;
mod request;
#[cfg(test)]
mod tests;

pub(crate) use access::{check_name_may_change, has_rules, rename};

use crate::framework::patch::Changes;
use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, Run, at, through};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, RO, RW, UPDATE};

type Outcome<T = ()> = Result<T, CommandError>;

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const READS_SEVERAL: &[KeySpec] = &[KeySpec {
    flags: KeyFlags::of(&[RO, ACCESS]),
    begin: Begin::Index(1),
    find: Find::KeyNum { at: 0, first: 1, step: 1 },
    notes: None,
}];
const MAKES: &[KeySpec] = &[at(1, &[RW, INSERT])];
const UPDATES: &[KeySpec] = &[at(1, &[RW, UPDATE])];
const UPDATES_EACH: &[KeySpec] = &[through(1, -1, 3, &[RW, UPDATE])];
const DELETES: &[KeySpec] = &[at(1, &[RW, DELETE])];
/// A rule copies what the source holds, so its maker needs the right to read it.
const LINKS: &[KeySpec] = &[at(1, &[RW, ACCESS, UPDATE]), at(2, &[RW, UPDATE])];
const UNLINKS: &[KeySpec] = &[at(1, &[RW, UPDATE]), at(2, &[RW, UPDATE])];

const fn read(row: Command, arity: i16, keys: &'static [KeySpec]) -> Command {
    row.arity(arity).keys(keys).flags(&[Flags::READONLY]).acl(Categories::TIMESERIES)
}

/// Completes the row of a write that needs no memory, and so also runs above `maxmemory`.
const fn shrink(row: Command, arity: i16, keys: &'static [KeySpec]) -> Command {
    row.arity(arity).keys(keys).flags(&[Flags::WRITE]).acl(Categories::TIMESERIES)
}

const fn write(row: Command, arity: i16, keys: &'static [KeySpec]) -> Command {
    shrink(row, arity, keys).flags(&[Flags::DENYOOM])
}

const fn adding(row: Command, arity: i16) -> Command {
    write(row, arity, UPDATES)
        .with_further(add::further_of_one)
        .changing(Changes::Extension(add::before_adding))
}

const fn by_labels(name: &'static str, arity: i16) -> Command {
    read(Command::running(name, Run::EveryCore(query::AT_ONCE)), arity, &[]).asking(query::of_client)
}

pub(crate) const TABLE: &[Command] = &[
    adding(Command::new("ts.add", add::add), -4),
    write(Command::new("ts.alter", create::alter), -2, UPDATES),
    write(Command::new("ts.create", create::create), -2, MAKES).flags(&[Flags::FAST]),
    write(Command::new("ts.createrule", links::createrule), -6, LINKS).with_further(links::further_of_both),
    adding(Command::new("ts.decrby", add::decrby), -3),
    shrink(Command::new("ts.del", add::del), -4, DELETES).with_further(links::further_of_first),
    shrink(Command::new("ts.deleterule", links::deleterule), 3, UNLINKS).flags(&[Flags::FAST]),
    read(Command::new("ts.get", read::get), -2, READS).with_further(read::further),
    adding(Command::new("ts.incrby", add::incrby), -3),
    read(Command::new("ts.info", info::info), -2, READS).with_further(links::further_of_first),
    write(Command::new("ts.madd", add::madd), -4, UPDATES_EACH).with_further(add::further_of_many),
    by_labels("ts.mget", -3),
    by_labels("ts.mrange", -5),
    by_labels("ts.mrevrange", -5),
    read(Command::new("ts.nrange", read::nrange), -5, READS_SEVERAL).with_further(read::further_of_several),
    read(Command::new("ts.nrevrange", read::nrange), -5, READS_SEVERAL)
        .with_further(read::further_of_several),
    by_labels("ts.queryindex", -2),
    by_labels("ts.querylabels", -2),
    read(Command::new("ts.range", read::range), -4, READS).with_further(read::further),
    read(Command::new("ts.read", read::read), -3, READS).flags(&[Flags::BLOCKING]),
    read(Command::new("ts.revrange", read::range), -4, READS).with_further(read::further),
    Command::running("ts._part", Run::EveryCore(super::search::PART))
        .arity(-11)
        .asking(query::of_node)
        .flags(&[Flags::READONLY, Flags::ADMIN, Flags::NOSCRIPT]),
];
