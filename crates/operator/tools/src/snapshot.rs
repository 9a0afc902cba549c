//! Fetches a snapshot of a node as a replica does, and keeps it as an RDB file.
//!
//! ```text
//!     INFO, REPLCONF rdb-only 1 --> handshake, PSYNC ? -1 --+FULLRESYNC id offset--> snapshot --> file
//!          '--- the offset before: is it at most that of the snapshot? ----'
//! ```
//!
//! 1. A snapshot has every write that was acknowledged before it was asked for. A Redis node that is writing a snapshot to its
//!    disk gives that one to a replica which comes later. Its offset tells this, and then the node is asked again.
//! 2. The file is read while it comes: its version, its structure, the number of its keys and its checksum.

use crate::client::{Address, Client, Login, info_field};
use crate::key_reader::LONGEST_STRING;
use crate::terminal::printable_message;
use crate::transport::Stream;
use indicatif::ProgressBar;
use rdb::file::{Inspector, LeftOut};
use replication::{Event, Greeting, Link};
use sha2::{Digest, Sha256};
use std::error::Error;
use std::fs::File;
use std::io::{Read, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

/// Bytes that are read from the socket at once.
const PIECE: usize = 256 << 10;
/// The magic and the version of an RDB file.
const HEADER: usize = 9;
/// How long to wait until a node is asked again.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The error of a snapshot that was cancelled.
pub const CANCELLED: &str = "cancelled";

/// A snapshot that has begun.
pub struct Snapshot {
    /// When it began.
    pub began: SystemTime,
    /// The replication id of the node.
    pub replication_id: String,
    /// The offset of the replication stream whose state the snapshot has.
    pub offset: u64,
    address: Address,
    stream: Stream,
    link: Link,
    /// Bytes that came with the beginning.
    received: Vec<u8>,
}

/// What a complete file has.
pub struct Received {
    /// Its first bytes: the magic and the version.
    pub header: String,
    pub bytes: u64,
    /// How many keys it has, without those that are left out.
    pub keys: u64,
    /// What a Ringslot node would leave out when it loads the file.
    pub left_out: LeftOut,
    /// The SHA-256 of the file, hexadecimal.
    pub sha256: String,
}

/// The position of a node in its replication stream.
struct StreamPosition {
    id: String,
    offset: u64,
}

impl Snapshot {
    /// Asks a node for a snapshot, and waits until it begins. Fails if the node refuses, or when `is_cancelled` is set.
    pub fn begin(
        address: &Address,
        login: &Login,
        is_cancelled: &AtomicBool,
    ) -> Result<Snapshot, Box<dyn Error>> {
        let mut before = None;
        loop {
            let mut client = Client::connect(address, login)?;
            let position = match before.take() {
                Some(position) => position,
                None => position(&client.text(&["INFO", "replication"])?),
            };
            // Nodes that do not know this option send the stream after the snapshot, which does no harm.
            client.try_call(&["REPLCONF", "rdb-only", "1"])?;
            let snapshot = ask(client, is_cancelled)?;
            if snapshot.replication_id != position.id || snapshot.offset >= position.offset {
                return Ok(snapshot);
            }
            before = Some(position);
            drop(snapshot);
            std::thread::sleep(AGAIN_AFTER);
        }
    }

    /// Receives the snapshot into a file, and brings the file to the disk. Fails if the snapshot is not whole.
    pub fn write_to(
        mut self,
        file: &mut File,
        bar: &ProgressBar,
        is_cancelled: &AtomicBool,
    ) -> Result<Received, Box<dyn Error>> {
        let mut inspector = Inspector::new(LONGEST_STRING, u64::MAX).leave_out();
        let (mut hash, mut header, mut bytes) = (Sha256::new(), Vec::new(), 0);
        let mut is_complete = false;
        while !is_complete {
            let mut input = &self.received[..];
            while let Some(event) = self.link.next(&mut input)? {
                match event {
                    Event::Payload(Some(length)) => bar.set_length(length),
                    Event::Snapshot(piece) => {
                        inspector.inspect(piece).map_err(|why| unreadable(&self.address, &why))?;
                        file.write_all(piece)?;
                        hash.update(piece);
                        header.extend(piece.iter().take(HEADER - header.len()));
                        bytes += piece.len() as u64;
                        bar.inc(piece.len() as u64);
                    }
                    Event::SnapshotEnds => {
                        is_complete = true;
                        break;
                    }
                    _ => {}
                }
            }
            if !is_complete {
                receive(&self.address, &mut self.stream, &mut self.received, is_cancelled)?;
            }
        }
        let keys = inspector.keys().map_err(|why| unreadable(&self.address, &why))?;
        file.sync_all()?;
        bar.finish_and_clear();
        let digest = hash.finalize();
        Ok(Received {
            header: String::from_utf8_lossy(&header).into_owned(),
            bytes,
            keys,
            left_out: inspector.left_out().cloned().unwrap_or_default(),
            sha256: hexadecimal(&digest),
        })
    }
}

/// Returns bytes as hexadecimal text.
pub fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unreadable(address: &Address, why: &dyn Error) -> String {
    format!("the snapshot of {address} cannot be used: {}", printable_message(why))
}

/// Returns the position that INFO replication tells.
fn position(info: &str) -> StreamPosition {
    StreamPosition {
        id: info_field(info, "master_replid").to_owned(),
        offset: info_field(info, "master_repl_offset").parse().unwrap_or(0),
    }
}

/// Does the handshake of a replica, and waits until the snapshot begins.
fn ask(client: Client, is_cancelled: &AtomicBool) -> Result<Snapshot, Box<dyn Error>> {
    let address = client.address().clone();
    let mut stream = client.into_stream();
    let (mut link, mut received) = (Link::new(Greeting::default()), Vec::new());
    let (id, offset, rest) = 'begun: loop {
        stream.write_all(&link.take_output())?;
        receive(&address, &mut stream, &mut received, is_cancelled)?;
        let mut input = &received[..];
        while let Some(event) = link.next(&mut input).map_err(|error| format!("{address}: {error}"))? {
            if let Event::FullSync(id, offset) = event {
                break 'begun (id, offset, input.to_vec());
            }
        }
    };
    Ok(Snapshot {
        began: SystemTime::now(),
        replication_id: id.to_string(),
        offset,
        address,
        stream,
        link,
        received: rest,
    })
}

/// Waits for bytes. Fails if the connection ends, or when the work is cancelled.
fn receive(
    address: &Address,
    stream: &mut Stream,
    into: &mut Vec<u8>,
    is_cancelled: &AtomicBool,
) -> Result<(), Box<dyn Error>> {
    into.resize(PIECE, 0);
    let length = stream.read(into).map_err(|error| format!("{address} sends no more: {error}"))?;
    into.truncate(length);
    if is_cancelled.load(Ordering::Relaxed) {
        return Err(CANCELLED.into());
    }
    match length {
        0 => Err(format!("{address} has closed the connection before its snapshot was complete").into()),
        _ => Ok(()),
    }
}
