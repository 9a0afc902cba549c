//! Pipelines with a PUBLISH or a script between commands for several cores.
//!
//! ```text
//!     SET a (1)  PUBLISH x  SET b (0)  EVAL c (2)  SET d (1)  PUBLISH y  ..     one loan of the slots of a, b, c, d, ..
//! ```
//!
//! Such a pipeline cannot be divided (`divide.rs`): a subscriber could see a later write before the message, and a script may have
//! to begin again. To travel would take a hop for most commands. So the client's core borrows the slots of all commands at once
//! (`loans/lend.rs`), and runs the commands in their order.

use crate::clients::scratch::Scratch;
use crate::message::batch::Mixed;
use commands::Run;
use commands::table::Trait;
use engine::Engine;
use slot::Homes;
use state::clients::Session;

impl Mixed {
    /// Looks at a client's commands from the `from`-th on, which become a batch on the core `here`.
    pub(crate) fn find(
        (engine, homes, here): (&Engine, &Homes, u8),
        session: &Session,
        bytes: &[u8],
        scratch: &Scratch,
        from: usize,
    ) -> Mixed {
        // A snapshot would have to write each slot whole before it is lent.
        if homes.holders().count_ones() == 1 || session.transaction.is_some() || engine.snapshots.is_open() {
            return Mixed::default();
        }
        let mut mixed = Mixed::default();
        // The messages between cores that the commands need if they travel.
        let mut messages = 0;
        let (mut core, mut publishes, mut lenders, mut scripts) = (here, false, 0_u64, 0);
        for (i, found) in scratch.found.iter().enumerate().skip(from) {
            let (Some((_, row)), args) = (found.row, scratch.batch.args(bytes, i)) else { break };
            if row.has(Trait::Publishes) {
                publishes = true;
            } else {
                let Some(slot) = found.slot().filter(|&slot| engine.serves(row, args, slot)) else { break };
                match row.run {
                    Run::Script(call) if !engine.reaches_further(call, args) => scripts += 1,
                    Run::Keys(_) if row.ends_at_once() && row.reach.is_none() => {}
                    _ => break,
                }
                if homes.of(slot) != core {
                    (core, messages) = (homes.of(slot), messages + 1);
                    lenders |= u64::from(core != here) << core;
                }
            }
            mixed.until += 1;
        }
        // A pipeline that is mostly scripts would keep the slots from other clients for long.
        let is_mixed = (publishes || scripts > 0) && 2 * scripts <= mixed.until + 1;
        // A lender is asked, answers, and gets its slots back.
        match is_mixed && messages > 3 * lenders.count_ones() {
            true => mixed,
            false => Mixed::default(),
        }
    }
}
