//! One core's part of a command that runs on every core, such as DBSIZE, FLUSHALL or CLIENT LIST.

use crate::Engine;
use commands::table::EveryCore;
use commands::{Clients, Gathered, Visit};
use resp::Args;
use slot::Slot;
use state::clients::Session;

/// What a visit needs to know of its core, beside the engine. [`Visit`] has the same fields.
pub struct VisitedCore<'a> {
    /// The number of the core.
    pub core: u8,
    /// The clients of the core.
    pub clients: &'a mut dyn Clients,
    /// Whether a slot belongs to the core.
    pub owns_slot: &'a dyn Fn(Slot) -> bool,
    /// Whether a slot belongs to the core and is not locked.
    pub may_use_slot: &'a dyn Fn(Slot) -> bool,
    /// Whether any slot of the core is locked.
    pub has_locked_slots: bool,
    /// Whether this visit logs the command for all cores.
    pub logs: bool,
}

/// What a visit has done to whole databases.
pub struct DatabaseChanges {
    /// Two databases that it has exchanged.
    pub exchanged: Option<(u16, u16)>,
    /// Whether it has deleted all keys of a database or of some slots.
    pub has_emptied: bool,
}

impl Engine {
    /// Runs this core's part of a command, which adds to what the tour has `gathered`, and logs its changes.
    pub fn visit(
        &mut self,
        tour: EveryCore,
        core: VisitedCore<'_>,
        session: &Session,
        args: Args<'_>,
        gathered: &mut Gathered,
    ) -> DatabaseChanges {
        let VisitedCore { core, clients, owns_slot, may_use_slot, has_locked_slots, logs } = core;
        let access = self.access(session);
        self.snapshot_work().before_removals();
        let (random, stopwatch, begun) = (&mut self.random, &self.stopwatch, self.stopwatch.now());
        let mut part = Visit {
            core,
            keyspace: &mut self.keyspace,
            clients,
            facts: &mut self.facts,
            config: &self.config,
            limits: &mut self.settings.types,
            effects: &mut self.effects,
            session,
            now: self.now,
            owns_slot,
            may_use_slot,
            has_locked_slots,
            logs,
            access,
            passed_ms: &|| stopwatch.since(begun) / 1_000_000,
            random: &mut || random.u64(..),
            exchanged: None,
            emptied: None,
        };
        (tour.visit)(&mut part, args, gathered);
        let Visit { exchanged, emptied, logs, .. } = part;
        self.flushed = emptied.max(self.flushed);
        match logs {
            true => self.log_effects(session.db, args),
            false => self.count_effects(),
        }
        self.snapshot_work().after_removals();
        if let Some((a, b)) = exchanged {
            self.snapshot_work().after_exchange(a, b);
        }
        DatabaseChanges { exchanged, has_emptied: emptied.is_some() }
    }
}
