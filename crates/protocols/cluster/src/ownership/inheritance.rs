//! A replica that takes over: it goes on with the slot moves of its predecessor, and sorts out the keys of other slots.
//!
//! ```text
//!     slots that the predecessor has told to be open (`open_slots.rs`) --> open here, too
//!     other slots that are not ours and have keys here -----------------> importing, and in doubt
//!
//!     the owner of each import is asked (CLUSTER NODES), and says:
//!         the slot is the predecessor's --> the move was complete: this node takes the slot
//!         the slot is migrating ----------> the move goes on
//!         the slot is its own, and stable -> keys in doubt are stale copies: they are saved to a file, and deleted
//! ```
//!
//! Keys in doubt are the only copy if MIGRATE has brought them and the predecessor, such as Redis, has not told. They
//! are stale if the shard has lost the slot, or if an atomic migration of Redis or Valkey had not ended. The bus does not
//! tell which it is, so we ask as an operator would. A primary that finds such keys in its files does the same.
//!
//! 1. Without an answer the keys stay, in a slot that is open. So do they after a restart.
//! 2. An owner that has lately taken over itself may not know that its slot was migrating. Its answer deletes nothing.
//! 3. If we hear that the predecessor claims a slot of such an import, we take it, too. Otherwise the predecessor would
//!    come back as the primary of that slot alone, without the latest writes.

use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::{LogLevel, NodeId, Output};
use slot::{Slot, SlotRange, SlotSet};
use std::collections::BTreeSet;

/// Ticks between two questions to an owner that has not answered.
const ASK_EVERY: u64 = 30;
/// For how many ticks after its promotion rule 2 holds for a node: ten minutes.
const LATELY: u64 = 6_000;

#[derive(Debug, Default)]
pub(crate) struct Inheritance {
    /// The primary whose place this node has taken.
    predecessor: Option<NodeKey>,
    /// The slots that were on their way to this shard then, or may have been, and that no operator has touched since.
    pub imports: SlotSet,
    /// Those of them whose owner has not answered.
    unanswered: SlotSet,
    /// Those of them whose keys may be stale.
    in_doubt: SlotSet,
    ask_at: u64,
}

/// A line of another node's reply to CLUSTER NODES.
struct Line {
    id: NodeId,
    is_sender: bool,
    slots: SlotSet,
    open: SlotSet,
}

impl Line {
    fn parse(line: &str) -> Option<Line> {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let (mut slots, mut open) = (SlotSet::new(), SlotSet::new());
        for field in fields.get(8..)? {
            match field.strip_prefix('[') {
                Some(inner) => _ = open.insert(Slot::new(inner.split('-').next()?.parse().ok()?)?),
                None => slots.insert_range(field.parse::<SlotRange>().ok()?),
            }
        }
        let is_sender = fields[2].split(',').any(|flag| flag == "myself");
        Some(Line { id: NodeId::parse(fields[0].as_bytes())?, is_sender, slots, open })
    }
}

impl Cluster {
    /// Takes another node's reply to CLUSTER NODES. This answers `AskNodes`.
    pub fn handle_nodes_told(&mut self, now_ms: u64, text: &str) {
        let ids = |predecessor| [Some(self.my_id()), self.nodes.get(predecessor).map(|node| node.id)];
        let ours = self.inheritance.predecessor.map(ids).unwrap_or_default();
        let (mut sender, mut moved) = (None, SlotSet::new());
        for line in text.lines().filter_map(Line::parse) {
            if line.is_sender {
                sender = Some(line);
            } else if ours.contains(&Some(line.id)) {
                moved.union_with(&line.slots);
            }
        }
        let Some((owner, line)) = sender.and_then(|line| Some((self.nodes.find(&line.id)?, line))) else {
            return;
        };
        let answered: SlotSet =
            self.unanswered().filter(|&(_, from)| from == owner).map(|(slot, _)| slot).collect();
        self.inheritance.unanswered.difference_with(&answered);

        let knows_its_moves = self.nodes[owner].promoted_at.is_none_or(|tick| self.ticks >= tick + LATELY);
        let is_stable =
            |slot: &Slot| knows_its_moves && line.slots.contains(*slot) && !line.open.contains(*slot);
        let mut stale: SlotSet = answered.iter().filter(is_stable).collect();
        stale.intersect_with(&self.inheritance.in_doubt);
        self.inheritance.imports.difference_with(&stale);
        self.save_stale_keys(stale);

        moved.intersect_with(&answered);
        self.complete_imports(&moved);
        self.finish_turn(now_ms);
    }

    /// Goes on with the moves of the primary that this node has just replaced. `with_keys` are the slots with keys here.
    pub(crate) fn inherit_moves(&mut self, predecessor: NodeKey, with_keys: &SlotSet) {
        let told = self.moves.open.take_those_of_primary();
        // With sync commit, the record tells which keys stay.
        if self.sync.is_on() || canary::is_planted(canary::Bug::SuccessorLacksSlot) {
            return;
        }
        for (&slot, target) in &told.migrating {
            let target = self.nodes.find(target).map(|key| self.nodes[key].replica_of().unwrap_or(key));
            if let Some(target) = target.filter(|&key| key != self.myself && self.me().slots.contains(slot)) {
                self.slots.migrating_to.insert(slot, target);
            }
        }
        let mut imports = self.drop_copies(with_keys);
        imports.extend(told.importing.keys().copied());
        imports.difference_with(&self.me().slots);
        imports.iter().for_each(|slot| self.keep_keys(slot));
        let is_told = |slot: &Slot| told.importing.contains_key(slot) || told.migrating.contains_key(slot);
        let in_doubt = imports.iter().filter(|slot| !is_told(slot)).collect();
        if !imports.is_empty() {
            let text = format!(
                "{} slot(s) of other nodes were on their way here, or have keys here: asking their owners. Slots that stay \
                 open are mended by 'redis-cli --cluster fix'.",
                imports.len()
            );
            self.log(LogLevel::Warning, text);
        }
        let unanswered = imports.clone();
        self.inheritance =
            Inheritance { predecessor: Some(predecessor), imports, unanswered, in_doubt, ask_at: 0 };
        self.ask_owners();
    }

    /// Keeps the loaded keys of these slots of other nodes, until their owners say that the slots are stable.
    pub(crate) fn doubt_keys(&mut self, slots: &SlotSet) {
        let Some(first) = slots.iter().next() else { return };
        let text = format!(
            "The files have keys in {} slot(s) of other nodes, from slot {first} on: asking their owners. Slots that stay open \
             are mended by 'redis-cli --cluster fix'.",
            slots.len()
        );
        self.log(LogLevel::Warning, text);
        slots.iter().for_each(|slot| self.keep_keys(slot));
        let Inheritance { imports, unanswered, in_doubt, ask_at, .. } = &mut self.inheritance;
        [imports, unanswered, in_doubt].into_iter().for_each(|all| all.union_with(slots));
        *ask_at = 0;
        self.ask_owners();
    }

    /// Asks the owners that have not answered, if it is time to. Called at each tick.
    pub(crate) fn ask_owners(&mut self) {
        if self.ticks < self.inheritance.ask_at {
            return;
        }
        self.inheritance.ask_at = self.ticks + ASK_EVERY;
        let owners: BTreeSet<NodeKey> = self.unanswered().map(|(_, owner)| owner).collect();
        for owner in owners {
            let node = &self.nodes[owner];
            if !node.has_failed() && !node.no_address {
                self.stage(Output::AskNodes { ip: node.ip.clone(), port: self.settings.asking_port(node) });
            }
        }
    }

    /// Returns the imports that are still open and whose owner has not answered, each with that owner.
    fn unanswered(&self) -> impl Iterator<Item = (Slot, NodeKey)> + '_ {
        let slots =
            self.inheritance.unanswered.iter().filter(|&slot| self.inheritance.imports.contains(slot));
        slots.filter_map(|slot| Some((slot, *self.slots.importing_from.get(&slot)?)))
    }

    /// Rule 3: takes the slots of imports that a claim of this node has just won, if it is our predecessor.
    pub(crate) fn inherit_claim(&mut self, claimant: NodeKey) {
        if self.inheritance.predecessor == Some(claimant) && self.leads() {
            let mut moved = self.inheritance.imports.clone();
            moved.intersect_with(&self.nodes[claimant].slots);
            self.complete_imports(&moved);
        }
    }

    fn complete_imports(&mut self, slots: &SlotSet) {
        if slots.is_empty() {
            return;
        }
        self.inheritance.imports.difference_with(slots);
        slots.iter().for_each(|slot| _ = self.slots.importing_from.remove(&slot));
        self.seize_slots(slots);
        let text = format!(
            "{} slot(s) had been moved to the primary that this node has replaced: serving them",
            slots.len()
        );
        self.log(LogLevel::Notice, text);
    }
}
