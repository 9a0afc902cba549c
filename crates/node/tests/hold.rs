//! Writes that the control plane holds back wait, in order, and are planned anew when they are let go.

use commands::facts::NodeFacts;
use commands::Now;
use node::{ConnId, Core, FromControl, HeldBy, Setup, ToCluster, ToControl, WritesHeld};
use std::sync::Arc;

const CONN: ConnId = ConnId(1);

struct Node {
    core: Core,
    cluster: cluster::Cluster,
    drawn: u64,
    now_us: u64,
}

impl Node {
    fn new() -> Node {
        let words = ["--cluster-enabled", "yes"].map(str::to_owned);
        let config = config::from_command_line(&words, &mut NoFiles).expect("good directives").config;
        let settings = cluster::Settings { require_full_coverage: false, ..Default::default() };
        let mut cluster = cluster::Cluster::new(settings, 1, 1);
        cluster.handle_routing_applied(1, 1);
        cluster.add_slots_ranges(1, &[(slot::Slot::MIN, slot::Slot::MAX)]).expect("they are free");
        cluster.handle_tick(3_000);
        cluster.handle_tick(9_000);
        let setup = Setup {
            core: 0,
            cores: 1,
            seed: 1,
            hash_seed: 7,
            config: Arc::new(config),
            node: Arc::new(NodeFacts { cores: 1, ..NodeFacts::default() }),
            routing: Some(cluster.routing_map()),
            loads: false,
        };
        let mut node = Node { core: Core::new(setup, Now { unix_us: 1 }), cluster, drawn: 0, now_us: 1 };
        let address: Arc<str> = Arc::from("test:1");
        node.turn(|core| core.handle_accepted(CONN, Arc::clone(&address), address, true, None));
        node
    }

    /// A turn; what it tells the control plane, and the client.
    fn turn(&mut self, input: impl FnOnce(&mut Core)) -> (Vec<ToControl>, String) {
        self.now_us += 1;
        self.core.begin_turn(Now { unix_us: self.now_us });
        input(&mut self.core);
        self.core.run_runnable();
        self.core.seal(|| {
            self.drawn += 1;
            self.drawn
        });
        let mut replies = Vec::new();
        while let Some((conn, segments, _)) = self.core.poll_send() {
            replies.extend(segments.iter().flatten().copied());
            self.core.handle_sent(conn, None);
        }
        let control = std::iter::from_fn(|| self.core.poll_control()).collect();
        (control, String::from_utf8(replies).expect("text"))
    }

    fn send(&mut self, line: &str) -> String {
        self.turn(|core| core.handle_received(CONN, line.as_bytes())).1
    }

    fn order(&mut self, order: FromControl) -> (Vec<ToControl>, String) {
        self.turn(|core| core.handle_control(order))
    }
}

struct NoFiles;

impl config::Sources for NoFiles {
    fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
        Err("there are no files".to_owned())
    }
    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        Err("there is no standard input".to_owned())
    }
}

#[test]
fn held_writes_meet_the_routing_that_they_were_held_for() {
    let mut node = Node::new();
    assert_eq!(node.send("SET a 1\r\nSET b 1\r\n"), "+OK\r\n+OK\r\n");
    let (answers, _) = node.order(FromControl::HoldWrites(HeldBy::Cluster, 5));
    assert!(
        matches!(
            answers[..],
            [ToControl::Cluster(ToCluster::WritesHeld(WritesHeld { version: 5, highest: 1 }))]
        ),
        "{answers:?}"
    );

    assert_eq!(node.send("GET a\r\nSET a 2\r\nGET a\r\n"), "$1\r\n1\r\n", "reads pass up to a write");
    let (answers, _) = node.order(FromControl::CountKeys(6, None));
    assert!(
        matches!(answers[..], [ToControl::Cluster(ToCluster::KeysCounted { version: 6, keys: 2, .. })]),
        "{answers:?}"
    );
    let (answers, _) = node.order(FromControl::CountKeys(7, Some(slot::slot_of(b"a"))));
    assert!(
        matches!(answers[..], [ToControl::Cluster(ToCluster::KeysCounted { version: 7, keys: 1, .. })]),
        "{answers:?}"
    );

    node.cluster.del_slots(9_000, &[slot::slot_of(b"a")]).expect("it is ours");
    let (_, replies) = node.order(FromControl::Routing(node.cluster.routing_map()));
    let refused = "-CLUSTERDOWN Hash slot not served\r\n";
    assert_eq!(replies, format!("{refused}{refused}"));
    assert_eq!(node.send("SET b 2\r\n"), "");
    let (_, replies) = node.order(FromControl::Routing(node.cluster.routing_map()));
    assert_eq!(replies, "", "a write that is still this node's goes on waiting");
    assert_eq!(node.order(FromControl::ReleaseWrites(HeldBy::Cluster)).1, "+OK\r\n");
}

#[test]
fn client_pause_and_a_hold_do_not_end_each_other() {
    let mut node = Node::new();
    assert_eq!(node.send("CLIENT PAUSE 1000 WRITE\r\n"), "+OK\r\n");
    node.order(FromControl::HoldWrites(HeldBy::Cluster, 1));
    assert_eq!(node.send("CLIENT UNPAUSE\r\n"), "+OK\r\n");
    assert_eq!(node.send("SET a 1\r\n"), "", "the hold goes on");
    let (_, replies) = node.order(FromControl::ReleaseWrites(HeldBy::Cluster));
    assert_eq!(replies, "+OK\r\n");

    assert_eq!(node.send("CLIENT PAUSE 1000 WRITE\r\n"), "+OK\r\n");
    node.order(FromControl::HoldWrites(HeldBy::Cluster, 2));
    assert_eq!(node.send("SET a 1\r\n"), "");
    let (_, replies) = node.order(FromControl::ReleaseWrites(HeldBy::Cluster));
    assert_eq!(replies, "", "the pause goes on");
    node.now_us += 1_001_000;
    let (_, replies) = node.turn(|_| ());
    assert_eq!(replies, "+OK\r\n");
}

#[test]
fn the_cluster_and_replication_do_not_end_the_hold_of_the_other() {
    for (first, last) in [(HeldBy::Cluster, HeldBy::Replication), (HeldBy::Replication, HeldBy::Cluster)] {
        let mut node = Node::new();
        node.order(FromControl::HoldWrites(first, 1));
        node.order(FromControl::HoldWrites(last, 1));
        assert_eq!(node.send("SET a 1\r\n"), "");
        assert_eq!(node.order(FromControl::ReleaseWrites(first)).1, "");
        assert_eq!(node.order(FromControl::ReleaseWrites(last)).1, "+OK\r\n");
    }
}
