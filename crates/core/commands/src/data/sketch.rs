//! The commands on sketches. The crate `sketches` has the values. This file has the table, and each type has a file of handlers.
//!
//! 1. What the configuration has decided is logged as arguments, so that a replica's configuration decides nothing.
//! 2. An item that a filter has refused is not logged, for a replica might have room for it.
//! 3. A command that changes nothing does not touch the value, because that would end the transactions that WATCH it.

mod access;
mod bloom;
mod chunks;
mod count_min;
mod cuckoo;
mod filter;
mod t_digest;
#[cfg(test)]
mod tests;
mod top_k;

use crate::framework::patch::Changes;
use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, at};
use sketches::{Bloom, Cuckoo};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, RO, RW, UPDATE};

type Outcome = Result<(), CommandError>;

const BLOOM: Categories = Categories::BLOOM;
const CUCKOO: Categories = Categories::CUCKOO;
const CMS: Categories = Categories::CMS;
const TOPK: Categories = Categories::TOPK;
const TDIGEST: Categories = Categories::TDIGEST;
const FAST: &[Flags] = &[Flags::FAST];

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const MAKES: &[KeySpec] = &[at(1, &[RW, INSERT])];
const UPDATES: &[KeySpec] = &[at(1, &[RW, UPDATE])];
/// The reply tells something of the value.
const COUNTS: &[KeySpec] = &[at(1, &[RW, ACCESS, UPDATE])];
const DELETES: &[KeySpec] = &[at(1, &[RW, DELETE])];
const MERGES: &[KeySpec] = &[
    at(1, &[RW, UPDATE]),
    KeySpec {
        flags: KeyFlags::of(&[RO, ACCESS]),
        begin: Begin::Index(2),
        find: Find::KeyNum { at: 0, first: 1, step: 1 },
        notes: None,
    },
];

const fn read(row: Command, arity: i16, category: Categories) -> Command {
    row.arity(arity).keys(READS).flags(&[Flags::READONLY]).acl(category)
}

/// Completes the row of a write that needs no memory, and so also runs above `maxmemory`.
const fn shrink(row: Command, arity: i16, keys: &'static [KeySpec], category: Categories) -> Command {
    row.arity(arity).keys(keys).flags(&[Flags::WRITE]).acl(category)
}

const fn write(row: Command, arity: i16, keys: &'static [KeySpec], category: Categories) -> Command {
    shrink(row, arity, keys, category).flags(&[Flags::DENYOOM])
}

const ADDS_BITS: Changes = Changes::Extension(bloom::before_adding);
const ADDS_FINGERPRINT: Changes = Changes::Extension(cuckoo::before_adding);
const DELETES_FINGERPRINT: Changes = Changes::Extension(cuckoo::before_deleting);
const RAISES_COUNTERS: Changes = Changes::Extension(count_min::before_incrementing);

pub(crate) const TABLE: &[Command] = &[
    write(Command::new("bf.add", bloom::add), 3, MAKES, BLOOM).changing(ADDS_BITS),
    read(Command::new("bf.card", bloom::card), 2, BLOOM).flags(FAST),
    read(Command::new("bf.debug", bloom::debug), 2, BLOOM),
    read(Command::new("bf.exists", filter::exists::<Bloom>), 3, BLOOM),
    read(Command::new("bf.info", bloom::info), -2, BLOOM).flags(FAST),
    write(Command::new("bf.insert", bloom::insert), -4, MAKES, BLOOM).changing(ADDS_BITS),
    write(Command::new("bf.loadchunk", bloom::loadchunk), 4, UPDATES, BLOOM),
    write(Command::new("bf.madd", bloom::madd), -3, MAKES, BLOOM).changing(ADDS_BITS),
    read(Command::new("bf.mexists", filter::mexists::<Bloom>), -3, BLOOM),
    write(Command::new("bf.reserve", bloom::reserve), -4, MAKES, BLOOM).flags(FAST),
    read(Command::new("bf.scandump", bloom::scandump), 3, BLOOM),
    write(Command::new("cf.add", cuckoo::add), 3, MAKES, CUCKOO).changing(ADDS_FINGERPRINT),
    write(Command::new("cf.addnx", cuckoo::addnx), 3, MAKES, CUCKOO).changing(ADDS_FINGERPRINT),
    shrink(Command::new("cf.compact", cuckoo::compact), 2, UPDATES, CUCKOO),
    read(Command::new("cf.count", cuckoo::count), 3, CUCKOO),
    shrink(Command::new("cf.del", cuckoo::del), 3, DELETES, CUCKOO).changing(DELETES_FINGERPRINT),
    read(Command::new("cf.exists", filter::exists::<Cuckoo>), 3, CUCKOO),
    read(Command::new("cf.info", cuckoo::info), 2, CUCKOO).flags(FAST),
    write(Command::new("cf.insert", cuckoo::insert), -4, MAKES, CUCKOO),
    write(Command::new("cf.insertnx", cuckoo::insertnx), -4, MAKES, CUCKOO),
    write(Command::new("cf.loadchunk", cuckoo::loadchunk), 4, UPDATES, CUCKOO),
    read(Command::new("cf.mexists", filter::mexists::<Cuckoo>), -3, CUCKOO),
    write(Command::new("cf.reserve", cuckoo::reserve), -3, MAKES, CUCKOO).flags(FAST),
    read(Command::new("cf.scandump", cuckoo::scandump), 3, CUCKOO),
    write(Command::new("cms.incrby", count_min::incrby), -4, COUNTS, CMS).changing(RAISES_COUNTERS),
    read(Command::new("cms.info", count_min::info), 2, CMS).flags(FAST),
    write(Command::new("cms.initbydim", count_min::initbydim), 4, MAKES, CMS).flags(FAST),
    write(Command::new("cms.initbyprob", count_min::initbyprob), 4, MAKES, CMS).flags(FAST),
    write(Command::new("cms.merge", count_min::merge), -4, MERGES, CMS),
    read(Command::new("cms.query", count_min::query), -3, CMS),
    write(Command::new("tdigest.add", t_digest::add), -3, MAKES, TDIGEST),
    read(Command::new("tdigest.byrank", t_digest::byrank), -3, TDIGEST),
    read(Command::new("tdigest.byrevrank", t_digest::byrevrank), -3, TDIGEST),
    read(Command::new("tdigest.cdf", t_digest::cdf), -3, TDIGEST),
    write(Command::new("tdigest.create", t_digest::create), -2, MAKES, TDIGEST),
    read(Command::new("tdigest.info", t_digest::info), 2, TDIGEST),
    read(Command::new("tdigest.max", t_digest::max), 2, TDIGEST).flags(FAST),
    write(Command::new("tdigest.merge", t_digest::merge), -4, MERGES, TDIGEST),
    read(Command::new("tdigest.min", t_digest::min), 2, TDIGEST).flags(FAST),
    read(Command::new("tdigest.quantile", t_digest::quantile), -3, TDIGEST),
    read(Command::new("tdigest.rank", t_digest::rank), -3, TDIGEST),
    shrink(Command::new("tdigest.reset", t_digest::reset), 2, DELETES, TDIGEST).flags(FAST),
    read(Command::new("tdigest.revrank", t_digest::revrank), -3, TDIGEST),
    read(Command::new("tdigest.trimmed_mean", t_digest::trimmed_mean), 4, TDIGEST),
    write(Command::new("topk.add", top_k::add), -3, COUNTS, TOPK),
    read(Command::new("topk.count", top_k::count), -3, TOPK),
    write(Command::new("topk.incrby", top_k::incrby), -4, COUNTS, TOPK),
    read(Command::new("topk.info", top_k::info), 2, TOPK).flags(FAST),
    read(Command::new("topk.list", top_k::list), -2, TOPK),
    read(Command::new("topk.query", top_k::query), -3, TOPK),
    write(Command::new("topk.reserve", top_k::reserve), -3, MAKES, TOPK).flags(FAST),
];
