//! The messages on the link of a job: CLUSTER SYNCSLOTS with a word.

use crate::{RangesError, SlotRanges};
use resp::{Args, write_command};
use std::time::Duration;

/// The length of the name of a job, and of a node.
pub const NAME_LEN: usize = 40;

/// Why an operator's job has ended.
pub const CANCELLED: &str = "Cancelled by user";

/// How long an end that gives up keeps the link for its [`Step::failure`]. To close a socket with unread bytes resets the
/// connection, and the other end may lose what it has not read.
pub const FAREWELL: Duration = Duration::from_secs(5);

/// What stands before the reason of [`Step::failure`], and the most characters of it that are kept.
const FAILED: &str = "failed=";
const REASON: usize = 400;

/// One message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The source begins a job. Only this step is answered.
    Establish {
        /// The id of the source.
        source: String,
        /// The name of the job.
        name: String,
        /// Its slots.
        ranges: SlotRanges,
    },
    /// The sender is alive.
    Ack,
    /// The sender tells what it can do. Valkey ignores all of it.
    Capa(Vec<String>),
    /// The source has sent all keys. The writes since the beginning of the snapshot follow.
    SnapshotEof,
    /// The target asks the source to hold the writes to the slots.
    RequestPause,
    /// The source holds these writes, and has sent all earlier ones.
    Paused,
    /// The target asks whether it may take the slots.
    RequestFailover,
    /// The target may take the slots.
    FailoverGranted,
    /// The target tells its replicas and its AOF that a job has ended.
    Finish {
        /// The name of the job.
        name: String,
        /// Whether the target has taken the slots.
        has_succeeded: bool,
        /// Why it has not.
        message: String,
    },
}

/// Why a CLUSTER SYNCSLOTS is no step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    /// The word or one of its arguments is unknown or missing.
    #[error("syntax error")]
    Syntax,
    /// The slots of ESTABLISH are wrong.
    #[error(transparent)]
    Ranges(#[from] RangesError),
}

impl Step {
    /// Returns whether a command is CLUSTER SYNCSLOTS.
    pub fn is_one(args: Args<'_>) -> bool {
        let is = |at: usize, word: &[u8]| args.try_get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word));
        is(0, b"cluster") && is(1, b"syncslots")
    }

    /// Returns the step by which a source says that it is not Valkey.
    pub fn of_ringslot() -> Step {
        Step::Capa(vec!["ringslot".to_string()])
    }

    /// Returns the last step of an end that gives up. It is a CAPA, so that servers which do not know it pass it over.
    pub fn failure(why: &str) -> Step {
        Step::Capa(vec![format!("{FAILED}{why}")])
    }

    /// Returns the reason of a [`Step::failure`], fit for one line of the log.
    pub fn told_failure(&self) -> Option<String> {
        let Step::Capa(words) = self else { return None };
        let why = words.iter().find_map(|word| word.strip_prefix(FAILED))?;
        Some(why.chars().take(REASON).map(|letter| if letter.is_control() { '?' } else { letter }).collect())
    }

    /// Reads a whole CLUSTER SYNCSLOTS.
    pub fn parse(args: Args<'_>) -> Result<Step, StepError> {
        let word = args.try_get(2).ok_or(StepError::Syntax)?;
        let simple = [
            Step::Ack,
            Step::SnapshotEof,
            Step::RequestPause,
            Step::Paused,
            Step::RequestFailover,
            Step::FailoverGranted,
        ];
        match &word.to_ascii_lowercase()[..] {
            b"establish" => parse_establish(args),
            b"finish" => parse_finish(args),
            b"capa" => Ok(Step::Capa(args.from(3).iter().map(text).collect())),
            _ => simple
                .into_iter()
                .find(|step| word.eq_ignore_ascii_case(step.word().as_bytes()))
                .ok_or(StepError::Syntax),
        }
    }

    /// Returns the word behind CLUSTER SYNCSLOTS.
    pub fn word(&self) -> &'static str {
        match self {
            Step::Establish { .. } => "ESTABLISH",
            Step::Ack => "ACK",
            Step::Capa(_) => "CAPA",
            Step::SnapshotEof => "SNAPSHOT-EOF",
            Step::RequestPause => "REQUEST-PAUSE",
            Step::Paused => "PAUSED",
            Step::RequestFailover => "REQUEST-FAILOVER",
            Step::FailoverGranted => "FAILOVER-GRANTED",
            Step::Finish { .. } => "FINISH",
        }
    }

    /// Appends the command.
    pub fn write(&self, into: &mut Vec<u8>) {
        let mut args = ["CLUSTER", "SYNCSLOTS", self.word()].map(String::from).to_vec();
        match self {
            Step::Establish { source, name, ranges } => {
                args.extend(["SOURCE", source, "NAME", name, "SLOTSRANGE"].map(String::from));
                args.extend(ranges.arguments());
            }
            Step::Capa(abilities) => args.extend_from_slice(abilities),
            Step::Finish { name, has_succeeded, message } => {
                let state = if *has_succeeded { "SUCCESS" } else { "FAILED" };
                args.extend(["STATE", state, "NAME", name, "MESSAGE", message].map(String::from));
            }
            _ => {}
        }
        write_command(into, &args);
    }
}

fn text(arg: &[u8]) -> String {
    String::from_utf8_lossy(arg).into_owned()
}

/// Reads the name of a job or a node.
fn name(arg: Option<&[u8]>) -> Result<String, StepError> {
    let is_name = |arg: &&[u8]| arg.len() == NAME_LEN && arg.iter().all(u8::is_ascii_graphic);
    arg.filter(is_name).map(text).ok_or(StepError::Syntax)
}

fn parse_establish(args: Args<'_>) -> Result<Step, StepError> {
    let (mut source, mut job, mut ranges, mut at) = (None, None, None, 3);
    while let Some(option) = args.try_get(at) {
        at += 1;
        let named = match &option.to_ascii_lowercase()[..] {
            b"source" if source.is_none() => &mut source,
            b"name" if job.is_none() => &mut job,
            b"slotsrange" if ranges.is_none() => {
                ranges = Some(SlotRanges::parse(args, &mut at)?);
                continue;
            }
            _ => return Err(StepError::Syntax),
        };
        *named = Some(name(args.try_get(at))?);
        at += 1;
    }
    match (source, job, ranges) {
        (Some(source), Some(name), Some(ranges)) => Ok(Step::Establish { source, name, ranges }),
        _ => Err(StepError::Syntax),
    }
}

fn parse_finish(args: Args<'_>) -> Result<Step, StepError> {
    let value = |option: &[u8]| {
        let at = (3..args.len()).step_by(2).find(|&at| args.get(at).eq_ignore_ascii_case(option))?;
        args.try_get(at + 1)
    };
    let has_succeeded = match value(b"state").map(<[u8]>::to_ascii_lowercase).as_deref() {
        Some(b"success") => true,
        Some(b"failed") => false,
        _ => return Err(StepError::Syntax),
    };
    let message = value(b"message").map(text).unwrap_or_default();
    Ok(Step::Finish { name: name(value(b"name"))?, has_succeeded, message })
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn words(text: &str) -> Vec<String> {
        format!("CLUSTER SYNCSLOTS {text}")
            .replace('$', &"a".repeat(NAME_LEN))
            .split(' ')
            .map(String::from)
            .collect()
    }

    #[test]
    fn steps_are_written_as_they_are_read() {
        for text in [
            "ESTABLISH SOURCE $ NAME $ SLOTSRANGE 3300 3301 10 11",
            "ACK",
            "CAPA one two",
            "SNAPSHOT-EOF",
            "REQUEST-PAUSE",
            "PAUSED",
            "REQUEST-FAILOVER",
            "FAILOVER-GRANTED",
            "FINISH STATE FAILED NAME $ MESSAGE why",
        ] {
            let (mut sent, mut written) = (Vec::new(), Vec::new());
            write_command(&mut sent, words(text));
            Step::parse(OwnedBatch::of(&words(text)).args(0)).expect(text).write(&mut written);
            assert_eq!(written, sent, "{text}");
        }
    }

    #[test]
    fn incomplete_steps_are_refused() {
        for text in [
            "NONSENSE",
            "ESTABLISH SOURCE $ NAME $",
            "ESTABLISH SOURCE short",
            "FINISH NAME $",
            "FINISH STATE",
        ] {
            assert_eq!(Step::parse(OwnedBatch::of(&words(text)).args(0)), Err(StepError::Syntax), "{text}");
        }
    }
}
