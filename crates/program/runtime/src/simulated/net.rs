//! Connections between simulated hosts.
//!
//! ```text
//!     End --write--> Pipe: pieces, each with the time of its arrival --read--> End
//!     End <--read--- Pipe                                            <--write-- End
//! ```

use super::{Crash, Due, Here, HostId, World};
use std::cell::RefCell;
use std::collections::{HashMap, HashSet, VecDeque};
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Bytes that one direction of a connection takes before the other side has read.
const WINDOW: usize = 256 << 10;
/// Bytes of a piece that a damaging way spares: heartbeats and single commands.
const DAMAGED_FROM: usize = 8 << 10;
/// The longest way, microseconds, unless it was made slow.
const LATENCY_US: u64 = 1_000;

/// One direction of a connection.
struct Pipe {
    from: HostId,
    to: HostId,
    pieces: VecDeque<(u64, Vec<u8>)>,
    len: usize,
    /// When the end arrives, if it is on its way.
    ends_us: Option<u64>,
    /// Whether the side that has ended it still reads.
    is_half_closed: bool,
    /// Whether the end is a reset.
    is_reset: bool,
    /// One of the hosts is without power: nothing arrives.
    is_dead: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    fn new(from: HostId, to: HostId) -> Rc<RefCell<Pipe>> {
        Rc::new(RefCell::new(Pipe {
            from,
            to,
            pieces: VecDeque::new(),
            len: 0,
            ends_us: None,
            is_half_closed: false,
            is_reset: false,
            is_dead: false,
            reader: None,
            writer: None,
        }))
    }

    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    /// Tells who reads when something arrives: a task that waits, or a data core.
    fn announce(&mut self, world: &World, at_us: u64) {
        let reader = self.reader.take().map(|waker| Due::Task(self.to, waker));
        world.tell_at(at_us, reader.unwrap_or(Due::Core(self.to)));
    }

    /// When what is written now arrives: after all that was written before.
    fn arrival(&self, world: &World) -> u64 {
        let last = self.pieces.back().map_or(0, |(at, _)| *at);
        let most = world.0.net.borrow().slow.get(&(self.from, self.to)).copied().unwrap_or(LATENCY_US);
        last.max(world.now_us() + 20 + world.random_below(most))
    }
}

/// The result of reading.
#[derive(Debug, PartialEq, Eq)]
pub enum Read {
    /// These bytes.
    Bytes(Vec<u8>),
    /// Nothing yet.
    Nothing,
    /// The other side has closed.
    End,
}

/// One end of a connection. Dropped, it closes.
pub struct End {
    world: World,
    incoming: Rc<RefCell<Pipe>>,
    outgoing: Rc<RefCell<Pipe>>,
    local: SocketAddr,
    peer: SocketAddr,
    /// Whether the connection goes on when this is dropped.
    is_twin: bool,
}

impl End {
    /// The address of this end.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// The other side's address.
    pub fn peer_addr(&self) -> SocketAddr {
        self.peer
    }

    /// Takes the bytes that have arrived, `most` at most.
    pub fn read(&self, most: usize) -> Read {
        let mut pipe = self.incoming.borrow_mut();
        let now = self.world.now_us();
        if pipe.is_dead || self.world.is_cut(pipe.from, pipe.to) {
            return Read::Nothing;
        }
        let Some((at, mut bytes)) = pipe.pieces.pop_front() else {
            let is_over = pipe.ends_us.is_some_and(|at| at <= now);
            return if is_over { Read::End } else { Read::Nothing };
        };
        if at > now {
            pipe.pieces.push_front((at, bytes));
            return Read::Nothing;
        }
        let rest = bytes.split_off(bytes.len().min(most));
        if !rest.is_empty() {
            pipe.pieces.push_front((at, rest));
        }
        if pipe.len >= WINDOW {
            self.world.stir(pipe.from);
        }
        pipe.len -= bytes.len();
        pipe.writer.take().into_iter().for_each(Waker::wake);
        Read::Bytes(bytes)
    }

    /// Returns whether a read would bring bytes, or the end.
    pub fn is_readable(&self) -> bool {
        let pipe = self.incoming.borrow();
        let next = pipe.pieces.front().map(|(at, _)| *at).or(pipe.ends_us);
        next.is_some_and(|at| at <= self.world.now_us())
            && !pipe.is_dead
            && !self.world.is_cut(pipe.from, pipe.to)
    }

    /// Sends as much as there is room for; none if the connection is gone.
    pub fn write(&self, bytes: &[u8]) -> Option<usize> {
        let mut pipe = self.outgoing.borrow_mut();
        if pipe.is_dead && self.world.is_running(pipe.to) {
            // A host that has its power back knows nothing of this connection, and says so.
            let mut incoming = self.incoming.borrow_mut();
            (incoming.is_dead, incoming.ends_us) = (false, Some(self.world.now_us()));
            incoming.pieces.clear();
            incoming.wake();
            return None;
        }
        if pipe.is_reset && self.world.is_cut(pipe.to, pipe.from) {
            // The reset has not arrived.
            return Some(bytes.len());
        }
        let is_gone =
            |back: &Pipe| !back.is_half_closed && back.ends_us.is_some_and(|at| at <= self.world.now_us());
        if is_gone(&self.incoming.borrow()) || pipe.ends_us.is_some() {
            return None;
        }
        let taken = bytes.len().min(WINDOW - pipe.len.min(WINDOW));
        if taken > 0 {
            let at = pipe.arrival(&self.world);
            let mut piece = bytes[..taken].to_vec();
            if taken >= DAMAGED_FROM && self.world.0.net.borrow().damaging.contains(&(pipe.from, pipe.to)) {
                piece[taken / 2] ^= 1;
            }
            for (_, old, new) in self.world.0.net.borrow().rewrites.iter().filter(|it| it.0 == pipe.from) {
                if let Some(start) = piece.windows(old.len()).position(|window| window == *old) {
                    piece[start..start + new.len()].copy_from_slice(new);
                }
            }
            pipe.pieces.push_back((at, piece));
            pipe.len += taken;
            pipe.announce(&self.world, at);
            self.world.0.net.borrow_mut().hear(self, pipe.to, &bytes[..taken]);
        }
        Some(taken)
    }

    /// Sends nothing more, and goes on reading.
    pub fn end_sending(&self) {
        self.close();
        self.outgoing.borrow_mut().is_half_closed = true;
    }

    /// Has the other side take the end for a reset.
    pub(crate) fn reset_at_close(&self) {
        self.outgoing.borrow_mut().is_reset = true;
    }

    /// Sends nothing more. The writes of the other side fail.
    pub fn close(&self) {
        let mut pipe = self.outgoing.borrow_mut();
        pipe.is_half_closed = false;
        if pipe.ends_us.is_none() && !pipe.is_dead {
            let at = pipe.arrival(&self.world);
            pipe.ends_us = Some(at);
            pipe.announce(&self.world, at);
        }
    }

    /// Does the same as [`End::read`], for tasks.
    pub(crate) fn poll_read(&self, cx: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        match self.read(into.len()) {
            Read::Bytes(bytes) => {
                into[..bytes.len()].copy_from_slice(&bytes);
                Poll::Ready(Ok(bytes.len()))
            }
            Read::End if self.incoming.borrow().is_reset => {
                Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()))
            }
            Read::End => Poll::Ready(Ok(0)),
            Read::Nothing => {
                let mut pipe = self.incoming.borrow_mut();
                let next = pipe.pieces.front().map(|(at, _)| *at).or(pipe.ends_us);
                match next.filter(|&at| at > self.world.now_us()) {
                    Some(at) => self.world.wake_at(at, pipe.to, cx.waker().clone()),
                    None => pipe.reader = Some(cx.waker().clone()),
                }
                Poll::Pending
            }
        }
    }

    /// Does the same as [`End::write`], for tasks.
    pub(crate) fn poll_write(&self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.write(bytes) {
            None if self.incoming.borrow().is_reset => {
                Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()))
            }
            None => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
            Some(0) if !bytes.is_empty() => {
                self.outgoing.borrow_mut().writer = Some(cx.waker().clone());
                Poll::Pending
            }
            Some(taken) => Poll::Ready(Ok(taken)),
        }
    }

    /// Returns a second handle of this end.
    pub(crate) fn twin(&self) -> End {
        let (incoming, outgoing) = (Rc::clone(&self.incoming), Rc::clone(&self.outgoing));
        End { world: self.world.clone(), incoming, outgoing, is_twin: true, ..*self }
    }

    /// Puts it where another part of the node can take it, under a name that may leave the thread's types.
    pub fn park(self) -> u64 {
        let world = self.world.clone();
        let mut net = world.0.net.borrow_mut();
        net.last_parked += 1;
        let number = net.last_parked;
        net.parked.insert(number, self);
        number
    }
}

impl Drop for End {
    fn drop(&mut self) {
        if !self.is_twin {
            self.close();
        }
    }
}

/// An [`End`] that is on its way within a node.
#[derive(Debug)]
pub(crate) struct Parked(pub u64);

struct Listening {
    host: HostId,
    arrived: VecDeque<End>,
    waker: Option<Waker>,
}

/// Accepts connections. Dropped, it refuses them.
pub struct Listener {
    world: World,
    address: SocketAddr,
    /// How many cores of the host get connections.
    cores: std::cell::Cell<u32>,
}

impl Listener {
    /// Gives new connections to the first `cores` cores only.
    pub(super) fn steer(&self, cores: u32) {
        self.cores.set(cores);
    }

    /// Returns whether a core gets connections.
    pub(super) fn is_for(&self, core: usize) -> bool {
        core < self.cores.get() as usize
    }

    /// Where it listens.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// A connection that has arrived.
    pub fn accept(&self) -> Option<End> {
        self.world.0.net.borrow_mut().listening.get_mut(&self.address)?.arrived.pop_front()
    }

    /// Returns whether a connection has arrived.
    pub fn has_arrivals(&self) -> bool {
        self.world.0.net.borrow().listening.get(&self.address).is_some_and(|here| !here.arrived.is_empty())
    }

    /// Does the same as [`Listener::accept`], for tasks.
    pub(crate) fn accepting(&self) -> Accept<'_> {
        Accept(self)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let gone = self.world.0.net.borrow_mut().listening.remove(&self.address);
        drop(gone);
    }
}

/// Waits for a connection.
pub(crate) struct Accept<'a>(&'a Listener);

impl Future for Accept<'_> {
    type Output = End;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<End> {
        if let Some(end) = self.0.accept() {
            return Poll::Ready(end);
        }
        if let Some(here) = self.0.world.0.net.borrow_mut().listening.get_mut(&self.0.address) {
            here.waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}

/// Bytes that a host sent.
pub struct Heard {
    /// Where from and where to: a direction of one connection.
    pub way: (SocketAddr, SocketAddr),
    /// The host that they are for.
    pub to: HostId,
    /// The bytes.
    pub bytes: Vec<u8>,
}

/// The network.
#[derive(Default)]
pub(super) struct Net {
    listening: HashMap<SocketAddr, Listening>,
    pipes: Vec<Weak<RefCell<Pipe>>>,
    /// Directions in which nothing passes.
    cuts: HashSet<(HostId, HostId)>,
    /// Directions in which a firewall refuses connections.
    refusing: HashSet<(HostId, HostId)>,
    /// Directions in which long pieces arrive with a wrong bit.
    damaging: HashSet<(HostId, HostId)>,
    rewrites: Vec<(HostId, &'static [u8], &'static [u8])>,
    /// Directions with another longest way, microseconds.
    slow: HashMap<(HostId, HostId), u64>,
    /// Listeners to everything that goes to this port, or comes from it.
    tapped: Option<u16>,
    heard: Vec<Heard>,
    parked: HashMap<u64, End>,
    last_parked: u64,
    last_port: u16,
}

impl Net {
    fn hear(&mut self, end: &End, to: HostId, bytes: &[u8]) {
        if self.tapped.is_some_and(|port| end.peer.port() == port || end.local.port() == port) {
            self.heard.push(Heard { way: (end.local, end.peer), to, bytes: bytes.to_vec() });
        }
    }
}

impl World {
    /// Cuts the way from one host to another, or mends it. The way back is another.
    pub fn set_cut(&self, from: HostId, to: HostId, is_cut: bool) {
        let mut net = self.0.net.borrow_mut();
        match is_cut {
            true => net.cuts.insert((from, to)),
            false => net.cuts.remove(&(from, to)),
        };
        let pipes: Vec<_> = net.pipes.iter().filter_map(Weak::upgrade).collect();
        drop(net);
        pipes.iter().for_each(|pipe| pipe.borrow_mut().wake());
        self.stir_all();
    }

    /// Has a firewall refuse the connections from one host to another, or accept them again. It closes those between the two
    /// in order, as a proxy does.
    pub fn set_refusing(&self, from: HostId, to: HostId, refuses: bool) {
        self.set_firewall(from, to, refuses, false);
    }

    /// Has a firewall answer each packet from one host to another with a reset, or pass them again. The other host only
    /// hears nothing.
    pub fn set_resetting(&self, from: HostId, to: HostId, resets: bool) {
        self.set_firewall(from, to, resets, true);
        self.set_cut(from, to, resets);
    }

    fn set_firewall(&self, from: HostId, to: HostId, refuses: bool, by_reset: bool) {
        if refuses {
            self.0.net.borrow_mut().refusing.insert((from, to));
            self.end_connections(from, to, by_reset);
        } else {
            self.0.net.borrow_mut().refusing.remove(&(from, to));
        }
    }

    fn end_connections(&self, one: HostId, other: HostId, by_reset: bool) {
        let pipes: Vec<_> = self.0.net.borrow().pipes.iter().filter_map(Weak::upgrade).collect();
        for mut pipe in pipes.iter().map(|pipe| pipe.borrow_mut()) {
            if [(one, other), (other, one)].contains(&(pipe.from, pipe.to)) {
                pipe.is_reset |= by_reset;
                pipe.pieces.clear();
                (pipe.len, pipe.ends_us, pipe.is_half_closed) = (0, Some(self.now_us()), false);
                pipe.wake();
            }
        }
        self.stir_all();
    }

    /// Has long pieces arrive damaged on the way from one host to another, or whole again.
    pub fn set_damaging(&self, from: HostId, to: HostId, is_damaging: bool) {
        let mut net = self.0.net.borrow_mut();
        match is_damaging {
            true => net.damaging.insert((from, to)),
            false => net.damaging.remove(&(from, to)),
        };
    }

    /// Replaces the first occurrence of a text in each piece that a host sends.
    pub fn rewrite<const N: usize>(&self, from: HostId, old: &'static [u8; N], new: &'static [u8; N]) {
        self.0.net.borrow_mut().rewrites.push((from, old, new));
    }

    /// How long the way from one host to another takes at most, microseconds. None: as usual.
    pub fn set_latency(&self, from: HostId, to: HostId, most_us: Option<u64>) {
        let mut net = self.0.net.borrow_mut();
        match most_us {
            Some(us) => drop(net.slow.insert((from, to), us)),
            None => drop(net.slow.remove(&(from, to))),
        }
    }

    /// From now on, keeps a copy of what passes over connections to this port.
    pub fn tap(&self, port: u16) {
        self.0.net.borrow_mut().tapped = Some(port);
    }

    /// Returns the bytes that have passed since the last call.
    pub fn take_heard(&self) -> Vec<Heard> {
        std::mem::take(&mut self.0.net.borrow_mut().heard)
    }

    fn is_running(&self, host: HostId) -> bool {
        self.0.hosts.borrow().get(host.0).is_some_and(|host| !host.executors.is_empty())
    }

    fn is_cut(&self, from: HostId, to: HostId) -> bool {
        self.0.net.borrow().cuts.contains(&(from, to))
    }

    /// Takes an end that was parked.
    pub(crate) fn unpark(&self, parked: Parked) -> Option<End> {
        self.0.net.borrow_mut().parked.remove(&parked.0)
    }

    /// Listens on a host's address, for who accepts by himself.
    pub fn listen(&self, host: HostId, port: u16) -> io::Result<Listener> {
        let address = SocketAddr::new(host.ip(), port);
        let listening = Listening { host, arrived: VecDeque::new(), waker: None };
        let mut net = self.0.net.borrow_mut();
        if net.listening.contains_key(&address) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        net.listening.insert(address, listening);
        Ok(Listener { world: self.clone(), address, cores: u32::MAX.into() })
    }

    /// Connects a host to an address at once. None if nobody listens there, or the way is cut.
    pub fn connect(&self, from: HostId, to: SocketAddr) -> Option<End> {
        let mut net = self.0.net.borrow_mut();
        let there = net.listening.get(&to).filter(|it| !net.refusing.contains(&(from, it.host)))?.host;
        if net.cuts.contains(&(from, there)) || net.cuts.contains(&(there, from)) {
            return None;
        }
        // Ephemeral ports, none of which is in use for long.
        net.last_port = if net.last_port < 32_768 { 32_768 } else { net.last_port.wrapping_add(1) };
        let local = SocketAddr::new(from.ip(), net.last_port.max(32_768));
        let (forth, back) = (Pipe::new(from, there), Pipe::new(there, from));
        if net.pipes.len() + 2 > net.pipes.capacity() {
            net.pipes.retain(|pipe| pipe.strong_count() > 0);
            let open = net.pipes.len();
            net.pipes.reserve(open);
        }
        net.pipes.extend([Rc::downgrade(&forth), Rc::downgrade(&back)]);
        let ours = End {
            world: self.clone(),
            incoming: Rc::clone(&back),
            outgoing: Rc::clone(&forth),
            local,
            peer: to,
            is_twin: false,
        };
        let theirs = End {
            world: self.clone(),
            incoming: forth,
            outgoing: back,
            local: to,
            peer: local,
            is_twin: false,
        };
        let listening = net.listening.get_mut(&to).expect("just seen");
        listening.arrived.push_back(theirs);
        listening.waker.take().into_iter().for_each(Waker::wake);
        self.stir(there);
        Some(ours)
    }

    pub(super) fn crash_net(&self, host: HostId, how: Crash) {
        let mut net = self.0.net.borrow_mut();
        let mine =
            |(address, listening): (&SocketAddr, &Listening)| (listening.host == host).then_some(*address);
        let addresses: Vec<SocketAddr> = net.listening.iter().filter_map(mine).collect();
        let gone: Vec<Listening> = addresses.iter().filter_map(|at| net.listening.remove(at)).collect();
        let pipes: Vec<_> = net.pipes.iter().filter_map(Weak::upgrade).collect();
        drop(net);
        drop(gone);
        for pipe in pipes {
            let mut pipe = pipe.borrow_mut();
            if pipe.from != host && pipe.to != host {
                continue;
            }
            match how {
                Crash::PowerLoss => pipe.is_dead = true,
                // A host that has lost its power can close nothing, whatever happens to it then.
                Crash::Killed if pipe.is_dead => {}
                Crash::Killed => {
                    (pipe.ends_us, pipe.is_half_closed) = (pipe.ends_us.or(Some(self.now_us())), false);
                    pipe.wake();
                }
            }
        }
    }
}

impl Here {
    /// Connects, as a task does: it takes its time, and a cut way takes all of it.
    pub async fn connect(&self, to: SocketAddr, timeout: Duration) -> io::Result<End> {
        self.some_while().await;
        if let Some(end) = self.world.connect(self.host, to) {
            return Ok(end);
        }
        let is_cut = |net: &Net| {
            net.listening.get(&to).is_some_and(|it| !net.refusing.contains(&(self.host, it.host)))
        };
        if is_cut(&self.world.0.net.borrow()) {
            self.sleep_until(self.mono_us() + timeout.as_micros() as u64).await;
            return Err(io::ErrorKind::TimedOut.into());
        }
        Err(io::ErrorKind::ConnectionRefused.into())
    }

    /// Listens. An unspecified address is this host's.
    pub fn listen(&self, address: SocketAddr) -> io::Result<Listener> {
        self.world.listen(self.host, address.port())
    }

    /// Returns a second handle of an end that is parked.
    pub fn twin_of(&self, parked: &Parked) -> Option<End> {
        self.world.0.net.borrow().parked.get(&parked.0).map(End::twin)
    }

    /// Takes an end that was parked.
    pub fn unpark(&self, parked: Parked) -> Option<End> {
        self.world.unpark(parked)
    }
}
