//! The process of a simulated node: its control plane, and its cores, which take turns in an order that the seed chooses.

use super::host::PORT;
use config::Config;
use runtime::data::Bell;
use runtime::simulated::{HostId, SimulatedCore, World};
use server::assembly::{ControlPlane, assemble, lay_cluster_settings_over, node_facts};
use server::core::Owner;
use state::facts::{CoreChoice, NodeFacts, Scale};
use std::collections::BTreeMap;
use std::mem::ManuallyDrop;
use std::rc::Rc;
use std::sync::Arc;

/// After one in so many turns, another thread gets the processor of a core.
const PREEMPTED_ONE_IN: u64 = 16;
/// How long such a thread keeps the processor at most, microseconds.
const PREEMPTED_US: u64 = 2_000;

/// A running node.
pub(super) struct Process {
    host: HostId,
    threads: Vec<Thread>,
    control: ControlPlane,
    pub facts: Arc<NodeFacts>,
    /// The current epoch that CLUSTER INFO has shown last, by node id. A reset gives the node another id.
    pub shown_epochs: BTreeMap<String, u64>,
    has_stopped: bool,
}

/// The thread of a core.
struct Thread {
    core: SimulatedCore<Owner>,
    /// The thread does not run before this time, microseconds.
    resting_until_us: u64,
}

impl Process {
    /// Starts a node on a host. Fails with the node's reason.
    pub fn start(world: &World, host: HostId, mut config: Config, scale: Scale) -> Result<Process, String> {
        let ports = [PORT, config.plain_port()].into_iter().filter(|&port| port != 0);
        let listeners: Vec<_> =
            ports.map(|port| Rc::new(world.listen(host, port).expect("the port is free"))).collect();
        let bells: Vec<Bell> = (0..config.cores()).map(|_| Bell::new().expect("one more file")).collect();
        world.on(host, || {
            lay_cluster_settings_over(&mut config)?;
            let facts = Arc::new(NodeFacts { scale, ..node_facts(None, bells.len()) });
            // A simulated host shows no load. So half of the processes park and wake their cores at random, and the others keep all.
            let parks = facts.start.run_id.ends_with(|digit| digit < '8');
            facts.debug.choose_cores(if parks { CoreChoice::Random } else { CoreChoice::Fixed(facts.cores) });
            let (control, apps) = assemble(&Arc::new(config), None, Arc::clone(&facts), bells.clone())
                .map_err(|error| error.to_string())?;
            let cores = apps.into_iter().zip(bells).enumerate().map(|(number, (app, bell))| {
                SimulatedCore::new(world, host, number, listeners.clone(), bell, app())
            });
            let threads = cores.map(|core| Thread { core, resting_until_us: 0 }).collect();
            Ok(Process { host, threads, control, facts, shown_epochs: BTreeMap::new(), has_stopped: false })
        })
    }

    /// Sends the node SIGTERM.
    pub fn terminate(&self) {
        self.control.terminate();
    }

    /// Returns the node's id in its cluster, if it is in one.
    pub fn node_name(&self) -> Option<String> {
        self.control.node_name()
    }

    /// Returns what a function finds in each core.
    pub fn of_cores<'a, R>(
        &'a self,
        mut look: impl FnMut(&node::Core) -> R + 'a,
    ) -> impl Iterator<Item = R> + 'a {
        self.threads.iter().map(move |thread| thread.core.app().look_at(&mut look))
    }

    /// Returns whether something is true of any core.
    pub fn any_core(&self, is: fn(&node::Core) -> bool) -> bool {
        self.of_cores(is).any(|is| is)
    }

    /// Returns why the node has stopped, if it has.
    pub fn stop_reason(&self) -> Option<String> {
        self.has_stopped.then(|| self.control.failure().unwrap_or_else(|| "a core has stopped".to_owned()))
    }

    /// Keeps a core that the seed chooses from running for so many microseconds. Returns its number.
    pub fn stall_a_core(&mut self, world: &World, us: u64) -> usize {
        let core = world.random_below(self.threads.len() as u64) as usize;
        self.threads[core].resting_until_us = world.now_us() + us;
        core
    }

    /// Does the same as [`Process::stall_a_core`], right after the core has read the clock.
    pub fn interrupt_a_core(&mut self, world: &World, us: u64) -> usize {
        let core = self.stall_a_core(world, us);
        world.on(self.host, || self.threads[core].core.interrupt());
        core
    }

    /// Stops all threads, as SIGSTOP does. Each core may have read the clock for its next turn.
    pub fn pause(&mut self, world: &World) {
        world.set_paused(self.host, true);
        for thread in &mut self.threads {
            thread.resting_until_us = u64::MAX;
            if world.random_below(2) == 0 {
                world.on(self.host, || thread.core.interrupt());
            }
        }
    }

    /// Ends a pause.
    pub fn resume(&mut self, world: &World) {
        world.set_paused(self.host, false);
        self.threads.iter_mut().for_each(|thread| thread.resting_until_us = 0);
    }

    /// Gives one turn to a core that has something to do, after which it rests for `rest_us`. Returns whether there was one.
    pub fn turn(&mut self, world: &World, rest_us: u64) -> bool {
        if world.take_stirred(self.host) {
            self.threads.iter_mut().for_each(|thread| thread.core.look_at_network());
        }
        let now_us = world.now_us();
        let is_ready = |thread: &Thread| thread.resting_until_us <= now_us && thread.core.is_due();
        let ready = self.threads.iter().filter(|thread| is_ready(thread)).count() as u64;
        if ready == 0 || self.has_stopped || world.ending(self.host).is_some() {
            return false;
        }
        let chosen = world.random_below(ready) as usize;
        let thread =
            self.threads.iter_mut().filter(|thread| is_ready(thread)).nth(chosen).expect("just counted");
        let woken = world.on(self.host, || thread.core.turn());
        let is_preempted = world.random_below(PREEMPTED_ONE_IN) == 0;
        thread.resting_until_us =
            now_us + rest_us + if is_preempted { world.random_below(PREEMPTED_US) } else { 0 };
        self.has_stopped = woken.is_none();
        woken.into_iter().flatten().for_each(|peer| self.threads[peer].core.wake());
        true
    }

    /// Returns when a core wants its next turn, microseconds.
    pub fn deadline_us(&self) -> Option<u64> {
        let deadline = |thread: &Thread| {
            let wanted = if thread.core.is_due() { 0 } else { thread.core.deadline_us()? };
            Some(wanted.max(thread.resting_until_us))
        };
        self.threads.iter().filter_map(deadline).min()
    }
}

impl Drop for Process {
    /// Frees the memory of the cores, which the operating system does for a real process.
    fn drop(&mut self) {
        let apps = self.threads.drain(..).map(|thread| thread.core.into_app().into_app());
        apps.for_each(|app| drop(ManuallyDrop::into_inner(app.core)));
    }
}
