//! A replica shows only states that its primary has had (rule R10).
//!
//! 1. The end of each command or transaction in the stream is a state of some order that explains the clients' answers up to there.
//!    A promoted replica has one of these states.
//! 2. Each read of a replica shows one of them, and none that is older than what a read has shown that was answered before it was sent.

use super::replay::{add_keys, run_as_client};
use super::{World, conn, new_core};
use crate::client::Client;
use crate::history::{Event, same};
use crate::model::{Op, State, Style, text};
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

/// How many clients read from the replica, and how many pipelines each of them sends.
const READERS: usize = 3;
const PIPELINES: usize = 12;

impl World {
    /// Rule 1. `possible` are the states of all orders.
    pub(super) fn check_prefixes(&self, possible: &HashSet<State>) -> Result<(), String> {
        let is_possible = |state: &State| possible.iter().any(|it| it.databases == state.databases);
        let stream = self.stream(None);
        match states_of(&stream).iter().find(|state| !is_possible(state)) {
            Some(state) => Err(format!("no order has {state:?}, a state of the stream {:?}", text(&stream))),
            None => Ok(()),
        }
    }

    /// Rule 2, on a replica that gets the whole stream of this node.
    pub(super) fn check_reads_of_replica(&mut self, seed: u64) -> Result<(), String> {
        let (stream, mut replica) = (self.stream(None), self.new_replica());
        replica.park_by(seed);
        replica.has_full_turns = self.has_full_turns;
        for _ in 0..READERS {
            let core = replica.random.below(replica.cores.len() as u64) as usize;
            let mut pipeline = || (0..=replica.random.below(2)).map(|_| replica.read()).collect();
            let plan: VecDeque<Vec<Op>> = (0..PIPELINES).map(|_| pipeline()).collect();
            replica.connect(core, plan);
        }
        let checked = replica.apply(&stream, &[]).and_then(|()| replica.check_reads(&states_of(&stream)));
        checked.map_err(|what| format!("{what}\n{}the stream is {:?}", replica.described(), text(&stream)))
    }

    /// Returns a command that only reads, for each way across cores.
    fn read(&mut self) -> Op {
        match self.random.below(12) {
            0..=4 => Op::Get(self.key()),
            5..=6 => Op::MGet(super::KEYS.to_vec()),
            7 => Op::Keys,
            8 => Op::Transaction(vec![Op::Get(self.key()), Op::MGet(self.keys())]),
            9 => Op::Script(vec![Op::Get(self.key()), Op::Get(self.key())]),
            _ => {
                let style = [Style::Short, Style::Long, Style::Reaching][self.random.below(3) as usize];
                Op::Named(style, vec![Op::Get(self.key()), Op::Get(self.key())])
            }
        }
    }

    /// Gives each read the first state that fits it. No other choice would leave more states to the later reads.
    fn check_reads(&self, states: &[State]) -> Result<(), String> {
        let of_client = |(number, client): (usize, &Client)| -> Vec<(u64, usize, Event)> {
            client
                .events
                .iter()
                .filter_map(|it| Some((it.answered.as_ref()?.0, number, it.clone())))
                .collect()
        };
        let mut reads: Vec<_> = self.clients.iter().enumerate().flat_map(of_client).collect();
        reads.sort_by_key(|(answered, ..)| *answered);
        let mut shown: Vec<(u64, usize, usize)> = Vec::new();
        for (answered, client, Event { op, sent, answered: answer }) in reads {
            let earlier = shown.iter().filter(|(at, of, _)| *at < sent || *of == client);
            let first = earlier.map(|(.., state)| *state).max().unwrap_or(0);
            let (_, answer) = answer.expect("it is answered");
            let fits = |&state: &usize| same(&op, &answer, &states[state].clone().apply(&mut 0, &op));
            let Some(state) = (first..states.len()).find(fits) else {
                return Err(format!(
                    "the replica answers {op:?} with {answer:?}, as no state does from {first} on"
                ));
            };
            shown.push((answered, client, state));
        }
        Ok(())
    }
}

/// Returns the state before a stream, and those behind its commands and transactions.
fn states_of(stream: &[u8]) -> Vec<State> {
    let mut core = new_core(0, 1, 1, &Arc::default());
    core.handle_accepted(conn(0), Arc::from("log"), Arc::from("log"), true, None);
    let (mut states, mut is_in_transaction) = (vec![State::default()], false);
    let parsed = resp::for_each_command(stream, |args, command| {
        run_as_client(&mut core, command);
        is_in_transaction = args.get(0) == b"MULTI" || is_in_transaction && args.get(0) != b"EXEC";
        if !is_in_transaction {
            let mut state = State::default();
            add_keys(&core, &mut state);
            states.push(state);
        }
    });
    assert_eq!(parsed, Ok(stream.len()), "the stream has whole commands");
    states
}
