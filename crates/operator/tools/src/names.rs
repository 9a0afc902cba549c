//! How a tool finds a node, and which names the node's certificate may have.
//!
//! A user names *seeds*. Seeds and Sentinels then *list* further nodes, mostly by IP address, which few certificates have.
//!
//! 1. A host that the user has named must have a certificate for that very name.
//! 2. A listed node may have one for its listed host, for the hostname that it announces, or for the DNS name of a seed. Whoever
//!    has the last kind gets the password anyway.
//! 3. A listed node is sought at its listed host, and then at its hostname.
//! 4. The addresses of a name are tried in turn, with a short head start each (RFC 8305). The one that has answered last is the first,
//!    so a name for several nodes keeps leading to one of them.

use crate::client::Address;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread;
use std::time::Duration;

/// How long an address may take to accept a connection.
pub const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// How long an attempt to connect is the only new one.
const HEAD_START: Duration = Duration::from_millis(250);
/// The most addresses of a name that are tried.
const MOST_ADDRESSES: usize = 16;
/// With more nodes than this, all are forgotten. A tool asks for the list again before it needs them.
const MOST_NODES: usize = 1 << 14;

/// What a tool has learned about the nodes of one cluster. Clones share it.
#[derive(Clone, Default)]
pub struct Names(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    seeds: Vec<Address>,
    /// The listed nodes, each with the hostname that it announces.
    listed: BTreeMap<Address, Option<String>>,
    /// Where each seed has answered last.
    answered: BTreeMap<Address, SocketAddr>,
}

impl Names {
    /// Notes the nodes at which a tool begins. Those that are listed already are not the user's.
    pub fn add_seeds(&self, seeds: &[Address]) {
        let mut known = self.known();
        for seed in seeds {
            if !known.listed.contains_key(seed) && !known.seeds.contains(seed) {
                known.seeds.push(seed.clone());
            }
        }
    }

    /// Notes a node that a trusted one has listed.
    pub fn add_listed(&self, address: Address, hostname: Option<&str>) {
        let listed = &mut self.known().listed;
        if listed.len() > MOST_NODES {
            listed.clear();
        }
        // One node may not have heard a hostname that another one has told.
        let known = listed.entry(address).or_default();
        *known = hostname.map(String::from).or(known.take());
    }

    /// Returns the names of which a node's certificate needs one. The first is told to the node (SNI).
    pub fn of_certificate(&self, address: &Address) -> Vec<String> {
        let known = self.known();
        let Some(hostname) = known.listed.get(address).filter(|_| !known.seeds.contains(address)) else {
            return vec![address.host.clone()];
        };
        let of_seeds = known.seeds.iter().map(|seed| &seed.host).filter(|host| is_name(host));
        let own = Some(&address.host);
        let (name, ip) = if is_name(&address.host) { (own, None) } else { (None, own) };
        name.into_iter().chain(hostname).chain(of_seeds).chain(ip).cloned().collect()
    }

    /// Connects to a node. Fails with the error of its own host if no attempt succeeds.
    pub fn connect(&self, address: &Address) -> io::Result<TcpStream> {
        let known = self.known();
        let (hostname, last) =
            (known.listed.get(address).cloned().flatten(), known.answered.get(address).copied());
        let is_seed = known.seeds.contains(address);
        drop(known);
        let port = address.port;
        if let Some(hostname) = hostname.filter(|hostname| !is_seed && *hostname != address.host) {
            return first_of(vec![address.host.clone(), hostname], move |host| connect(&host, port, None));
        }
        let socket = connect(&address.host, port, last)?;
        if is_seed {
            self.known().answered.insert(address.clone(), socket.peer_addr()?);
        }
        Ok(socket)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_name(host: &str) -> bool {
    host.parse::<IpAddr>().is_err()
}

/// Connects to any address of a host, and begins with the `preferred` one if the host still has it.
pub fn connect(host: &str, port: u16, preferred: Option<SocketAddr>) -> io::Result<TcpStream> {
    let mut found: Vec<SocketAddr> = (host, port).to_socket_addrs()?.collect();
    found.sort_by_key(|address| Some(*address) != preferred);
    found.truncate(MOST_ADDRESSES);
    first_of(found, |address| TcpStream::connect_timeout(&address, CONNECT_WITHIN))
}

/// Makes an attempt for each place, and returns the first success. If all fail, returns the error of the earliest place.
fn first_of<P: Send + 'static, T: Send + 'static>(
    mut places: Vec<P>,
    attempt: impl Fn(P) -> io::Result<T> + Copy + Send + 'static,
) -> io::Result<T> {
    if places.len() < 2 {
        return attempt(places.pop().ok_or_else(|| io::Error::other("the name has no address"))?);
    }
    let ((sender, outcomes), mut errors) = (mpsc::channel(), BTreeMap::new());
    let (count, mut places) = (places.len(), places.into_iter().enumerate());
    while errors.len() < count {
        let mut patience = CONNECT_WITHIN;
        if let Some((number, place)) = places.next() {
            let sender = sender.clone();
            thread::Builder::new().spawn(move || drop(sender.send((number, attempt(place)))))?;
            patience = HEAD_START;
        }
        match outcomes.recv_timeout(patience) {
            Ok((_, Ok(success))) => return Ok(success),
            Ok((number, Err(error))) => drop(errors.insert(number, error)),
            Err(_) if patience == HEAD_START => {}
            Err(_) => break,
        }
    }
    Err(errors.into_values().next().unwrap_or_else(|| io::ErrorKind::TimedOut.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_node_may_have_other_names() {
        let (names, at) = (Names::default(), |text: &str| text.parse::<Address>().expect("an address"));
        names.add_seeds(&[at("a.example:1"), at("b.example:1"), at("10.0.0.1:1")]);
        for (address, hostname) in
            [("10.0.0.1:1", Some("one")), ("10.0.0.2:1", Some("two")), ("10.0.0.2:1", None)]
        {
            names.add_listed(at(address), hostname);
        }
        names.add_listed(at("three:1"), None);
        names.add_seeds(&[at("three:1")]);
        for (address, expected) in [
            ("a.example:1", "a.example"),
            ("10.0.0.1:1", "10.0.0.1"),
            ("10.0.0.2:1", "two a.example b.example 10.0.0.2"),
            ("10.0.0.2:2", "10.0.0.2"),
            ("three:1", "three a.example b.example"),
        ] {
            assert_eq!(names.of_certificate(&at(address)).join(" "), expected);
        }
    }

    #[test]
    fn a_place_that_refuses_or_is_silent_does_not_hide_the_next() {
        let attempt = |place| match place {
            "silent" => loop {
                thread::park();
            },
            "open" => Ok(place),
            _ => Err(io::Error::other(place)),
        };
        assert_eq!(first_of(vec!["closed", "silent", "open"], attempt).ok(), Some("open"));
        assert_eq!(
            first_of(vec!["closed", "gone"], attempt).map_err(|it| it.to_string()),
            Err("closed".into())
        );
        assert!(first_of(Vec::new(), attempt).is_err());
    }
}
