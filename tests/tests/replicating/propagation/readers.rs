//! Sends every sample to the readers of the stream that are no Ringslot nodes.

use super::contents::{DATABASES, assert_same, contents, libraries};
use super::samples::{self, Run};
use super::{Ends, TAGS, await_that, call};
use ringslot_tests::mirror::Mirror;
use ringslot_tests::nodes::own_all_slots;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::server::Setup;
use ringslot_tests::with_reference_and_peers;

#[test]
fn the_mirror_carries_all_commands() {
    super::in_both_modes(&Program::subject(), |ends: Ends<'_>| {
        let (source, outside) = (ends.setup(ends.from).start(), Setup::of(ends.from).start());
        let target = Setup::of(ends.to).with("databases", &DATABASES.to_string()).start();
        if ends.is_cluster {
            own_all_slots(&source);
        }
        let mut client = source.client();
        for (job, (samples, tag)) in ends.jobs().enumerate() {
            let mirror = Mirror::between(&source, &target, &["--replace", "--allow-empty"]).following();
            for (at, &sample) in samples.iter().enumerate() {
                let run = Run { sample, tag, name: format!("job{job}n{at}"), outside: outside.port() };
                run.prepare(&mut client, false);
                run.run(&mut client, |last| last());
            }
            // A sample may have given up a slot, and the mirror waits until all are served.
            if ends.is_cluster {
                call(&source, "CLUSTER ADDSLOTS 7365");
            }
            mirror.finish();
            assert_same(&contents(&source), &contents(&target));
            assert_eq!(libraries(&source), libraries(&target));
        }
    });
}

with_reference_and_peers!(a_replica_of_theirs_applies_a_command_or_is_stopped);
fn a_replica_of_theirs_applies_a_command_or_is_stopped(theirs: &Program) {
    let [primary, outside] = [(); 2].map(|()| server(Program::subject(), 2, &[]));
    let replica = server(theirs.clone(), 1, &[]);
    let (mut client, mut other) = (primary.client(), replica.client());
    let mut is_stopped = true;
    for (at, sample) in samples::all().into_iter().filter(|sample| !sample.is("cluster")).enumerate() {
        if is_stopped {
            // A change of the role ends the pause of a stopped replica.
            call(&replica, "REPLICAOF NO ONE").ok();
            call(&primary, "FLUSHALL").ok();
            follow(&mut client, replica.port());
            call(&primary, "REPLICAOF NO ONE").ok();
            call(&primary, "FLUSHALL").ok();
            call(&replica, "DEBUG CHANGE-REPL-ID").ok();
            follow(&mut other, primary.port());
            wait_in_sync(&mut client, &mut other);
        }
        let run = Run { sample, tag: TAGS[0], name: format!("n{at}"), outside: outside.port() };
        run.prepare(&mut client, false);
        run.run(&mut client, |last| last());
        client.call(&["SET", "last", &at.to_string()]).ok();
        await_that("the replica has the sample, or is stopped", || {
            is_stopped = !info(&mut client, "replication", "stopped_replica0").is_empty();
            is_stopped || other.call(&["GET", "last"]).text() == at.to_string()
        });
        assert_eq!(count(&mut other, "stats", "unexpected_error_replies"), 0, "{sample:?}");
        // Only commands on the expiry of hash fields are not translated for Redis 7.
        let may_stop = sample.is("ours") || theirs.version < (7, 4) && sample.is_on_hash();
        assert!(!is_stopped || may_stop, "{sample:?}");
    }
}
