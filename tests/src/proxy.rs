//! A proxy between two servers, or between a client and a server. It can cut connections, and remembers what was sent
//! to the server.
//!
//! ```text
//!     replica ──► Proxy ──► primary
//!                   '── cut(): both ends see the connection close
//!                   '── cut_after(bytes): the same, in the middle of what the primary sends
//!                   '── slow_down(rate): what the primary sends passes at this rate
//!                   '── asked(): what the other side has sent to the primary
//! ```
//!
//! After a cut, the other side can connect again.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

/// A listener on the loopback address that passes all bytes on to another port.
#[derive(Debug)]
pub struct Proxy {
    port: u16,
    shared: Arc<Shared>,
    listener: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    target: u16,
    /// The two sockets of each connection.
    ends: Mutex<Vec<TcpStream>>,
    /// The planned cuts. Each number is how many bytes from the target pass after the cut before.
    cuts: Mutex<VecDeque<u32>>,
    passed: AtomicU64,
    /// How many bytes from the target pass in a second at most; 0 means no limit.
    rate: AtomicU64,
    /// The bytes that each client has sent.
    asked: Mutex<Vec<Vec<u8>>>,
    over: AtomicBool,
}

impl Proxy {
    /// Starts a proxy for a port.
    #[track_caller]
    pub fn to(target: u16) -> Proxy {
        Proxy::at(0, target)
    }

    /// Starts a proxy for the port `target` that listens on `port`.
    #[track_caller]
    pub fn at(port: u16, target: u16) -> Proxy {
        let listener = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
        let port = listener.local_addr().expect("it is bound").port();
        let shared = Arc::new(Shared {
            target,
            ends: Mutex::default(),
            cuts: Mutex::default(),
            passed: AtomicU64::new(0),
            rate: AtomicU64::new(0),
            asked: Mutex::default(),
            over: AtomicBool::new(false),
        });
        let for_thread = Arc::clone(&shared);
        let listener = std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if for_thread.over.load(Ordering::SeqCst) {
                    return;
                }
                for_thread.wire(client);
            }
        });
        Proxy { port, shared, listener: Some(listener) }
    }

    /// Returns the port of the proxy.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Closes all connections.
    pub fn cut(&self) {
        self.shared.cut();
    }

    /// Closes all connections when this number of further bytes has come from the target.
    pub fn cut_after(&self, bytes: u32) {
        self.cut_after_each(&[bytes]);
    }

    /// Plans several cuts. Each number counts the bytes from the target after the cut before, even if the other side
    /// connects again at once.
    pub fn cut_after_each(&self, bytes: &[u32]) {
        *self.shared.cuts() = bytes.iter().copied().collect();
    }

    /// Lets at most so many bytes a second come from the target, on each connection. 0 means no limit.
    pub fn slow_down(&self, rate: u64) {
        self.shared.rate.store(rate, Ordering::SeqCst);
    }

    /// Returns how many planned cuts are still to come.
    pub fn cuts_to_come(&self) -> usize {
        self.shared.cuts().len()
    }

    /// Returns the bytes that each client has sent to the target.
    pub fn asked(&self) -> Vec<Vec<u8>> {
        self.shared.asked().clone()
    }

    /// Returns how many bytes have come from the target.
    pub fn passed(&self) -> u64 {
        self.shared.passed.load(Ordering::SeqCst)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.over.store(true, Ordering::SeqCst);
        self.cut();
        // This connection wakes the listener, which then ends.
        let _ = TcpStream::connect(("127.0.0.1", self.port));
        let _ = self.listener.take().map(JoinHandle::join);
    }
}

impl Shared {
    fn wire(self: &Arc<Shared>, client: TcpStream) {
        // If the target does not listen, the client's connection is closed.
        let Ok(server) = TcpStream::connect(("127.0.0.1", self.target)) else { return };
        let both = |stream: &TcpStream| stream.try_clone().expect("a descriptor");
        self.ends.lock().expect("nobody panics with it").extend([both(&client), both(&server)]);
        let (to_server, from_server) = (both(&client), both(&server));
        let (shared, number) = (Arc::clone(self), self.asked().len());
        self.asked().push(Vec::new());
        std::thread::spawn(move || {
            pass(to_server, server, |bytes| {
                shared.asked()[number].extend(bytes);
                true
            })
        });
        let shared = Arc::clone(self);
        std::thread::spawn(move || pass(from_server, client, |bytes| shared.count(bytes.len())));
    }

    /// Counts bytes from the target, and takes the time that they need. Returns whether they may pass, or a planned cut is due.
    fn count(&self, bytes: usize) -> bool {
        if let Some(us) = (bytes as u64 * 1_000_000).checked_div(self.rate.load(Ordering::SeqCst)) {
            std::thread::sleep(Duration::from_micros(us));
        }
        let may_pass = {
            let mut cuts = self.cuts();
            match cuts.front_mut().map(|left| (left.checked_sub(bytes as u32), left)) {
                Some((Some(rest), left)) => {
                    *left = rest;
                    true
                }
                Some((None, _)) => cuts.pop_front().is_none(),
                None => true,
            }
        };
        self.passed.fetch_add(bytes as u64, Ordering::SeqCst);
        if !may_pass {
            self.cut();
        }
        may_pass
    }

    fn asked(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.asked.lock().expect("nobody panics with it")
    }

    fn cuts(&self) -> MutexGuard<'_, VecDeque<u32>> {
        self.cuts.lock().expect("nobody panics with it")
    }

    fn cut(&self) {
        for end in self.ends.lock().expect("nobody panics with it").drain(..) {
            let _ = end.shutdown(Shutdown::Both);
        }
    }
}

/// Passes bytes on until one end closes the connection or `may_pass` returns false.
fn pass(mut from: TcpStream, mut to: TcpStream, may_pass: impl Fn(&[u8]) -> bool) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        if !may_pass(&buffer[..count]) || to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = from.shutdown(Shutdown::Both);
    let _ = to.shutdown(Shutdown::Both);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_comes_passes_until_it_is_cut() {
        let echo = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
        let proxy = Proxy::to(echo.local_addr().expect("it is bound").port());
        std::thread::spawn(move || {
            for mut client in echo.incoming().flatten() {
                let mut other = client.try_clone().expect("a descriptor");
                std::thread::spawn(move || std::io::copy(&mut client, &mut other));
            }
        });
        for round in 0..3 {
            let mut client = TcpStream::connect(("127.0.0.1", proxy.port())).expect("it listens");
            client.write_all(b"hello").expect("it is connected");
            let mut reply = [0; 5];
            client.read_exact(&mut reply).expect("an echo");
            assert_eq!(&reply, b"hello");
            if round == 1 {
                proxy.cut_after(3);
                client.write_all(b"more").expect("it is connected");
            } else {
                proxy.cut();
            }
            assert!(matches!(client.read(&mut reply), Ok(0) | Err(_)));
        }
        assert_eq!(proxy.passed(), 19);
        assert_eq!(proxy.asked(), [&b"hello"[..], b"hellomore", b"hello"]);
    }
}
