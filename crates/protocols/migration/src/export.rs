//! The source's side of one job.
//!
//! ```text
//!     connecting --> [AUTH] --> ESTABLISH --> waiting-to-snapshot --> snapshotting --> replicating --REQUEST-PAUSE-->
//!     waiting-to-pause --writes are held--> failover-paused --REQUEST-FAILOVER, the cluster agrees--> failover-granted --> success
//! ```
//!
//! 1. The writes since the cut wait here until the snapshot has ended. `client-output-buffer-limit replica` bounds them.
//! 2. The pause begins when next to nothing is left to send. After PAUSED no write is sent: only expiry and eviction can
//!    still remove keys, and the target may keep those.
//! 3. Until the cluster is asked for the hand-over, any failure ends the job, and writes go on. From then on only the cluster ends
//!    it, because the target may have the slots.
//! 4. MIGRATE deletes its keys long after it was admitted. So it is stopped first, and the pause waits for those that are under way.
//! 5. An end that fails tells the other one why ([`Step::failure`]).
//!
//! Not here: the keys of the snapshot, which the shell sends between the cut and [`Export::handle_snapshot_end`].

mod unsent;

use crate::{CANCELLED, Job, Progress, State, Step};
use resp::{Login, for_each_command, write_command};
use std::collections::VecDeque;
use unsent::Unsent;

/// How often the target gets an ACK.
const ACK_MS: u64 = 1_000;
/// The most bytes of one message of the target.
const LONGEST_MESSAGE: usize = 64 << 10;
/// So few unsent bytes never put the pause off: under steady writes there may always be some.
const FEW_BYTES: u64 = 64 << 10;

/// The directives that limit a job.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How long the target may be silent.
    pub silence_ms: u64,
    /// How long writes may wait before the target asks for the slots.
    pub pause_ms: u64,
    /// How many bytes of writes may be unsent when the pause begins.
    pub unsent_at_pause: u64,
    /// So many bytes of writes may never be unsent; 0 means no limit.
    pub hard_bytes: u64,
    /// So many may be unsent for `soft_ms` only; 0 means no limit.
    pub soft_bytes: u64,
    /// See `soft_bytes`.
    pub soft_ms: u64,
    /// If more bytes of writes wait, they are compressed. The limits above count what they take then.
    pub uncompressed_bytes: Option<u64>,
}

/// What the shell has to do, in this order.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send these bytes, and call [`Export::handle_written`] then.
    Send(Vec<u8>),
    /// Take a snapshot of the slots as soon as no other one is being made.
    Snapshot,
    /// Let MIGRATE take no keys of the slots. Call [`Export::handle_migrate_stopped`] when it has none left.
    StopMigrate,
    /// Hold the writes to the slots. Call [`Export::handle_held`] when all earlier ones have been handled.
    Hold,
    /// Ask the cluster whether the target may take the slots.
    AskCluster,
    /// The job has ended: send [`Export::last_words`] and close the link, give the snapshot up, and let writes run.
    End,
}

/// One export.
#[derive(Debug)]
pub struct Export {
    job: Job,
    limits: Limits,
    /// What the target has sent, and that is no whole message yet.
    input: Vec<u8>,
    /// The commands that change libraries of functions. They are sent before the keys, or before the end of the writes.
    loads: Vec<u8>,
    /// Writes that are not handed to the shell yet.
    writes: Unsent,
    /// Bytes that the shell has got and not written.
    in_flight: u64,
    above_soft_since_ms: Option<u64>,
    acked_ms: u64,
    held_since_ms: Option<u64>,
    has_migrate_stopped: bool,
    has_asked_cluster: bool,
    /// Why the target has given up, if it has said so.
    failure_of_target: Option<String>,
    last_words: Vec<u8>,
    outputs: VecDeque<Output>,
}

impl Export {
    /// Returns the export of a new job. The shell connects to the target.
    pub fn new(job: Job, limits: Limits) -> Export {
        Export {
            acked_ms: job.created_ms,
            job,
            limits,
            input: Vec::new(),
            loads: Vec::new(),
            writes: Unsent::new(),
            in_flight: 0,
            above_soft_since_ms: None,
            held_since_ms: None,
            has_migrate_stopped: false,
            has_asked_cluster: false,
            failure_of_target: None,
            last_words: Vec::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Has the target load the library of functions with this code. Call this before the link is there, or right before
    /// [`Export::handle_held`].
    pub fn add_library(&mut self, code: &[u8]) {
        write_command(&mut self.loads, [&b"FUNCTION"[..], b"LOAD", b"REPLACE", code]);
    }

    /// Has the target delete a library that [`Export::add_library`] has given it.
    pub fn remove_library(&mut self, name: &str) {
        write_command(&mut self.loads, ["FUNCTION", "DELETE", name]);
    }

    /// Returns the job as operators see it.
    pub fn job(&self) -> &Job {
        &self.job
    }

    /// Returns whether the writes to the slots have to wait.
    pub fn holds_writes(&self) -> bool {
        self.held_since_ms.is_some()
    }

    /// Returns whether MIGRATE may take no keys of the slots.
    pub fn stops_migrate(&self) -> bool {
        (State::WaitingToPause..=State::FailoverGranted).contains(&self.job.state)
    }

    /// Returns what tells the target why the job has ended. It is empty if the target knows.
    pub fn last_words(&self) -> &[u8] {
        &self.last_words
    }

    /// Returns whether the cluster has been asked for the hand-over.
    pub fn has_asked_cluster(&self) -> bool {
        self.has_asked_cluster
    }

    /// Returns whether the target has to get the writes to the slots.
    pub fn wants_writes(&self) -> bool {
        (State::Snapshotting..=State::WaitingToPause).contains(&self.job.state)
    }

    /// Notes that the link is there, and logs in if this node has a login.
    pub fn handle_connected(&mut self, now_ms: u64, login: Option<&Login>) {
        let Some(login) = login else { return self.establish(now_ms) };
        let mut bytes = Vec::new();
        login.write(&mut bytes);
        self.send_bytes(bytes);
        self.job.set_state(State::ReadingAuthResponse, now_ms);
    }

    /// Handles what the target has sent.
    pub fn handle_bytes(&mut self, now_ms: u64, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
        while matches!(self.job.state, State::ReadingAuthResponse | State::ReadingEstablishResponse) {
            let Some(end) = self.input.iter().position(|&byte| byte == b'\n') else { break };
            let line: Vec<u8> = self.input.drain(..=end).collect();
            self.handle_reply(now_ms, String::from_utf8_lossy(&line).trim_end());
        }
        if self.job.state >= State::WaitingToSnapshot {
            let mut steps = Vec::new();
            let read = for_each_command(&self.input, |args, _| {
                let text = || args.iter().map(String::from_utf8_lossy).collect::<Vec<_>>().join(" ");
                steps.push(Step::parse(args).ok().filter(|_| Step::is_one(args)).ok_or_else(text))
            });
            steps.extend(read.is_err().then(|| Err("bytes that are no command".to_owned())));
            self.input.drain(..read.unwrap_or(self.input.len()));
            for step in steps {
                match step {
                    Ok(step) => self.handle_step(now_ms, &step),
                    Err(text) => self.fail(now_ms, &format!("Unexpected message from target: {text:.200}")),
                }
            }
        }
        if self.input.len() > LONGEST_MESSAGE {
            self.input.clear();
            self.fail(now_ms, "Unexpected message from target: it is too long");
        }
    }

    /// Notes that the link is closed or broken.
    pub fn handle_closed(&mut self, now_ms: u64) {
        let message = "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information.";
        self.fail(now_ms, message);
    }

    /// Notes that so many bytes of [`Output::Send`] are written.
    pub fn handle_written(&mut self, now_ms: u64, bytes: usize) {
        self.in_flight -= bytes as u64;
        self.look_at_unsent(now_ms);
    }

    /// Notes that the stream has reached the cut of the snapshot.
    pub fn handle_cut(&mut self, now_ms: u64) {
        if self.job.state == State::WaitingToSnapshot {
            self.job.set_state(State::Snapshotting, now_ms);
        }
    }

    /// Notes that more keys of the snapshot are sent, with so many bytes, and how many keys it has in all.
    pub fn handle_part(&mut self, keys: u64, bytes: usize, keys_expected: u64) {
        let Progress { keys_done, bytes_done, .. } = self.job.progress;
        let (keys_done, bytes_done) = (keys_done + keys, bytes_done + bytes as u64);
        let keys_expected = keys_expected.max(keys_done);
        let bytes_expected = bytes_done
            .saturating_add((keys_expected - keys_done).saturating_mul(bytes_done / keys_done.max(1)));
        self.job.progress = Progress { keys_done, keys_expected, bytes_done, bytes_expected };
    }

    /// Notes that the shell has queued all of the snapshot.
    pub fn handle_snapshot_end(&mut self, now_ms: u64) {
        if self.job.state == State::Snapshotting {
            // Keys that were removed meanwhile are not in it.
            let progress = &mut self.job.progress;
            (progress.keys_expected, progress.bytes_expected) = (progress.keys_done, progress.bytes_done);
            self.send(&Step::SnapshotEof);
            self.job.set_state(State::Replicating, now_ms);
        }
    }

    /// Takes whole commands that have changed the slots after the cut.
    pub fn handle_writes(&mut self, now_ms: u64, commands: &[u8]) {
        if self.wants_writes() {
            self.writes.push(commands, self.limits.uncompressed_bytes);
            self.look_at_unsent(now_ms);
        }
    }

    /// Notes that no MIGRATE has a key of the slots.
    pub fn handle_migrate_stopped(&mut self, now_ms: u64) {
        self.has_migrate_stopped = true;
        self.look_at_unsent(now_ms);
    }

    /// Notes that the writes to the slots are held, and that all earlier ones have been handled.
    pub fn handle_held(&mut self, now_ms: u64) {
        if self.job.state == State::WaitingToPause {
            self.writes.push(&std::mem::take(&mut self.loads), None);
            while self.writes.len() > 0 {
                self.send_writes();
            }
            self.send(&Step::Paused);
            self.job.set_state(State::FailoverPaused, now_ms);
        }
    }

    /// Notes that the cluster lets the target take the slots, under a higher epoch than this one.
    pub fn handle_granted(&mut self, now_ms: u64, epoch: u64) {
        if self.has_asked_cluster && self.job.state == State::FailoverPaused {
            let mut bytes = Vec::new();
            Step::Capa(vec![format!("epoch={epoch}")]).write(&mut bytes);
            Step::FailoverGranted.write(&mut bytes);
            self.send_bytes(bytes);
            self.job.set_state(State::FailoverGranted, now_ms);
        }
    }

    /// Ends the job as the cluster has decided: the target has the slots, or it has not, for this reason.
    pub fn handle_decision(&mut self, now_ms: u64, decision: Result<(), &str>) {
        match (decision, &self.failure_of_target) {
            (Ok(()), _) => self.end(now_ms, State::Success, ""),
            (Err(message), None) => self.end(now_ms, State::Failed, message),
            (Err(message), Some(why)) => self.end(now_ms, State::Failed, &format!("{message}: {why}")),
        }
    }

    /// Looks at the time, with the limits that are in force.
    pub fn handle_tick(&mut self, now_ms: u64, limits: Limits) {
        self.limits = limits;
        if now_ms.saturating_sub(self.job.acked_ms) > limits.silence_ms {
            self.fail(now_ms, "Timed out after too long with no interaction");
        }
        if self.held_since_ms.is_some_and(|since| now_ms.abs_diff(since) > limits.pause_ms) {
            self.fail(now_ms, "Timed out before streaming completed");
        }
        self.look_at_unsent(now_ms);
        let is_linked = (State::WaitingToSnapshot..=State::FailoverPaused).contains(&self.job.state);
        if is_linked && now_ms.abs_diff(self.acked_ms) >= ACK_MS && self.in_flight == 0 {
            self.acked_ms = now_ms;
            self.send(&Step::Ack);
        }
    }

    /// Ends the job for this reason, unless rule 3 forbids it.
    pub fn fail(&mut self, now_ms: u64, message: &str) {
        if !self.has_asked_cluster {
            self.end(now_ms, State::Failed, message);
        }
    }

    /// Ends the job for an operator, unless rule 3 forbids it.
    pub fn cancel(&mut self, now_ms: u64) {
        if !self.has_asked_cluster {
            self.end(now_ms, State::Cancelled, "");
        }
    }

    /// Returns the next thing to do. Writes are gathered while earlier bytes are being written.
    pub fn poll_output(&mut self) -> Option<Output> {
        if self.in_flight == 0 && matches!(self.job.state, State::Replicating | State::WaitingToPause) {
            self.send_writes();
        }
        self.outputs.pop_front()
    }

    fn establish(&mut self, now_ms: u64) {
        let Job { source, name, ranges, .. } = self.job.clone();
        self.send(&Step::Establish { source: source.unwrap_or_default(), name, ranges });
        self.job.set_state(State::ReadingEstablishResponse, now_ms);
    }

    /// Handles the reply to AUTH or to ESTABLISH.
    fn handle_reply(&mut self, now_ms: u64, line: &str) {
        self.job.acked_ms = now_ms;
        match (self.job.state, line.starts_with('+')) {
            (State::ReadingAuthResponse, true) => self.establish(now_ms),
            (State::ReadingAuthResponse, false) => {
                self.fail(now_ms, &format!("Failed to AUTH to target node: {}", resp::refusal_of_login(line)))
            }
            (_, true) => {
                self.send(&Step::Ack);
                self.send(&Step::of_ringslot());
                let loads = std::mem::take(&mut self.loads);
                self.send_bytes(loads);
                self.job.set_state(State::WaitingToSnapshot, now_ms);
                self.outputs.push_back(Output::Snapshot);
            }
            (_, false) => {
                self.failure_of_target = Some(line.to_owned());
                self.fail(now_ms, &format!("Received error during handshake to target: {line:.200}"))
            }
        }
    }

    fn handle_step(&mut self, now_ms: u64, step: &Step) {
        match (step, self.job.state) {
            (_, state) if state.is_final() => {}
            (Step::Ack, _) => self.job.acked_ms = now_ms,
            (Step::Capa(_), _) => {
                if let Some(why) = step.told_failure() {
                    let message = format!("The target has ended the job: {why}");
                    self.failure_of_target = Some(why);
                    self.fail(now_ms, &message);
                }
            }
            (Step::RequestPause, State::Replicating) => {
                self.job.set_state(State::WaitingToPause, now_ms);
                self.outputs.push_back(Output::StopMigrate);
            }
            (Step::RequestFailover, State::FailoverPaused) if !self.has_asked_cluster => {
                self.has_asked_cluster = true;
                self.outputs.push_back(Output::AskCluster);
            }
            _ => self.fail(now_ms, "Unexpected state machine transition"),
        }
    }

    /// Fails the job if too much is unsent (rule 1), and begins the pause if little is (rule 2).
    fn look_at_unsent(&mut self, now_ms: u64) {
        if !self.wants_writes() {
            return;
        }
        let Limits { hard_bytes, soft_bytes, soft_ms, unsent_at_pause, .. } = self.limits;
        let (unsent, memory) = (self.writes.len() + self.in_flight, self.writes.memory() + self.in_flight);
        self.job.remaining_bytes = unsent;
        let reaches = |limit: u64| limit != 0 && memory >= limit;
        self.above_soft_since_ms = reaches(soft_bytes).then(|| self.above_soft_since_ms.unwrap_or(now_ms));
        if reaches(hard_bytes)
            || self.above_soft_since_ms.is_some_and(|since| now_ms.saturating_sub(since) > soft_ms)
        {
            return self.fail(
                now_ms,
                "The writes that wait for the target have reached client-output-buffer-limit replica",
            );
        }
        if self.job.state == State::WaitingToPause
            && self.has_migrate_stopped
            && !self.holds_writes()
            && unsent <= unsent_at_pause.max(FEW_BYTES)
        {
            self.held_since_ms = Some(now_ms);
            self.outputs.push_back(Output::Hold);
        }
    }

    fn end(&mut self, now_ms: u64, state: State, message: &str) {
        if !self.job.state.is_final() {
            let is_linked = self.job.state >= State::ReadingEstablishResponse;
            if is_linked && state != State::Success && self.failure_of_target.is_none() {
                Step::failure(if state == State::Cancelled { CANCELLED } else { message })
                    .write(&mut self.last_words);
            }
            self.job.set_state(state, now_ms);
            (self.job.message, self.job.remaining_bytes) = (message.to_owned(), 0);
            self.job.write_pause_ms =
                self.held_since_ms.take().map_or(0, |since| now_ms.saturating_sub(since));
            self.outputs = [Output::End].into();
        }
    }

    fn send(&mut self, step: &Step) {
        let mut bytes = Vec::new();
        step.write(&mut bytes);
        self.send_bytes(bytes);
    }

    fn send_writes(&mut self) {
        let writes = self.writes.take();
        self.send_bytes(writes);
    }

    fn send_bytes(&mut self, bytes: Vec<u8>) {
        if !bytes.is_empty() {
            self.in_flight += bytes.len() as u64;
            self.outputs.push_back(Output::Send(bytes));
        }
    }
}

#[cfg(test)]
mod tests;
