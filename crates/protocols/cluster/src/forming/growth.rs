//! A cluster that grows: a new node founds a shard, and asks the other shards for its part of the slots.
//!
//! ```text
//!     Settled --waits, and knows no cluster--> Newcomer --an import that it has asked for--> Growing --has its part--> Settled
//!
//!     new primary   plans (`balance.rs`), Ask(slots, room) -->                      imports, and plans anew
//!     giver                                                   Output::Export: one step
//! ```
//!
//! 1. Only a node that has never had a part founds a shard. So neither a drained node nor an upgrade sets slots moving.
//! 2. The new shard asks for as many slots as it has in a cluster of `cluster-shards` equal shards. Nothing moves between the others.
//! 3. A giver runs one step at a time, and none while an operator moves its slots or beyond the room that was told.
//! 4. The first step is one slot, which makes the node a shard that waiting nodes can join. The rest follows when they have.
//! 5. Growing ends for good when the shard gives a slot away, or has a `cluster-shards` below the number of shards.
//! 6. The phase is in nodes.conf, and replicas have that of their primary. All else follows from the table of slots.
//! 7. A new replica may take over before it has heard the phase. It then learns it from its former primary.

mod message;

use super::status::Stage;
use super::{Forming, SECOND};
use crate::forming::balance::{Givers, Memory, Share, plan, step};
use crate::membership::nodes::NodeKey;
use crate::step::{Step, View};
use crate::wire::protocols::ModuleMessage;
use crate::{ClusterState, LogLevel, NodeId, Output};
use message::Answer;
use slot::{SLOT_COUNT, SlotSet};

pub(crate) use message::Message;

/// Ticks from one request to the next, and from the end of an import to the next request. By then its keys count as used memory.
const PACE: u64 = 3;
/// For how many ticks a request or an answer counts.
const RECENT: u64 = 10 * SECOND;
/// The longest pause of a giver after migrations that have failed, in ticks.
const LONGEST_PAUSE: u64 = 64 * SECOND;

/// How far this node's shard is from having its slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    /// This node asks for no slots.
    #[default]
    Settled,
    /// This node has never had a part in a cluster.
    Newcomer,
    /// This node's shard is getting its part of the slots.
    Growing,
}

impl Phase {
    /// Returns the word of nodes.conf, which has none for a settled node.
    pub fn word(self) -> Option<&'static str> {
        match self {
            Phase::Settled => None,
            Phase::Newcomer => Some("newcomer"),
            Phase::Growing => Some("growing"),
        }
    }

    /// Reads a word of nodes.conf. With an unknown one, no slots move.
    pub fn parse(word: &str) -> Phase {
        [Phase::Newcomer, Phase::Growing]
            .into_iter()
            .find(|phase| phase.word() == Some(word))
            .unwrap_or_default()
    }
}

#[derive(Debug, Default)]
pub(super) struct Growth {
    pub phase: Phase,
    memory: Memory,
    /// The tick before which this node asks for no slots.
    rests_until: u64,
    /// The node that was asked last, and the tick of that.
    asked: Option<(NodeId, u64)>,
    /// The last answer, with its sender and its tick.
    answer: Option<(NodeId, Answer, u64)>,
    /// The tick at which another node has last asked this one.
    was_asked: Option<u64>,
    gift: Option<Gift>,
    /// How many replicas this node had when it last told them of its phase.
    told: usize,
    /// The primary that this node has joined as a newcomer, until that has told its phase (rule 7).
    untold_by: Option<NodeId>,
}

/// The last step that this node has begun to give.
#[derive(Debug)]
struct Gift {
    slots: SlotSet,
    tick: u64,
    /// For how many ticks from its beginning no step follows if this one fails.
    pause: u64,
}

impl Growth {
    pub fn new(phase: Phase) -> Growth {
        Growth { phase, ..Growth::default() }
    }
}

impl Forming {
    pub fn is_growing(&self) -> bool {
        self.growth.phase == Phase::Growing
    }

    pub fn set_memory(&mut self, memory: Memory) {
        self.growth.memory = memory;
    }

    /// Returns how many slots this node's shard has and is to get, while it grows.
    pub fn growth_progress(&self, cx: &View<'_>) -> Option<(usize, usize)> {
        let has = cx.nodes[cx.primary_or_myself()].slots.len();
        let part = SLOT_COUNT / usize::from(cx.settings.shards).max(1);
        self.is_growing().then_some((has, part.max(has)))
    }

    /// Returns whether messages about growth may be coming several times a second.
    pub(super) fn hears_of_growth(&self, cx: &View<'_>) -> bool {
        self.is_growing() || self.growth.was_asked.is_some_and(|tick| self.is_recent(cx, tick))
    }

    /// Rule 1.
    pub(super) fn may_found_shard(&self) -> bool {
        self.growth.phase != Phase::Settled
    }

    /// Notes that this node waits for a part, and knows no node that has one.
    pub(super) fn note_newcomer(&mut self, cx: &mut Step<'_>) {
        if self.growth.phase == Phase::Settled {
            self.enter_phase(cx, Phase::Newcomer);
        }
    }

    /// Follows the changes of a turn with the phase, so that one save has both.
    pub fn review_growth(&mut self, cx: &mut Step<'_>) {
        let Growth { phase, asked, .. } = self.growth;
        let has_asked = asked.is_some_and(|(_, tick)| self.is_recent(cx, tick));
        let gives_slots = cx.facts.is_exporting || !cx.slots.migrating_to.is_empty();
        match phase {
            Phase::Newcomer if cx.is_placed(cx.myself) => {
                self.enter_phase(cx, Phase::Settled);
                self.growth.untold_by = cx.me().replica_of().map(|primary| cx.nodes[primary].id);
            }
            Phase::Settled if gives_slots => self.growth.untold_by = None,
            Phase::Newcomer if has_asked && cx.facts.is_importing => {
                cx.log(
                    LogLevel::Notice,
                    "This node founds a shard, and gets its part of the slots".to_owned(),
                );
                self.enter_phase(cx, Phase::Growing);
            }
            Phase::Growing if gives_slots => self.end_growth(cx, "an operator moves its slots"),
            // A new replica may have to take over before the next tick.
            Phase::Growing if !cx.is_replica() && cx.replicas().count() > self.growth.told => {
                self.tell_replicas_of_growth(cx, &Message::Growing)
            }
            _ => {}
        }
    }

    /// Goes on with the growth of a shard that has slots. Called at each tick. Returns what this node waits for.
    pub(super) fn grow(&mut self, cx: &mut Step<'_>) -> Option<String> {
        if !self.is_growing() {
            return None;
        }
        if cx.is_replica() {
            if let Some(primary) = cx.me().replica_of().filter(|_| cx.ticks.is_multiple_of(SECOND)) {
                self.tell_growth(cx, primary, &Message::StillGrowing);
            }
            return None;
        }
        if usize::from(cx.settings.shards) < cx.size() {
            self.end_growth(cx, "the cluster has more shards than cluster-shards");
            return None;
        }
        if cx.ticks.is_multiple_of(PACE) {
            self.tell_replicas_of_growth(cx, &Message::Growing);
        }
        let replicas = cx.replicas().count();
        let is_joining =
            |key| self.status_if_waiting(cx, key).is_some_and(|status| status.stage == Stage::Joining);
        if replicas < usize::from(cx.settings.replicas)
            && cx.others().any(|(key, _)| cx.answers(key) && is_joining(key))
        {
            return Some("a replica, before it gets more slots".to_owned());
        }
        self.ask_for_slots(cx)
    }

    /// Asks for the next step if it is time to. Returns what this node waits for.
    pub(super) fn ask_for_slots(&mut self, cx: &mut Step<'_>) -> Option<String> {
        if cx.state != ClusterState::Ok || cx.served_slots() < SLOT_COUNT {
            return Some("all slots to be served".to_owned());
        }
        if cx.facts.is_importing || !cx.slots.importing_from.is_empty() {
            self.growth.rests_until = cx.ticks + PACE;
            return Some("slots that are on their way".to_owned());
        }
        if cx.ticks >= self.growth.rests_until {
            let Some((giver, mut slots)) = self.next_giver(cx) else {
                self.end_growth(cx, "it has its part");
                return None;
            };
            if cx.me().slots.is_empty() {
                slots = slots.iter().take(1).collect();
            }
            let (id, growth) = (cx.nodes[giver].id, &mut self.growth);
            (growth.rests_until, growth.asked) = (cx.ticks + PACE, Some((id, cx.ticks)));
            let (shards, room) = (cx.settings.shards, growth.memory.room());
            self.tell_growth(cx, giver, &Message::Ask { shards, room, slots: Box::new(slots) });
        }
        let Some((id, _)) = self.growth.asked else { return Some("slots".to_owned()) };
        let answer = self.growth.answer.filter(|&(from, _, tick)| from == id && self.is_recent(cx, tick));
        Some(match answer.map(|(_, answer, _)| answer) {
            None => format!("an answer about slots from node {id}, which needs atomic slot migration"),
            Some(Answer::Giving | Answer::Busy) => format!("slots from node {id}"),
            Some(Answer::Failed) => format!("slots from node {id}, whose last migration has failed"),
            Some(Answer::NoRoom) => "a higher maxmemory, to take more slots".to_owned(),
        })
    }

    /// Handles a message of another node about growth.
    pub fn receive_growth(&mut self, cx: &mut Step<'_>, sender: NodeKey, message: Message) {
        let (id, is_from_primary) = (cx.nodes[sender].id, cx.me().replica_of() == Some(sender));
        match message {
            Message::Ask { shards, room, slots } => {
                self.growth.was_asked = Some(cx.ticks);
                let answer = self.give_step(cx, sender, shards, room, &slots);
                self.tell_growth(cx, sender, &Message::Answer(answer));
            }
            Message::Answer(answer) => self.growth.answer = Some((id, answer, cx.ticks)),
            Message::Growing if is_from_primary => self.enter_phase(cx, Phase::Growing),
            Message::Grown if is_from_primary => self.enter_phase(cx, Phase::Settled),
            Message::StillGrowing if !cx.is_replica() && self.growth.untold_by == Some(id) => {
                self.enter_phase(cx, Phase::Growing)
            }
            Message::StillGrowing if !cx.is_replica() && !self.is_growing() => {
                self.tell_growth(cx, sender, &Message::Grown)
            }
            _ => {}
        }
    }

    /// Returns a shard that has slots for this one, and these slots (rule 2). Returns `None` if this shard has its part.
    fn next_giver(&self, cx: &View<'_>) -> Option<(NodeKey, SlotSet)> {
        let mut shards: Vec<NodeKey> =
            cx.others().filter(|(_, node)| node.owns_slots()).map(|(key, _)| key).collect();
        shards.push(cx.myself);
        // Shards that grow at the same time make the same plan.
        shards.sort_by_key(|&key| cx.nodes[key].id);
        let share = |slots: SlotSet| Share { slots, weight: 1 };
        let mut shares: Vec<Share> = shards.iter().map(|&key| share(cx.nodes[key].slots.clone())).collect();
        shares.resize(shares.len().max(usize::from(cx.settings.shards)), share(SlotSet::new()));
        let mut transfers = plan(&shares, Givers::Any, &|_| 1).into_iter();
        let transfer = transfers.find(|transfer| shards.get(transfer.to) == Some(&cx.myself))?;
        Some((shards[transfer.from], transfer.slots))
    }

    /// Begins to move the first of these slots to a growing shard, if rule 3 allows it.
    fn give_step(
        &mut self,
        cx: &mut Step<'_>,
        target: NodeKey,
        shards: u16,
        room: u64,
        wanted: &SlotSet,
    ) -> Answer {
        let is_moving = cx.facts.is_exporting || cx.facts.is_importing || cx.has_open_slots();
        // Another node may have founded the last shard since this one has asked.
        let is_one_too_many = cx.nodes[target].slots.is_empty() && cx.size() >= usize::from(shards);
        let may_give = cx.owns_all(wanted) && wanted.len() < cx.me().slots.len();
        let are_ready = cx.is_settled() && cx.nodes[target].is_primary() && cx.answers(target);
        if is_moving || is_one_too_many || !may_give || !are_ready || self.may_found_shard() {
            return Answer::Busy;
        }
        let growth = &self.growth;
        let failed = growth.gift.as_ref().filter(|gift| cx.owns_all(&gift.slots));
        if failed.is_some_and(|gift| cx.ticks < gift.tick + gift.pause) {
            return Answer::Failed;
        }
        if let Err(why) = cx.may_give_slots() {
            cx.log(LogLevel::Warning, format!("Node {} gets no slots: {why}", cx.nodes[target].id));
            self.growth.gift = Some(Gift { slots: wanted.clone(), tick: cx.ticks, pause: LONGEST_PAUSE });
            return Answer::Failed;
        }
        let pause = failed.map_or(SECOND, |gift| LONGEST_PAUSE.min(2 * gift.pause));
        let bytes_of_slot = growth.memory.used.div_ceil(cx.me().slots.len() as u64);
        let slots = step(wanted, &|_| bytes_of_slot, room);
        if slots.is_empty() {
            return Answer::NoRoom;
        }
        self.growth.gift = Some(Gift { slots: slots.clone(), tick: cx.ticks, pause });
        cx.stage(Output::Export(Box::new(slots), cx.nodes[target].id));
        Answer::Giving
    }

    fn end_growth(&mut self, cx: &mut Step<'_>, why: &str) {
        let text = format!("This shard stops growing at {} slots, because {why}", cx.me().slots.len());
        cx.log(LogLevel::Notice, text);
        self.enter_phase(cx, Phase::Settled);
        self.tell_replicas_of_growth(cx, &Message::Grown);
    }

    fn enter_phase(&mut self, cx: &mut Step<'_>, phase: Phase) {
        self.growth.untold_by = None;
        if std::mem::replace(&mut self.growth.phase, phase) != phase {
            cx.todo.save_first();
        }
    }

    fn is_recent(&self, cx: &View<'_>, tick: u64) -> bool {
        cx.ticks < tick + RECENT
    }

    fn tell_replicas_of_growth(&mut self, cx: &mut Step<'_>, message: &Message) {
        self.growth.told = cx.replicas().count();
        cx.replicas().for_each(|(key, _)| self.tell_growth(cx, key, message));
    }

    fn tell_growth(&mut self, cx: &mut Step<'_>, key: NodeKey, message: &Message) {
        cx.send(key, ModuleMessage::Growth(message.clone()), false);
    }
}
