//! A host that runs the commands of scripts on a redis-server.

use resp::{Args, Protocol, Reply};
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use script::{Answer, LogLevel, Scripting, Wish};
use std::collections::HashMap;

/// Starts a redis-server on a free port.
pub fn redis() -> Server {
    Setup::of(&Program::reference()).with("enable-debug-command", "local").start()
}

/// Returns scripts with the limits of a small server, which has the version of this program.
fn scripting(program: &Program) -> Scripting {
    let version = <[u32; 3]>::from(program.release()).map(|part| part as u8);
    Scripting::new(script::Setup { memory_limit: 64 << 20, server: script::Server::redis(version) })
}

/// What a server says of a command.
struct Command {
    arity: i64,
    is_refused: bool,
}

/// Runs scripts, and lets a redis-server run their commands.
pub struct Host {
    /// The scripts.
    pub scripting: Scripting,
    /// What scripts have written to the log.
    pub log: Vec<(LogLevel, Vec<u8>)>,
    resp2: Client,
    resp3: Client,
    commands: HashMap<Vec<u8>, Option<Command>>,
}

impl Host {
    /// Returns a host that uses this server.
    pub fn new(server: &Server) -> Host {
        let mut resp3 = server.client();
        resp3.call(&["HELLO", "3"]);
        Host {
            scripting: scripting(server.program()),
            log: Vec::new(),
            resp2: server.client(),
            resp3,
            commands: HashMap::new(),
        }
    }

    /// Does what EVAL does, and returns the reply's bytes.
    pub fn eval(&mut self, body: &[u8], keys: &[&[u8]], args: &[&[u8]], client: Protocol) -> Vec<u8> {
        let mut reply = Reply::new(client);
        match self.scripting.load(body) {
            Err(error) => error.write(&mut reply),
            Ok(sha) => {
                self.scripting.begin(&sha, keys.iter().copied(), args.iter().copied(), client);
                self.finish(&mut reply);
            }
        }
        reply.to_vec()
    }

    /// Does what FUNCTION LOAD does, and returns the reply's bytes.
    #[allow(dead_code)] // not every test has libraries
    pub fn load_library(&mut self, code: &[u8]) -> Vec<u8> {
        let mut reply = Reply::default();
        let name = self.scripting.begin_library(code, false).and_then(|()| {
            self.run();
            self.scripting.end_library()
        });
        match name {
            Ok(name) => reply.bulk(name.as_bytes()),
            Err(error) => error.write(&mut reply),
        }
        reply.to_vec()
    }

    /// Does what FCALL does, and returns the reply's bytes.
    #[allow(dead_code)] // not every test has libraries
    pub fn call_function(&mut self, name: &[u8], keys: &[&[u8]], args: &[&[u8]]) -> Vec<u8> {
        let mut reply = Reply::default();
        if self.scripting.function(name).is_some() {
            let (keys, args) = (keys.iter().copied(), args.iter().copied());
            self.scripting.begin_function(name, keys, args, Protocol::Resp2);
            self.finish(&mut reply);
        } else {
            reply.error("ERR Function not found");
        }
        reply.to_vec()
    }

    /// Runs what has begun to its end, and writes the result.
    pub fn finish(&mut self, reply: &mut Reply) {
        self.run();
        self.scripting.write_result(reply);
    }

    fn run(&mut self) {
        let mut answered = Reply::default();
        let mut refused = None;
        let mut permission = None;
        loop {
            let answer = match (refused.take(), permission.take()) {
                (Some(text), _) => Answer::Refused(text),
                (_, Some(permission)) => Answer::Permission(permission),
                _ if answered.is_empty() => Answer::Go,
                _ => Answer::Reply(&answered),
            };
            let wish = self.scripting.resume(answer);
            answered.clear();
            match wish {
                Wish::Command { args, protocol } => {
                    let known = command(&mut self.commands, &mut self.resp2, &args);
                    refused = refusal(known, &args);
                    if refused.is_none() {
                        let client =
                            if protocol == Protocol::Resp3 { &mut self.resp3 } else { &mut self.resp2 };
                        client.send(&args.iter().collect::<Vec<_>>()).expect("the server reads");
                        answered.raw(&client.read_bytes().expect("the server answers"));
                    }
                }
                Wish::Permission(args) => {
                    permission =
                        Some(command(&mut self.commands, &mut self.resp2, &args).as_ref().map(|_| true));
                }
                Wish::Log { level, text } => self.log.push((level, text.to_vec())),
                Wish::Replicate(_) | Wish::Clock | Wish::Sequence | Wish::Pause => {}
                Wish::Ended => break,
            }
        }
    }
}

fn refusal(command: &Option<Command>, args: &Args<'_>) -> Option<&'static [u8]> {
    let count = args.len() as i64;
    match command {
        None => Some(b"Unknown Redis command called from script"),
        Some(command) if (command.arity > 0 && command.arity != count) || count < -command.arity => {
            Some(b"Wrong number of args calling Redis command from script")
        }
        Some(command) if command.is_refused => Some(b"This Redis command is not allowed from script"),
        Some(_) => None,
    }
}

fn command<'a>(
    known: &'a mut HashMap<Vec<u8>, Option<Command>>,
    client: &mut Client,
    args: &Args<'_>,
) -> &'a Option<Command> {
    known.entry(args[0].to_ascii_lowercase()).or_insert_with(|| {
        let info = client.call(&[&b"COMMAND"[..], b"INFO", &args[0]]);
        let Value::Array(fields) = &info.items()[0] else { return None };
        let flags = fields[2].items().iter().map(Value::text).collect::<Vec<_>>();
        // DEBUG PROTOCOL has replies of every type, so a test may allow it.
        let is_refused =
            flags.iter().any(|flag| flag == "noscript") && !args[0].eq_ignore_ascii_case(b"debug");
        Some(Command { arity: fields[1].integer(), is_refused })
    })
}

/// Returns the seed in `RINGSLOT_SEED`, or else always the same.
#[allow(dead_code)] // not every test is random
pub fn seed() -> u64 {
    std::env::var("RINGSLOT_SEED").map_or(1, |seed| seed.parse().expect("a seed is a number"))
}
