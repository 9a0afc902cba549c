//! A simulated client, and the part of RESP that it needs.

use crate::history::Event;
use crate::model::{Answer, Op};
use std::collections::VecDeque;

/// A client and its connection.
#[derive(Debug, Default)]
pub struct Client {
    /// The core that has the client's connection.
    pub core: usize,
    /// Pipelines that the client has not sent yet.
    pub plan: VecDeque<Vec<Op>>,
    /// The commands that the client has sent, in order.
    pub events: Vec<Event>,
    /// How many of these were answered.
    pub answered: usize,
    /// Replies to the first of the others that have come: those to MULTI and to the commands of a transaction.
    pub before: usize,
    /// Received bytes of a reply that is not complete.
    pub inbox: Vec<u8>,
    /// Sent bytes that the core has not read yet.
    pub outbox: VecDeque<u8>,
    /// Whether the client has disconnected.
    pub gone: bool,
    /// Its connection is on its way to another core.
    pub moves: bool,
    /// The client has no plan and reads no replies: all that it is sent stays in its inbox.
    pub is_raw: bool,
}

impl Client {
    /// Handles received bytes. Each complete reply answers the next command.
    pub fn receive(&mut self, bytes: &[u8], now: u64) {
        self.inbox.extend_from_slice(bytes);
        if self.is_raw {
            return;
        }
        let mut at = 0;
        while let Some((answer, used)) = read(&self.inbox[at..]) {
            at += used;
            let event = self.events.get_mut(self.answered).expect("a reply answers a command");
            if self.before < event.op.replies_before() {
                let expected = if self.before == 0 { "OK" } else { "QUEUED" };
                assert_eq!(answer, Answer::Status(expected.into()), "in {:?}", event.op);
                self.before += 1;
                continue;
            }
            self.before = 0;
            event.answered = Some((now, answer));
            self.answered += 1;
        }
        self.inbox.drain(..at);
    }

    /// Returns whether the client has sent all its commands and has all answers, or has disconnected.
    pub fn has_all_answers(&self) -> bool {
        self.gone || (self.plan.is_empty() && self.answered == self.events.len())
    }
}

/// Returns a command as RESP, or all commands of a transaction.
pub fn encode_op(op: &Op) -> Vec<u8> {
    let Op::Transaction(ops) = op else { return encode(&op.arguments()) };
    let inner = ops.iter().flat_map(|op| encode(&op.arguments()));
    encode(&["MULTI".into()]).into_iter().chain(inner).chain(encode(&["EXEC".into()])).collect()
}

/// Returns a command as RESP.
pub fn encode(arguments: &[String]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        bytes.extend_from_slice(format!("${}\r\n{argument}\r\n", argument.len()).as_bytes());
    }
    bytes
}

/// Reads a RESP2 reply, and returns it with its length. Returns `None` if the reply is not complete.
pub(crate) fn read(bytes: &[u8]) -> Option<(Answer, usize)> {
    let end = bytes.windows(2).position(|two| two == b"\r\n")?;
    let text = std::str::from_utf8(&bytes[1..end]).expect("the workload is ASCII").to_owned();
    let after = end + 2;
    let number = || text.parse::<i64>().expect("a number");
    Some(match bytes[0] {
        b'+' => (Answer::Status(text), after),
        b'-' => (Answer::Error(text), after),
        b':' => (Answer::Integer(number()), after),
        b'$' if number() < 0 => (Answer::Bulk(None), after),
        b'$' => {
            let len = number() as usize;
            let body = bytes.get(after..after + len + 2)?;
            (Answer::Bulk(Some(String::from_utf8_lossy(&body[..len]).into_owned())), after + len + 2)
        }
        b'*' if number() < 0 => (Answer::Bulk(None), after),
        b'*' => {
            let (mut items, mut at) = (Vec::new(), after);
            for _ in 0..number() {
                let (item, used) = read(&bytes[at..])?;
                items.push(item);
                at += used;
            }
            (Answer::Array(items), at)
        }
        other => panic!("a reply begins with {other:#x}"),
    })
}
