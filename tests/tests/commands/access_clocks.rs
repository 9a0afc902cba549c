//! Tests how commands change the access clocks of keys.

use ringslot_tests::server::Setup;

#[test]
fn a_client_that_touches_nothing_can_touch() {
    // With a factor of 0, every access counts. Without a decay time, none is forgotten.
    let server = Setup::subject(1)
        .with("maxmemory-policy", "allkeys-lfu")
        .with("lfu-log-factor", "0")
        .with("lfu-decay-time", "0")
        .start();
    let mut client = server.client();
    client.call(&["SET", "k", "v"]).ok();
    let mut accesses = |command: &str| {
        client.call(&["CLIENT", "NO-TOUCH", "ON"]).ok();
        let before = client.call(&["OBJECT", "FREQ", "k"]).integer();
        client.call(&[command, "k"]);
        client.call(&["OBJECT", "FREQ", "k"]).integer() - before
    };
    assert_eq!(accesses("GET"), 0);
    assert_eq!(accesses("TOUCH"), 1);
}
