//! Commands that scripts call, and that otherwise run on every core or on the control plane.
//!
//! | command | how it runs |
//! |---|---|
//! | DBSIZE, KEYS, FLUSHALL, FT.SEARCH | this core has all keys of the node, and is visited alone |
//! | INFO of `server`, `replication` or `cluster` | this core is visited alone, and needs no keys |
//! | other INFO, MEMORY STATS | this core has all keys, and the script waits for a tour that adds the counters of all cores |
//! | LASTSAVE | from this core's copy of the facts |
//! | CLUSTER INFO, NODES and the like | the script waits for the reply of the cluster's thread |

use super::{Engine, Found, How, VisitedCore};
use commands::table::EveryCore;
use commands::{Gathered, NoClients, ReplicationExec, Run};
use resp::{Args, Reply};
use state::clients::Session;

impl Engine {
    /// Runs a command on keys that visits every core elsewhere (DBSIZE, KEYS, FLUSHALL).
    pub fn visit_alone(&mut self, session: &mut Session, reply: &mut Reply, args: Args<'_>, found: &Found) {
        if !self.check_tour(session, reply, args, found) {
            return;
        }
        let mut gathered = Gathered::default();
        // Commands on keys ask for no client.
        let core = VisitedCore {
            core: 0,
            clients: &mut NoClients,
            owns_slot: &|_| true,
            may_use_slot: &|_| true,
            has_locked_slots: false,
            logs: true,
        };
        let changes = self.visit(tour_of(found), core, session, args, &mut gathered);
        self.scripts.has_changed_databases |= changes.exchanged.is_some() || changes.has_emptied;
        self.finish_tour(session, reply, args, found, gathered);
    }

    /// Checks the arguments of a command of every core. Returns whether they are right; if not, the command is answered.
    pub(crate) fn check_tour(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
    ) -> bool {
        // The check may ask the rights of the user to this command.
        session.last_command = found.row.map_or(session.last_command, |(index, _)| index);
        let Err(error) = self.with_exec(session, found, at_once(), |cx| (tour_of(found).check)(cx, args))
        else {
            return true;
        };
        self.run_as(session, reply, args, found, at_once(), |_, _| Err(error));
        false
    }

    /// Answers a command of every core from what its visits have gathered.
    pub(crate) fn finish_tour(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        gathered: Gathered,
    ) {
        let finish = tour_of(found).finish;
        self.run_as(session, reply, args, found, at_once(), |cx, reply| finish(cx, args, gathered, reply));
    }

    /// Answers a command with the reply that the control plane has given.
    pub(crate) fn pass_on_reply(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        told: &mut Reply,
    ) {
        let mark = reply.mark();
        self.run_as(session, reply, args, &self.find(args), at_once(), |_, reply| {
            reply.append(told.take_segments());
            Ok(())
        });
        if reply.is_error_at(mark) {
            self.count_error(reply, mark);
        }
    }

    /// Runs a command of the control plane that only reads the facts of replication and persistence.
    pub(crate) fn read_facts(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
    ) {
        let Some(Run::Replication(handler)) = found.row.map(|(_, row)| row.run) else {
            unreachable!("the command runs on the control plane")
        };
        self.run_as(session, reply, args, found, at_once(), |cx, reply| {
            let (facts, session) = (&*cx.facts.replication, &*cx.session);
            handler(
                &mut ReplicationExec {
                    routing: cx.facts.routing.as_deref(),
                    facts,
                    session,
                    config: cx.config,
                    now: cx.now,
                    repeats: &cx.facts.node.repeats,
                    action: None,
                },
                args,
                reply,
            )
        });
    }
}

fn at_once() -> How {
    How { at_once: true, ..How::default() }
}

fn tour_of(found: &Found) -> EveryCore {
    let (_, row) = found.row.expect("the command was found");
    let Run::EveryCore(tour) = row.run else { unreachable!("{} visits no core", row.name) };
    tour
}
