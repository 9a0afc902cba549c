//! Sends the hub's messages to the cores in their order. The hub's tasks never wait for room in a mailbox.

use super::signal::Signal;
use crate::core::Sleepers;
use crate::messages::{Inbound, leave_figures};
use node::{ConnId, Errand, FromControl};
use resp::Reply;
use runtime::control::Ctx;
use runtime::mailbox::{Refused, Sender};
use state::error::CommandError;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

/// A client: its core, and its connection there.
pub type Client = (u8, ConnId);

/// A client and the reply that it gets.
#[derive(Debug)]
pub struct Answer {
    pub client: Client,
    pub reply: Reply,
}

impl Answer {
    /// Returns the answer with an error in place of its reply.
    pub fn with_error(self, error: &CommandError) -> Answer {
        let mut reply = Reply::new(self.reply.protocol());
        error.write(&mut reply);
        Answer { reply, ..self }
    }
}

/// A queue of messages for each core. The queues need no bound of their own, because each message answers something
/// that is bounded: parts of a snapshot that were sent, windows of a stream, one command of each client.
pub struct Outbox {
    lanes: Vec<Rc<Lane>>,
    sleepers: Sleepers,
}

struct Lane {
    mailbox: Sender<Inbound>,
    queue: RefCell<VecDeque<Inbound>>,
    /// Whether a message is in the queue, or waits for room in the mailbox.
    is_delivering: Cell<bool>,
    filled: Signal,
}

impl Lane {
    fn queue(&self, message: Inbound) {
        self.queue.borrow_mut().push_back(message);
        self.is_delivering.set(true);
        self.filled.notify();
    }
}

impl Outbox {
    /// Starts a task for each core, which waits for room in the core's mailbox.
    pub fn new(cx: &Ctx, cores: Vec<Sender<Inbound>>, sleepers: Sleepers) -> Outbox {
        let lane = |core| {
            let lane = Rc::new(Lane {
                mailbox: core,
                queue: RefCell::default(),
                is_delivering: Cell::new(false),
                filled: Signal::default(),
            });
            cx.spawn_kept(deliver(Rc::clone(&lane)));
            lane
        };
        Outbox { lanes: cores.into_iter().map(lane).collect(), sleepers }
    }

    /// Returns how many cores there are.
    pub fn cores(&self) -> u8 {
        self.lanes.len() as u8
    }

    /// Queues a message for one core.
    pub fn send(&self, core: u8, message: FromControl) {
        self.lanes[usize::from(core)].queue(Inbound::Node(message));
    }

    /// Sends a core an errand at once, unless earlier messages wait. So the core runs it while the caller prepares the next one.
    pub fn send_errand(&self, core: u8, errand: Box<Errand>) {
        let (lane, message) = (&self.lanes[usize::from(core)], Inbound::Node(FromControl::Run(errand)));
        if lane.is_delivering.get() {
            lane.queue(message);
        } else if let Err(Refused::Full(message)) = lane.mailbox.try_push(message) {
            lane.queue(message);
        }
    }

    /// Does the same as [`Outbox::send_errand`]. If the core sleeps and the errand is short, this thread runs it.
    pub fn run(&self, core: u8, errand: Box<Errand>) {
        let is_first = !self.lanes[usize::from(core)].is_delivering.get();
        match if is_first { self.sleepers.run(core, errand) } else { Err(errand) } {
            // A core whose mailbox is full wakes anyway.
            Ok(true) => drop(self.lanes[usize::from(core)].mailbox.try_push(Inbound::Wake)),
            Ok(false) => {}
            Err(errand) => self.send_errand(core, errand),
        }
    }

    /// Leaves a periodic message with a core that dozes. The core is woken only if earlier messages wait for it.
    pub fn leave_figures(&self, core: u8, figures: FromControl) {
        let lane = &self.lanes[usize::from(core)];
        match lane.is_delivering.get() {
            true => self.send(core, figures),
            false => leave_figures(&lane.mailbox, figures),
        }
    }

    /// Sends a client its reply, by its core.
    pub fn answer(&self, Answer { client: (core, conn), reply }: Answer) {
        self.send(core, FromControl::Reply(conn, reply));
    }

    /// Queues a message for each core.
    pub fn send_all(&self, mut message: impl FnMut() -> FromControl) {
        (0..self.cores()).for_each(|core| self.send(core, message()));
    }
}

async fn deliver(lane: Rc<Lane>) {
    loop {
        let next = lane.queue.borrow_mut().pop_front();
        lane.is_delivering.set(next.is_some());
        match next {
            Some(message) => {
                if lane.mailbox.push(message).await.is_err() {
                    return;
                }
            }
            None => lane.filled.changed().await,
        }
    }
}
