//! How the tool finds its sides and logs in.

use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::mirror::{DEADLINE, Mirror, url};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::server::{Server, free_port};
use ringslot_tests::wait;

use super::clusters::cluster_of;
use super::data::{await_equal, finish_equal, shown};
use super::writer::Writer;
use super::{by_psync_and_scan, load_library, pair, run, setup};
use crate::replicating::sentinel::Sentinels;

#[test]
fn each_side_has_its_own_login_and_authority() {
    let authorities = ["old", "new"].map(Authority::new);
    let [source, target] = authorities.each_ref().map(|authority| setup().tls(authority).start());
    run(&source, "DEBUG POPULATE 20; ACL SETUSER reader on >hush@:/1 ~* &* +@all -@write");
    run(&target, "ACL SETUSER writer on >hush2 ~* &* +@all");
    let url = |login: &str, server: &Server, authority: &Authority| {
        let (own, port) = (authority.issue("mirror"), server.port());
        format!(
            "rediss://{login}@127.0.0.1:{port}?cacert={}&cert={}&key={}",
            authority.cert_file, own.cert_file, own.key_file
        )
    };
    let from = url("reader:hush%40%3A%2F1", &source, &authorities[0]);
    let start =
        |login, authority| Mirror::start(source.program(), &from, &url(login, &target, authority), &[]);
    for (login, authority, reason) in [("writer:hush3", 1, "WRONGPASS"), ("writer:hush2", 0, "certificate")] {
        let answer = start(login, &authorities[authority]).end();
        assert!(
            answer.code == 1 && answer.text.contains(reason) && !answer.text.contains("hush"),
            "{answer:?}"
        );
    }
    let mirror = start("writer:hush2", &authorities[1]).following();
    run(&source, "INCR n");
    assert!(!(mirror.notes() + &mirror.progress()).contains("hush"));
    finish_equal(mirror, &[&source], &[&target]);
}

#[test]
fn a_url_has_several_addresses_and_no_database() {
    let (source, target) = pair();
    run(&source, "SET a 1");
    let answer = Mirror::start(source.program(), &format!("{}/3", url(&source)), &url(&target), &[]).end();
    assert!(answer.code != 0 && answer.text.contains("database"), "{answer:?}");
    let to = url(&target).replace("//", &format!("//127.0.0.1:{},", free_port()));
    finish_equal(
        Mirror::start(source.program(), &url(&source), &to, &[]).following(),
        &[&source],
        &[&target],
    );
}

by_psync_and_scan!(the_rights_that_the_manual_names_are_enough);
fn the_rights_that_the_manual_names_are_enough(flags: &[&str]) {
    let manual = include_str!("../../../../docs/reference/mirror.md");
    let rights = manual.lines().find(|line| line.starts_with("ACL SETUSER mirror")).expect("the rights");
    // Redis 6 knows neither.
    assert!(!rights.contains('%') && !rights.contains("function"));
    let (cluster, target) = (cluster_of(&Program::subject(), 1), setup().start());
    let (source, file) = (cluster.primaries()[0], target.dir().join("secret.txt"));
    run(source, &format!("{rights} +ft._list +ft.info; SET a 1 EX 3600; FT.CREATE books SCHEMA a TAG"));
    load_library(source, "shop", 1);
    std::fs::write(&file, "password\n").expect("a file in our own directory");
    let from = format!("redis://mirror@127.0.0.1:{}?password-file={}", source.port(), file.display());
    let mut mirror = Mirror::start(source.program(), &from, &url(&target), flags).following();
    run(source, "INCR a");
    await_equal(&mut mirror, &[source], &[&target]);
    finish_equal(mirror, &[source], &[&target]);
    assert_eq!(shown(&run(source, "ACL LOG")), "[]");
}

/// A primary and its replica, which a sentinel watches.
struct Watched {
    first: Server,
    second: Server,
    sentinels: Sentinels,
}

impl Watched {
    fn start() -> Watched {
        let (first, second) = pair();
        follow(&mut second.client(), first.port());
        wait_in_sync(&mut first.client(), &mut second.client());
        Watched { sentinels: Sentinels::start(1, first.port()), first, second }
    }

    fn url(&self) -> String {
        format!("redis+sentinel://127.0.0.1:{},127.0.0.1:{}/shop", free_port(), self.sentinels.ports[0])
    }

    /// Promotes the second node. For some seconds the first one goes on taking writes, which are lost.
    fn fail_over(&self) {
        let mut sentinel = Client::to_port(self.sentinels.ports[0]);
        wait::until_ok("the sentinel begins", DEADLINE, || {
            let reply = sentinel.call(&["SENTINEL", "FAILOVER", "shop"]).text();
            (reply == "OK").then_some(()).ok_or(reply)
        });
        wait::until_ok("the old primary is a replica", DEADLINE, || {
            let role = self.first.client().try_call(&["ROLE"]).map_err(|error| error.to_string())?;
            (role.items()[0].text() == "slave").then_some(()).ok_or(format!("{role:?}"))
        });
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn sentinels_fail_over_on_both_sides() {
    let (source, target) = (Watched::start(), Watched::start());
    let mut writer = Writer::fill(&[&source.first, &source.second]);
    let mut mirror = Mirror::start(source.first.program(), &source.url(), &target.url(), &[]).following();
    writer.during(|| source.fail_over());
    await_equal(&mut mirror, &[&source.second], &[&target.first]);
    writer.during(|| target.fail_over());
    finish_equal(mirror, &[&source.second], &[&target.second]);
}
