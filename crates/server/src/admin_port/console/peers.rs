//! Sends the questions of the console to nodes, as the user who looks at it.
//!
//! 1. A command goes to another node only if the user may run it on this one. The other node checks it again.
//! 2. Connections use TLS if `tls-cluster` is set. They log in with the password of the request, and are kept for that login.
//!    A kept one logs in again for each question, so a user that the other node has revoked gets no more answers.
//! 3. Time, the size of replies and the number of connections have bounds. A refused password is not tried again at once.

use super::rights::Identity;
use super::{drop_unused, Used};
use crate::admin_port::turns::Turns;
use crate::admin_port::{Client, Node};
use crate::control::stream::Stream;
use console::nodes::{self, Way};
use console::{Answer, Command};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use resp::{write_command, Response, ResponseReader};
use runtime::clock;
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
const READ_AT_ONCE: usize = 16 << 10;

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
        questions: impl Fn(&nodes::Node) -> Vec<Command>,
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
                answer.unwrap_or_else(|| Err("it has not answered in time".into()))
            })
        };
        let mut answers = Vec::new();
        for task in nodes.iter().map(ask).collect::<Vec<_>>() {
            answers.push(task.await.unwrap_or_else(|panic| Err(panic.to_string())));
        }
        answers
    }

    async fn ask_other(&self, client: &Client, target: Target, commands: &[Command]) -> Answer {
        let is_allowed = |command: &&Command| client.may(&words(command));
        let allowed: Vec<Command> = commands.iter().filter(is_allowed).copied().collect();
        let mut replies =
            if allowed.is_empty() { Vec::new() } else { self.send(target, &allowed).await? }.into_iter();
        let reply = |command: &Command| {
            let reply = if allowed.contains(command) { replies.next() } else { None };
            reply.unwrap_or_else(|| {
                Response::Error(format!("NOPERM the user may not run {}", command.join(" ")))
            })
        };
        Ok(commands.iter().map(reply).collect())
    }

    async fn send(&self, target: Target, commands: &[Command]) -> Answer {
        let _turn = self.turns.take().await;
        let mut request = Vec::new();
        commands.iter().for_each(|command| write_command(&mut request, *command));
        // The node may have closed a kept connection. Then a new one is tried.
        if let Some(mut stream) = self.take(&target)? {
            if let Ok(verdict) = self.log_in(&target, &mut stream).await {
                verdict?;
                if let Ok(replies) = exchange(&mut stream, &request, commands.len()).await {
                    self.keep(target, Ok(stream));
                    return Ok(replies);
                }
            }
        }
        if target.identity.password.is_none() && target.identity.user != b"default" {
            return Err("a login by certificate holds only on this node".into());
        }
        let mut stream = self.node.connect(&target.ip, target.port, CONNECT_WITHIN).await.map_err(failure)?;
        self.log_in(&target, &mut stream).await.map_err(failure)??;
        let replies = exchange(&mut stream, &request, commands.len()).await.map_err(failure)?;
        self.keep(target, Ok(stream));
        Ok(replies)
    }

    /// Logs in, and returns the reason if that is refused. Fails if the connection does.
    async fn log_in(&self, target: &Target, stream: &mut Stream) -> io::Result<Result<(), String>> {
        let Identity { user, password, .. } = &*target.identity;
        let mut request = Vec::new();
        match password {
            Some(password) => write_command(&mut request, [&b"AUTH"[..], user, password]),
            // The connection becomes a new one, which is not admitted if `default` has got a password.
            None => write_command(&mut request, ["RESET"]),
        }
        if let ([Response::Error(error)], Some(_)) = (&exchange(stream, &request, 1).await?[..], password) {
            // The rest of an error may quote the command, with the password.
            let code: String = error.chars().take_while(char::is_ascii_uppercase).take(16).collect();
            let reason = format!("it refuses the login with {code}");
            self.keep(target.clone(), Err(reason.clone()));
            return Ok(Err(reason));
        }
        Ok(Ok(()))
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
pub async fn ask_here(client: &Client, commands: &[Command]) -> Answer {
    let commands: Vec<Vec<&[u8]>> = commands.iter().map(words).collect();
    Ok(client.call_all(&commands.iter().map(Vec::as_slice).collect::<Vec<_>>()).await)
}

fn words(command: &Command) -> Vec<&'static [u8]> {
    command.iter().map(|word| word.as_bytes()).collect()
}

/// Sends a request, and reads so many replies.
async fn exchange(stream: &mut Stream, request: &[u8], count: usize) -> io::Result<Vec<Response>> {
    stream.write_all(request).await?;
    let (mut reader, mut replies) = (ResponseReader::default(), Vec::new());
    let (mut buffer, mut received) = (vec![0; READ_AT_ONCE], 0);
    while replies.len() < count {
        let length = stream.read(&mut buffer).await?;
        received += length;
        if length == 0 {
            return Err(io::Error::other("the node has closed it"));
        } else if received > LONGEST_ANSWER {
            return Err(resp::BadResponse::TooLong.into());
        }
        let mut input = &buffer[..length];
        while let Some(reply) = reader.feed(&mut input)? {
            replies.push(reply);
        }
    }
    Ok(replies)
}

fn failure(error: io::Error) -> String {
    format!("the connection fails: {}", commands::reason(&error))
}
