use crate::Output::*;
use crate::frames::{self, Kind};
use crate::*;
use std::net::SocketAddr;

const CLIENT: Conn = 1;
const LINK: Conn = 2;
const SECOND: u64 = 1_000_000;
const PATIENCE: u64 = 30 * SECOND;

fn at(port: u16) -> Route {
    Route::At("host".into(), port)
}

/// Returns a link with its local address.
fn link(conn: Conn) -> (Conn, SocketAddr) {
    (conn, ([10, 0, 0, 1], 40_000 + conn as u16).into())
}

fn command(words: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    resp::write_command(&mut bytes, words.split(' ').collect::<Vec<_>>());
    bytes
}

/// Adds so many new clients, and returns the local address of each attempt to connect that begins.
fn dials_for(relays: &mut Relays, clients: u64) -> Vec<Option<SocketAddr>> {
    (100..100 + clients)
        .for_each(|conn| relays.handle_client(conn, Account { is_new: true, ..Account::default() }, 0));
    relays.flush(0);
    let source = |output| if let Dial(.., source) = output { Some(source) } else { None };
    std::iter::from_fn(|| relays.poll_output()).filter_map(source).collect()
}

fn frame(kind: Kind, bytes: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    frames::write(&mut frame, kind, bytes);
    frame
}

/// Returns the outputs of a turn. Sends end at once, and attempts to connect are left out.
fn turn(relays: &mut Relays, now_us: u64) -> Vec<Output> {
    let mut all = Vec::new();
    loop {
        relays.flush(now_us);
        let outputs: Vec<Output> = std::iter::from_fn(|| relays.poll_output()).collect();
        if outputs.is_empty() {
            return all;
        }
        for output in outputs {
            match output {
                Send(conn, bytes, _) => {
                    relays.handle_sent(conn, Vec::new(), now_us);
                    all.push(Send(conn, bytes, false));
                }
                Dial(..) => {}
                other => all.push(other),
            }
        }
    }
}

fn sent(conn: Conn, bytes: &[u8]) -> Output {
    Send(conn, bytes.to_vec(), false)
}

/// Returns relays with a new client, which has sent something, and whose link has been asked to take it.
fn greeting() -> Relays {
    let mut relays = Relays::default();
    relays.set_node(b"n");
    relays.set_route(at(1), PATIENCE, 0);
    let account = Account { state: b"s".into(), input: b"a".into(), is_new: true, ..Account::default() };
    relays.handle_client(CLIENT, account, 0);
    assert_eq!(turn(&mut relays, 0), []);
    relays.handle_dialed(1, Ok(link(LINK)), 0);
    assert_eq!(turn(&mut relays, 0), [sent(LINK, &command("RELAY 2 s n NEW"))]);
    relays
}

fn linked() -> Relays {
    let mut relays = greeting();
    relays.handle_received(LINK, &frame(Kind::Replies, b"+OK\r\n"), 0);
    assert_eq!(turn(&mut relays, 0), [sent(LINK, b"a")]);
    relays
}

#[test]
fn the_frames_of_version_1_are_read_in_pieces_of_any_size() {
    let bytes =
        b"R\x07\0\0\0\0\0\0\0+OK\r\n12R\x01\0\0\0\0\0\0\x003L\x02\0\0\0\0\0\0\0stI\x01\0\0\0\0\0\0\0a";
    for size in 1..=bytes.len() {
        let mut relays = greeting();
        bytes.chunks(size).for_each(|piece| relays.handle_received(LINK, piece, 0));
        assert_eq!(turn(&mut relays, 0), [EndSending(LINK), sent(CLIENT, b"123")], "{size}");
        relays.set_route(Route::Here, PATIENCE, 0);
        b"E\0\0\0\0\0\0\0\0".chunks(size).for_each(|piece| relays.handle_received(LINK, piece, 0));
        let account =
            Account { state: b"st".into(), input: b"aa".into(), listens: true, ..Account::default() };
        assert_eq!(turn(&mut relays, 0), [Close(LINK), Serve(CLIENT, Box::new(account))]);
        assert!(relays.is_idle());
    }
}

#[test]
fn a_link_that_ends_without_a_whole_account_ends_its_client_after_the_replies() {
    let account = [frame(Kind::Replies, b"x"), frame(Kind::State, b"s"), frame(Kind::Input, b"a")].concat();
    for length in 10..=account.len() {
        let mut relays = linked();
        relays.handle_received(LINK, &account[..length], 0);
        relays.handle_half_closed(LINK, 0);
        assert_eq!(turn(&mut relays, 0), [Close(LINK), sent(CLIENT, b"x"), Close(CLIENT)]);
    }
}

#[test]
fn bytes_that_are_no_frames_or_in_the_wrong_order_end_the_client() {
    let end = frame(Kind::End, b"");
    for bytes in [
        b"X12345678".to_vec(),
        frame(Kind::Input, b"a"),
        [frame(Kind::State, b"s"), end.clone()].concat(),
        end,
    ] {
        let mut relays = linked();
        relays.handle_received(LINK, &bytes, 0);
        assert_eq!(turn(&mut relays, 0), [Close(LINK), Close(CLIENT)]);
    }
}

#[test]
fn a_refused_link_gets_no_byte_of_its_client() {
    for (error, told) in [
        (
            "-NOPERM User node has no permissions\r\n",
            "-ERR this node cannot relay to the primary. Its log tells why\r\n",
        ),
        ("-ERR max number of clients reached\r\n", "-ERR max number of clients reached\r\n"),
    ] {
        let mut relays = greeting();
        relays.handle_received(LINK, error.as_bytes(), 0);
        let outputs = turn(&mut relays, 0);
        assert!(matches!(outputs[0], Warn(_)));
        assert_eq!(outputs[1..], [Close(LINK), sent(CLIENT, told.as_bytes()), Close(CLIENT)]);
    }
}

#[test]
fn a_client_waits_for_a_primary_until_its_time_is_over() {
    let mut relays = greeting();
    relays.handle_received(LINK, b"-TRYAGAIN not now\r\n", SECOND);
    assert_eq!(turn(&mut relays, SECOND), [Close(LINK)]);
    assert_eq!(turn(&mut relays, PATIENCE - SECOND), []);
    assert!(relays.deadline_us(PATIENCE - SECOND).is_some());
    assert_eq!(turn(&mut relays, PATIENCE), [Close(CLIENT)]);
}

#[test]
fn a_silent_link_is_given_up_when_its_primary_is_lost_or_replaced() {
    for route in [at(2), Route::Nowhere] {
        let mut relays = linked();
        relays.set_route(Route::Nowhere, PATIENCE, 0);
        assert_eq!(turn(&mut relays, SECOND), []);
        relays.set_route(at(1), PATIENCE, SECOND);
        assert_eq!(turn(&mut relays, 200 * SECOND), []);
        relays.set_route(route, PATIENCE, 200 * SECOND);
        assert_eq!(turn(&mut relays, 201 * SECOND), []);
        assert_eq!(turn(&mut relays, 204 * SECOND), [Close(LINK), Close(CLIENT)]);
    }
}

#[test]
fn a_greeting_goes_on_while_no_other_primary_is_known() {
    let mut relays = greeting();
    relays.set_route(Route::Nowhere, PATIENCE, 0);
    relays.set_route(at(1), PATIENCE, 0);
    assert_eq!(turn(&mut relays, 0), []);
    relays.set_route(at(2), PATIENCE, 0);
    assert_eq!(turn(&mut relays, 0), [Close(LINK)]);
}

#[test]
fn each_direction_stops_receiving_by_itself() {
    let mut relays = linked();
    let outputs = |relays: &mut Relays, conn: Conn, bytes: &[u8]| {
        relays.handle_received(conn, bytes, 0);
        relays.flush(0);
        std::iter::from_fn(|| relays.poll_output())
            .filter(|output| !matches!(output, Send(..)))
            .collect::<Vec<_>>()
    };
    let (input, replies) = (vec![0; KEPT], frame(Kind::Replies, &vec![0; KEPT]));
    assert_eq!(outputs(&mut relays, LINK, &replies), []);
    assert_eq!(outputs(&mut relays, LINK, &replies), [Pause(LINK, true)]);
    assert_eq!(outputs(&mut relays, CLIENT, &input), []);
    assert_eq!(outputs(&mut relays, CLIENT, &input), [Pause(CLIENT, true)]);
    relays.handle_sent(LINK, Vec::new(), 0);
    assert_eq!(outputs(&mut relays, CLIENT, b""), [Pause(CLIENT, false)]);
}

#[test]
fn the_end_of_a_client_and_a_stop_are_passed_on_behind_the_input() {
    for stops in [false, true] {
        let mut relays = linked();
        relays.handle_received(CLIENT, b"b", 0);
        match stops {
            true => relays.stop(0),
            false => relays.handle_closed(CLIENT, 0),
        }
        relays.handle_received(CLIENT, b"c", 0);
        assert_eq!(turn(&mut relays, 0), [sent(LINK, b"b"), EndSending(LINK)]);
        relays.handle_half_closed(LINK, 0);
        assert_eq!(turn(&mut relays, 0), [Close(LINK), Close(CLIENT)]);
    }
}

#[test]
fn the_commands_of_a_client_that_has_closed_reach_no_later_primary() {
    for (route, now_us) in [(at(2), 0), (at(1), 3 * SECOND)] {
        let mut relays = greeting();
        relays.handle_half_closed(CLIENT, 0);
        relays.set_route(route, PATIENCE, now_us);
        assert_eq!(turn(&mut relays, now_us), [Close(LINK), Close(CLIENT)]);
    }
    let mut relays = linked();
    relays.handle_received(LINK, &[frame(Kind::State, b"s"), frame(Kind::Input, b"a")].concat(), 0);
    assert_eq!(turn(&mut relays, 0), [EndSending(LINK)]);
    relays.handle_half_closed(CLIENT, 0);
    relays.handle_received(LINK, &frame(Kind::End, b""), 0);
    assert_eq!(turn(&mut relays, 0), [Close(LINK), Close(CLIENT)]);
}

#[test]
fn a_former_primary_gives_back_all_that_still_comes() {
    let mut relays = Relays::default();
    relays.handle_return(LINK, Account { state: b"s".into(), input: b"a".into(), ..Account::default() }, 0);
    assert_eq!(
        turn(&mut relays, 0),
        [sent(LINK, &[frame(Kind::State, b"s"), frame(Kind::Input, b"a")].concat())]
    );
    relays.handle_received(LINK, b"b", 0);
    relays.handle_half_closed(LINK, 0);
    let last = [frame(Kind::Input, b"b"), frame(Kind::End, b"")].concat();
    assert_eq!(turn(&mut relays, 0), [sent(LINK, &last), Close(LINK)]);
}

#[test]
fn greetings_of_both_versions_are_read_and_those_of_version_2_are_written() {
    let named = |purpose| Some(Greeting { node: Some(b"n"), purpose });
    for (words, greeting) in [
        ("RELAY 1 s", Some(Greeting { node: None, purpose: Purpose::New(b"s") })),
        ("RELAY 2 s n NEW", named(Purpose::New(b"s"))),
        ("RELAY 2 s n CARRIED", named(Purpose::Carried(b"s"))),
        ("RELAY 2 7 n GONE", named(Purpose::Gone(7))),
        ("RELAY 2 -1 n GONE", None),
        ("RELAY 2 s n", None),
        ("RELAY 1 s n NEW", None),
        ("RELAY 3 s n NEW", None),
    ] {
        let bytes = command(words);
        let length = resp::for_each_command(&bytes, |args, _| assert_eq!(Greeting::parse(args), greeting));
        assert_eq!(length, Ok(bytes.len()));
        if let Some(Greeting { node: Some(node), purpose }) = greeting {
            assert_eq!(purpose.greeting(node), bytes, "{words}");
        }
    }
}

#[test]
fn the_port_of_a_link_that_the_relay_has_ended_is_used_once_more() {
    for client_ends in [true, false] {
        let mut relays = linked();
        if client_ends {
            relays.handle_half_closed(CLIENT, 0);
            assert_eq!(turn(&mut relays, 0), [EndSending(LINK)]);
        }
        relays.handle_half_closed(LINK, 0);
        assert_eq!(dials_for(&mut relays, 2), [client_ends.then_some(link(LINK).1), None]);
    }
}

#[test]
fn a_full_primary_gets_one_attempt_at_a_time() {
    let mut relays = greeting();
    relays.handle_received(LINK, b"-ERR max number of clients reached\r\n", 0);
    relays.handle_dialed(1, Ok(link(3)), 0);
    assert_eq!(dials_for(&mut relays, 20), [None]);
}

#[test]
fn the_successor_is_told_once_of_a_subscriber_that_has_gone() {
    let mut relays = linked();
    relays.handle_received(LINK, &frame(Kind::Listener, b"s"), 0);
    relays.handle_closed(CLIENT, 0);
    assert_eq!(turn(&mut relays, 0), [EndSending(LINK)]);
    relays.handle_received(LINK, &frame(Kind::End, b""), 0);
    relays.set_route(at(2), PATIENCE, 0);
    assert_eq!(turn(&mut relays, 0), [Close(LINK), Close(CLIENT)]);
    for (conn, answer, now_us) in [(3, "-TRYAGAIN not now\r\n", 0), (4, "+OK\r\n", SECOND)] {
        assert_eq!(turn(&mut relays, now_us), []);
        relays.handle_dialed(2, Ok(link(conn)), now_us);
        assert_eq!(turn(&mut relays, now_us), [sent(conn, &command("RELAY 2 1 n GONE"))]);
        relays.handle_received(conn, answer.as_bytes(), now_us);
        assert_eq!(turn(&mut relays, now_us), [Close(conn)]);
    }
    assert!(relays.is_idle());
    relays.handle_absent(SECOND);
    relays.set_route(Route::Here, PATIENCE, SECOND);
    assert_eq!(turn(&mut relays, SECOND), [Absent(1)]);
}
