//! A light load for the local cluster, so that its console has something to show.
//!
//! A thread plays a small shop: sessions, products of which a few are popular, a ranking and a log of orders. The rate
//! rises and falls. All keys begin with `demo:`, and their number and sizes are bounded. The thread follows redirections,
//! goes on after a failover, and ends with the launcher.

use super::node::{Connection, connect};
use resp::{Response, read_response, write_command};
use slot::{SLOT_COUNT, slot_of};
use std::collections::BTreeMap;
use std::error::Error;
use std::f64::consts::TAU;
use std::io::Write;
use std::time::{Duration, Instant};
use tools::transport::Transport;

/// Lets the nodes count the load by slot, and find the hot keys of a load as light as this one.
pub const DIRECTIVES: [&str; 4] =
    ["--cluster-slot-stats-enabled", "yes", "--hotkeys-sampling-percentage", "100"];

const PAUSE: Duration = Duration::from_millis(50);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The mean number of commands between two pauses.
const ROUND: f64 = 150.0;
/// The period of the rate's rise and fall.
const WAVE_S: f64 = 170.0;

/// A command. Its key is the second word.
type Command = Vec<String>;

struct Load {
    ports: Vec<u16>,
    transport: Transport,
    connections: BTreeMap<u16, Connection>,
    /// For each slot, the port of the node that is thought to have it.
    owners: Vec<u16>,
}

/// Starts the thread that sends commands to the nodes with these ports.
pub fn start(ports: Vec<u16>, transport: Transport) {
    let owners = vec![ports[0]; SLOT_COUNT];
    let mut load = Load { ports, transport, connections: BTreeMap::new(), owners };
    std::thread::spawn(move || {
        let (began, mut numbers) = (Instant::now(), 0..);
        loop {
            let phase = began.elapsed().as_secs_f64() / WAVE_S * TAU;
            let count = ROUND * (1.0 + 0.3 * phase.sin() + 0.1 * (phase * 3.7).sin());
            load.send(numbers.by_ref().take(count as usize).map(command));
            std::thread::sleep(PAUSE);
        }
    });
}

/// Returns the command with this number.
fn command(number: u64) -> Command {
    let random = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    let (user, product) = (random % 50_000, 10_000 / (1 + random % 9973));
    let line = match number % 20 {
        _ if number % 100_000 == 99_999 => "SORT demo:orders ALPHA DESC".to_owned(),
        0..=5 => format!("GET demo:session:{user}"),
        6..=8 => format!("SET demo:session:{user} {random:0200} EX 600"),
        9..=14 => format!("HGETALL demo:product:{product}"),
        15 => format!("HINCRBY demo:product:{product} views 1"),
        16 => "INCR demo:page-views".to_owned(),
        17 => format!("ZINCRBY demo:ranking 1 user:{user}"),
        18 => format!("LPUSH demo:orders {user}:{product}:{number}"),
        _ if number % 40 == 19 => "LTRIM demo:orders 0 49999".to_owned(),
        _ => format!("SADD demo:visitors:{} user:{}", product % 5, user % 5000),
    };
    line.split(' ').map(String::from).collect()
}

impl Load {
    /// Sends each command to the node of its key. A command that is redirected or refused is dropped.
    fn send(&mut self, commands: impl Iterator<Item = Command>) {
        let mut by_port: BTreeMap<u16, Vec<Command>> = BTreeMap::new();
        for command in commands {
            by_port.entry(self.owners[slot_of(command[1].as_bytes()).index()]).or_default().push(command);
        }
        for (port, commands) in by_port {
            if self.exchange(port, &commands).is_err() {
                // The next node knows who has the slots.
                let next = self.ports.iter().copied().find(|&other| other > port).unwrap_or(self.ports[0]);
                self.owners.iter_mut().filter(|owner| **owner == port).for_each(|owner| *owner = next);
            }
        }
    }

    fn exchange(&mut self, port: u16, commands: &[Command]) -> Result<(), Box<dyn Error>> {
        let mut request = Vec::new();
        let mut connection = match self.connections.remove(&port) {
            Some(connection) => connection,
            None => {
                write_command(&mut request, ["CLIENT", "SETNAME", "demo-shop"]);
                connect(port, &self.transport, ANSWER_WITHIN)?
            }
        };
        let replies = commands.len() + usize::from(!request.is_empty());
        commands.iter().for_each(|command| write_command(&mut request, command));
        connection.get_mut().write_all(&request)?;
        for _ in 0..replies {
            if let Response::Error(error) = read_response(&mut connection)? {
                self.follow(&error);
            }
        }
        self.connections.insert(port, connection);
        Ok(())
    }

    /// Notes the owner of a slot if the error is a redirection to one of the nodes.
    fn follow(&mut self, error: &str) -> Option<()> {
        let (slot, address) = error.strip_prefix("MOVED ")?.split_once(' ')?;
        let port = address.rsplit(':').next()?.parse().ok().filter(|port| self.ports.contains(port))?;
        *self.owners.get_mut(slot.parse::<usize>().ok()?)? = port;
        Some(())
    }
}
