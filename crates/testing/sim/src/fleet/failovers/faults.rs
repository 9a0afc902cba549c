//! Draws the faults. A round has a few of them, mostly in one shard and seconds apart, so that each meets the recovery from the others.

use super::Run;
use super::outages::bound_us;
use super::site::{LASTING, Site, Trouble};
use crate::fleet::SECOND_US;
use crate::fleet::host::BALLAST;

/// How long a supervisor waits after SIGTERM, microseconds.
const GRACE_US: u64 = 12 * SECOND_US;
/// How long a call of a slow disk takes at most, microseconds.
const SLOW_DISK_US: u64 = 250_000;

/// A kind of fault, which is made in the given shard.
type Fault = fn(&mut Run, usize) -> Result<(), String>;

/// The kinds of faults, each with its weight.
const FAULTS: [(Fault, usize); 13] = [
    (crash_primary, 6),
    (crash_replica, 2),
    (crash_in_a_loop, 1),
    (crash_shard, 2),
    (crash_primaries, 2),
    (stop_or_silence, 2),
    (hold_replica_back, 5),
    (move_replica, 2),
    (sicken_disk, 2),
    (sicken_all_disks, 1),
    (slow_disks_down, 1),
    (switch_roles, 3),
    (force_failover, 1),
];

/// Makes up to four faults, waits for their outcome, and repairs them. Half of the rounds then wait for the recovery.
pub(super) fn play_round(run: &mut Run) -> Result<(), String> {
    let faults: Vec<Fault> = FAULTS.iter().flat_map(|&(fault, weight)| vec![fault; weight]).collect();
    for _ in 0..=run.site.random(4) {
        let shard = if run.site.random(6) == 0 { any_shard(&run.site) } else { 0 };
        choose(&run.site, &faults)(run, shard)?;
        run.pass(moment_us(&run.site))?;
    }
    run.pass_while(|run| run.site.has_passing_troubles() || !run.outages.is_decided(&run.site))?;
    run.site.repair();
    match run.site.random(2) {
        0 => run.recover(),
        _ => run.pass(moment_us(&run.site)),
    }
}

/// Ends a third of the primaries at once: by crashes, by power cuts or by both. In half of the seeds all disks are slow.
pub(super) fn play_mass_failure(run: &mut Run) -> Result<(), String> {
    if run.site.random(2) == 0 {
        slow_disks_down(run, 0)?;
    }
    let count = run.site.layout.shards / 3;
    end_primaries(&mut run.site, 0, count);
    run.pass_while(|run| !run.outages.is_decided(&run.site))?;
    run.site.repair();
    Ok(())
}

fn choose<T: Copy>(site: &Site, among: &[T]) -> T {
    among[site.random(among.len() as u64) as usize]
}

fn any_shard(site: &Site) -> usize {
    site.random(site.layout.shards as u64) as usize
}

fn any_replica(site: &Site, shard: usize) -> Option<usize> {
    let replicas: Vec<usize> = site.members(shard).filter(|&host| host != site.leaders[shard]).collect();
    (!replicas.is_empty()).then(|| choose(site, &replicas))
}

/// Returns the primary of a shard, or less often a replica.
fn any_member(site: &Site, shard: usize) -> usize {
    any_replica(site, shard).filter(|_| site.random(3) == 0).unwrap_or(site.leaders[shard])
}

fn any_crash(site: &Site) -> Trouble {
    choose(site, &[Trouble::Killed, Trouble::Killed, Trouble::Killed, Trouble::PowerLoss])
}

/// Returns a time of up to three seconds, in microseconds. Short times are likelier.
fn moment_us(site: &Site) -> u64 {
    1 + site.random(choose(site, &[100_000, SECOND_US, SECOND_US, 3 * SECOND_US]))
}

/// Returns how long a trouble lasts: for a moment, for about a node timeout, or until the end of the round.
fn duration_us(site: &Site) -> u64 {
    match site.random(4) {
        0 => LASTING,
        1 => 1 + site.random(site.layout.node_timeout_us * 3 / 2),
        _ => moment_us(site),
    }
}

fn crash_primary(Run { site, outages, .. }: &mut Run, shard: usize) -> Result<(), String> {
    let crash = any_crash(site);
    if crash == Trouble::Killed && site.members(shard).count() > 1 && !site.layout.has_aof() {
        outages.expect_brief(site);
    }
    site.afflict(site.leaders[shard], crash, duration_us(site));
    Ok(())
}

fn crash_replica(Run { site, .. }: &mut Run, shard: usize) -> Result<(), String> {
    if let Some(replica) = any_replica(site, shard) {
        site.afflict(replica, any_crash(site), duration_us(site));
    }
    Ok(())
}

/// Kills one host again and again, or whichever host leads the shard.
fn crash_in_a_loop(run: &mut Run, shard: usize) -> Result<(), String> {
    let victim = (run.site.random(2) == 0).then(|| any_member(&run.site, shard));
    for _ in 0..2 + run.site.random(4) {
        let down_us = moment_us(&run.site);
        run.site.afflict(victim.unwrap_or(run.site.leaders[shard]), Trouble::Killed, down_us);
        run.pass(down_us + run.site.random(5 * SECOND_US))?;
    }
    Ok(())
}

/// Restarts all nodes of a shard, or of the cluster.
fn crash_shard(Run { site, .. }: &mut Run, shard: usize) -> Result<(), String> {
    let (crash, hits_all) = (any_crash(site), site.random(4) == 0);
    for host in 0..site.nodes.len() {
        if hits_all || site.nodes[host].shard == shard {
            site.afflict(host, crash, moment_us(site));
        }
    }
    Ok(())
}

/// Ends as many primaries as the majority can spare.
fn crash_primaries(Run { site, .. }: &mut Run, shard: usize) -> Result<(), String> {
    end_primaries(site, shard, (site.layout.shards / 2).max(1));
    Ok(())
}

fn end_primaries(site: &mut Site, first: usize, count: usize) {
    let common = choose(site, &[Some(Trouble::Killed), Some(Trouble::PowerLoss), None]);
    for shard in first..first + count {
        let crash = common.unwrap_or_else(|| any_crash(site));
        site.afflict(site.leaders[shard % site.layout.shards], crash, LASTING);
    }
}

fn stop_or_silence(Run { site, .. }: &mut Run, shard: usize) -> Result<(), String> {
    let trouble = choose(site, &[Trouble::Stopping, Trouble::Paused, Trouble::Isolated]);
    let us = if trouble == Trouble::Stopping { GRACE_US } else { duration_us(site) };
    site.afflict(any_member(site, shard), trouble, us);
    Ok(())
}

/// Lets a replica lag. A burst of writes may fill its link, and the primary may drop that, so that a full sync is needed.
fn hold_replica_back(run: &mut Run, shard: usize) -> Result<(), String> {
    let site = &mut run.site;
    let (primary, Some(replica)) = (site.leaders[shard], any_replica(site, shard)) else { return Ok(()) };
    let us = 1 + site.random(site.layout.node_timeout_us);
    match site.random(4) {
        0 => site.afflict(primary, Trouble::CutFrom(replica), us),
        1 => site.afflict(primary, Trouble::SlowTo(replica, 1 + site.random(SECOND_US)), us),
        _ => site.afflict(replica, Trouble::Paused, us),
    }
    if site.random(2) == 0 {
        write_burst(site, shard);
    }
    if site.random(3) == 0 {
        run.pass(run.site.random(us))?;
        run.site.send(primary, &["CLIENT", "KILL", "TYPE", "replica"]);
    }
    Ok(())
}

/// Writes more than a link holds, and leaves no data behind.
fn write_burst(site: &mut Site, shard: usize) {
    const SCRIPT: &str =
        "redis.call('SET', KEYS[1], string.rep(string.rep('x', 1000), 300)) redis.call('DEL', KEYS[1])";
    site.send(site.leaders[shard], &["EVAL", SCRIPT, "1", &site.layout.key(BALLAST, shard)]);
}

/// Moves a replica into a shard or out of it. The shard that it leaves may have the longer stream.
fn move_replica(run: &mut Run, shard: usize) -> Result<(), String> {
    let other = any_shard(&run.site);
    let (from, to) = choose(&run.site, &[(other, shard), (other, shard), (shard, other)]);
    if run.site.random(2) == 0 {
        write_burst(&mut run.site, from);
        run.pass(moment_us(&run.site))?;
    }
    let site = &mut run.site;
    if let Some(replica) = any_replica(site, from).filter(|_| from != to) {
        site.send(replica, &["CLUSTER", "REPLICATE", &site.name(site.leaders[to])]);
    }
    Ok(())
}

fn sicken_disk(Run { site, .. }: &mut Run, shard: usize) -> Result<(), String> {
    let us = choose(site, &[duration_us(site), LASTING]);
    sicken(site, any_member(site, shard), us);
    Ok(())
}

fn sicken_all_disks(Run { site, .. }: &mut Run, shard: usize) -> Result<(), String> {
    for host in site.members(shard).collect::<Vec<_>>() {
        sicken(site, host, LASTING);
    }
    Ok(())
}

/// Stalls or fills a disk. That lasts at most a little longer than a shard may be down, because a stall needs its end in advance.
fn sicken(site: &mut Site, host: usize, us: u64) {
    let trouble = choose(site, &[Trouble::StalledDisk, Trouble::FullDisk]);
    site.afflict(host, trouble, us.min(bound_us(site) + 4 * SECOND_US));
}

fn slow_disks_down(Run { site, .. }: &mut Run, _: usize) -> Result<(), String> {
    let trouble = Trouble::SlowDisk(1 + site.random(SLOW_DISK_US));
    (0..site.nodes.len()).for_each(|host| site.afflict(host, trouble, LASTING));
    Ok(())
}

/// Sends CLUSTER FAILOVER up to three times, each time to any replica. That may be the former primary.
fn switch_roles(run: &mut Run, shard: usize) -> Result<(), String> {
    for _ in 0..=run.site.random(3) {
        let Some(replica) = any_replica(&run.site, shard) else { break };
        run.outages.expect_brief(&run.site);
        run.outages.note_manual_failover(&run.site);
        run.site.send(replica, &["CLUSTER", "FAILOVER"]);
        run.pass(choose(&run.site, &[0, 2 * SECOND_US]) + moment_us(&run.site))?;
    }
    Ok(())
}

fn force_failover(Run { site, losses, .. }: &mut Run, shard: usize) -> Result<(), String> {
    if let Some(replica) = any_replica(site, shard) {
        losses.note_forced(replica, site.now_us());
        site.send(replica, &["CLUSTER", "FAILOVER", "FORCE"]);
    }
    Ok(())
}
