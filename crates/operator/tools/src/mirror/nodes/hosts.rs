//! Checks that the hosts of a URL are ways to the same data. The mirror uses one of them at a time, and would miss the keys of the others.

use super::side::{SURVEY_WITHIN, ask_sentinel};
use super::{Info, Url};
use crate::client::{Address, Client};
use crate::error_codes::is_passing;
use crate::members::primaries;
use crate::mirror::fault::{Fault, Step};
use std::collections::BTreeSet;

/// What the hosts of a URL have answered.
pub struct Hosts {
    pub is_cluster: bool,
    /// The hosts that belong together, a primary first.
    pub members: Vec<Address>,
    /// Why nothing is known of the other hosts.
    pub unknown: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Primary,
    Replica,
    /// A replica without a link, or a node of a cluster without slots. It has no data of its own.
    Detached,
    ClusterNode,
    Sentinel,
}

struct Host {
    address: Address,
    kind: Kind,
    run_id: String,
    /// What it shares with the hosts that belong to it: replication ids, the ids of nodes, or the address of a primary.
    ties: BTreeSet<String>,
    is_cluster: bool,
}

impl Hosts {
    /// Asks all hosts. Fails if none answers, or if two have different data. `side` is "source" or "target".
    pub fn ask(side: &str, url: &Url) -> Step<Hosts> {
        url.login.names().add_seeds(&url.seeds);
        let answers = std::thread::scope(|scope| {
            let asking: Vec<_> = url.seeds.iter().map(|seed| scope.spawn(|| Host::ask(seed, url))).collect();
            asking.into_iter().map(|one| one.join().expect("asking does not panic")).collect::<Vec<_>>()
        });
        let faults: Vec<Fault> = answers.iter().filter_map(|answer| answer.as_ref().err().cloned()).collect();
        let mut unknown: Vec<String> = faults.iter().map(Fault::to_string).collect();
        let mut hosts: Vec<Host> = answers.into_iter().flatten().collect();
        hosts.sort_by_key(|host| (host.kind == Kind::Detached, host.kind));
        let Some((first, others)) = hosts.split_first() else {
            let why = format!("The {side}: {}", unknown.join("\n"));
            let may_pass = faults.iter().any(|fault| matches!(fault, Fault::Passing(_)));
            return Err(if may_pass { Fault::Passing(why) } else { Fault::Fatal(why) });
        };
        let mut members = vec![first.address.clone()];
        for other in others {
            let (one, address) = (&first.address, &other.address);
            match other.kind {
                _ if other.belongs_to(first) => members.push(address.clone()),
                Kind::Detached => unknown.push(format!("{address} is not connected with {one}")),
                // Sentinels disagree for a moment in each failover.
                Kind::Sentinel => {
                    let why =
                        format!("The Sentinels {one} and {address} of the {side} name different primaries.");
                    return Err(Fault::Passing(why));
                }
                _ => {
                    return Err(Fault::Fatal(format!(
                        "The hosts {one} and {address} of the {side} have different data. A URL names one cluster, or one primary \
                         and its replicas. The mirror neither merges nor fills independent servers."
                    )));
                }
            }
        }
        Ok(Hosts { is_cluster: first.is_cluster, members, unknown })
    }
}

impl Host {
    fn ask(address: &Address, url: &Url) -> Step<Host> {
        let login = url.sentinel.as_ref().map_or(&url.login, |(_, login)| login);
        let mut client = Client::connect_within(address, login, SURVEY_WITHIN).map_err(of_contact)?;
        let info = Info(client.text(&["INFO"]).map_err(of_contact)?);
        let is_cluster = info.number("cluster_enabled") == 1;
        let (kind, ties) = match &url.sentinel {
            // A name that a Sentinel does not know is reported by the survey.
            Some((name, _)) => match ask_sentinel(&mut client, name) {
                Ok(primary) => (Kind::Sentinel, BTreeSet::from([primary.to_string()])),
                Err(_) => (Kind::Detached, BTreeSet::new()),
            },
            None if !info.text("sentinel_masters").is_empty() => {
                let why = "this is a Sentinel, whose URL is like redis+sentinel://host:26379/name";
                return Err(Fault::Fatal(why.into()));
            }
            None if is_cluster => {
                let primaries = primaries(&mut client).map_err(of_contact)?.unwrap_or_default();
                let has_slots = primaries.iter().any(|primary| !primary.slots.is_empty());
                let ids = primaries.iter().flat_map(|primary| primary.members()).map(str::to_owned);
                (if has_slots { Kind::ClusterNode } else { Kind::Detached }, ids.collect())
            }
            None => {
                let kind = match (info.is_replica(), info.text("master_link_status")) {
                    (false, _) => Kind::Primary,
                    (true, "up") => Kind::Replica,
                    (true, _) => Kind::Detached,
                };
                let ids = [info.replication_id()].into_iter().chain(info.former_id());
                (kind, ids.filter(|id| !id.is_empty()).map(str::to_owned).collect())
            }
        };
        Ok(Host { address: address.clone(), kind, run_id: info.text("run_id").into(), ties, is_cluster })
    }

    /// Two primaries may have begun as copies of each other, so a common history does not count for them.
    fn belongs_to(&self, first: &Host) -> bool {
        let is_same = self.address == first.address || !self.run_id.is_empty() && self.run_id == first.run_id;
        self.is_cluster == first.is_cluster
            && (is_same || self.kind != Kind::Primary && !self.ties.is_disjoint(&first.ties))
    }
}

/// Returns the fault of a first contact. Waiting does not mend a refused login or certificate.
fn of_contact(error: Box<dyn std::error::Error>) -> Fault {
    let why = error.to_string();
    let is_refusal = match why.split_once(" with: ") {
        Some((_, reply)) => !is_passing(reply) && !reply.starts_with("ERR max number"),
        None => why.contains("certificate"),
    };
    match is_refusal {
        true => Fault::Fatal(why),
        false => Fault::Passing(why),
    }
}
