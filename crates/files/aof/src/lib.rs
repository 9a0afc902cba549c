//! Append-only files: the directory that Redis 7 keeps, with checksums that Redis passes over.
//!
//! ```text
//!     appendonly.aof.manifest        names the others, in their order                      manifest
//!     appendonly.aof.1.base.rdb      the keys when the last rewrite began                  (rdb::file)
//!     appendonly.aof.1.incr.aof      the commands since then                               frames, reader
//!
//!     #RI:1:<checksum>:<replication id>:<offset>                                           an id line
//!     #RS:1:<checksum>:<length>:<offset>:<synced>  SELECT 0, SET a 1                       a frame: line and body
//!     #RS:1:<checksum>:<length>:<offset>:<synced>  MULTI, INCR a, INCR b, EXEC             each append is one frame
//!     #TS:1766200000  SET c 1                                                              what Redis writes itself
//! ```
//!
//! All functions take and return bytes; the caller reads and writes the files. The bytes to read may be anything. They
//! are read or refused with the reason, and never cause a panic.
//!
//! A *unit* is a command, or MULTI to EXEC. The reader gives out whole units only. Damage is either a *torn tail*, which
//! a crash leaves of the last appends and which may be cut off, or a *hole* in data that had been safe, with which no
//! server should start. Each frame says how much of the file was safe on the disk when the frame was written, and no
//! crash damages that part. Behind it, whole frames can follow damage only if a power cut has lost a sector, which is zeros
//! then. That tells the two apart if the writer keeps these rules:
//!
//! 1. A file begins with an id line, which is safe on the disk before the manifest names the file. After a start, a
//!    server goes on with the last file only if its last record is ours ([`Survey::is_ours`]), and begins another
//!    otherwise.
//! 2. `synced` is a length that the file had between two appends, and the bytes up to there have been synchronised.
//! 3. An increment is wholly safe on the disk before the manifest names the next one: only the last file may be torn.
//! 4. A torn tail is saved beside the file and cut off before anything is appended.
//! 5. Commands at the start of each file run in database 0, as in Redis. If each body selects its database, frames can
//!    be left out of a damaged file without sending the next ones to a wrong database.
//!
//! A frame protects the bytes before it. So an empty frame, appended after the last synchronisation, protects a file to
//! which nothing more is written.
//!
//! [`Appender`] decides what a running node writes, fsyncs and rewrites. [`times`] and [`kept`] let an operator go back to an earlier second.

mod aftermath;
mod appender;
mod buffer;
mod check;
mod found;
pub mod frames;
pub mod group_commit;
pub mod kept;
pub mod manifest;
mod preamble;
mod reader;
mod rewrites;
mod search;
mod survey;
pub mod times;
mod units;
mod write_pace;
mod zeros;

pub use appender::{Appender, Batch, Covered};
pub use buffer::Record;
pub use check::{Check, FileReport, Read, Repair, Valid, blank};
pub use found::Found;
pub use manifest::Manifest;
pub use reader::{Piece, Reader};
pub use rewrites::Rewrites;
pub use survey::{Damage, Intact, Refusal, Survey, TornTail};
pub use write_pace::WritePace;
