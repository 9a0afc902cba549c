//! Tests the links of the cluster bus under bursts of messages, and how a node ends a link.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{self, AGREE, agree};
use ringslot_tests::process;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

/// With full headers, these are less than a link may keep while a busy machine does not let it move.
const BURST: usize = 40_000;

/// Returns three nodes that have all their links, and that never suspect each other.
fn linked_nodes(cores: usize) -> [Server; 3] {
    let servers =
        [(); 3].map(|()| Setup::subject(cores).cluster().with("cluster-node-timeout", "600000").start());
    nodes::own_all_slots(&servers[0]);
    for server in &servers[1..] {
        server.client().call(&["CLUSTER", "MEET", "127.0.0.1", &servers[0].port().to_string()]).ok();
    }
    wait::until_ok("the nodes know each other", AGREE, || agree(&servers.each_ref()));
    servers
}

fn subscriber(server: &Server) -> Client {
    let mut client = server.client();
    client.call(&["SUBSCRIBE", "news"]);
    client
}

/// Sends a pipeline of commands that end with the numbers from 0 on.
fn publish(server: &Server, command: &[&str], messages: usize) {
    let numbers: Vec<String> = (0..messages).map(|number| number.to_string()).collect();
    let commands: Vec<_> = numbers.iter().map(|number| [command, &[number]].concat()).collect();
    assert!(server.client().pipeline(&commands).iter().all(|reply| !reply.is_error()));
}

fn assert_hears(subscriber: &mut Client, messages: usize) {
    for number in 0..messages {
        let message = subscriber.try_read().unwrap_or_else(|error| panic!("no message {number}: {error}"));
        assert_eq!(message.items()[2].text(), number.to_string());
    }
}

#[test]
fn a_burst_of_messages_reaches_the_other_nodes_whole() {
    for cores in [1, 2] {
        let servers = linked_nodes(cores);
        let mut subscribers = [subscriber(&servers[1]), subscriber(&servers[2])];
        for command in [&["PUBLISH", "news"][..], &["EVAL", "redis.call('PUBLISH', 'news', ARGV[1])", "0"]] {
            publish(&servers[0], command, BURST);
            subscribers.iter_mut().for_each(|subscriber| assert_hears(subscriber, BURST));
        }
    }
}

#[test]
fn a_frozen_node_holds_up_no_messages_and_gets_them_later() {
    let servers = linked_nodes(1);
    let (mut awake, mut frozen) = (subscriber(&servers[1]), subscriber(&servers[2]));
    process::freeze(servers[2].pid());
    publish(&servers[0], &["PUBLISH", "news"], BURST);
    assert_hears(&mut awake, BURST);
    process::thaw(servers[2].pid());
    assert_hears(&mut frozen, BURST);
}

#[test]
fn the_link_to_a_frozen_node_is_closed_when_too_much_waits() {
    let servers = linked_nodes(1);
    process::freeze(servers[2].pid());
    let (mut publisher, mut awake, text) =
        (servers[0].client(), subscriber(&servers[1]), "x".repeat(1 << 20));
    for _ in 0..200 {
        publisher.call(&["PUBLISH", "news", &text]);
        assert_eq!(awake.try_read().expect("a message").items()[2].text().len(), text.len());
    }
    servers[0].await_log("a cluster link took no messages for too long");
    process::thaw(servers[2].pid());
}

/// What the kernel has taken is hidden from the pacing of publishers, and delays pings.
#[test]
fn the_kernel_keeps_few_bytes_of_a_link() {
    let servers = linked_nodes(1);
    process::freeze(servers[2].pid());
    let (mut publisher, text) = (servers[0].client(), "x".repeat(1 << 20));
    for _ in 0..16 {
        publisher.call(&["PUBLISH", "news", &text]);
    }
    let bus_port = format!(":{:04X}", servers[2].port() + 10_000);
    // The list may skip a socket while others come and go.
    let most = wait::until_ok("the link is full", AGREE, || {
        let sockets = std::fs::read_to_string("/proc/net/tcp").expect("Linux has it");
        let queued = sockets.lines().filter_map(|line| {
            let fields: Vec<_> = line.split_whitespace().collect();
            fields[2]
                .ends_with(&bus_port)
                .then(|| u32::from_str_radix(&fields[4][..8], 16).expect("tx_queue"))
        });
        queued.max().filter(|&bytes| bytes > 10_000).ok_or_else(|| "no socket has a queue".to_owned())
    });
    process::thaw(servers[2].pid());
    assert!(most < 1 << 20, "the kernel keeps {most} bytes");
}

/// Other nodes take a FIN for a sign that the process has ended.
#[test]
fn a_node_that_lives_resets_the_link_that_it_gives_up() {
    let server = Setup::subject(1).cluster().start();
    wait::until_ok("the node resets a link with a wrong signature", AGREE, || {
        let mut link =
            TcpStream::connect(("127.0.0.1", server.port() + 10_000)).map_err(|error| error.to_string())?;
        link.write_all(b"no message of a bus").expect("the link is new");
        match link.read(&mut [0]) {
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

fn leave_ten_descriptors(server: &Server) {
    let open = process::open_files(server.pid());
    let few = Rlimit { current: Some(open as u64 + 10), ..getrlimit(Resource::Nofile) };
    prlimit(Pid::from_raw(server.pid() as i32), Resource::Nofile, few).expect("the node is ours");
}

fn silent_links(server: &Server, count: usize) -> Vec<TcpStream> {
    let connect = |_| TcpStream::connect(("127.0.0.1", server.port() + 10_000)).expect("the bus listens");
    (0..count).map(connect).collect()
}

#[test]
fn the_limit_on_open_files_is_raised_for_links_too() {
    let server = Setup::subject(1).cluster().with("maxclients", "10").start();
    let mut client = server.client();
    client.call(&["CLUSTER", "LINKS"]);
    leave_ten_descriptors(&server);
    client.call(&["CONFIG", "SET", "maxclients", "20"]).ok();
    let _links = silent_links(&server, 200);
    client.call(&["CLUSTER", "SAVECONFIG"]).ok();
}

#[test]
fn the_bus_goes_on_when_links_have_used_up_the_descriptors() {
    let server = Setup::subject(1).cluster().start();
    let mut client = server.client();
    client.call(&["CLUSTER", "LINKS"]);
    leave_ten_descriptors(&server);
    let links = silent_links(&server, 40);
    server.await_log("accepting a cluster link failed");
    assert!(!client.call(&["CLUSTER", "LINKS"]).is_error());

    drop(links);
    let mut link = silent_links(&server, 1).remove(0);
    link.set_read_timeout(Some(AGREE)).expect("it is open");
    link.write_all(&[0; 64]).expect("it is open");
    let end = link.read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(end, Ok(0) | Err(ErrorKind::ConnectionReset)), "the node reads new links: {end:?}");
    assert!(server.log().matches("accepting a cluster link failed").count() <= 41);
}
