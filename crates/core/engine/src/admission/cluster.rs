//! The gates of a cluster: whether this node serves the slots of a command, and has its keys while a slot moves.
//!
//! The checks have the order of Redis, and the first that fails decides.

use super::{Caller, PlainGate, Request, Shut};
use crate::Engine;
use cluster::{ClusterState, RoutingMap, RoutingNode};
use commands::table::{Flags, Trait};
use commands::{Command, Run};
use resp::Args;
use slot::Slot;
use state::clients::Session;
use state::error::CommandError;

impl Engine {
    /// Whether the cluster, if there is one, serves a command to every client without a closer look. `slot` is that of its
    /// first key.
    #[inline(always)]
    pub fn serves(&self, row: &Command, args: Args<'_>, slot: Slot) -> bool {
        self.served.is_none() || self.is_stable(slot) && (row.has_always_one_key() || row.is_single_key(args))
    }

    /// Whether a slot is this node's and stays so, as far as is known. Without a cluster, each is.
    #[inline(always)]
    pub fn is_stable(&self, slot: Slot) -> bool {
        self.served.as_ref().is_none_or(|served| served.contains(slot))
    }

    /// Checks that this node serves the slots of a command, or of a whole transaction.
    pub(super) fn check_slots(&self, session: &Session, request: &Request<'_>) -> Result<(), CommandError> {
        let Some(routing) = self.facts.routing.as_deref() else { return Ok(()) };
        let Request { row, args, slot, caller, .. } = *request;
        if slot.is_some_and(|slot| self.serves(row, args, slot)) {
            return Ok(());
        }
        if session.is_plain {
            // This node had all slots when the command passed `Gate::Plain`.
            let is_lost = self.gates.plain == PlainGate::Away && row.may_write();
            return if is_lost { Err(CommandError::ReadOnly) } else { Ok(()) };
        }
        // Channels have no keys that could be elsewhere while their slot moves, and replicas serve them, too.
        let are_channels = matches!(row.run, Run::Shard(_));
        let mut writes = false;
        request.for_each_command(session, |_, row, args| {
            writes = writes || row.is_write() || self.writes_by_script(routing, session, row, args);
        });
        let is_own = |slot: Slot| routing.owner(slot).is_some_and(|owner| owner.is_myself);
        let is_served = |slot: Slot| {
            is_own(slot)
                || routing.importing.contains_key(&slot) && (asks(session, row) || row.has(Trait::MovesKeys))
                || are_channels && self.serves_channels_as_replica(routing, slot)
                || self.reads_on_replica(routing, session) && !writes && routing.replicates(slot)
        };
        let crosses = session.may_cross_slots(&self.config);
        let (mut first, mut is_crossed, mut may_cross) = (None, false, crosses && !are_channels);
        let mut must_wait = false;
        request.for_each_command(session, |db, row, args| {
            let _ = row.for_each_key(args, |at| {
                let slot = slot::slot_of(args.get(at));
                must_wait |= routing.is_moving(slot) && self.needs_whole_slot(db, row, args);
                must_wait |= routing.in_doubt.contains(slot) && !are_channels;
                is_crossed |= *first.get_or_insert(slot) != slot;
                may_cross &= is_own(slot) || matches!(caller, Caller::Script(_)) && is_served(slot);
            });
        });
        let Some(first) = first else { return Ok(()) };
        let owner = routing.owner(first).ok_or(CommandError::SlotNotServed)?;
        let is_down = routing.state != ClusterState::Ok;
        if matches!(caller, Caller::Exec) && session.is_on_trial(&self.config) {
            is_crossed |= session.watched.iter().flat_map(|it| &it.keys).any(|key| key.place.slot != first);
        }
        Err(match () {
            () if is_crossed && !may_cross => CommandError::CrossSlot,
            () if is_down && are_channels && !routing.allow_pubsubshard_when_down => {
                CommandError::ClusterDown
            }
            () if is_down && !are_channels && !routing.allow_reads_when_down => CommandError::ClusterDown,
            () if is_down && writes => CommandError::ClusterDownReadsOnly,
            () if is_served(first) && must_wait => CommandError::TryAgain,
            () if is_served(first) => return Ok(()),
            () => CommandError::moved(first, self.address(owner, first, session)),
        })
    }

    /// Whether this node serves the shard channels of a slot of its primary. A node that stops sends their clients to the primary.
    pub fn serves_channels_as_replica(&self, routing: &RoutingMap, slot: Slot) -> bool {
        routing.replicates(slot) && !self.facts.node.stop.is_set()
    }

    /// Whether a command cannot run while a part of its slot is on another node. CLUSTERSCAN would miss keys. MOVE, and COPY to
    /// another database, would put a key into a database that the operator has emptied already, or overlook one that has left.
    fn needs_whole_slot(&self, db: u16, row: &Command, args: Args<'_>) -> bool {
        if !row.has(Trait::ReachesOtherDatabases) || self.keyspace.setup().databases == 1 {
            return row.has(Trait::LooksAtAllKeys);
        }
        let is_other = |at: usize| {
            args.get(at - 1).eq_ignore_ascii_case(b"db")
                && resp::parse_integer(args.get(at)) != Some(db.into())
        };
        row.has(Trait::LeavesDatabase) || (4..args.len()).any(is_other)
    }

    /// Returns the address to which a client is redirected for a slot of another node. A client that knows the ports of
    /// cores is sent to the port of a core (rule 5 of `state::clients::core_ports`).
    #[cold]
    fn address<'a>(&self, node: &'a RoutingNode, slot: Slot, session: &Session) -> (&'a str, u16) {
        let client = session.kind();
        let knows_cores = |_: &&RoutingMap| !node.core_ports.is_empty() && session.knows_cores();
        let routing = self.facts.routing.as_deref().filter(knows_cores);
        let of_core = routing.and_then(|routing| routing.core_port(node, slot, client));
        (node.endpoint_for(client.family), of_core.unwrap_or(node.port_for(client)))
    }

    /// Whether a command calls a script that counts as a write: its header does not say `no-writes`. The header is read only
    /// where the cluster may serve reads of this client and refuse its writes.
    fn writes_by_script(
        &self,
        routing: &RoutingMap,
        session: &Session,
        row: &Command,
        args: Args<'_>,
    ) -> bool {
        (session.readonly || routing.state != ClusterState::Ok) && self.calls_writer(row, args)
    }

    /// Whether a command has a key in a slot that is moving, so that only the core with its keys can admit it.
    pub fn has_moving_keys(&self, session: &Session, request: &Request<'_>) -> bool {
        let Some(routing) = self.moving_slots() else { return false };
        let mut moves = false;
        request.for_each_key(session, |_, key| moves |= routing.is_moving(slot::slot_of(key)));
        moves
    }

    /// Returns the routing map if some slot is moving to or from this node.
    fn moving_slots(&self) -> Option<&RoutingMap> {
        self.facts.routing.as_deref().filter(|map| !map.migrating.is_empty() || !map.importing.is_empty())
    }

    /// Checks that no key of a command may be on the other node of a slot that is moving. A command that took such a key for
    /// missing would make a second one. The slots of the command must be on this core.
    pub(super) fn look_for_keys(&self, session: &Session, request: &Request<'_>) -> Result<(), CommandError> {
        let Some(routing) = self.moving_slots().filter(|_| !request.row.has(Trait::MovesKeys)) else {
            return Ok(());
        };
        let (mut has_left, mut may_come, mut is_any_here, mut are_several) = (None, false, false, false);
        let mut first: Option<(u16, Vec<u8>)> = None;
        request.for_each_key(session, |db, key| {
            let place = self.keyspace.locate(key);
            let found = self.keyspace.find(db, place, key);
            let is_here = found.is_some_and(|entry| entry.expiry().is_none_or(|at| at >= self.now.unix_ms()));
            let is_own = routing.owner(place.slot).is_some_and(|owner| owner.is_myself);
            // A key that is missing in a slot that stays does not exist.
            match !is_here && is_own && routing.migrating.contains_key(&place.slot) {
                true => has_left = has_left.or(Some(place.slot)),
                false => is_any_here = true,
            }
            may_come |= !is_here && !is_own && routing.importing.contains_key(&place.slot);
            let (first_db, first_key) = first.get_or_insert_with(|| (db, key.to_vec()));
            are_several |= *first_db != db || first_key != key;
        });
        // The owner has sent a script here for its keys in the client's database. Those in others may still be there.
        are_several |= matches!(request.caller, Caller::Script(rights) if rights.db != session.db);
        match has_left.map(|slot| (slot, routing.migrating_to(slot))) {
            Some(_) if is_any_here => Err(CommandError::TryAgain),
            Some((slot, Some(node))) => Err(CommandError::ask(slot, self.address(node, slot, session))),
            None if may_come && are_several && asks(session, request.row) => Err(CommandError::TryAgain),
            _ => Ok(()),
        }
    }

    /// Checks that a client may go on waiting for keys in this slot: a write on this node can still end the wait.
    pub fn may_wait(&self, session: &Session, row: &Command, slot: Slot) -> Result<(), CommandError> {
        let Some(routing) = self.facts.routing.as_deref() else {
            return match self.redirect(session, row.is_write(), true) {
                Err(Shut::Refused(error)) => Err(error),
                Ok(()) | Err(Shut::Waits(_)) => Ok(()),
            };
        };
        if session.is_plain {
            // The client takes its command along.
            return Ok(());
        }
        if routing.state != ClusterState::Ok {
            return Err(CommandError::ClusterDown);
        }
        let owner = routing.owner(slot).ok_or(CommandError::SlotNotServed)?;
        let reads_here =
            self.reads_on_replica(routing, session) && !row.is_write() && routing.replicates(slot);
        match owner.is_myself || routing.importing_from(slot).is_some() || reads_here {
            true => Ok(()),
            false => Err(CommandError::moved(slot, self.address(owner, slot, session))),
        }
    }

    /// Whether a client may read on a replica. With sync commit it may not: a replica does not know what is committed.
    /// The directive counts, too, because a replica that joins a shard learns only later that the mode is on there.
    fn reads_on_replica(&self, routing: &RoutingMap, session: &Session) -> bool {
        session.readonly && !routing.sync.is_on && !self.config.sync_commit()
    }
}

/// Whether a client knows that it uses a slot which is being imported.
fn asks(session: &Session, row: &Command) -> bool {
    session.asking || row.flags.has(Flags::ASKING)
}
