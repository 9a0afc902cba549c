//! The atomic migrations of a node, by CLUSTER GETSLOTMIGRATIONS.

use super::{field, number, text_of};
use crate::client::Client;
use resp::Response;
use std::error::Error;
use std::time::Duration;

/// The first pause between two looks at a job, and the longest. Most steps take milliseconds.
const PAUSES: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(200));

/// A migration.
pub struct Job {
    pub name: String,
    pub state: String,
    /// Why the job has failed.
    pub message: String,
    /// How much of its keys has been sent, from 0 to 1. Valkey does not tell.
    pub part_done: f64,
}

impl Job {
    pub fn is_open(&self) -> bool {
        !["success", "failed", "cancelled"].contains(&self.state.as_str())
    }

    fn read(reply: &Response) -> Option<Job> {
        let [done, expected] =
            ["keys_done", "keys_expected"].map(|name| field(reply, name).and_then(number).unwrap_or(0));
        Some(Job {
            name: text_of(reply, "name")?,
            state: text_of(reply, "state")?,
            message: text_of(reply, "message").unwrap_or_default(),
            part_done: done.min(expected) as f64 / expected.max(1) as f64,
        })
    }
}

/// Returns the jobs of a node, newest first, or `None` if the node lacks atomic migration.
pub fn list(client: &mut Client) -> Result<Option<Vec<Job>>, Box<dyn Error>> {
    let address = client.address().clone();
    match client.try_call(&["CLUSTER", "GETSLOTMIGRATIONS"])? {
        Response::Array(jobs) => Ok(Some(jobs.iter().filter_map(Job::read).collect())),
        Response::Error(error) if error.to_lowercase().contains("unknown subcommand") => Ok(None),
        Response::Error(error) => {
            Err(format!("{address} answers CLUSTER GETSLOTMIGRATIONS with: {error}").into())
        }
        other => Err(format!("{address} answers CLUSTER GETSLOTMIGRATIONS with {other:?}").into()),
    }
}

/// Waits until no job of a node is open, and shows `watch` the newest open one meanwhile. Returns all jobs.
pub fn await_end(client: &mut Client, mut watch: impl FnMut(&Job)) -> Result<Vec<Job>, Box<dyn Error>> {
    let mut pause = PAUSES.0;
    loop {
        let jobs = list(client)?.unwrap_or_default();
        let Some(open) = jobs.iter().find(|job| job.is_open()) else { return Ok(jobs) };
        watch(open);
        std::thread::sleep(pause);
        pause = PAUSES.1.min(pause * 3 / 2);
    }
}
