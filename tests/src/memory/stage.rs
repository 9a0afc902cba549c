//! A node with `maxmemory`, and the judge of its memory. The judge sees only what the kernel and the node's replies tell.

use std::sync::Arc;
use std::time::Duration;

use super::skimmer::Skimmer;
use super::table::{self, Row};
use super::words::Material;
use super::{MB, Outcome, promised_bytes};
use crate::active_cores::{self, await_active};
use crate::client::Client;
use crate::program::Program;
use crate::server::{Server, Setup, free_port};
use crate::{nodes, process, wait};

const MAXMEMORY: u64 = 80 * MB;
/// The bystanders. With the keys that a call names, they take half of `maxmemory`.
const CACHE_KEYS: usize = 2500;
const CACHE_VALUE_BYTES: usize = 14_000;
/// A node that has grown by more is replaced before the next cell: the memory that it keeps would hide new growth.
const WORN_BYTES: u64 = 8 * MB;
/// How long a node may take to give free memory back.
const SETTLING: Duration = Duration::from_secs(10);
/// How long a reply may take. It may wait for many large commands, on a busy machine.
const PATIENCE: Duration = Duration::from_secs(180);
/// The nodes take turns at so many ports, because the kernel frees a port some time after its process.
const PORTS: usize = 8;

/// What a call needs of its node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setting {
    pub is_cluster: bool,
    pub is_adaptive: bool,
}

/// Starts the nodes of a run.
pub struct Theatre {
    program: Program,
    cores: usize,
    material: Arc<Material>,
    ports: Vec<u16>,
}

impl Theatre {
    pub fn new(cores: usize, seed: u64) -> Theatre {
        let ports = (0..PORTS).map(|_| free_port()).collect();
        Theatre { program: Program::subject(), cores, material: Arc::new(Material::new(seed)), ports }
    }

    /// Returns the commands of the subject.
    pub fn table(&mut self) -> Vec<Row> {
        table::read(&mut self.empty_stage(Setting::default()).control)
    }

    /// Starts a node without keys.
    pub fn empty_stage(&mut self, setting: Setting) -> Stage {
        let setup = Setup::of(&self.program)
            .with("cores", &self.cores.to_string())
            .with(active_cores::ALL.0, active_cores::ALL.1)
            .with("maxmemory", &MAXMEMORY.to_string())
            .with("maxmemory-policy", if setting.is_adaptive { "allkeys-adaptive" } else { "allkeys-lru" })
            .with("busy-reply-threshold", "0");
        self.ports.rotate_left(1);
        let server = if setting.is_cluster { setup.cluster() } else { setup }.start_at(self.ports[0]);
        let mut control = server.client().with_deadline(PATIENCE);
        await_active(&mut control, self.cores as u64);
        if setting.is_cluster {
            control.call(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]).ok();
            wait::until_ok("the node serves its slots", PATIENCE, || {
                let state = nodes::info(&mut control, "cluster_state").map_err(|error| error.to_string())?;
                (state == "ok").then_some(()).ok_or(state)
            });
        }
        Stage {
            server,
            control,
            material: self.material.clone(),
            cores: self.cores,
            maxmemory: MAXMEMORY,
            bystanders: 0,
            outside: None,
            at_first: Figures::default(),
            most_of_scripts: 0,
            lone_request: 0,
            is_worn: false,
        }
    }

    /// Starts a node with a cache that nobody uses.
    pub fn stage_with_cache(&mut self, setting: Setting) -> Stage {
        let mut stage = self.empty_stage(setting);
        let [keys, bytes] = [CACHE_KEYS, CACHE_VALUE_BYTES].map(|number| number.to_string());
        stage.control.call(&["DEBUG", "POPULATE", &keys, "cache", &bytes]).ok();
        stage.bystanders = CACHE_KEYS;
        stage
    }
}

/// What a node has at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    pub resident: u64,
    pub used: u64,
    /// The memory of Lua, which `maxmemory` does not count.
    pub scripts: u64,
    pub evicted_keys: u64,
    pub commands: u64,
}

pub struct Stage {
    server: Server,
    /// The connection of the test itself.
    pub control: Client,
    pub material: Arc<Material>,
    cores: usize,
    maxmemory: u64,
    bystanders: usize,
    /// The server that takes the keys of MIGRATE.
    outside: Option<Server>,
    at_first: Figures,
    most_of_scripts: u64,
    /// The bytes of the largest request, which the promise does not cover.
    pub lone_request: u64,
    is_worn: bool,
}

impl Stage {
    pub fn client(&self) -> Client {
        self.server.client().with_deadline(PATIENCE)
    }

    pub fn skimmer(&self) -> Skimmer {
        Skimmer::connect(self.server.port(), PATIENCE)
            .unwrap_or_else(|error| panic!("no connection: {error}"))
    }

    /// Returns the port of another server, which is started if there is none.
    pub fn outside_port(&mut self) -> u16 {
        self.outside.get_or_insert_with(|| Setup::of(self.server.program()).start()).port()
    }

    pub fn set_limit(&mut self, maxmemory: u64, policy: &str) {
        self.control
            .call(&["CONFIG", "SET", "maxmemory", &maxmemory.to_string(), "maxmemory-policy", policy])
            .ok();
        self.maxmemory = maxmemory;
    }

    /// Notes the figures with which later ones are compared.
    pub fn begin(&mut self) {
        self.at_first = self.figures();
    }

    /// Has the next cell start another node.
    pub fn wear_out(&mut self) {
        self.is_worn = true;
    }

    pub fn is_as_new(&self) -> bool {
        !self.is_worn && process::resident_bytes(self.server.pid()) <= self.at_first.resident + WORN_BYTES
    }

    pub fn figures(&mut self) -> Figures {
        let info = self.control.call(&["INFO", "memory", "stats"]).text();
        let field = |name: &str| {
            let value =
                info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.parse().ok());
            value.unwrap_or_else(|| panic!("INFO has no {name}: {info:.200}"))
        };
        let figures = Figures {
            resident: process::resident_bytes(self.server.pid()),
            used: field("used_memory"),
            scripts: field("used_memory_vm_total"),
            evicted_keys: field("evicted_keys"),
            commands: field("total_commands_processed"),
        };
        self.most_of_scripts = self.most_of_scripts.max(figures.scripts);
        figures
    }

    /// Lets the peak begin anew, at the resident memory of this moment.
    pub fn reset_peak(&mut self) {
        self.lone_request = 0;
        process::reset_peak_resident_bytes(self.server.pid());
    }

    /// Returns the peak of the resident memory. Fails if that is above the promise, or if a key was evicted beside bystanders.
    pub fn judge_peak(&mut self) -> Outcome<u64> {
        let (now, peak) = (self.figures(), process::peak_resident_bytes(self.server.pid()));
        let promised = promised_bytes(self.maxmemory, self.cores) + self.most_of_scripts + self.lone_request;
        let mut faults = Vec::new();
        if peak > promised {
            let [peak, promised, used] = [peak, promised, now.used].map(|bytes| bytes / MB);
            faults.push(format!(
                "PEAK: {peak} MB resident, {promised} MB are promised, used_memory is {used} MB"
            ));
        }
        if self.bystanders > 0 && now.evicted_keys > 0 {
            faults.push(format!("EVICTED: {} keys, at a peak of {} MB", now.evicted_keys, peak / MB));
        }
        faults.is_empty().then_some(peak).ok_or(faults.join(". "))
    }

    /// Fails unless all bystanders are there.
    pub fn judge_bystanders(&mut self) -> Outcome {
        let reply = self.control.send(&["KEYS", "cache:*"]).and_then(|()| self.control.read_bytes());
        let reply = reply.map_err(|error| format!("KEYS has no reply: {error}"))?;
        let head = String::from_utf8_lossy(reply.split(|byte| *byte == b'\r').next().unwrap_or_default());
        match head.strip_prefix('*').and_then(|count| count.parse::<usize>().ok()) {
            Some(count) if count == self.bystanders => Ok(()),
            _ => Err(format!("LOST: KEYS answers {head} for {} bystanders", self.bystanders)),
        }
    }

    /// Fails unless `used_memory` comes to have grown like the resident memory, on a node at rest. They may differ by 15 % and by
    /// the given bytes. A node with sparse values may count more: the kernel gives no memory for pages that were never written.
    pub fn judge_count(&mut self, bytes: u64, bytes_of_a_core: u64, is_sparse: bool) -> Outcome {
        let near = bytes + bytes_of_a_core * self.cores as u64;
        let mut fault = String::new();
        let settled = wait::until(SETTLING, || {
            let (now, first) = (self.figures(), self.at_first);
            let taken = now.resident.saturating_sub(first.resident);
            let counted = now.used.saturating_sub(first.used);
            let kind = match () {
                () if taken > counted * 115 / 100 + now.scripts + near => "HIDDEN",
                () if counted > taken * 115 / 100 + near && !is_sparse => "OVERCOUNTED",
                () => return Some(()),
            };
            fault = format!(
                "{kind}: at rest, the process has grown by {} MB, and used_memory by {} MB",
                taken / MB,
                counted / MB
            );
            // The node is judged by what it cannot give back.
            self.is_worn = true;
            self.control.call(&["MEMORY", "PURGE"]);
            None
        });
        settled.ok_or(fault)
    }
}
