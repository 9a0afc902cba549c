//! A simple shell for the tests. It carries out outputs in order, keeps saved files on a simulated disk, and copies the
//! writes of a primary to its replicas.
//!
//! The data of a member is the list of writes that it has, and its offset is their number. A primary that serves gets
//! new writes all the time.

use crate::sync_shell::SyncData;
use crate::world::{Event, LATENCY, Member, START, World};
use cluster::{Files, HistoryId, Output, Position, Replication};
use std::fmt::Write;

/// nodes.conf on a disk with a cache.
#[derive(Default)]
pub struct Disk {
    cached: Vec<u8>,
    synced: Vec<u8>,
    /// A save with this text is written and does not end, nor does a later one.
    pub hangs_at: Option<&'static str>,
    hangs: bool,
    /// Whether only nodes.conf has room.
    pub is_full: bool,
    /// How long each save with an fsync takes, and when the last one ends.
    pub save_ms: u64,
    busy_until: u64,
}

impl Disk {
    pub fn text(&self) -> &[u8] {
        &self.cached
    }

    fn write(&mut self, text: Vec<u8>, fsync: bool) {
        self.hangs =
            self.hangs_at.is_some_and(|word| self.hangs || String::from_utf8_lossy(&text).contains(word));
        self.cached = text;
        if fsync {
            self.synced = self.cached.clone();
        }
    }

    /// Cuts the power. A file that was not synced is lost if `loses_files` is true.
    pub fn cut_power(&mut self, loses_files: bool) {
        if loses_files {
            self.cached = self.synced.clone();
        }
    }
}

#[derive(Debug, Default)]
pub struct Data {
    writes: Vec<u64>,
    /// The replication id of the writes, and the one before it.
    history: (HistoryId, Option<HistoryId>),
    /// Whether the disk is reported as sick.
    pub is_sick: bool,
    pub lacks_indexes: bool,
    /// Whether the member may not run CLUSTER FAILOVER on others.
    pub is_refused: bool,
    /// Whether the link to the primary is up, and brings nothing.
    pub lags: bool,
    /// Whether the data survives a restart.
    pub is_persistent: bool,
    /// What the machine is told about the files.
    pub files: Files,
    /// The address of the primary that the member follows.
    follows: Option<(String, u16)>,
    follows_id: Option<cluster::NodeId>,
    accepts_empty: bool,
    last_heard_ms: u64,
    is_linked: bool,
    /// Whether the link to the primary stays up, whatever has become of that one's bus.
    pub stays_linked: bool,
    is_paused: bool,
    /// Whether the member has stopped copying, for whatever reason.
    pub is_stopped: bool,
    /// Whether the member lets no replica copy.
    refuses: bool,
    /// Whether the member, as a replica, accepts whatever data its primary has, as Redis does.
    pub is_trusting: bool,
    pub sync: SyncData,
}

impl Data {
    pub fn offset(&self) -> u64 {
        self.writes.len() as u64
    }

    pub fn writes(&self) -> &[u64] {
        &self.writes
    }

    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Loses all writes but the first ones, as a restart from an old snapshot does.
    pub fn truncate(&mut self, offset: usize) {
        self.writes.truncate(offset);
    }

    /// Goes on under a new replication id, as a node does that becomes a primary or starts as one.
    pub fn branch(&mut self, id: u64) {
        self.history = (HistoryId(id), Some(self.history.0));
    }

    /// Returns what the machine is told.
    pub fn replication(&self) -> Replication {
        let (Data { history: (id, parent), last_heard_ms, is_linked, is_sick, .. }, offset) =
            (self, self.offset());
        Replication {
            offset,
            last_heard_ms: *last_heard_ms,
            is_linked: *is_linked,
            primary: self.follows_id,
            position: (*id != HistoryId::UNCOUNTED).then_some(Position { id: *id, parent: *parent, offset }),
            is_loading: false,
            is_sick: *is_sick,
            is_slow: false,
            lacks_indexes: self.lacks_indexes,
            has_replicas: false,
            files: self.files,
            stopped_before: 0,
        }
    }

    pub fn restart(&mut self) {
        let writes = if self.is_persistent { std::mem::take(&mut self.writes) } else { Vec::new() };
        let Data { is_persistent, is_trusting, files, .. } = *self;
        *self = Data {
            writes,
            history: if is_persistent { (self.history.0, None) } else { Default::default() },
            is_persistent,
            is_trusting,
            files,
            sync: self.sync.restarted(is_persistent),
            ..Data::default()
        };
    }
}

impl World {
    /// Carries out the outputs of a machine, in order.
    pub fn pump(&mut self, index: usize) {
        let incarnation = self.members[index].incarnation;
        while let Some(output) =
            self.members[index].cluster.as_mut().and_then(|cluster| cluster.poll_output())
        {
            let now = self.clock(index);
            match output {
                Output::Save { version, text, fsync } => {
                    let member = &mut self.members[index];
                    member.disk.write(text, fsync);
                    if member.disk.save_ms > 0 {
                        // Saves that are asked for while one runs become one.
                        let Disk { save_ms, busy_until, .. } = &mut member.disk;
                        if *busy_until <= self.now + *save_ms {
                            *busy_until = self.now.max(*busy_until) + if fsync { *save_ms } else { 0 };
                        }
                        let ms = *busy_until - self.now;
                        self.after(ms, Event::Saved { to: index, incarnation, version });
                    } else if !member.disk.hangs {
                        member.cluster.as_mut().expect("it is up").handle_saved(now, version);
                    }
                }
                Output::Routing(map) => {
                    if self.members[index].applies_routing {
                        self.after(LATENCY, Event::Applied { to: index, incarnation, version: map.version });
                    }
                }
                Output::DropKeys(slots) => self.members[index].dropped.union_with(&slots),
                Output::SaveKeys(slots) => {
                    let Member { cluster, saved, can_save, .. } = &mut self.members[index];
                    saved.extend(slots.iter().filter(|_| *can_save));
                    cluster.as_mut().expect("it is up").handle_keys_saved(now, &slots, *can_save);
                }
                Output::FindKeys(slots) => {
                    let Member { cluster, with_keys, .. } = &mut self.members[index];
                    cluster.as_mut().expect("it is up").handle_keys_found(now, &slots, with_keys);
                }
                Output::AskNodes { ip, port } => {
                    self.after(2 * LATENCY, Event::AskedForNodes { by: index, incarnation, ip, port })
                }
                Output::Resolve(name) => {
                    self.after(3 * LATENCY, Event::Resolved { to: index, incarnation, name })
                }
                Output::Follow { ip, port, id, accepts_empty } => {
                    let data = &mut self.members[index].data;
                    data.follows_id = Some(id);
                    (data.follows, data.accepts_empty, data.is_linked) =
                        (Some((ip, port)), accepts_empty, false);
                }
                Output::Lead { keeps_data } => {
                    let data = &mut self.members[index].data;
                    (data.follows, data.is_linked) = (None, false);
                    data.branch(self.now * 1000 + index as u64);
                    if !keeps_data {
                        data.writes.clear();
                    }
                    self.after(5 * LATENCY, Event::Led { to: index, incarnation });
                }
                Output::PauseWrites => {
                    self.members[index].data.is_paused = true;
                    self.after(2 * LATENCY, Event::Paused { to: index, incarnation });
                }
                Output::AwaitOffset(_) => self.stream(index),
                Output::ResumeWrites => self.members[index].data.is_paused = false,
                Output::RefuseReplicas(refuses) => self.members[index].data.refuses = refuses,
                Output::AskFailover { ip, port, force } => {
                    self.after(LATENCY, Event::Asked { by: index, ip, port, force });
                }
                Output::Connect { link, ip, port } => {
                    self.members[index].dialing.insert(link);
                    self.after(LATENCY, Event::Dial { from: index, incarnation, link, ip, port });
                }
                Output::Send { link, bytes } => {
                    if let Some(&(wire, end)) = self.members[index].links.get(&link) {
                        let to = self.network.wires[wire].ends[1 - end].0;
                        self.referee.message(index, to, &bytes);
                        self.after(LATENCY, Event::Bytes { wire, end: 1 - end, bytes });
                    }
                }
                Output::Close { link } => {
                    self.members[index].dialing.remove(&link);
                    if let Some((wire, end)) = self.members[index].links.remove(&link) {
                        self.network.wires[wire].open = false;
                        self.after(LATENCY, Event::Closed { wire, end: 1 - end });
                    }
                }
                Output::Export(slots, target) => self.members[index].exports.push((*slots, target)),
                Output::Handover(_, news) => self.members[index].handover = Some(news),
                Output::Takeover(_, news) => self.members[index].takeover = Some(news),
                Output::Sync(orders) => self.obey(index, orders),
                Output::Users { .. }
                | Output::Settings { .. }
                | Output::Indexes { .. }
                | Output::Lockdown { .. } => {
                    unreachable!("no member has a ledger")
                }
                Output::SlotsMove(notice) => self.members[index].notices.push(notice),
                Output::Publish { shard, channel, message } => {
                    let text = |bytes| String::from_utf8(bytes).expect("tests publish text");
                    self.members[index].published.push((shard, text(channel), text(message)));
                }
                Output::Log { level, text } => {
                    self.referee.log(index, &text);
                    let at = self.now - START;
                    let _ = writeln!(self.members[index].log, "  {at:>7} {level:?} {text}");
                }
            }
        }
    }

    /// Does a member's part in replication: a primary that serves gets a write, and a replica copies.
    pub fn stream(&mut self, index: usize) {
        let now = self.clock(index);
        let map = self.node(index).routing_map();
        let serves = !map.mine.is_empty() && self.is_ok(index) && !self.members[index].data.is_paused;
        if serves && self.node(index).applied_routing_version() == map.version {
            let write = self.referee.next_write(index);
            self.members[index].data.writes.push(write);
        }
        let follows =
            self.members[index].data.follows.clone().filter(|_| !self.members[index].data.is_stopped);
        let source = follows.and_then(|(ip, port)| {
            let is_it = |member: &Member| {
                member.ip == ip
                    && member.settings.client_port == port
                    && member.cluster.as_ref().map(cluster::Cluster::my_id)
                        == self.members[index].data.follows_id
                    && !member.frozen
            };
            let source = self.members.iter().position(is_it)?;
            (!self.network.is_apart(index, source)).then_some(source)
        });
        let source = source.filter(|&source| self.may_copy(source, index));
        let mut is_empty = false;
        let is_linked = source.is_some_and(|source| {
            let [theirs, mine] = self
                .members
                .get_disjoint_mut([source, index])
                .expect("nobody follows itself")
                .map(|m| &mut m.data);
            // Writes are numbered. Two members with the same write at the same place have the same history up to there.
            let place = mine.writes.len().checked_sub(1);
            let continues = place.is_some_and(|last| theirs.writes.get(last) == mine.writes.last());
            let may_empty = mine.accepts_empty || mine.is_trusting;
            is_empty = theirs.writes.is_empty() && !mine.writes.is_empty() && !may_empty && !theirs.refuses;
            if is_empty || theirs.refuses {
                return false;
            }
            if !continues {
                mine.writes.clear();
            }
            if !mine.lags {
                mine.writes.extend_from_slice(&theirs.writes[mine.writes.len()..]);
            }
            mine.history = (theirs.history.0, None);
            mine.last_heard_ms = now;
            mine.accepts_empty = false;
            true
        });
        let is_linked = is_linked || self.members[index].data.stays_linked;
        self.members[index].data.is_linked = is_linked;
        let replication = self.members[index].data.replication();
        self.with_node(index, |cluster, now| {
            cluster.set_replication(now, replication);
            cluster.set_disk_blocked(replication.is_sick);
            if is_empty {
                cluster.handle_primary_is_empty(now, true);
            }
        });
        self.report_sync(index);
    }
}
