//! The clients that wait for one key, oldest first. Most keys have one, which needs no allocation.

use super::{Ticket, WaitId};
use std::collections::{BTreeMap, HashMap};

/// Tickets with their places.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The ticket that has begun the queue, until it leaves.
    first: Option<(u64, Ticket)>,
    later: Option<Box<Later>>,
}

#[derive(Debug, Default)]
struct Later {
    tickets: BTreeMap<u64, Ticket>,
    places: HashMap<WaitId, u64>,
    /// How many of them want to know when the key is gone.
    on_deletion: usize,
}

impl Queue {
    /// Adds a ticket at a place behind all others. Returns false, and adds nothing, if its wait has a place.
    pub fn add(&mut self, place: u64, ticket: Ticket) -> bool {
        match (&self.first, &self.later) {
            (Some((_, first)), _) if first.wait == ticket.wait => return false,
            (_, Some(later)) if later.places.contains_key(&ticket.wait) => return false,
            (None, None) => self.first = Some((place, ticket)),
            _ => {
                let later = self.later.get_or_insert_default();
                later.places.insert(ticket.wait, place);
                later.on_deletion += usize::from(ticket.on_deletion);
                later.tickets.insert(place, ticket);
            }
        }
        true
    }

    /// Removes the ticket of a wait, if it has one.
    pub fn remove(&mut self, wait: WaitId) {
        self.first.take_if(|(_, first)| first.wait == wait);
        let Some(later) = &mut self.later else { return };
        if let Some(place) = later.places.remove(&wait) {
            let ticket = later.tickets.remove(&place).expect("both know it");
            later.on_deletion -= usize::from(ticket.on_deletion);
        }
    }

    /// Returns the first ticket at or behind a place, with its own place.
    pub fn first_from(&self, from: u64) -> Option<(u64, &Ticket)> {
        match &self.first {
            Some((place, ticket)) if *place >= from => Some((*place, ticket)),
            _ => self.later.as_ref()?.tickets.range(from..).next().map(|(place, ticket)| (*place, ticket)),
        }
    }

    /// Returns whether a client wants to know when the key is gone.
    pub fn wants_deletion(&self) -> bool {
        self.first.as_ref().is_some_and(|(_, first)| first.on_deletion)
            || self.later.as_ref().is_some_and(|later| later.on_deletion > 0)
    }
}
