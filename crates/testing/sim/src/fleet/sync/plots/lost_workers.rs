//! Workers that leave while the replies to their pops are held, and a replica that crashes meanwhile.
//!
//! 1. All elements go back in their order, on whichever cores the workers and the keys are.
//! 2. The replica leaves the in-sync set long before it would for its silence.

use super::{Pair, RUSH_US};
use crate::fleet::Fleet;
use crate::fleet::connection::Connection;
use crate::fleet::host::BALLAST;
use crate::fleet::settings::NODE_TIMEOUT_MS;
use crate::model::Answer;
use runtime::simulated::Crash;

const QUEUES: usize = 3;
const WORKERS: usize = 4;
const JOBS: usize = 40;

impl Fleet {
    pub(super) fn lose_workers(&mut self, pair @ Pair { leader, replica }: Pair) -> Result<(), String> {
        let is_served = |key: &String| self.owns(leader, slot::slot_of(key.as_bytes()).get());
        let keys = (0..).map(|number| format!("{BALLAST}{number}:jobs"));
        let queues: Vec<String> = keys.filter(is_served).take(QUEUES).collect();
        let jobs: Vec<String> = (0..JOBS).map(|job| job.to_string()).collect();
        for queue in &queues {
            let command = ["RPUSH", queue].into_iter().chain(jobs.iter().map(String::as_str));
            self.ask(leader, &command.collect::<Vec<_>>())?;
        }
        self.pause(replica);
        let (paused_us, mut workers) = (self.world.now_us(), Vec::new());
        for _ in 0..WORKERS {
            let mut worker =
                Connection::open(&self.world, None, self.hosts[leader].address()).expect("it is up");
            let pop = |_| {
                let [name, last] =
                    self.any_of(&[["LPOP", "2"], ["RPOP", "1"], ["BLPOP", "0"], ["BRPOP", "0"]]);
                [name, &queues[self.random(QUEUES as u64) as usize], last].map(String::from)
            };
            let pops: Vec<_> = (0..1 + self.random(4)).map(pop).collect();
            worker.send_all(pops.iter().map(|pop| &pop[..]));
            workers.push(worker);
        }
        self.pass(4 * RUSH_US)?;
        while !workers.is_empty() {
            workers.swap_remove(self.random(workers.len() as u64) as usize);
            self.pass(self.random(RUSH_US / 4))?;
        }
        self.resume(replica);
        self.strike(replica, Crash::Killed);
        let lags_us = (paused_us + NODE_TIMEOUT_MS * 500).saturating_sub(self.world.now_us());
        self.pass_until(lags_us, |fleet| !fleet.is_in_set(pair))?;
        if self.is_in_set(pair) {
            return Err(format!("host {replica} has crashed, and is still a member"));
        }
        let whole = Answer::Array(jobs.into_iter().map(|job| Answer::Bulk(Some(job))).collect());
        for queue in &queues {
            let found = self.ask(leader, &["LRANGE", queue, "0", "-1"])?;
            if found != whole {
                return Err(format!("the workers of {queue} have got nothing, and it has {found:?}"));
            }
            self.ask(leader, &["DEL", queue])?;
        }
        Ok(())
    }
}
