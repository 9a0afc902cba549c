//! From three shards of Redis to four of Ringslot and back, while a client writes and everything else changes.
//!
//! A restart of the tool copies everything again, which would mend what an earlier event has spoiled. So the kills come first, and
//! with PSYNC both sides are compared after each step. Without PSYNC, only the end promises equal data.

use ringslot_tests::cluster::Cluster;
use ringslot_tests::mirror::{Mirror, url};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::info;
use ringslot_tests::with_peers;

use super::clusters::{cluster_with_replica, crash_primary, hand_over, move_atomically, move_by_keys};
use super::data::{await_equal, finish_equal};
use super::load_library;
use super::writer::Writer;

/// An event at the source or at the target.
type Step<'a> = &'a dyn Fn(&mut Cluster, &mut Cluster);

with_peers!(there_and_back_with_psync: redis_8);
fn there_and_back_with_psync(redis: &Program) {
    there_and_back(redis, true);
}

with_peers!(there_and_back_without_psync: redis_8);
fn there_and_back_without_psync(redis: &Program) {
    there_and_back(redis, false);
}

fn there_and_back(redis: &Program, has_psync: bool) {
    let mut theirs = cluster_with_replica(redis, 3);
    let mut ours = cluster_with_replica(&Program::subject(), 4);
    switch(&mut theirs, &mut ours, has_psync, &[]);
    switch(&mut ours, &mut theirs, has_psync, &["--replace"]);
}

fn switch(source: &mut Cluster, target: &mut Cluster, has_psync: bool, first_flags: &[&str]) {
    let login = if has_psync { "//" } else { "//managed:secret@" };
    let (from, to) = (url(source.primaries()[0]).replace("//", login), url(target.primaries()[0]));
    let program = Program::subject();
    let start = |flags| Mirror::start(&program, &from, &to, flags);
    let load =
        |side: &Cluster, number| side.primaries().iter().for_each(|node| load_library(node, "shop", number));
    load(source, 1);
    let mut writer = Writer::fill(&source.primaries());

    println!("five kills on the way from {}", source.primaries()[0].program());
    let mut mirror = writer.during(|| {
        drop(start(first_flags).following());
        kill_at_first_key(start(&[]), target);
        let mirror = start(&[]);
        move_by_keys(source, 1, 2, || {
            drop(mirror);
            kill_at_first_key(start(&[]), target);
        });
        let mirror = start(&[]).following();
        move_by_keys(target, 1, 2, || {
            drop(mirror);
            let mut mirror = start(&[]);
            mirror.await_state("waiting");
            mirror
        })
        .following()
    });
    let steps: [(&str, Step); 6] = [
        ("a new function", &|source, _| load(source, 2)),
        ("slot moves at the source", &|source, _| move_slots(source)),
        ("slot moves at the target", &|_, target| move_slots(target)),
        ("planned failovers", &|source, target| [source, target].into_iter().for_each(hand_over)),
        ("a crash at the source", &|source, _| crash_primary(source)),
        ("a crash at the target", &|_, target| crash_primary(target)),
    ];
    for (name, step) in steps {
        if has_psync {
            await_equal(&mut mirror, &source.primaries(), &target.primaries());
        }
        println!("{name}");
        writer.during(|| step(source, target));
    }
    assert_eq!(mirror.notes().contains("SCAN"), !has_psync);
    finish_equal(mirror, &source.primaries(), &target.primaries());
    let comparison = start(&["--compare"]).end();
    assert_eq!(comparison.code, 0, "{}", comparison.text);
}

fn move_slots(side: &Cluster) {
    move_by_keys(side, 2, 0, || ());
    move_atomically(side, 0, 1);
}

/// Kills the tool as soon as its copy has reached the target.
fn kill_at_first_key(mut mirror: Mirror, target: &Cluster) {
    let mut client = target.primaries()[0].client();
    let mut restores = || info(&mut client, "commandstats", "cmdstat_restore");
    let before = restores();
    mirror.until("a key is copied", |_| (restores() != before).then_some(()).ok_or(before.clone()));
}
