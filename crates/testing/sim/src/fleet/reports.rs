//! Clients poll a node until it reports a change, and write at once. The writes have to agree with the report, on every core.
//! A primary whose bus stands still must not acknowledge writes beside its successor.

use super::connection::Connection;
use super::host::{BALLAST, Host};
use super::settings::NODE_TIMEOUT_MS;
use super::{Failure, Fleet, PRIMARIES, SECOND_US, Summary};
use crate::model::Answer;

/// How many keys a client writes. They are on all cores.
const KEYS: usize = 8;
/// How long a core stalls at most while clients poll, microseconds.
const STALL_US: u64 = 8_000;

/// A command, and whether its reply says that this host serves the first shard.
type Report = (&'static [&'static str], fn(&Answer, &Host) -> bool);

const STATE: Report = (&["CLUSTER", "INFO"], |reply, _| text(reply, &[]).contains("cluster_state:ok"));
const HELLO: Report = (&["HELLO"], |reply, _| text(reply, &[11]) == "master");
const ROLES: [Report; 5] = [
    (&["ROLE"], |reply, _| text(reply, &[0]) == "master"),
    (&["INFO", "replication"], |reply, _| text(reply, &[]).contains("role:master")),
    (&["CLUSTER", "NODES"], |reply, _| text(reply, &[]).contains("myself,master")),
    (&["CLUSTER", "SLOTS"], |reply, host| text(reply, &[0, 2, 2]) == host.name),
    (&["CLUSTER", "SHARDS"], |reply, host| text(reply, &[0, 3, 0, 1]) == host.name),
];

/// Returns the string at a path through nested arrays.
fn text<'a>(reply: &'a Answer, path: &[usize]) -> &'a str {
    match (reply, path) {
        (Answer::Bulk(Some(text)), []) => text,
        (Answer::Array(items), [first, rest @ ..]) => text(&items[*first], rest),
        _ => panic!("a report has {reply:?} at {path:?}"),
    }
}

/// Returns keys of the first shard.
fn keys() -> impl Iterator<Item = String> {
    let is_in_shard =
        |key: &String| (1..slot::SLOT_COUNT / PRIMARIES).contains(&slot::slot_of(key.as_bytes()).index());
    (0..).map(|number| format!("{BALLAST}{number}")).filter(is_in_shard).take(KEYS)
}

/// A client that waits for a report.
struct Poller {
    host: usize,
    report: Report,
    /// Whether it waits for the host to serve, or to stop serving.
    serves: bool,
    connection: Connection,
    /// How many of its writes are not answered, once it has written.
    open_writes: Option<usize>,
}

impl Poller {
    /// Reads answers, and sends what follows from them. Fails if a write contradicts the report.
    fn turn(&mut self, host: &Host) -> Result<(), String> {
        let (command, says_served) = self.report;
        while let Some(answer) = self.connection.answer() {
            let is_refused = matches!(answer, Answer::Error(_));
            match &mut self.open_writes {
                Some(_) if is_refused == self.serves => {
                    return Err(format!(
                        "host {} contradicts its reply to {command:?} with {answer:?}",
                        self.host
                    ));
                }
                Some(open) => *open -= 1,
                None if !is_refused && says_served(&answer, host) == self.serves => {
                    keys().for_each(|key| self.connection.send(&["SET", &key, "1"]));
                    self.open_writes = Some(KEYS);
                }
                None => self.connection.send(command),
            }
        }
        Ok(())
    }
}

/// Changes the state and the roles of a cluster, and checks that each report is true for the client's next commands.
pub fn run_reports(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| {
        fleet.start_all();
        fleet.form()?;
        fleet.poll_during(0, &["CLUSTER", "DELSLOTS", "0"], &[(0, STATE, false); 4])?;
        fleet.poll_during(0, &["CLUSTER", "ADDSLOTS", "0"], &[(0, STATE, true); 4])?;
        for (primary, replica) in [(0, PRIMARIES), (PRIMARIES, 0)] {
            fleet.wait_until_healthy()?;
            let mut awaited = vec![(replica, HELLO, true)];
            awaited
                .extend(ROLES.iter().flat_map(|&report| [(replica, report, true), (primary, report, false)]));
            fleet.poll_during(replica, &["CLUSTER", "FAILOVER"], &awaited)?;
        }
        Ok(())
    })
}

/// Stops the control plane of a primary, or in odd seeds its whole process. Checks that it acknowledges no write once it is
/// replaced, and that it refuses none if all nodes have stood still.
pub fn run_standstill(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| {
        fleet.start_all();
        fleet.form()?;
        let key = keys().next().expect("there are keys");
        let write = ["SET", &key, "1"];
        // A ping that is under way would count as unanswered for the whole standstill.
        while fleet.text(0, &["CLUSTER", "NODES"])?.lines().any(|line| line.split(' ').nth(4) != Some("0")) {
            fleet.run_for(1_000)?;
        }
        let hosts = 0..fleet.hosts.len();
        hosts.clone().for_each(|host| fleet.set_frozen(host, true));
        fleet.run_for(3 * NODE_TIMEOUT_MS * 1_000)?;
        hosts.for_each(|host| fleet.set_frozen(host, false));
        fleet.expect_ok(0, &write)?;
        fleet.pass(3 * SECOND_US)?;
        fleet.wait_until_healthy()?;

        let mut writer = fleet.connect_to(0)?;
        match seed % 2 {
            0 => fleet.world.set_paused(fleet.hosts[0].id, true),
            _ => fleet.set_frozen(0, true),
        }
        fleet.run_for(6 * NODE_TIMEOUT_MS * 1_000)?;
        fleet.expect_ok(PRIMARIES, &write)?;
        fleet.expect_refusal_after_standstill(&mut writer, &write)
    })
}

/// Stops the control plane of a primary as soon as the first replica of its cluster has its data, which may be before its next tick,
/// and with an odd seed before it has heard of that node.
/// Checks that it acknowledges no write once it is replaced.
pub fn run_early_standstill(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::cluster(seed);
    fleet.hosts.truncate(PRIMARIES + 1);
    fleet.run_scenario(|fleet| {
        fleet.start_all();
        fleet.introduce(PRIMARIES)?;
        let key = keys().next().expect("there are keys");
        let write = ["SET", &key, "1"];
        fleet.expect_ok(0, &write)?;
        let mut writer = fleet.connect_to(0)?;
        // Host 0 hears of the new node only by gossip.
        (1..PRIMARIES).try_for_each(|voter| fleet.meet(PRIMARIES, voter))?;
        let [primary, replica] = [0, PRIMARIES].map(|host| fleet.hosts[host].name.clone());
        fleet.await_line(PRIMARIES, |line| line.starts_with(&primary) && line.contains(" 0-"))?;
        fleet.expect_ok(PRIMARIES, &["CLUSTER", "REPLICATE", &primary])?;
        let end_us = fleet.world.now_us() + 5 * SECOND_US;
        while fleet.hosts[PRIMARIES].string(&key).is_empty() && fleet.world.now_us() < end_us {
            fleet.step(end_us)?;
        }
        if seed.is_multiple_of(2) {
            fleet.await_line(0, |line| line.starts_with(&replica))?;
        }
        fleet.world.set_paused(fleet.hosts[0].id, true);
        fleet.run_for(6 * NODE_TIMEOUT_MS * 1_000)?;
        fleet.expect_ok(PRIMARIES, &write)?;
        fleet.expect_refusal_after_standstill(&mut writer, &write)
    })
}

impl Fleet {
    /// Waits until CLUSTER NODES of a host has such a line.
    fn await_line(&mut self, host: usize, is_awaited: impl Fn(&str) -> bool) -> Result<(), String> {
        for _ in 0..10_000 {
            if self.text(host, &["CLUSTER", "NODES"])?.lines().any(&is_awaited) {
                return Ok(());
            }
            self.run_for(1_000)?;
        }
        Err(format!("host {host} does not hear of a node"))
    }

    /// Sends host 0, which stands still and has been replaced, a write. Lets the host go on, and fails unless it refuses that.
    fn expect_refusal_after_standstill(
        &mut self,
        writer: &mut Connection,
        write: &[&str],
    ) -> Result<(), String> {
        writer.send(write);
        self.run_for(SECOND_US)?;
        self.set_frozen(0, false);
        match self.await_answer(writer, 0, write)? {
            Answer::Error(_) => self.wait_until_healthy(),
            answer => Err(format!("host 0 acknowledges a write beside its successor: {answer:?}")),
        }
    }

    fn connect_to(&self, host: usize) -> Result<Connection, String> {
        Connection::open(&self.world, None, self.hosts[host].address())
            .ok_or_else(|| format!("host {host} takes no connection"))
    }

    fn set_frozen(&mut self, host: usize, is_frozen: bool) {
        let process = self.hosts[host].process.as_mut().expect("it is up");
        match is_frozen {
            true => process.pause(&self.world),
            false => process.resume(&self.world),
        }
    }

    /// Lets time pass without asking any node.
    fn run_for(&mut self, us: u64) -> Result<(), String> {
        let end_us = self.world.now_us() + us;
        while self.world.now_us() < end_us {
            self.step(end_us)?;
        }
        Ok(())
    }

    /// Sends a host an operator's command, and runs a [`Poller`] for each awaited report while cores stall.
    fn poll_during(
        &mut self,
        host: usize,
        command: &[&str],
        awaited: &[(usize, Report, bool)],
    ) -> Result<(), String> {
        self.log(format!("host {host} gets {command:?}"));
        let mut operator = self.connect_to(host)?;
        operator.send(command);
        let mut pollers = Vec::new();
        for &(host, report, serves) in awaited {
            let mut connection = self.connect_to(host)?;
            connection.send(report.0);
            pollers.push(Poller { host, report, serves, connection, open_writes: None });
        }
        let (end_us, mut stall_at_us) = (self.world.now_us() + 10 * SECOND_US, 0);
        while let Some(open) = pollers.iter().find(|poller| poller.open_writes != Some(0)) {
            if self.world.now_us() >= end_us {
                return Err(format!("host {} does not show {command:?} in {:?}", open.host, open.report.0));
            }
            if self.world.now_us() >= stall_at_us {
                stall_at_us = self.world.now_us() + STALL_US;
                for process in self.hosts.iter_mut().filter_map(|host| host.process.as_mut()) {
                    process.stall_a_core(&self.world, self.world.random_below(STALL_US));
                }
            }
            self.step(end_us)?;
            pollers.iter_mut().try_for_each(|poller| poller.turn(&self.hosts[poller.host]))?;
        }
        Ok(())
    }
}
