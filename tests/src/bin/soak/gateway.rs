//! One port that leads to the primary of the standalone setting, or to plain ports, as a load balancer does for applications.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU16, Ordering::SeqCst};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::Duration;

use ringslot_tests::server::free_port;

use crate::soak::lock;

pub struct Gateway {
    pub port: u16,
    listener: TcpListener,
    target: AtomicU16,
    /// The ports that take turns in place of the target, the next one first.
    plain_ports: Mutex<Vec<u16>>,
    clients: Mutex<Vec<Weak<TcpStream>>>,
}

impl Gateway {
    pub fn new(target: u16, plain_ports: Vec<u16>) -> Gateway {
        let port = free_port();
        let listener = TcpListener::bind(("127.0.0.1", port)).expect("the port is ours");
        listener.set_nonblocking(true).expect("a socket can do that");
        let (target, plain_ports) = (AtomicU16::new(target), Mutex::new(plain_ports));
        Gateway { port, listener, target, plain_ports, clients: Mutex::default() }
    }

    /// Returns the port to which the gateway leads.
    pub fn target(&self) -> u16 {
        self.target.load(SeqCst)
    }

    /// Closes all connections, and leads new ones to another port.
    pub fn switch(&self, target: u16) {
        let mut clients = lock(&self.clients);
        self.target.store(target, SeqCst);
        for client in clients.drain(..).filter_map(|client| client.upgrade()) {
            let _ = client.shutdown(Shutdown::Both);
        }
    }

    /// Accepts connections while the run goes on. One that the target refuses is closed.
    pub fn serve(&self, goes_on: impl Fn() -> bool) {
        while goes_on() {
            match self.listener.accept() {
                Ok((client, _)) => drop(self.forward(Arc::new(client))),
                Err(_) => thread::sleep(Duration::from_millis(10)),
            }
        }
    }

    /// Returns the plain port whose turn it is, if the nodes have some.
    pub fn next_plain_port(&self) -> Option<u16> {
        let mut ports = lock(&self.plain_ports);
        let next = *ports.first()?;
        ports.rotate_left(1);
        Some(next)
    }

    fn forward(&self, client: Arc<TcpStream>) -> io::Result<()> {
        let mut clients = lock(&self.clients);
        let connect = || TcpStream::connect(("127.0.0.1", self.next_plain_port().unwrap_or(self.target())));
        let server = Arc::new(connect().or_else(|_| connect())?);
        clients.retain(|client| client.strong_count() > 0);
        clients.push(Arc::downgrade(&client));
        for (from, to) in [(client.clone(), server.clone()), (server, client)] {
            to.set_nodelay(true)?;
            thread::spawn(move || {
                let _ = io::copy(&mut &*from, &mut &*to);
                let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
            });
        }
        Ok(())
    }
}
