//! What each message does, in order (section 3.4). The steps themselves are in other files; this one has their order,
//! which matters.
//!
//! ```text
//!     frame -> decode -> sender? -> 1 alive -> 2 epochs -> by type:
//!       PING MEET       3 my address, meet back, PONG at once
//!       PING PONG MEET  4 identity, address -> 5 answered -> 6 role -> 7 slots, collision, gossip, extensions
//!       FAIL 8   PUBLISH 9   AUTH_REQUEST, AUTH_ACK, MFSTART 10   UPDATE 7.4
//! ```
//!
//! 1. A message that we cannot understand is dropped, and its link kept (1.7). Only the packet reader (for invalid
//!    bytes) and `check_identity` (for a wrong sender) close links.
//! 2. Every PING and MEET is answered, also one of an unknown node. An unknown node changes nothing else here, but see `loads.rs`.
//! 3. A message with our own name in it comes from a copy of this node, or from ourselves after a MEET with our own
//!    address. We answer it and ignore it otherwise.
//! 4. The messages about a failover come on several links, in any order. No order leaves the shard's slots without an owner,
//!    because this node would answer CLUSTERDOWN meanwhile.

use super::failure_detection;
use crate::machine::Cluster;
use crate::membership::handshake::Proceed;
use crate::membership::nodes::{NodeKey, Role};
use crate::wire::codec::{
    Body, ClaimedRole, Extension, Header, Heartbeat, Message, Packet, Publication, Recipients,
};
use crate::wire::protocols::ModuleMessage;
use crate::wire::text;
use crate::{ClientAddresses, LinkId, LogLevel, MessageFlags, NodeFlags, Output, ShardId};
use slot::SlotSet;

/// For so many ticks after the news of a promotion, an older message of that node may still come on its other link.
const OVERTAKEN_TICKS: u64 = 10;

impl Cluster {
    /// Handles one whole frame.
    pub(crate) fn receive(&mut self, now_ms: u64, link: LinkId, frame: &[u8]) {
        match Packet::decode(frame) {
            _ if self.is_link_of_load(link) => {}
            Ok(Packet::Full(message)) => self.receive_message(now_ms, link, *message),
            Ok(Packet::Light(publication, recipients)) => {
                self.receive_light(now_ms, link, publication, recipients)
            }
            Err(error) => self.log(LogLevel::Warning, format!("Received invalid packet: {error}")),
        }
    }

    fn receive_message(&mut self, now_ms: u64, link: LinkId, message: Message) {
        let Message { header, body } = message;
        if self.discovery.is_probe(link) {
            return self.receive_probed(now_ms, link, &header);
        }
        if header.sender.is_some_and(|id| id == self.my_id() || Some(id) == self.discovery.alias()) {
            return self.receive_from_myself(now_ms, link, &header, &body);
        }
        if self.is_from_another_node(link, &header) {
            return;
        }
        let sender = self.sender_of(link, &header);
        if let (Body::Pong(_), Some(link)) = (&body, self.links.get_mut(link)) {
            link.pongs = link.pings.min(link.pongs + 1);
        }
        if let Some(node) = sender.and_then(|key| self.nodes.get_mut(key)) {
            // 1. A node that sends anything is alive.
            node.data_received_ms = now_ms;
            node.reads_light = header.flags.has(NodeFlags::LIGHT);
            // 2. The header tells epochs and offsets.
            if !node.in_handshake {
                let sender = sender.expect("it was found by its key");
                self.learn_epochs(sender, &header);
                self.note_offset_told(sender);
                self.learn_final_offset(now_ms, sender, &header);
            }
        }
        match (body, sender) {
            (Body::Ping(heartbeat), _) => {
                sender
                    .into_iter()
                    .for_each(|sender| self.step(|parts, cx| parts.moves.open.note_ping(cx, sender)));
                self.answer(now_ms, link, sender, &header, None);
                self.receive_heartbeat(now_ms, link, sender, &header, heartbeat, HeartbeatKind::Ping);
            }
            (Body::Meet(heartbeat), _) => {
                self.answer(now_ms, link, sender, &header, Some(&heartbeat));
                self.receive_heartbeat(now_ms, link, sender, &header, heartbeat, HeartbeatKind::Meet);
            }
            (Body::Pong(heartbeat), _) => {
                self.receive_heartbeat(now_ms, link, sender, &header, heartbeat, HeartbeatKind::Pong);
            }
            (Body::Unknown { kind, .. }, _) => {
                self.log(LogLevel::Warning, format!("Received unknown packet type: {kind}"));
            }
            (Body::Module { id, payload, .. }, _) => ModuleMessage::decode(id, payload)
                .into_iter()
                .for_each(|it| self.receive_module(now_ms, link, sender, it)),
            // Unknown nodes may send nothing else.
            (_, None) => {}
            (Body::Fail(about), Some(sender)) => {
                self.receive_fail(now_ms, sender, self.find_id(about), &header)
            }
            (Body::Publish(publication, recipients), Some(_)) => self.deliver(publication, recipients),
            (Body::AuthRequest, Some(sender)) => {
                self.learn_role(sender, &header);
                self.consider_vote(now_ms, sender, &header);
                self.note_request(now_ms, sender, header.current_epoch);
                if !header.message_flags.has(MessageFlags::FORCEACK) {
                    self.hold_writes_for_candidate(sender);
                }
            }
            (Body::Update { config_epoch, node, slots }, Some(_)) => {
                self.receive_update(config_epoch, self.find_id(node), &slots);
            }
            (Body::AuthAck, Some(sender)) => self.receive_vote(now_ms, sender, header.current_epoch),
            (Body::ManualFailoverStart, Some(sender)) => {
                self.learn_role(sender, &header);
                self.grant_manual_failover(now_ms, sender);
                self.relieve_primary(now_ms, sender);
            }
        }
    }

    fn receive_module(&mut self, now_ms: u64, link: LinkId, sender: Option<NodeKey>, message: ModuleMessage) {
        match (message, sender) {
            (ModuleMessage::CorePorts(ports), _) => self.receive_core_ports(link, sender, ports),
            (ModuleMessage::Loads(loads), _) => self.receive_load(link, loads),
            (_, None) => {}
            (ModuleMessage::Notice(notice), Some(_)) => {
                self.step(|parts, cx| parts.moves.notices.tell_clients(cx, notice))
            }
            (ModuleMessage::OpenSlots(moves), Some(sender)) => {
                self.step(|parts, cx| parts.moves.open.receive(cx, sender, moves))
            }
            (ModuleMessage::AtomicSlots(message), Some(sender)) => {
                self.step(|parts, cx| parts.moves.atomic.receive(cx, sender, *message))
            }
            (ModuleMessage::Users(payload), Some(sender)) => {
                self.stage(Output::Users { from: self.nodes[sender].id, payload })
            }
            (ModuleMessage::Settings(payload), Some(sender)) => {
                self.stage(Output::Settings { from: self.nodes[sender].id, payload })
            }
            (ModuleMessage::Lockdown(payload), Some(sender)) => {
                self.stage(Output::Lockdown { from: self.nodes[sender].id, payload })
            }
            (ModuleMessage::Indexes(payload), Some(sender)) => {
                self.stage(Output::Indexes { from: self.nodes[sender].id, payload })
            }
            (ModuleMessage::Status(status), Some(sender)) => {
                self.step(|parts, cx| parts.forming.receive_status(cx, sender, status))
            }
            (ModuleMessage::Report(report), Some(sender)) => self.receive_report(sender, link, report),
            (ModuleMessage::Copy(message), Some(sender)) => self.receive_copy(now_ms, sender, link, &message),
            (ModuleMessage::Stopped(message), Some(sender)) => {
                self.step(|parts, cx| parts.stopped.receive(cx, sender, message))
            }
            (ModuleMessage::Growth(message), Some(sender)) => {
                self.step(|parts, cx| parts.forming.receive_growth(cx, sender, message))
            }
            (ModuleMessage::Sync(message), Some(sender)) => self.receive_sync(sender, message),
            (ModuleMessage::Voters(message), Some(sender)) => {
                let Some(node) = self.nodes.get_mut(sender).filter(|node| !node.in_handshake) else { return };
                node.is_witness = message.is_of_witness().unwrap_or(node.is_witness);
                self.step(|parts, cx| parts.voters.receive(cx, sender, message))
            }
            (ModuleMessage::Transfer(message), Some(sender)) => {
                self.step(|parts, cx| parts.sync.receive_transfer(cx, sender, message))
            }
        }
    }

    /// Finds the node that sent a message: by its link, or else by its header. An inbound link belongs to that node
    /// from now on.
    fn sender_of(&mut self, link: LinkId, header: &Header) -> Option<NodeKey> {
        let of_link = self.links.get(link)?.node;
        if let Some(key) = of_link.filter(|&key| self.nodes.get(key).is_some_and(|node| !node.in_handshake)) {
            return Some(key);
        }
        let sender = self.find_id(header.sender)?;
        if of_link.is_none() {
            // A node has one inbound link. The older one is probably dead, and we have not noticed yet.
            let older = self.nodes.get_mut(sender)?.inbound.replace(link);
            if let Some(older) = older {
                self.close_link(older);
            }
            self.links.get_mut(link)?.node = Some(sender);
            self.crashes.note_inbound(sender);
        }
        Some(sender)
    }

    fn receive_from_myself(&mut self, now_ms: u64, link: LinkId, header: &Header, body: &Body) {
        let of_link = self.links.get(link).and_then(|link| link.node);
        match of_link.filter(|_| link.is_outbound()) {
            Some(expected) => {
                self.check_identity(link, expected, Some(self.myself), header);
            }
            None if matches!(body, Body::Ping(_) | Body::Meet(_)) => self.heartbeat(now_ms, link, Body::Pong),
            None => {}
        }
    }

    /// Step 3: answers PING and MEET. `meet` is the heartbeat of a MEET.
    fn answer(
        &mut self,
        now_ms: u64,
        link: LinkId,
        sender: Option<NodeKey>,
        header: &Header,
        meet: Option<&Heartbeat>,
    ) {
        self.learn_my_address(link, meet.is_some() || (sender.is_some() && self.has_moved(link)));
        if let (None, Some(heartbeat)) = (sender, meet) {
            self.meet_back(now_ms, link, header);
            self.take_gossip(now_ms, None, heartbeat);
        }
        self.heartbeat(now_ms, link, Body::Pong);
    }

    /// Steps 4 to 7 of PING, PONG and MEET.
    fn receive_heartbeat(
        &mut self,
        now_ms: u64,
        link: LinkId,
        mut sender: Option<NodeKey>,
        header: &Header,
        heartbeat: Heartbeat,
        kind: HeartbeatKind,
    ) {
        let ours = self.links.get(link).and_then(|found| found.node).filter(|_| link.is_outbound());
        // 4. Is the sender the node that we expect on this link?
        if let Some(expected) = ours
            && self.check_identity(link, expected, sender, header) == Proceed::LinkClosed
        {
            return;
        }
        // The answer to our MEET counts in full (rule 5 of `handshake.rs`).
        let met =
            ours.filter(|&key| sender.is_none() && kind == HeartbeatKind::Pong && self.nodes[key].needs_meet);
        if let Some(key) = met {
            self.learn_epochs(key, header);
            sender = met;
        }
        let has_told_copy =
            self.links.get_mut(link).is_some_and(|link| std::mem::take(&mut link.has_told_copy));
        if let Some(node) = sender.and_then(|key| self.nodes.get_mut(key)) {
            if !has_told_copy {
                node.copy = Default::default();
            }
            node.no_failover = header.flags.has(NodeFlags::NOFAILOVER);
            node.notices_crashes = header.message_flags.has(MessageFlags::NOTICES_CRASHES);
            if kind == HeartbeatKind::Ping && !node.in_handshake {
                self.update_address(sender.expect("it was found by its key"), link, header);
            }
        }
        // 5. The node has answered our ping.
        if let (Some(key), HeartbeatKind::Pong) = (ours, kind) {
            if let Some(node) = self.nodes.get_mut(key) {
                if node.ping_sent_ms != 0 && now_ms.abs_diff(node.ping_sent_ms) > failure_detection::PROMPT_MS
                {
                    node.steady_since_ms = now_ms;
                }
                node.pong_received_ms = now_ms;
                node.ping_sent_ms = 0;
                node.needs_meet = false;
            }
            self.clear_failure(now_ms, key);
            self.step(|parts, cx| parts.crashes.note_answer(cx, key));
        }
        // A node that has met us, and whose handshake ends with this message, is not its `sender` yet.
        sender.or(ours).into_iter().for_each(|key| self.learn_core_ports(key, link));
        let Some(sender) = sender else { return };
        if self.is_from_before_promotion(sender, header) {
            return;
        }
        self.note_heartbeat(now_ms, sender, header, kind == HeartbeatKind::Ping);
        // 6. The sender's role.
        self.learn_role(sender, header);
        self.follow_top_primary();
        if self.nodes[sender].replica_of() == Some(self.myself) {
            self.tell_stored_offset(now_ms);
        }
        if !self.settings.allows_stale_failover {
            self.step(|parts, cx| parts.stale.note_heartbeat(cx, parts.reports, sender));
        }
        // 7. Only now do we know which node owns the slots in the header.
        self.learn_slots(sender, header);
        self.step(|parts, cx| parts.moves.given.note_arrivals(cx, sender, &header.slots));
        if kind == HeartbeatKind::Pong {
            self.note_answer(sender, link, &header.slots);
        }
        self.resolve_collision(sender, header);
        self.note_winner(now_ms, sender);
        if heartbeat.gossip_dropped > 0 {
            let text = format!("Malformed gossip from {} is ignored", self.nodes[sender].label());
            self.log(LogLevel::Notice, text);
        }
        self.take_gossip(now_ms, Some(sender), &heartbeat);
        if met.is_some() {
            self.meet_gossiped(&heartbeat);
        }
        self.take_extensions(now_ms, sender, &heartbeat.extensions);
    }

    /// Step 6: learns that a primary has become a replica, or the reverse, or that a replica has another primary. Step
    /// 10 uses it, too: a node that has just become a replica may ask to take over before it pings. (Redis refuses
    /// then, and the operator tries again.)
    fn learn_role(&mut self, sender: NodeKey, header: &Header) {
        match header.role {
            ClaimedRole::Primary => self.set_primary(sender),
            ClaimedRole::Replica { .. } if self.is_from_before_promotion(sender, header) => {}
            ClaimedRole::Replica { of } => {
                let primary = self.find_id(of).filter(|&primary| primary != sender);
                let node = &self.nodes[sender];
                if !node.slots.is_empty() && header.config_epoch > node.config_epoch {
                    // Rule 4: a primary that follows its own replica has the claim of that successor in its header.
                    let successor = primary.filter(|&it| self.nodes[it].replica_of() == Some(sender));
                    self.receive_update(header.config_epoch, successor, &header.slots);
                }
                let node = &self.nodes[sender];
                if !node.is_replica() {
                    self.release_slots_of(sender);
                    if let Some(node) = self.nodes.get_mut(sender) {
                        node.role = Role::Replica { of: None };
                        node.migrate_to = false;
                    }
                    self.todo.membership();
                }
                if let Some(primary) = primary {
                    self.set_replica_of(sender, primary);
                }
            }
        }
    }

    /// Returns whether a node that has just taken over has sent this header while it was still a replica (rule 4).
    fn is_from_before_promotion(&self, sender: NodeKey, header: &Header) -> bool {
        let node = &self.nodes[sender];
        header.role != ClaimedRole::Primary
            && header.config_epoch < node.config_epoch
            && !node.slots.is_empty()
            && node.promoted_at.is_some_and(|tick| self.ticks < tick + OVERTAKEN_TICKS)
    }

    pub(crate) fn set_primary(&mut self, key: NodeKey) {
        let is_myself = key == self.myself;
        let Some(node) = self.nodes.get_mut(key) else { return };
        if node.is_primary() {
            return;
        }
        let former = node.replica_of();
        node.role = Role::Primary;
        node.is_failure_outdated = true;
        node.promoted_at = former.map(|_| self.ticks);
        node.migrate_to |= former.is_some() && !is_myself;
        if let Some(former) = former {
            self.note_replica_left(former);
        }
        self.todo.membership();
    }

    pub(crate) fn set_replica_of(&mut self, key: NodeKey, primary: NodeKey) {
        let shard = self.nodes[primary].shard;
        let Some(node) = self.nodes.get_mut(key) else { return };
        let former = node.replica_of();
        if former == Some(primary) {
            return;
        }
        // After a power cut, a primary waits only for the replicas that its file names.
        self.todo.lasting |= primary == self.myself && node.shard != shard;
        node.role = Role::Replica { of: Some(primary) };
        node.shard = shard;
        if let Some(former) = former {
            self.note_replica_left(former);
        }
        if let Some(primary) = self.nodes.get_mut(primary) {
            primary.migrate_to = true;
        }
        self.repeat_open_slots(key);
        self.todo.membership();
    }

    /// Step 7: applies a primary's claim to slots, or corrects one that is out of date.
    fn learn_slots(&mut self, sender: NodeKey, header: &Header) {
        let node = &self.nodes[sender];
        let claims_for = if node.is_replica() { node.replica_of() } else { Some(sender) };
        let Some(claimant) = claims_for else { return };
        let is_known = if claimant == self.myself {
            header.slots == self.claimed_slots()
        } else {
            self.nodes[claimant].slots == header.slots
        };
        // A claim that we know already may still say that slots which were not claimed for a time are claimed again.
        let not_claimed = self.slots.not_claimed();
        let is_claimed_again = claimant == sender
            && !not_claimed.is_empty()
            && header.slots.iter().any(|slot| not_claimed.contains(slot));
        if is_known && !is_claimed_again {
            return;
        }
        if claimant == sender {
            self.apply_claim(sender, header.config_epoch, &header.slots);
        } else if self.nodes[claimant].has_failed() {
            // A replica that knows no slot of its primary would never stand.
            self.tell_missed_slots(sender, claimant, header);
        }
        self.correct_claim(sender, claimant, header);
    }

    fn take_extensions(&mut self, now_ms: u64, sender: NodeKey, extensions: &[Extension]) {
        let mut hostname = String::new();
        let mut human_nodename = String::new();
        let mut client_addresses = ClientAddresses::default();
        let mut zone = String::new();
        let mut shard: Option<ShardId> = None;
        for extension in extensions {
            match extension {
                Extension::Hostname(name) => {
                    hostname = text::accept(name, text::is_hostname).unwrap_or_default()
                }
                Extension::HumanNodename(name) => {
                    human_nodename = text::accept(name, text::is_nodename).unwrap_or_default();
                }
                Extension::ForgottenNode { node, ttl_s } => {
                    self.forget_for_other_node(now_ms, sender, *node, *ttl_s);
                    if self.nodes.get(sender).is_none() {
                        return;
                    }
                }
                Extension::ShardId(id) => shard = Some(*id),
                Extension::ClientAddress(family, address) => client_addresses.set(*family, address),
                Extension::Zone(name) => zone = text::zone(name),
                Extension::Unknown { kind, .. } => {
                    self.log(LogLevel::Debug, format!("Received unknown extension type {kind}"));
                }
            }
        }
        // Nodes before 7.2 send no shard id. Their primaries keep the one that we made up.
        if let Some(shard) = shard.filter(|_| self.nodes[sender].replica_of().is_none()) {
            self.learn_shard(sender, shard);
        }
        let Some(node) = self.nodes.get_mut(sender) else { return };
        (node.zone, node.has_told_shard) = (zone, true);
        let is_news = node.hostname != hostname
            || node.human_nodename != human_nodename
            || node.client_addresses != client_addresses;
        if is_news {
            node.hostname = hostname;
            node.human_nodename = human_nodename;
            node.client_addresses = client_addresses;
            self.todo.save();
            self.todo.routing = true;
        }
    }

    /// Takes the shard id that a primary sends. Its replicas, perhaps this node among them, are in the same shard,
    /// whatever they say.
    fn learn_shard(&mut self, primary: NodeKey, shard: ShardId) {
        if self.nodes[primary].shard == shard {
            return;
        }
        for (key, node) in self.nodes.iter_mut() {
            if key == primary || node.replica_of() == Some(primary) {
                node.shard = shard;
            }
        }
        self.todo.save();
    }

    /// Handles FAIL (section 5.5).
    fn receive_fail(&mut self, now_ms: u64, sender: NodeKey, about: Option<NodeKey>, header: &Header) {
        if let Some(standstill) = self.standstill.as_mut().filter(|_| about == Some(self.myself)) {
            standstill.note_failed(self.ticks);
        }
        let Some(about) = about.filter(|&about| about != self.myself) else { return };
        if !self.nodes[about].has_failed() {
            let (from, about_label) = (self.nodes[sender].label(), self.nodes[about].label());
            self.log(LogLevel::Notice, format!("FAIL message received from {from} about {about_label}"));
            self.mark_failed(now_ms, about);
            if header.message_flags.has(MessageFlags::NOTICES_CRASHES) {
                self.crashes.note_told(about);
            }
        }
    }

    /// Handles UPDATE (section 7.4).
    fn receive_update(&mut self, epoch: u64, about: Option<NodeKey>, slots: &SlotSet) {
        let Some(about) = about else { return };
        if self.me().replica_of() == Some(about) && self.nodes[about].config_epoch == epoch {
            return self.learn_missed_slots(about, slots);
        }
        if about == self.myself || self.nodes[about].config_epoch >= epoch {
            return;
        }
        // Our primary has imported its first slots unheard, so we may lack their keys. Their source still has those (`exports.rs`).
        let is_imported = || slots.iter().any(|slot| self.slots.owner(slot).is_some());
        if self.me().replica_of() == Some(about) && self.nodes[about].slots.is_empty() && is_imported() {
            return;
        }
        self.set_primary(about);
        if let Some(node) = self.nodes.get_mut(about) {
            node.config_epoch = epoch;
        }
        self.todo.save_first();
        if !self.yield_to_elected(about, epoch, slots) {
            self.apply_claim(about, epoch, slots);
        }
    }

    /// Handles a message with a light header (section 1.6). The link has to tell which node has sent it.
    fn receive_light(&mut self, now_ms: u64, link: LinkId, publication: Publication, recipients: Recipients) {
        let key = self.links.get(link).and_then(|link| link.node);
        match key.and_then(|key| self.nodes.get_mut(key)) {
            Some(node) if !node.in_handshake => {
                node.data_received_ms = now_ms;
                self.deliver(publication, recipients);
            }
            _ => self.close_link(link),
        }
    }

    fn deliver(&mut self, publication: Publication, recipients: Recipients) {
        let Publication { channel, message } = publication;
        self.stage(Output::Publish { shard: recipients == Recipients::Shard, channel, message });
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum HeartbeatKind {
    Ping,
    Pong,
    Meet,
}
