//! Carries out a plan, one migration at a time.
//!
//! ```text
//!     ask all primaries --> the first slots of the plan that their target lacks --> MIGRATESLOTS --> wait for the job
//!            ^---------------------------------- at once, or after a pause if something has failed ---------'
//! ```
//!
//! 1. What has moved is read from the primaries before each step. So it does no harm to try again after a lost reply.
//! 2. A shard is known by its members. Whichever of them is a primary stands for it.
//! 3. The run ends at once if trying again cannot help, if a job was cancelled, or if somebody else moves slots of the plan.

use super::sizes::{Sizes, lack_of_room};
use super::{jobs, survey};
use crate::client::{Address, Client, Login};
use crate::members::Primary;
use crate::progress::Progress;
use crate::terminal::{printable_message, warn};
use cluster::balance::{Transfer, step};
use indicatif::ProgressBar;
use resp::Response;
use slot::SlotSet;
use std::collections::BTreeSet;
use std::error::Error;
use std::time::{Duration, Instant};

/// For how long the run tries again without a step that succeeds. A failover takes much less.
const PATIENCE: Duration = Duration::from_secs(120);
/// The first pause after a failure, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));
/// Words in the errors of nodes after which another try would fail, too.
const HOPELESS: [&str; 5] = ["NOPERM", "NOAUTH", "WRONGPASS", "OOM", "unknown subcommand"];

/// A run.
pub struct Mover<'a> {
    login: &'a Login,
    sizes: &'a Sizes,
    /// The shards, in the order of the plan.
    shards: Vec<Shard>,
    /// The addresses of all nodes that have been seen.
    seeds: BTreeSet<Address>,
}

struct Shard {
    members: BTreeSet<String>,
    /// The slots that the shard had when it was last seen.
    slots: SlotSet,
}

/// Why a step has not succeeded.
enum Setback {
    /// Another try may help.
    Passing(String),
    Final(String),
}

impl From<Box<dyn Error>> for Setback {
    fn from(error: Box<dyn Error>) -> Setback {
        Setback::of(error.to_string())
    }
}

impl Setback {
    fn of(why: String) -> Setback {
        match HOPELESS.iter().any(|word| why.contains(word)) {
            true => Setback::Final(why),
            false => Setback::Passing(why),
        }
    }
}

impl<'a> Mover<'a> {
    pub fn new(primaries: &[Primary], login: &'a Login, sizes: &'a Sizes) -> Mover<'a> {
        let shard = |primary: &Primary| Shard {
            members: BTreeSet::from([primary.id.clone()]),
            slots: SlotSet::new(),
        };
        let mut mover =
            Mover { login, sizes, shards: primaries.iter().map(shard).collect(), seeds: BTreeSet::new() };
        mover.recognise(primaries);
        mover
    }

    /// Moves the slots, and returns the primaries after that. Fails if it gives up; what has moved by then stays where it is.
    pub fn carry_out(mut self, transfers: &[Transfer]) -> Result<Vec<Primary>, Box<dyn Error>> {
        let bar =
            Progress::default().slots(transfers.iter().map(|transfer| transfer.slots.len() as u64).sum());
        let (mut pause, mut failing_since, mut told) = (PAUSES.0, None, String::new());
        let result = loop {
            match self.take_step(transfers, &bar) {
                Ok(Some(primaries)) => break Ok(primaries),
                Ok(None) => (pause, failing_since) = (PAUSES.0, None),
                Err(Setback::Passing(why))
                    if failing_since.get_or_insert_with(Instant::now).elapsed() < PATIENCE =>
                {
                    if why != told {
                        bar.suspend(|| warn(format!("Trying again: {why}")));
                        told = why;
                    }
                    std::thread::sleep(pause);
                    pause = PAUSES.1.min(pause * 2);
                }
                Err(Setback::Passing(why) | Setback::Final(why)) => break Err(why),
            }
        };
        let (moved, all) = (bar.position(), bar.length().unwrap_or(0));
        bar.finish_and_clear();
        result.map_err(|why| {
            format!("{why}\n{moved} of {all} slots have moved. The same command goes on from here.").into()
        })
    }

    /// Moves the next slots. Returns the primaries if all slots are where the plan wants them.
    fn take_step(
        &mut self,
        transfers: &[Transfer],
        bar: &ProgressBar,
    ) -> Result<Option<Vec<Primary>>, Setback> {
        let primaries = survey(&self.seeds.iter().cloned().collect::<Vec<_>>(), self.login)?;
        let leaders = self.recognise(&primaries);
        let rest = |transfer: &Transfer| {
            let mut rest = transfer.slots.clone();
            rest.difference_with(&self.shards[transfer.to].slots);
            rest
        };
        let moved: usize = transfers.iter().map(|transfer| transfer.slots.len() - rest(transfer).len()).sum();
        bar.set_position(moved as u64);
        let Some(transfer) = transfers.iter().find(|transfer| !rest(transfer).is_empty()) else {
            return Ok(Some(primaries));
        };
        let slots = step(&rest(transfer), &|slot| self.sizes.of(slot), u64::MAX);
        let is_third = |shard: &usize| ![transfer.from, transfer.to].contains(shard);
        let mut thirds = (0..leaders.len()).filter(is_third).filter_map(|shard| leaders[shard]);
        if let Some(third) = thirds.find(|third| third.slots.intersects(&slots)) {
            return Err(Setback::Final(format!(
                "Somebody else has moved slots of the plan to {}.",
                third.address
            )));
        }
        let (Some(source), Some(target)) = (leaders[transfer.from], leaders[transfer.to]) else {
            return Err(Setback::Passing("A shard of the plan has no primary.".to_owned()));
        };
        if let Some(why) =
            lack_of_room(&mut Client::connect(&target.address, self.login)?, self.sizes.sum(&slots))?
        {
            return Err(Setback::Final(why));
        }
        bar.set_message(printable_message(format!("{} -> {}", source.address, target.address)));
        let show =
            |job: &jobs::Job| bar.set_position(moved as u64 + (job.part_done * slots.len() as f64) as u64);
        let result = migrate(&mut Client::connect(&source.address, self.login)?, &slots, target, show);
        bar.set_position(moved as u64);
        result.map(|()| None)
    }

    /// Returns the primary of each shard (rule 2), and notes its members and its slots.
    fn recognise<'p>(&mut self, primaries: &'p [Primary]) -> Vec<Option<&'p Primary>> {
        for primary in primaries {
            self.seeds.insert(primary.address.clone());
            self.seeds.extend(primary.replicas.iter().map(|(_, address)| address.clone()));
        }
        let recognise = |shard: &mut Shard| {
            let members = primaries.iter().filter(|primary| shard.members.contains(&primary.id));
            let leader = members.max_by_key(|primary| primary.slots.intersects(&shard.slots))?;
            (shard.members, shard.slots) =
                (leader.members().map(str::to_owned).collect(), leader.slots.clone());
            Some(leader)
        };
        self.shards.iter_mut().map(recognise).collect()
    }
}

/// Has a source move slots to a target, and waits for the end of that.
fn migrate(
    source: &mut Client,
    slots: &SlotSet,
    target: &Primary,
    show: impl FnMut(&jobs::Job),
) -> Result<(), Setback> {
    let earlier = jobs::await_end(source, |_| ())?.into_iter().next().map(|job| job.name);
    let mut command = ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"].map(str::to_owned).to_vec();
    command.extend(slots.ranges().flat_map(|(first, last)| [first.to_string(), last.to_string()]));
    command.extend(["NODE".to_owned(), target.id.clone()]);
    let what = format!("The migration from {} to {}", source.address(), target.address);
    if let Response::Error(error) = source.try_call(&command)? {
        return Err(Setback::of(format!("{what} is refused: {error}")));
    }
    let jobs = jobs::await_end(source, show)?;
    match jobs.iter().take_while(|job| Some(&job.name) != earlier.as_ref()).last() {
        Some(job) if job.state == "cancelled" => Err(Setback::Final(format!("{what} was cancelled."))),
        Some(job) if job.state == "failed" => {
            Err(Setback::of(format!("{what} has failed: {}", printable_message(&job.message))))
        }
        Some(_) => Ok(()),
        // With `cluster-slot-migration-log-max-len 0`, only the slots tell how a job has ended.
        None if crate::members::slots_of_shard(source)?.intersects(slots) => {
            Err(Setback::Passing(format!("{what} has failed.")))
        }
        None => Ok(()),
    }
}
