//! Commands on time series whose rules link keys of different cores, while these expire, are copied, and change their database.
//!
//! Any reply may be right. A replica that begins at a random cut has to end with the same keys (`replica.rs`).

use super::hold::Hold;
use super::{Failure, World, catch_panic};
use crate::client::encode;
use crate::random::Random;

/// Two of the keys have one slot. The last is the destination that [`POLICY`] gives the first.
const KEYS: [&str; 5] = ["a", "b", "e", "x{e}", "a_SUM_2"];
const POLICY: &str = "sum:2m:0m;sum:2m:1h;max:3m:0m";
/// The commands. `K` is a key, `T` a time that mostly grows, and `N` a small number.
const COMMANDS: [&str; 28] = [
    "TS.ADD K T N",
    "TS.ADD K T N ON_DUPLICATE sum",
    "TS.CREATE K",
    "TS.CREATE K",
    "TS.MADD K T N K T N",
    "TS.INCRBY K N TIMESTAMP T",
    "TS.DEL K T T",
    "TS.CREATERULE K K AGGREGATION sum N",
    "TS.CREATERULE K K AGGREGATION avg N",
    "TS.CREATERULE K K AGGREGATION twa N",
    "TS.DELETERULE K K",
    "TS.ALTER K LABELS n N",
    "TS.ALTER K RETENTION N",
    "TS.ALTER K RETENTION 0",
    "TS.GET K LATEST",
    "TS.INFO K",
    "EXISTS K K",
    "DEL K",
    "DEL K K",
    "PEXPIRE K N",
    "PEXPIRE K N",
    "PERSIST K",
    "RENAME K K",
    "COPY K K",
    "COPY K K REPLACE",
    "COPY K K DB 1",
    "MOVE K 1",
    "SWAPDB 0 1",
];
/// Calls the commands in its arguments, each of which is a line of words.
const SCRIPT: &str = "for _, line in ipairs(ARGV) do
    local words = {}
    for word in line:gmatch('%S+') do table.insert(words, word) end
    if line == 'LOOP' then for _ = 1, 4e5 do end else redis.pcall(unpack(words)) end
end";
const CLIENTS: usize = 4;
/// A run sends pipelines for up to so many steps.
const STEPS: u64 = 1_500;

/// Runs a seed, and fails if the replica stops or has other keys than its primary.
pub fn run_linked_keys(seed: u64) -> Result<(), Failure> {
    let run = || {
        let mut random = Random::new(seed);
        let mut world = World::of(1 + random.below(4) as usize, random);
        world.park_by(seed);
        world.has_full_turns = world.random.below(2) == 0;
        world.most_lag_us = [0, 2_000][world.random.below(2) as usize];
        let steps = 100 + world.random.below(STEPS);
        world.cut_at = Some(steps - world.random.below(steps.min(400)));
        if world.random.below(4) == 0 {
            world.hold = Hold::Planned(world.random.below(steps));
        }
        if world.random.below(4) == 0 {
            world.configure(&[("ts-compaction-policy", POLICY)]);
        }
        let evicts = world.random.below(3) == 0;
        for _ in 0..CLIENTS {
            let core = world.random.below(world.cores.len() as u64) as usize;
            world.connect_raw(core);
        }
        for _ in 0..steps {
            world.count_step()?;
            if world.random.below(10) == 0 {
                let (client, request) = (world.pick_client(), world.request_on_series());
                world.clients[client].outbox.extend(request);
            }
            if world.random.below(30) == 0 {
                world.skipped_us += world.random.below(2_000);
            }
            if world.random.below(600) == 0 {
                world.skipped_us += 100_000;
            }
            if evicts && world.random.below(100) == 0 {
                let limit = ["1", "1gb", "1gb"][world.random.below(3) as usize];
                world.configure(&[("maxmemory-policy", "allkeys-random"), ("maxmemory", limit)]);
            }
            world.one_step();
        }
        world.run_until_no_turn_is_due().and_then(|()| world.check_replica())
    };
    catch_panic(run).flatten().map_err(|what| Failure { seed, what })
}

impl World {
    /// Returns a pipeline or a transaction.
    fn request_on_series(&mut self) -> Vec<u8> {
        let (head, tail) = match self.random.below(12) {
            0..=1 => ("MULTI\r\n", "EXEC\r\n"),
            2 => ("WATCH b\r\nMULTI\r\n", "EXEC\r\n"),
            _ => ("", ""),
        };
        let mut request = Vec::from(head);
        for _ in 0..=self.random.below(4) {
            let is_script = self.random.below(8) == 0;
            request.extend(encode(&if is_script {
                self.script_on_series()
            } else {
                self.command_on_series()
            }));
        }
        [request, tail.into()].concat()
    }

    /// Returns the call of a script that names some of its keys, and that may take several turns.
    fn script_on_series(&mut self) -> Vec<String> {
        let commands: Vec<_> = (0..=self.random.below(4)).map(|_| self.command_on_series()).collect();
        let mut keys = commands.concat();
        keys.retain(|word| KEYS.contains(&word.as_str()));
        keys.truncate(1 + self.random.below(8) as usize);
        let mut lines: Vec<String> = commands.iter().map(|command| command.join(" ")).collect();
        if self.random.below(8) == 0 {
            lines.insert(1 + self.random.below(lines.len() as u64) as usize, "LOOP".into());
        }
        // A core remembers by a script's text that it has needed all keys.
        let text = format!("{SCRIPT} -- {}", self.step);
        [vec!["EVAL".into(), text, keys.len().to_string()], keys, lines].concat()
    }

    fn command_on_series(&mut self) -> Vec<String> {
        let line = COMMANDS[self.random.below(COMMANDS.len() as u64) as usize];
        let fill = |word: &str| match word {
            "K" => KEYS[self.random.below(KEYS.len() as u64) as usize].to_owned(),
            "T" => (self.step / 20 + self.random.below(8)).to_string(),
            "N" => (1 + self.random.below(5)).to_string(),
            _ => word.to_owned(),
        };
        line.split(' ').map(fill).collect()
    }
}
