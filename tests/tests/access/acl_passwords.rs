//! Tests that no ordinary step removes a password or brings an old one back, and that no log shows one.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime};

use crate::access::acl::{assert_closed, client_of, raw_reply, say};
use crate::access::acl_cluster::{join, node};
use ringslot_tests::nodes::{self, join_halves};
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir, free_port, refusal};
use ringslot_tests::wait;

const PATIENCE: Duration = Duration::from_secs(60);

/// A file that a node reads.
struct File {
    path: PathBuf,
    _folder: TempDir,
}

impl File {
    fn with(text: &str) -> File {
        let folder = TempDir::new("passwords");
        let file = File { path: folder.path().join("file"), _folder: folder };
        file.write(text);
        file
    }

    fn write(&self, text: &str) {
        fs::write(&self.path, text).expect("written");
    }

    /// Makes the file newer than all changes of a test.
    fn touch(&self) {
        let file = fs::File::options().write(true).open(&self.path).expect("it is there");
        file.set_modified(SystemTime::now() + 10 * PATIENCE).expect("a later time");
    }

    fn name(&self) -> &str {
        self.path.to_str().expect("UTF-8")
    }
}

fn admits(server: &Server, user: &str, password: &str) -> bool {
    // A node closes its clients once when it takes the password of its cluster.
    let auth = ["AUTH", user, password];
    !server.client().try_call(&auth).unwrap_or_else(|_| server.client().call(&auth)).is_error()
}

/// Whether `pw` is a password of the user, and `old` is none.
fn has_new_password(server: &Server, user: &str) -> bool {
    admits(server, user, "pw") && !admits(server, user, "old")
}

#[track_caller]
fn await_true(what: &str, mut holds: impl FnMut() -> bool) {
    wait::until(PATIENCE, || holds().then_some(())).expect(what);
}

#[test]
fn a_saved_acl_file_does_not_undo_requirepass() {
    let file = File::with("");
    let server = Setup::subject(1).with("aclfile", file.name()).in_config_file().start();
    let mut admin = server.client();
    for line in ["ACL SAVE", "CONFIG SET requirepass old", "ACL LOAD", "CONFIG REWRITE"] {
        say(&mut admin, line).ok();
    }
    assert!(!admits(&server, "default", "any"));
    let server = server.crash().start_again();
    assert!(!admits(&server, "default", "any"), "the file has nopass");

    let mut admin = server.client();
    for line in ["AUTH old", "ACL SAVE", "CONFIG SET requirepass pw", "ACL LOAD"] {
        say(&mut admin, line).ok();
    }
    assert!(has_new_password(&server, "default"));
    assert!(say(&mut admin, "CONFIG REWRITE").text().contains("Send ACL SAVE first"));
    say(&mut admin, "ACL SAVE").ok();
    let stopped = server.crash();
    assert!(
        stopped.refusal().contains("'requirepass' is none of the passwords"),
        "the configuration has 'old'"
    );

    // An edit holds, and a line that is gone opens nothing.
    file.write("user default on >old ~* &* +@all\n");
    let server = stopped.start_again();
    let mut admin = server.client();
    say(&mut admin, "AUTH old").ok();
    for text in ["user default on >pw ~* &* +@all\n", "", "user default on nopass ~* &* +@all\n"] {
        file.write(text);
        say(&mut admin, "ACL LOAD").ok();
        assert!(has_new_password(&server, "default"), "{text}");
    }
    server.await_log("keeps its password in spite of 'nopass'");
}

#[test]
fn an_acl_file_of_version_0_6_0_holds_against_requirepass() {
    // The hash is that of "secret".
    let file = File::with(
        "user default on sanitize-payload #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b ~* &* +@all\n",
    );
    let server = Setup::subject(1).with("aclfile", file.name()).with("requirepass", "old").start();
    server.await_log("'requirepass' has no effect");
    assert!(admits(&server, "default", "secret") && !admits(&server, "default", "old"));
}

#[test]
fn acl_load_on_another_node_undoes_no_shared_revocation() {
    let text = "user app on >old +get\nuser gone on >old\nuser locked on >old\n";
    let files = [File::with(text), File::with(text)];
    let [a, b] = files.each_ref().map(|file| node().with("aclfile", file.name()).start());
    join_halves(&a, &b);
    let mut admin = a.client();
    for line in [
        "ACL SETUSER app resetpass >pw",
        "ACL DELUSER gone",
        "ACL SETUSER locked off",
        "CONFIG SET requirepass pw",
    ] {
        assert!(!say(&mut admin, line).is_error(), "{line}");
    }
    await_true("the changes spread", || !admits(&b, "default", "old") && !admits(&b, "locked", "old"));
    files[1].write(&format!("{}user new on >pw\n", text.replace("+get", "+get +ping")));
    say(&mut client_of(&b, "default"), "ACL LOAD").ok();
    await_true("the file spreads", || admits(&a, "new", "pw"));
    for server in [&a, &b] {
        assert!(has_new_password(server, "default") && has_new_password(server, "app"));
        assert!(!admits(server, "gone", "old") && !admits(server, "locked", "old"));
        assert_eq!(say(&mut client_of(server, "app"), "PING").text(), "PONG");
    }

    // A password is removed when the operator says so.
    say(&mut admin, "ACL SETUSER default nopass").ok();
    await_true("the removal spreads", || admits(&b, "default", "any"));
}

#[test]
fn acl_load_after_a_restart_takes_only_the_lines_that_were_edited() {
    let file = File::with("user app on >old +get\nuser edited on >old\nuser gone on >old\n");
    let server = node().with("aclfile", file.name()).start();
    nodes::own_all_slots(&server);
    for user in ["app", "edited"] {
        server.client().call(&["ACL", "SETUSER", user, "resetpass", ">pw"]).ok();
    }
    assert_eq!(say(&mut server.client(), "ACL DELUSER gone").integer(), 1);
    let server = server.crash();
    file.write("user app on >old +get +ping\nuser edited on >newest\nuser gone on >old\n");
    file.touch();
    let server = server.start_again().crash().start_again();
    say(&mut server.client(), "ACL LOAD").ok();
    assert!(has_new_password(&server, "app") && admits(&server, "edited", "newest"));
    assert!(!admits(&server, "gone", "old"));
    assert_eq!(say(&mut client_of(&server, "app"), "PING").text(), "PONG");
}

#[test]
fn a_node_that_lacks_the_record_of_its_lines_keeps_later_revocations() {
    let file = File::with("user app on >old\n");
    let server = node().with("aclfile", file.name()).start();
    nodes::own_all_slots(&server);
    server.client().call(&["ACL", "SETUSER", "app"]).ok();
    let server = server.crash();
    fs::remove_file(server.dir().join("nodes.conf.userlines")).expect("it is there");
    file.touch();
    let server = server.start_again();
    say(&mut server.client(), "ACL SETUSER app resetpass >pw").ok();
    say(&mut server.client(), "ACL LOAD").ok();
    assert!(has_new_password(&server, "app"));
}

#[test]
fn an_edited_password_of_a_shared_user_reaches_all_nodes_with_the_first_restart() {
    for (directive, user, line) in [
        ("include", "app", "user app on >old ~shop:* +@all\n"),
        ("aclfile", "app", "user app on >old ~shop:* +@all\n"),
        ("include", "default", "requirepass old\n"),
    ] {
        let files = [(); 2].map(|()| File::with(line));
        let [a, b] = files.each_ref().map(|file| node().with(directive, file.name()).start());
        let ask = |server: &Server, password: &str, line: &str| {
            let mut client = server.client();
            client.call(&["AUTH", user, password]).ok();
            say(&mut client, line)
        };
        ask(&a, "old", "CLUSTER ADDSLOTSRANGE 0 16383").ok();
        ask(&a, "old", &format!("CLUSTER MEET 127.0.0.1 {}", b.port())).ok();
        // The command comes after the edit, and is about another part of the user.
        files[0].write(&line.replace("old", "pw"));
        ask(&a, "old", &format!("ACL SETUSER {user} -flushall")).ok();
        let is_forbidden = |server: &Server, password: &str| {
            ask(server, password, "ACL LIST").items().iter().any(|it| it.text().contains("-flushall"))
        };
        await_true("the command spreads", || is_forbidden(&b, "old"));
        let a = a.stop().start_again();
        assert!(has_new_password(&a, user), "{line}");
        await_true("the edit spreads", || has_new_password(&b, user));
        // This node's file is not edited yet.
        let b = b.stop().start_again();
        assert!(has_new_password(&b, user) && is_forbidden(&b, "pw"), "{line}");
    }
}

#[test]
fn a_line_that_repeats_an_earlier_command_brings_back_no_permission() {
    let file = File::with("user app on >pw ~shop:* +@all\n");
    let server = node().with("include", file.name()).start();
    nodes::own_all_slots(&server);
    say(&mut server.client(), "ACL SETUSER app ~pay:*").ok();
    file.write("user app on >pw ~pay:* ~shop:* +@all\n");
    say(&mut server.client(), "ACL SETUSER app resetkeys ~shop:*").ok();
    file.write("user app on >pw ~pay:* ~shop:* +@all\ntimeout 300\n");
    let stopped = server.stop();
    assert!(stopped.refusal().contains("the cluster has changed the same part of it, perhaps later"));

    // Files that stay as they are until the command leave no doubt.
    file.write("user app on >pw ~shop:* +@all\n");
    let server = stopped.start_again();
    say(&mut server.client(), "ACL SETUSER app ~cart:*").ok();
    file.write("user app on >pw ~pay:* +@all\n");
    assert!(say(&mut server.stop().start_again().client(), "ACL LIST").items()[0].text().contains("~pay:*"));
}

#[test]
fn a_new_included_file_does_not_undo_a_later_command() {
    let included = TempDir::new("included");
    let pattern = format!("{}/*.conf", included.path().display());
    let server = node().with("include", &pattern).in_config_file().start();
    nodes::own_all_slots(&server);
    say(&mut server.client(), "ACL SETUSER app on >pw ~pay:*").ok();
    fs::write(included.path().join("app.conf"), "user app on >pw ~pay:*\n").expect("written");
    say(&mut server.client(), "ACL SETUSER app off").ok();
    fs::write(included.path().join("other.conf"), "timeout 300\n").expect("written");
    assert!(server.stop().refusal().contains("perhaps later"));
}

#[test]
fn a_changed_option_changes_a_shared_password() {
    let server = node().with("requirepass", "old").start();
    for line in ["CLUSTER ADDSLOTSRANGE 0 16383", "ACL SETUSER default"] {
        let mut admin = server.client();
        say(&mut admin, "AUTH old").ok();
        say(&mut admin, line).ok();
    }
    assert!(has_new_password(&server.stop().with("requirepass", "pw").start_again(), "default"));
}

#[test]
fn a_line_that_may_be_an_accident_stops_the_start() {
    let server = node().with("user", "app on >old").in_config_file().start();
    nodes::own_all_slots(&server);
    let [file, record] = ["server.conf", "nodes.conf.userlines"].map(|name| server.dir().join(name));
    let write = |text: &str| fs::write(&file, text).expect("written");
    let first = fs::read_to_string(&file).expect("its file");
    for line in ["ACL SETUSER app resetpass >interim", "CONFIG REWRITE", "ACL SETUSER app resetpass >pw"] {
        say(&mut server.client(), line).ok();
    }
    // What CONFIG REWRITE has written is no edit.
    write(&fs::read_to_string(&file).expect("its file"));
    let server = server.crash().start_again();
    assert!(has_new_password(&server, "app") && !admits(&server, "app", "interim"));

    let stopped = server.stop();
    write(&first);
    assert!(stopped.refusal().contains("a password of the user 'app' that the cluster has revoked"));
    let without_line = first.replace("user app on >old\n", "");
    write(&without_line);
    assert!(stopped.refusal().contains("send ACL DELUSER app"));
    // Version 0.9 has no record.
    fs::remove_file(&record).expect("it is there");
    write(&first);
    assert!(stopped.refusal().contains("takes a password that the configuration does not"));
    write(&without_line);
    assert!(has_new_password(&stopped.start_again(), "app"));
}

#[test]
fn a_node_that_joins_with_users_of_its_own_takes_no_password() {
    let (member, new) = (node().with("requirepass", "pw").start(), node().start());
    let mut admin = client_of(&member, "default");
    for line in ["CLUSTER ADDSLOTSRANGE 0 16383", "ACL SETUSER app on >pw"] {
        say(&mut admin, line).ok();
    }
    for line in ["ACL SETUSER default -flushall", "ACL SETUSER app on >old", "ACL SETUSER own on >pw"] {
        say(&mut new.client(), line).ok();
    }
    join(&new, &member);
    await_true("they agree", || {
        ["default", "app", "own"]
            .iter()
            .all(|user| has_new_password(&new, user) && has_new_password(&member, user))
    });
}

#[test]
fn a_node_that_lacks_the_configured_password_of_its_cluster_takes_it() {
    let only_settings = node().with("acl-cluster", "no").with("config-cluster", "yes");
    for (setup, (directive, value)) in [
        (node(), ("requirepass", "pw")),
        (only_settings, ("user default off", "-@all")),
        (node(), ("user default on nopass", "+ping")),
    ] {
        let member = setup.clone().with(directive, value).with("user admin on >pw", "+@all").start();
        say(&mut client_of(&member, "admin"), "CLUSTER ADDSLOTSRANGE 0 16383").ok();
        let new = setup.start();
        let mut early = new.client();
        say(&mut early, "AUTH default any").ok();
        say(&mut client_of(&member, "admin"), &format!("CLUSTER MEET 127.0.0.1 {}", new.port())).ok();
        new.await_log("takes their user 'default'");
        assert_closed(early);
        for line in ["CONFIG GET cluster-secret", "ACL SETUSER guest on >pw", "CONFIG SET timeout 1"] {
            await_true(line, || {
                new.client().try_call(&line.split(' ').collect::<Vec<_>>()).is_ok_and(|it| it.is_error())
            });
        }
        if directive == "requirepass" {
            assert!(has_new_password(&new, "default"));
            // The password is in no ledger, so the configuration still changes it.
            assert!(admits(&new.stop().with("requirepass", "next").start_again(), "default", "next"));
        }
    }
}

/// Starts three members that share everything, each with an ACL file of this text. `default` has to take the password `pw`.
fn three_members(users: &str) -> ([File; 3], [Server; 3]) {
    let files = [(); 3].map(|()| File::with(users));
    let servers = files
        .each_ref()
        .map(|file| node().with("config-cluster", "yes").with("aclfile", file.name()).start());
    let ask = |at: usize, line: &str| say(&mut client_of(&servers[at], "default"), line);
    for at in 0..3 {
        ask(at, &format!("CLUSTER MEET 127.0.0.1 {}", servers[(at + 1) % 3].port())).ok();
    }
    for at in 0..3 {
        await_true("they know each other", || ask(at, "CLUSTER NODES").text().matches("master").count() == 3);
        ask(at, "CLUSTER SAVECONFIG").ok();
    }
    (files, servers)
}

#[test]
fn a_member_that_has_lost_its_password_takes_no_anonymous_change() {
    let (files, [a, b, c]) = three_members("user default on >pw ~* &* +@all\n");
    let refuses = |server: &Server| {
        let library = "#!lua name=l\nredis.register_function('f', function() end)";
        for command in [
            &["FUNCTION", "LOAD", library][..],
            &["ACL", "SETUSER", "guest", "on", ">pw"],
            &["CONFIG", "SET", "timeout", "77"],
            &["CONFIG", "SET", "requirepass", "other"],
            &["FUNCTION", "DELETE", "l"],
            &["FUNCTION", "FLUSH"],
        ] {
            // A lockdown closes the connection.
            let reply = server.client().try_call(command);
            assert!(reply.iter().all(|it| it.is_error()), "{command:?}: {reply:?}");
        }
    };
    let id_of_b = say(&mut client_of(&b, "default"), "CLUSTER MYID").text();
    files[0].write("");
    let a = a.stop().start_again();
    refuses(&a);
    a.await_log("A rolling restart cannot remove a password");
    assert!(!admits(&a, "guest", "pw"));

    // The node hears nobody, and remembers the password.
    let [a, b, _c] = [a, b, c].map(Server::crash);
    let a = a.start_again();
    // Alone, it would take any change. The first round comes while the node waits for answers, and the second after that.
    for _ in 0..2 {
        for line in ["CLUSTER RESET", "CLUSTER RESET HARD", &format!("CLUSTER FORGET {id_of_b}")] {
            let reply = say(&mut a.client(), line).text();
            assert!(reply.starts_with("LOADING") || reply.starts_with("NOPERM"), "{line}: {reply}");
        }
        refuses(&a);
    }

    // The node remembers nothing, and hears a minority.
    let (a, b) = (a.crash(), b.start_again());
    fs::remove_file(a.dir().join("nodes.conf.closed")).expect("it is there");
    let a = a.start_again();
    a.await_log("has or had one");
    refuses(&a);
    say(&mut a.client(), "CONFIG SET requirepass pw").ok();
    assert!(has_new_password(&a, "default") && !admits(&b, "guest", "pw"));
}

#[test]
fn a_library_that_is_loaded_while_its_node_joins_replaces_none_of_the_cluster() {
    let library =
        |text: &str| format!("#!lua name=l\nredis.register_function('f', function() return '{text}' end)");
    let setup = node().with("config-cluster", "yes");
    let member = setup.clone().with("requirepass", "pw").start();
    let mut admin = client_of(&member, "default");
    say(&mut admin, "CLUSTER ADDSLOTSRANGE 0 16383").ok();
    assert_eq!(admin.call(&["FUNCTION", "LOAD", &library("own")]).text(), "l");
    // The loop makes each load slow, so that one is under way when the node joins.
    let slow = library("other") + "\nfor _ = 1, 1000000 do end";
    let (new, load) = (setup.start(), ["FUNCTION", "LOAD", "REPLACE", &slow]);
    let mut anonymous = new.client();
    assert_eq!(anonymous.call(&load).text(), "l");
    std::thread::scope(|scope| {
        scope.spawn(|| while anonymous.try_call(&load).is_ok_and(|it| !it.text().starts_with("NOAUTH")) {});
        say(&mut admin, &format!("CLUSTER MEET 127.0.0.1 {}", new.port())).ok();
    });
    await_true("the new node has the cluster's library", || {
        let listed = say(&mut client_of(&new, "default"), "FUNCTION LIST WITHCODE");
        listed
            .items()
            .iter()
            .flat_map(|it| it.items())
            .any(|it| matches!(it, Value::Bulk(code) if *code == library("own").into_bytes()))
    });
    assert_eq!(say(&mut admin, "FCALL f 0").text(), "own");
}

#[test]
fn a_cluster_without_a_password_takes_changes_while_nodes_are_down_or_get_one() {
    let (files, [a, b, c]) = three_members("");
    let [a, b, c] = [a, b, c].map(Server::crash);
    let a = a.start_again();
    say(&mut a.client(), "ACL SETUSER first on >pw").ok();
    files[2].write("user default on >pw ~* &* +@all\n");
    let (b, c) = (b.start_again(), c.start_again());
    say(&mut b.client(), "ACL SETUSER second on >pw").ok();
    await_true("the users spread", || ["first", "second"].iter().all(|user| admits(&c, user, "pw")));
}

#[test]
fn a_member_of_a_cluster_without_a_password_can_leave_it_right_after_its_start() {
    let (_files, servers) = three_members("");
    let [a, _b, _c] = servers.map(Server::crash);
    let a = a.start_again();
    say(&mut a.client(), "CLUSTER RESET").ok();
    say(&mut a.client(), "ACL SETUSER own on >pw").ok();
}

#[test]
fn requirepass_holds_in_a_cluster_that_shares_default_without_a_password() {
    let (member, new) = (node().start(), node().with("requirepass", "pw").start());
    say(&mut member.client(), "CLUSTER ADDSLOTSRANGE 0 16383").ok();
    // Only a node that knows others removes a password for the cluster.
    let other = node().start();
    join(&other, &member);
    wait::until_ok("they know each other", PATIENCE, || nodes::agree(&[&member, &other]));
    for line in ["ACL SETUSER default >old", "ACL SETUSER default nopass"] {
        let mut admin = member.client();
        say(&mut admin, "AUTH default old").ok();
        say(&mut admin, line).ok();
    }
    let new = new.crash().start_again();
    join(&member, &new);
    new.await_log("keeps its password on this node");
    assert!(has_new_password(&new, "default"));
    assert!(has_new_password(&member.crash().with("requirepass", "pw").start_again(), "default"));
}

#[test]
fn a_user_on_the_command_line_of_one_node_lets_an_operator_unlock_all() {
    let [a, b] = [(); 2].map(|()| node().start());
    join_halves(&a, &b);
    say(&mut a.client(), "ACL SETUSER default off").ok();
    await_true("the slip spreads", || !admits(&b, "default", "pw"));
    let a = a.crash().with("user rescue on >pw", "+@all").start_again();
    say(&mut client_of(&a, "rescue"), "ACL SETUSER default on >pw").ok();
    await_true("the correction spreads", || has_new_password(&b, "default"));
    assert!(!admits(&b, "rescue", "pw"));
}

#[test]
fn config_rewrite_leaves_users_and_secrets_in_their_included_file() {
    let file = File::with("requirepass old\nuser app on >old\n");
    let server = Setup::subject(1).with("include", file.name()).in_config_file().start();
    let mut admin = server.client();
    for line in ["AUTH old", "ACL SETUSER added on >pw", "CONFIG REWRITE"] {
        say(&mut admin, line).ok();
    }
    for change in ["ACL SETUSER app resetpass >other", "ACL DELUSER app"] {
        say(&mut admin, change);
        let refusal = say(&mut admin, "CONFIG REWRITE").text();
        assert!(refusal.starts_with("ERR") && refusal.contains("app"), "{refusal}");
    }
    file.write("requirepass pw\nuser app on >pw\n");
    let server = server.crash().start_again();
    assert!(["default", "app", "added"].iter().all(|user| has_new_password(&server, user)));
}

#[test]
fn files_whose_lines_end_with_cr_are_read() {
    let users = File::with("# users\ruser app on >pw\r");
    let main = File::with(&format!("# secrets\rrequirepass pw\raclfile {}\r", users.name()));
    let server = Setup::subject(1).with("include", main.name()).start();
    assert!(has_new_password(&server, "default") && has_new_password(&server, "app"));

    let password = File::with("\u{feff}pw\rthe password of default\r");
    let backup = Command::new(&Program::subject().path)
        .args([
            "backup",
            "--from",
            &format!("127.0.0.1:{}", server.port()),
            "--password-file",
            password.name(),
        ])
        .arg("--to")
        .arg(server.dir().join("backup"))
        .output()
        .expect("it runs");
    assert!(backup.status.success(), "{backup:?}");
}

#[test]
fn no_log_has_a_password_that_is_mistyped_or_quoted() {
    let setup = Setup::subject(1).with("requirepass=hunter2", "");
    let log = refusal("an option with =", &setup, free_port(), TempDir::new("passwords").path());
    assert!(log.contains("requirepass") && !log.contains("hunter2"), "{log}");

    let setup = || Setup::subject(1).cluster().with("rename-command", "auth \"\"").in_config_file();
    let (primary, other) = (setup().start(), setup().with("masterauth", "hunter2").start());
    join_halves(&other, &primary);
    let (mut client, target) = (other.client(), nodes::my_id(&mut primary.client()));
    say(&mut client, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE {target}")).ok();
    let mut jobs = String::new();
    await_true("the export fails", || {
        jobs = raw_reply(&mut client, "CLUSTER GETSLOTMIGRATIONS");
        jobs.contains("unknown command")
    });
    let import = say(&mut client, "CLUSTER MIGRATION IMPORT 16383 16383").text();
    let address = format!("127.0.0.1 {}", primary.port());
    let replica = Setup::subject(1).with("masterauth", "hunter2").with("replicaof", &address).start();
    replica.await_log("unknown command");
    let tool = Command::new(&Program::subject().path)
        .args(["backup", "--from", &address.replace(' ', ":"), "--to"])
        .arg(primary.dir().join("backup"))
        .env("REDISCLI_AUTH", "hunter2")
        .output()
        .expect("it runs");
    let said = String::from_utf8_lossy(&[tool.stdout, tool.stderr].concat()).into_owned();
    assert!(said.contains("unknown command"), "{said}");
    for shown in [jobs, import, said, other.log(), replica.log()] {
        assert!(!shown.contains("hunter2"), "{shown}");
    }
}
