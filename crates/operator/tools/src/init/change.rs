//! The subcommands of `ringslot init`, which change a set-up. They run in its directory.
//!
//! ```text
//!     directory --> set_up --> hosts, one_address, instance, standby --> directory --> the steps that remain
//!                     '------> apply <--> the running nodes
//! ```
//!
//! 1. The files are the only record of a set-up. So those of every release work, and so do files that were edited by hand.
//! 2. A change edits only the lines that it is about. A new host gets a copy of another host's files.
//! 3. No secret is replaced, except by `apply --take-secrets`. No secret is printed.
//! 4. All files change, or none. Only `apply` contacts the nodes.

mod apply;
mod conf;
mod copies;
mod directory;
mod haproxy;
mod hosts;
mod instance;
mod memory;
mod one_address;
mod services;
mod set_up;
mod standby;
mod steps;

use crate::terminal::say_lines;
use directory::Directory;
use one_address::Switch;
use set_up::SetUp;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

type Outcome<T> = Result<T, Box<dyn Error>>;

const README: &str = "README.txt";

/// A change of a set-up.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Add hosts, whose nodes become replicas
    AddHost(hosts::AddHost),
    /// Remove hosts, and keep the number of shards
    RemoveHost(hosts::Leaving),
    /// Add hosts, whose nodes found a new shard
    AddShard(hosts::Joining),
    /// Remove hosts, and as many shards as their nodes make
    RemoveShard(hosts::Leaving),
    /// Add a second instance, such as a cache, on the same hosts
    AddInstance(instance::Options),
    /// Write a set-up for another region, which follows this one and is read-only until it is promoted
    AddStandby(standby::Options),
    /// Give up the one address, which several shards cannot have, or go back to it
    OneAddress {
        #[arg(value_enum)]
        switch: Switch,
    },
    /// Bring the running nodes in line with the files, and tell the next step
    Apply(apply::Options),
    /// On a host: turn the plain port off or on in the file of its node
    PlainPort {
        #[arg(value_enum)]
        switch: Switch,
        /// The configuration file
        file: PathBuf,
    },
}

/// Makes a change in the working directory, and prints the steps that remain.
pub fn run(command: &Command) -> Outcome<ExitCode> {
    match command {
        Command::AddHost(options) => edit(|set_up, files| hosts::add(options, set_up, files)),
        Command::RemoveHost(options) => edit(|set_up, files| hosts::remove(options, set_up, files)),
        Command::AddShard(options) => edit(|set_up, files| hosts::add_shard(options, set_up, files)),
        Command::RemoveShard(options) => edit(|set_up, files| hosts::remove_shard(options, set_up, files)),
        Command::AddInstance(options) => edit(|set_up, files| instance::add(options, set_up, files)),
        Command::AddStandby(options) => edit(|set_up, files| standby::add(options, set_up, files)),
        Command::OneAddress { switch } => edit(|set_up, files| one_address::turn(*switch, set_up, files)),
        Command::Apply(options) => apply::run(options),
        Command::PlainPort { switch, file } => one_address::turn_in_file(*switch, file),
    }
}

/// Runs a change, which returns the text of its steps. The README keeps that text.
fn edit(change: impl FnOnce(&SetUp, &mut Directory) -> Outcome<String>) -> Outcome<ExitCode> {
    let mut files = Directory::open(Path::new("."))?;
    let steps = change(&SetUp::read(&files)?, &mut files)?;
    let summary = files.summary();
    let mut readme = files.bytes(README).unwrap_or_default().to_vec();
    readme.extend(
        format!("\n--- A change of {} ---\n\n{summary}\n{steps}", chrono::Utc::now().date_naive()).bytes(),
    );
    files.put(README, readme);
    files.commit()?;
    say_lines(format!("{summary}{README} ends with this text.\n\n{steps}"));
    Ok(ExitCode::SUCCESS)
}
