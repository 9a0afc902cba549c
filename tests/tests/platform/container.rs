//! Tests what a node makes of its container: defaults from the environment, limits on memory, and a directory without rights.

use std::fs;
use std::time::Duration;

use crate::access::acl::say;
use ringslot_tests::replicas::count;
use ringslot_tests::server::{Server, Setup, TempDir, free_port, refusal};
use ringslot_tests::wait;

fn get(server: &Server, name: &str) -> String {
    server.client().call(&["CONFIG", "GET", name]).items()[1].text()
}

#[test]
fn the_defaults_of_the_environment_give_way_to_the_file_and_to_config_rewrite() {
    let defaults = "timeout 500\nhz 20\nprotected-mode no\nsave 60 1";
    let server =
        Setup::subject(1).env("RINGSLOT_DEFAULTS", defaults).with("hz", "30").in_config_file().start();
    assert_eq!(
        ["timeout", "hz", "protected-mode", "save"].map(|name| get(&server, name)),
        ["500", "30", "no", ""]
    );
    say(&mut server.client(), "CONFIG SET protected-mode yes").ok();
    say(&mut server.client(), "CONFIG REWRITE").ok();
    assert_eq!(get(&server.stop().start_again(), "protected-mode"), "yes");

    for (defaults, told) in
        [("timeout x", "(in RINGSLOT_DEFAULTS)"), ("requirepass pw", "Users and secrets belong in")]
    {
        let setup = Setup::subject(1).env("RINGSLOT_DEFAULTS", defaults);
        assert!(refusal(defaults, &setup, free_port(), TempDir::new("defaults").path()).contains(told));
    }
}

#[test]
fn maxmemory_may_be_a_part_of_the_usable_memory() {
    let server = Setup::subject(2).with("maxmemory", "25%").in_config_file().start();
    let figure = |name| count(&mut server.client(), "memory", name);
    wait::until(Duration::from_secs(60), || (figure("total_system_memory") > 0).then_some(()))
        .expect("the figures");
    let limits = [figure("total_system_memory"), figure("container_memory_limit")];
    let usable = limits.into_iter().filter(|&bytes| bytes > 0).min().expect("the machine has memory");
    assert_eq!((get(&server, "maxmemory"), figure("maxmemory")), ((usable / 4).to_string(), usable / 4));
    say(&mut server.client(), "CONFIG SET maxmemory 50%").ok();
    assert_eq!(figure("maxmemory"), usable / 2);
    assert!(
        say(&mut server.client(), "CONFIG SET maxmemory 101%")
            .text()
            .ends_with("between 1 and 100 inclusive")
    );
    say(&mut server.client(), "CONFIG REWRITE").ok();
    assert!(
        fs::read_to_string(server.dir().join("server.conf")).expect("its file").contains("maxmemory 50%")
    );
}

#[test]
fn a_directory_that_cannot_be_written_is_reported_at_the_start() {
    // Not even root can make a file there.
    let server = Setup::subject(1).with("dir", "/proc").with("save", "3600 1").start();
    server.await_log("The directory /proc cannot be written");
    assert!(say(&mut server.client(), "SET key 1").text().starts_with("MISCONF"));
    // It has nothing to save, so it stops.
    let server = server.stop().start_again();
    server.client().call(&["CONFIG", "SET", "save", ""]).ok();
    wait::until(Duration::from_secs(60), || {
        (!say(&mut server.client(), "SET key 1").is_error()).then_some(())
    })
    .expect("a node without snapshots takes writes");
}
