//! The jobs that a node does in the background: snapshots, rewrites, full syncs and moves of slots.

use ringslot_tests::nodes::slots;
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{SLOTS, slot_of};

use super::any_shard;
use super::backup::run_tool;
use crate::loads::BUSY_KEYS;
use crate::node::{Node, words};
use crate::soak::{Harm, Look, Outcome, Soak, lock};

/// How many slots move together with a busy one.
const MOVED_SLOTS: usize = 800;

/// A command that writes a file in the background, and the fields of INFO that tell of it.
struct Job {
    command: &'static str,
    running: &'static [&'static str],
    status: &'static str,
}

const SNAPSHOT: Job =
    Job { command: "BGSAVE", running: &["rdb_bgsave_in_progress"], status: "rdb_last_bgsave_status" };
const REWRITE: Job = Job {
    command: "BGREWRITEAOF",
    running: &["aof_rewrite_in_progress", "aof_rewrite_scheduled"],
    status: "aof_last_bgrewrite_status",
};

/// Has the nodes of a shard write snapshots, and checks the primary's.
pub fn snapshot(soak: &Soak, random: &mut Random) -> Outcome {
    let nodes = any_shard(soak, random)?.nodes();
    run(soak, &SNAPSHOT, &nodes[..2])?;
    run_tool(soak, "check", &[&nodes[0].dir.join("dump.rdb").to_string_lossy()], String::new)
}

/// Has the nodes of a shard rewrite their AOFs. Later restarts load these.
pub fn rewrite(soak: &Soak, random: &mut Random) -> Outcome {
    run(soak, &REWRITE, &any_shard(soak, random)?.nodes()[..2])
}

/// Now and then starts a job that nobody waits for, so that the caller's event meets it.
pub fn begin_any(node: &Node, random: &mut Random) {
    if random.one_in(2) {
        // The node refuses if it has such a job already.
        let _ = node.call(&[random.pick(&[SNAPSHOT, REWRITE]).command]);
    }
}

fn run(soak: &Soak, job: &Job, nodes: &[&Node]) -> Outcome {
    // A job also waits for those of other nodes: for a move, or for a full sync.
    let waiting = |why: String| format!("{why}; {}", soak.fleet.progress());
    for node in nodes {
        let what = format!("the job before {} on {node}", job.command);
        soak.await_that(&what, || node.call(&[job.command]).map_err(waiting))?;
    }
    for node in nodes {
        let info = soak.await_that(&format!("{} on {node}", job.command), || {
            let info = node.info()?;
            match job.running.iter().find(|field| info.number(field) != 0) {
                Some(field) => Err(waiting(format!("it says {field}:1"))),
                None => Ok(info),
            }
        })?;
        if info.text(job.status) != "ok" {
            return Err(format!("{} has failed on {node}, whose log tells why", job.command));
        }
    }
    Ok(())
}

/// Has a running replica ask for a history that its primary does not know.
pub fn full_sync(soak: &Soak, random: &mut Random) -> Outcome {
    let shard = any_shard(soak, random)?;
    let (primary, replica) = (shard.primary, *random.pick(&shard.replicas));
    let history = |node: &Node| Ok::<_, String>(node.info()?.text("master_replid").to_owned());
    let act = || {
        replica.call(&["DEBUG", "CHANGE-REPL-ID"])?;
        replica.call(&["CLIENT", "KILL", "TYPE", "master"])?;
        soak.await_that(&format!("the full sync of {replica}"), || {
            match history(replica)? == history(primary)? && replica.info()?.text("master_link_status") == "up"
            {
                true => Ok(()),
                false => Err(soak.fleet.progress()),
            }
        })
    };
    let before = primary.info()?.number("sync_full");
    // Cluster clients have connections to replicas, too.
    if soak.setting.is_cluster() { soak.upset(Harm::Outage, act) } else { act() }?;
    match primary.info()?.number("sync_full") > before {
        true => Ok(()),
        false => Err(format!("{replica} has gone on with a history that {primary} does not know")),
    }
}

/// Moves a busy slot to the smallest other shard. More slots go with it, unless their shard is small.
pub fn move_slots(soak: &Soak, random: &mut Random) -> Outcome {
    let (fleet, _no_flush) = (&soak.fleet, lock(&soak.flushes));
    let mut owners = vec![0; SLOTS];
    for (first, last, port, _) in slots(&mut any_shard(soak, random)?.primary.operator()?)? {
        owners[first as usize..=last as usize].fill(port as u16);
    }
    let size = |port: u16| owners.iter().filter(|&&owner| owner == port).count();
    let busy = slot_of(random.pick(BUSY_KEYS).as_bytes());
    let source = fleet.node_at(owners[busy])?;
    let mut others: Vec<u16> = owners.iter().copied().filter(|&port| port != source.port).collect();
    others.sort_unstable();
    others.dedup();
    let target =
        fleet.node_at(others.into_iter().min_by_key(|&port| size(port)).ok_or("there is one shard")?)?;
    let count = if size(source.port) + MOVED_SLOTS / 2 >= size(target.port) { MOVED_SLOTS } else { 1 };
    let own = (busy..SLOTS).chain(0..busy).filter(|&slot| owners[slot] == source.port);
    let mut ranges: Vec<[usize; 2]> = Vec::new();
    for slot in own.take(count) {
        match ranges.last_mut() {
            Some([_, last]) if *last + 1 == slot => *last = slot,
            _ => ranges.push([slot, slot]),
        }
    }
    let (ends, id) = (ranges.concat(), target.call(&["CLUSTER", "MYID"])?.text());
    let ends: Vec<String> = ends.iter().map(usize::to_string).collect();
    let mut command = vec!["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"];
    command.extend(ends.iter().map(String::as_str).chain(["NODE", &id]));
    let what = format!("the move of the slots {ranges:?} from {source} to {target}");
    soak.await_that(&what, || source.call(&command).map_err(|why| format!("{why}; {}", fleet.progress())))?;
    soak.await_job(&what, || {
        let Ok(jobs) = source.call(&["CLUSTER", "GETSLOTMIGRATIONS"]) else {
            return Ok(Look::At(source.progress()));
        };
        let fields = jobs.items().first().map_or(&[][..], Value::items);
        let field = |name: &str| {
            fields.chunks(2).find(|pair| pair[0].text() == name).map_or(String::new(), |pair| words(&pair[1]))
        };
        match field("state").as_str() {
            "success" => Ok(Look::Done(())),
            "failed" | "cancelled" => Err(format!("{what} has failed: {}", field("message"))),
            state => {
                Ok(Look::At(format!("it is {state}, at {} keys; {}", field("keys_done"), fleet.progress())))
            }
        }
    })
}
