//! The listening sockets of a core with epoll.
//!
//! A listener is watched only while the core takes connections from it: not during a pause, not while the table of
//! connections is full, and not for a moment after a failure. Clients wait in the kernel's backlog meanwhile.

use super::poller::{Interest, Poller, Token};
use crate::data::listen::{self, ACCEPT_PAUSE_US};
use crate::data::{Listener, ListenerChange};
use crate::sockets;
use std::io::ErrorKind;
use std::os::fd::OwnedFd;

pub(super) struct Listeners {
    /// The index is the listener's number. The place of a closed listener is used again.
    places: Vec<Option<Place>>,
    max_connections: usize,
    /// The application takes no new connections for now.
    is_paused: bool,
    /// No listener is tried before this time, after a failure.
    retry_at_us: Option<u64>,
}

struct Place {
    listener: Listener,
    watched: Interest,
}

impl Listeners {
    pub(super) fn new(listeners: Vec<Listener>, max_connections: usize) -> Listeners {
        let mut all = Listeners { places: Vec::new(), max_connections, is_paused: false, retry_at_us: None };
        listeners.into_iter().for_each(|listener| all.add(listener));
        all
    }

    /// Returns when [`Listeners::watch`] has to be called although nothing happens.
    pub(super) fn retry_at_us(&self) -> Option<u64> {
        self.retry_at_us
    }

    pub(super) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    pub(super) fn change(&mut self, change: ListenerChange, poller: &Poller) {
        for (number, place) in self.places.iter_mut().enumerate() {
            let is_closed = |place: &mut Place| !place.listener.unix && !change.keeps(&place.listener.fd);
            if let Some(Place { listener, mut watched }) = place.take_if(is_closed) {
                // Both fail only for a socket that is not watched, or does not listen.
                let _ =
                    poller.watch(&listener.fd, Token::Listener(number), &mut watched, Interest::default());
                let _ = sockets::stop_listening(&listener.fd);
            }
        }
        change.opened.into_iter().for_each(|listener| self.add(listener));
    }

    pub(super) fn steer(&self, cores: u32) {
        self.places.iter().flatten().for_each(|place| listen::steer(&place.listener.fd, cores));
    }

    /// Has epoll watch the listeners or not, for a core with so many `open` connections.
    pub(super) fn watch(&mut self, poller: &Poller, open: usize, now_us: u64) {
        self.retry_at_us.take_if(|at_us| *at_us <= now_us);
        let wanted = Interest { readable: self.accepts(open), writable: false };
        for (number, place) in self.places.iter_mut().enumerate() {
            let Some(Place { listener, watched }) = place else { continue };
            if poller.watch(&listener.fd, Token::Listener(number), watched, wanted).is_err() {
                self.retry_at_us = Some(now_us + ACCEPT_PAUSE_US);
            }
        }
    }

    /// Returns a new connection of a listener, and whether it came by a unix socket. `None` if no connection waits, or if
    /// the core takes none now.
    pub(super) fn accept(&mut self, number: usize, open: usize, now_us: u64) -> Option<(OwnedFd, bool)> {
        let listener = &self.places[number].as_ref().filter(|_| self.accepts(open))?.listener;
        match sockets::accept(&listener.fd) {
            Ok(fd) => return Some((fd, listener.unix)),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::ConnectionAborted) => {}
            // Descriptors or memory have run out. The listener stays readable, so the core would never sleep.
            Err(_) => self.retry_at_us = Some(now_us + ACCEPT_PAUSE_US),
        }
        None
    }

    fn accepts(&self, open: usize) -> bool {
        !self.is_paused && open < self.max_connections && self.retry_at_us.is_none()
    }

    fn add(&mut self, listener: Listener) {
        rustix::io::ioctl_fionbio(&listener.fd, true)
            .expect("this fails only for a descriptor that is not open");
        let place = Some(Place { listener, watched: Interest::default() });
        match self.places.iter_mut().find(|place| place.is_none()) {
            Some(free) => *free = place,
            None => self.places.push(place),
        }
    }
}
