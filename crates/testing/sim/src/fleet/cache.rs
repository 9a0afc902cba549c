//! A full cache with an adaptive policy, on several cores and with an AOF.
//!
//! Some keys are read all the time, while a scan writes several times as much as fits. Those in use have to stay, the memory has
//! to keep its limit, and the AOF has to lose the same keys.
//!
//! In a second load, all keys that may go are in one slot, which transactions across cores keep locked. No write may be refused.

use super::Fleet;
use super::connection::Connection;
use crate::model::Answer;
use runtime::simulated::Crash;

const VALUE: usize = 2_000;
/// About so many keys fit.
const ROOM: usize = 1_000;
const HOT: usize = 100;
const ROUNDS: usize = 200;
const SCANNED_A_ROUND: usize = 20;
/// The second load: a round writes more than the leeway of eviction.
const LARGE_VALUE: usize = 700_000;
const LARGE_ROOM: usize = 24;
const WRITERS: usize = 8;

impl Fleet {
    /// Runs the load, and checks the node.
    pub(super) fn serve_as_cache(&mut self) -> Result<(), String> {
        let (limit, _) = self.start_cache(ROOM * VALUE, &["allkeys-adaptive", "volatile-adaptive"])?;
        // With a hash tag, all hot keys are on one core.
        let (tag, value) = (["", "{tag}"][self.random(2) as usize], "x".repeat(VALUE));
        let mut client =
            Connection::open(&self.world, None, self.hosts[0].address()).ok_or("no connection")?;
        let mut misses = 0;
        for round in 0..ROUNDS {
            let hot = (0..HOT / 5).map(|number| format!("{tag}hot:{}", round % 5 * HOT / 5 + number));
            let scanned = (0..SCANNED_A_ROUND).map(|number| format!("scanned:{round}:{number}"));
            let keys: Vec<String> = hot.chain(scanned).collect();
            keys.iter().for_each(|key| client.send(&["SET", key, &value, "NX", "EX", "1000"]));
            for key in &keys {
                let is_new = self.await_answer(&mut client, 0, &["SET"])? == Answer::Status("OK".into());
                misses += usize::from(is_new && key.contains("hot"));
            }
        }
        if misses > HOT + HOT / 5 {
            return Err(format!("{HOT} hot keys were missed {misses} times"));
        }
        self.check_cache(limit)
    }

    /// Runs the second load, and checks the node.
    pub(super) fn evict_from_locked_slot(&mut self) -> Result<(), String> {
        let (limit, policy) = self.start_cache(
            LARGE_ROOM * LARGE_VALUE,
            &["allkeys-lru", "volatile-adaptive", "volatile-random"],
        )?;
        let open = |_| Connection::open(&self.world, None, self.hosts[0].address()).ok_or("no connection");
        let mut clients = (0..WRITERS).map(open).collect::<Result<Vec<_>, _>>()?;
        for round in 0..3 * LARGE_ROOM / WRITERS {
            for (number, client) in clients.iter_mut().enumerate() {
                let key = format!("{{tag}}{round}:{number}");
                client.send(&["MULTI"]);
                client.send(&["SETRANGE", &key, &LARGE_VALUE.to_string(), "x"]);
                client.send(&["EXPIRE", &key, "1000"]);
                client.send(&["INCR", &format!("counter:{}", self.random(8))]);
                client.send(&["EXEC"]);
            }
            for client in &mut clients {
                for _ in 0..5 {
                    if let Answer::Error(error) = self.await_answer(client, 0, &["EXEC"])? {
                        return Err(format!("with {policy}, round {round} gets {error}"));
                    }
                }
            }
        }
        self.check_cache(limit)
    }

    /// Starts the node with room for so many bytes, and with one of the policies. Returns its limit and that policy.
    fn start_cache(
        &mut self,
        room: usize,
        policies: &[&'static str],
    ) -> Result<(usize, &'static str), String> {
        self.start(0);
        let limit = self.used_memory()? + room;
        let policy = policies[self.random(policies.len() as u64) as usize];
        self.expect_ok(0, &["CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", &limit.to_string()])?;
        Ok((limit, policy))
    }

    /// Checks that the node keeps its limit, and that the AOF has the keys of the node.
    fn check_cache(&mut self, limit: usize) -> Result<(), String> {
        self.pass(1_000_000)?;
        let used = self.used_memory()?;
        if used > limit + limit / 16 {
            return Err(format!("it uses {used} bytes of {limit}"));
        }
        let before = self.ask(0, &["DEBUG", "DIGEST"])?;
        self.end_process(0, Crash::Killed);
        self.start(0);
        self.pass(5_000_000)?;
        let after = self.ask(0, &["DEBUG", "DIGEST"])?;
        (before == after)
            .then_some(())
            .ok_or_else(|| format!("the digest was {before:?}, and is {after:?} after a restart"))
    }

    fn used_memory(&mut self) -> Result<usize, String> {
        let info = self.text(0, &["INFO", "memory"])?;
        info.lines().find_map(|line| line.strip_prefix("used_memory:")?.parse().ok()).ok_or(info)
    }
}
