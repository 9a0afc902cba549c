//! Tests a node whose threads may not choose their processors.

use ringslot_tests::containers::refusing_affinity;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::{nodes, tools};

#[test]
fn a_node_that_may_not_pin_its_threads_warns_and_serves() {
    refusing_affinity(|| {
        // Only a node that takes all processors would pin its cores.
        let server = Setup::subject(1).with("cores", "0").cluster().start();
        nodes::own_all_slots(&server);
        assert_eq!(server.client().call(&["SET", "key", "value"]), Value::Simple("OK".into()));
        assert_eq!(server.log().matches("sched_setaffinity is refused").count(), 1);
        assert!(server.stop().status.success());
        assert!(tools::run_ok(&["doctor"]).contains("[could be better] CPU affinity"));
    });
}
