//! Tests the limit for the writes of a script, which wait for replicas and the AOF until the script has ended.

use ringslot_tests::server::Setup;

/// Changes one small value 5,000 times, with 1 KB of commands each time.
const SCRIPT: &str = "for i = 1, 5000 do redis.call('SET', KEYS[1], i .. string.rep(' ', 1000)) end return 1";

#[test]
fn a_script_cannot_keep_more_writes_than_its_memory_limit() {
    let setup = || Setup::subject(2).with("script-memory-limit", "4mb");
    assert_eq!(
        setup().start().client().call(&["EVAL", SCRIPT, "1", "k"]).integer(),
        1,
        "nobody reads its writes"
    );

    let server = setup().with("appendonly", "yes").start();
    let mut client = server.client();
    let reply = client.call(&["EVAL", SCRIPT, "1", "k"]);
    assert!(reply.is_error() && reply.text().contains("exceed 'script-memory-limit'"), "{reply:?}");
    let last = client.call(&["GET", "k"]);
    assert!((4000..5000).contains(&last.text().trim().parse::<u32>().expect("a number")), "{last:?}");
    assert_eq!(client.call(&["EVAL", "return redis.call('INCR', KEYS[1])", "1", "next"]).integer(), 1);
    assert_eq!(server.stop().start_again().client().call(&["GET", "k"]), last);
}
