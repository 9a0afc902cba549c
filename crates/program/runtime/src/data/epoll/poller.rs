//! One core's epoll instance, and the timer that ends its sleep at a deadline.
//!
//! The timeout of `epoll_wait` counts whole milliseconds, and the kernel would start and cancel a timer for each sleep. So
//! deadlines go to a timerfd, which is set only if the new deadline is earlier than the one that it has. A timer that
//! expires too early costs one turn in which nothing happens.
//!
//! The bell and the timer are watched edge-triggered, so that nobody has to read their counters.

use crate::data::ConnId;
use crate::data::bell::Bell;
use crate::timerfd;
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::io::Errno;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};

/// The most events of one turn. If more sockets are ready, epoll reports them in rotation.
const MOST_EVENTS: usize = 512;

/// What an event is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::data) enum Token {
    Conn(ConnId),
    Listener(usize),
    Bell,
    Timer,
}

/// The slots that stand for the other tokens. No connection has such a slot.
const LISTENER: u32 = u32::MAX;
const BELL: u32 = u32::MAX - 1;
const TIMER: u32 = u32::MAX - 2;

impl Token {
    fn to_data(self) -> EventData {
        let (slot, generation) = match self {
            Token::Conn(conn) => (conn.slot, conn.generation),
            Token::Listener(number) => (LISTENER, number as u32),
            Token::Bell => (BELL, 0),
            Token::Timer => (TIMER, 0),
        };
        EventData::new_u64(ConnId { slot, generation }.to_u64())
    }

    fn from_data(data: EventData) -> Token {
        match ConnId::from_u64(data.u64()) {
            ConnId { slot: LISTENER, generation } => Token::Listener(generation as usize),
            ConnId { slot: BELL, .. } => Token::Bell,
            ConnId { slot: TIMER, .. } => Token::Timer,
            conn => Token::Conn(conn),
        }
    }
}

/// What a socket is watched for, or what it is ready for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::data) struct Interest {
    pub(in crate::data) readable: bool,
    pub(in crate::data) writable: bool,
}

impl Interest {
    fn flags(self) -> EventFlags {
        let mut flags = EventFlags::empty();
        flags.set(EventFlags::IN, self.readable);
        flags.set(EventFlags::OUT, self.writable);
        flags
    }
}

pub(in crate::data) struct Poller {
    epoll: OwnedFd,
    timer: OwnedFd,
    /// When the timer expires, on the monotonic clock.
    timer_at_us: Option<u64>,
    /// The events of the last wait.
    events: Vec<(Token, Interest)>,
    /// A wait has found the bell's edge, and the loop has not asked yet.
    is_rung: bool,
}

impl Poller {
    pub(in crate::data) fn new(bell: &Bell) -> io::Result<Poller> {
        let (epoll, timer) = (epoll::create(CreateFlags::CLOEXEC)?, timerfd::new()?);
        for (fd, token) in [(bell.fd(), Token::Bell), (timer.as_fd(), Token::Timer)] {
            epoll::add(&epoll, fd, token.to_data(), EventFlags::IN | EventFlags::ET)?;
        }
        let events = Vec::with_capacity(MOST_EVENTS);
        Ok(Poller { epoll, timer, timer_at_us: None, events, is_rung: false })
    }

    pub(in crate::data) fn fd(&self) -> RawFd {
        self.epoll.as_raw_fd()
    }

    /// Changes what a socket is `watched` for, with no system call if that is what is `wanted`. Fails if the kernel lacks
    /// memory, or if the user has more watches than `fs.epoll.max_user_watches` allows.
    pub(in crate::data) fn watch(
        &self,
        socket: &OwnedFd,
        token: Token,
        watched: &mut Interest,
        wanted: Interest,
    ) -> io::Result<()> {
        match (watched.flags(), wanted.flags()) {
            (before, after) if before == after => {}
            (before, after) if before.is_empty() => epoll::add(&self.epoll, socket, token.to_data(), after)?,
            (_, after) if after.is_empty() => epoll::delete(&self.epoll, socket)?,
            (_, after) => epoll::modify(&self.epoll, socket, token.to_data(), after)?,
        }
        *watched = wanted;
        Ok(())
    }

    /// Finds what is ready, without sleeping. Returns the number of events.
    pub(in crate::data) fn look(&mut self) -> io::Result<usize> {
        self.wait(false)
    }

    /// Sleeps until something is ready, at most until a time of the monotonic clock.
    pub(in crate::data) fn sleep(&mut self, until_us: Option<u64>) -> io::Result<usize> {
        if let Some(at_us) = until_us.filter(|&at_us| self.timer_at_us.is_none_or(|set_us| at_us < set_us)) {
            timerfd::set(&self.timer, at_us)?;
            self.timer_at_us = Some(at_us);
        }
        self.wait(!self.is_rung)
    }

    /// Replaces the events of the last wait. Sockets that are still ready come again, and the two edges are remembered.
    fn wait(&mut self, may_sleep: bool) -> io::Result<usize> {
        let timeout = (!may_sleep).then(Timespec::default);
        let mut room = [MaybeUninit::uninit(); MOST_EVENTS];
        self.events.clear();
        let found = match epoll::wait(&self.epoll, &mut room, timeout.as_ref()) {
            Err(Errno::INTR) => return Ok(0),
            result => result?.0,
        };
        for &mut Event { flags, data } in found {
            let has = |flag| flags.intersects(flag | EventFlags::ERR | EventFlags::HUP);
            let token = Token::from_data(data);
            self.events
                .push((token, Interest { readable: has(EventFlags::IN), writable: has(EventFlags::OUT) }));
            match token {
                Token::Bell => self.is_rung = true,
                Token::Timer => self.timer_at_us = None,
                Token::Conn(_) | Token::Listener(_) => {}
            }
        }
        Ok(self.events.len())
    }

    /// Forgets the events of the last wait.
    pub(in crate::data) fn forget(&mut self) {
        self.events.clear();
    }

    /// Returns the number of events of the last wait.
    pub(in crate::data) fn found(&self) -> usize {
        self.events.len()
    }

    /// Returns an event of the last wait. A socket that has failed is ready for everything: the next call tells the error.
    pub(in crate::data) fn event(&self, index: usize) -> (Token, Interest) {
        self.events[index]
    }

    /// Returns whether the bell has rung since this was asked last.
    pub(in crate::data) fn take_rung(&mut self) -> bool {
        std::mem::take(&mut self.is_rung)
    }
}
