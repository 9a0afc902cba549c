//! Interleaves the turns of a node's cores: one step gives one core one turn.
//!
//! 1. A ring between two cores delivers in order. The seed chooses the next ring, and how many of its messages come.
//! 2. A ring has room for a few messages. Further messages wait at their sender, in order (rule R6).
//! 3. As in production, messages and replies leave a core only after its seal (rule R1).
//!
//! `workload` makes the commands of the clients. `hold` holds their writes for a while. `replay` compares the log with
//! the keys in the end.

mod crossing;
mod hold;
mod inquiries;
mod linked_keys;
mod long_hold;
mod parking;
mod prefixes;
pub(crate) mod replay;
mod replica;
mod tight_budget;
mod variables;
mod workload;

use crate::client::{Client, encode_op};
use crate::cut::{self, CUT};
use crate::history::{Orders, linearize};
use crate::model::{Key, Op};
use crate::queues;
use crate::random::Random;
use commands::Now;
use cross_core::order::Order;
use hold::Hold;
use node::{
    ConnId, Core, FromControl, Message, Newcomer, Output, Sealed, Setup, Share, Shipment, ToAdmin, ToControl,
    ToReplication,
};
use state::facts::NodeFacts;
use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

pub use crossing::{CROSSINGS, Crossing, Way, run_crossing, run_throttled_crossing};
pub use linked_keys::run_linked_keys;
pub use long_hold::run_with_long_hold;
pub use parking::PARKING;
pub use tight_budget::run_with_tight_budget;
pub use variables::run_variables;

/// A run that needs more steps than this is stuck.
const STEPS: u64 = 20_000;

/// In the seeds that have this bit, nodes compress every value at once, and change their dictionary all the time.
pub const COMPRESSING: u64 = 1 << 33;

/// The keys of the workload. They are on different cores, with any number of cores.
pub const KEYS: [Key; 6] = ["a", "b", "e", "e{a}", "i", "m"];

/// A failure that a checker has found.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed of the run. The same seed gives the same failure.
    pub seed: u64,
    /// The description of the failure, with the history of the run.
    pub what: String,
}

/// A node with its cores and clients.
pub(crate) struct World {
    pub(crate) random: Random,
    step: u64,
    /// Time that has passed beside the microsecond of each step.
    skipped_us: u64,
    /// By how much the time of a turn may be behind. A core reads the clock before its messages, and may be descheduled in between.
    most_lag_us: u64,
    pub(crate) cores: Vec<Core>,
    /// The order that all cores follow.
    order: Order,
    /// The cores' shares of the order that are under way, as `[from][to]`.
    shares: Vec<Vec<VecDeque<Share>>>,
    /// About how many shares fit into a ring.
    pub(crate) shares_room: usize,
    /// A core that gets no turn, as if one command kept it busy.
    pub(crate) busy: Option<usize>,
    /// How many turns are under way. The turn of one core may begin in the middle of another core's turn.
    depth: usize,
    in_turn: Vec<bool>,
    /// Requests and answers under way, and requests that wait for room, as `[from][to]`.
    requests: Vec<Vec<VecDeque<Message>>>,
    answers: Vec<Vec<VecDeque<Message>>>,
    waiting: Vec<Vec<VecDeque<Message>>>,
    room: usize,
    pub(crate) clients: Vec<Client>,
    /// The last element that was pushed to a queue.
    pub(crate) next_element: u64,
    log: BTreeMap<u64, Sealed>,
    /// The step at which the cut begins, if there is one.
    cut_at: Option<u64>,
    snapshot: cut::Snapshot,
    hold: Hold,
    /// How often another number of active cores may still be asked for.
    changes_left: u32,
    inquiries: inquiries::Inquiries,
    /// Whether a turn takes everything that has come for the core, as under load. Otherwise it takes one thing.
    has_full_turns: bool,
    /// Whether each turn reads all that clients have sent to its core, and learns which cores have unread input, as with the real shell.
    pub(crate) reads_all: bool,
    /// What has become of loads and errands.
    results: VecDeque<ToReplication>,
    /// Keys on their way to another server.
    shipments: VecDeque<Shipment>,
    /// Keys with their values that have arrived at another server, and how many times.
    pub(crate) away: BTreeMap<(String, String), usize>,
}

/// Ticks that a node may need to end the work of clients that are gone.
const TICKS: usize = 200;

/// Runs a seed, and fails if a checker finds something wrong.
pub fn run(seed: u64) -> Result<(), Failure> {
    catch_panic(|| interleave(seed)).unwrap_or_else(|what| Err(Failure { seed, what }))
}

/// Calls a function. If it panics, returns the message of the panic as an error.
pub(crate) fn catch_panic<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    std::panic::catch_unwind(AssertUnwindSafe(run)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        text.unwrap_or_else(|| panic.downcast_ref::<&str>().copied().unwrap_or_default().to_owned())
    })
}

/// Runs the workload that belongs to a seed, and checks the answers, the keys and the log.
fn interleave(seed: u64) -> Result<(), Failure> {
    if seed % 4 == 3 {
        return queues::run(seed);
    }
    let mut world = match seed % 4 {
        1 => World::new(seed, World::leaving_op),
        _ => World::new(seed, World::op),
    };
    world.inquiries.planned = if seed % 7 == 5 { 4 } else { 0 };
    world.use_scripts_sometimes(seed);
    world.use_trials_sometimes(seed);
    let checked = world.run_to_rest().and_then(|()| check_history(&world)).and_then(|()| world.check_log());
    let checked = checked.and_then(|()| world.check_reads_of_replica(seed));
    checked.map_err(|what| Failure { seed, what: format!("{what}\n{}", world.described()) })
}

/// Fails unless one order of all commands explains the answers, the node's keys, and the states of its stream.
fn check_history(world: &World) -> Result<(), String> {
    let history = world.clients.iter().map(|client| client.events.clone()).collect();
    let Orders { ends, passed } = linearize(&history).ok_or("no order explains the answers")?;
    let held = world.final_state();
    match ends.contains(&held) {
        true => world.check_prefixes(&passed),
        false => Err(format!("the node holds {held:?}, which no order leaves behind")),
    }
}

fn describe(number: usize, client: &Client) -> String {
    let lines = client.events.iter().map(|event| {
        let answer =
            event.answered.as_ref().map_or("(none)".to_owned(), |(at, answer)| format!("{at} {answer:?}"));
        format!("  {} {} -> {answer}\n", event.sent, event.op.arguments().join(" "))
    });
    format!("client {number} on core {}\n{}", client.core, lines.collect::<String>())
}

/// Makes a core that keeps a log.
pub(crate) fn new_core(core: u8, cores: u8, seed: u64, config: &Arc<config::Config>) -> Core {
    new_core_of(&Arc::new(NodeFacts { cores, ..NodeFacts::default() }), core, seed, config)
}

/// Does the same as [`new_core`] for a node whose cores share its facts.
pub(crate) fn new_core_of(node: &Arc<NodeFacts>, core: u8, seed: u64, config: &Arc<config::Config>) -> Core {
    let (cores, node) = (node.cores, Arc::clone(node));
    let setup = Setup {
        core,
        cores,
        seed,
        hash_seed: 7,
        config: Arc::clone(config),
        node,
        routing: None,
        loads: false,
    };
    let mut core = Core::new(setup, Now { unix_us: 1 });
    core.want_log(true);
    core
}

impl World {
    /// Makes a world with a random number of cores and clients. `op` makes the commands of the clients.
    pub(crate) fn new(seed: u64, op: fn(&mut World) -> Op) -> World {
        World::like(&NodeFacts::default(), seed, op)
    }

    /// Does the same for a node that has the scale and the buffer memory of `model`.
    fn like(model: &NodeFacts, seed: u64, op: fn(&mut World) -> Op) -> World {
        let mut random = Random::new(seed);
        let count = 1 + random.below(4) as usize;
        let mut world = World::of_model(model, count, random);
        world.park_by(seed);
        if seed & COMPRESSING != 0 {
            world.configure(&[("compress-everything", "yes")]);
        }
        world.cut_at = (world.random.below(2) == 0).then(|| 1 + world.random.below(100));
        let clients = 2 + world.random.below(2) as usize;
        world.has_full_turns = seed % 16 >= 8;
        (0..clients).for_each(|_| world.connect_anywhere(op));
        // Half of the runs of each workload have a hold.
        if seed % 8 < 4 {
            world.hold = Hold::Planned(world.random.below(100));
        }
        world
    }

    /// Makes a world with `count` cores and without clients.
    pub(crate) fn of(count: usize, random: Random) -> World {
        World::of_model(&NodeFacts::default(), count, random)
    }

    fn of_model(model: &NodeFacts, count: usize, mut random: Random) -> World {
        let config = Arc::new(config::Config::default());
        let (memory, client_cores) = (keyspace::NodeMemory::default(), Arc::default());
        let node = || {
            Arc::new(NodeFacts {
                cores: count as u8,
                memory: memory.clone(),
                client_cores: Arc::clone(&client_cores),
                budget: Arc::clone(&model.budget),
                applied: Arc::clone(&model.applied),
                scale: model.scale,
                ..NodeFacts::default()
            })
        };
        let cores = (0..count).map(|core| new_core_of(&node(), core as u8, random.bits(), &config)).collect();
        let rings =
            || (0..count).map(|_| (0..count).map(|_| VecDeque::new()).collect()).collect::<Vec<Vec<_>>>();
        World {
            room: 1 + random.below(3) as usize,
            step: 0,
            skipped_us: 0,
            most_lag_us: 0,
            cores,
            order: Order::new(0),
            shares: (0..count).map(|_| (0..count).map(|_| VecDeque::new()).collect()).collect(),
            shares_room: 1 + random.below(4) as usize,
            busy: None,
            depth: 0,
            in_turn: vec![false; count],
            requests: rings(),
            answers: rings(),
            waiting: rings(),
            clients: Vec::new(),
            next_element: 0,
            log: BTreeMap::new(),
            cut_at: None,
            snapshot: cut::Snapshot::default(),
            hold: Hold::Over,
            changes_left: 0,
            inquiries: Default::default(),
            has_full_turns: false,
            reads_all: false,
            results: VecDeque::new(),
            shipments: VecDeque::new(),
            away: BTreeMap::new(),
            random,
        }
    }

    /// Connects a client whose commands `op` makes to a random core.
    pub(crate) fn connect_anywhere(&mut self, op: fn(&mut World) -> Op) {
        let mut core = self.random.below(self.cores.len() as u64) as usize;
        if self.has_full_turns && self.random.below(2) == 0 {
            core = self.clients.first().map_or(core, |first| first.core);
        }
        let plan = self.plan(op);
        self.connect(core, plan);
    }

    /// Connects a client to a core. The client is going to send the pipelines in `plan`.
    pub(crate) fn connect(&mut self, core: usize, plan: VecDeque<Vec<Op>>) {
        let number = self.clients.len();
        self.clients.push(Client { core, plan, ..Client::default() });
        self.turn(core, |core| {
            let peer: Arc<str> = Arc::from(format!("sim:{number}"));
            core.handle_accepted(conn(number), Arc::clone(&peer), peer, true, None);
        });
    }

    /// Lets a client without a plan send bytes, unless it is gone.
    pub(crate) fn send_raw(&mut self, number: usize, bytes: impl IntoIterator<Item = u8>) {
        if !self.clients[number].gone {
            self.clients[number].outbox.extend(bytes);
        }
    }

    /// Changes directives on all cores.
    fn configure(&mut self, directives: &[(&str, &str)]) {
        let mut config = config::Config::clone(self.cores[0].config());
        config.set(directives, config::SetContext::default()).expect("valid directives");
        let config = Arc::new(config);
        for core in 0..self.cores.len() {
            self.turn(core, |core| core.handle_control(FromControl::Config(0, Arc::clone(&config))));
        }
    }

    /// Plans a cut and a hold for a long run, and lets turns take everything that has come.
    pub(crate) fn disturb_under_load(&mut self) {
        self.cut_at = Some(1 + self.random.below(1_000));
        self.hold = Hold::Planned(self.random.below(1_000));
        self.has_full_turns = true;
    }

    /// Runs until all commands are answered and the snapshot is written. Fails if some work does not end.
    pub(crate) fn run_to_rest(&mut self) -> Result<(), String> {
        self.settle()?;
        while self.log_has_cut() && !self.snapshot.has_ended(self.cores.len() as u8) {
            self.count_step()?;
            self.run_all_cores();
        }
        // These turns may have begun other work.
        self.settle()?;
        if !self.inquiries.open.is_empty() {
            return Err(format!("the inquiries {:?} have no answer", self.inquiries.open));
        }
        let left: Vec<_> = self.cores.iter().map(Core::under_way).collect();
        match left.iter().all(Vec::is_empty) {
            true => Ok(()),
            false => Err(format!("the cores are left with {left:?}")),
        }
    }

    /// Does the same, and goes on while a core asks for a turn. Behind commands that were deferred, a client that is gone may have
    /// more, which no answer shows.
    fn run_until_no_turn_is_due(&mut self) -> Result<(), String> {
        loop {
            self.run_all_cores();
            self.run_to_rest()?;
            if self.cores.iter().all(|core| core.next_wait_ms().is_none_or(|at| at > core.now().unix_ms())) {
                return Ok(());
            }
            self.count_step()?;
        }
    }

    fn settle(&mut self) -> Result<(), String> {
        while !self.is_at_rest() {
            self.count_step()?;
            self.one_step();
        }
        for tick in 0..TICKS {
            if tick == TICKS / 2 {
                self.outwait_pauses();
            }
            // A cut, and work of clients that are gone, may wait for the next tick.
            if !self.cores.iter().all(Core::is_settled) {
                self.tick_all_cores();
            }
        }
        Ok(())
    }

    /// MIGRATE makes way for a transaction that wants all keys, and does so for a second if that is dropped with its client.
    /// Steps are too short to get there.
    fn outwait_pauses(&mut self) {
        let has_gone = self.clients.iter().any(|client| client.gone);
        let waits = |work| has_gone && work == "paused commands";
        if self.cores.iter().flat_map(Core::under_way).any(waits) {
            self.skipped_us += 1_000_000;
        }
    }

    fn is_at_rest(&self) -> bool {
        self.clients.iter().all(Client::has_all_answers) && self.is_quiet()
    }

    /// Returns whether all commands are sent and read, and all messages are delivered.
    pub(crate) fn is_quiet(&self) -> bool {
        let empty = |rings: &Vec<Vec<VecDeque<Message>>>| rings.iter().flatten().all(VecDeque::is_empty);
        self.clients.iter().all(|client| client.plan.is_empty() && client.outbox.is_empty())
            && empty(&self.requests)
            && empty(&self.answers)
            && empty(&self.waiting)
            && self.shares.iter().flatten().all(VecDeque::is_empty)
            && !self.cores.iter().any(Core::is_due_in_order)
            && self.shipments.is_empty()
            && self.inquiries.at_hub.is_empty()
            && !self.hold.is_under_way()
            && !self.clients.iter().any(|client| client.moves)
    }

    /// One more step, unless it has been too many.
    pub(crate) fn count_step(&mut self) -> Result<(), String> {
        self.step += 1;
        if self.step == STEPS / 2 {
            self.outwait_pauses();
        }
        match self.step > STEPS {
            true => {
                let left: Vec<_> = self.cores.iter().map(Core::under_way).collect();
                Err(format!("the world does not come to rest: {left:?}"))
            }
            false => Ok(()),
        }
    }

    /// Returns all commands of all clients with their answers, as text.
    pub(crate) fn described(&self) -> String {
        self.clients.iter().enumerate().map(|(number, client)| describe(number, client)).collect()
    }

    /// Lets all cores look at the time, and delivers everything.
    fn tick_all_cores(&mut self) {
        for core in 0..self.cores.len() {
            self.turn(core, |core| {
                core.handle_timer();
            });
        }
        let mut steps = 0;
        while !self.is_quiet() && steps < STEPS {
            self.one_step();
            steps += 1;
        }
    }

    /// Does one random step.
    pub(crate) fn one_step(&mut self) {
        let count = self.cores.len();
        // The steps that follow a tick are not counted, so the same number may come again.
        if self.cut_at.take_if(|at| *at == self.step).is_some() {
            let core = self.random.below(count as u64) as usize;
            return self.turn(core, |core| core.handle_control(FromControl::Cut(CUT)));
        }
        self.advance_hold();
        self.advance_parking();
        if self.advance_inquiries() {
            return;
        }
        if !self.shipments.is_empty() && self.random.below(10) == 0 {
            let shipment = self.shipments.pop_front().expect("just seen");
            return self.ship(shipment);
        }
        match self.random.below(10) {
            0..=2 => self.client_sends(),
            3..=4 => self.core_reads(),
            5 if self.random.below(30) == 0 => self.client_hangs_up(),
            5 => {
                let core = self.random.below(count as u64) as usize;
                if self.busy != Some(core) {
                    self.turn(core, |core| {
                        core.handle_timer();
                    });
                }
            }
            _ => {
                let to = self.random.below(count as u64) as usize;
                let from = self.random.below(count as u64) as usize;
                self.deliver(from, to);
            }
        }
    }

    fn pick_client(&mut self) -> usize {
        self.random.below(self.clients.len() as u64) as usize
    }

    fn client_sends(&mut self) {
        let number = self.pick_client();
        let (step, client) = (self.step, &mut self.clients[number]);
        if client.gone {
            return;
        }
        for op in client.plan.pop_front().unwrap_or_default() {
            client.outbox.extend(encode_op(&op));
            client.events.push(crate::history::Event { op, sent: step, answered: None });
        }
    }

    /// Lets a core read a client's bytes, or a part of them.
    fn core_reads(&mut self) {
        let number = self.pick_client();
        let written = self.clients[number].outbox.len();
        if written == 0 || self.clients[number].moves {
            return;
        }
        if self.has_full_turns || self.reads_all {
            return self.full_turn(self.clients[number].core);
        }
        let len = match self.random.below(3) {
            0 => 1 + self.random.below(written as u64) as usize,
            _ => written,
        };
        let bytes: Vec<u8> = self.clients[number].outbox.drain(..len).collect();
        self.turn(self.clients[number].core, |core| core.handle_received(conn(number), &bytes));
    }

    /// Gives a core the bytes of all its clients and all its messages in one turn, so that clients share entries and loans.
    fn full_turn(&mut self, to: usize) {
        let received = self.take_input(to);
        let messages = self.take_messages(to);
        self.turn(to, |core| {
            received.iter().for_each(|(conn, bytes)| core.handle_received(*conn, bytes));
            messages.into_iter().for_each(|(from, message)| core.handle_message(from, message));
        });
        (0..self.cores.len()).for_each(|from| self.fill_rings(from));
    }

    /// Takes all that clients have sent to a core, in the order of the clients.
    fn take_input(&mut self, to: usize) -> Vec<(ConnId, Vec<u8>)> {
        let clients = self.clients.iter_mut().enumerate();
        clients
            .filter(|(_, client)| client.core == to && !client.moves && !client.outbox.is_empty())
            .map(|(number, client)| (conn(number), client.outbox.drain(..).collect()))
            .collect()
    }

    /// Takes all messages for a core out of its rings, answers first.
    fn take_messages(&mut self, to: usize) -> Vec<(u8, Message)> {
        let mut messages = Vec::new();
        for lane in [&mut self.answers, &mut self.requests] {
            for (from, rings) in lane.iter_mut().enumerate() {
                messages.extend(rings[to].drain(..).map(|message| (from as u8, message)));
            }
        }
        messages
    }

    /// Lets a client disconnect, even if it has commands under way.
    fn client_hangs_up(&mut self) {
        let number = self.pick_client();
        self.hang_up(number);
    }

    /// Gives a core one or two messages of another core, with a turn for each.
    fn deliver(&mut self, from: usize, to: usize) {
        if self.busy == Some(to) {
            return;
        }
        if self.has_full_turns && self.random.below(4) == 0 {
            return self.full_turn(to);
        }
        let many = 1 + self.random.below(2);
        for _ in 0..many {
            // Receivers drain answers first (rule R6).
            let message = self.answers[from][to].pop_front().or_else(|| self.requests[from][to].pop_front());
            let Some(message) = message else {
                if !self.shares[from][to].is_empty() {
                    self.turn(to, |_| ());
                }
                break;
            };
            self.turn(to, |core| core.handle_message(from as u8, message));
            self.fill_rings(from);
        }
    }

    /// Moves messages that wait at their sender into rings that have room again.
    fn fill_rings(&mut self, from: usize) {
        for to in 0..self.cores.len() {
            while self.requests[from][to].len() < self.room {
                let Some(message) = self.waiting[from][to].pop_front() else { break };
                self.requests[from][to].push_back(message);
            }
        }
    }

    /// Gives a core one turn. The core does its shares of the order, handles the input, runs what is runnable, makes
    /// new entries, and seals. Then its messages and replies leave.
    pub(crate) fn turn(&mut self, number: usize, input: impl FnOnce(&mut Core)) {
        self.depth += 1;
        self.in_turn[number] = true;
        self.begin_turn(number);
        let now = self.order.now();
        self.follow(number, now);
        let received = if self.reads_all { self.take_input(number) } else { Vec::new() };
        let core = &mut self.cores[number];
        received.iter().for_each(|(conn, bytes)| core.handle_received(*conn, bytes));
        input(core);
        if self.reads_all {
            let unread = self.clients.iter().filter(|client| !client.outbox.is_empty());
            core.set_unread(unread.fold(0, |cores, client| cores | 1 << client.core));
            core.run_runnable();
        } else if self.random.below(2) == 0 {
            core.set_unread(self.random.below(1 << self.shares.len()));
            core.run_runnable();
        }
        while let Some((to, share)) = self.cores[number].poll_share() {
            self.shares[number][usize::from(to)].push_back(share);
        }
        self.run_another_core(number);
        if let Some(now) = self.cores[number].enter(&self.order) {
            self.follow(number, now);
        }
        self.cores[number].work_some();
        if self.snapshot.poll_step() {
            self.cores[number].write_snapshot();
        }
        let last = self.cores[number].needs_number().then(|| self.order.draw());
        if let Some(last) = last {
            self.follow(number, last);
        }
        self.cores[number].seal_as(last);
        self.hand_out(number);
        self.collect_outputs(number);
        self.depth -= 1;
        self.in_turn[number] = false;
    }

    fn now(&self) -> Now {
        Now { unix_us: 1_700_000_000_000_000 + self.step + self.skipped_us }
    }

    fn begin_turn(&mut self, number: usize) {
        let mut now = self.now();
        if self.most_lag_us > 0 {
            now.unix_us =
                (now.unix_us - self.random.below(self.most_lag_us)).max(self.cores[number].now().unix_us);
        }
        self.cores[number].count_held_replies(now, 0, 0);
        self.cores[number].begin_turn(now);
        let is_full =
            |(to, ring): (usize, &VecDeque<Share>)| (ring.len() >= self.shares_room).then_some(1 << to);
        let crowded = self.shares[number].iter().enumerate().filter_map(is_full).sum();
        self.cores[number].set_crowded(crowded);
        self.cores[number].hold_moves(crowded != 0);
    }

    /// Takes the pushes, changes and messages of a turn that is sealed.
    fn hand_out(&mut self, number: usize) {
        if let Some(post) = self.cores[number].take_post() {
            for (to, share) in post.shares() {
                match usize::from(to) == number {
                    true => self.cores[number].handle_share(share),
                    false => self.shares[number][usize::from(to)].push_back(share),
                }
            }
            post.enter(&self.order, |lost| self.cores[number].give_up_number(lost));
        }
        while let Some(sealed) = self.cores[number].poll_sealed() {
            assert_eq!(self.log.insert(sealed.number, sealed), None, "each number is sealed once");
        }
        while let Some((to, message)) = self.cores[number].poll_message() {
            match message.is_answer() {
                true => self.answers[number][usize::from(to)].push_back(message),
                false => self.waiting[number][usize::from(to)].push_back(message),
            }
        }
        self.fill_rings(number);
    }

    /// Lets a core do its shares of all entries up to the number `now`.
    fn follow(&mut self, number: usize, now: u64) {
        self.run_another_core(number);
        take_shares(&mut self.shares, &mut self.cores[number]);
        self.cores[number].catch_up(now);
    }

    /// Sometimes gives another core a turn, in the middle of this core's turn.
    fn run_another_core(&mut self, number: usize) {
        if self.depth > 3 || self.random.below(4) > 0 {
            return;
        }
        let other = self.random.below(self.cores.len() as u64) as usize;
        if other != number && !self.in_turn[other] {
            let from = self.random.below(self.cores.len() as u64) as usize;
            self.deliver(from, other);
        }
    }

    /// Delivers a core's replies to the clients, and does what the core asks of its shell.
    fn collect_outputs(&mut self, number: usize) {
        let mut sent = Vec::new();
        while let Some((conn, segments, _)) = self.cores[number].poll_send() {
            let bytes: Vec<u8> = segments.iter().flatten().copied().collect();
            self.clients[client(conn)].receive(&bytes, self.step);
            sent.push(conn);
        }
        for conn in sent {
            self.cores[number].handle_sent(conn, None);
        }
        while let Some(output) = self.cores[number].poll_output() {
            match output {
                Output::ReceiveBig { .. } => panic!("the workload has no big values"),
                Output::Detach(conn) => {
                    self.clients[client(conn)].moves = true;
                    self.cores[number].handle_detached(conn, Box::new(()), &[]);
                }
                Output::Adopt(newcomer) => self.arrive(number, *newcomer),
                Output::Answer(ticket, answer) => self.inquiry_is_answered(ticket, *answer),
                _ => {}
            }
        }
        while let Some(request) = self.cores[number].poll_control() {
            match request {
                ToControl::Admin(ToAdmin::ChunkNeeded | ToAdmin::ConfigApplied(_))
                | ToControl::Replication(
                    ToReplication::CutTaken(_)
                    | ToReplication::EndWait { .. }
                    | ToReplication::Flushed { .. }
                    | ToReplication::RoleApplied { .. }
                    | ToReplication::SlotsHeld(_)
                    | ToReplication::SnapshotBegins { .. },
                )
                | ToControl::Cluster(node::ToCluster::RoutingApplied(_)) => {}
                ToControl::Admin(ToAdmin::Train(training)) => training.run(),
                ToControl::Replication(ToReplication::Snapshot(part)) => self.snapshot.push(part),
                ToControl::Replication(ToReplication::WritesHeld(held)) => self.writes_are_held(held),
                ToControl::Replication(ToReplication::Request(request)) => {
                    self.inquiries.at_hub.push_back((number, request.conn))
                }
                ToControl::Replication(result @ (ToReplication::Loaded(_) | ToReplication::Ran(_))) => {
                    self.results.push_back(result)
                }
                ToControl::Admin(ToAdmin::Ship(shipment)) => self.shipments.push_back(*shipment),
                _ => panic!("the workload asks nothing else of the control plane: {request:?}"),
            }
        }
    }

    /// A client has moved from another core to this one.
    fn arrive(&mut self, number: usize, newcomer: Newcomer) {
        let conn = newcomer.connection.id;
        self.cores[number].handle_adopted(conn, newcomer.connection);
        let client = &mut self.clients[client(conn)];
        (client.core, client.moves) = (number, false);
        if client.gone {
            self.cores[number].handle_closed(conn);
        }
    }
}

/// Gives a core all shares that are in its rings.
fn take_shares(shares: &mut [Vec<VecDeque<Share>>], core: &mut Core) {
    let to = usize::from(core.id());
    shares.iter_mut().flat_map(|rings| rings[to].drain(..)).for_each(|share| core.handle_share(share));
}

pub(crate) fn conn(client: usize) -> ConnId {
    ConnId(client as u64)
}

fn client(conn: ConnId) -> usize {
    conn.0 as usize
}
