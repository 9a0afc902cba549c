//! The pushes that one core has not delivered or sent (rule R14).
//!
//! ```text
//!     a push --only clients of this core get it--> here --------------------> connection --> its turn to be sent
//!            --others, too--> waiting --end of the turn--> a post: an entry --^
//! ```
//!
//! Not here: giving them to connections (`pushes/deliver.rs`). Pure: no time, no messages.

pub(crate) mod deliver;
pub(crate) mod hearing;
pub(crate) mod publishers;

use crate::connection::Connection;
use crate::ids::ConnId;
use crate::order::share::{Posted, Share, Task};
use cross_core::order::{Order, Stamp};
use state::flow::budget::{Budget, Claim, SMALL, Use};
use state::pushes::subscribers::{Published, Push};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// Connections to which pushes are sent in one turn. The others have theirs in the next turns, and then together with what has
/// come meanwhile. Each send takes the kernel some microseconds, and nobody else should wait for thousands of them.
const SENT_A_TURN: usize = 64;

/// The pushes of a core.
#[derive(Default)]
pub struct Pushes {
    /// Connections that have got pushes, in this order.
    sending: VecDeque<ConnId>,
    /// To how many of them something may be sent in this turn.
    left: usize,
    /// Whether connections have got pushes in this turn.
    has_delivered: bool,
    /// Pushes that this core alone delivers, until somebody may notice, or the end of the turn.
    here: Vec<Arc<Push>>,
    /// Pushes that other cores have to deliver, too, until the end of the turn.
    waiting: Vec<Arc<Push>>,
    /// The bytes of these, and their claim if they are many.
    waiting_bytes: usize,
    waiting_claim: Claim,
    /// The ids of the clients whose commands have caused invalidations among these; 0 stands for commands of shares.
    invalidators: BTreeSet<u64>,
    /// Messages for the other nodes of the cluster, until the end of the turn.
    published: Vec<Published>,
    /// Pushes for connections of which a command is running.
    for_running: Vec<(ConnId, Arc<Push>)>,
    posts: u64,
}

impl Pushes {
    /// Whether none waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.sending.is_empty()
    }

    /// Returns how many posts were taken.
    pub fn posts(&self) -> u64 {
        self.posts
    }

    /// Returns what [`Pushes::posts`] is when the pushes that wait have been posted.
    pub fn posts_with_waiting(&self) -> u64 {
        self.posts + u64::from(!self.waiting.is_empty())
    }

    /// Begins a turn.
    pub fn begin_turn(&mut self) {
        (self.left, self.has_delivered) = (SENT_A_TURN, false);
    }

    /// Notes that connections of this core get pushes.
    pub fn note_delivery(&mut self) {
        self.has_delivered = true;
    }

    /// Returns whether connections of this core have got pushes in this turn.
    pub fn has_delivered(&self) -> bool {
        self.has_delivered
    }

    /// Adds a push that a command of the client with the id `by` has made on the core with this number.
    pub fn add(&mut self, core: u8, by: u64, push: Arc<Push>, budget: &Arc<Budget>) {
        let (here, cores) = (1 << core, push.to.cores());
        let is_at_once = push.is_invalidation() || cores == here && self.waiting.is_empty();
        if is_at_once && cores & here != 0 {
            self.here.push(Arc::clone(&push));
        }
        if !is_at_once || cores != here {
            self.invalidators.extend(push.is_invalidation().then_some(by));
            self.waiting_bytes += push.memory();
            if self.waiting_bytes > self.waiting_claim.bytes() + SMALL {
                self.waiting_claim.hold(budget, Use::Posted, self.waiting_bytes);
            }
            self.waiting.push(push);
        }
    }

    /// Whether other cores have yet to be told that the client with this id has changed a key which a cache has.
    #[inline]
    pub fn has_invalidation_by(&self, client: u64) -> bool {
        self.invalidators.contains(&client)
    }

    /// Notes that a client's shares have been answered: the invalidations of shares that wait here may be its own.
    #[inline]
    pub fn note_answered(&mut self, client: u64) {
        if self.has_invalidation_by(0) {
            self.invalidators.insert(client);
        }
    }

    /// Adds messages for the other nodes of the cluster.
    pub fn add_published(&mut self, published: Vec<Published>) {
        self.published.extend(published);
    }

    /// Takes the messages for the other nodes, if there are any.
    #[inline]
    pub fn take_published(&mut self) -> Option<Vec<Published>> {
        (!self.published.is_empty()).then(|| std::mem::take(&mut self.published))
    }

    /// Takes the pushes that this core alone delivers, if there are any.
    #[inline]
    pub fn take_here(&mut self) -> Option<Vec<Arc<Push>>> {
        (!self.here.is_empty()).then(|| std::mem::take(&mut self.here))
    }

    /// Gives the list of [`Pushes::take_here`] back, for its memory.
    pub fn reuse(&mut self, mut delivered: Vec<Arc<Push>>) {
        delivered.clear();
        self.here = delivered;
    }

    /// Takes the pushes that other cores have to deliver, too, unless one of these is among the `crowded`.
    pub fn take_post(&mut self, from: u8, crowded: u64) -> Option<Post> {
        let cores = self.waiting.iter().fold(0, |cores, push| cores | push.to.cores());
        if self.waiting.is_empty() || cores & crowded != 0 {
            return None;
        }
        self.invalidators.clear();
        self.posts += 1;
        // This core has a part in any case: it has drawn the number.
        let cores = cores | 1 << from;
        self.waiting_bytes = 0;
        let pushes = Arc::new((std::mem::take(&mut self.waiting), std::mem::take(&mut self.waiting_claim)));
        Some(Post { from, stamp: Arc::default(), cores, pushes })
    }

    /// Keeps pushes for a connection that is not in its place: a command of it is running, or it has ended.
    pub fn keep_for_running(&mut self, conn: ConnId, pushes: &[Arc<Push>]) {
        self.for_running.extend(pushes.iter().map(|push| (conn, Arc::clone(push))));
    }

    /// Whether pushes are kept for any such connection.
    #[inline]
    pub fn has_any_for_running(&self) -> bool {
        !self.for_running.is_empty()
    }

    /// Takes the pushes that were kept for a connection.
    pub fn take_for_running(&mut self, id: ConnId) -> impl Iterator<Item = Arc<Push>> + '_ {
        self.for_running.extract_if(.., move |(conn, _)| *conn == id).map(|(_, push)| push)
    }

    /// Takes the pushes that no connection has come for.
    pub fn take_for_ended(&mut self) -> impl Iterator<Item = Arc<Push>> + use<> {
        std::mem::take(&mut self.for_running).into_iter().map(|(_, push)| push)
    }

    /// Lets a connection wait for its turn to be sent what it has, unless it is about to be sent something.
    #[inline]
    pub fn note(&mut self, connection: &mut Connection) {
        let waits = !connection.out.is_empty() || !connection.unsent.is_empty() && connection.is_idle();
        if waits && connection.in_flight == 0 && !connection.has_replies && !connection.is_pushed {
            connection.is_pushed = true;
            self.sending.push_back(connection.id);
        }
    }

    /// Returns the next connection whose turn it is, unless this turn has had all its sends.
    pub fn next_to_send(&mut self) -> Option<ConnId> {
        self.sending.pop_front_if(|_| self.left > 0)
    }

    /// Counts a send of this turn.
    pub fn count_sent(&mut self) {
        self.left -= 1;
    }
}

/// The pushes of one turn, as an entry of the order.
pub struct Post {
    from: u8,
    stamp: Arc<Stamp>,
    cores: u64,
    pushes: Posted,
}

impl Post {
    /// Returns the shares of the cores that deliver some of the pushes. All of them must be published before
    /// [`Post::enter`] is called.
    pub fn shares(&self) -> impl Iterator<Item = (u8, Share)> + '_ {
        (0..64).filter(|core| self.cores & 1 << core != 0).map(|core| {
            (
                core,
                Share {
                    stamp: Arc::clone(&self.stamp),
                    task: Task::Push(self.from, Arc::clone(&self.pushes)),
                },
            )
        })
    }

    /// Gives the entry its place. It has a number of its own, since entries without one may share a place. `give_up` gets
    /// each number that was drawn in vain.
    pub fn enter(self, order: &Order, give_up: impl FnMut(u64)) {
        self.stamp.enter(order, true, give_up);
    }
}
