//! What ordinary clients send and expect when they move much data, and at what pace.

use std::fmt;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::Duration;

use super::Outcome;
use crate::reply::encode;

/// How long a client stands still, as for a garbage collection or a debugger.
const PAUSE: Duration = Duration::from_secs(5);
/// A slow link takes as long as a pause, in so many pieces.
const PIECES: usize = 50;
/// How long a client waits for the server, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);
/// The bytes of a value in a bulk load, and of an element or message.
const ITEM: usize = 10_000;

/// What many clients do at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    /// Many SETs in one transaction.
    BulkTransaction,
    /// Many SETs and GETs, all sent before any reply is read.
    WholePipeline,
    /// One large SET over a slow link.
    SlowUpload,
    /// One large SET with a pause in the middle.
    PausedUpload,
    /// One LRANGE of a large list over a slow link.
    SlowDownload,
    /// A pipeline of GETs, whose replies are read after a pause.
    PausedReader,
    /// A worker pops a large job, and reads it after a pause.
    LargeJob,
}

/// How bytes are sent or read.
#[derive(Clone, Copy)]
enum Pace {
    Quick,
    Slow,
    PauseAtFirst,
    PauseInTheMiddle,
}

/// The whole talk of one client.
pub struct Talk {
    request: Vec<u8>,
    reply: Vec<u8>,
    sending: Pace,
    reading: Pace,
}

impl Habit {
    /// All habits.
    pub const ALL: [Habit; 7] = [
        Habit::BulkTransaction,
        Habit::WholePipeline,
        Habit::SlowUpload,
        Habit::PausedUpload,
        Habit::SlowDownload,
        Habit::PausedReader,
        Habit::LargeJob,
    ];

    /// Returns the commands that store what so many clients read, if each moves so many bytes. These keys have no TTL.
    pub fn preparation(self, clients: usize, bytes: usize) -> Vec<Vec<u8>> {
        let item = vec![b'v'; ITEM];
        match self {
            Habit::SlowDownload => vec![encode(&[&b"RPUSH"[..], b"list", &item]); bytes / ITEM],
            Habit::WholePipeline | Habit::PausedReader => vec![encode(&[&b"SET"[..], b"item", &item])],
            Habit::LargeJob => vec![encode(&[&b"RPUSH"[..], b"jobs", &vec![b'v'; bytes]]); clients],
            Habit::BulkTransaction | Habit::SlowUpload | Habit::PausedUpload => Vec::new(),
        }
    }

    /// Returns the talk of a client that moves about so many bytes.
    pub fn talk(self, client: usize, bytes: usize) -> Talk {
        let set = |number: usize, bytes: usize| {
            let key = format!("new:{client}:{number}");
            encode(&[&b"SET"[..], key.as_bytes(), &vec![b'v'; bytes], b"EX", b"3600"])
        };
        let bulk = |bytes: usize| format!("${bytes}\r\n{}\r\n", "v".repeat(bytes));
        let (items, get) = (bytes / ITEM, encode(&["GET", "item"]));
        let (request, reply) = match self {
            Habit::BulkTransaction => {
                let sets = (0..items).flat_map(|number| set(number, ITEM)).collect();
                let [queued, done] = ["+QUEUED\r\n", "+OK\r\n"].map(|reply| reply.repeat(items));
                (
                    [encode(&["MULTI"]), sets, encode(&["EXEC"])].concat(),
                    format!("+OK\r\n{queued}*{items}\r\n{done}"),
                )
            }
            Habit::WholePipeline => {
                let pairs = (0..items / 2).flat_map(|number| [set(number, ITEM), get.clone()].concat());
                (pairs.collect(), format!("+OK\r\n{}", bulk(ITEM)).repeat(items / 2))
            }
            Habit::SlowUpload | Habit::PausedUpload => (set(0, bytes), "+OK\r\n".to_owned()),
            Habit::SlowDownload => {
                (encode(&["LRANGE", "list", "0", "-1"]), format!("*{items}\r\n{}", bulk(ITEM).repeat(items)))
            }
            Habit::PausedReader => (get.repeat(items), bulk(ITEM).repeat(items)),
            Habit::LargeJob => {
                (encode(&["BLPOP", "jobs", "0"]), format!("*2\r\n$4\r\njobs\r\n{}", bulk(bytes)))
            }
        };
        let (sending, reading) = match self {
            Habit::BulkTransaction | Habit::WholePipeline => (Pace::Quick, Pace::Quick),
            Habit::SlowUpload => (Pace::Slow, Pace::Quick),
            Habit::PausedUpload => (Pace::PauseInTheMiddle, Pace::Quick),
            Habit::SlowDownload => (Pace::Quick, Pace::Slow),
            Habit::PausedReader | Habit::LargeJob => (Pace::Quick, Pace::PauseAtFirst),
        };
        Talk { request, reply: reply.into_bytes(), sending, reading }
    }
}

impl fmt::Display for Habit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Habit::BulkTransaction => "bulk-transaction",
            Habit::WholePipeline => "whole-pipeline",
            Habit::SlowUpload => "slow-upload",
            Habit::PausedUpload => "paused-upload",
            Habit::SlowDownload => "slow-download",
            Habit::PausedReader => "paused-reader",
            Habit::LargeJob => "large-job",
        })
    }
}

impl Pace {
    /// Calls `handle` with one piece of the bytes after the other.
    fn in_pieces(self, bytes: &[u8], mut handle: impl FnMut(&[u8]) -> Outcome) -> Outcome {
        bytes.chunks(bytes.len().div_ceil(PIECES)).enumerate().try_for_each(|(number, piece)| {
            match self {
                Pace::Slow => sleep(PAUSE / PIECES as u32),
                Pace::PauseAtFirst if number == 0 => sleep(PAUSE),
                Pace::PauseInTheMiddle if number == PIECES / 2 => sleep(PAUSE),
                _ => {}
            }
            handle(piece)
        })
    }
}

impl Talk {
    /// Sends the whole request, and then reads the reply. Fails unless that is the expected one.
    pub fn hold(&self, port: u16) -> Outcome {
        let lost = |error: std::io::Error| format!("CLOSED: {error}");
        let mut stream = TcpStream::connect(("127.0.0.1", port)).map_err(lost)?;
        stream
            .set_read_timeout(Some(PATIENCE))
            .and_then(|()| stream.set_write_timeout(Some(PATIENCE)))
            .map_err(lost)?;
        self.sending.in_pieces(&self.request, |piece| stream.write_all(piece).map_err(lost))?;
        let mut buffer = vec![0; 64 << 10];
        self.reading.in_pieces(&self.reply, |mut expected| {
            while !expected.is_empty() {
                let most = expected.len().min(buffer.len());
                let got = stream.read(&mut buffer[..most]).map_err(lost)?;
                if got == 0 {
                    return Err("CLOSED: the reply ends early".to_owned());
                }
                if buffer[..got] != expected[..got] {
                    let first = buffer.iter().zip(expected).position(|(got, expected)| got != expected);
                    let rest = String::from_utf8_lossy(&buffer[first.unwrap_or(0)..got]);
                    return Err(format!("REFUSED: {:.80}", rest.lines().next().unwrap_or_default()));
                }
                expected = &expected[got..];
            }
            Ok(())
        })
    }
}
