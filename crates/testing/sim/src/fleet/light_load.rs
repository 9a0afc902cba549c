//! A node whose cores mostly sleep, so that each message has to wake its receiver (rule R6).
//!
//! One client sends something at a time. If a core sleeps on a message, a reply or a push, its next tick mends that. So each
//! answer has to be right, and to come long before a tick would bring it.

use super::Fleet;
use super::connection::Connection;
use crate::model::Answer;
use crate::world::KEYS;
use std::collections::BTreeMap;

const CLIENTS: usize = 4;
const ROUNDS: usize = 80;
/// How long an answer may take, microseconds. The network and preempted threads take a few thousand, and a tick 100,000.
const PATIENCE_US: u64 = 30_000;
/// The subscriber hears of each INCR here, once events are on. Clients publish here, too.
const CHANNEL: &str = "__keyevent@0__:incrby";

fn status(text: &str) -> Answer {
    Answer::Status(text.to_owned())
}

fn bulk(text: impl ToString) -> Answer {
    Answer::Bulk(Some(text.to_string()))
}

impl Fleet {
    /// Sends random pipelines, with pauses between them.
    pub(super) fn serve_light_load(&mut self) -> Result<(), String> {
        self.start(0);
        let mut clients = (0..=CLIENTS).map(|_| self.open_at_any_core()).collect::<Result<Vec<_>, _>>()?;
        let mut subscriber = clients.pop().expect("there is one more");
        let subscribed = Answer::Array(vec![bulk("subscribe"), bulk(CHANNEL), Answer::Integer(1)]);
        self.exchange(&mut subscriber, &[(&["SUBSCRIBE", CHANNEL], subscribed)])?;
        let mut counts: BTreeMap<&str, i64> = KEYS.iter().map(|key| (*key, 0)).collect();
        KEYS.iter().try_for_each(|key| self.expect_ok(0, &["SET", key, "0"]))?;
        for round in 0..ROUNDS {
            if round == ROUNDS / 2 {
                self.expect_ok(0, &["CONFIG", "SET", "notify-keyspace-events", "E$"])?;
            }
            self.pass(self.random(10_000))?;
            clients.rotate_left(self.random(CLIENTS as u64) as usize);
            let [client, other, ..] = &mut clients[..] else { unreachable!("there are several") };
            let [a, b] = [(); 2].map(|()| KEYS[self.random(KEYS.len() as u64) as usize]);
            let (get, pong) = (|key| bulk(counts[key]), (&["PING"][..], status("PONG")));
            let message = |text: &str| Answer::Array(vec![bulk("message"), bulk(CHANNEL), bulk(text)]);
            match self.random(8) {
                0 => self.exchange(client, &[pong.clone(), (&["GET", a], get(a)), pong])?,
                1 => self.exchange(client, &[(&["MGET", a, b], Answer::Array(vec![get(a), get(b)]))])?,
                2 => {
                    let borrows = (&["MSETNX", a, "7", b, "7"][..], Answer::Integer(0));
                    self.exchange(client, &[(&["GET", a], get(a)), borrows])?
                }
                3 => {
                    self.exchange(client, &[(&["PUBLISH", CHANNEL, "news"], Answer::Integer(1))])?;
                    self.expect_soon(&mut subscriber, &message("news"))?;
                }
                4 => {
                    let queue = format!("queue:{a}");
                    other.send(&["BLPOP", &queue, "0"]);
                    self.pass(self.random(5_000))?;
                    self.exchange(client, &[(&["RPUSH", &queue, "job"], Answer::Integer(1))])?;
                    self.expect_soon(other, &Answer::Array(vec![bulk(&queue), bulk("job")]))?;
                }
                _ => {
                    let count = *counts.entry(a).and_modify(|count| *count += 1).or_default();
                    self.exchange(client, &[(&["INCR", a], Answer::Integer(count))])?;
                    if round >= ROUNDS / 2 {
                        self.expect_soon(&mut subscriber, &message(a))?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Opens a connection, and waits until a core has it, so that the next one may go to another core.
    pub(super) fn open_at_any_core(&mut self) -> Result<Connection, String> {
        let mut connection = Connection::open(&self.world, None, self.hosts[0].address())
            .ok_or("the node takes no connection")?;
        connection.send(&["PING"]);
        self.await_answer(&mut connection, 0, &["PING"])?;
        Ok(connection)
    }

    /// Sends commands in one piece, and expects their answers.
    fn exchange(&mut self, client: &mut Connection, pipeline: &[(&[&str], Answer)]) -> Result<(), String> {
        let words = |(command, _): &(&[&str], Answer)| command.iter().map(|word| word.to_string()).collect();
        let commands: Vec<Vec<String>> = pipeline.iter().map(words).collect();
        self.log(format!("{commands:?}"));
        client.send_all(commands.iter().map(Vec::as_slice));
        pipeline.iter().try_for_each(|(_, answer)| self.expect_soon(client, answer))
    }

    fn expect_soon(&mut self, client: &mut Connection, expected: &Answer) -> Result<(), String> {
        let end = self.world.now_us() + PATIENCE_US;
        while self.world.now_us() < end {
            match client.answer() {
                Some(answer) if answer == *expected => return Ok(()),
                Some(answer) => return Err(format!("a client gets {answer:?} for {expected:?}")),
                None => self.step(end)?,
            }
        }
        Err(format!("a core sleeps on {expected:?}"))
    }
}
