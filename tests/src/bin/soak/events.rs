//! The events, and the order in which they happen.
//!
//! They are drawn like cards from a shuffled deck, so each happens once before any happens again. An event returns when
//! it is over, and has checked its own result.

mod backup;
mod jobs;
mod keys;
mod messages;
mod roles;
mod settings;
mod stalls;

use std::thread;
use std::time::Instant;

use ringslot_tests::random::Random;

use crate::checks;
use crate::options::{CLUSTERS, EVERYWHERE, SEVERAL_SHARDS, Setting};
use crate::soak::{Outcome, Soak};
use Company::{Alone, Shared};

pub const EVENTS: &[Event] = &[
    event("snapshot", EVERYWHERE, Shared, jobs::snapshot),
    event("rewrite", EVERYWHERE, Shared, jobs::rewrite),
    event("full-sync", EVERYWHERE, Shared, jobs::full_sync),
    event("backup", EVERYWHERE, Shared, backup::back_up_and_restore),
    event("move", SEVERAL_SHARDS, Shared, jobs::move_slots),
    event("settings", CLUSTERS, Shared, settings::change),
    event("messages", CLUSTERS, Shared, messages::burst),
    event("expiry", EVERYWHERE, Shared, keys::expiry),
    event("eviction", EVERYWHERE, Alone, keys::eviction),
    event("failover", EVERYWHERE, Alone, roles::failover),
    event("restart-primary", EVERYWHERE, Alone, roles::restart_primary),
    event("restart-replica", EVERYWHERE, Alone, roles::restart_replica),
    event("crash-primary", EVERYWHERE, Alone, roles::crash_primary),
    event("crash-replica", EVERYWHERE, Alone, roles::crash_replica),
    event("replace-primary", EVERYWHERE, Alone, roles::replace_primary),
    event("full-disk", CLUSTERS, Alone, roles::fill_disk),
    event("stall-primary-disk", EVERYWHERE, Alone, stalls::primary_disk),
    event("stall-replica-disk", EVERYWHERE, Alone, stalls::replica_disk),
    event("stall-replica", EVERYWHERE, Alone, stalls::replica),
    event("stall-subscribers", EVERYWHERE, Alone, stalls::subscribers),
    event("stall-core", EVERYWHERE, Alone, stalls::core),
];

/// Whether another event may happen at the same time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Company {
    Alone,
    /// The event changes no role, and ends no node.
    Shared,
}

type Happening = fn(&Soak, &mut Random) -> Outcome;

pub struct Event {
    pub name: &'static str,
    settings: &'static [Setting],
    company: Company,
    happen: Happening,
}

const fn event(
    name: &'static str,
    settings: &'static [Setting],
    company: Company,
    happen: Happening,
) -> Event {
    Event { name, settings, company, happen }
}

pub struct Deck {
    all: Vec<&'static Event>,
    left: Vec<&'static Event>,
    random: Random,
}

impl Deck {
    pub fn new(soak: &Soak) -> Deck {
        let wanted = &soak.options.events;
        let is_wanted = |event: &&Event| wanted.is_empty() || wanted.iter().any(|name| name == event.name);
        let all = EVENTS.iter().filter(|event| event.settings.contains(&soak.setting)).filter(is_wanted);
        // Settings that run side by side begin with different events.
        let random = Random::new(soak.options.seed ^ (soak.setting as u64) << 32);
        Deck { all: all.collect(), left: Vec::new(), random }
    }

    /// Has the next event happen, or the next two together, and waits for their end.
    pub fn play(&mut self, soak: &Soak) -> Outcome {
        if self.left.is_empty() {
            self.left = self.all.clone();
        }
        let first = self.draw(|_| true).ok_or("none of these events happens in this setting")?;
        let is_pair = first.company == Shared && self.random.one_in(2);
        let second = self.draw(|event| is_pair && event.company == Shared);
        thread::scope(|scope| {
            for event in [first].into_iter().chain(second) {
                let mut random = Random::new(self.random.next_u64());
                scope.spawn(move || {
                    soak.attempt(&format!("the event {}", event.name), || {
                        let start = Instant::now();
                        soak.say(event.name);
                        let outcome = (event.happen)(soak, &mut random);
                        // A broken promise is often the reason for another failure.
                        checks::peaks(soak).and(outcome)?;
                        soak.say(&format!("{} took {:.1?}", event.name, start.elapsed()));
                        soak.count_event(event.name);
                        Ok(())
                    })
                });
            }
        });
        soak.failure().map_or(Ok(()), Err)
    }

    fn draw(&mut self, fits: impl Fn(&Event) -> bool) -> Option<&'static Event> {
        let fitting: Vec<usize> = (0..self.left.len()).filter(|&index| fits(self.left[index])).collect();
        (!fitting.is_empty()).then(|| self.left.remove(*self.random.pick(&fitting)))
    }
}

/// Returns one of the shards.
fn any_shard<'a>(soak: &'a Soak, random: &mut Random) -> Outcome<crate::fleet::Shard<'a>> {
    let mut shards = soak.await_that("the search for the shards", || soak.fleet.shards())?;
    Ok(shards.swap_remove(random.below(shards.len())))
}
