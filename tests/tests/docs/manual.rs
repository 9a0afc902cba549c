//! Runs the commands of the manual, as its pages have them: the set-up by hand, adding nodes, a backup, removing nodes and
//! an upgrade, one after the other on the same cluster.
//!
//! A comment above each block of commands names the block, or tells why it is not run. The test fails if a block has no
//! such comment, and if a block with a name was never run.
//!
//! ```text
//!     <!-- test: create -->        <!-- not tested: changes the firewall of the machine -->
//! ```
//!
//! [`pages`] reads the blocks, and [`machine`] runs them and lists what differs from a real machine. Where a page says
//! "wait until", or "do this on each machine", the test does that. Set `RINGSLOT_PREVIOUS` to the program of an older
//! version to begin with nodes of that one. Otherwise the upgrade is from the subject to itself.

mod clients;
mod machine;
mod pages;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use ringslot_tests::reply::Value;
use ringslot_tests::wait;

use clients::{ClusterClient, PASSWORD, Writer, call, key_name};
use machine::{DEADLINE, Machine, Network};
use pages::Page;

/// How many keys are written before the first change of the cluster.
const KEYS: u64 = 100;
/// The secret of the cluster bus.
const SECRET: &str = "a-secret-of-at-least-32-characters";
/// The share of the new primary. It gets sixteen slots, because 4,096 would take minutes without optimisation.
const WEIGHT: &str = "0.003";
/// After this time the page has the operator send CLUSTER FAILOVER again.
const FAILOVER_CALLED_OFF: Duration = Duration::from_secs(6);

/// A node as the pages name it: the last number of its address, and its port.
type Node = (u8, u16);

/// The role of each node, by the node's address.
type Layout = BTreeMap<SocketAddr, Role>;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Role {
    Primary { slots: BTreeSet<u16> },
    Replica { of: SocketAddr },
}

struct Cluster {
    network: Network,
    machines: BTreeMap<u8, Machine>,
    /// The nodes that are members of the cluster.
    members: BTreeSet<Node>,
    /// What the keys have to hold.
    keys: BTreeMap<String, String>,
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn the_commands_of_the_pages_work() {
    let pages = ["reference/by-hand", "reference/storage", "upgrading"].map(Page::read);
    let [by_hand, backup, upgrading] = &pages;
    let mut cluster = first_cluster(by_hand);
    cluster.under_writes("adding", |cluster| add_machine(cluster, by_hand));
    fix_open_slot(&mut cluster, by_hand);
    back_up_and_restore(&mut cluster, backup);
    cluster.under_writes("removing", |cluster| remove_machine(cluster, by_hand));
    check_stopped_node(&mut cluster, backup);
    cluster.under_writes("upgrading", |cluster| upgrade(cluster, by_hand, upgrading));
    forget_lost_node(&mut cluster, by_hand);
    cluster.under_writes("restarting", |cluster| restart_without_replica(cluster, by_hand));
    pages.iter().for_each(Page::assert_all_were_run);
}

fn first_cluster(page: &Page) -> Cluster {
    let mut cluster = Cluster {
        network: Network::new(),
        machines: BTreeMap::new(),
        members: BTreeSet::new(),
        keys: BTreeMap::new(),
    };
    (1..=3).for_each(|host| cluster.set_up_machine(host, page));
    let operator = cluster.machine(1);
    let mut password = || operator.run(page.block("make a password"));
    assert!(password().trim().len() == 64 && password() != password());

    let created = operator.run(page.block("create"));
    assert!(created.contains("[OK] All 16384 slots covered."), "{created}");
    operator.run_until(page.block("state"), "cluster_state:ok", 6);
    operator.run_until(page.block("links"), "master_link_status:up", 3);
    assert_eq!(operator.run(page.block("write and read")), "OK\nworld\n");
    cluster.keys.insert("hello".into(), "world".into());

    let layout = cluster.agreed_layout();
    (1..=3).for_each(|host| assert!(cluster.slots((host, 6379)).len() > 5000));
    assert_each_primary_has_a_replica_elsewhere(&layout);
    let stranger = clients::call_without_password(cluster.address((1, 6379)), &["PING"]);
    assert!(stranger.text().starts_with("NOAUTH"), "{stranger:?}");
    let secret = call(cluster.address((1, 6379)), &["CONFIG", "GET", "cluster-secret"]);
    assert_eq!(secret.items()[1].text(), SECRET);

    let mut client = cluster.client();
    for number in 0..KEYS {
        let (key, value) = (key_name("key", number), format!("value:{number}"));
        client.call(&["SET", &key, &value]).ok();
        cluster.keys.insert(key, value);
    }
    cluster
}

fn add_machine(cluster: &mut Cluster, page: &Page) {
    assert_eq!(cluster.machine(1).run(page.block("list")).lines().count(), 6);
    cluster.set_up_machine(4, page);
    let operator = cluster.machine(1);
    operator.run(page.block("add a primary"));
    operator.run_until(page.block("who knows the new node"), "master", 7);
    operator.run(page.block("add a replica"));
    operator.run_until(page.block("link of the new replica"), "master_link_status:up", 1);
    assert_eq!(operator.run(page.block("move a replica")), "OK\n");
    operator.run_until(page.block("who has moved"), "slave", 1);
    operator.run(page.block("rebalance").with("weight", WEIGHT));
    operator.run_until(page.block("check"), "[OK] All 16384 slots covered.", 1);

    assert_each_primary_has_a_replica_elsewhere(&cluster.agreed_layout());
    assert!(cluster.slots((4, 6379)).contains(&0), "the slot with half of the keys has moved");
    assert!(call(cluster.address((4, 6379)), &["DBSIZE"]).integer() > 0, "keys came with the slots");
}

/// Leaves a slot as a `redis-cli` does that ends before the first key has moved.
fn fix_open_slot(cluster: &mut Cluster, page: &Page) {
    let slot = call(cluster.address((1, 6379)), &["CLUSTER", "KEYSLOT", "hello"]).integer() as u16;
    let (source, target) = (cluster.address((1, 6379)), cluster.address((4, 6379)));
    assert!(cluster.slots((1, 6379)).contains(&slot));
    let id = |node| call(node, &["CLUSTER", "MYID"]).text();
    call(target, &["CLUSTER", "SETSLOT", &slot.to_string(), "IMPORTING", &id(source)]).ok();
    call(source, &["CLUSTER", "SETSLOT", &slot.to_string(), "MIGRATING", &id(target)]).ok();
    cluster.machine(1).run_until(page.block("check"), "The following slots are open", 1);

    cluster.machine(1).run(page.block("fix"));
    assert!(cluster.slots((4, 6379)).contains(&slot));
    cluster.machine(1).run(page.block("check"));
    cluster.assert_keys();
}

fn back_up_and_restore(cluster: &mut Cluster, page: &Page) {
    let primaries = [1, 2, 3, 4].map(|host| cluster.address((host, 6379)));
    let count = || primaries.iter().map(|&node| call(node, &["DBSIZE"]).integer()).sum::<i64>();
    let mut client = cluster.client();
    client.call(&["PEXPIREAT", "key:1", "4000000000000"]);
    let before = count();
    cluster.machine(1).run(page.block("back up"));
    cluster.machine(1).run(page.block("check the backup"));

    primaries.iter().for_each(|&node| call(node, &["FLUSHALL"]).ok());
    cluster.machine(1).run(page.block("restore"));
    assert_eq!(count(), before);
    assert_eq!(client.call(&["PEXPIRETIME", "key:1"]).integer(), 4_000_000_000_000);
    cluster.assert_keys();

    client.call(&["SET", "hello", "a mistake"]).ok();
    client.call(&["SET", "newer", "stays"]).ok();
    cluster.keys.insert("newer".into(), "stays".into());
    let refusal = cluster.machine(1).try_run(page.block("restore")).expect_err("the target has keys");
    assert!(refusal.contains("has keys"), "{refusal}");
    cluster.machine(1).run(page.block("restore over keys"));
    cluster.assert_keys();

    let exported = cluster.machine(1).run(page.block("export"));
    assert!(exported.contains(&format!("{} keys", call(primaries[0], &["DBSIZE"]).integer())), "{exported}");
    assert!(
        fs::read(cluster.machine(1).path("source/dump.rdb")).expect("exported").starts_with(b"REDIS0011")
    );
}

fn remove_machine(cluster: &mut Cluster, page: &Page) {
    assert_eq!(cluster.machine(1).run(page.block("move the replica back")), "OK\n");
    cluster.machine(1).run(page.block("drain"));
    let layout = cluster.agreed_layout();
    assert!(matches!(layout[&cluster.address((4, 6379))], Role::Replica { .. }), "{layout:?}");
    cluster.await_link((2, 6380));
    cluster.machine(1).run(page.block("remove"));
    cluster.machine(4).run(page.block("stop"));

    cluster.members.retain(|&(host, _)| host != 4);
    assert_each_primary_has_a_replica_elsewhere(&cluster.agreed_layout());
    assert!(cluster.machine(4).releases().is_empty(), "no node runs there");
}

fn check_stopped_node(cluster: &mut Cluster, page: &Page) {
    let report = cluster.machine(4).run(page.block("check a node"));
    assert!(report.contains("dump.rdb") && report.contains(".incr.aof"), "{report}");
}

fn upgrade(cluster: &mut Cluster, page: &Page, guide: &Page) {
    cluster.machine(1).run(page.block("check"));
    for host in 1..=3 {
        let machine = cluster.machine(host);
        machine.run(guide.block("install"));
        machine.run(page.block("install the unit"));
        assert_eq!(machine.releases(), ["old", "old"]);
    }
    (1..=3).for_each(|host| restart_replica(cluster, page, (host, 6380)));
    for host in 1..=3 {
        let Role::Replica { of } = cluster.agreed_layout()[&cluster.address((host, 6380))] else {
            panic!("the node on port 6380 is a replica until it is promoted");
        };
        let operator = cluster.machine(1);
        wait::until_ok("the replica is promoted", DEADLINE, || {
            let said = operator.run(page.block("promote").with("address", &format!("10.0.0.{host}")));
            let is_primary = || (operator.run(page.block("role")) == "master\n").then_some(());
            wait::until(FAILOVER_CALLED_OFF, is_primary).ok_or(said)
        });
        let former = cluster.members.iter().find(|&&node| cluster.address(node) == of);
        restart_replica(cluster, page, *former.expect("the primary is a member"));
    }
    assert_each_primary_has_a_replica_elsewhere(&cluster.agreed_layout());
    cluster.machine(1).run(page.block("check"));
    cluster.machine(1).run_until(page.block("versions"), "ringslot_version", 6);
    for host in 1..=3 {
        assert!(cluster.slots((host, 6380)).len() > 5000);
        assert_eq!(cluster.machine(host).releases(), ["new", "new"]);
    }
}

fn restart_replica(cluster: &mut Cluster, page: &Page, (host, port): Node) {
    let (address, port) = (format!("10.0.0.{host}"), port.to_string());
    let machine = cluster.machine(host);
    machine.run(page.block("restart").with("port", &port));
    let link = page.block("link").with("address", &address).with("port", &port);
    machine.run_until(link, "master_link_status:up", 1);
}

fn forget_lost_node(cluster: &mut Cluster, page: &Page) {
    cluster.machine(3).crash(6379);
    cluster.members.remove(&(3, 6379));
    cluster.machine(1).run(page.block("forget"));
    assert_eq!(cluster.agreed_layout().len(), 5);
}

fn restart_without_replica(cluster: &mut Cluster, page: &Page) {
    let layout = cluster.agreed_layout();
    let has_replica = |of: SocketAddr| layout.values().any(|role| *role == Role::Replica { of });
    let lone = (1..=3).find(|&host| !has_replica(cluster.address((host, 6380))));
    cluster.machine(lone.expect("the lost node was a replica")).run(page.block("restart"));
    cluster.machine(1).run_until(page.block("state"), "cluster_state:ok", 5);
}

#[track_caller]
fn assert_each_primary_has_a_replica_elsewhere(layout: &Layout) {
    for (&of, _) in layout.iter().filter(|(_, role)| matches!(role, Role::Primary { .. })) {
        let replicas: Vec<_> = layout.iter().filter(|(_, role)| **role == Role::Replica { of }).collect();
        assert!(replicas.len() == 1 && replicas[0].0.ip() != of.ip(), "{of} has {replicas:?}");
    }
}

impl Cluster {
    /// Does the steps of the set-up by hand that are for each machine.
    fn set_up_machine(&mut self, host: u8, page: &Page) {
        let mut machine = Machine::new(self.network);
        machine.run(page.block("set the password").with("password", PASSWORD).with("secret", SECRET));
        machine.run(page.block("configure").with("address", &format!("10.0.0.{host}")).with("cores", "1"));
        // Otherwise each full synchronisation and each backup would begin with five idle seconds.
        machine.add_directive("repl-diskless-sync-delay 0");
        machine.run(page.block("install the unit"));
        machine.run(page.block("start"));
        self.machines.insert(host, machine);
        self.members.extend([(host, 6379), (host, 6380)]);
    }

    fn machine(&mut self, host: u8) -> &mut Machine {
        self.machines.get_mut(&host).expect("the machine is set up")
    }

    fn address(&self, (host, port): Node) -> SocketAddr {
        self.network.address(host, port)
    }

    fn client(&self) -> ClusterClient {
        ClusterClient::new(self.address((1, 6379)))
    }

    /// Does a task while a client writes, and checks that all keys are there afterwards.
    fn under_writes(&mut self, name: &'static str, task: impl FnOnce(&mut Cluster)) {
        let writer = Writer::start(self.client(), name);
        task(self);
        self.keys.extend(writer.finish());
        self.assert_keys();
    }

    #[track_caller]
    fn assert_keys(&self) {
        let mut client = self.client();
        for (key, value) in &self.keys {
            assert_eq!(&client.call(&["GET", key]).text(), value, "{key}");
        }
    }

    fn await_link(&self, node: Node) {
        wait::until_ok("the replica has its primary's data", DEADLINE, || {
            let info = call(self.address(node), &["INFO", "replication"]).text();
            info.contains("master_link_status:up").then_some(()).ok_or(info)
        });
    }

    #[track_caller]
    fn slots(&self, node: Node) -> BTreeSet<u16> {
        match self.agreed_layout().remove(&self.address(node)) {
            Some(Role::Primary { slots }) => slots,
            other => panic!("{node:?} is {other:?}"),
        }
    }

    /// Waits until all members know each other and no other node, and tell the same roles. Returns these.
    #[track_caller]
    fn agreed_layout(&self) -> Layout {
        let members: Vec<SocketAddr> = self.members.iter().map(|&node| self.address(node)).collect();
        wait::until_ok("the nodes agree", DEADLINE, || {
            let texts: Vec<Value> = members.iter().map(|&node| call(node, &["CLUSTER", "NODES"])).collect();
            let told = || texts.iter().map(Value::text).collect::<Vec<_>>().join("\n");
            let first = layout(&texts[0].text()).ok_or_else(told)?;
            let is_complete =
                first.len() == members.len() && members.iter().all(|node| first.contains_key(node));
            let agree = texts.iter().all(|text| layout(&text.text()).as_ref() == Some(&first));
            (is_complete && agree).then_some(first).ok_or_else(told)
        })
    }
}

/// Reads the reply of CLUSTER NODES. Returns `None` while a node is half known or a slot is open.
fn layout(text: &str) -> Option<Layout> {
    let lines: Vec<Vec<&str>> = text.lines().map(|line| line.split(' ').collect()).collect();
    let address = |line: &Vec<&str>| line[1].split('@').next()?.parse().ok();
    let mut layout = Layout::new();
    for line in &lines {
        let role = if line[2].contains("master") {
            let mut slots = BTreeSet::new();
            for range in &line[8..] {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                slots.extend(first.parse::<u16>().ok()?..=last.parse().ok()?);
            }
            Role::Primary { slots }
        } else {
            Role::Replica { of: address(lines.iter().find(|other| other[0] == line[3])?)? }
        };
        layout.insert(address(line)?, role);
    }
    Some(layout)
}
