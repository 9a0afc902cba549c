//! One core's epoll instance, and the timer that ends its sleep at a deadline.
//!
//! The timeout of `epoll_wait` counts whole milliseconds, and the kernel would start and cancel a timer for each sleep. So
//! deadlines go to a timerfd, which is set only if the new deadline is earlier than the one that it has. A timer that
//! expires too early costs one turn in which nothing happens.
//!
//! The bell and the timer are watched edge-triggered, so that nobody has to read their counters.

use crate::data::bell::Bell;
use crate::data::ConnId;
use crate::sys;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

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
    fn to_u64(self) -> u64 {
        let (slot, generation) = match self {
            Token::Conn(conn) => (conn.slot, conn.generation),
            Token::Listener(number) => (LISTENER, number as u32),
            Token::Bell => (BELL, 0),
            Token::Timer => (TIMER, 0),
        };
        ConnId { slot, generation }.to_u64()
    }

    fn from_u64(number: u64) -> Token {
        match ConnId::from_u64(number) {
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
    fn bits(self) -> i32 {
        (if self.readable { libc::EPOLLIN } else { 0 }) | (if self.writable { libc::EPOLLOUT } else { 0 })
    }
}

pub(in crate::data) struct Poller {
    epoll: OwnedFd,
    timer: OwnedFd,
    /// When the timer expires, on the monotonic clock.
    timer_at_us: Option<u64>,
    /// The first `found` are those of the last wait.
    events: Vec<libc::epoll_event>,
    found: usize,
    /// A wait has found the bell's edge, and the loop has not asked yet.
    is_rung: bool,
}

impl Poller {
    pub(in crate::data) fn new(bell: &Bell) -> io::Result<Poller> {
        let (epoll, timer) = (sys::epoll()?, sys::timer()?);
        for (fd, token) in [(bell.fd(), Token::Bell), (timer.as_raw_fd(), Token::Timer)] {
            sys::epoll_control(
                &epoll,
                libc::EPOLL_CTL_ADD,
                fd,
                libc::EPOLLIN | libc::EPOLLET,
                token.to_u64(),
            )?;
        }
        let events = vec![libc::epoll_event { events: 0, u64: 0 }; MOST_EVENTS];
        Ok(Poller { epoll, timer, timer_at_us: None, events, found: 0, is_rung: false })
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
        let operation = match (watched.bits(), wanted.bits()) {
            (before, after) if before == after => return Ok(()),
            (0, _) => libc::EPOLL_CTL_ADD,
            (_, 0) => libc::EPOLL_CTL_DEL,
            _ => libc::EPOLL_CTL_MOD,
        };
        sys::epoll_control(&self.epoll, operation, socket.as_raw_fd(), wanted.bits(), token.to_u64())?;
        *watched = wanted;
        Ok(())
    }

    /// Finds what is ready, without sleeping. Returns the number of events.
    pub(in crate::data) fn look(&mut self) -> io::Result<usize> {
        self.wait(0)
    }

    /// Sleeps until something is ready, at most until a time of the monotonic clock.
    pub(in crate::data) fn sleep(&mut self, until_us: Option<u64>) -> io::Result<usize> {
        if let Some(at_us) = until_us.filter(|&at_us| self.timer_at_us.is_none_or(|set_us| at_us < set_us)) {
            sys::set_timer(&self.timer, at_us)?;
            self.timer_at_us = Some(at_us);
        }
        self.wait(if self.is_rung { 0 } else { -1 })
    }

    /// Replaces the events of the last wait. Sockets that are still ready come again, and the two edges are remembered.
    fn wait(&mut self, timeout_ms: i32) -> io::Result<usize> {
        self.found = match sys::epoll_wait(&self.epoll, &mut self.events, timeout_ms) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
            result => result?,
        };
        for event in &self.events[..self.found] {
            match Token::from_u64(event.u64) {
                Token::Bell => self.is_rung = true,
                Token::Timer => self.timer_at_us = None,
                Token::Conn(_) | Token::Listener(_) => {}
            }
        }
        Ok(self.found)
    }

    /// Forgets the events of the last wait.
    pub(in crate::data) fn forget(&mut self) {
        self.found = 0;
    }

    /// Returns the number of events of the last wait.
    pub(in crate::data) fn found(&self) -> usize {
        self.found
    }

    /// Returns an event of the last wait. A socket that has failed is ready for everything: the next call tells the error.
    pub(in crate::data) fn event(&self, index: usize) -> (Token, Interest) {
        let event = self.events[index];
        let has = |bit: i32| event.events as i32 & (bit | libc::EPOLLERR | libc::EPOLLHUP) != 0;
        (Token::from_u64(event.u64), Interest { readable: has(libc::EPOLLIN), writable: has(libc::EPOLLOUT) })
    }

    /// Returns whether the bell has rung since this was asked last.
    pub(in crate::data) fn take_rung(&mut self) -> bool {
        std::mem::take(&mut self.is_rung)
    }
}
