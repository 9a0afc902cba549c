//! Clients that close their sending side and read on, as `cat commands | nc host port` does.
//!
//! All that they have sent is executed and answered, and then the server closes. What such a client is answered is what
//! Redis answers.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use ringslot_tests::program::Program;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

/// How long the server may take to close a connection. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);

fn connect(server: &Server) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", server.port())).expect("the server listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a deadline");
    stream
}

/// What a client is answered that sends this and closes its sending side.
fn answer(server: &Server, commands: &[u8]) -> String {
    let mut client = connect(server);
    client.write_all(commands).expect("the commands are taken");
    client.shutdown(Shutdown::Write).expect("the connection is open");
    let mut replies = Vec::new();
    client.read_to_end(&mut replies).unwrap_or_else(|error| panic!("the server does not close: {error}"));
    String::from_utf8_lossy(&replies).into_owned()
}

fn clients(server: &Server) -> usize {
    let list = server.client().call(&["CLIENT", "LIST"]);
    String::from_utf8_lossy(list.bytes()).lines().count()
}

#[test]
fn a_hundred_thousand_commands_are_executed_and_answered() {
    const COMMANDS: usize = 100_000;
    let commands: Vec<u8> = (0..COMMANDS).flat_map(|i| encode(&["SET", &format!("key:{i}"), "v"])).collect();
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        // One reads only after it has written everything, and one reads all the time.
        assert!(
            answer(&server, &commands) == "+OK\r\n".repeat(COMMANDS),
            "{cores} cores: replies are missing"
        );
        assert_eq!(server.client().call(&["DBSIZE"]), Value::Integer(COMMANDS as i64));
        server.client().call(&["FLUSHALL"]).ok();
        let mut reader = connect(&server);
        let mut writer = reader.try_clone().expect("a second descriptor");
        let mut replies = Vec::new();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                writer.write_all(&commands).expect("the commands are taken");
                writer.shutdown(Shutdown::Write).expect("the connection is open");
            });
            reader.read_to_end(&mut replies).expect("replies, then the end");
        });
        assert!(replies == b"+OK\r\n".repeat(COMMANDS), "{cores} cores: replies are missing");
        assert_eq!(server.client().call(&["DBSIZE"]), Value::Integer(COMMANDS as i64));
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn the_answer_is_that_of_redis() {
    let reference = Setup::of(&Program::reference()).start();
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        for commands in [
            "",
            "PING\r\n",
            "PING\r\nGET half",
            "*1\r\n$4\r\nPING\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\nthe value never comes",
            "SET a 1\r\nQUIT\r\nSET a 2\r\n",
            "GET a\r\nBLPOP queue 0\r\nSET a 3\r\n",
            "GET a\r\nWAIT 1 0\r\n",
            "GET a\r\nWAIT 0 0\r\nGET a\r\nWAIT 0 0\r\nPING\r\nWAIT 1 0\r\nPING\r\n",
            "GET a\r\nCONFIG SET maxclients 5000\r\nCONFIG GET maxclients\r\n",
            "RPUSH queue b c\r\nBLPOP queue 0\r\nLRANGE queue 0 -1\r\nDEL queue\r\n",
        ] {
            let ours = answer(&server, commands.as_bytes());
            assert_eq!(ours, answer(&reference, commands.as_bytes()), "{commands:?}, {cores} cores");
        }
        assert!(
            wait::until(PATIENCE, || (clients(&server) == 1).then_some(())).is_some(),
            "a client is left"
        );
    }
}

#[test]
fn commands_behind_a_wait_that_has_not_ended_do_not_run() {
    let server = Setup::subject(1).start();
    let mut client = server.client();
    for (wait, behind) in [("WAIT 1 0", 0), ("WAITAOF 0 1 0", 0), ("WAIT 0 0", 1)] {
        answer(&server, format!("SET before 1\r\n{wait}\r\nSET behind 1\r\n").as_bytes());
        // The control plane answers in order. The second round is for commands that the core runs in a later turn.
        for _ in 0..2 {
            client.call(&["WAIT", "0", "0"]);
        }
        let deleted = ["before", "behind"].map(|key| client.call(&["DEL", key]).integer());
        assert_eq!(deleted, [1, behind], "{wait}");
    }
}

#[test]
fn a_client_that_reads_nothing_is_closed_and_all_its_commands_have_run() {
    let server = Setup::subject(2).start();
    let value = "x".repeat(100_000);
    server.client().call(&["SET", "page", &value]).ok();
    let mut commands = encode(&["GET", "page"]).repeat(500);
    commands.extend(encode(&["SET", "last", "run"]));
    let named = |name: &str| {
        let mut client = connect(&server);
        client.write_all(&encode(&["CLIENT", "SETNAME", name])).expect("the command is taken");
        client.read_exact(&mut [0; b"+OK\r\n".len()]).expect("a reply");
        client
    };
    // Returns the first CLIENT LIST that does not have this client.
    let await_end = |name: &str| {
        wait::until_ok("the client is closed", PATIENCE, || {
            match server.client().call(&["CLIENT", "LIST"]).text() {
                list if list.contains(&format!("name={name} ")) => Err(list),
                list => Ok(list),
            }
        })
    };
    let (mut client, mut gone) = (named("deaf"), named("gone"));
    client.write_all(&commands).expect("the commands are taken");
    client.shutdown(Shutdown::Write).expect("the connection is open");
    // The server does not wait for a client that is gone altogether. So the later of the two is closed first.
    gone.write_all(&encode(&["GET", "page"]).repeat(500)).expect("the commands are taken");
    drop(gone);
    assert!(await_end("gone").contains("name=deaf "), "the server has waited for a client that is gone");
    await_end("deaf");
    let has_run = || (server.client().call(&["EXISTS", "last"]) == Value::Integer(1)).then_some(());
    assert!(wait::until(PATIENCE, has_run).is_some(), "the last command has not run");
    let mut rest = Vec::new();
    let end = client.read_to_end(&mut rest);
    assert!(end.is_ok() || end.is_err_and(|error| error.kind() == ErrorKind::ConnectionReset));
}

/// A pool of connections looks whether a socket is closed before it uses it again.
#[test]
fn the_end_of_the_connection_comes_with_the_last_reply() {
    let server = Setup::subject(2).start();
    let endings =
        [("QUIT\r\n", "+OK\r\n"), ("*1\r\n:\r\n", "-ERR Protocol error: expected '$', got ':'\r\n")];
    for (command, expected) in endings.repeat(100) {
        let mut client = connect(&server);
        client.write_all(command.as_bytes()).expect("the command is taken");
        let mut reply = vec![0; expected.len()];
        client.read_exact(&mut reply).expect("a reply");
        assert_eq!(String::from_utf8_lossy(&reply), expected);
        client.set_nonblocking(true).expect("the socket is there");
        assert_eq!(client.read(&mut [0]).map_err(|error| error.kind()), Ok(0), "{command:?}");
    }
}

#[test]
fn clients_that_give_up_during_a_pause_do_not_keep_out_the_one_who_ends_it() {
    let commands = [
        "SET a 1\r\n",
        "SET a 1\r\nSET b 1\r\nGET c\r\nSET d 1\r\n",
        "MSET a 1 b 1 c 1 d 1\r\n",
        "WATCH a b\r\nMULTI\r\nSET a 1\r\nSET b 1\r\nEXEC\r\n",
        "EVAL \"redis.call('SET', 'a', 1)\" 0\r\n",
        "BLPOP a b 0\r\n",
        "FLUSHALL\r\n",
    ];
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        for commands in commands {
            server.client().call(&["CLIENT", "PAUSE", "600000", "WRITE"]).ok();
            for _ in 0..200 * cores {
                connect(&server).write_all(commands.as_bytes()).expect("the commands are taken");
            }
            server.client().with_deadline(PATIENCE).call(&["CLIENT", "UNPAUSE"]).ok();
            wait::until_ok("the closed clients are gone", PATIENCE, || match clients(&server) {
                1 => Ok(()),
                more => Err(format!("{more} clients after {commands}")),
            });
            server.client().call(&["FLUSHALL"]).ok();
        }
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn paused_commands_of_a_client_that_closes_do_not_run() {
    for setup in [Setup::of(&Program::reference()), Setup::subject(1), Setup::subject(2)] {
        let server = setup.start();
        let mut operator = server.client();
        operator.call(&["RPUSH", "queue", "job"]);
        operator.call(&["CLIENT", "PAUSE", "600000", "WRITE"]).ok();
        for command in ["BLPOP queue 1", "DEL queue", "FLUSHALL"] {
            assert_eq!(answer(&server, format!("LLEN queue\r\n{command}\r\n").as_bytes()), ":1\r\n");
        }
        operator.call(&["CLIENT", "UNPAUSE"]).ok();
        assert_eq!(operator.call(&["LPOP", "queue"]).text(), "job");
    }
}
