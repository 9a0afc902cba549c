//! Failovers with default settings: which writes they may lose, and how long they may take.
//!
//! ```text
//!     seed -> layout.rs -> site.rs: the nodes <--- writers.rs: tokens, and which of them were acknowledged
//!          -> faults.rs ----^  '--> who leads, and who has which tokens --> losses.rs, outages.rs
//!             or pairs.rs, operator.rs
//! ```
//!
//! The checks know the faults, the replies to the writers, the keys in each node's memory, and where a node sends its clients.
//! They use no offset, epoch or health that a node reports. With sync commit, they also know the record of the last leader.

mod faults;
mod layout;
mod losses;
mod operator;
mod outages;
mod pairs;
mod site;
mod writers;

use super::{RECOVERY_US, SECOND_US, Summary};
use crate::Failure;
use crate::world::catch_panic;
use layout::Layout;
use losses::Losses;
use operator::Operator;
use outages::Outages;
pub use pairs::Pairs;
use runtime::simulated::World;
use site::{Event, Site};
use writers::Writers;

/// How often the writers and the checks have a turn, microseconds.
const TICK_US: u64 = 50_000;
/// The rounds of faults in one run.
const ROUNDS: usize = 3;

/// Runs a cluster with default settings through random faults, and checks its lost writes and its time without service.
pub fn run_failovers(seed: u64) -> Result<Summary, Failure> {
    let world = World::new(seed);
    let layout = Layout::any(&world, seed);
    Run::new(world, layout).judge(seed, |run| (0..ROUNDS).try_for_each(|_| faults::play_round(run)))
}

/// Ends a third of the primaries among so many nodes at once, and checks the same as [`run_failovers`].
pub fn run_mass_failure(seed: u64, nodes: usize) -> Result<Summary, Failure> {
    Run::new(World::new(seed), Layout::large(seed, nodes)).judge(seed, faults::play_mass_failure)
}

/// A cluster with its writers and its checks.
struct Run {
    site: Site,
    writers: Writers,
    losses: Losses,
    outages: Outages,
    operator: Operator,
    next_tick_us: u64,
}

impl Run {
    fn new(world: World, layout: Layout) -> Run {
        let site = Site::new(world, layout);
        let (writers, losses, outages) = (Writers::new(&site), Losses::new(&site), Outages::new(&site));
        Run { site, writers, losses, outages, operator: Operator::default(), next_tick_us: 0 }
    }

    /// Starts the cluster, makes the faults, lets the cluster recover, and judges what it has lost.
    fn judge(
        mut self,
        seed: u64,
        play: impl FnOnce(&mut Run) -> Result<(), String>,
    ) -> Result<Summary, Failure> {
        let result = catch_panic(|| {
            self.site.start_all()?;
            if self.site.layout.is_founded() {
                self.recover()?;
            }
            play(&mut self)?;
            self.recover()?;
            let lost = self.losses.judge(&self.site, &self.writers)?;
            Ok(Summary {
                lost,
                acknowledged: self.writers.count(),
                longest_stall_us: self.outages.longest_us(),
                ..self.site.summary.clone()
            })
        });
        let story = self.site.finish();
        result.unwrap_or_else(Err).map_err(|what| Failure { seed, what: format!("{what}\n{story}") })
    }

    /// Waits until the cluster is calm: it has no fault, all shards serve, and all replicas are current.
    fn recover(&mut self) -> Result<(), String> {
        let end_us = self.site.now_us() + RECOVERY_US;
        self.pass_while(|run| !run.outages.is_calm(&run.site) && run.site.now_us() < end_us)?;
        match self.outages.is_calm(&self.site) {
            true => self.await_keys(),
            false => Err("the cluster does not recover".to_owned()),
        }
    }

    /// Waits until a look at the memory of each node finds its key.
    fn await_keys(&mut self) -> Result<(), String> {
        let end_us = self.site.now_us() + SECOND_US;
        self.pass_while(|run| run.site.has_key_between_cores() && run.site.now_us() < end_us)
    }

    fn pass_while(&mut self, goes_on: impl Fn(&Run) -> bool) -> Result<(), String> {
        while goes_on(self) {
            self.pass(TICK_US)?;
        }
        Ok(())
    }

    /// Runs the cluster for so many microseconds.
    fn pass(&mut self, us: u64) -> Result<(), String> {
        let Run { site, writers, losses, outages, operator, next_tick_us } = self;
        let end_us = site.now_us() + us;
        while site.now_us() < end_us {
            if site.now_us() >= *next_tick_us {
                *next_tick_us = site.now_us() + TICK_US;
                site.end_due_troubles()?;
                writers.write(site);
                losses.watch(site);
                outages.watch(site, writers)?;
            }
            match site.run_until(end_us.min(*next_tick_us))? {
                Some(Event::Reply { from }) => writers.read(site, from),
                Some(Event::Loaded) => {
                    losses.watch(site);
                    operator.watch(site);
                }
                Some(Event::Leads { host, is_promoted }) => {
                    operator.watch(site);
                    losses.begin_term(site, host, is_promoted);
                    outages.note_leader(site, host)?;
                }
                None => {}
            }
        }
        Ok(())
    }
}

/// Returns a time or a duration in the form of the log.
fn seconds(us: u64) -> String {
    format!("{:.3}", us as f64 / SECOND_US as f64)
}
