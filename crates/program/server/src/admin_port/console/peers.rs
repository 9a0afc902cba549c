//! Sends the questions of the console to nodes, as the user who looks at it.
//!
//! 1. A command goes to another node only if the user may run it on this one. The other node checks it again.
//! 2. Connections use TLS if `tls-cluster` is set. They log in with the password of the request, and are kept for that login.
//!    A kept one logs in again for each question, so a user that the other node has revoked gets no more answers.
//! 3. Time, the size of replies and the number of connections have bounds. A refused password is not tried again at once.
//! 4. A connection names its library, if the user may do that. Then the other node keeps the questions out of its slow log.

use super::rights::Identity;
use super::{Used, drop_unused};
use crate::admin_port::turns::Turns;
use crate::admin_port::{Client, Node};
use crate::control::dial::Exchange;
use crate::control::stream::Stream;
use console::nodes::{self, Way};
use console::{Answer, Call};
use peer_client::Patience;
use resp::{Login, Response};
use runtime::clock;
use state::clients::watching::LIBRARY;
use std::io;
use std::rc::Rc;
use std::time::Duration;

/// The most other nodes that are asked at once.
const AT_ONCE: usize = 32;
/// The most connections that are kept between questions.
const MOST_KEPT: usize = 128;
/// The most files that the console has open.
pub const FILES: u64 = (AT_ONCE + MOST_KEPT) as u64;
/// For how long an unused connection, or the refusal of a password, is kept at least.
const KEPT_FOR: Duration = Duration::from_secs(15);
const CONNECT_WITHIN: Duration = Duration::from_secs(1);
/// The most bytes of one node's answer. The longest is the list of its clients.
const LONGEST_ANSWER: usize = 16 << 20;

/// The way to the other nodes.
pub struct Peers {
    node: Rc<Node>,
    turns: Turns,
    kept: Used<Kept>,
}

/// A node's client port, and who logs in there.
#[derive(Clone, PartialEq, Eq)]
struct Target {
    identity: Rc<Identity>,
    ip: String,
    port: u16,
}

struct Kept {
    target: Target,
    /// The connection, or why the node has refused the login.
    connection: Result<Stream, String>,
}

impl Peers {
    /// Makes the way, and starts the task that closes unused connections.
    pub fn start(node: &Rc<Node>) -> Rc<Peers> {
        let kept = Rc::default();
        node.cx.spawn_kept(drop_unused(node.cx.clone(), Rc::clone(&kept), KEPT_FOR));
        Rc::new(Peers { node: Rc::clone(node), turns: Turns::new(AT_ONCE), kept })
    }

    /// Asks each node what `questions` returns for it, all at the same time, and waits for the time `within` at most.
    /// Returns the answers in the order of the nodes.
    pub async fn ask_all(
        self: &Rc<Self>,
        (client, identity): (&Client, &Rc<Identity>),
        nodes: &[nodes::Node],
        within: Duration,
        questions: impl Fn(&nodes::Node) -> Vec<Call>,
    ) -> Vec<Answer> {
        let ask = |node: &nodes::Node| {
            let (peers, client, identity) = (Rc::clone(self), client.clone(), Rc::clone(identity));
            let (way, commands) = (node.way.clone(), questions(node));
            self.node.cx.spawn(async move {
                let asking = async {
                    match way {
                        Way::Here => ask_here(&client, &commands).await,
                        Way::Port(ip, port) => {
                            peers.ask_other(&client, Target { identity, ip, port }, &commands).await
                        }
                        Way::None => Ok(Vec::new()),
                    }
                };
                let answer = peers.node.cx.timeout(within, asking).await;
                answer.unwrap_or_else(|| Err(format!("{} in time", console::nodes::TOO_LATE)))
            })
        };
        let mut answers = Vec::new();
        for task in nodes.iter().map(ask).collect::<Vec<_>>() {
            answers.push(task.await.unwrap_or_else(|panic| Err(panic.to_string())));
        }
        answers
    }

    async fn ask_other(&self, client: &Client, target: Target, commands: &[Call]) -> Answer {
        let is_allowed = |command: &&Call| client.may(&words(command));
        let allowed: Vec<Call> = commands.iter().filter(is_allowed).cloned().collect();
        let mut replies =
            if allowed.is_empty() { Vec::new() } else { self.send(client, target, &allowed).await? }
                .into_iter();
        let reply = |command: &Call| {
            let reply = if allowed.contains(command) { replies.next() } else { None };
            reply.unwrap_or_else(|| {
                let name = command[..command.len().min(2)].join(&b' ');
                Response::Error(format!("NOPERM the user may not run {}", String::from_utf8_lossy(&name)))
            })
        };
        Ok(commands.iter().map(reply).collect())
    }

    async fn send(&self, client: &Client, target: Target, commands: &[Call]) -> Answer {
        let _turn = self.turns.take().await;
        // The node may have closed a kept connection. Then a new one is tried.
        if let Some(mut stream) = self.take(&target)?
            && let Ok(verdict) = self.log_in(&target, &mut stream).await
        {
            verdict?;
            if let Ok(replies) = self.run(&mut stream, commands).await {
                self.keep(target, Ok(stream));
                return Ok(replies);
            }
        }
        if target.identity.password.is_none() && target.identity.user != b"default" {
            return Err("a login by certificate holds only on this node".into());
        }
        let mut stream = self.node.connect(&target.ip, target.port, CONNECT_WITHIN).await.map_err(failure)?;
        self.log_in(&target, &mut stream).await.map_err(failure)??;
        let greeting = console::call(&["CLIENT", "SETINFO", "LIB-NAME", LIBRARY]);
        if client.may(&words(&greeting)) {
            self.run(&mut stream, &[greeting]).await.map_err(failure)?;
        }
        let replies = self.run(&mut stream, commands).await.map_err(failure)?;
        self.keep(target, Ok(stream));
        Ok(replies)
    }

    /// Logs in, and returns the reason if that is refused. Fails if the connection does.
    async fn log_in(&self, target: &Target, stream: &mut Stream) -> io::Result<Result<(), String>> {
        let Identity { user, password, .. } = &*target.identity;
        let mut exchange = self.exchange(stream);
        match password {
            Some(password) => exchange.client.log_in(&Login::new(Some(user), password)),
            // The connection becomes a new one, which is not admitted if `default` has got a password.
            None => exchange.client.request(&["RESET"]),
        }
        let replies = exchange.call(peer_client::Client::poll_replies).await?;
        if matches!(&replies[..], [Response::Error(error)] if error.starts_with(nodes::TOO_MANY_CLIENTS)) {
            return Ok(Err(nodes::TOO_MANY_CLIENTS.into()));
        }
        if let ([Response::Error(error)], Some(_)) = (&replies[..], password) {
            // The rest of an error may quote the command, with the password.
            let code: String = error.chars().take_while(char::is_ascii_uppercase).take(16).collect();
            let reason = format!("it refuses the login with {code}");
            self.keep(target.clone(), Err(reason.clone()));
            return Ok(Err(reason));
        }
        Ok(Ok(()))
    }

    /// Sends commands as one pipeline, and returns their replies.
    async fn run(&self, stream: &mut Stream, commands: &[Call]) -> io::Result<Vec<Response>> {
        let mut exchange = self.exchange(stream);
        commands.iter().for_each(|command| exchange.client.request(command));
        Ok(exchange.call(peer_client::Client::poll_replies).await?)
    }

    /// Begins an exchange. [`Peers::ask_all`] has the deadline.
    fn exchange<'a>(&'a self, stream: &'a mut Stream) -> Exchange<'a> {
        Exchange::new(&self.node.cx, stream, Patience::Unlimited, LONGEST_ANSWER)
    }

    /// Takes the kept connection to a target. Fails if the target has lately refused the login.
    fn take(&self, target: &Target) -> Result<Option<Stream>, String> {
        let mut all = self.kept.borrow_mut();
        let Some(at) = all.iter().position(|(_, kept)| kept.target == *target) else { return Ok(None) };
        all[at].1.connection.as_ref()?;
        all.swap_remove(at).1.connection.map(Some)
    }

    fn keep(&self, target: Target, connection: Result<Stream, String>) {
        let mut all = self.kept.borrow_mut();
        if all.len() < MOST_KEPT {
            all.push((clock::mono_us(), Kept { target, connection }));
        }
    }
}

/// Runs commands on this node.
pub async fn ask_here(client: &Client, commands: &[Call]) -> Answer {
    let commands: Vec<Vec<&[u8]>> = commands.iter().map(words).collect();
    Ok(client.call_all(&commands.iter().map(Vec::as_slice).collect::<Vec<_>>()).await)
}

fn words(command: &Call) -> Vec<&[u8]> {
    command.iter().map(Vec::as_slice).collect()
}

fn failure(error: io::Error) -> String {
    format!("the connection fails: {}", state::error::reason(&error))
}
