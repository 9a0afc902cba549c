//! A call whose arguments are made, and the requests that repeat it.
//!
//! Large commands are encoded once. Each client writes its number into its copy, where the name of its own key stands.

use super::Outcome;
use super::calls::Call;
use super::stage::Stage;
use super::words::{Size, Words};
use crate::client::Client;
use crate::replicas::count;
use crate::reply::Value;
use crate::values::{Args, args};

/// The name of a client's own key. The digits become the client's number.
pub const OWN: &[u8] = b"own_00000000";
/// Stands for a cursor, which is opened anew for each repetition.
pub const CURSOR: &[u8] = b"<cursor>";
const OPEN_CURSOR: &str = "FT.AGGREGATE index * LOAD * WITHCURSOR COUNT 1";
const DIGITS: usize = 8;
/// Only so many bytes at the beginning of an argument may have [`OWN`].
const OWN_WITHIN: usize = 80;

/// ARGV has each command behind the number of its words, and at last the number of repetitions.
const SCRIPT: &str = "local reply
    for _ = 1, tonumber(ARGV[#ARGV]) do
        local at = 1
        while at < #ARGV do
            local last = at + tonumber(ARGV[at])
            reply = redis.call(unpack(ARGV, at + 1, last))
            at = last + 1
        end
    end
    return reply";

/// Returns the first error in a reply.
pub fn error_in(reply: &Value) -> Option<String> {
    match reply {
        Value::Error(error) => Some(format!("{error:.200}")),
        Value::Array(items) => items.iter().find_map(error_in),
        _ => None,
    }
}

/// A command as RESP.
struct Encoded {
    bytes: Vec<u8>,
    /// Where each [`OWN`] ends.
    ends_of_own: Vec<usize>,
}

impl Encoded {
    fn new(args: &[Vec<u8>]) -> Encoded {
        let (mut bytes, mut ends_of_own) = (format!("*{}\r\n", args.len()).into_bytes(), Vec::new());
        for arg in args {
            bytes.extend_from_slice(format!("${}\r\n", arg.len()).as_bytes());
            let beginning = &arg[..arg.len().min(OWN_WITHIN)];
            if beginning.contains(&b'_') {
                let places = (0..beginning.len()).filter(|&at| beginning[at..].starts_with(OWN));
                ends_of_own.extend(places.map(|at| bytes.len() + at + OWN.len()));
            }
            bytes.extend_from_slice(arg);
            bytes.extend_from_slice(b"\r\n");
        }
        Encoded { bytes, ends_of_own }
    }

    /// Appends the command of the client with this number, and returns where it ends.
    fn append(&self, owner: usize, out: &mut Vec<u8>) -> usize {
        let start = out.len();
        out.extend_from_slice(&self.bytes);
        self.ends_of_own.iter().for_each(|end| write_number(&mut out[..start + end], owner));
        out.len()
    }
}

/// Overwrites the last digits of `bytes`.
fn write_number(bytes: &mut [u8], number: usize) {
    let start = bytes.len() - DIGITS;
    bytes[start..].copy_from_slice(format!("{number:0DIGITS$}").as_bytes());
}

/// The bytes of one repetition of a call.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    pub sent: usize,
    pub received: usize,
}

/// A call on a node that has the keys which it names.
pub struct Prepared {
    pub call: Call,
    /// What the clients send that then stop reading.
    idle: Vec<Args>,
    commands: Vec<Args>,
    encoded: Vec<Encoded>,
}

impl Prepared {
    /// Makes the arguments of a call, and the keys that it names.
    pub fn new(stage: &mut Stage, call: &Call, size: Size) -> Outcome<Prepared> {
        let ((idle, repeated), mut words) = (call.parts(), Words::new(stage, size));
        let (idle, commands) = (words.commands(&idle)?, words.commands(&repeated)?);
        let encoded = commands.iter().map(|args| Encoded::new(args)).collect();
        Ok(Prepared { call: call.clone(), idle, commands, encoded })
    }

    /// Runs the call twice from one client. Fails if a command gets an error, or if a write changes nothing.
    pub fn probe(&self, stage: &mut Stage) -> Outcome<Traffic> {
        let (_idle, mut client) = (self.idle_clients(stage, 1)?, stage.client());
        let mut traffic = Traffic { sent: 0, received: 0 };
        // A call that fills makes a new key each time.
        for owner in [0, usize::from(self.call.is("fills"))] {
            let mut bytes = Vec::new();
            traffic = Traffic { sent: 0, received: 0 };
            for (at, end) in self.append(owner, &mut client, &mut bytes)?.into_iter().enumerate() {
                let has_to_change = self.call.has_to_change(at);
                let mut changes = || {
                    has_to_change
                        .then(|| count(&mut stage.control, "persistence", "rdb_changes_since_last_save"))
                };
                let before = changes();
                let reply = client.send_raw(&bytes[traffic.sent..end]).and_then(|()| client.read_bytes());
                let reply = reply.map_err(|error| format!("command {} has no reply: {error}", at + 1))?;
                if let Some(error) = error_in(&Value::parse(&reply).map_err(|why| why.to_string())?) {
                    return Err(format!("the call is not accepted: command {} gets {error}", at + 1));
                }
                if has_to_change && changes() == before {
                    return Err("the call is a write that changes nothing".into());
                }
                traffic = Traffic { sent: end, received: traffic.received + reply.len() };
            }
        }
        Ok(traffic)
    }

    /// Connects so many clients that send the first part of the line. Returns none if the line has no such part.
    pub fn idle_clients(&self, stage: &Stage, count: usize) -> Outcome<Vec<Client>> {
        let connect = |_| {
            let mut client = stage.client();
            let error = self.idle.iter().find_map(|args| error_in(&client.call(args)));
            error.map_or(Ok(client), |error| Err(format!("the call is not accepted: {error}")))
        };
        (0..if self.idle.is_empty() { 0 } else { count }).map(connect).collect()
    }

    fn has_cursor(&self) -> bool {
        self.call.line.contains("<cursor>")
    }

    /// Returns the commands with a new cursor. If the node refuses one, they name none that exists.
    fn with_cursor(&self, client: &mut Client) -> Outcome<Vec<Args>> {
        let reply = client.try_call(&args(OPEN_CURSOR)).map_err(|error| error.to_string())?;
        let id = if reply.is_error() { "0".into() } else { reply.items()[1].text() };
        let mut commands = self.commands.clone();
        commands.iter_mut().flatten().filter(|arg| *arg == CURSOR).for_each(|arg| *arg = id.clone().into());
        Ok(commands)
    }

    /// Appends the commands of one repetition, and returns where each ends. `opener` is asked for a cursor, if they need one.
    pub fn append(&self, owner: usize, opener: &mut Client, out: &mut Vec<u8>) -> Outcome<Vec<usize>> {
        let mut append = |encoded: &Encoded| encoded.append(owner, out);
        Ok(match self.has_cursor() {
            true => self.with_cursor(opener)?.iter().map(|args| append(&Encoded::new(args))).collect(),
            false => self.encoded.iter().map(append).collect(),
        })
    }

    /// Makes the script that repeats the call. It declares the keys that COMMAND GETKEYS finds.
    pub fn script(&self, client: &mut Client) -> Script<'_> {
        let mut keys = Args::new();
        for command in &self.commands {
            if let Value::Array(found) = client.call(&[&args("COMMAND GETKEYS")[..], command].concat()) {
                keys.extend(found.iter().map(|key| key.bytes().to_vec()));
            }
        }
        keys.sort();
        keys.dedup();
        Script { prepared: self, encoded: encode_script(&keys, &self.commands), keys }
    }
}

/// The EVAL that repeats a call.
pub struct Script<'a> {
    prepared: &'a Prepared,
    keys: Args,
    encoded: Encoded,
}

impl Script<'_> {
    /// Appends the EVAL that repeats the call so many times, and returns where it ends. A call with a cursor runs once.
    pub fn append(
        &self,
        owner: usize,
        times: usize,
        opener: &mut Client,
        out: &mut Vec<u8>,
    ) -> Outcome<usize> {
        if self.prepared.has_cursor() {
            return Ok(encode_script(&self.keys, &self.prepared.with_cursor(opener)?).append(owner, out));
        }
        let end = self.encoded.append(owner, out);
        write_number(&mut out[..end - "\r\n".len()], times);
        Ok(end)
    }
}

fn encode_script(keys: &Args, commands: &[Args]) -> Encoded {
    let mut all: Args = vec!["EVAL".into(), SCRIPT.into(), keys.len().to_string().into()];
    all.extend_from_slice(keys);
    for command in commands {
        all.push(command.len().to_string().into());
        all.extend_from_slice(command);
    }
    all.push(format!("{:0DIGITS$}", 1).into());
    Encoded::new(&all)
}
