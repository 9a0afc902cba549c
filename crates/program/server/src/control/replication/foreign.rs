//! Asks a replica that runs Redis or Valkey what it knows, and stops it. The decisions are those of [`apply::foreign`].

use super::{Attach, Replica, Replication};
use crate::control::dial::{Dialer, Exchange, address_of};
use apply::foreign::{Abilities, Admission, Lack};
use config::Config;
use peer_client::{Client, Patience, Purpose, login_of_node};
use replication::ReplicaFacts;
use resp::Response;
use std::io;
use std::time::Duration;

/// How long a replica gets for its answers. It is sent nothing meanwhile.
const PATIENCE: Duration = Duration::from_secs(2);
/// The most bytes of the answers.
const LONGEST: usize = 4 << 20;

pub(super) fn now_ms() -> u64 {
    runtime::clock::mono_us() / 1000
}

/// Returns the name by which a replica is known again on its next link. `peer` is the address and port of this link.
fn name_of(facts: &ReplicaFacts, peer: &str) -> String {
    let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host);
    format!("{}:{}", facts.address.as_deref().unwrap_or(host), facts.port)
}

/// Returns whether a replica has logged in as `masteruser` with a password. No other one may learn `masterauth`.
fn shares_login(config: &Config, replica: &Replica) -> bool {
    let (users, name) = (config.users(), config.masteruser().unwrap_or(b"default"));
    let user = config.masterauth().and_then(|password| users.log_in(name, password));
    user == Some(replica.client.user) && users.log_in(name, b"").is_none()
}

impl Replica {
    /// Returns the name of a replica that has a filter.
    pub(super) fn foreign_name(&self) -> Option<String> {
        self.filter.as_ref().map(|_| name_of(self.feeder.facts(), &self.client.peer))
    }
}

impl Replication {
    /// Returns what a replica gets that asks for data.
    pub(super) fn admit(&self, attach: &Attach) -> Admission {
        if !attach.facts.is_foreign_server() {
            return Admission::Free;
        }
        let (stops, name) =
            (&mut self.downstream.borrow_mut().stops, name_of(&attach.facts, &attach.client.peer));
        stops.handle_presence(&name, now_ms());
        stops.admission(&name, now_ms())
    }

    /// Gives the filter of a replica its abilities, if it has a filter.
    pub(super) async fn learn_abilities(&self, id: u64) {
        let config = self.env.config();
        let about = |replica: &Replica| {
            let facts = replica.feeder.facts();
            let abilities = Abilities::assumed(facts.rdb_version, config.cluster_enabled());
            (replica.address(), facts.port, shares_login(&config, replica), abilities)
        };
        let found = self.downstream.borrow().replicas.get(&id).filter(|it| it.filter.is_some()).map(about);
        let Some((host, port, logs_in, mut abilities)) = found else { return };
        let asked =
            self.env.cx.timeout(PATIENCE, self.ask_replica(&host, port, logs_in, &mut abilities)).await;
        if let Err(error) = asked.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())) {
            tracing::info!(
                "Replica {host}:{port} does not tell its commands, so it counts as a server without modules: {error}"
            );
        }
        let mut down = self.downstream.borrow_mut();
        if let Some(filter) = down.replicas.get_mut(&id).and_then(|replica| replica.filter.as_mut()) {
            filter.set_abilities(abilities);
        }
    }

    async fn ask_replica(
        &self,
        host: &str,
        port: i64,
        logs_in: bool,
        abilities: &mut Abilities,
    ) -> io::Result<()> {
        let (cx, config) = (&self.env.cx, self.env.config());
        let address = address_of(host, u16::try_from(port).map_err(io::Error::other)?).await?;
        let dialer = Dialer::new(Purpose::Replication, cx, &config, &self.env.tls);
        let mut stream = dialer.connect(host, address, PATIENCE).await?;
        let mut exchange = Exchange::new(cx, &mut stream, Patience::Unlimited, LONGEST);
        login_of_node(&config).iter().filter(|_| logs_in).for_each(|login| exchange.client.log_in(login));
        exchange.client.request(&Abilities::question());
        let replies = exchange.call(Client::poll_replies).await?;
        let has_answered = replies.last().is_some_and(|reply| abilities.handle_answer(reply));
        // SELECT needs a smaller right than CONFIG GET. The replica has at least `least` of our databases, and at most `most`.
        let (mut least, mut most) = (1, u64::from(config.usable_databases()));
        while least < most {
            let count = (least + most).div_ceil(2);
            exchange.client.request(&["SELECT", &(count - 1).to_string()]);
            match exchange.call(Client::poll_replies).await?.pop() {
                Some(Response::Error(error)) if !error.starts_with("ERR") => break,
                Some(Response::Error(_)) => most = count - 1,
                _ => least = count,
            }
        }
        if least == most {
            abilities.databases = least;
        }
        has_answered.then_some(()).ok_or_else(|| io::Error::other("it refuses COMMAND INFO"))
    }

    /// Notes what the next part of a snapshot has, before its replicas get it.
    pub fn note_values(&self, members: &[u64], values: rdb::Newer) {
        let mut down = self.downstream.borrow_mut();
        for (_, replica) in down.replicas.iter_mut().filter(|(id, _)| members.contains(id)) {
            replica.filter.iter_mut().for_each(|filter| filter.note_values(values));
        }
    }

    /// Stops a replica, which does not get the stream from this offset on. The caller ends the link.
    pub(super) fn stop_replica(&self, id: u64, lack: Lack, offset: u64) {
        let mut down = self.downstream.borrow_mut();
        let Some(name) = down.replicas.get(&id).and_then(Replica::foreign_name) else { return };
        let pause_s = down.stops.handle_lack(name.clone(), lack, offset, now_ms()) / 1000;
        drop(down);
        tracing::warn!(
            "Replica {name} is stopped, because it lacks {lack}. It gets no writes, and counts for neither WAIT nor a \
             failover. A full sync is tried in {pause_s} s, and succeeds if the data has nothing that it lacks."
        );
        self.tell_cluster_in_order();
    }

    /// Keeps the stops of replicas that are connected, and forgets old ones.
    pub(super) fn tick_stops(&self) {
        let down = &mut *self.downstream.borrow_mut();
        for name in down.replicas.values().filter_map(Replica::foreign_name) {
            down.stops.handle_presence(&name, now_ms());
        }
        down.stops.tick(now_ms());
    }
}
