//! Nothing stays behind: descriptors, slots, memory of idle connections. Alone in its process, since it
//! counts what the process holds.

mod support;

use runtime::Backend;
use runtime::control::{Ctx, spawn_executor};
use runtime::thread::rss_bytes;
use std::io::{Read, Write};
use std::sync::Mutex;
use support::{Event, Options, Server, backends, pattern};

/// Each test holds this while it runs.
static ALONE: Mutex<()> = Mutex::new(());

fn descriptors() -> usize {
    std::fs::read_dir("/proc/self/fd").unwrap().count()
}

#[test]
fn nothing_stays_behind() {
    let _alone = ALONE.lock();
    for backend in backends() {
        ended_connections_leave_nothing(backend);
        clients_wait_while_descriptors_are_used_up(backend);
    }
}

#[test]
fn tasks_that_are_cancelled_or_end_at_once_are_freed() {
    let _alone = ALONE.lock();
    let main = |cx: Ctx| async move {
        let before = rss_bytes().unwrap();
        for _ in 0..200_000 {
            cx.spawn_kept(async {});
            drop(cx.spawn(std::future::pending::<()>()));
            cx.spawn(std::future::pending::<()>()).cancel().await;
        }
        let grown = rss_bytes().unwrap().saturating_sub(before);
        assert!(grown < 6 << 20, "{grown} bytes");
    };
    for backend in backends() {
        assert_eq!(spawn_executor("test", backend, main).unwrap().join(), Ok(()), "{backend:?}");
    }
}

fn ended_connections_leave_nothing(backend: Backend) {
    let before_all = descriptors();
    let bytes = pattern(300_000);
    for (quiet_sends, registered_files) in [(true, true), (false, true), (true, false), (false, false)] {
        let server = Server::start(Options { quiet_sends, registered_files, ..Options::of(backend) });
        let before = descriptors();
        let (mut slots, mut accepted) = (0, 0);
        for round in 0..30 {
            for n in 0..10 {
                let mut stream = server.connect();
                // Ended in every state: idle, in the middle of an echo that nobody reads, of a direct
                // receive, by a reset, by the server.
                let mode = (round + n) % 5;
                stream.write_all([b"e", b"e", b"d", b"e", b"x"][mode]).unwrap();
                match mode {
                    1 | 3 => stream.write_all(&bytes).unwrap(),
                    2 => {
                        stream.write_all(&1_000_000u64.to_be_bytes()).unwrap();
                        stream.write_all(&bytes).unwrap();
                    }
                    _ => {}
                }
                if mode == 3 {
                    // Closed with unread bytes, a socket resets the connection.
                    let _ = stream.read(&mut [0; 10]);
                }
            }
            server.wait_for(|event| {
                if let Event::Accepted(conn, _) = event {
                    slots = slots.max(conn.slot() + 1);
                    accepted += 1;
                }
                // It may have been empty between two of them.
                *event == Event::Empty && accepted == 10 * (round + 1)
            });
        }
        assert!(slots <= 50, "slots are used again: {slots}");
        assert_eq!(descriptors(), before);
    }
    assert_eq!(descriptors(), before_all);
}

fn clients_wait_while_descriptors_are_used_up(backend: Backend) {
    let server = Server::start(Options::of(backend));
    let mut first = server.connect();
    first.write_all(b"e!").unwrap();
    first.read_exact(&mut [0]).unwrap();
    let mut files: Vec<_> = std::iter::from_fn(|| first.try_clone().ok()).collect();
    files.pop();
    let mut late = server.connect();
    late.write_all(b"e?").unwrap();
    // The core has met the listener in one of these turns, and goes on serving.
    for _ in 0..10 {
        first.write_all(b"!").unwrap();
        first.read_exact(&mut [0]).unwrap();
    }
    assert_eq!(server.events.try_iter().filter(|event| matches!(event, Event::Accepted(..))).count(), 1);
    drop(files);
    late.read_exact(&mut [0]).unwrap();
}

#[test]
#[ignore = "needs thousands of open files: make test-all"]
fn idle_connections_are_cheap() {
    let _alone = ALONE.lock();
    backends().into_iter().for_each(measure_idle_connections);
}

/// Memory of this process, not the kernel's: which holds the sockets.
fn measure_idle_connections(backend: Backend) {
    const IDLE: usize = 4000;
    let _files = ringslot_tests::process::raise_open_files(2 * IDLE as u64 + 500).unwrap();
    let server = Server::start(Options { max_connections: IDLE as u32, ..Options::of(backend) });
    let before = runtime::thread::usage().rss_bytes;
    let mut streams: Vec<_> = (0..IDLE).map(|_| server.connect()).collect();
    for stream in &mut streams {
        stream.write_all(b"e!").unwrap();
        stream.read_exact(&mut [0]).unwrap();
    }
    // Served buffers were touched too: the shared ones.
    let shared = 512 * 16 * 1024;
    let used = runtime::thread::usage().rss_bytes.saturating_sub(before + shared);
    assert!(used / (IDLE as u64) < 4096, "{} bytes an idle connection", used / IDLE as u64);
}
