//! What the subcommands of `ringslot init` do to the files. tests/deploy/changing.py and growing.py do their steps on hosts.
//!
//! `0.8.txt` and `0.9.txt` have the directories that these releases write for the command in production.md, file by file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::Command;

use ringslot_tests::program::Program;
use ringslot_tests::server::TempDir;

use super::{files, init, secrets};

const OF_GUIDE: &str =
    "--hosts 10.0.0.1,10.0.0.2,10.0.0.3 --one-address 10.0.0.10 --tls --backup-to s3://backups/production";
const SAMPLES: [&str; 2] = [include_str!("0.8.txt"), include_str!("0.9.txt")];
const BALANCER: &str = "balancer/haproxy.cfg";

struct SetUp(TempDir);

impl SetUp {
    fn new(options: &str) -> SetUp {
        let dir = TempDir::new("init");
        assert_eq!(init(options, &dir).code, 0, "{options}");
        SetUp(dir)
    }

    /// Returns the set-up of the guide, as each release has written it.
    fn of_each_release() -> Vec<SetUp> {
        let unpack = |sample: &str| {
            let set_up = SetUp(TempDir::new("init"));
            for (name, text) in sample.split("==> ").filter_map(|file| file.split_once(" <==\n")) {
                set_up.write(name, text);
            }
            set_up
        };
        SAMPLES.into_iter().map(unpack).chain([SetUp::new(OF_GUIDE)]).collect()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("new").join(name)
    }

    #[track_caller]
    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().expect("a folder")).expect("our own directory");
        fs::write(self.path(name), text).expect("our own file");
    }

    fn edit(&self, name: &str, edit: impl Fn(String) -> String) {
        self.write(name, &edit(self.read(name)));
    }

    fn files(&self) -> BTreeMap<PathBuf, String> {
        files(self.0.path())
    }

    fn attempt(&self, folder: &str, change: &str) -> (bool, String) {
        let mut command = Command::new(Program::subject().path);
        let output = command
            .arg("init")
            .args(change.split(' '))
            .current_dir(self.path(folder))
            .output()
            .expect("it starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(secrets(&text).count(), 0, "{text}");
        (output.status.success(), text)
    }

    /// Makes a change, which must keep every secret and key. Returns what it prints.
    #[track_caller]
    fn change(&self, change: &str) -> String {
        let before = self.files();
        let (is_done, text) = self.attempt("", change);
        assert!(is_done, "{change}: {text}");
        let after = self.files();
        for (path, old) in before {
            let removed = || PathBuf::from(path.to_string_lossy().replace("/hosts/", "/removed/"));
            let new = after.get(&path).unwrap_or_else(|| &after[&removed()]);
            assert!(secrets(&old).all(|secret| new.contains(secret)), "{change}: {path:?}");
            assert!(!old.contains("-----BEGIN") || old == *new, "{change}: {path:?}");
        }
        text
    }

    #[track_caller]
    fn refuses(&self, change: &str, reason: &str) {
        let before = self.files();
        let (is_done, text) = self.attempt("", change);
        assert!(!is_done && text.contains(reason), "{change}: {text}");
        assert!(self.files() == before && !self.path(".change").exists(), "{change}");
    }

    /// Returns the value of a directive in the files of all nodes with this name, if that is the same.
    #[track_caller]
    fn value(&self, file: &str, name: &str) -> String {
        let of_file = |(path, text): (PathBuf, String)| {
            let value =
                text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap_or_default();
            path.ends_with(file).then(|| value.to_owned())
        };
        let mut values: BTreeSet<String> =
            files(&self.path("hosts")).into_iter().filter_map(of_file).collect();
        assert_eq!(values.len(), 1, "{name}: {values:?}");
        values.pop_first().unwrap_or_default()
    }

    fn servers(&self, file: &str) -> Vec<String> {
        self.read(file)
            .lines()
            .filter_map(|line| Some(line.trim().strip_prefix("server ")?.to_owned()))
            .collect()
    }
}

#[test]
fn a_new_host_gets_the_files_of_any_release_with_the_edits_of_the_operator() {
    for set_up in SetUp::of_each_release() {
        for number in 1..=3 {
            let lines = format!("# Ours.\r\nnotify-keyspace-events Ex\r\navailability-zone zone{number}\r\n");
            set_up.edit(&format!("hosts/10.0.0.{number}/ringslot.conf"), |text| text + &lines);
        }
        set_up.write("hosts/10.0.0.1/notes.txt", "ours");
        set_up.edit(BALANCER, |text| text + "\nlisten web\n    bind :80\n    server web 10.0.0.1:8080\n");
        let old = set_up.read("hosts/10.0.0.1/ringslot.conf").replace('\r', "");

        let printed = set_up.change("add-host 10.0.0.4");
        assert!(
            printed.contains("in the new files: availability-zone.") && !printed.contains("backup"),
            "{printed}"
        );
        let first = set_up.read("hosts/10.0.0.1/ringslot.conf");
        let grown = old.replace("10.0.0.3:7000", "10.0.0.3:7000 10.0.0.4:7000");
        assert_eq!(first, grown.replace("cluster-replicas 2", "cluster-replicas 3"));
        let moved = first.replace(" 10.0.0.1\n", " 10.0.0.4\n").replace("at 10.0.0.1", "at 10.0.0.4");
        assert_eq!(set_up.read("hosts/10.0.0.4/ringslot.conf"), moved);
        assert_eq!(set_up.read("hosts/10.0.0.4/notes.txt"), "ours");
        let key = set_up.path("hosts/10.0.0.4/node.key").metadata().expect("it is there");
        assert_eq!(key.permissions().mode() & 0o077, 0);

        let printed = set_up.change("remove-host 10.0.0.1");
        let seeds = "--from 10.0.0.2:7000,10.0.0.3:7000,10.0.0.4:7000";
        assert!(
            printed.contains(seeds) && set_up.read("backup/ringslot-backup").contains(seeds),
            "{printed}"
        );
        assert_eq!(
            set_up.value("ringslot.conf", "cluster-join"),
            "10.0.0.2:7000 10.0.0.3:7000 10.0.0.4:7000"
        );
        assert_eq!(set_up.value("ringslot.conf", "cluster-replicas"), "2");
        let servers =
            ["node2 10.0.0.2:6380", "node3 10.0.0.3:6380", "node4 10.0.0.4:6380", "web 10.0.0.1:8080"];
        assert_eq!(set_up.servers(BALANCER), servers);
        assert!(!set_up.path("hosts/10.0.0.1").exists() && set_up.read("README.txt").contains(seeds));
    }
}

#[test]
fn shards_come_and_go_and_the_one_address_returns() {
    for set_up in SetUp::of_each_release() {
        let (url, balancer) = (set_up.read("secrets/app.url"), set_up.read(BALANCER));
        set_up.refuses("add-shard 10.0.0.4,10.0.0.5,10.0.0.6", "one-address off");
        set_up.change("one-address off");
        assert_eq!(set_up.read("secrets/app.url"), url.replace("10.0.0.10:6379", "10.0.0.1:7000"));
        set_up.refuses("add-shard 10.0.0.4,10.0.0.5", "whole shards");
        set_up.change("add-shard 10.0.0.4,10.0.0.5,10.0.0.6");
        let values = || {
            ["cluster-shards", "cluster-replicas", "tls-plain-port"]
                .map(|name| set_up.value("ringslot.conf", name))
        };
        assert_eq!(values(), ["2", "2", ""]);
        set_up.refuses("one-address on", "remove-shard");
        set_up.change("remove-shard 10.0.0.4,10.0.0.5,10.0.0.6");
        set_up.edit(BALANCER, |text| text.replace("    disabled", "\tdisabled"));
        set_up.change("one-address on");
        assert_eq!(values(), ["1", "2", "6380"]);
        assert_eq!((set_up.read("secrets/app.url"), set_up.read(BALANCER)), (url, balancer));
    }
}

#[test]
fn a_cache_has_its_own_ports_secrets_and_limit_and_follows_the_hosts() {
    for set_up in SetUp::of_each_release() {
        set_up.refuses("add-instance cache --cache --maxmemory 20%", "add up to 90%");
        set_up.refuses("add-instance cache --cache --maxmemory 1gb", "--host-memory");
        set_up.refuses("add-instance cache --cache --maxmemory 2gb --host-memory 16gb", "add up to 82%");
        set_up.refuses("add-instance cache --maxmemory 5% --port-offset 1", "not free");
        set_up.refuses("add-instance cache --maxmemory 5% --backup-to s3://backups/production", "wrong one");
        set_up.change("add-instance cache --cache --maxmemory 20% --first-maxmemory 50%");
        set_up.refuses("add-instance cache --maxmemory 5%", "already");
        set_up.change("add-instance team --maxmemory 10% --backup-to s3://backups/team");
        fs::rename(set_up.path("secrets/team"), set_up.path("team")).expect("our own folder");
        set_up.refuses("add-host 10.0.0.4", "secrets/team/admin.password is missing");
        fs::rename(set_up.path("team"), set_up.path("secrets/team")).expect("our own folder");
        set_up.write("hosts/10.0.0.2/old.conf", &set_up.read("hosts/10.0.0.2/ringslot.conf"));
        set_up.change("add-host 10.0.0.4 --replace 10.0.0.1");

        let names = [
            "tls-port",
            "tls-plain-port",
            "admin-port",
            "maxmemory",
            "maxmemory-policy",
            "appendonly",
            "sync-commit",
        ];
        let compress = ["ringslot.conf", "cache.conf"].map(|file| set_up.value(file, "value-compression"));
        assert_eq!(compress, ["", "yes"]);
        let values = |file| names.map(|name| set_up.value(file, name)).join(" ");
        assert_eq!(values("ringslot.conf"), "7000 6380 9121 50% noeviction yes yes");
        assert_eq!(values("cache.conf"), "7100 6480 9221 20% allkeys-adaptive no ");
        assert_eq!(values("team.conf"), "7200 6580 9321 10% noeviction yes yes");
        let all = ["ringslot", "cache", "team"]
            .map(|name| set_up.read(&format!("hosts/10.0.0.4/{name}.conf")))
            .concat();
        assert_eq!(secrets(&all).count(), secrets(&all).collect::<BTreeSet<_>>().len());
        assert!(set_up.read("secrets/cache/app.url").ends_with("@10.0.0.10:6479\n"));
        assert_eq!(set_up.servers(BALANCER).len(), 9);
        assert!(
            ["bind 10.0.0.10:6579", "node4 10.0.0.4:6480"]
                .iter()
                .all(|it| set_up.read(BALANCER).contains(it))
        );
        assert!(
            set_up
                .read("backup/ringslot-backup-team")
                .contains("--from 10.0.0.2:7200,10.0.0.3:7200,10.0.0.4:7200")
        );
        assert!(
            set_up
                .read("backup/ringslot-backup-team.service")
                .contains("--to /var/lib/ringslot-backup-team ")
        );
    }
}

#[test]
fn a_standby_shares_the_passwords_of_clients_and_no_secret_of_the_nodes() {
    for set_up in SetUp::of_each_release() {
        set_up.change("add-instance cache --cache --maxmemory 10%");
        set_up.refuses("add-standby 10.1.0.1,10.1.0.2 --one-address 10.1.0.10", "name 3 hosts");
        set_up.refuses("add-standby 10.1.0.1,10.1.0.2,10.0.0.3 --one-address 10.1.0.10", "twice");
        set_up.refuses("add-standby 10.1.0.1,10.1.0.2,10.1.0.3", "--one-address");
        let command = "add-standby 10.1.0.1,10.1.0.2,10.1.0.3 --one-address 10.1.0.10";
        set_up.change(command);
        set_up.refuses(command, "exists");
        let theirs = |name: &str| set_up.read(&format!("ringslot-standby/{name}"));
        for (file, is_mirrored) in [("ringslot.conf", true), ("cache.conf", false)] {
            let (source, standby) =
                (set_up.read(&format!("hosts/10.0.0.1/{file}")), theirs(&format!("hosts/10.1.0.1/{file}")));
            let with_secret =
                source.lines().filter(|line| secrets(line).any(|secret| !standby.contains(secret)));
            let new: Vec<&str> = with_secret.map(|line| &line[..9]).collect();
            assert_eq!(new, ["user node", "masteraut", "cluster-s"]);
            assert!(!standby.contains("10.0.0.") && !source.contains("\nstandby yes\n"), "{standby}");
            assert_eq!(standby.contains("\nstandby yes\n"), is_mirrored);
        }
        for name in ["secrets/app.url", "secrets/cache/app.url", "ca.crt", BALANCER] {
            assert_eq!(theirs(name), set_up.read(name).replace("10.0.0.", "10.1.0."), "{name}");
        }
        assert!(theirs("backup/ringslot-backup").contains("--copy-to s3://backups/production-standby\""));
        assert!(theirs("mirror/ringslot-mirror").contains("\nTO='rediss://mirror@10.1.0.1:7000,"));
        assert!(set_up.read("mirror/ringslot-mirror").contains("\nTO='rediss://mirror@10.0.0.1:7000,"));
        let (is_done, text) = set_up.attempt("ringslot-standby", "add-host 10.1.0.4");
        assert!(is_done && theirs("hosts/10.1.0.4/ringslot.conf").contains("\nstandby yes\n"), "{text}");
    }
}

#[test]
fn names_witnesses_and_hosts_with_several_nodes_are_followed() {
    let set_up = SetUp::new("--hosts a,b,node --replicas 1 --one-address front --tls");
    set_up.change("add-host d --replace node");
    let new = set_up.read("hosts/d/ringslot.conf");
    let lines = [
        "cluster-witness yes",
        "cluster-announce-hostname d",
        "admin-hosts d",
        "masteruser node",
        "cluster-replicas 1",
    ];
    assert!(lines.iter().all(|line| new.contains(&format!("\n{line}\n"))), "{new}");
    assert!(set_up.servers(BALANCER)[5].starts_with("node4-dns d:6380 init-addr none"));
    set_up.change("add-instance cache --cache --maxmemory 10%");
    assert!(
        set_up.read("hosts/d/cache.conf").contains("cluster-witness yes")
            && set_up.read(BALANCER).contains("bind :6479")
    );

    let set_up = SetUp::new("--hosts fd00::1,fd00::2,fd00::3 --shards 3");
    set_up.refuses("remove-host fd00::1", "fewer than three hosts");
    assert!(set_up.change("add-shard fd00::4").contains("enable --now ringslot@6379 ringslot@6380"));
    assert_eq!(set_up.value("6380.conf", "cluster-shards"), "4");
    set_up.refuses("remove-host fd00::1", "no replica");
    set_up.change("remove-shard fd00::1");
    assert!(set_up.read("secrets/app.url").ends_with("@[fd00::2]:6379\n"));

    let set_up = SetUp::new("--hosts a");
    set_up.refuses("add-host b,c", "single node");
    set_up.change("add-instance cache --cache --maxmemory 10%");
    assert_eq!(set_up.value("cache.conf", "port"), "6479");
}

#[test]
fn a_change_that_cannot_be_made_leaves_all_as_it_was() {
    let set_up = SetUp::new(OF_GUIDE);
    for (change, reason) in [
        ("add-host 10.0.0.3", "twice"),
        ("add-host d", "either"),
        ("add-host 10.0.0.4 --like 10.0.0.9", "no host of this set-up"),
        ("remove-host 10.0.0.9", "no host of this set-up"),
        ("remove-host 10.0.0.1", "--replace"),
        ("remove-shard 10.0.0.1,10.0.0.2,10.0.0.3", "last shard"),
        ("add-instance ../a --maxmemory 1%", "a name is like"),
        ("add-instance a --maxmemory 1% --hosts 10.0.0.1", "three hosts"),
        ("add-instance a --maxmemory 1% --port-offset 65000", "not free"),
        ("plain-port off ca.crt", "no line with plain-port"),
    ] {
        set_up.refuses(change, reason);
    }
    let other_key = SetUp::new(OF_GUIDE).read("secrets/ca.key");
    let node = "hosts/10.0.0.2/ringslot.conf";
    for (name, text, reason) in [
        ("secrets/ca.key", other_key, "--own-certificates"),
        (
            node,
            set_up.read(node).replace("cluster-replicas 2", "cluster-replicas 1"),
            "differ in cluster-replicas",
        ),
        (node, set_up.read(node).replace("masterauth", "masterauht"), "would refuse hosts/10.0.0.2"),
        (node, set_up.read("hosts/10.0.0.1/ringslot.conf"), "address of another node"),
        (BALANCER, "global\n".into(), "no line `server`"),
    ] {
        let old = set_up.read(name);
        set_up.write(name, &text);
        set_up.refuses("add-host 10.0.0.4", reason);
        set_up.write(name, &old);
    }
    set_up.write("secrets/app.password", "rotated\n");
    set_up.refuses("add-standby 10.1.0.1,10.1.0.2,10.1.0.3 --one-address 10.1.0.10", "--take-secrets");

    // This fails only when the first files have been exchanged.
    set_up.write("removed", "a file in the place of the folder");
    set_up.refuses("add-host 10.0.0.4 --replace 10.0.0.1", "Nothing has changed");
    assert!(!set_up.path("hosts/10.0.0.4").exists());
    fs::rename(set_up.path(node), set_up.path("elsewhere")).expect("our own file");
    symlink(set_up.path("elsewhere"), set_up.path(node)).expect("our own directory");
    set_up.refuses("add-host 10.0.0.4", "symbolic link");
}

#[test]
fn with_its_own_ca_a_set_up_gets_no_certificate_but_a_step() {
    let set_up = SetUp::new(OF_GUIDE);
    fs::remove_file(set_up.path("secrets/ca.key")).expect("our own file");
    let printed = set_up.change("add-host 10.0.0.4 --own-certificates");
    assert!(printed.contains("to name its host, and 10.0.0.10."), "{printed}");
    assert!(
        set_up.path("hosts/10.0.0.4/ca.crt").exists() && !set_up.path("hosts/10.0.0.4/node.key").exists()
    );
}
