//! Tests what 64 cores cost a node that has little to do.

use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::server::Setup;
use ringslot_tests::{active_cores, process, tools, wait};
use std::fs;
use std::time::Duration;

/// Returns how often the thread of a core has gone to sleep.
fn sleeps_of_core(pid: u32, core: u8) -> u64 {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).expect("the node runs").flatten();
    let mut states = threads.flat_map(|thread| fs::read_to_string(thread.path().join("status")));
    let state = states
        .find(|state| state.starts_with(&format!("Name:\tcore-{core}\n")))
        .expect("the core has a thread");
    let count = state.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
    count.and_then(|count| count.trim().parse().ok()).expect("the kernel counts them")
}

fn page_kib() -> u64 {
    let mappings = fs::read_to_string("/proc/self/smaps").expect("the kernel lists them");
    let mut words = mappings.split_whitespace().skip_while(|&word| word != "KernelPageSize:");
    words.nth(1).and_then(|kib| kib.parse().ok()).expect("each mapping has the size of its pages")
}

#[test]
fn probes_and_new_offsets_leave_a_parked_core_asleep() {
    let server = Setup::subject(64).with("appendonly", "yes").with("min-active-cores", "1").start();
    let mut client = server.client();
    active_cores::force(&mut client, 1);
    wait::until_ok("the last core sleeps through three ticks", Duration::from_secs(60), || {
        let before = sleeps_of_core(server.pid(), 63);
        for _ in 0..3 {
            client.call(&["SET", "key", "value"]).ok();
            tools::run_ok(&["health", "--port", &server.port().to_string()]);
            std::thread::sleep(Duration::from_millis(100));
        }
        match sleeps_of_core(server.pid(), 63) - before {
            0 => Ok(()),
            wakes => Err(format!("it woke {wakes} times")),
        }
    });
}

#[test]
fn single_writes_wake_no_core_of_a_replica() {
    const WRITES: u64 = 20;
    let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
    let replica = Setup::subject(64).with("min-active-cores", "1").start();
    let (mut writer, mut reader) = (primary.client(), replica.client());
    follow(&mut reader, primary.port());
    wait_in_sync(&mut writer, &mut reader);
    active_cores::force(&mut reader, 1);
    wait::until_ok("the active core sleeps through most writes", Duration::from_secs(60), || {
        let before = sleeps_of_core(replica.pid(), 0);
        for number in 0..WRITES {
            writer.call(&["SET", &number.to_string(), "value"]).ok();
            assert!(!writer.call(&["WAIT", "1", "0"]).is_error());
        }
        match sleeps_of_core(replica.pid(), 0) - before {
            wakes if wakes < WRITES / 4 => Ok(()),
            wakes => Err(format!("it woke {wakes} times")),
        }
    });
}

#[test]
fn a_further_core_takes_few_pages_at_the_start() {
    let [one, many] = [1, 64].map(|cores| process::resident_bytes(Setup::subject(cores).start().pid()));
    let pages = many.saturating_sub(one) / 63 / page_kib() / 1024;
    assert!(pages < 192, "{one} bytes with one core, and {many} with 64");
}
