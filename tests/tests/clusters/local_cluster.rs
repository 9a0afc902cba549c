//! Tests `ringslot cluster` as a user who wants to see a failover.

use std::time::Duration;

use ringslot_tests::client::{Address, Client};
use ringslot_tests::launcher::{Launcher, free_row};
use ringslot_tests::nodes;
use ringslot_tests::process;
use ringslot_tests::server::TempDir;

fn client(port: u16) -> Client {
    Client::connect(&Address::Port(port)).expect("the node listens").with_deadline(Duration::from_secs(10))
}

/// Returns the process id of the node on this port, by INFO.
fn pid(port: u16) -> u32 {
    let info = client(port).call(&["INFO", "server"]).text();
    info.lines().find_map(|line| line.strip_prefix("process_id:")?.trim().parse().ok()).expect("a process id")
}

#[test]
fn a_killed_primary_is_replaced_and_comes_back_when_enter_is_pressed() {
    let dir = TempDir::new("local cluster");
    let options = ["--nodes", "3", "--replicas", "1", "--node-timeout", "2000"];
    let mut launcher = Launcher::with_options(dir.path(), 6, &options);
    let ports = launcher.ports();
    // The cluster has to be ready as soon as the launcher says so.
    for (&port, primary) in ports.iter().zip([None, None, None, Some(0), Some(1), Some(2)]) {
        let mut client = client(port);
        assert_eq!(nodes::info(&mut client, "cluster_state").expect("a reply"), "ok", "{port}");
        let info = client.call(&["INFO", "replication"]).text();
        match primary {
            None => assert!(info.contains("role:master") && info.contains("connected_slaves:1"), "{info}"),
            Some(primary) => {
                assert!(info.contains(&format!("master_port:{}\r\n", ports[primary])), "{info}");
                assert!(info.contains("master_link_status:up"), "{info}");
            }
        }
    }

    process::kill(pid(ports[1]));
    let log = launcher.wait_for("All slots are served", 1);
    assert!(log.contains(&format!("Node {} ", ports[1])) && log.contains("SIGKILL"), "{log}");
    assert!(log.contains(&format!("{} has taken over from {}", ports[4], ports[1])), "{log}");
    assert_eq!(nodes::info(&mut client(ports[0]), "cluster_state").expect("a reply"), "ok");

    launcher.press_enter();
    launcher.wait_for("All slots are served", 2);
    let info = client(ports[1]).call(&["INFO", "replication"]).text();
    assert!(info.contains(&format!("master_port:{}\r\n", ports[4])), "{info}");
    assert!(launcher.interrupt().success());
    let log = launcher.log();
    assert!(log.ends_with("Stopped.\n") && !log.contains("is killed"), "{log}");
}

#[test]
fn with_a_plain_port_three_nodes_fail_over_for_a_client_that_knows_no_cluster() {
    let (dir, plain) = (TempDir::new("local-cluster"), free_row(3));
    let launcher = Launcher::with_options(dir.path(), 3, &["--plain-port", &plain.to_string()]);
    let mut before = client(plain + 1);
    before.call(&["MSET", "a", "1", "b", "2"]).ok();
    assert_eq!(before.call(&["WAIT", "2", "0"]).integer(), 2);
    process::kill(pid(launcher.ports()[0]));
    launcher.wait_for("All slots are served", 1);
    assert_eq!(client(plain + 2).call(&["EXISTS", "a", "b"]).integer(), 2);
}

#[test]
fn the_launcher_ends_when_no_node_is_left() {
    let dir = TempDir::new("local-cluster");
    let mut launcher = Launcher::with_options(dir.path(), 2, &["--nodes", "2"]);
    let pids: Vec<u32> = launcher.ports().into_iter().map(pid).collect();
    process::terminate(pids[0]);
    launcher.wait_for("has no replica", 1);
    assert_eq!(client(launcher.ports()[1]).call(&["PING"]).text(), "PONG", "the other one goes on");
    process::kill(pids[1]);
    assert_eq!(launcher.end().code(), Some(1));
    assert!(launcher.log().contains("All nodes have ended."), "{}", launcher.log());
}
