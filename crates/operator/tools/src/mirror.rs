//! `ringslot mirror`: copies a running server or cluster into another one, and keeps following it.
//!
//! ```text
//!     source primary --PSYNC, or keyspace events--> feed (a thread) --> spool
//!                                                                         |
//!     follower (one thread):   snapshot --> load ------------------.      |
//!                              commands --> tracker --> replay -----+--> target
//!                                              '--> DUMP of a key, or a sweep of slots
//! ```
//!
//! 1. A command is sent to the target once at most. Whenever its effect is in doubt, its keys are dumped at the source and
//!    restored. Whenever a slot is in doubt, all of its keys are compared.
//! 2. The [`tracker`] knows which offsets of the stream a dump includes, so no command is replayed onto a value that has it.
//! 3. Nothing is kept across a restart but the [`marker`] in the target. A new run copies everything again.
//! 4. With a filter, both sides show only the keys that it takes, under the source's numbers of databases. So no step sees others.
//!
//! docs/internals/mirror.md has the reasons.

mod changes;
mod compare;
mod copy;
mod definitions;
mod dry_run;
mod ending;
mod family;
mod fault;
mod follower;
pub(crate) mod indexes;
mod key;
mod lineage;
mod marker;
mod nodes;
mod report;
mod shard;
mod tally;
mod territory;
mod tracker;

pub(crate) use nodes::Info;

use crate::filter::Filter;
use fault::{Fault, Step};
use follower::Follower;
use nodes::{Purpose, SOURCE, Side, TARGET, Url};
use report::{Progress, Report};
use signal_hook::consts::{SIGINT, SIGTERM};
use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// How often a standby tries to reach its sides at its start.
const OPEN_EVERY: Duration = Duration::from_secs(1);

const URLS: &str = "\
URLs:
  redis://[user[:password]@]host:port[,host:port..]      a server and its replicas, or nodes of a cluster
  redis+sentinel://[user[:password]@]host:port,../name   Sentinels, and the name of their primary
  rediss://.. and rediss+sentinel://..                   the same with TLS
Options follow a question mark, with & between them:
  password-file=FILE, sentinel-user=NAME, sentinel-password-file=FILE,
  cacert=FILE, cert=FILE, key=FILE, sni=HOST, insecure=yes

To switch over, stop the writers and press Ctrl-C. The mirror catches up, and exits with 0.";

/// Options of `ringslot mirror`.
#[derive(Debug, clap::Args)]
#[command(after_help = URLS)]
pub struct Options {
    /// The source, which is only read
    #[arg(long, value_name = "URL")]
    from: String,
    /// The target
    #[arg(long, value_name = "URL")]
    to: String,
    /// Compare both sides and write nothing; the exit code is 0 if they are equal
    #[arg(long, conflicts_with_all = ["replace", "allow_empty", "scan", "standby"])]
    compare: bool,
    /// Tell what the first copy would write, replace, delete and skip, and change nothing
    #[arg(long, conflicts_with = "compare")]
    dry_run: bool,
    /// Let applications and other mirrors write the target's keys that the filters leave out
    #[arg(long)]
    shared: bool,
    /// Allow a target that is not empty, and delete there what the source does not have
    #[arg(long)]
    replace: bool,
    /// Begin even if the source seems to have lost data that the target has
    #[arg(long)]
    allow_empty: bool,
    /// Let the target evict keys, as a cache does
    #[arg(long)]
    allow_evictions: bool,
    /// Use SCAN, DUMP and keyspace events, and do not try PSYNC
    #[arg(long)]
    scan: bool,
    /// Wait for sides that are down at the start. At SIGINT or SIGTERM, exit at once and leave the target to the next run
    #[arg(long)]
    standby: bool,
    /// Leave out the definitions of search indexes
    #[arg(long)]
    skip_indexes: bool,
    /// Where to keep what the target has not taken yet [default: $TMPDIR, or /var/tmp]
    #[arg(long, value_name = "DIRECTORY")]
    spool_dir: Option<PathBuf>,
    /// The most disk space for that, for each shard of the source
    #[arg(long, value_name = "MB", default_value_t = 8192, value_parser = clap::value_parser!(u32).range(1..))]
    spool_limit: u32,
    /// The time between two lines of progress
    #[arg(long, value_name = "SECONDS", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    interval: u16,
    #[command(flatten)]
    filter: Filter,
}

/// Mirrors until a signal ends the work, or compares. Fails if something cannot be carried.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    // The URLs are not parsed by clap, whose errors would repeat a password.
    let from = Url::parse(&options.from).map_err(|why| format!("--from: {why}"))?;
    let to = Url::parse(&options.to).map_err(|why| format!("--to: {why}"))?;
    let filter = options.filter.checked()?;
    if options.shared && !filter.is_active() {
        return Err("--shared needs filters that say which keys of the target are the mirror's.".into());
    }
    if options.compare {
        let source = Side::open(SOURCE, from, Purpose::Reading, &filter)?;
        return Ok(compare::run(source, Side::open(TARGET, to, Purpose::Reading, &filter)?, options)?);
    }
    if options.dry_run {
        let (source, target) = open_sides(&from, &to, &filter, options)?;
        return Ok(dry_run::run(source, target, options)?);
    }
    let directory = options.spool_dir.clone().or_else(|| std::env::var_os("TMPDIR").map(PathBuf::from));
    let room = changes::Room {
        directory: directory.unwrap_or_else(|| "/var/tmp".into()),
        bytes: u64::from(options.spool_limit) << 20,
    };
    room.file().map_err(Fault::from)?;
    let report = Report::start(Duration::from_secs(options.interval.into()));
    // A signal that finds this flag set ends the process.
    let is_ending = Arc::new(AtomicBool::new(options.standby));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register_conditional_shutdown(
            signal,
            (!options.standby).into(),
            is_ending.clone(),
        )?;
        signal_hook::flag::register(signal, is_ending.clone())?;
    }
    let (source, target) = loop {
        match open_sides(&from, &to, &filter, options) {
            Err(Fault::Passing(why)) if options.standby => {
                report.show(Progress { obstacle: Some(why), ..Progress::default() });
                std::thread::sleep(OPEN_EVERY);
            }
            sides => break sides?,
        }
    };
    let never = AtomicBool::new(false);
    Follower::new(options, source, target, room, report).run(if options.standby {
        &never
    } else {
        &is_ending
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the source and the target. Fails if the source may have a server that the mirror would leave out.
fn open_sides(from: &Url, to: &Url, filter: &Filter, options: &Options) -> Step<(Side, Side)> {
    let mut source = Side::open(SOURCE, from.clone(), Purpose::Reading, filter)?;
    let mut target = Side::open(TARGET, to.clone(), Purpose::Writing, filter)?;
    if let Err(unknown) = source.refuse_unknown_hosts() {
        // An earlier run with this URL has seen all of its hosts.
        source.survey()?;
        target.survey()?;
        if !marker::Marker::new(&mut source, &mut target, options)?.is_resumed {
            return Err(unknown);
        }
    }
    Ok((source, target))
}
