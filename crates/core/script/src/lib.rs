//! Lua scripts and functions of one core: their state, their sandbox and what they may call.
//!
//! This crate knows no keys, no commands, no sockets, no clock and no randomness. What a script wants, it wishes from its
//! host. A script runs on a stack of its own, so it can stop at any point and the core goes on with other work.
//!
//! ```text
//!     host (crates/core/node)                             script (its own stack)
//!     load(body) ──► Sha       compiles it, once
//!     begin(sha, keys, args)   prepares it
//!     resume(Go) ───────────────────────────────────────► local v = redis.call('GET', KEYS[1])
//!       Wish::Command(GET k) ◄───────────────────────────   │ stops here
//!     runs GET                                              │
//!     resume(Reply) ────────────────────────────────────► while slow() do .. end
//!       Wish::Pause ◄────────────────────────────────────   │ after every so many instructions
//!     serves others, perhaps kills the script               │
//!     resume(Go) ───────────────────────────────────────► return v
//!       Wish::Ended ◄────────────────────────────────────
//!     write_result(reply)
//! ```
//!
//! Functions of libraries run in the same way: `begin_library` and `end_library` load them, and `begin_function` calls one.
//!
//! 1. One script or function runs at a time. Other scripts can be loaded meanwhile.
//! 2. A script that was killed fails at its next instruction, and again at each that follows, until it has ended.
//! 3. Replies and errors are those of Redis 7.2, byte for byte. `sandbox.rs` lists the differences.
//! 4. Lua has a limit of memory, for which garbage does not count. Each buffer that a script fills outside of Lua has the same
//!    limit. A script that needs more fails.
//!
//! | file | what it does |
//! |---|---|
//! | `scripting.rs` | keeps scripts and libraries, and is what the host uses |
//! | `interpreter.rs` | runs one function of Lua at a time |
//! | `fiber.rs`, `handoff.rs` | the script's own stack, and what script and host hand each other |
//! | `sandbox.rs`, `api.rs`, `functions.rs` | what scripts find: globals, the table `redis`, `redis.register_function` |
//! | `bounded.rs` | buffers with a limit |
//! | `byte_code.rs` | reads compiled code |
//! | `state.rs` | tells which libraries may keep state in their variables |
//! | `failure.rs` | errors, as scripts and as clients see them |
//! | `native/` | the functions that are written against Lua's C interface |
//! | `../lua/` | builds Lua with our repairs |
//! | `libraries/` | `cjson`, `cmsgpack`, `struct` and `bit` |
//!
//! Not here: which commands a script may run, on which keys, and for how long (`node`).

mod api;
mod bounded;
mod byte_code;
mod dialect;
mod failure;
mod fiber;
mod functions;
mod handoff;
mod header;
mod interpreter;
mod libraries;
mod native;
mod number;
mod random;
mod sandbox;
mod scripting;
mod sha1;
mod state;
mod wish;

pub use self::sha1::Sha;
pub use dialect::needs_valkey;
pub use functions::{FunctionFacts, Library};
pub use header::Flags;
pub use interpreter::{Server, Setup};
pub use libraries::JsonSettings;
pub use scripting::{Facts, LoadError, Scripting};
pub use wish::{Answer, LogLevel, Replicate, Wish};
