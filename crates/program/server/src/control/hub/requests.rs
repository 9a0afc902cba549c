//! Runs the commands that the hub answers, such as WAIT, PSYNC, REPLICAOF and BGSAVE, and hands each to its part.

use super::Hub;
use super::operations::Operation;
use super::outbox::Answer;
use commands::{ReplicationAction, ReplicationExec, Run, Table};
use node::{ControlRequest, FromControl};
use replication::Wait;
use resp::Reply;
use state::error::CommandError;
use std::rc::Rc;

impl Hub {
    /// Runs a client's command. ROLE and INFO wait until the stream has everything that was written before them, so
    /// that they show an offset that includes it. In a transaction they do not: its own writes are not there before its end.
    pub fn handle_request(self: &Rc<Self>, core: u8, request: ControlRequest) {
        let highest = if request.session.in_exec { 0 } else { request.highest };
        let tells = Table::standard().find(request.command.args(0)).map(|(_, row)| (row.name, row.run));
        let go_on = match tells {
            Some((_, Run::EveryCore(_))) => Self::inform,
            Some(("role", _)) => Self::answer_role,
            _ => return self.run_request(core, request),
        };
        if self.log.stream().has_passed(highest) {
            return go_on(self, core, request);
        }
        let hub = Rc::clone(self);
        self.env.cx.spawn_kept(async move {
            hub.env.until(|| hub.log.stream().has_passed(highest)).await;
            go_on(&hub, core, request);
        });
    }

    /// Sends the cores new facts, and has the client's core make the reply with them.
    fn inform(&self, core: u8, request: ControlRequest) {
        if let Some(command) = commands::debug::replicated(request.command.args(0)) {
            self.replication.replicate(command);
        }
        if let Some(what) = commands::debug::loads(request.command.args(0)) {
            let mut reply = Reply::new(request.session.protocol);
            reply.ok();
            let answer = Answer { client: (core, request.conn), reply };
            return self.env.operations.push(Operation::Reload(what, answer));
        }
        self.cores.tell_figures(self.replication.facts());
        self.env.outbox.send(core, FromControl::Informed(request.conn));
    }

    /// Answers ROLE behind the facts that the reply shows.
    fn answer_role(&self, core: u8, request: ControlRequest) {
        self.cores.tell_if_rules_changed();
        self.run_request(core, request);
    }

    /// Runs a command's handler and the action that it asks for, and answers the client.
    fn run_request(&self, core: u8, request: ControlRequest) {
        let args = request.command.args(0);
        let mut reply = Reply::new(request.session.protocol);
        let (config, facts) = (self.env.config(), self.replication.facts());
        let mut exec = ReplicationExec {
            facts: &facts,
            routing: request.routing.as_deref(),
            session: &request.session,
            config: &config,
            now: crate::core::commands_now(),
            repeats: &self.env.node.repeats,
            action: None,
        };
        let result = match Table::standard().find(args).map(|(_, row)| row.run) {
            Some(Run::Replication(handler)) => handler(&mut exec, args, &mut reply),
            _ => Err(Table::standard().why_not(args)),
        };
        let action = exec.action;
        if let Err(error) = result {
            reply.clear();
            error.write(&mut reply);
        }
        let answer = Answer { client: (core, request.conn), reply };
        match action {
            None => self.env.outbox.answer(answer),
            Some(action) => self.carry_out(action, request, answer),
        }
    }

    /// Does what a command's handler has asked for. An action that takes the answer sends it when it is done.
    fn carry_out(&self, action: ReplicationAction, request: ControlRequest, answer: Answer) {
        let Hub { env, replication, storage, .. } = self;
        match action {
            ReplicationAction::Attach { known, takes_over } => {
                return replication.attach(answer, request.session, known, takes_over);
            }
            ReplicationAction::Import { source, name, ranges } => {
                return self.imports.establish(answer, &request.session, source, name, ranges);
            }
            ReplicationAction::Wait { replicas, on_disk, here, until_ms } => {
                // A client of a plain port may have written at the former primary: before this node's first number.
                let number = request.highest.max(request.session.is_plain.into());
                let client = (answer.client, request.session.protocol);
                return replication.wait(Wait { client, number, replicas, on_disk, here, until_ms });
            }
            ReplicationAction::Follow { host, port } => {
                let answer = Some(answer);
                return env.operations.push(Operation::Follow {
                    host,
                    port,
                    id: None,
                    accepts_empty: true,
                    answer,
                });
            }
            // The last snapshot may have begun, and would lack the last writes of the primary.
            ReplicationAction::Lead if env.node.stop.is_set() => {
                return env.outbox.answer(answer.with_error(&CommandError::promotion_while_stopping()));
            }
            ReplicationAction::Lead => {
                return env.operations.push(Operation::Lead { keeps_data: true, answer: Some(answer) });
            }
            ReplicationAction::Save { waits: true } => return storage.want_save(Some(answer)),
            ReplicationAction::Save { waits: false } => {
                return storage.handle_bgsave(answer, request.session.in_exec);
            }
            ReplicationAction::CancelSave => storage.cancel_save(),
            ReplicationAction::RewriteJournal => {
                return storage.handle_bgrewriteaof(answer, request.session.in_exec);
            }
            ReplicationAction::Failover { to, force, timeout_ms } => {
                replication.fail_over(to, force, timeout_ms)
            }
            ReplicationAction::AbortFailover => replication.abort_failover(),
        }
        env.outbox.answer(answer);
    }
}
