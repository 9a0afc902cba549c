//! The data loop over real sockets: every way of setting it up serves the same bytes.

use crate::support::{Event, Options, Server, all_ways, backends, pattern};
use runtime::data::*;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::{Duration, Instant};

fn echo(stream: &mut TcpStream, bytes: &[u8]) {
    stream.write_all(bytes).unwrap();
    let mut back = vec![0; bytes.len()];
    stream.read_exact(&mut back).unwrap();
    assert!(back == bytes, "the echo differs");
}

#[test]
fn many_connections_echo_pipelines_in_order() {
    for options in all_ways() {
        let server = Server::start(options);
        let mut streams: Vec<_> = (0..100).map(|_| server.connect()).collect();
        streams.iter_mut().for_each(|stream| stream.write_all(b"e").unwrap());
        for round in 0..10 {
            // All write before any reads, so that one turn serves many.
            for (i, stream) in streams.iter_mut().enumerate() {
                (0..16).for_each(|n| stream.write_all(format!("{round}-{i}-{n};").as_bytes()).unwrap());
            }
            for (i, stream) in streams.iter_mut().enumerate() {
                let expected: String = (0..16).map(|n| format!("{round}-{i}-{n};")).collect();
                let mut back = vec![0; expected.len()];
                stream.read_exact(&mut back).unwrap();
                assert_eq!(String::from_utf8(back).unwrap(), expected, "{options:?}");
            }
        }
    }
}

#[test]
fn twenty_megabytes_come_back_to_a_slow_reader() {
    let bytes = pattern(20 << 20);
    for options in all_ways() {
        let bytes = &bytes[..];
        let server = Server::start(options);
        let mut stream = server.connect();
        let mut writer = stream.try_clone().unwrap();
        thread::scope(|scope| {
            let written = scope.spawn(move || {
                writer.write_all(b"e").unwrap();
                // It fills all buffers on the way, and is held there: back-pressure.
                writer.write_all(bytes).unwrap();
            });
            // Reading starts only when the other side is stuck: all sockets full, a send cut short, and more
            // waiting than it will hold.
            server.wait_for(|event| *event == Event::Paused);
            let mut back = Vec::new();
            let mut piece = vec![0; 7000];
            while back.len() < bytes.len() {
                let count = stream.read(&mut piece).unwrap();
                assert!(count > 0);
                back.extend_from_slice(&piece[..count]);
            }
            assert!(back == bytes, "{options:?}");
            written.join().unwrap();
        });
    }
}

#[test]
fn a_value_is_received_straight_into_its_place() {
    for options in all_ways() {
        let server = Server::start(options);
        let mut stream = server.connect();
        stream.write_all(b"d").unwrap();
        let large = if options.sizes.receive_buffer_bytes < 1024 { 1 << 20 } else { 64 << 20 };
        for length in [1, 3, 511, 512, 513, 70_000, large, 5] {
            let bytes = pattern(length);
            let sum: u64 = bytes.iter().map(|byte| u64::from(*byte)).sum();
            stream.write_all(&(length as u64).to_be_bytes()).unwrap();
            stream.write_all(&bytes).unwrap();
            let mut back = [0; 8];
            stream.read_exact(&mut back).unwrap();
            assert_eq!(u64::from_be_bytes(back), sum, "{length} bytes, {options:?}");
        }
    }
}

/// After the first huge value, the header of each next one comes in a short receive, until many short values have come.
#[test]
fn huge_and_short_values_come_in_any_order() {
    for options in all_ways() {
        let server = Server::start(options);
        let mut stream = server.connect();
        stream.write_all(b"d").unwrap();
        let huge = [70_000, 70_001, 4087, 70_002, 4088, 70_003, 4089, 70_004];
        for length in huge.into_iter().chain(0..20).chain(huge) {
            let bytes = pattern(length);
            stream.write_all(&[&(length as u64).to_be_bytes()[..], &bytes].concat()).unwrap();
            let mut back = [0; 8];
            stream.read_exact(&mut back).unwrap();
            let sum: u64 = bytes.iter().map(|byte| u64::from(*byte)).sum();
            assert_eq!(u64::from_be_bytes(back), sum, "{length} bytes, {options:?}");
        }
        drop(stream);
        server.wait_for(|event| *event == Event::Empty);
    }
}

#[test]
fn a_direct_receive_ends_with_its_connection() {
    for backend in backends() {
        let server = Server::start(Options::of(backend));
        let mut stream = server.connect();
        stream.write_all(b"d").unwrap();
        stream.write_all(&(100u64 << 20).to_be_bytes()).unwrap();
        stream.write_all(&pattern(3 << 20)).unwrap();
        drop(stream);
        server.wait_for(|event| matches!(event, Event::Closed(_, _)));
        server.wait_for(|event| *event == Event::Empty);
    }
}

#[test]
fn the_application_can_end_a_connection() {
    for options in all_ways() {
        let server = Server::start(options);
        let mut stream = server.connect();
        stream.write_all(b"q").unwrap();
        stream.write_all(b"more").unwrap();
        let mut back = Vec::new();
        // Unread bytes make the kernel reset the connection, so an error is as good an end.
        let _ = stream.read_to_end(&mut back);
        assert!(back.is_empty() || back[0] == b'!');
        // Ended at once, in the middle of a stream towards it.
        let mut stream = server.connect();
        stream.write_all(b"x").unwrap();
        while stream.write_all(&[0; 65536]).is_ok() {}
        server.wait_for(|event| *event == Event::Empty);
    }
}

#[test]
fn the_stream_to_a_client_ends_while_its_connection_stays() {
    for backend in backends() {
        let server = Server::start(Options::of(backend));
        for mode in [b"l", b"s"] {
            let (mut stream, mut back) = (server.connect(), Vec::new());
            stream.write_all(mode).unwrap();
            stream.read_to_end(&mut back).unwrap();
            assert_eq!(back, b"!", "{backend:?}");
            drop(stream);
            server.wait_for(|event| matches!(event, Event::Closed(_, CloseReason::PeerClosed)));
        }
    }
}

/// There are more clients than a turn takes events, and together they send much more than a turn reads.
#[test]
fn what_a_turn_leaves_unread_is_served_by_later_turns() {
    runtime::thread::raise_nofile(4096).unwrap();
    for backend in backends() {
        let sizes = RingSizes { receive_buffers: 16, ..RingSizes::default() };
        let server = Server::start(Options { sizes, ..Options::of(backend) });
        let mut loud: Vec<_> = (0..600).map(|_| server.connect()).collect();
        let bytes = pattern(30_000);
        for stream in &mut loud {
            stream.write_all(&[b"e", &bytes[..]].concat()).unwrap();
        }
        let mut quiet = server.connect();
        quiet.write_all(b"e").unwrap();
        echo(&mut quiet, b"and me?");
        let mut back = vec![0; bytes.len()];
        for stream in loud.iter_mut().rev() {
            stream.read_exact(&mut back).unwrap();
            assert!(back == bytes, "{backend:?}");
        }
    }
}

#[test]
fn a_socket_is_handed_over_with_every_byte() {
    for options in all_ways() {
        let server = Server::start(options);
        let bytes = pattern(2_000_000);
        let mut stream = server.connect();
        let mut sender = stream.try_clone().unwrap();
        let send = bytes.clone();
        let writer = std::thread::spawn(move || {
            sender.write_all(b"h").unwrap();
            send.chunks(1000).for_each(|piece| sender.write_all(piece).unwrap());
        });
        let (mut socket, mut received) = server.given.recv_timeout(Duration::from_secs(20)).unwrap();
        // Its place in the table is free again, and it is no concern of the core's.
        server.wait_for(|event| *event == Event::Empty);
        let mut rest = vec![0; bytes.len() - received.len()];
        socket.read_exact(&mut rest).unwrap();
        writer.join().unwrap();
        received.extend(rest);
        assert!(received == bytes);
        socket.write_all(b"yours").unwrap();
        let mut back = [0; 5];
        stream.read_exact(&mut back).unwrap();
        assert_eq!(&back, b"yours");
        drop(socket);
        assert_eq!(stream.read(&mut back).unwrap(), 0);
    }
}

#[test]
fn an_adopted_socket_goes_on_where_it_was() {
    let path = std::env::temp_dir().join(format!("ringslot-test-adopted-{}.sock", std::process::id()));
    let bytes = pattern(500_000);
    for options in all_ways() {
        let server = Server::start_with(options, vec![Listener::unix(&path, None, 16).unwrap()]);
        adopted(server.connect(), |stream| stream.try_clone().unwrap(), &bytes);
        adopted(UnixStream::connect(&path).unwrap(), |stream| stream.try_clone().unwrap(), &bytes);
        server.wait_for(|event| *event == Event::Empty);
    }
    std::fs::remove_file(&path).unwrap();
}

/// Writes all the time while the socket is taken out of the ring and put back, and gets everything back in order.
fn adopted<S: Read + Write + Send>(mut stream: S, again: impl Fn(&S) -> S, bytes: &[u8]) {
    let mut writer = again(&stream);
    thread::scope(|scope| {
        scope.spawn(move || {
            writer.write_all(b"a").unwrap();
            bytes.chunks(1000).for_each(|piece| writer.write_all(piece).unwrap());
        });
        let mut back = vec![0; bytes.len()];
        stream.read_exact(&mut back).unwrap();
        assert!(back == bytes);
    });
}

#[test]
fn replies_do_not_wait_for_work_that_ends_when_more_comes() {
    for options in all_ways() {
        let server = Server::start(options);
        let mut stream = server.connect();
        stream.write_all(b"w").unwrap();
        (0..100).for_each(|_| echo(&mut stream, b"are you there?"));
        let mut other = server.connect();
        other.write_all(b"e").unwrap();
        echo(&mut other, b"and for me?");
    }
}

#[test]
fn a_sleep_for_many_events_ends_although_only_one_comes() {
    for backend in backends() {
        let server = Server::start(Options::of(backend));
        let mut stream = server.connect();
        stream.write_all(b"g").unwrap();
        (0..100).for_each(|_| echo(&mut stream, b"are you there?"));
    }
}

#[test]
fn a_slot_is_used_again_under_another_name() {
    for backend in backends() {
        let server = Server::start(Options::of(backend));
        let mut seen = Vec::new();
        for _ in 0..20 {
            let mut stream = server.connect();
            stream.write_all(b"e").unwrap();
            echo(&mut stream, b"hello");
            let Event::Accepted(conn, peer) = server.wait_for(|e| matches!(e, Event::Accepted(..))) else {
                unreachable!()
            };
            assert_eq!(peer.remote, Some(stream.local_addr().unwrap()));
            assert_eq!(peer.local, Some(server.addr));
            assert_eq!((peer.unix, peer.listener), (false, 0));
            assert_eq!(conn.slot(), 0);
            assert_eq!(ConnId::from_u64(conn.to_u64()), conn);
            assert!(!seen.contains(&conn));
            seen.push(conn);
            drop(stream);
            server.wait_for(|event| *event == Event::Closed(conn, CloseReason::PeerClosed));
            server.wait_for(|event| *event == Event::Empty);
        }
    }
}

#[test]
fn clients_beyond_the_table_wait_for_a_place() {
    for backend in backends() {
        let server = Server::start(Options { max_connections: 4, ..Options::of(backend) });
        let mut streams: Vec<_> = (0..12).map(|_| server.connect()).collect();
        streams.iter_mut().for_each(|stream| stream.write_all(b"e").unwrap());
        for mut stream in streams {
            echo(&mut stream, b"my turn");
        }
    }
}

#[test]
fn while_accepting_is_paused_clients_wait_in_the_backlog() {
    for backend in backends() {
        let server = Server::start(Options::of(backend));
        let mut gate = server.connect();
        for _ in 0..3 {
            gate.write_all(b"p").unwrap();
            server.wait_for(|event| *event == Event::Paused);
            // The cancellation leaves with the turn's enter, after the event.
            std::thread::sleep(Duration::from_millis(50));
            let mut late = server.connect();
            late.write_all(b"e").unwrap();
            late.write_all(b"hello").unwrap();
            late.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
            let mut back = [0; 5];
            assert!(late.read(&mut back).is_err(), "an answer although nothing is accepted");
            gate.write_all(b"go on").unwrap();
            late.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
            late.read_exact(&mut back).unwrap();
            assert_eq!(&back, b"hello");
            gate = server.connect();
        }
    }
}

#[test]
fn a_unix_socket_is_served_with_its_permissions() {
    for backend in backends() {
        use std::os::unix::fs::PermissionsExt;
        let path = std::env::temp_dir().join(format!("ringslot-test-{}.sock", std::process::id()));
        // What an earlier run left behind is replaced.
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        let listener = Listener::unix(&path, Some(0o700), 16).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700);
        let server = Server::start_with(Options::of(backend), vec![listener]);
        let mut stream = UnixStream::connect(&path).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        stream.write_all(b"ehello").unwrap();
        let mut back = [0; 5];
        stream.read_exact(&mut back).unwrap();
        assert_eq!(&back, b"hello");
        let Event::Accepted(_, peer) = server.wait_for(|e| matches!(e, Event::Accepted(..))) else {
            unreachable!()
        };
        assert_eq!(peer, Peer { remote: None, local: None, unix: true, listener: 1 });
        std::fs::remove_file(&path).unwrap();
    }
}

/// Asks how much has moved on the first connection until that is wanted.
fn moved(server: &Server, asking: &mut TcpStream, wanted: impl Fn(u64) -> bool) -> u64 {
    let until = Instant::now() + Duration::from_secs(20);
    loop {
        asking.write_all(b"?").unwrap();
        let Event::Moved(moved) = server.wait_for(|e| matches!(e, Event::Moved(_))) else { unreachable!() };
        if wanted(moved) {
            return moved;
        }
        assert!(Instant::now() < until, "{moved} bytes have moved");
        thread::sleep(Duration::from_millis(1));
    }
}

/// A client that is slow but alive is told from one that is stuck.
fn check_moved(server: &Server, mut stream: impl Read + Write) {
    server.wait_for(|e| matches!(e, Event::Accepted(..)));
    let mut asking = server.connect();
    asking.write_all(b"m").unwrap();
    // 1. A little of a large value at a time.
    stream.write_all(b"d").unwrap();
    stream.write_all(&(100_000u64).to_be_bytes()).unwrap();
    let start = moved(server, &mut asking, |moved| moved >= 9);
    for piece in 1..=5 {
        stream.write_all(&[1; 1000]).unwrap();
        moved(server, &mut asking, |moved| moved == start + piece * 1000);
    }
    stream.write_all(&[1; 95_000]).unwrap();
    let mut sum = [0; 8];
    stream.read_exact(&mut sum).unwrap();
    assert_eq!(u64::from_be_bytes(sum), 100_000);
    moved(server, &mut asking, |moved| moved == start + 100_008);
}

#[test]
fn bytes_that_move_are_seen_before_an_operation_ends() {
    for backend in backends() {
        let server = Server::start(Options::of(backend));
        check_moved(&server, server.connect());
        let path = std::env::temp_dir().join(format!("ringslot-test-moved-{}.sock", std::process::id()));
        let server = Server::start_with(Options::of(backend), vec![Listener::unix(&path, None, 16).unwrap()]);
        let stream = UnixStream::connect(&path).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        std::fs::remove_file(&path).unwrap();
        check_moved(&server, stream);
    }
}

/// The server sends far more than sockets hold, and a client that reads a part of it moves that.
fn check_taken<S: Read + Write + Send + 'static>(server: &Server, mut stream: S, mut writer: S) {
    server.wait_for(|e| matches!(e, Event::Accepted(..)));
    let mut asking = server.connect();
    asking.write_all(b"m").unwrap();
    // The writer ends when this function drops the other half, or has read everything.
    let writing = thread::spawn(move || {
        writer.write_all(b"e").unwrap();
        writer.write_all(&pattern(20 << 20))
    });
    server.wait_for(|event| *event == Event::Paused);
    let mut piece = vec![0; 1 << 20];
    let mut before = 0;
    for _ in 0..5 {
        stream.read_exact(&mut piece).unwrap();
        before = moved(server, &mut asking, |moved| moved > before);
    }
    let mut rest = vec![0; 15 << 20];
    stream.read_exact(&mut rest).unwrap();
    writing.join().unwrap().unwrap();
    moved(server, &mut asking, |moved| moved > 40 << 20);
}

#[test]
fn bytes_that_a_slow_reader_takes_have_moved() {
    for backend in backends() {
        let server = Server::start(Options::of(backend));
        let stream = server.connect();
        check_taken(&server, stream.try_clone().unwrap(), stream);
        let path = std::env::temp_dir().join(format!("ringslot-test-taken-{}.sock", std::process::id()));
        let server = Server::start_with(Options::of(backend), vec![Listener::unix(&path, None, 16).unwrap()]);
        let stream = UnixStream::connect(&path).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        std::fs::remove_file(&path).unwrap();
        check_taken(&server, stream.try_clone().unwrap(), stream);
    }
}

#[test]
fn an_address_in_use_without_reuse_is_told_at_once() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let error = Listener::tcp(taken.local_addr().unwrap(), TcpOptions::default()).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::AddrInUse);
}
