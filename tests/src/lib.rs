//! Shared parts of the black-box suites: servers, clients that send raw bytes, and the comparison of replies.
//!
//! Nothing here uses a crate of the server. A suite sees what any client sees: a binary with a command line, and
//! sockets. Replies are compared with those of a `redis-server` 7.0, the *reference*. They have to be
//! equal byte for byte.
//!
//! ```text
//!     program ── finds the two binaries            reply ── where a reply ends, what it says
//!        │                                           │
//!     server ── starts one, waits, ends it  ◄──►  client ── raw RESP over TCP or a unix socket
//!        │                                           │
//!        └────────────── pair ───────────────────────┘
//!                 a subject beside a reference
//!                   ▲                    ▲
//!            script (case files)   generator (seeded), shrink (makes a failure small)
//! ```
//!
//! A test of a cluster has three more parts. A [`cluster::Cluster`] joins servers, a [`router::Router`] sends each command to
//! the node that serves its key, and a [`history::History`] tells whether an acknowledged write is lost or doubled.
//!
//! Rules for all suites:
//! 1. If a program is missing, the test fails and says how to install it. No test is skipped in silence: one that
//!    `make test` cannot run is ignored, with a reason that names the command which runs it ([`needs`]).
//! 2. No test sleeps for a fixed time: [`wait::until`] looks again and again until a deadline. No test asserts that
//!    something was quick: it asserts on order or counts.
//! 3. Each process is ended by its pid when the value that started it is dropped, also after a panic.
//! 4. Random choices come from a seed that the test prints.

pub mod active_cores;
pub mod certificates;
pub mod client;
pub mod cluster;
pub mod compare;
pub mod containers;
pub mod counters;
pub mod crashes;
pub mod disk;
pub mod duel;
pub mod exceptions;
pub mod failovers;
pub mod generator;
pub mod history;
pub mod http;
pub mod launcher;
pub mod memory;
pub mod mirror;
pub mod moments;
pub mod namespaces;
pub mod needs;
pub mod nodes;
pub mod options;
pub mod pair;
pub mod peers;
pub mod preload;
pub mod process;
pub mod program;
pub mod proxy;
pub mod random;
pub mod replicas;
pub mod reply;
pub mod router;
pub mod s3;
pub mod script;
pub mod scripts;
pub mod server;
pub mod shrink;
mod subject;
pub mod together;
pub mod tools;
pub mod values;
pub mod wait;
