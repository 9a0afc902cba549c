//! The thread to which a core belongs. On a replica, it leaves the core's application with the hub while it sleeps.
//!
//! The hub reads the primary's stream. If it woke a core for each write, and the core woke the hub with the result, a lightly
//! loaded replica would sleep three times for a write. So the hub runs short errands by itself. It never waits for an
//! application, and a core that wakes waits for one such errand at most.

use super::App;
use cross_core::sleep::Line;
use node::Errand;
use runtime::clock::Now;
use runtime::control::Socket;
use runtime::data::{CloseReason, ConnId, CoreApp, Io, Peer, Sent, Turn};
use std::sync::{Arc, Mutex, MutexGuard};

type Sleeper = Option<Box<App>>;

const IS_ASLEEP: &str = "an application is with its owner or among the sleepers";

/// The applications of a replica's sleeping cores.
#[derive(Clone)]
pub struct Sleepers(Arc<[Line<Mutex<Sleeper>>]>);

impl Sleepers {
    /// Makes an empty place for each core.
    pub fn new(cores: usize) -> Sleepers {
        Sleepers((0..cores).map(|_| Line::default()).collect())
    }

    /// Runs an errand if it is short and its core sleeps, and gives it back otherwise. Returns whether the caller has to wake the core.
    pub fn run(&self, core: u8, errand: Box<Errand>) -> Result<bool, Box<Errand>> {
        match self.0[usize::from(core)].0.try_lock().as_deref_mut() {
            Ok(Some(app)) => app.run_short_errand(errand),
            _ => Err(errand),
        }
    }

    fn lock(&self, core: usize) -> MutexGuard<'_, Sleeper> {
        self.0[core].0.lock().expect("a panic of the hub ends the process")
    }
}

/// What the loop of a core calls.
pub struct Owner {
    /// `None` while the thread of a replica sleeps.
    app: Option<Box<App>>,
    core: usize,
    sleepers: Sleepers,
}

impl Owner {
    /// Makes the owner of an application.
    pub fn new(app: App, sleepers: Sleepers) -> Owner {
        Owner { core: app.mesh.core(), sleepers, app: Some(Box::new(app)) }
    }

    /// Shows the core, whether it sleeps or not.
    pub fn look_at<R>(&self, look: impl FnOnce(&node::Core) -> R) -> R {
        match &self.app {
            Some(app) => look(&app.core),
            None => look(&self.sleepers.lock(self.core).as_ref().expect(IS_ASLEEP).core),
        }
    }

    /// Ends the owner, and returns the application.
    pub fn into_app(self) -> App {
        *self.app.or_else(|| self.sleepers.lock(self.core).take()).expect(IS_ASLEEP)
    }

    #[inline(always)]
    fn app(&mut self) -> &mut App {
        self.app.as_mut().expect("the loop calls nothing between `may_sleep` and `woke`")
    }
}

impl CoreApp for Owner {
    fn on_accept(&mut self, io: &mut dyn Io, conn: ConnId, peer: Peer) {
        self.app().on_accept(io, conn, peer);
    }

    fn on_data(&mut self, io: &mut dyn Io, conn: ConnId, bytes: &[u8]) {
        self.app().on_data(io, conn, bytes);
    }

    fn on_direct(&mut self, io: &mut dyn Io, conn: ConnId, buffer: Vec<u8>) {
        self.app().on_direct(io, conn, buffer);
    }

    fn on_sent(&mut self, io: &mut dyn Io, conn: ConnId, result: Result<Sent, i32>) {
        self.app().on_sent(io, conn, result);
    }

    fn on_closed(&mut self, io: &mut dyn Io, conn: ConnId, reason: CloseReason) {
        self.app().on_closed(io, conn, reason);
    }

    fn on_handed_over(&mut self, io: &mut dyn Io, conn: ConnId, socket: Socket, received: Vec<u8>) {
        self.app().on_handed_over(io, conn, socket, received);
    }

    fn on_wake(&mut self, io: &mut dyn Io) {
        self.app().on_wake(io);
    }

    fn on_timer(&mut self, io: &mut dyn Io, now: Now) {
        self.app().on_timer(io, now);
    }

    fn end_of_turn(&mut self, io: &mut dyn Io) -> Turn {
        self.app().end_of_turn(io)
    }

    fn may_sleep(&mut self) -> bool {
        let sleeps = self.app().mesh.may_sleep();
        if sleeps && self.app().core.is_replica() {
            *self.sleepers.lock(self.core) = self.app.take();
        }
        sleeps
    }

    fn woke(&mut self) {
        if self.app.is_none() {
            self.app = self.sleepers.lock(self.core).take();
        }
        self.app().mesh.woke();
    }
}
