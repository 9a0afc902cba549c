//! The thread to which a core belongs. It has the core's application while it is awake, and leaves it in the core's baton
//! while it sleeps.

use super::App;
use cross_core::baton::Batons;
use runtime::clock::Now;
use runtime::control::Socket;
use runtime::data::{CloseReason, ConnId, CoreApp, Io, Peer, Sent, Turn};
use std::sync::Arc;

/// What the loop of a core calls.
pub struct Owner {
    /// `None` while the thread sleeps.
    app: Option<Box<App>>,
    core: usize,
    batons: Arc<Batons<App>>,
}

impl Owner {
    /// Makes the owner of an application.
    pub fn new(app: App) -> Owner {
        Owner { core: app.mesh.core(), batons: Arc::clone(&app.batons), app: Some(Box::new(app)) }
    }

    /// Shows the core, whether it sleeps or not.
    pub fn look_at<R>(&self, look: impl FnOnce(&node::Core) -> R) -> R {
        match &self.app {
            Some(app) => look(&app.core),
            None => self.batons.look_at(self.core, |app| look(&app.core)).expect("it is in its baton"),
        }
    }

    /// Ends it, and returns the application.
    pub fn into_app(self) -> App {
        *self.app.unwrap_or_else(|| self.batons.pick_up(self.core))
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
        self.app = self.app.take().and_then(|app| self.batons.put_down(self.core, app).err());
        self.app.is_none()
    }

    fn woke(&mut self) {
        if self.app.is_none() {
            self.app.insert(self.batons.pick_up(self.core)).core.end_helped_turn();
        }
    }
}
