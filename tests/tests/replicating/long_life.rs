//! A few keys that live through many changes have the same contents on the primary, on its replica and after a start from the AOF.

use ringslot_tests::client::Client;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::server::Setup;
use workloads::realistic::long_life;

#[test]
fn every_copy_of_keys_with_a_long_life_is_equal() {
    let setup = Setup::subject(4).with("repl-diskless-sync-delay", "0").with("appendonly", "yes");
    let (primary, replica) = (setup.start(), Setup::subject(3).start());
    let (mut client, mut copy, mut life) = (primary.client(), replica.client(), long_life(2));
    let mut live = |client: &mut Client, pipelines: usize| {
        (0..pipelines).for_each(|_| _ = client.pipeline(&Vec::from_iter(life.by_ref().take(1000))));
    };
    let digest = |client: &mut Client| client.call(&["DEBUG", "DIGEST"]);

    // The replica and the AOF begin with loaded keys, whose parts are laid out differently than the primary's.
    live(&mut client, 30);
    follow(&mut copy, primary.port());
    assert!(!client.call(&["BGREWRITEAOF"]).is_error());
    live(&mut client, 100);
    wait_in_sync(&mut client, &mut copy);
    let expected = digest(&mut client);
    assert!(!expected.is_error() && client.call(&["ZCARD", "{l}ranking"]).integer() > 128);
    assert_eq!(digest(&mut copy), expected, "the replica");
    assert_eq!(digest(&mut primary.crash().start_again().client()), expected, "the AOF");
}
