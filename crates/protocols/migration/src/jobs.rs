//! The jobs of a node, as CLUSTER GETSLOTMIGRATIONS shows them. The machines that run jobs keep their own state, and report here.

use crate::SlotRanges;
use slot::SlotSet;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Whether the slots leave this node or come to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// This node is the source.
    Export,
    /// This node is the target, or a replica of it.
    Import,
}

impl Operation {
    /// Returns the word that Valkey shows.
    pub fn word(self) -> &'static str {
        match self {
            Operation::Export => "EXPORT",
            Operation::Import => "IMPORT",
        }
    }
}

/// How far a job is. The states of the source come first, then those of the target, then the final ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    /// The source connects to the target.
    Connecting,
    /// The source has sent AUTH.
    ReadingAuthResponse,
    /// The source has sent ESTABLISH.
    ReadingEstablishResponse,
    /// The source waits for the end of another snapshot.
    WaitingToSnapshot,
    /// The source sends the keys.
    Snapshotting,
    /// The source sends the writes since the snapshot.
    Replicating,
    /// The target has asked for the pause, and the source has writes left to send.
    WaitingToPause,
    /// The source has sent PAUSED.
    FailoverPaused,
    /// The target has answered ESTABLISH.
    WaitingForAck,
    /// The target stores the keys.
    ReceivingSnapshot,
    /// The target has asked for the pause.
    WaitingForPaused,
    /// The target has asked for the slots.
    FailoverRequested,
    /// The target may take the slots.
    FailoverGranted,
    /// The job has failed, and the target deletes its keys.
    CleaningUp,
    /// This node is a replica of the target.
    OccurringOnPrimary,
    /// The target has the slots.
    Success,
    /// The source has kept the slots, or has lost them in another way.
    Failed,
    /// An operator has ended the job.
    Cancelled,
}

impl State {
    /// Returns the word that Valkey shows.
    pub fn word(self) -> &'static str {
        match self {
            State::Connecting => "connecting",
            State::ReadingAuthResponse => "reading-auth-response",
            State::ReadingEstablishResponse => "reading-establish-response",
            State::WaitingToSnapshot => "waiting-to-snapshot",
            State::Snapshotting => "snapshotting",
            State::Replicating => "replicating",
            State::WaitingToPause => "waiting-to-pause",
            State::FailoverPaused => "failover-paused",
            State::WaitingForAck => "waiting-for-ack",
            State::ReceivingSnapshot => "receiving-snapshot",
            State::WaitingForPaused => "waiting-for-paused",
            State::FailoverRequested => "failover-requested",
            State::FailoverGranted => "failover-granted",
            State::CleaningUp => "cleaning-up",
            State::OccurringOnPrimary => "occurring-on-primary",
            State::Success => "success",
            State::Failed => "failed",
            State::Cancelled => "cancelled",
        }
    }

    /// Returns whether a job in this state has ended.
    pub fn is_final(self) -> bool {
        self >= State::Success
    }
}

/// How much of a job's snapshot has been sent or received. What is not known is 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Keys so far.
    pub keys_done: u64,
    /// Keys that the slots had when the snapshot began.
    pub keys_expected: u64,
    /// Bytes so far.
    pub bytes_done: u64,
    /// An estimate of all bytes.
    pub bytes_expected: u64,
}

/// One job. Times are unix milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Forty hexadecimal digits, the same on both nodes.
    pub name: String,
    /// Whether the slots leave or come.
    pub operation: Operation,
    /// The slots.
    pub ranges: SlotRanges,
    /// The id of the source. A replica of the target knows neither node.
    pub source: Option<String>,
    /// The id of the target.
    pub target: Option<String>,
    /// When the job began.
    pub created_ms: u64,
    /// When its state changed last.
    pub updated_ms: u64,
    /// When the other node was heard last.
    pub acked_ms: u64,
    /// How far the job is.
    pub state: State,
    /// Why the job has failed.
    pub message: String,
    /// Bytes of writes that the source has still to send.
    pub remaining_bytes: u64,
    /// For how long writes to the slots have waited, milliseconds.
    pub write_pause_ms: u64,
    /// How much has moved.
    pub progress: Progress,
}

impl Job {
    /// Returns a job that begins now in this state, and names no node.
    pub fn new(name: String, operation: Operation, ranges: SlotRanges, state: State, now_ms: u64) -> Job {
        Job {
            name,
            operation,
            ranges,
            source: None,
            target: None,
            created_ms: now_ms,
            updated_ms: now_ms,
            acked_ms: now_ms,
            state,
            message: String::new(),
            remaining_bytes: 0,
            write_pause_ms: 0,
            progress: Progress::default(),
        }
    }

    /// Sets the state, and the time of the change if it is one.
    pub fn set_state(&mut self, state: State, now_ms: u64) {
        if std::mem::replace(&mut self.state, state) != state {
            self.updated_ms = now_ms;
        }
    }
}

/// The jobs of a node, newest first. All threads share the list. At most one job is open for each slot.
#[derive(Debug, Default)]
pub struct Jobs(Mutex<VecDeque<Job>>);

impl Jobs {
    /// Adds a job, and drops the oldest jobs that have ended while there are more than `most`.
    pub fn add(&self, job: Job, most: usize) {
        self.list().push_front(job);
        self.trim(most);
    }

    /// Drops the oldest jobs that have ended while there are more than `most`.
    pub fn trim(&self, most: usize) {
        let mut list = self.list();
        while list.len() > most {
            let Some(oldest) = list.iter().rposition(|job| job.state.is_final()) else { break };
            list.remove(oldest);
        }
    }

    /// Changes the newest job with this name, if there is one.
    pub fn update(&self, name: &str, change: impl FnOnce(&mut Job)) {
        if let Some(job) = self.list().iter_mut().find(|job| job.name == name) {
            change(job);
        }
    }

    /// Returns all jobs, newest first.
    pub fn all(&self) -> Vec<Job> {
        self.list().iter().cloned().collect()
    }

    /// Returns the jobs that have not ended, newest first.
    pub fn open(&self) -> Vec<Job> {
        self.list().iter().filter(|job| !job.state.is_final()).cloned().collect()
    }

    /// Returns whether a job of this kind has not ended.
    pub fn is_open(&self, operation: Operation) -> bool {
        self.list().iter().any(|job| job.operation == operation && !job.state.is_final())
    }

    /// Returns the slots of all jobs of this kind that have not ended.
    pub fn open_slots(&self, operation: Operation) -> SlotSet {
        let (list, mut slots) = (self.list(), SlotSet::new());
        let open = list.iter().filter(|job| job.operation == operation && !job.state.is_final());
        open.flat_map(|job| job.ranges.iter()).for_each(|range| slots.insert_range(range));
        slots
    }

    fn list(&self) -> MutexGuard<'_, VecDeque<Job>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_jobs_that_have_ended_make_room() {
        let jobs = Jobs::default();
        let states = [State::Snapshotting, State::Failed, State::Success, State::Connecting];
        for (number, state) in states.into_iter().enumerate() {
            jobs.add(Job::new(number.to_string(), Operation::Export, SlotRanges::default(), state, 0), 3);
        }
        let names = || jobs.all().into_iter().map(|job| job.name).collect::<Vec<_>>();
        assert_eq!(names(), ["3", "2", "0"]);
        jobs.trim(0);
        assert_eq!(names(), ["3", "0"]);
        assert!(jobs.is_open(Operation::Export) && !jobs.is_open(Operation::Import));
    }
}
