//! A node under `ulimit -v`. A preloaded library sets that limit.

use ringslot_tests::preload;
use ringslot_tests::server::{Setup, TempDir};

const LIBRARY: &str = r"
#include <sys/resource.h>

__attribute__((constructor)) static void limit(void) {
    setrlimit(RLIMIT_AS, &(struct rlimit){2L << 30, 2L << 30});
}
";

#[test]
fn the_threads_of_many_cores_leave_address_space_for_the_data() {
    let dir = TempDir::new("space");
    let setup = Setup::subject(16).with("maxmemory", "70%").with("io-engine", "epoll");
    let server = setup.env("LD_PRELOAD", &preload::compile(LIBRARY, dir.path())).start();
    let (mut client, value) = (server.client(), "v".repeat(10_000));
    for round in 0..100 {
        let set = |at| vec!["SET".into(), format!("{round}:{at}"), value.clone()];
        assert!(client.pipeline(&Vec::from_iter((0..100).map(set))).iter().all(|reply| !reply.is_error()));
    }
}
