//! Which errands the hub of a replica may run on its own thread while the core sleeps, and when it has to wake the core afterwards.
//!
//! 1. The hub's other tasks wait meanwhile. So the errand has a few commands that take constant time or work on small values,
//!    and nothing waits on the core that they could set going.
//! 2. The hub has neither the core's sockets nor its timer. If the errand leaves anything for these, the core is woken.

use crate::message::errand::Errand;
use crate::table;
use commands::table::Flags;
use keyspace::Keyspace;
use resp::Args;
use slot::Slot;

/// What a short errand may cost, as bytes of arguments and values. That is some tens of microseconds.
const BUDGET: usize = 48 << 10;
/// What an argument costs beside its bytes.
const ARGUMENT: usize = 192;

/// Returns whether an errand is short. `is_free_slot` says whether a slot is on this core, and no client waits for a key of it.
pub(crate) fn is_short(errand: &Errand, keyspace: &Keyspace, is_free_slot: impl Fn(Slot) -> bool) -> bool {
    let cost = |at| cost_of(errand.db, errand.commands.args(at), keyspace, &is_free_slot);
    (0..errand.commands.len()).try_fold(BUDGET, |left, at| left.checked_sub(cost(at)?)).is_some()
}

/// Returns what a command costs, or `None` if it may wait, needs another core, or serves a blocked client.
fn cost_of(
    db: u16,
    args: Args<'_>,
    keyspace: &Keyspace,
    is_free_slot: impl Fn(Slot) -> bool,
) -> Option<usize> {
    let (_, row) =
        table().find(args).filter(|(_, row)| row.ends_at_once() && args.len() * ARGUMENT <= BUDGET)?;
    let (mut cost, mut is_free) = (args.iter().map(|arg| ARGUMENT + arg.len()).sum::<usize>(), true);
    // The handler refuses arguments in which no keys can be found.
    let _ = row.for_each_key(args, |at| {
        let (key, place) = (args.get(at), keyspace.locate(args.get(at)));
        is_free &= is_free_slot(place.slot);
        if is_free && !row.flags.has(Flags::FAST) {
            cost += keyspace.find(db, place, key).map_or(0, |entry| entry.uncompressed_memory());
        }
    });
    is_free.then_some(cost)
}
