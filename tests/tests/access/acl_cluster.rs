//! Tests `acl-cluster`: a change of a user on any node reaches all others.

use std::fs;
use std::time::Duration;

use crate::access::acl::{assert_closed, client_of, say};
use ringslot_tests::certificates::Authority;
use ringslot_tests::program::Program;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{nodes, wait, with_peers};

const PATIENCE: Duration = Duration::from_secs(60);

pub fn node() -> Setup {
    Setup::subject(2)
        .cluster()
        .with("acl-cluster", "yes")
        .with("cluster-secret", &"0123456789abcdef".repeat(4))
}

pub fn join(new: &Server, old: &Server) {
    say(&mut new.client(), &format!("CLUSTER MEET 127.0.0.1 {}", old.port())).ok();
}

/// Waits until all nodes have the users with these names, with equal rules.
#[track_caller]
fn await_users(servers: &[&Server], names: &[&str]) {
    wait::until_ok("the same users", PATIENCE, || {
        let lists: Vec<_> = servers.iter().map(|server| say(&mut server.client(), "ACL LIST")).collect();
        let known: Vec<String> = lists[0]
            .items()
            .iter()
            .map(|line| line.text().split(' ').nth(1).expect("a name").into())
            .collect();
        (known == names && lists.iter().all(|list| *list == lists[0]))
            .then_some(())
            .ok_or(format!("{lists:?}"))
    });
}

#[test]
fn a_change_reaches_nodes_that_run_that_were_down_and_that_join_later() {
    let [a, b, c] = [(); 3].map(|()| node().with("user", "configured on nopass").in_config_file().start());
    join(&b, &a);
    join(&c, &a);
    say(&mut a.client(), "ACL SETUSER app on >pw ~app:* +@read (~x +set)").ok();
    say(&mut b.client(), "ACL SETUSER intern on >pw +ping").ok();
    await_users(&[&a, &b, &c], &["app", "configured", "default", "intern"]);

    let (c, intern) = (c.crash(), client_of(&a, "intern"));
    assert_eq!(say(&mut b.client(), "ACL DELUSER intern configured").integer(), 2);
    say(&mut b.client(), "ACL SETUSER app -get").ok();
    assert_closed(intern);
    let (c, d) = (c.start_again(), node().start());
    join(&d, &c);
    await_users(&[&b, &a, &c, &d], &["app", "default"]);
    assert!(say(&mut client_of(&d, "app"), "GET app:1").text().starts_with("NOPERM"));

    // What a node has confirmed is on its disk, and wins against its configuration.
    say(&mut d.client(), "CONFIG SET requirepass pw").ok();
    wait::until(PATIENCE, || say(&mut a.client(), "PING").is_error().then_some(()))
        .expect("the password spreads");
    say(&mut client_of(&a, "default"), "ACL SETUSER last").ok();
    let users = say(&mut client_of(&a, "default"), "ACL LIST");
    let [a, ..] = [a, b, c, d].map(Server::crash);
    let a = a.start_again();
    assert_eq!(say(&mut client_of(&a, "default"), "ACL LIST"), users);

    let a = a.crash();
    let file = a.dir().join("nodes.conf.users");
    let text = fs::read(&file).expect("the ledger");
    fs::write(&file, &text[..text.len() / 2]).expect("written");
    assert!(a.refusal().contains("The cluster's users cannot be read from nodes.conf.users"));
}

#[test]
fn the_bus_cannot_be_opened_while_users_travel_on_it() {
    let server = node().start();
    let refusal = server.client().call(&["CONFIG", "SET", "cluster-secret", ""]).text();
    assert!(refusal.contains("acl-cluster needs an authenticated cluster bus"), "{refusal}");
    assert!(
        server
            .crash()
            .with("cluster-secret", "")
            .refusal()
            .contains("acl-cluster needs an authenticated cluster bus")
    );
}

with_peers!(other_servers_keep_their_own_users: valkey);
fn other_servers_keep_their_own_users(peer: &Program) {
    let authority = Authority::new("cluster");
    let secure = |setup: Setup| setup.cluster().tls(&authority).with("tls-cluster", "yes");
    let [a, b] = [(); 2].map(|()| secure(Setup::subject(1)).with("acl-cluster", "yes").start());
    let other = secure(Setup::of(peer)).start();
    nodes::own_all_slots(&other);
    join(&a, &other);
    join(&b, &other);
    say(&mut a.client(), "ACL SETUSER app on >pw").ok();
    await_users(&[&a, &b], &["app", "default"]);
    await_users(&[&other], &["default"]);
    wait::until_ok("all agree", PATIENCE, || nodes::agree(&[&a, &b, &other]));
}
