//! `ringslot rebalance` and `ringslot drain`: they move slots between shards by atomic migration.
//!
//! ```text
//!     wait for running migrations --> sizes of the slots --> plan --> print --> check the nodes --> one step after the other
//! ```
//!
//! 1. The plan follows from the cluster alone (`cluster::balance`). So a run that is started again goes on, without a state file.
//! 2. Nothing moves unless each node of the plan has atomic migration, and each target has room for all that it gets.
//! 3. The plan names shards and not nodes. After a failover it goes on with the new primary ([`mover`]).
//! 4. When a drain has ended, its nodes may be removed at once. With sync commit, they must not be voters any more by then.

mod jobs;
mod mover;
mod sizes;

use crate::client::{Access, Address, Client, Login, info_field};
use crate::members::{self, AGREE_WITHIN, PAUSE, Primary, ask_all, connect_any, ranges};
use crate::terminal::say;
use cluster::NodeId;
use cluster::balance::{Givers, Share, Transfer, plan};
use indicatif::HumanBytes;
use mover::Mover;
use resp::Response;
use sizes::Sizes;
use slot::{SLOT_COUNT, Slot, SlotSet};
use std::error::Error;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::{Duration, Instant};

/// The weight of a shard for which none is given.
const ONE: u32 = 1_000_000;
/// The greatest weight that can be given.
const MOST_WEIGHT: f64 = 1000.0;
/// By memory, a transfer of less than this part of a shard's data is not worth its while. The sizes are estimates.
const NOISE: u64 = 100;
/// How many ranges of a transfer the plan shows.
const SHOWN_RANGES: usize = 8;
/// How long a shard with sync commit may take to drop the drained nodes from its voters.
const VOTERS_WITHIN: Duration = Duration::from_secs(30);

/// Options of `ringslot rebalance`.
#[derive(Debug, clap::Args)]
pub struct RebalanceOptions {
    /// The size of a primary's shard, where each of the others has 1; NODE is its address or its id
    #[arg(long, value_name = "NODE=WEIGHT")]
    weight: Vec<Weight>,
    #[command(flatten)]
    common: Common,
}

/// Options of `ringslot drain`.
#[derive(Debug, clap::Args)]
pub struct DrainOptions {
    /// The primaries that give all their slots away, each as HOST:PORT or by its id
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<Name>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Common {
    /// Seed nodes of the cluster [default: the nodes that are named by an address, or else 127.0.0.1:6379]
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',')]
    cluster: Vec<Address>,
    /// What the shards get equal parts of
    #[arg(long, value_enum, default_value_t = Measure::Slots)]
    by: Measure,
    /// Print the plan, and move nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    access: Access,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Measure {
    Slots,
    Memory,
}

/// A node, as an operator names it.
#[derive(Clone, Debug)]
enum Name {
    Id(String),
    Address(Address),
}

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Name, String> {
        match NodeId::parse(text.as_bytes()) {
            Some(_) => Ok(Name::Id(text.to_owned())),
            None => text.parse().map(Name::Address).map_err(|why| format!("{why}, and an id has 40 digits")),
        }
    }
}

#[derive(Clone, Debug)]
struct Weight(Name, u32);

impl FromStr for Weight {
    type Err = String;

    fn from_str(text: &str) -> Result<Weight, String> {
        let (name, weight) = text.rsplit_once('=').ok_or("a weight is like 127.0.0.1:6379=2")?;
        let weight = weight.parse().ok().filter(|weight| (0.0..=MOST_WEIGHT).contains(weight));
        let weight: f64 = weight.ok_or(format!("a weight is a number from 0 to {MOST_WEIGHT}"))?;
        Ok(Weight(name.parse()?, (weight * f64::from(ONE)).ceil() as u32))
    }
}

/// Gives each primary its part of the slots. Fails if the plan cannot be carried out to its end.
pub fn rebalance(options: &RebalanceOptions) -> Result<ExitCode, Box<dyn Error>> {
    run(&options.common, &options.weight, Givers::Any)
}

/// Moves all slots of some primaries to the others. Fails if the plan cannot be carried out to its end.
pub fn drain(options: &DrainOptions) -> Result<ExitCode, Box<dyn Error>> {
    let weights: Vec<Weight> = options.nodes.iter().map(|name| Weight(name.clone(), 0)).collect();
    run(&options.common, &weights, Givers::Drained)
}

/// Does the same for the primary with this id.
pub(crate) fn drain_one(id: &str, cluster: Vec<Address>, access: Access) -> Result<(), Box<dyn Error>> {
    let common = Common { cluster, by: Measure::Slots, dry_run: false, access };
    drain(&DrainOptions { nodes: vec![Name::Id(id.into())], common }).map(drop)
}

fn run(options: &Common, weights: &[Weight], givers: Givers) -> Result<ExitCode, Box<dyn Error>> {
    let login = options.access.login()?;
    let mut seeds = options.cluster.clone();
    if seeds.is_empty() {
        seeds.extend(weights.iter().filter_map(|Weight(name, _)| match name {
            Name::Address(address) => Some(address.clone()),
            Name::Id(_) => None,
        }));
    }
    if seeds.is_empty() {
        seeds.push(Address { host: "127.0.0.1".to_owned(), port: 6379 });
    }
    let primaries = resting_primaries(&seeds, &login, options.dry_run)?;
    let shares = shares(&primaries, weights, givers, &login)?;
    let sizes = Sizes::measure(&primaries, &login, options.by == Measure::Memory)?;
    let transfers = transfers(&shares, givers, options.by, &sizes);
    let mut after = primaries.clone();
    if transfers.is_empty() {
        say("No slot has to move.");
    } else {
        print_plan(&primaries, &transfers, &sizes);
        check_nodes(&primaries, &transfers, &sizes, &login)?;
        if givers == Givers::Drained {
            note_wanted_shards(&primaries, &shares, &login)?;
        }
        if !options.dry_run {
            after = Mover::new(&primaries, &login, &sizes).carry_out(&transfers)?;
            let moved: usize = transfers.iter().map(|transfer| transfer.slots.len()).sum();
            say(format!("{moved} slots have moved."));
        }
    }
    // This also holds without a plan: an earlier run may have moved the slots, and have ended then.
    if givers == Givers::Drained && !options.dry_run {
        after.retain(|primary| !primary.slots.is_empty());
        refuse_unless_drained(&primaries, &shares, &after)?;
        await_voters(&after, &login)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Fails if a shard that was to be drained is among the `owners` of slots.
fn refuse_unless_drained(before: &[Primary], shares: &[Share], owners: &[Primary]) -> Result<(), String> {
    let drained =
        before.iter().zip(shares).filter(|(primary, share)| share.weight == 0 && !primary.slots.is_empty());
    let members: Vec<&str> = drained.flat_map(|(primary, _)| primary.members()).collect();
    match owners.iter().find(|owner| members.contains(&owner.id.as_str())) {
        Some(owner) => {
            Err(format!("Somebody else has moved slots to {}. Run the command again.", owner.address))
        }
        None => Ok(()),
    }
}

/// Rule 4. A shard that loses half of its voters can never change its in-sync set again.
fn await_voters(owners: &[Primary], login: &Login) -> Result<(), Box<dyn Error>> {
    let left: Vec<&Address> = owners.iter().map(|owner| &owner.address).collect();
    // A cluster that has become small makes its list of voters within moments.
    let lists_voters = |_| {
        std::thread::sleep(PAUSE);
        left.iter().any(|address| cluster_info_has(address, login, "cluster_voters:"))
    };
    if left.len() < 3 && (0..10).any(lists_voters) {
        say(
            "The drained nodes are voters. Remove one at a time, and send CLUSTER FORGET for it before the next.",
        );
        return Ok(());
    }
    let voters = |address: &Address| -> Result<Option<usize>, String> {
        let info = Client::connect(address, login).and_then(|mut node| node.text(&["INFO", "replication"]));
        let info = info.map_err(|why| {
            format!("{why}\nThe slots have moved. Run the command again before you remove a node.")
        })?;
        Ok(info_field(&info, "sync_commit_voters").parse().ok())
    };
    for address in &left {
        let began = Instant::now();
        while voters(address)? > Some(left.len()) {
            if began.elapsed() > VOTERS_WITHIN {
                return Err(format!(
                    "A drained node is still a voter of sync commit on {address}. Keep it until sync_commit_voters in INFO is {} there.",
                    left.len()
                )
                .into());
            }
            std::thread::sleep(PAUSE);
        }
    }
    Ok(())
}

fn cluster_info_has(address: &Address, login: &Login, field: &str) -> bool {
    let info =
        Client::connect(address, login).ok().and_then(|mut client| client.text(&["CLUSTER", "INFO"]).ok());
    info.is_some_and(|info| info.lines().any(|line| line.starts_with(field)))
}

fn is_witness(address: &Address, login: &Login) -> bool {
    cluster_info_has(address, login, "cluster_is_witness:")
}

/// Returns what the primaries but for witnesses say about themselves, in the order of their addresses. Fails if they do not agree in time.
fn survey(seeds: &[Address], login: &Login) -> Result<Vec<Primary>, Box<dyn Error>> {
    let (mut seed, began) = (connect_any(seeds, login)?, Instant::now());
    members::primaries(&mut seed)?
        .ok_or_else(|| format!("{} is not a node of a cluster.", seed.address()))?;
    loop {
        let why = match ask_all(&mut seed, login).map(Option::unwrap_or_default) {
            Ok(mut all) if all.iter().map(|primary| primary.slots.len()).sum::<usize>() == SLOT_COUNT => {
                all.retain(|primary| primary.has_or_gets_slots() || !is_witness(&primary.address, login));
                all.sort_by(|a, b| a.address.cmp(&b.address));
                return Ok(all);
            }
            Ok(_) => "Two primaries claim the same slots.".into(),
            Err(why) => why,
        };
        if began.elapsed() > AGREE_WITHIN {
            return Err(why);
        }
        std::thread::sleep(PAUSE);
    }
}

/// Returns the primaries when no migration runs any more, such as the last step of an interrupted run. Fails if slots move in
/// another way.
fn resting_primaries(
    seeds: &[Address],
    login: &Login,
    dry_run: bool,
) -> Result<Vec<Primary>, Box<dyn Error>> {
    loop {
        let (primaries, mut has_waited) = (survey(seeds, login)?, false);
        for primary in &primaries {
            let (address, mut client) = (&primary.address, Client::connect(&primary.address, login)?);
            if let Some(slot) = primary.leaving.keys().chain(&primary.arriving).next() {
                return Err(format!(
                    "Slot {slot} is open on {address}. Let its move end, or run: redis-cli --cluster fix {address}"
                )
                .into());
            }
            if client.text(&["CLUSTER", "INFO"])?.contains("cluster_growing_slots:") {
                return Err(format!(
                    "The shard of {address} is getting its slots. Wait for that, or end it with CONFIG SET cluster-shards 0 on that node."
                )
                .into());
            }
            if !dry_run && jobs::list(&mut client)?.is_some_and(|jobs| jobs.iter().any(jobs::Job::is_open)) {
                say(format!("Waiting for a migration that runs on {address}."));
                jobs::await_end(&mut client, |_| ())?;
                has_waited = true;
            }
        }
        if !has_waited {
            return Ok(primaries);
        }
    }
}

/// Returns the shards with their weights. Fails if a name is not that of a primary, or if no shard is left for the slots.
fn shares(
    primaries: &[Primary],
    weights: &[Weight],
    givers: Givers,
    login: &Login,
) -> Result<Vec<Share>, Box<dyn Error>> {
    // A drain founds no shard. A primary without slots may have been drained before.
    let share = |primary: &Primary| Share {
        slots: primary.slots.clone(),
        weight: if givers == Givers::Drained && primary.slots.is_empty() { 0 } else { ONE },
    };
    let mut shares: Vec<Share> = primaries.iter().map(share).collect();
    for Weight(name, weight) in weights {
        let (id, name) = match name {
            Name::Id(id) => (id.clone(), id.clone()),
            Name::Address(at) => (Client::connect(at, login)?.text(&["CLUSTER", "MYID"])?, at.to_string()),
        };
        let Some(shard) = primaries.iter().position(|primary| primary.members().any(|member| member == id))
        else {
            return Err(format!("{name} is not a node of this cluster.").into());
        };
        let primary = &primaries[shard];
        match primary.id == id {
            true => shares[shard].weight = *weight,
            // A drained primary becomes a replica of another shard, which must not be drained in its place.
            false if *weight == 0 => {
                say(format!("{name} has no slots. It is a replica of {}, whose slots stay.", primary.address))
            }
            false => {
                return Err(format!("{name} is a replica. Name its primary, {}.", primary.address).into());
            }
        }
    }
    match shares.iter().any(|share| share.weight > 0) {
        true => Ok(shares),
        false => Err("No shard is left to take the slots.".into()),
    }
}

fn transfers(shares: &[Share], givers: Givers, by: Measure, sizes: &Sizes) -> Vec<Transfer> {
    if by == Measure::Slots {
        return plan(shares, givers, &|_| 1);
    }
    // Empty slots count a little, so that they are spread, too.
    let cost = |slot: Slot| sizes.of(slot) + 1;
    let least = Slot::all().map(cost).sum::<u64>() / shares.len() as u64 / NOISE;
    let mut transfers = plan(shares, givers, &cost);
    transfers.retain(|one| shares[one.from].weight == 0 || one.slots.iter().map(cost).sum::<u64>() >= least);
    transfers
}

fn print_plan(primaries: &[Primary], transfers: &[Transfer], sizes: &Sizes) {
    let mut after: Vec<SlotSet> = primaries.iter().map(|primary| primary.slots.clone()).collect();
    say("The plan, with estimated sizes:");
    for Transfer { from, to, slots } in transfers {
        after[*from].difference_with(slots);
        after[*to].union_with(slots);
        let all = ranges(slots);
        let shown: Vec<&str> = all.split(' ').take(SHOWN_RANGES).collect();
        let more = if slots.ranges().count() > SHOWN_RANGES { " .." } else { "" };
        let (from, to, bytes) =
            (&primaries[*from].address, &primaries[*to].address, HumanBytes(sizes.sum(slots)));
        say(format!("  {from} -> {to}: {} slots, {bytes} ({}{more})", slots.len(), shown.join(" ")));
    }
    say("The shards, before and after:");
    for (primary, after) in primaries.iter().zip(&after) {
        let [(slots, bytes), (new_slots, new_bytes)] =
            [&primary.slots, after].map(|slots| (slots.len(), HumanBytes(sizes.sum(slots))));
        say(format!("  {}: {slots} -> {new_slots} slots, {bytes} -> {new_bytes}", primary.address));
    }
}

/// Rule 2.
fn check_nodes(
    primaries: &[Primary],
    transfers: &[Transfer],
    sizes: &Sizes,
    login: &Login,
) -> Result<(), Box<dyn Error>> {
    for (shard, Primary { address, .. }) in primaries.iter().enumerate() {
        if !transfers.iter().any(|transfer| transfer.from == shard || transfer.to == shard) {
            continue;
        }
        let mut client = Client::connect(address, login)?;
        if jobs::list(&mut client)?.is_none() {
            return Err(format!(
                "{address} lacks atomic slot migration (CLUSTER MIGRATESLOTS), so nothing has moved. Upgrade it, or move the \
                 slots key by key: redis-cli --cluster rebalance {address}"
            )
            .into());
        }
        let gained = transfers.iter().filter(|transfer| transfer.to == shard);
        if let Some(why) = sizes::lack_of_room(&mut client, gained.map(|one| sizes.sum(&one.slots)).sum())? {
            return Err(why.into());
        }
    }
    Ok(())
}

/// Tells the operator if the next node that joins would found a shard in place of a drained one.
fn note_wanted_shards(primaries: &[Primary], shares: &[Share], login: &Login) -> Result<(), Box<dyn Error>> {
    let left = shares.iter().filter(|share| share.weight > 0).count();
    let reply =
        Client::connect(&primaries[0].address, login)?.try_call(&["CONFIG", "GET", "cluster-shards"])?;
    let wanted = text_of(&reply, "cluster-shards").and_then(|text| text.parse::<usize>().ok());
    if let Some(wanted) = wanted.filter(|&wanted| wanted > left) {
        say(format!(
            "{left} shards remain. A node that joins with cluster-shards {wanted} founds another one, so lower that directive."
        ));
    }
    Ok(())
}

/// Returns a field of a reply that has names and values in turn.
fn field<'a>(reply: &'a Response, name: &str) -> Option<&'a Response> {
    let Response::Array(items) = reply else { return None };
    let is_named =
        |pair: &&[Response; 2]| matches!(&pair[0], Response::Text(text) if text == name.as_bytes());
    items.as_chunks::<2>().0.iter().find(is_named).map(|pair| &pair[1])
}

fn text_of(reply: &Response, name: &str) -> Option<String> {
    let Response::Text(text) = field(reply, name)? else { return None };
    Some(String::from_utf8_lossy(text).into_owned())
}

fn number(reply: &Response) -> Option<u64> {
    let Response::Integer(number) = reply else { return None };
    u64::try_from(*number).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drain_fails_if_its_shard_has_slots_at_the_end() {
        let primary = |id: &str| {
            let mut primary = Primary::alone(Address { host: id.into(), port: 1 });
            (primary.id, primary.replicas) = (id.into(), vec![(format!("{id}2"), primary.address.clone())]);
            primary
        };
        let (before, shares) =
            (["a", "b"].map(primary), [0, ONE].map(|weight| Share { slots: SlotSet::new(), weight }));
        let ends_well = |owner| refuse_unless_drained(&before, &shares, &["b", owner].map(primary)).is_ok();
        assert_eq!(["a", "a2", "c"].map(ends_well), [false, false, true]);
    }
}
