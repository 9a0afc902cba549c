//! The files of `ringslot init`. tests/deploy/production.py and set_ups.py run them on hosts.

mod changes;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use ringslot_tests::namespaces::in_own_network;
use ringslot_tests::server::TempDir;
use ringslot_tests::tools::{self, Answer};
use ringslot_tests::wait;

const PAGE: &str = include_str!("../../../docs/manual/production.md");
const MIGRATING: &str = include_str!("../../../docs/manual/migrating.md");

fn init(options: &str, dir: &TempDir) -> Answer {
    let to = dir.path().join("new").display().to_string();
    tools::run(&["init", "--to", &to].into_iter().chain(options.split(' ')).collect::<Vec<_>>())
}

/// Returns the texts of all files below a directory.
fn files(dir: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    for path in dir.read_dir().expect("a directory").flatten().map(|entry| entry.path()) {
        match fs::read_to_string(&path) {
            Ok(text) => found.extend([(path, text)]),
            Err(_) => found.extend(files(&path)),
        }
    }
    found
}

fn secrets(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_ascii_hexdigit()).filter(|word| word.len() == 64)
}

#[test]
fn the_manual_has_the_whole_file_and_the_printed_commands() {
    let dir = TempDir::new("init");
    let options = PAGE.lines().find_map(|line| line.strip_prefix("ringslot init ")).expect("the command");
    let printed = init(options, &dir).text;
    let file = &files(dir.path())[&dir.path().join("new/hosts/10.0.0.1/ringslot.conf")];
    let shown = secrets(file).fold(file.clone(), |text, secret| text.replace(secret, "SECRET"));
    assert!(PAGE.contains(&format!("```text\n{shown}```")), "{shown}");
    let is_command =
        |line: &&str| ["install ", "systemctl ", "ringslot "].iter().any(|it| line.starts_with(it));
    let commands: Vec<&str> = printed.lines().map(str::trim).filter(is_command).collect();
    assert_eq!(commands.len(), 10, "{printed}");
    for command in commands {
        // The mirror is on another page, and has another source there.
        let (page, text) = command.split_once(" --to ").map_or((PAGE, command), |(_, to)| (MIGRATING, to));
        assert!(page.contains(text), "{command}");
    }
}

#[test]
fn secrets_are_fresh_private_and_never_overwritten() {
    let (options, mut seen) = ("--hosts a,b,c --tls --one-address d", BTreeSet::new());
    for dir in [TempDir::new("init"), TempDir::new("init")] {
        let Answer { code, text } = init(options, &dir);
        assert_eq!((code, secrets(&text).count()), (0, 0), "{text}");
        let (new, written) = (dir.path().join("new"), files(dir.path()));
        for path in written.keys().chain([&new]) {
            assert_eq!(path.metadata().expect("it is there").permissions().mode() & 0o077, 0, "{path:?}");
        }
        let on_hosts: String = files(&new.join("hosts")).into_values().collect();
        for (path, secret) in files(&new.join("secrets")) {
            assert!(!on_hosts.contains(secret.trim()) && seen.insert(secret), "{path:?}");
        }
        assert!(
            secrets(&written[&new.join("hosts/a/ringslot.conf")]).all(|secret| seen.insert(secret.into()))
        );
        let again = init(options, &dir);
        assert!(again.code == 1 && again.text.contains("exists"), "{again:?}");
        assert_eq!(files(dir.path()), written);
    }
}

#[test]
fn the_files_of_each_shape_pass_the_check_without_a_warning() {
    for (options, nodes, witnesses, line) in [
        ("--hosts a --tls --maxmemory 2gb", 1, 0, "maxmemory 2gb"),
        ("--hosts a,b,c --replicas 1 --one-address a", 3, 1, "plain-port 6380"),
        ("--hosts a,b,c --shards 3 --no-sync-commit", 6, 0, "maxmemory 35%"),
        ("--hosts a --compress", 1, 0, "value-compression yes"),
        ("--hosts a,b,c,d,e --shards 2", 5, 1, "sync-commit yes"),
        ("--hosts fd00::1,fd00::2,[fd00::3] --tls --one-address [fd00::4]:1", 3, 0, "[fd00::3]:7000"),
    ] {
        let dir = TempDir::new("init");
        assert_eq!(init(options, &dir).code, 0, "{options}");
        let mut written = files(dir.path());
        written.retain(|path, _| path.extension().is_some_and(|ending| ending == "conf"));
        let found = written.values().filter(|text| text.contains("cluster-witness yes")).count();
        assert_eq!((written.len(), found), (nodes, witnesses), "{options}");
        for (path, text) in written {
            assert!(text.contains(line), "{text}");
            let folder = path.parent().expect("a host's folder").to_string_lossy();
            // This machine lacks the addresses of the hosts.
            let text = text + "bind *\nadmin-bind *\n";
            fs::write(&path, text.replace("/etc/ringslot", &folder)).expect("our own file");
            let report = tools::run_ok(&["check", &path.to_string_lossy()]);
            assert!(report.ends_with("is valid\n"), "{options}: {report}");
        }
    }
}

#[test]
fn a_write_waits_for_the_disk_and_for_a_second_copy_where_one_can_be_spared() {
    for (options, wanted) in [
        ("a", "appendfsync always"),
        ("a,b,c", "sync-commit yes,min-sync-replicas 1,appendfsync always"),
        ("a,b,c --replicas 1", "sync-commit yes,appendfsync always"),
        ("a,b,c --shards 3", "sync-commit yes,appendfsync always"),
        ("a,b,c --shards 3 --replicas 2", "sync-commit yes,min-sync-replicas 1,appendfsync always"),
        ("a,b,c --no-sync-commit", ""),
        ("a --no-sync-commit", ""),
    ] {
        let dir = TempDir::new("init");
        assert_eq!(init(&format!("--hosts {options}"), &dir).code, 0);
        let is_rule =
            |line: &&str| ["sync-commit ", "min-sync-", "appendfsync"].iter().any(|it| line.starts_with(it));
        for text in files(&dir.path().join("new/hosts")).values() {
            assert_eq!(text.lines().filter(is_rule).collect::<Vec<_>>().join(","), wanted, "{options}");
        }
    }
}

#[test]
fn without_sync_commit_a_replica_may_take_over_after_a_restart_of_all_nodes() {
    let dir = TempDir::new("init");
    assert_eq!(init("--hosts a,b,c --no-sync-commit", &dir).code, 0);
    assert!(
        files(dir.path())[&dir.path().join("new/hosts/a/ringslot.conf")]
            .contains("\ncluster-replica-validity-factor 0\n")
    );
}

#[test]
#[ignore = "needs namespaces and HAProxy: make test-all"]
fn the_balancer_starts_without_its_address_and_the_names_of_its_hosts() {
    in_own_network(|| {
        let dir = TempDir::new("init");
        assert_eq!(init("--hosts a.invalid,b.invalid,c.invalid --one-address 10.9.8.7", &dir).code, 0);
        let file = dir.path().join("new/balancer/haproxy.cfg");
        let text = fs::read_to_string(&file).expect("it is there");
        assert!(
            text.contains("option clitcpka") && text.contains("a.invalid:6380 init-addr none resolvers"),
            "{text}"
        );
        assert!(text.contains("a.invalid:6380 init-addr libc,none backup"), "{text}");
        let mut balancer = Command::new("/usr/sbin/haproxy")
            .arg("-db")
            .arg("-f")
            .arg(file)
            .spawn()
            .expect("HAProxy is there");
        // The kernel lists 10.9.8.7:6379 in this form.
        let listens =
            || fs::read_to_string("/proc/net/tcp").is_ok_and(|sockets| sockets.contains("0708090A:18EB"));
        let has_listened = wait::until(Duration::from_secs(60), || listens().then_some(())).is_some();
        _ = (balancer.kill(), balancer.wait());
        assert!(has_listened);
    });
}

#[test]
fn what_would_not_work_is_refused_and_leaves_nothing() {
    for (options, reason) in [
        ("a,b", "three hosts"),
        ("a --shards 3", "three hosts"),
        ("a,b,A", "twice"),
        ("a,b,10.0.0.1", "either"),
        ("a,b,c --shards 3 --replicas 0", "cannot fail over"),
        ("a,b,c --replicas 3", "host of its own"),
        ("a,b,c,d --shards 3", "evenly"),
        ("a,b,c --shards 4 --replicas 2", "half of the primaries"),
        ("a,b,c --shards 3 --maxmemory 70%", "more than 100%"),
        ("a,b,c --shards 33", "at most"),
        ("a,b,c --shards 3 --one-address d", "one shard"),
        ("a,b,c --one-address a:6380", "port 6380 twice"),
        ("a,b,c --port 60000", "no port 70000"),
        ("a,b,c --shards 3 --admin-port 65535", "no port 65536"),
        ("../a", "a host is like"),
        ("a:6379", "a host is like"),
        ("10.0.0.256", "a host is like"),
        ("0.0.0.0", "others reach"),
        ("a --maxmemory 4", "4gb"),
        ("a --backup-to /backups", "remote of rclone"),
    ] {
        let dir = TempDir::new("init");
        let Answer { code, text } = init(&format!("--hosts {options}"), &dir);
        assert!(code != 0 && text.contains(reason), "{options}: {text}");
        assert!(!dir.path().join("new").exists());
    }
}
