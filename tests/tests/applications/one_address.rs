//! Runs frameworks that know no cluster at a plain port, while the three nodes take turns as the primary.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use ringslot_tests::cluster::Cluster;
use ringslot_tests::replicas;
use ringslot_tests::scripts::{ioredis, redis_py, run_checks};
use ringslot_tests::server::{Server, Setup};

const FAILOVERS: usize = 10;
/// How long a program works between two failovers.
const PAUSE: Duration = Duration::from_millis(150);

/// Returns a port that leads to another one, and how many connections the server has closed unasked. Libraries hide that.
fn watch(target: u16) -> (u16, Arc<AtomicUsize>) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let (port, closed) = (listener.local_addr().expect("it is bound").port(), Arc::new(AtomicUsize::new(0)));
    let count = Arc::clone(&closed);
    let serve = move |client: TcpStream| {
        let (server, count) =
            (TcpStream::connect(("127.0.0.1", target)).expect("it listens"), Arc::clone(&count));
        [&client, &server].iter().for_each(|socket| socket.set_nodelay(true).expect("it is open"));
        let (ends, may_end) = (Arc::new((client, server)), Arc::new(AtomicBool::new(false)));
        let (other_ends, asks) = (Arc::clone(&ends), Arc::clone(&may_end));
        thread::spawn(move || {
            let ((client, server), mut bytes) = (&*other_ends, vec![0; 1 << 16]);
            while let Ok(length @ 1..) = Read::read(&mut &*client, &mut bytes) {
                asks.store(bytes[..length].ends_with(b"\nquit\r\n"), SeqCst);
                let _ = Write::write_all(&mut &*server, &bytes[..length]);
            }
            asks.store(true, SeqCst);
            let _ = server.shutdown(Shutdown::Both);
        });
        thread::spawn(move || {
            let has_ended = std::io::copy(&mut &ends.1, &mut &ends.0).is_ok();
            count.fetch_add(usize::from(has_ended && !may_end.load(SeqCst)), SeqCst);
            let _ = ends.0.shutdown(Shutdown::Both);
        });
    };
    thread::spawn(move || listener.incoming().map_while(Result::ok).for_each(serve));
    (port, closed)
}

/// Runs a program again and again, until it has been connected during ten failovers.
fn through_failovers(least: u64, mut program: Command) {
    let shard = Cluster::one_address(&Setup::subject(2), 3);
    let (port, closed) = watch(shard.plain_ports[2]);
    program.args(["node", &port.to_string()]);
    let mut done = 0;
    while done < FAILOVERS {
        shard.servers[done % 3].client().call(&["FLUSHALL"]).ok();
        thread::scope(|scope| {
            let run = scope.spawn(|| run_checks(least, &mut program));
            while !run.is_finished() {
                thread::sleep(PAUSE);
                if replicas::count(&mut shard.servers[done % 3].client(), "clients", "connected_clients") > 1
                {
                    done += 1;
                    shard.hand_over(done % 3);
                }
            }
        });
    }
    println!("{done} failovers");
    let logs: String = shard.servers.iter().map(Server::log).collect();
    let reasons: Vec<&str> = logs.lines().filter(|line| line.contains("plain port")).collect();
    assert_eq!(closed.load(SeqCst), 0, "connections were closed: {reasons:#?}");
}

#[test]
#[ignore = "needs Python: make test-all"]
fn django_keeps_its_cache_and_sessions() {
    through_failovers(1_000, redis_py("django_site.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn celery_runs_chords_and_sends_events() {
    // Celery does not wait for the reply to SUBSCRIBE, which other connections can overtake at a relay.
    let mut program = redis_py("celery_chord.py");
    program.env("REPEAT_GET", "yes");
    through_failovers(90, program);
}

#[test]
#[ignore = "needs Python: make test-all"]
fn rq_runs_jobs_and_obeys_commands() {
    through_failovers(45, redis_py("rq_worker.py"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn bullmq_runs_jobs_without_a_hash_tag() {
    let mut program = ioredis("bullmq_queue.mjs");
    program.env("PREFIX", "bull");
    through_failovers(280, program);
}
