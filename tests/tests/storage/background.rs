//! What the replies to BGSAVE and BGREWRITEAOF promise.

use std::fs;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::replicas::count;
use ringslot_tests::server::Setup;
use ringslot_tests::wait;

const LIBRARY: &str = "#!lua name=shop\nredis.register_function('valuable', function() return 1 end)";

fn await_end(client: &mut Client) {
    let fields = ["rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"];
    let is_over = || fields.iter().all(|field| count(client, "persistence", field) == 0).then_some(());
    wait::until(Duration::from_secs(60), is_over).expect("the snapshot ends");
}

#[test]
fn no_later_command_changes_a_snapshot_that_has_started() {
    for (cores, appendonly) in [(1, "no"), (3, "no"), (3, "yes")] {
        let server =
            Setup::subject(cores).with("rdbcompression", "no").with("appendonly", appendonly).start();
        let mut client = server.client();
        for (command, directory) in [("BGSAVE", "."), ("BGREWRITEAOF", "appendonlydir")].repeat(3) {
            let replies = client.pipeline(&[
                vec!["SET", "orders", "precious"],
                vec!["FUNCTION", "LOAD", LIBRARY],
                vec![command],
                vec!["DEL", "orders"],
                vec!["FUNCTION", "FLUSH"],
            ]);
            assert!(replies[2].text().ends_with("started"), "{replies:?}");
            await_end(&mut client);
            let mut files = fs::read_dir(server.dir().join(directory)).expect("it is there").flatten();
            let file =
                files.find(|file| file.path().extension() == Some("rdb".as_ref())).expect("a snapshot");
            let text = fs::read(file.path()).expect("it can be read").escape_ascii().to_string();
            assert!(text.contains("precious") && text.contains("valuable"), "{command}: {text}");
        }
    }
}

#[test]
fn a_snapshot_behind_a_full_sync_is_scheduled() {
    let setup =
        Setup::subject(1).with("rdb-key-save-delay", "1000000000").with("repl-diskless-sync-delay", "0");
    let server = setup.start();
    let (mut client, mut replica) = (server.client(), server.client());
    client.call(&["MSET", "a", "1", "b", "2", "c", "3"]).ok();
    replica.send(&["PSYNC", "?", "-1"]).expect("it is connected");
    server.await_log("Starting a snapshot for SYNC");
    for command in ["BGREWRITEAOF", "BGSAVE"] {
        assert!(client.call(&[command]).text().ends_with("scheduled"), "{command}");
    }
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
    await_end(&mut client);
    assert_eq!(["rdb_saves", "aof_rewrites"].map(|field| count(&mut client, "persistence", field)), [1, 1]);
}
