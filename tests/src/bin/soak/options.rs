//! The command line, and the settings.

use std::fmt;
use std::time::Duration;

pub const USAGE: &str = "soak [--settings standalone,cluster,sync,small] [--side-by-side yes|no] [--minutes N] \
                         [--megabytes N] [--seed N] [--events NAME,...] [--patience SECONDS]";
/// With less, the buffers of clients could take all the room of the cache.
const LEAST_MEGABYTES: usize = 30;

/// How the nodes are set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// A primary with two replicas.
    Standalone,
    /// Three shards with a replica each, TLS and ACL.
    Cluster,
    /// The same cluster with sync commit.
    Sync,
    /// One shard with two replicas, which vote, and sync commit. Applications use its plain ports.
    Small,
}

pub const EVERYWHERE: &[Setting] = &[Setting::Standalone, Setting::Cluster, Setting::Sync, Setting::Small];
/// The settings whose applications know no cluster.
pub const ONE_ADDRESS: &[Setting] = &[Setting::Standalone, Setting::Small];
pub const CLUSTERS: &[Setting] = &[Setting::Cluster, Setting::Sync, Setting::Small];
pub const SEVERAL_SHARDS: &[Setting] = &[Setting::Cluster, Setting::Sync];

impl Setting {
    pub fn is_cluster(self) -> bool {
        self != Setting::Standalone
    }

    /// Returns whether the keys of a command have to be in one slot.
    pub fn has_slots(self) -> bool {
        !ONE_ADDRESS.contains(&self)
    }

    /// Returns whether the nodes have `volatile-adaptive`, and not `volatile-ttl`.
    pub fn is_adaptive(self) -> bool {
        self == Setting::Cluster
    }

    pub fn has_sync_commit(self) -> bool {
        matches!(self, Setting::Sync | Setting::Small)
    }

    /// Returns the number of shards, and of the nodes of each.
    pub fn layout(self) -> (usize, usize) {
        if SEVERAL_SHARDS.contains(&self) { (3, 2) } else { (1, 3) }
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Setting::Standalone => "standalone",
            Setting::Cluster => "cluster",
            Setting::Sync => "sync",
            Setting::Small => "small",
        })
    }
}

#[derive(Debug)]
pub struct Options {
    pub settings: Vec<Setting>,
    pub side_by_side: bool,
    /// For how long new events begin, in each setting.
    pub duration: Duration,
    /// The data of all primaries together.
    pub megabytes: usize,
    pub seed: u64,
    /// The names of the events that may happen. If there is none, all may.
    pub events: Vec<String>,
    /// For how long something may make no progress.
    pub patience: Duration,
}

impl Options {
    pub fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
        let mut options = Options {
            settings: EVERYWHERE.to_vec(),
            side_by_side: false,
            duration: Duration::from_secs(600),
            megabytes: 300,
            seed: 1,
            events: Vec::new(),
            patience: Duration::from_secs(90),
        };
        while let Some(arg) = args.next() {
            let value = args.next().ok_or(format!("{arg} needs a value"))?;
            let no_number = || format!("{arg} {value}: no number");
            let number = || value.parse::<u64>().map_err(|_| no_number());
            let names = || value.split([',', ' ']);
            match arg.as_str() {
                "--settings" => options.settings = names().map(setting).collect::<Result<_, _>>()?,
                "--side-by-side" => options.side_by_side = value == "yes",
                "--minutes" => {
                    let minutes: f64 = value.parse().map_err(|_| no_number())?;
                    options.duration =
                        Duration::try_from_secs_f64(60.0 * minutes).map_err(|_| no_number())?;
                }
                "--megabytes" => options.megabytes = number()? as usize,
                "--seed" => options.seed = number()?,
                "--events" => options.events = names().map(event).collect::<Result<_, _>>()?,
                "--patience" => options.patience = Duration::from_secs(number()?.max(1)),
                _ => return Err(format!("unknown option {arg}")),
            }
        }
        match options.megabytes {
            LEAST_MEGABYTES.. => Ok(options),
            _ => Err(format!("a run needs {LEAST_MEGABYTES} megabytes or more")),
        }
    }
}

fn setting(name: &str) -> Result<Setting, String> {
    let found = EVERYWHERE.iter().find(|setting| setting.to_string() == name);
    found.copied().ok_or(format!("no setting {name}"))
}

fn event(name: &str) -> Result<String, String> {
    let names: Vec<&str> = crate::events::EVENTS.iter().map(|event| event.name).collect();
    match names.contains(&name) {
        true => Ok(name.into()),
        false => Err(format!("no event {name}; there are {}", names.join(", "))),
    }
}
