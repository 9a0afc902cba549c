//! Carries out what the imports of slots and CLUSTER MIGRATION ask of the cluster.

use super::Driver;
use crate::messages::{FromImport, Inbound, ToHub};
use cluster::RoutingMap;
use commands::exec::ImportOrder;
use migration::{Job, Operation};
use node::{ConnId, FromControl};
use resp::Reply;
use state::error::CommandError;
use std::sync::Arc;
use std::time::Duration;

/// How often, and how many times, the list of jobs is searched for the one that a source was asked to begin.
const LOOK_EVERY: Duration = Duration::from_millis(5);
const LOOKS: usize = 1000;

impl Driver {
    /// Handles a request of the import with this number.
    pub(super) fn handle_import(&mut self, now_ms: u64, number: u64, request: FromImport) {
        match request {
            FromImport::Begin { name, slots, source } => {
                self.cluster.begin_import(now_ms, number, &name, &slots, source.as_bytes())
            }
            FromImport::Take { epoch, replicas, asked_ms } => {
                let age_ms = (runtime::clock::mono_us() / 1000).saturating_sub(asked_ms);
                self.cluster.take_slots(now_ms, number, epoch, age_ms, replicas);
            }
            FromImport::Asked(offset) => self.cluster.await_grant(now_ms, number, offset),
            FromImport::Unanswered => self.cluster.handle_grant_lost(now_ms, number),
            FromImport::Withdraw => self.cluster.withdraw_import(now_ms, number),
            FromImport::End => self.cluster.end_import(number),
        }
    }

    /// Tells the imports if a routing map makes this node a replica. Replication hears of that later, when nodes.conf is saved.
    pub(super) async fn tell_imports(&self, map: &RoutingMap) {
        if map.is_replica && self.facts.migrations.is_open(Operation::Import) {
            drop(self.hub.push(ToHub::DemoteImports).await);
        }
    }

    /// Carries out an operator's order, and sends the reply. That to IMPORT is the name of the job, which the source chooses.
    pub(super) fn order_import(&self, order: ImportOrder, (core, conn): (u8, ConnId), mut reply: Reply) {
        let (core, hub) = (self.cores[usize::from(core)].clone(), self.hub.clone());
        let (ranges, ip, port) = match order {
            ImportOrder::Fetch { ranges, ip, port } => (ranges, ip, port),
            ImportOrder::Cancel(name) => {
                return self.cx.spawn_kept(async move {
                    drop(hub.push(ToHub::CancelImports(name)).await);
                    drop(core.push(Inbound::Node(FromControl::Reply(conn, reply))).await);
                });
            }
        };
        let (asker, myself) = (self.asker(ip, port), self.cluster.my_id().to_string());
        let (cx, facts) = (self.cx.clone(), Arc::clone(&self.facts));
        self.cx.spawn_kept(async move {
            let is_it = |job: &Job| job.operation == Operation::Import && job.ranges == ranges;
            let newest = || facts.migrations.all().into_iter().find(is_it).map(|job| job.name);
            let before = newest();
            let begin = async {
                asker.migrate_slots(&ranges, &myself).await.map_err(|error| error.to_string())?;
                for _ in 0..LOOKS {
                    match newest() {
                        Some(name) if before.as_ref() != Some(&name) => return Ok(name),
                        _ => cx.sleep(LOOK_EVERY).await,
                    }
                }
                Err("its job has not come here. CLUSTER GETSLOTMIGRATIONS on the source tells why".to_owned())
            };
            match begin.await {
                Ok(name) => reply.bulk(name.as_bytes()),
                Err(why) => CommandError::source_refuses(&why).write(&mut reply),
            }
            drop(core.push(Inbound::Node(FromControl::Reply(conn, reply))).await);
        });
    }
}
