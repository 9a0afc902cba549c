//! Finds out what is wrong with the nodes. `problems.rs` has the words.
//!
//! Some states are normal for a moment, such as a busy core or an open slot. The [`Adviser`] tells of these only when it has
//! seen them at each look for the problem's time of patience.

mod forming;
mod outage;
mod problems;
mod refusals;

pub(crate) use problems::Severity;

use crate::directives::Directives;
use crate::figures::{Core, Figures, Signs};
use crate::nodes::{Health, Link, Node, TOO_LATE};
use crate::standby::Standby;
use crate::stops::Stops;
use problems::Problem;
use refusals::Refusals;
use serde::Serialize;
use std::collections::BTreeMap;

/// From this percentage on, a core is busy and a limit is near.
const HIGH: u8 = 90;
/// Below this percentage, a core has time.
const LOW: f32 = 50.0;
/// A replica that lacks so many bytes is far behind.
const FAR_BEHIND: u64 = 16 << 20;
/// A standby that lacks the writes of so many seconds is far behind.
const STANDBY_BEHIND_S: u64 = 60;
/// With sync commit, a replica whose answers take so many milliseconds slows the writes.
const SLOW_ANSWER_MS: u64 = 100;
/// All cores of a node may stand still for less than this percentage of the time.
const MUCH_STOPPED: f64 = 10.0;
/// After a longer time without a look, nobody knows whether a state has lasted.
const LONGEST_GAP_MS: u64 = 20_000;

/// A problem, with all places that have it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    #[serde(flatten)]
    pub(crate) problem: Problem,
    pub(crate) places: Vec<String>,
}

impl Finding {
    /// Returns the finding for a node that has refused to list the nodes, if the reason shows that it refuses all its clients.
    pub fn of_refusal(address: &str, why: &str) -> Option<Finding> {
        Some(Finding { problem: refusals::of_reason(why)?, places: vec![format!("{address} ({why})")] })
    }

    /// Returns what to do.
    pub fn advice(&self) -> &'static str {
        self.problem.advice
    }
}

/// Remembers since when each problem has lasted.
#[derive(Debug, Default)]
pub struct Adviser {
    since_ms: BTreeMap<(Problem, String), u64>,
    looked_ms: u64,
    refusals: Refusals,
    tells_at_once: bool,
}

/// The problems of one look, by their places. Each has a remark, which may change while the problem lasts.
type Seen = BTreeMap<(Problem, String), Option<String>>;

impl Adviser {
    /// Returns an adviser that tells of each state at the first look.
    pub fn without_patience() -> Adviser {
        Adviser { tells_at_once: true, ..Adviser::default() }
    }

    /// Returns whether a state has lasted from the look at `look_ms` to the last one, and is too young to be told.
    pub fn has_doubts_from(&self, look_ms: u64) -> bool {
        let is_young = |((problem, _), &since_ms): (&(Problem, _), _)| {
            since_ms <= look_ms && !self.is_due(problem, since_ms)
        };
        self.since_ms.iter().any(is_young) || !self.tells_at_once && self.refusals.need_second_look()
    }

    fn is_due(&self, problem: &Problem, since_ms: u64) -> bool {
        self.tells_at_once || self.looked_ms.saturating_sub(since_ms) >= problem.patience_ms
    }

    /// Takes the nodes as they are at `now_ms`. Returns what is wrong, beginning with the worst.
    pub fn handle_nodes(
        &mut self,
        now_ms: u64,
        is_cluster: bool,
        nodes: &[Node],
        directives: &Directives,
    ) -> Vec<Finding> {
        let mut seen = look(is_cluster, nodes);
        for difference in &directives.differences {
            let problem = if difference.may_be_relative {
                problems::LIMITS_DIFFER
            } else {
                problems::DIRECTIVES_DIFFER
            };
            seen.insert((problem, difference.name.into()), None);
        }
        let is_fresh = now_ms.saturating_sub(self.looked_ms) <= LONGEST_GAP_MS;
        if !is_fresh {
            self.refusals = Refusals::default();
        }
        self.refusals.look(nodes.iter().filter(|node| takes_writes(is_cluster, node)), &mut seen);
        self.since_ms.retain(|key, _| is_fresh && seen.contains_key(key));
        self.looked_ms = now_ms;
        let mut findings: BTreeMap<Problem, Vec<String>> = BTreeMap::new();
        for ((problem, place), remark) in seen {
            let since_ms = *self.since_ms.entry((problem, place.clone())).or_insert(now_ms);
            if self.is_due(&problem, since_ms) {
                let remark = remark.map(|remark| format!(" ({remark})")).unwrap_or_default();
                findings.entry(problem).or_default().push(place + &remark);
            }
        }
        findings.into_iter().map(|(problem, places)| Finding { problem, places }).collect()
    }
}

fn look(is_cluster: bool, nodes: &[Node]) -> Seen {
    let mut seen = Seen::new();
    if is_cluster {
        outage::look(nodes, &mut seen);
        forming::look(nodes, &mut seen);
    }
    match Standby::of(nodes).map(|standby| standby.lag_seconds) {
        Some(None) => drop(seen.insert((problems::STANDBY_UNKNOWN, "the standby".into()), None)),
        Some(Some(lag @ STANDBY_BEHIND_S..)) => {
            drop(seen.insert((problems::STANDBY_LAGS, "the standby".into()), Some(format!("{lag} s"))))
        }
        _ => {}
    }
    // All nodes tell of the same risk.
    if let Some((risk, standing)) =
        nodes.iter().find_map(|it| Some((it.standing.spread_risk.clone()?, &it.standing)))
    {
        seen.insert((problems::NOT_SPREAD, risk), standing.spread_waits_for.as_deref().map(waits_for));
    }
    for node in nodes {
        let mut add = |problem, remark| drop(seen.insert((problem, node.address.clone()), remark));
        let takes_writes = takes_writes(is_cluster, node);
        of_health(node, takes_writes, nodes, &mut add);
        of_standing(node, &mut add);
        of_replication(node, &mut add);
        of_sync_commit(node, nodes, &mut add);
        if let Some(figures) = &node.figures {
            if takes_writes {
                of_writes(figures, &mut add);
            }
            if is_cluster {
                of_cross_slot_rules(&figures.signs, takes_writes, &mut add);
            }
            // In a cluster, a primary that loads leaves slots unserved.
            if figures.signs.is_loading {
                add(
                    if takes_writes && !is_cluster { problems::PRIMARY_LOADS } else { problems::LOADING },
                    None,
                );
            }
            of_resources(figures, takes_writes, &mut add);
            let (active, parked) = figures.cores.split_at(figures.active_cores);
            of_cores(active, !parked.is_empty(), &mut add);
            figures.stops.iter().for_each(|stops| of_stops(stops, &mut add));
        }
        if let Some(slot) = node.open_slots.iter().min() {
            seen.insert((problems::OPEN_SLOT, format!("slot {slot} on {}", node.address)), None);
        }
    }
    seen
}

fn takes_writes(is_cluster: bool, node: &Node) -> bool {
    if is_cluster { !node.slots.is_empty() } else { node.link.is_none() && node.primary.is_none() }
}

fn of_health(node: &Node, takes_writes: bool, nodes: &[Node], add: &mut impl FnMut(Problem, Option<String>)) {
    let can_take_over = |other: &Node| {
        other.primary.as_ref() == Some(&node.id)
            && other.health == Health::Online
            && other.link != Some(Link::Stopped)
            && !other.standing.is_stale_replica
    };
    let has_replica = || nodes.iter().any(can_take_over);
    match node.health {
        Health::Failed if node.slots.is_empty() => add(problems::FAILED, None),
        Health::Failed if has_replica() => add(problems::AWAITS_FAILOVER, None),
        Health::Failed => add(problems::SHARD_LOST, None),
        Health::Loading => add(problems::BACK_AND_LOADING, None),
        Health::Suspected => add(problems::SUSPECTED, None),
        Health::Online => {
            if let Some(why) = &node.silence {
                let problem = match refusals::of_reason(why) {
                    Some(problem) if takes_writes => problem,
                    Some(problem) => Problem { severity: Severity::Warning, ..problem },
                    None if takes_writes && why.starts_with(TOO_LATE) => problems::HANGS,
                    None => problems::SILENT,
                };
                add(problem, Some(why.clone()));
            }
            if !node.slots.is_empty() && !has_replica() {
                add(problems::NO_REPLICA, None);
            }
        }
    }
}

fn of_standing(node: &Node, add: &mut impl FnMut(Problem, Option<String>)) {
    if let Some(what) = &node.standing.stop_waits_for {
        add(problems::STOP_WAITS, Some(waits_for(what)));
    }
    if node.standing.is_stale_replica {
        add(problems::STALE_REPLICA, None);
    }
}

fn waits_for(what: &str) -> String {
    format!("waits for {what}")
}

fn of_replication(node: &Node, add: &mut impl FnMut(Problem, Option<String>)) {
    let stopped = node.figures.as_ref().map(|figures| &figures.signs.stopped_replicas);
    if let Some(stopped) = stopped.filter(|stopped| !stopped.is_empty()) {
        add(problems::REPLICA_STOPPED, Some(stopped.join(", ")));
    }
    match (node.link, node.lag) {
        (Some(Link::Stopped), _) => add(problems::STREAM_STOPPED, None),
        (Some(Link::Down), _) => add(problems::LINK_DOWN, None),
        (Some(Link::Syncing), _) => add(problems::SYNCING, None),
        (_, Some(lag @ FAR_BEHIND..)) => add(problems::LAGGING, Some(format!("{} MiB", lag >> 20))),
        _ => {}
    }
}

fn of_sync_commit(node: &Node, nodes: &[Node], add: &mut impl FnMut(Problem, Option<String>)) {
    let primary = nodes.iter().find(|other| node.primary.as_ref() == Some(&other.id));
    let mut answers = primary.into_iter().flat_map(|it| &it.sync_commit).flat_map(|sync| &sync.answers_ms);
    if let Some((_, ms)) = answers.find(|(id, ms)| *id == node.id && *ms >= SLOW_ANSWER_MS) {
        add(problems::SLOW_MEMBER, Some(format!("{ms} ms")));
    }
    let Some(sync) = &node.sync_commit else { return };
    match &sync.waits_for {
        _ if sync.leads && sync.lacks_replicas => add(problems::LACKS_SYNC_REPLICAS, None),
        reason if node.is_stopped_by_sync_commit() => add(problems::SYNC_STOPS_SHARD, reason.clone()),
        Some(reason) => add(problems::SYNC_WAITS, Some(reason.clone())),
        None if sync.leads && sync.members.len() == 1 => add(problems::SINGLE_COPY, None),
        None => {}
    }
}

fn of_writes(figures: &Figures, add: &mut impl FnMut(Problem, Option<String>)) {
    if let Some((good, _)) = figures.signs.good_replicas.filter(|(good, needed)| good < needed) {
        add(problems::LACKS_REPLICAS, Some(format!("it has {good}")));
    }
    if let Some(left_ms) = figures.signs.paused_ms {
        add(problems::PAUSED, Some(format!("{} s left", left_ms.div_ceil(1000))));
    }
    if let Some(reason) = &figures.signs.held_by {
        add(
            if reason == "sync_commit" { problems::REPLIES_HELD } else { problems::WRITES_HELD },
            Some(reason.clone()),
        );
    }
    if figures.signs.health == "busy" {
        add(problems::BUSY_SCRIPT, None);
    }
}

/// A replica whose plain port is gone warns, too: the primary is the last to lose that port.
fn of_cross_slot_rules(signs: &Signs, takes_writes: bool, add: &mut impl FnMut(Problem, Option<String>)) {
    let remark = Some(format!("{} series", signs.cross_slot_series));
    match signs.cross_slot_series {
        1.. if !signs.cross_slot_rules_work => add(problems::BROKEN_RULES, remark),
        1.. if takes_writes => add(problems::CROSS_SLOT_RULES, remark),
        _ => {}
    }
}

fn of_resources(figures: &Figures, takes_writes: bool, add: &mut impl FnMut(Problem, Option<String>)) {
    let signs = &figures.signs;
    let states = [
        (problems::AOF_FAILS, signs.aof_fails),
        (problems::SNAPSHOT_FAILS, signs.snapshot_fails),
        (problems::REWRITE_FAILS, signs.aof_rewrite_fails),
        (
            problems::DISK_STALLS,
            matches!(&*signs.health, "aof_stalls" | "nodes_conf_stalls" | "fsync_stalls"),
        ),
        (problems::NODES_CONF_FAILS, signs.health == "nodes_conf_fails"),
        (problems::CANNOT_RELAY, signs.health == "cannot_relay"),
    ];
    states.into_iter().filter(|(_, holds)| *holds).for_each(|(problem, _)| add(problem, None));
    if !signs.stalled_jobs.is_empty() {
        add(problems::JOB_STALLS, Some(signs.stalled_jobs.join(", ")));
    }
    // A cache that evicts is meant to be full.
    let maxmemory = if signs.refuses_when_full || signs.is_out_of_memory { figures.maxmemory } else { 0 };
    // Ringslot refuses a write that would exceed the limit, so a full node stays a little below it.
    let is_full = takes_writes && figures.memory >= maxmemory - (maxmemory / 100).min(1 << 20);
    if takes_writes && signs.is_out_of_memory && (maxmemory == 0 || !is_full) {
        add(problems::OUT_OF_MEMORY, None);
    }
    let refuses_clients = signs.is_plain_port_full || takes_writes && figures.clients >= signs.maxclients;
    let limits = [
        (if is_full { problems::FULL } else { problems::NEAR_MAXMEMORY }, figures.memory, maxmemory),
        (problems::NEAR_MACHINE, signs.resident_memory, signs.system_memory),
        (problems::NEAR_MAXCLIENTS, figures.clients, if refuses_clients { 0 } else { signs.maxclients }),
    ];
    if refuses_clients && signs.maxclients > 0 {
        add(problems::AT_MAXCLIENTS, signs.is_plain_port_full.then(|| "at its plain port".into()));
    }
    for (problem, used, limit) in limits {
        let percent = used.saturating_mul(100).checked_div(limit);
        if let Some(percent) = percent.filter(|percent| *percent >= HIGH.into()) {
            add(problem, Some(format!("{percent} %")));
        }
    }
}

/// Judges the active cores of a node.
fn of_cores(cores: &[Core], has_parked: bool, add: &mut impl FnMut(Problem, Option<String>)) {
    let is_busy = |core: &Core| core.busy >= HIGH.into();
    let Some(hot) = cores.iter().position(is_busy) else { return };
    let others = cores.iter().map(|core| core.busy).sum::<f32>() - cores[hot].busy;
    if let Some(starved) = cores.iter().position(|core| is_busy(core) && core.on_cpu < LOW) {
        add(problems::STARVED, Some(format!("core {starved}")));
    } else if cores.iter().all(is_busy) {
        add(if has_parked { problems::ACTIVE_CORES } else { problems::ALL_CORES }, None);
    } else if others < LOW * (cores.len() - 1) as f32 {
        add(problems::HOT_CORE, Some(format!("core {hot}")));
    }
}

/// The node tells the share of its last ten seconds, so one look is enough. The worst cause decides about the remedy.
fn of_stops(stops: &Stops, add: &mut impl FnMut(Problem, Option<String>)) {
    if stops.steady_percent < MUCH_STOPPED {
        return;
    }
    let problem = match stops.causes.first().map(|cause| cause.kind.as_str()) {
        Some("script" | "function") => problems::SCRIPTS_STOP_CORES,
        Some("transaction") => problems::TRANSACTIONS_STOP_CORES,
        Some("internal") => problems::NODE_STOPS_CORES,
        _ => problems::COMMANDS_STOP_CORES,
    };
    add(problem, Some(stops.describe()));
}

#[cfg(test)]
mod tests {
    use super::problems::*;
    use super::*;
    use crate::nodes::handle_answers;
    use crate::testing::{answering, cluster, telling, text, texts};

    fn finding(problem: Problem, places: &[&str]) -> Finding {
        Finding { problem, places: places.iter().map(|place| place.to_string()).collect() }
    }

    /// Returns the findings for a state that lasts.
    fn lasting(nodes: &[Node]) -> Vec<Finding> {
        lasting_with(nodes, &Directives::default())
    }

    fn lasting_with(nodes: &[Node], directives: &Directives) -> Vec<Finding> {
        let mut adviser = Adviser::default();
        (0..=6)
            .map(|look| adviser.handle_nodes(look * 10_000, true, nodes, directives))
            .last()
            .expect("a look")
    }

    /// Returns the findings for a state that lasts, without those that only repeat an outage.
    fn causes(nodes: &[Node]) -> Vec<Finding> {
        lasting(nodes).into_iter().filter(|finding| finding.problem.severity != Severity::Outage).collect()
    }

    /// Returns a primary and its replica, which have answered with these lines of INFO.
    fn shard(primary: &str, replica: &str) -> Vec<Node> {
        let mut nodes = cluster(&["a master - 0-16383", "b slave a"]);
        let replica = format!("role:slave master_link_status:up {replica}");
        handle_answers(&mut nodes, &[primary, &replica].map(|info| texts(&[&info.replace(' ', "\r\n")])));
        nodes
    }

    #[test]
    fn a_node_that_loads_is_not_called_failed() {
        let lines = ["a master,fail - 0-16383", "b myself,slave a"];
        let nodes = telling(&lines, &["", "cluster_state:fail\r\ncluster_loading_node0:id=a"]);
        let told: Vec<Problem> = lasting(&nodes).iter().map(|it| it.problem).collect();
        assert!(told.starts_with(&[DOWN_WHILE_LOADING]) && told.contains(&BACK_AND_LOADING), "{told:?}");
        assert!(
            told.iter().all(|it| !it.title.contains("failed") && !it.advice.contains("FAILOVER")),
            "{told:?}"
        );
    }

    #[test]
    fn failures_are_told_with_what_follows_from_them() {
        let check = |lines: &[&str], expected: &[Finding]| assert_eq!(causes(&answering(lines)), expected);
        check(&["a master - 0-16383", "b slave a", "c master -"], &[]);
        check(
            &["a master - 0-9", "b master - 20-16383"],
            &[finding(UNCOVERED, &["the cluster (10 slots)"]), finding(NO_REPLICA, &["h:1", "h:2"])],
        );
        check(&["a master,fail - 0-16383", "b slave a"], &[finding(AWAITS_FAILOVER, &["h:1"])]);
        check(
            &["a master,fail - 0-16383", "b slave,fail a"],
            &[finding(SHARD_LOST, &["h:1"]), finding(FAILED, &["h:2"])],
        );
        check(&["a master,fail? - 0-16383", "b slave a"], &[finding(SUSPECTED, &["h:1"])]);
    }

    #[test]
    fn an_outage_comes_first_with_its_cause() {
        let check = |lines: &[&str], infos: &[&str], problem, places: &[&str]| {
            assert_eq!(lasting(&telling(lines, infos))[0], finding(problem, places), "{lines:?}");
        };
        let [ok, fail] = ["cluster_state:ok", "cluster_state:fail"];
        let [a, b, c] = ["a myself,master - 0", "b master - 1", "c master - 2-16383"];
        let [lost_b, lost_c] = ["b master,fail? - 1", "c master,fail? - 2-16383"];
        check(&[a, lost_b, lost_c], &[fail], DOWN_WITHOUT_MAJORITY, &["h:2", "h:3"]);
        check(&[a, b, "c master,fail - 2-16383"], &[fail, fail], DOWN_WITHOUT_COVERAGE, &["h:3"]);
        check(&[a, b], &[fail, fail], DOWN_WITHOUT_COVERAGE, &["slots without an owner"]);
        check(&["a myself,master - 0-16383"], &[fail], DOWN, &["h:1 (it answers CLUSTERDOWN)"]);
        check(&["a myself,master -"], &[fail], NOT_FORMED, &["the cluster (16384 slots)"]);
        check(
            &["a myself,master -"],
            &["cluster_waits_for:more"],
            NOT_FORMED,
            &["the cluster (waits for more)"],
        );
        let voters = "cluster_state:fail\ncluster_voter0:id=a\ncluster_voter1:id=b\ncluster_voter2:id=c";
        let small = ["a myself,master - 0-16383", "b slave,fail? a", "c slave,fail? a"];
        check(&small, &[voters], DOWN_WITHOUT_MAJORITY, &["h:2", "h:3"]);
        // The other slots are served.
        check(&[a, b, "c master,fail - 2-16383"], &[ok, ok], SHARD_LOST, &["h:3"]);
        check(&[a, b, lost_c], &[ok, ok], UNSERVED, &["h:3 (the cluster bus does not reach it)"]);
        check(&[a, b, c], &[ok, fail, ok], REFUSES, &["h:2"]);
    }

    #[test]
    fn cluster_info_tells_of_risks() {
        let of = |infos: [&str; 2]| lasting(&telling(&["a myself,master - 0-16383", "b slave a"], &infos));
        let risk =
            "cluster_spread_risk:zone a has 2 of 3 voters\r\ncluster_spread_waits_for:all nodes to answer";
        let place = "zone a has 2 of 3 voters (waits for all nodes to answer)";
        assert_eq!(of([risk, risk]), [finding(NOT_SPREAD, &[place])]);
        assert_eq!(
            of(["cluster_stop_waits_for:a replica", ""]),
            [finding(STOP_WAITS, &["h:1 (waits for a replica)"])]
        );
        let stale = [finding(STALE_REPLICA, &["h:2"]), finding(NO_REPLICA, &["h:1"])];
        assert_eq!(of(["", "cluster_stale_replica:1"]), stale);
    }

    #[test]
    fn directives_that_differ_are_a_warning_and_maxmemory_is_a_note() {
        let nodes = shard("", "");
        let has =
            |value| Ok(vec![resp::Response::Array(["hz", value, "maxmemory", value].map(text).to_vec())]);
        let directives = Directives::compare(&["hz", "maxmemory"], &nodes, &[has("1"), has("2")]);
        let expected = [finding(DIRECTIVES_DIFFER, &["hz"]), finding(LIMITS_DIFFER, &["maxmemory"])];
        assert_eq!(lasting_with(&nodes, &directives), expected);
    }

    #[test]
    fn the_figures_of_a_node_show_its_problems() {
        let cases = [
            ("aof_last_write_status:err", AOF_FAILS, "h:1"),
            ("rdb_last_bgsave_status:err", SNAPSHOT_FAILS, "h:1"),
            ("aof_last_bgrewrite_status:err", REWRITE_FAILS, "h:1"),
            ("stalled_jobs:1 stalled_job0:kind=save,seconds=12", JOB_STALLS, "h:1 (save)"),
            ("health:aof_stalls", DISK_STALLS, "h:1"),
            ("health:fsync_stalls", DISK_STALLS, "h:1"),
            ("health:nodes_conf_fails", NODES_CONF_FAILS, "h:1"),
            ("health:cannot_relay", CANNOT_RELAY, "h:1"),
            ("min_slaves_good_slaves:0", LACKS_REPLICAS, "h:1 (it has 0)"),
            ("min_slaves_good_slaves:2 min_slaves_to_write:5", LACKS_REPLICAS, "h:1 (it has 2)"),
            ("loading:1", LOADING, "h:1"),
            ("out_of_memory:1", OUT_OF_MEMORY, "h:1"),
            ("paused_reason:shutdown_in_progress", WRITES_HELD, "h:1 (shutdown_in_progress)"),
            ("master_failover_state:waiting-for-sync", WRITES_HELD, "h:1 (waiting-for-sync)"),
            ("health:bus_stalled", WRITES_HELD, "h:1 (bus_stalled)"),
            ("used_memory:95 maxmemory:100 maxmemory_policy:noeviction", NEAR_MAXMEMORY, "h:1 (95 %)"),
            ("used_memory_rss:9 total_system_memory:10", NEAR_MACHINE, "h:1 (90 %)"),
            (
                "used_memory_rss:9 total_system_memory:99 container_memory_limit:10",
                NEAR_MACHINE,
                "h:1 (90 %)",
            ),
            ("connected_clients:9 maxclients:10", NEAR_MAXCLIENTS, "h:1 (90 %)"),
            ("connected_clients:10 maxclients:10", AT_MAXCLIENTS, "h:1"),
            ("connected_clients:7 maxclients:10 plain_port_full:1", AT_MAXCLIENTS, "h:1 (at its plain port)"),
            ("write_obstacle:OOM", OUT_OF_MEMORY, "h:1"),
            ("write_obstacle:MISCONF", REFUSES_WRITES, "h:1 (MISCONF)"),
            ("write_obstacle:log_backlog", WRITES_HELD, "h:1 (log_backlog)"),
            ("write_obstacle:sync_commit", REPLIES_HELD, "h:1 (sync_commit)"),
            ("health:busy", BUSY_SCRIPT, "h:1"),
            ("standby_lag_seconds:60", STANDBY_LAGS, "the standby (60 s)"),
            ("standby_lag_seconds:-1", STANDBY_UNKNOWN, "the standby"),
            ("cross_slot_series:2 cross_slot_rules_work:1", CROSS_SLOT_RULES, "h:1 (2 series)"),
            ("cross_slot_series:2 cross_slot_rules_work:0", BROKEN_RULES, "h:1 (2 series)"),
            (
                "active_cores:2 core0:busy_perc=9,cpu_perc=9 core1:busy_perc=99,cpu_perc=99",
                HOT_CORE,
                "h:1 (core 1)",
            ),
            ("active_cores:1 core0:busy_perc=95,cpu_perc=95", ALL_CORES, "h:1"),
            ("active_cores:1 core0:busy_perc=95,cpu_perc=95 core1:busy_perc=0", ACTIVE_CORES, "h:1"),
            ("active_cores:1 core0:busy_perc=95,cpu_perc=20", STARVED, "h:1 (core 0)"),
            ("master_repl_offset:20971520", LAGGING, "h:2 (20 MiB)"),
        ];
        for (info, problem, place) in cases {
            assert_eq!(causes(&shard(info, "")), [finding(problem, &[place])], "{info}");
        }
        assert_eq!(
            lasting(&shard("min_slaves_good_slaves:1 min_slaves_to_write:1", "min_slaves_good_slaves:0")),
            []
        );
        let mut frozen = shard("", "");
        frozen.iter_mut().for_each(|node| node.silence = Some(TOO_LATE.into()));
        assert_eq!(lasting(&frozen).iter().map(|it| it.problem).collect::<Vec<_>>(), [HANGS, SILENT]);
        let parked = "active_cores:2 core0:busy_perc=95,cpu_perc=95 core1:busy_perc=80 core2:busy_perc=0 core3:busy_perc=0";
        assert_eq!(lasting(&shard(parked, "")), []);
        assert_eq!(lasting(&shard("", "master_link_status:down")), [finding(LINK_DOWN, &["h:2"])]);
        let stopped = [finding(STREAM_STOPPED, &["h:2"]), finding(NO_REPLICA, &["h:1"])];
        assert_eq!(lasting(&shard("", "stream_stopped:1")), stopped);
    }

    /// Returns the findings of one look at a primary with these shares of stops. A cause is `kind name stops percent`.
    fn stopped(recent: &str, steady: &str, causes: &[&str]) -> Vec<Finding> {
        let mut info = format!(
            "all_core_stops:9999 all_core_stops_usec:999999999 all_core_stops_recent_perc:{recent} all_core_stops_steady_perc:{steady}"
        );
        for (number, cause) in causes.iter().enumerate() {
            let [kind, name, stops, percent] = cause.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{cause}")
            };
            info += &format!(
                " stop_cause{number}:kind={kind},name={name},recent_stops={stops},recent_perc={percent}"
            );
        }
        let mut adviser = Adviser::default();
        let found = adviser.handle_nodes(0, true, &shard(&info, ""), &Directives::default());
        assert!(!adviser.has_doubts_from(0), "status need not wait");
        found
    }

    #[test]
    fn what_keeps_stopping_all_cores_is_named_with_its_remedy() {
        for (kind, problem) in [
            ("script", SCRIPTS_STOP_CORES),
            ("function", SCRIPTS_STOP_CORES),
            ("transaction", TRANSACTIONS_STOP_CORES),
            ("command", COMMANDS_STOP_CORES),
            ("internal", NODE_STOPS_CORES),
        ] {
            let causes = [
                "script old 0 0",
                "command flushall 1 40",
                "command dbsize 9 0.01",
                &format!("{kind} x 500 12"),
            ];
            let place = format!("h:1 (52 % of the time; {kind} x: 12 %; command flushall: 40 %)");
            assert_eq!(stopped("52", "12", &causes), [finding(problem, &[&place])]);
        }
        let each_once = ["script a 1 0.01", "script b 1 0.02"];
        let place = "h:1 (30 % of the time; script b: 0 %)";
        assert_eq!(stopped("30", "30", &each_once), [finding(SCRIPTS_STOP_CORES, &[place])]);
        let place = r"h:1 (30 % of the time; function <b>\x1b[2J: 30 %)";
        assert_eq!(
            stopped("30", "30", &["function <b>\x1b[2J 2 30"]),
            [finding(SCRIPTS_STOP_CORES, &[place])]
        );
    }

    #[test]
    fn old_slight_and_single_stops_are_no_problem() {
        assert_eq!(stopped("0", "0", &["script old 0 0"]), []);
        assert_eq!(stopped("9.9", "9.9", &["script a 500 9.9"]), []);
        assert_eq!(stopped("100", "0.1", &["command flushall 1 100", "command dbsize 9 0.1"]), []);
        assert_eq!(stopped("NaN", "inf", &["script a 5 NaN"]), []);
        assert_eq!(shard("ringslot_version:0.9.0", "")[0].figures.as_ref().expect("figures").stops, None);
    }

    #[test]
    fn an_error_that_all_clients_get_is_critical_on_a_primary() {
        for (why, problem) in [
            ("BUSY Redis is busy running a script.", BUSY_SCRIPT),
            ("h:1 answers AUTH with: ERR max number of clients", AT_MAXCLIENTS),
        ] {
            let mut nodes = shard("", "");
            nodes.iter_mut().for_each(|node| node.silence = Some(why.into()));
            let found: Vec<Problem> = lasting(&nodes).iter().map(|it| it.problem).collect();
            assert_eq!(found, [problem, Problem { severity: Severity::Warning, ..problem }]);
            assert_eq!(Finding::of_refusal("h:1", why).map(|it| it.problem), Some(problem));
        }
        assert_eq!(Finding::of_refusal("h:1", "NOPERM this user may not run INFO"), None);
    }

    #[test]
    fn a_full_cache_is_a_problem_only_without_keys_to_evict() {
        for (rest, is_refusing) in [
            ("allkeys-lru db0:keys=5,expires=0", false),
            ("allkeys-lru", true),
            ("volatile-ttl db0:keys=5,expires=0 db1:keys=1,expires=1", false),
            ("volatile-ttl db0:keys=5,expires=0", true),
            ("volatile-ttl db0:keys=5,expires=1 out_of_memory:1", true),
        ] {
            let found =
                lasting(&shard(&format!("used_memory:100 maxmemory:100 maxmemory_policy:{rest}"), ""));
            assert_eq!(found, Vec::from_iter(is_refusing.then(|| finding(FULL, &["h:1 (100 %)"]))), "{rest}");
        }
    }

    #[test]
    fn a_standalone_primary_that_loads_is_critical() {
        let (nodes, none) = (shard("loading:1", ""), Directives::default());
        assert_eq!(
            Adviser::without_patience().handle_nodes(0, false, &nodes, &none),
            [finding(PRIMARY_LOADS, &["h:1"])]
        );
    }

    #[test]
    fn refusals_are_a_problem_while_their_count_grows() {
        let mut adviser = Adviser::default();
        let mut look = |info: &str| {
            let found = adviser.handle_nodes(0, true, &shard(info, ""), &Directives::default());
            (found, adviser.has_doubts_from(0))
        };
        let refusing = |place| (vec![finding(REFUSES_WRITES, &[place])], false);
        assert_eq!(look("errorstat_NOREPLICAS:count=3"), (vec![], true));
        assert_eq!(look("errorstat_NOREPLICAS:count=4"), refusing("h:1 (NOREPLICAS)"));
        assert_eq!(
            look("errorstat_NOREPLICAS:count=4 errorstat_OOM:count=1"),
            (vec![], false),
            "a reply was too large"
        );
        assert_eq!(look("used_memory:99 maxmemory:100 errorstat_OOM:count=2"), refusing("h:1 (OOM)"));
        let known = "errorstat_NOREPLICAS:count=9 min_slaves_good_slaves:0 health:aof_stalls";
        assert_eq!(look(known).0, [finding(DISK_STALLS, &["h:1"])]);
    }

    #[test]
    fn sync_commit_tells_why_a_shard_waits() {
        let cases = [
            ("enabled:1 leads:1 member0:node=a member1:node=b", None),
            ("enabled:1 leads:1 member0:node=a", Some(finding(SINGLE_COPY, &["h:1"]))),
            ("enabled:1 leads:0 waits_for:voters", Some(finding(SYNC_STOPS_SHARD, &["h:1 (voters)"]))),
            ("enabled:1 leads:1 lacks_replicas:1", Some(finding(LACKS_SYNC_REPLICAS, &["h:1"]))),
            ("enabled:0 leads:0 waits_for:consent", Some(finding(SYNC_WAITS, &["h:1 (consent)"]))),
        ];
        for (fields, expected) in cases {
            let info = format!(" {fields}").replace(' ', " sync_commit_");
            assert_eq!(causes(&shard(&info, "")), Vec::from_iter(expected), "{fields}");
        }
    }

    #[test]
    fn a_replica_that_slows_sync_commit_is_named() {
        for (ms, expected) in [(99, None), (800, Some(finding(SLOW_MEMBER, &["h:2 (800 ms)"])))] {
            let id = shard("", "")[1].id.clone();
            let fields =
                format!(" enabled:1 leads:1 member0:node=a member1:node=b awaited0:node={id},answer_ms={ms}");
            assert_eq!(causes(&shard(&fields.replace(' ', " sync_commit_"), "")), Vec::from_iter(expected));
        }
    }

    #[test]
    fn an_open_slot_is_a_problem_only_when_it_stays_open() {
        let mut adviser = Adviser::default();
        let mut look = |at_s: u64, slot: u16| {
            let mut nodes = shard("", "");
            nodes[0].open_slots = vec![slot];
            adviser.handle_nodes(at_s * 1000, true, &nodes, &Directives::default())
        };
        for (at_s, slot) in [(0, 1), (20, 2), (40, 3), (60, 3)] {
            assert_eq!(look(at_s, slot), []);
        }
        assert_eq!(look(70, 3), [finding(OPEN_SLOT, &["slot 3 on h:1"])]);
        assert_eq!(look(700, 3), [], "nobody has looked meanwhile");
    }
}
