//! The router of the loads that are written in Rust. It logs in as the applications do, and a silent node fails the run.

use std::time::Duration;

use ringslot_tests::client::{Address, ClientError};
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Answer, Request, Router};

use crate::soak::{Outcome, Soak};

/// The pause after a failure.
const PAUSE: Duration = Duration::from_millis(100);

pub struct LoadRouter<'a> {
    soak: &'a Soak<'a>,
    router: Router<'a>,
}

impl<'a> LoadRouter<'a> {
    pub fn new(soak: &'a Soak<'a>, db: u16) -> LoadRouter<'a> {
        // Writes also wait while the digests are compared.
        let (fleet, patience) = (&soak.fleet, 3 * soak.options.patience);
        let ports: Vec<u16> = fleet.nodes.iter().map(|node| node.port).collect();
        let mut router = Router::new(&ports, move |port| {
            let node =
                fleet.node_at(if soak.setting.is_cluster() { port } else { fleet.gateway.target() })?;
            let client = match fleet.gateway.next_plain_port() {
                Some(plain) => node.connect_at(&Address::Port(plain), fleet.application),
                None => node.connect(fleet.application),
            };
            let mut client = client?.with_deadline(patience);
            node.ask(&mut client, &["SELECT", &db.to_string()]).map(|_| client)
        });
        router.patience = patience;
        LoadRouter { soak, router }
    }

    /// Sends each request once, and pauses if a node has failed. Fails if a node neither answers nor closes.
    pub fn send(&mut self, requests: &[Request]) -> Outcome<Vec<Answer>> {
        let (answers, mut has_failed) = (self.router.send(requests), false);
        for (request, answer) in requests.iter().zip(&answers) {
            match answer {
                Answer::Unknown(error @ (ClientError::Timeout(_) | ClientError::Malformed(..))) => {
                    return Err(format!("a node does not answer {}: {error}", name_of(request)));
                }
                // The slots of a soak move atomically, so no node may send ASK.
                Answer::Refused(error) if error.starts_with("ASK ") => {
                    return Err(format!("{} is answered with {error}", name_of(request)));
                }
                Answer::Refused(error) => has_failed |= !error.starts_with("MOVED "),
                Answer::Unknown(_) => has_failed = true,
                Answer::Reply(_) => {}
            }
        }
        if has_failed {
            std::thread::sleep(PAUSE);
        }
        Ok(answers)
    }

    /// Sends requests that may be repeated until each has a reply, and returns these.
    pub fn insist(&mut self, requests: &[Request]) -> Outcome<Vec<Value>> {
        let mut replies: Vec<Option<Value>> = vec![None; requests.len()];
        while self.soak.goes_on() {
            let open: Vec<usize> = (0..requests.len()).filter(|&index| replies[index].is_none()).collect();
            if open.is_empty() {
                return Ok(replies.into_iter().flatten().collect());
            }
            let again: Vec<Request> = open.iter().map(|&index| requests[index].clone()).collect();
            for (index, answer) in open.into_iter().zip(self.send(&again)?) {
                match answer {
                    Answer::Reply(Value::Error(error)) => {
                        return Err(format!("{} is answered with {error}", name_of(&requests[index])));
                    }
                    Answer::Reply(reply) => replies[index] = Some(reply),
                    Answer::Refused(_) | Answer::Unknown(_) => {}
                }
            }
        }
        Err("the run has ended".into())
    }
}

fn name_of(request: &Request) -> String {
    String::from_utf8_lossy(&request.commands[0][0]).into_owned()
}
