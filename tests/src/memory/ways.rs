//! The ways in which clients repeat a call.
//!
//! A cell goes in rounds, each with twice the work of the last. It ends with the first round that has hardly raised the peak of
//! the resident memory. So a command whose memory is bounded costs few calls, and one whose memory grows with the work is driven
//! until it breaks the promise.
//!
//! 1. A client that reads has to get all its replies. Only a call that is `refusable` may get errors, and not only errors.
//! 2. A client that reads asks for no more at once than fits beside the cache, where the node cannot make it wait: in a
//!    transaction, and in a pipeline whose commands and replies are both large.

use std::fmt;
use std::thread;
use std::time::Duration;

use super::calls::Call;
use super::request::{Prepared, Script, Traffic};
use super::skimmer::Skimmer;
use super::stage::Stage;
use super::{MB, Outcome};
use crate::client::Client;
use crate::reply::encode;
use crate::wait;

const CLIENTS: usize = 16;
/// So many clients do not read.
const IDLE_CLIENTS: usize = 8;
/// The last round has 2 to the power of this times the work of the first.
const DOUBLINGS: u32 = 8;
/// A round is the last one if it raises the peak by less than this, and a sixth of what the earlier rounds have.
const RISE_BYTES: u64 = 3 * MB / 2;
/// What all clients that read may make the node hold at once.
const HELD_BYTES: usize = 12 << 20;
/// A reply of this size is large.
const LARGE_BYTES: usize = 32 << 10;
/// The replies that a client leaves unread in the first round. The kernel's buffers take up to 4 MB.
const UNREAD_BYTES: usize = 3 << 20;
/// A lone transaction is spared however long it is, so its rounds end at this size.
const LONE_BYTES: usize = 200 << 20;
/// A client that does not read gives up sending when its socket has taken nothing for so long.
const BLOCKED: Duration = Duration::from_millis(30);
/// A node has done what it will do for clients that do not read when so many looks find no change.
const QUIET_LOOKS: usize = 3;
/// The memory that a node may keep after a cell without counting it: partly used pages of the allocator, and spare buffers.
const KEPT_BYTES: u64 = 32 * MB;
const KEPT_BYTES_OF_A_CORE: u64 = 16 * MB;

/// How a call is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Each command waits for the reply to the last one.
    Plain,
    /// Several calls are sent before a reply is read.
    Pipeline,
    /// Several calls are one transaction.
    Multi,
    /// A script repeats the call.
    Script,
    /// Clients send pipelines, and read nothing.
    Unread,
    /// A client sends a long transaction, and reads nothing.
    UnreadMulti,
    /// The call makes new keys until the node refuses it, and then goes on with eviction.
    Fill,
}

impl Way {
    /// All ways.
    pub const ALL: [Way; 7] =
        [Way::Plain, Way::Pipeline, Way::Multi, Way::Script, Way::Unread, Way::UnreadMulti, Way::Fill];

    pub(super) fn suits(self, call: &Call) -> bool {
        let is_allowed = match self {
            Way::Multi | Way::UnreadMulti => !call.has("no_multi") && !call.is("session"),
            Way::Script => !call.has("noscript") && !call.is("noscript") && !call.is("session"),
            _ => true,
        };
        is_allowed && call.is("fills") == (self == Way::Fill)
    }

    pub(super) fn suits_traffic(self, traffic: Traffic) -> bool {
        !matches!(self, Way::Unread | Way::UnreadMulti) || traffic.received >= LARGE_BYTES
    }

    /// Returns how many calls a client may send at once, if so many clients do that.
    fn most_at_once(self, traffic: Traffic, clients: usize) -> usize {
        let held = match self {
            Way::Multi => traffic.sent + traffic.received,
            Way::Pipeline => traffic.sent.min(traffic.received),
            _ => 1,
        };
        (HELD_BYTES / clients / held).max(1)
    }
}

impl fmt::Display for Way {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Way::Plain => "plain",
            Way::Pipeline => "pipeline",
            Way::Multi => "multi",
            Way::Script => "script",
            Way::Unread => "unread",
            Way::UnreadMulti => "unread-multi",
            Way::Fill => "fill",
        })
    }
}

/// Runs a cell, and returns its figures in words.
pub fn run(stage: &mut Stage, prepared: &Prepared, traffic: Traffic, way: Way) -> Outcome<String> {
    stage.reset_peak();
    let idle = prepared.idle_clients(stage, IDLE_CLIENTS)?;
    let peak = match way {
        Way::Unread | Way::UnreadMulti => leave_unread(stage, prepared, traffic, way)?,
        _ => read_all(stage, prepared, traffic, way)?,
    };
    drop(idle);
    stage.judge_count(KEPT_BYTES, KEPT_BYTES_OF_A_CORE, prepared.call.is("sparse"))?;
    stage.judge_peak()?;
    stage.judge_bystanders()?;
    Ok(format!("{} bytes in, {} out, peak {} MB", traffic.sent, traffic.received, peak / MB))
}

/// Runs rounds with the factors 1, 2, 4 and so on up to `most`, as long as the peak rises. Returns the peak.
fn in_rounds(
    stage: &mut Stage,
    most: usize,
    mut round: impl FnMut(&mut Stage, usize) -> Outcome,
) -> Outcome<u64> {
    let (at_first, mut peak) = (stage.figures().resident, 0);
    for factor in (0..=DOUBLINGS).map(|doublings| 1 << doublings).take_while(|factor| *factor <= most.max(1))
    {
        let outcome = round(stage, factor);
        // A broken promise is often the reason for an error.
        let last = std::mem::replace(&mut peak, stage.judge_peak()?);
        outcome?;
        if peak < last + RISE_BYTES + last.saturating_sub(at_first) / 6 {
            break;
        }
    }
    Ok(peak)
}

/// Has one client send ever more calls at once, and then many clients go on for ever longer.
fn read_all(stage: &mut Stage, prepared: &Prepared, traffic: Traffic, way: Way) -> Outcome<u64> {
    let script = (way == Way::Script).then(|| prepared.script(&mut stage.control));
    let reader = |owner| Reader {
        client: stage.skimmer(),
        opener: stage.client(),
        bytes: Vec::new(),
        owner,
        prepared,
        script: script.as_ref(),
        way,
        accepted: 0,
        refusal: None,
    };
    let mut readers: Vec<Reader> = (0..CLIENTS).map(reader).collect();
    if way != Way::Plain {
        let most = way.most_at_once(traffic, 1);
        in_rounds(stage, most / 4, |_, factor| readers[0].repeat(most.min(4 * factor)))?;
    }
    let at_once = if way == Way::Plain { 1 } else { way.most_at_once(traffic, CLIENTS).min(2) };
    let peak = in_rounds(stage, usize::MAX, |_, factor| {
        thread::scope(|scope| {
            let threads: Vec<_> = readers
                .iter_mut()
                .map(|reader| scope.spawn(move || (0..factor).try_for_each(|_| reader.repeat(at_once))))
                .collect();
            threads.into_iter().try_for_each(|thread| thread.join().expect("a client does not panic"))
        })
    })?;
    if let Some(refusal) = readers.iter().find_map(|reader| reader.refusal.as_ref()) {
        stage.wear_out();
        if readers.iter().all(|reader| reader.accepted == 0) {
            return Err(format!("REFUSED: no call is accepted: {refusal}"));
        }
    }
    Ok(peak)
}

/// A client that reads its replies.
struct Reader<'a> {
    client: Skimmer,
    /// Opens the cursors of the call.
    opener: Client,
    /// The commands that are being sent.
    bytes: Vec<u8>,
    owner: usize,
    prepared: &'a Prepared,
    script: Option<&'a Script<'a>>,
    way: Way,
    /// How often all replies were free of errors.
    accepted: usize,
    refusal: Option<String>,
}

impl Reader<'_> {
    /// Sends the call so many times, and reads the replies.
    fn repeat(&mut self, times: usize) -> Outcome {
        let Reader { client, opener, bytes, owner, prepared, way, .. } = self;
        bytes.clear();
        let ends = match self.script {
            Some(script) => vec![script.append(*owner, times, opener, bytes)?],
            None => batch(prepared, *way, *owner, times, opener, bytes)?,
        };
        let (mut start, mut error) = (0, None);
        for ends in ends.chunks(if *way == Way::Plain { 1 } else { ends.len() }) {
            let end = ends[ends.len() - 1];
            let found = client.exchange(&bytes[start..end], ends.len());
            error =
                error.or(found.map_err(|why| format!("CLOSED: a client that reads has no reply: {why}"))?);
            start = end;
        }
        match error {
            None => self.accepted += 1,
            Some(error) if self.prepared.call.is("refusable") => self.refusal = Some(error),
            Some(error) => return Err(format!("REFUSED: {error}")),
        }
        Ok(())
    }
}

/// Appends the commands that repeat a call so many times, and returns where each ends.
fn batch(
    prepared: &Prepared,
    way: Way,
    owner: usize,
    times: usize,
    opener: &mut Client,
    out: &mut Vec<u8>,
) -> Outcome<Vec<usize>> {
    let bracket = |name: &str, out: &mut Vec<u8>| {
        matches!(way, Way::Multi | Way::UnreadMulti).then(|| {
            out.extend(encode(&[name]));
            out.len()
        })
    };
    let mut ends = Vec::from_iter(bracket("MULTI", out));
    for _ in 0..times {
        ends.extend(prepared.append(owner, opener, out)?);
    }
    ends.extend(bracket("EXEC", out));
    Ok(ends)
}

/// Has clients ask for ever more replies, and read none. The node may close them, or stop reading from them.
fn leave_unread(stage: &mut Stage, prepared: &Prepared, traffic: Traffic, way: Way) -> Outcome<u64> {
    let count = if way == Way::Unread { IDLE_CLIENTS } else { 1 };
    let times = (UNREAD_BYTES * IDLE_CLIENTS / count).div_ceil(traffic.received);
    let (mut clients, mut bytes) = (Vec::new(), Vec::new());
    // The replies of the last round would be several times the promise.
    let most = if count == 1 { (LONE_BYTES / (times * traffic.sent)).min(32) } else { 32 };
    in_rounds(stage, most, |stage, factor| {
        clients = (0..count).map(|_| stage.client()).collect();
        for (owner, client) in clients.iter_mut().enumerate() {
            bytes.clear();
            batch(prepared, way, owner, times * factor, &mut stage.control, &mut bytes)?;
            stage.lone_request = if count == 1 { bytes.len() as u64 } else { 0 };
            // A transaction that is cut short would not run.
            send_while_taken(client, &bytes, if count == 1 { 30 * BLOCKED } else { BLOCKED });
        }
        await_quiet(stage);
        Ok(())
    })
}

fn send_while_taken(client: &mut Client, mut bytes: &[u8], patience: Duration) {
    while let Ok(taken @ 1..) = client.send_some(bytes, patience) {
        bytes = &bytes[taken..];
        if bytes.is_empty() {
            return;
        }
    }
}

/// Waits until the node runs no other command than the INFO that looks, and does not grow.
fn await_quiet(stage: &mut Stage) {
    let (mut last, mut quiet) = (stage.figures(), 0);
    wait::until(Duration::from_secs(60), || {
        let now = stage.figures();
        let is_quiet = now.commands <= last.commands + 1 && now.resident <= last.resident;
        (last, quiet) = (now, if is_quiet { quiet + 1 } else { 0 });
        (quiet >= QUIET_LOOKS).then_some(())
    });
}
