//! The `ringslot` program: a Redis-compatible cluster node.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: runtime::memory::Allocator = runtime::memory::Allocator;

fn main() -> ExitCode {
    server::cli::run(std::env::args_os().skip(1).collect())
}
