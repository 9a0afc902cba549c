//! What is checked between events: replicas have their primary's data, cores park and wake, and memory and files stay within bounds.
//!
//! The bounds follow from `maxmemory` alone, while the loads write many times as much. So whatever grows with the writes,
//! the connections or the events comes to exceed them.

use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::Duration;

use ringslot_tests::memory::promised_bytes;
use ringslot_tests::process;
use ringslot_tests::replicas::differences;
use ringslot_tests::reply::quoted;

use crate::fleet::{AOF_BYTES, BACKLOG_BYTES, CORES, Shard};
use crate::loads::stock;
use crate::node::Node;
use crate::soak::{Outcome, Soak};

/// The least time between two checks.
pub const INTERVAL: Duration = Duration::from_secs(25);
/// What a process may keep for long: what docs/manual/memory.md allows beyond 1.15 times `maxmemory`, and room for scripts and the AOF's buffers.
const PROCESS_BYTES: u64 = (100 + 64) << 20;
/// Room for the writes that wait for a replica. It is their limit while a replica is stalled.
pub const REPLICA_BYTES: u64 = 32 << 20;
/// A node has a snapshot, the files of one AOF or of two during a rewrite, and some small ones.
const MOST_FILES: usize = 18;
const MOST_DESCRIPTORS: usize = 400;
/// Writes that ran just before the pause may not be in the primary's offset yet, so digests are compared so often.
const ATTEMPTS: usize = 3;

pub fn all(soak: &Soak) -> Outcome {
    let shards = soak.fleet.shards()?;
    shards.iter().try_for_each(|shard| compare_digests(soak, shard))?;
    soak.comparisons.fetch_add(1, Relaxed);
    stock::check_count(soak, &shards.iter().map(|shard| shard.primary).collect::<Vec<_>>())?;
    thread::scope(|scope| {
        let waits: Vec<_> =
            soak.fleet.nodes.iter().map(|node| scope.spawn(move || await_parking(soak, node))).collect();
        waits.into_iter().try_for_each(|wait| wait.join().expect("a wait does not panic"))
    })?;
    peaks(soak)?;
    let mut most = [0; 3];
    for node in &soak.fleet.nodes {
        let sizes = await_level(soak, node)?;
        most = [0, 1, 2].map(|index| most[index].max(sizes[index] >> 20));
    }
    let [used, resident, files] = most;
    let peak =
        soak.fleet.nodes.iter().map(|node| process::peak_resident_bytes(node.pid()) >> 20).max().unwrap_or(0);
    soak.say(&format!(
        "digests agree; a node has up to {used} MB used, {resident} MB resident ({peak} at its peak), {files} MB in files"
    ));
    Ok(())
}

/// Returns the resident memory that docs/manual/memory.md allows a node at any moment.
pub fn most_resident(soak: &Soak) -> u64 {
    promised_bytes(soak.fleet.maxmemory as u64, CORES) + BACKLOG_BYTES as u64 + REPLICA_BYTES
}

/// Fails if a node has ever had more resident memory than it may.
pub fn peaks(soak: &Soak) -> Outcome {
    for node in soak.fleet.nodes.iter().filter(|node| node.pid() != 0) {
        node.check_alive()?;
        let (peak, most) = (process::peak_resident_bytes(node.pid()), most_resident(soak));
        if peak > most {
            return Err(format!(
                "{node} has had {} MB of resident memory, and {} MB are promised",
                peak >> 20,
                most >> 20
            ));
        }
    }
    Ok(())
}

fn compare_digests(soak: &Soak, shard: &Shard) -> Outcome {
    // The pause also holds expiry and eviction.
    shard.primary.call(&["CLIENT", "PAUSE", "3600000", "WRITE"])?;
    let nodes = shard.nodes();
    for attempt in 1..=ATTEMPTS {
        shard.await_replicas(soak)?;
        let digests = thread::scope(|scope| {
            let asked: Vec<_> =
                nodes.iter().map(|node| scope.spawn(|| node.call(&["DEBUG", "DIGEST"]))).collect();
            asked
                .into_iter()
                .map(|digest| digest.join().expect("a call does not panic"))
                .collect::<Outcome<Vec<_>>>()
        })?;
        match digests.iter().position(|digest| *digest != digests[0]) {
            None => break,
            Some(other) if attempt == ATTEMPTS => return Err(describe_difference(nodes[0], nodes[other])),
            Some(_) => thread::sleep(Duration::from_secs(1)),
        }
    }
    shard.primary.call(&["CLIENT", "UNPAUSE"]).map(drop)
}

fn describe_difference(primary: &Node, replica: &Node) -> String {
    let compare = || -> Outcome<String> {
        let found = differences(&mut primary.operator()?, &mut replica.operator()?);
        let lines =
            found.iter().take(10).map(|key| format!("\n    {} {:.400}", quoted(&key.key, 60), key.what));
        Ok(format!(" in {} keys{}", found.len(), lines.collect::<String>()))
    };
    // A replica with sync commit does not show all of its keys.
    let keys = std::panic::catch_unwind(std::panic::AssertUnwindSafe(compare)).ok().and_then(Result::ok);
    format!("the digests of {primary} and of its replica, {replica}, differ{}", keys.unwrap_or_default())
}

/// Waits until a node has been seen with all cores active, and with one. So no slice is stuck on a core.
fn await_parking(soak: &Soak, node: &Node) -> Outcome {
    for (wanted, what) in [(node.info()?.number("cores"), "waking"), (1, "parking")] {
        soak.await_that(&format!("the {what} of the cores of {node}"), || {
            // Other numbers are no progress.
            (node.info()?.number("active_cores") == wanted).then_some(()).ok_or(String::new())
        })?;
    }
    Ok(())
}

/// Waits until a node is within its bounds. Returns its used memory, its resident memory and the size of its files.
fn await_level(soak: &Soak, node: &Node) -> Outcome<[u64; 3]> {
    let limit = soak.fleet.maxmemory as u64;
    // The files are a snapshot, an AOF that has doubled, and the base and the writes of its rewrite.
    let bounds = [
        limit + limit / 10,
        limit * 115 / 100 + PROCESS_BYTES + BACKLOG_BYTES as u64,
        5 * limit + AOF_BYTES as u64,
    ];
    let mut last = String::new();
    let level = soak.await_that("", || {
        let (info, files) = (node.info()?, node.files());
        let used = info.number("used_memory");
        let sizes = [used, process::resident_bytes(node.pid()), files.iter().map(|(_, size)| size).sum()];
        // The manual leaves it to the operator to delete the torn ends of AOFs.
        let count = files.iter().filter(|(name, _)| !name.contains(".cut-")).count();
        let descriptors = process::open_files(node.pid());
        let above = (0..3).find(|&index| sizes[index] > bounds[index]);
        last = match above {
            Some(index) => {
                let what = ["used memory", "resident memory", "files"][index];
                format!("{} MB of {what}, and {} MB are allowed", sizes[index] >> 20, bounds[index] >> 20)
            }
            None if count > MOST_FILES => format!("{count} files: {files:?}"),
            None if descriptors > MOST_DESCRIPTORS => format!("{descriptors} open files and sockets"),
            None => return Ok(sizes),
        };
        // Growth is no progress.
        Err(String::new())
    });
    level.map_err(
        |why| if last.is_empty() { why } else { format!("{node} does not level off: it has {last}") },
    )
}
