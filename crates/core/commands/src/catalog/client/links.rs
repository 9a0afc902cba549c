//! The links to replicas, to the primary and of imports as clients. The control plane has their sockets, so no core lists them.

use crate::framework::{ClientRow, ClientTraffic, Table, Visit};
use resp::OwnedBatch;
use state::clients::Session;
use state::replication::LinkClient;
use std::sync::Arc;

/// Returns a row for each link in the first visit of a command, and none in the others.
pub(super) fn rows(visit: &Visit<'_>) -> Vec<ClientRow> {
    if !visit.is_first() {
        return Vec::new();
    }
    let seconds_since = |ms: u64| visit.now.unix_ms().saturating_sub(ms) / 1000;
    let row = |client: &LinkClient, heard_ms: u64, flags: &'static str, command: &[&str]| {
        let session = Session::new(client.id, Arc::clone(&client.peer), Arc::clone(&client.local), false);
        let found = Table::standard().find(OwnedBatch::of(command).args(0));
        let last_command = found.map_or(Table::NO_COMMAND, |(index, _)| index);
        ClientRow {
            session: Session { name: client.name.clone(), user: client.user, last_command, ..session },
            fd: client.id & 0xffff_ffff,
            age_s: seconds_since(client.since_ms),
            idle_s: seconds_since(heard_ms),
            query_bytes: 0,
            output_bytes: client.unsent as usize,
            memory: client.unsent as usize,
            traffic: ClientTraffic::default(),
            flags,
        }
    };
    let facts = &visit.facts.replication;
    let replicas = facts.replicas.iter().map(|replica| {
        let command: &[&str] = if replica.state == "online" { &["replconf"] } else { &["psync", "?", "-1"] };
        row(&replica.client, replica.heard_ms, "S", command)
    });
    // As in Redis, the primary is a client while its stream comes.
    let primary = facts.primary.iter().filter(|_| facts.link_up);
    let now_ms = visit.now.unix_ms();
    let imports = facts.imports.iter().map(|link| row(link, now_ms, "i", &["cluster", "syncslots", "ack"]));
    replicas
        .chain(imports)
        .chain(primary.map(|primary| row(&primary.client, primary.heard_ms, "M", &["ping"])))
        .collect()
}
