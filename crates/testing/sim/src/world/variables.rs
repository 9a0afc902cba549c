//! Functions of a library that keeps state, beside scripts that are rolled back and libraries that come and go.
//!
//! Each call counts in a variable and in a key, and fails if the two differ. In the end, the key has counted each answered call
//! once. Clients may hang up before their calls run.

use super::hold::Hold;
use super::{Failure, World, catch_panic, new_core_of};
use crate::client::encode;
use crate::random::Random;
use state::facts::NodeFacts;
use std::sync::Arc;

const LIBRARY: &str = "#!lua name=counting
    local calls = {0}
    local function check(count) assert(calls[1] == tonumber(count or 0), 'the variable differs') end
    redis.register_function('count', function(keys, args)
        calls[1] = calls[1] + 1
        for _, key in ipairs(keys) do redis.call('INCR', key) end
        for _ = 1, tonumber(args[1]) do end
        check(redis.call('INCR', 'calls'))
        return 'counted'
    end)
    redis.register_function{function_name = 'check', flags = {'no-writes'}, callback = function() check(redis.call('GET', 'calls')) end}";
const OTHER: &str =
    "#!lua name=other\nlocal n = 0 redis.register_function('other', function() n = n + 1 end)";
const KEYS: [&str; 4] = ["a", "b", "e", "x{e}"];
/// The commands. `K` is a key, `N` a number of rounds, and `S` a script that does not name its second key.
const COMMANDS: [&str; 12] = [
    "FCALL count 0 N",
    "FCALL count 1 K N",
    "FCALL count 1 K N",
    "FCALL count 2 K K N",
    "FCALL_RO check 1 K",
    "EVAL S 1 K K",
    "INCR K",
    "INCR K",
    "MSET K 1 K 2",
    "FUNCTION LOAD REPLACE OTHER",
    "FUNCTION DELETE other",
    "SCRIPT FLUSH",
];
const CLIENTS: usize = 4;
/// A run sends pipelines for up to so many steps.
const STEPS: u64 = 600;

/// Runs a seed, and fails if a call has not run exactly once with the node's variables.
pub fn run_variables(seed: u64) -> Result<(), Failure> {
    let run = || {
        let mut random = Random::new(seed);
        let cores = 1 + random.below(4) as u8;
        let mut world = World::of(cores.into(), random);
        // The cores share their libraries.
        let (node, config) = (Arc::new(NodeFacts { cores, ..NodeFacts::default() }), Arc::default());
        world.cores = (0..cores).map(|core| new_core_of(&node, core, seed, &config)).collect();
        world.park_by(seed);
        world.ask_raw(&["FUNCTION", "LOAD", "REPLACE", LIBRARY])?;
        for _ in 0..CLIENTS {
            let core = world.random.below(world.cores.len() as u64) as usize;
            world.connect_raw(core);
        }
        let (steps, mut calls) = (100 + world.random.below(STEPS), 0);
        if world.random.below(4) == 0 {
            world.hold = Hold::Planned(world.step + world.random.below(steps));
        }
        for _ in 0..steps {
            world.count_step()?;
            let client = world.pick_client();
            if world.random.below(10) == 0 && !world.clients[client].gone {
                let request = world.request_with_functions(&mut calls);
                world.clients[client].outbox.extend(request);
            }
            world.one_step();
        }
        world.run_until_no_turn_is_due()?;
        let replies =
            world.clients.iter().map(|client| String::from_utf8_lossy(&client.inbox)).collect::<String>();
        if let Some(error) =
            replies.lines().find(|line| line.starts_with('-') && *line != "-ERR Library not found")
        {
            return Err(format!("a client has got {error}"));
        }
        let answered = replies.matches("counted").count() as u64;
        match world.ask_raw(&["INCRBY", "calls", "0"])?.trim_matches([':', '\r', '\n']).parse() {
            Ok(count) if (answered..=calls).contains(&count) => Ok(()),
            count => {
                Err(format!("{calls} calls, of which {answered} were answered, have counted to {count:?}"))
            }
        }
    };
    catch_panic(run).flatten().map_err(|what| Failure { seed, what })
}

impl World {
    /// Lets new clients send a command until one has not hung up before the reply, and returns that.
    fn ask_raw(&mut self, command: &[&str]) -> Result<String, String> {
        let request = encode(&command.iter().map(|&word| word.to_owned()).collect::<Vec<_>>());
        loop {
            let client = self.connect_raw(0);
            self.clients[client].outbox.extend(&request);
            self.run_until_no_turn_is_due()?;
            if !self.clients[client].gone {
                return Ok(String::from_utf8_lossy(&self.clients[client].inbox).into_owned());
            }
        }
    }

    /// Returns a pipeline or a transaction, and adds its `calls` of the function `count`.
    fn request_with_functions(&mut self, calls: &mut u64) -> Vec<u8> {
        let (head, tail) = if self.random.below(4) == 0 { ("MULTI\r\n", "EXEC\r\n") } else { ("", "") };
        let mut request = Vec::from(head);
        for _ in 0..=self.random.below(6) {
            let line = COMMANDS[self.random.below(COMMANDS.len() as u64) as usize];
            *calls += u64::from(line.starts_with("FCALL count"));
            let fill = |word: &str| match word {
                "K" => KEYS[self.random.below(KEYS.len() as u64) as usize].to_owned(),
                "N" => if self.random.below(16) == 0 { "3e5" } else { "1" }.to_owned(),
                // A core remembers by a script's text that it has needed all keys.
                "S" => format!("redis.call('INCR', KEYS[1]) redis.call('INCR', ARGV[1]) -- {}", self.step),
                "OTHER" => OTHER.to_owned(),
                _ => word.to_owned(),
            };
            request.extend(encode(&line.split(' ').map(fill).collect::<Vec<_>>()));
        }
        [request, tail.into()].concat()
    }
}
