//! `ringslot init apply`: brings the running nodes in line with the files, as far as a client can, and tells the operator the next step.
//!
//! ```text
//!     files, nodes --> look --> plan::next --> set directives, drain, move a replica, forget a node --> look again
//!                                   '--------> the operator's turn: start, restart or stop nodes
//! ```
//!
//! 1. Each step follows from the files and the nodes alone. So the command can be interrupted, and repeated at any time.
//! 2. Nothing changes unless all nodes that stay answer.
//! 3. Only nodes in the folder `removed` lose their slots or are forgotten. A running node that the directory does not know means
//!    that the directory is outdated, and stops the command.

mod look;
mod plan;
mod room;
mod secrets;
mod settings;

use super::directory::Directory;
use super::set_up::{SetUp, listed};
use super::{Outcome, steps};
use crate::client::info_field;
use crate::init::{INSTALLED, memory_limit};
use crate::rebalance;
use crate::terminal::{say, say_lines};
use look::{Look, Running};
use plan::Next;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// How long the cluster may take to settle after a step. A full sync may take longer, and the operator then comes back.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(300);
/// The exit code if the operator has to stop or restart a node.
const STEP_REMAINS: u8 = 3;

#[derive(Debug, clap::Args)]
#[group(id = "apply")]
#[command(
    after_help = "Exit codes: 0 nothing remains but to start new nodes, 1 an error, 3 do the printed step and repeat the command"
)]
pub struct Options {
    /// First give the running nodes of the first instance this memory limit, if their data fits
    #[arg(long, value_name = "SIZE", value_parser = memory_limit)]
    maxmemory: Option<String>,
    /// First copy the passwords and secrets of the running nodes into the files, as is needed after a rotation
    #[arg(long)]
    take_secrets: bool,
}

pub fn run(options: &Options) -> Outcome<ExitCode> {
    let mut files = Directory::open(Path::new("."))?;
    if options.take_secrets {
        secrets::take(&SetUp::read(&files)?, &mut files)?;
        let summary = files.summary();
        files.commit()?;
        say_lines(if summary.is_empty() { "The files have the secrets of the nodes." } else { &summary });
    }
    let set_up = SetUp::read(&files)?;
    let (mut limit, mut since, mut last) = (options.maxmemory.as_deref(), Instant::now(), None);
    loop {
        let mut looks = set_up.instances.iter().map(Look::take).collect::<Outcome<Vec<_>>>()?;
        let mut nexts: Vec<(usize, Next)> =
            looks.iter().map(|look| plan::next(&look.cluster())).enumerate().collect();
        nexts.sort_by_key(|(_, next)| next.rank());
        let (index, next) = nexts[0].clone();
        if !matches!(next, Next::Wait(_)) {
            looks.iter_mut().try_for_each(secrets::check)?;
            check_versions(&looks, index, &next)?;
            room::check(&looks, limit, next == Next::Done)?;
            if let Some(limit) = limit.take() {
                settings::set_limit(&mut looks[0], limit)?;
            }
        }
        // The nodes need a moment to hear of a step, which must not be done again meanwhile.
        let is_repeated = last.as_ref() == Some(&nexts[0]);
        match &next {
            Next::Wait(why) if since.elapsed() > PATIENCE => {
                return Err(format!("{why}\nRepeat the command when that has changed.").into());
            }
            _ if is_repeated && since.elapsed() > PATIENCE => {
                return Err("The nodes have not followed the last step. Repeat the command.".into());
            }
            _ if is_repeated => {}
            Next::Wait(why) => say(format!("Waiting: {why}")),
            Next::Configure | Next::Drain(_) | Next::Move { .. } | Next::Forget(_) => {
                act(&mut looks[index], &next)?;
                since = Instant::now();
            }
            Next::Restart { .. } | Next::Stop(_) | Next::Start | Next::Done => {
                return Ok(hand_over(&looks, index, &next));
            }
        }
        last = Some((index, next));
        std::thread::sleep(PAUSE);
    }
}

/// Fails if the operator would be sent to a host whose program is too old for the step.
fn check_versions(looks: &[Look<'_>], index: usize, next: &Next) -> Result<(), String> {
    let gets_instance = |it: &Running<'_>| {
        looks[1..].iter().flat_map(|look| &look.absent).any(|(node, _)| node.host == it.node.host)
    };
    // Such a program lacks `init plain-port`. It would refuse the file of a new instance, or show values to its user `monitor`.
    let restarts = matches!(next, Next::Restart { .. });
    match looks[index]
        .running
        .iter()
        .find(|it| it.is_of_0_9() && restarts)
        .or_else(|| looks[0].running.iter().find(|it| it.is_of_0_9() && gets_instance(it)))
    {
        Some(old) => {
            Err(format!("{} runs Ringslot 0.9 or older. Upgrade all nodes first.", old.node.place()))
        }
        None => Ok(()),
    }
}

fn act(look: &mut Look<'_>, next: &Next) -> Outcome<()> {
    match next {
        Next::Configure => settings::configure(look)?,
        Next::Drain(id) => {
            say(format!("The shard of {} gives its slots away.", look.place_of(id)));
            let seeds = look.running.iter().map(|it| it.client.address().clone()).collect();
            rebalance::drain_one(id, seeds, look::access(look.instance))?;
        }
        Next::Move { replica, to } => {
            say(format!(
                "{} becomes a replica of {}, whose shard loses a node.",
                look.place_of(replica),
                look.place_of(to)
            ));
            for node in look.running.iter_mut().filter(|node| node.id == *replica) {
                node.client.call(&["CLUSTER", "REPLICATE", to])?;
            }
        }
        Next::Forget(id) => {
            for node in &mut look.running {
                // A node may have heard of it from another one.
                match node.client.call(&["CLUSTER", "FORGET", id]) {
                    Err(error) if !error.to_string().contains("Unknown node") => return Err(error),
                    _ => {}
                }
            }
            say(format!("The cluster has forgotten {}.", look.place_of(id)));
        }
        _ => unreachable!("the operator does the other steps"),
    }
    Ok(())
}

/// Tells the operator what remains.
fn hand_over(looks: &[Look<'_>], index: usize, next: &Next) -> ExitCode {
    let node_of = |id: &str| {
        looks[index].running.iter().find(|it| it.id == id).expect("the plan names a running node").node
    };
    let (node, commands) = match next {
        Next::Restart { id, with_plain_port } => {
            let (node, switch) = (node_of(id), if *with_plain_port { "on" } else { "off" });
            (
                node,
                format!(
                    "ringslot init plain-port {switch} {INSTALLED}/{}.conf\n    systemctl restart {}",
                    node.stem,
                    node.unit()
                ),
            )
        }
        Next::Stop(id) => {
            let host = &node_of(id).host;
            let leaving = looks
                .iter()
                .flat_map(|look| &look.running)
                .filter(|it| it.is_leaving && it.node.host == *host);
            (
                node_of(id),
                format!(
                    "systemctl disable --now {}",
                    leaving.map(|it| it.node.unit()).collect::<Vec<_>>().join(" ")
                ),
            )
        }
        _ => {
            for running in looks.iter().flat_map(|look| &look.running) {
                let wanted = info_field(&running.cluster_info, "cluster_growing_slots_wanted");
                if !wanted.is_empty() {
                    say(format!(
                        "{} is still taking its {wanted} slots, and goes on by itself.",
                        running.node.place()
                    ));
                }
            }
            let absent: Vec<_> = looks.iter().flat_map(|look| &look.absent).collect();
            match absent.is_empty() {
                true => say("The nodes are as the files say. Nothing remains."),
                false => {
                    absent.iter().for_each(|(_, why)| say(format!("Not running yet: {why}")));
                    say(format!(
                        "The running nodes are ready. Start the new ones: {}",
                        listed(absent.iter().map(|(node, _)| node.place()))
                    ));
                }
            }
            return ExitCode::SUCCESS;
        }
    };
    say_lines(format!(
        "Next, run as root on {}:\n    {commands}\nThen repeat `{}`.",
        node.host,
        steps::APPLY.trim()
    ));
    ExitCode::from(STEP_REMAINS)
}
