//! Tests users on a running node: logins, changes that end connections, files, ACL LOG, renamed commands, and secrets.

use std::fs;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{wait, with_peers};

const PATIENCE: Duration = Duration::from_secs(60);

/// Sends a command whose arguments have no spaces.
pub fn say(client: &mut Client, line: &str) -> Value {
    client.call(&line.split(' ').collect::<Vec<_>>())
}

/// Sends such a command, and returns the bytes of its reply as a text.
pub fn raw_reply(client: &mut Client, line: &str) -> String {
    client.send(&line.split(' ').collect::<Vec<_>>()).expect("sent");
    String::from_utf8_lossy(&client.read_bytes().expect("a reply")).into_owned()
}

/// Returns a client that has logged in with the password `pw`.
pub fn client_of(server: &Server, user: &str) -> Client {
    let mut client = server.client();
    client.call(&["AUTH", user, "pw"]).ok();
    client
}

#[track_caller]
pub fn assert_closed(mut client: Client) {
    assert_eq!(
        client.read_to_close().map(|rest| String::from_utf8_lossy(&rest).into_owned()),
        Ok(String::new())
    );
}

fn await_blocked(admin: &mut Client, clients: u64) {
    wait::until(PATIENCE, || (count(admin, "clients", "blocked_clients") == clients).then_some(()))
        .expect("they block");
}

/// Commands of two clients: `A` is the administrator, and `U` becomes a user.
const DIALOGUE: &str = "
    A ACL SETUSER u on >pw ~k* %R~r* %W~w* &news.* +@all -@dangerous +sort +sort_ro (~x* +get)
    A ACL LIST|A ACL USERS|A ACL GETUSER nobody|A ACL DELUSER default|A ACL DELUSER nobody|A ACL LOAD|A ACL SAVE
    A ACL GENPASS 0|A ACL GENPASS x|A ACL GENPASS 1 2|A ACL CAT nosuch|A ACL CAT a b|A ACL LOG x|A ACL LOG 1 2|A ACL NOSUCH
    A ACL DRYRUN nobody GET k|A ACL DRYRUN u NOSUCH|A ACL DRYRUN u GET|A ACL DRYRUN u CONFIG NOSUCH|A CLIENT KILL USER nobody
    U ACL WHOAMI|U AUTH u wrong|U AUTH nobody pw|U AUTH pw|U HELLO 3 AUTH u wrong|U AUTH u pw|U ACL WHOAMI
    U SET k 1|U SET r 1|U GET w|U SET w 1|U SET w 1 GET|U GET x|U MGET x k|U KEYS *|U CONFIG GET port|U EXISTS w|U COPY r w
    U PUBLISH news.a 1|U PUBLISH other 1|U SPUBLISH other 1|U PSUBSCRIBE news.a*|U SUBSCRIBE news.a other
    U RPUSH kl 2 1|U SORT kl BY k*|U SORT kl GET #|U SORT_RO kl GET k*|U SORT kl BY nosort|U SORT kl STORE r
    U MULTI|U SET r 1|U EXEC
    U MULTI|U SET k 2|U GET r|U PUBLISH news.a 1|U INCR k|A ACL SETUSER u -incr resetchannels resetkeys ~k*|U EXEC
    U MULTI|A ACL SETUSER u -exec|U EXEC|U PING|A ACL SETUSER u +exec
    U EVAL return(redis.call('get','r')) 0|U EVAL return(redis.pcall('incr','k')) 0|U EVAL return(1) 1 r
    U EVAL return(redis.pcall('publish','c','m')) 0|U EVAL return(redis.pcall('save')) 0
    U EVAL return({redis.acl_check_cmd('get','k'),redis.acl_check_cmd('get','r')}) 0
    A ACL SETUSER u %R~*|U SORT kl BY k* GET #|A ACL SETUSER u off|U GET k|U AUTH u pw|U RESET|U ACL WHOAMI
    A ACL SETUSER default >pw|U PING|U RESET|U PING|U MULTI|U EXEC|A CONFIG SET requirepass other|U AUTH pw|A ACL GETUSER default
    A ACL SETUSER default nopass|U PING|A ACL SETUSER default off|U PING|U AUTH default x
    A CONFIG SET acl-pubsub-default allchannels|A ACL SETUSER v (+get)|A ACL GETUSER v|A ACL SETUSER u reset|A ACL LIST";

with_peers!(a_dialogue_is_answered_and_logged_alike: redis_7);
fn a_dialogue_is_answered_and_logged_alike(peer: &Program) {
    for (cores, protocol) in [(1, "2"), (4, "3")] {
        let servers = [Setup::subject(cores).start(), Setup::of(peer).start()];
        let mut clients = [0, 1].map(|server| [servers[server].client(), servers[server].client()]);
        clients.iter_mut().flatten().for_each(|client| drop(client.call(&["HELLO", protocol])));
        for line in DIALOGUE.split(['\n', '|']).map(str::trim).filter(|line| !line.is_empty()) {
            let [ours, theirs] =
                clients.each_mut().map(|two| say(&mut two[usize::from(line.starts_with('U'))], &line[2..]));
            assert_eq!(ours, theirs, "{line}");
        }
        let [ours, theirs] = clients.each_mut().map(|[admin, _]| {
            admin.call(&["HELLO", "2"]);
            let counters = ["auth", "cmd", "key", "channel"]
                .map(|what| info(admin, "stats", &format!("acl_access_denied_{what}")));
            let log = admin.call(&["ACL", "LOG", "100"]);
            // The age, the client and the times differ.
            let steady = |entry: &Value| [&entry.items()[..11], &entry.items()[14..17]].concat();
            (counters, log.items().iter().map(steady).collect::<Vec<_>>())
        });
        assert_eq!(ours.0, theirs.0);
        ours.1.iter().zip(&theirs.1).for_each(|(ours, theirs)| assert_eq!(ours, theirs));
        assert_eq!(ours.1.len(), theirs.1.len());
    }
}

#[test]
fn a_change_holds_on_every_core_before_its_reply() {
    let server = Setup::subject(4).start();
    let mut admin = server.client();
    say(&mut admin, "ACL SETUSER app on >pw +@all").ok();
    let mut clients: Vec<Client> = (0..12).map(|_| client_of(&server, "app")).collect();
    let writes: Vec<Vec<String>> = (0..16).map(|key| vec!["INCR".into(), format!("k{key}")]).collect();
    for round in 0..40 {
        let may = round % 2 == 0;
        say(&mut admin, if may { "ACL SETUSER app ~k*" } else { "ACL SETUSER app resetkeys" }).ok();
        for client in &mut clients {
            assert!(client.pipeline(&writes).iter().all(|reply| reply.is_error() != may), "round {round}");
        }
    }
    assert_eq!(say(&mut admin, "GET k7").text(), "240");
}

#[test]
fn clients_that_lose_their_user_or_their_channel_are_closed() {
    let server = Setup::subject(4).start();
    let mut admin = server.client();
    say(&mut admin, "ACL SETUSER app on >pw ~* &a &b &p* +@all").ok();
    let subscriber = |line: &str| {
        let mut client = client_of(&server, "app");
        say(&mut client, line);
        client
    };
    let (mut stays, lose) =
        (subscriber("SUBSCRIBE a"), ["SUBSCRIBE b", "SSUBSCRIBE b", "PSUBSCRIBE p*"].map(subscriber));
    let (idle, mut blocked, mut waits) =
        (client_of(&server, "app"), client_of(&server, "app"), client_of(&server, "app"));
    blocked.send(&["BLPOP", "jobs", "0"]).expect("sent");
    waits.send(&["WAIT", "1", "0"]).expect("sent");
    await_blocked(&mut admin, 2);

    say(&mut admin, "ACL SETUSER app resetchannels &a &*p").ok();
    lose.into_iter().for_each(assert_closed);
    assert_eq!(say(&mut admin, "PUBLISH a hello").integer(), 1);
    assert_eq!(stays.try_read().expect("a message").items()[2].text(), "hello");
    assert_eq!(say(&mut admin, "CLIENT LIST").text().matches(" user=app ").count(), 4);

    // A client that deletes its own user gets that reply, and no other.
    let mut last = client_of(&server, "app");
    last.send_raw(b"ACL DELUSER app\r\nSET k 1\r\n").expect("sent");
    assert_eq!(last.read_to_close(), Ok(b":1\r\n".to_vec()));
    [stays, idle, blocked, waits].into_iter().for_each(assert_closed);
    say(&mut admin, "RPUSH jobs one");
    assert_eq!(say(&mut admin, "EXISTS jobs k").integer(), 1);
}

#[test]
fn a_blocked_client_that_has_lost_its_key_does_not_get_the_element() {
    let server = Setup::subject(4).start();
    let mut admin = server.client();
    say(&mut admin, "ACL SETUSER app on >pw ~jobs +@all").ok();
    let mut worker = client_of(&server, "app");
    worker.send(&["BLPOP", "jobs", "0"]).expect("sent");
    await_blocked(&mut admin, 1);
    say(&mut admin, "ACL SETUSER app resetkeys").ok();
    say(&mut admin, "RPUSH jobs one");
    assert_eq!(worker.try_read().expect("a reply").text(), "NOPERM No permissions to access a key");
    assert_eq!(say(&mut admin, "LLEN jobs").integer(), 1);
    assert_eq!(say(&mut admin, "CLIENT KILL USER app").integer(), 1);
    assert_closed(worker);
}

#[test]
fn no_command_reaches_a_database_that_the_user_lacks() {
    let server = Setup::subject(2).start();
    let mut admin = server.client();
    say(&mut admin, "SET k secret").ok();
    say(&mut admin, "ACL SETUSER app on >pw ~* +@all db=1,2").ok();
    let (mut client, refused) = (client_of(&server, "app"), "No permissions to access database");
    for line in ["GET k", "COPY k k DB 1", "MOVE k 1", "SWAPDB 0 1", "SCAN 0", "FLUSHALL", "SELECT 3"] {
        assert!(say(&mut client, line).text().contains(refused), "{line}");
    }
    let replies = client.pipeline(&[vec!["MULTI"], vec!["SELECT", "1"], vec!["SET", "k", "1"], vec!["EXEC"]]);
    replies[3].items().iter().for_each(Value::ok);
    for line in ["COPY k k DB 2 DB 0 REPLACE", "MOVE k 0", "EVAL redis.call('select',0) 0"] {
        assert!(say(&mut client, line).text().contains(refused), "{line}");
    }
    assert_eq!(say(&mut client, "MOVE k 2").integer(), 1);
    assert_eq!(say(&mut admin, "GET k").text(), "secret");
    assert_eq!(say(&mut admin, "ACL GETUSER app").items()[11].text(), "db=1,2");
}

#[test]
fn users_survive_in_the_configuration_file() {
    let server =
        Setup::subject(1).with("user", "old on nopass").with("requirepass", "pw").in_config_file().start();
    let mut admin = client_of(&server, "default");
    admin.call(&["ACL", "SETUSER", "app", "on", ">pw", "~it's", "(+get ~a*)", "db=3"]).ok();
    say(&mut admin, "ACL DELUSER old");
    say(&mut admin, "CONFIG REWRITE").ok();
    let users = say(&mut admin, "ACL LIST");
    let server = server.crash().start_again();
    assert_eq!(say(&mut client_of(&server, "default"), "ACL LIST"), users);
}

#[test]
fn an_acl_file_is_loaded_whole_or_not_at_all() {
    let folder = TempDir::new("acl");
    let file = folder.path().join("users.acl");
    fs::write(&file, "user stays on >pw ~* +@all\nuser goes on >pw +ping\n").expect("written");
    let server =
        Setup::subject(2).with("aclfile", &file.display().to_string()).with("requirepass", "pw").start();
    assert!(say(&mut server.client(), "PING").text().starts_with("NOAUTH"));
    let (mut admin, mut stays, mut goes) =
        (client_of(&server, "default"), client_of(&server, "stays"), client_of(&server, "goes"));

    fs::write(&file, "user stays on >pw +ping\nuser new hunter2\n").expect("written");
    let error = say(&mut admin, "ACL LOAD").text();
    assert!(error.contains("users.acl:2: Syntax error") && !error.contains("hunter2"), "{error}");
    assert_eq!((say(&mut stays, "GET k"), say(&mut goes, "PING").text()), (Value::Null, "PONG".into()));

    fs::write(&file, "user stays on >pw +ping\n").expect("written");
    say(&mut admin, "ACL LOAD").ok();
    assert!(say(&mut stays, "GET k").text().starts_with("NOPERM"));
    assert_closed(goes);

    say(&mut admin, "ACL SETUSER new on >pw %R~a (+get)").ok();
    say(&mut admin, "ACL SAVE").ok();
    let users = say(&mut admin, "ACL LIST");
    let server = server.crash().start_again();
    assert_eq!(say(&mut client_of(&server, "default"), "ACL LIST"), users);
    fs::remove_file(&file).expect("removed");
    assert!(server.crash().refusal().contains("Error loading ACLs, opening file"));
}

with_peers!(an_acl_file_goes_both_ways: valkey, redis_7);
fn an_acl_file_goes_both_ways(peer: &Program) {
    let folder = TempDir::new("acl");
    let file = folder.path().join("users.acl");
    fs::write(&file, "user app on >pw %R~a* ~b &c +@read -keys +config|get (~d +set)\n").expect("written");
    let servers = [Setup::of(peer), Setup::subject(1)]
        .map(|setup| setup.with("aclfile", &file.display().to_string()).start());
    let [mut theirs, mut ours] = servers.each_ref().map(Server::client);
    let before = [say(&mut theirs, "ACL LIST"), say(&mut ours, "ACL LIST")];
    for (writer, line) in [(0, "ACL SAVE"), (1, "ACL LOAD"), (1, "ACL SAVE"), (0, "ACL LOAD")] {
        say([&mut theirs, &mut ours][writer], line).ok();
    }
    assert_eq!([say(&mut theirs, "ACL LIST"), say(&mut ours, "ACL LIST")], before);
}

#[test]
fn a_replica_logs_in_with_the_least_rights_and_ends_with_its_user() {
    let primary = Setup::subject(2).with("repl-diskless-sync-delay", "0").start();
    let replica = Setup::subject(1).with("masteruser", "copy").with("masterauth", "pw").start();
    let (mut admin, mut follower) = (primary.client(), replica.client());
    say(&mut admin, "ACL SETUSER copy on >pw +psync +replconf +ping").ok();
    // The stream of a primary is of no user.
    say(&mut follower, "ACL SETUSER default -@write").ok();
    follow(&mut follower, primary.port());
    wait_in_sync(&mut admin, &mut follower);
    say(&mut admin, "SET k 1").ok();
    wait_in_sync(&mut admin, &mut follower);
    assert_eq!(say(&mut follower, "GET k").text(), "1");
    assert!(say(&mut admin, "CLIENT LIST TYPE replica").text().contains(" user=copy "));
    say(&mut admin, "ACL DELUSER copy");
    wait::until(PATIENCE, || (count(&mut admin, "replication", "connected_slaves") == 0).then_some(()))
        .expect("the link ends");
}

fn with_renames(setup: Setup) -> Server {
    let lines = ["FLUSHALL \"\"", "incr Plus", "config hidden"];
    let setup = lines.iter().fold(setup, |setup, line| setup.with("rename-command", line));
    setup.with("repl-diskless-sync-delay", "0").in_config_file().start()
}

#[test]
fn renamed_commands_have_only_their_new_names_and_reach_replicas_under_the_old() {
    let (server, replica) = (with_renames(Setup::subject(4)), Setup::subject(1).start());
    let (mut client, mut follower) = (server.client(), replica.client());
    follow(&mut follower, server.port());
    wait_in_sync(&mut client, &mut follower);
    let unknown = "ERR unknown command 'FlushAll', with args beginning with: 'SYNC' ";
    let mut commands: Vec<Vec<String>> = (0..20).map(|key| vec!["PLUS".into(), format!("k{key}")]).collect();
    commands.insert(10, vec!["FlushAll".into(), "SYNC".into()]);
    let replies = client.pipeline(&commands);
    assert_eq!(replies[10].text(), unknown);
    assert_eq!(replies.iter().filter(|reply| **reply == Value::Integer(1)).count(), 20);
    let replies =
        client.pipeline(&[vec!["MULTI"], vec!["plus", "k0"], vec!["hidden", "GET", "port"], vec!["EXEC"]]);
    assert_eq!(replies[3].items()[0].integer(), 2);
    assert_eq!(say(&mut client, "EVAL return(redis.call('plus','k0')) 0").integer(), 3);
    for line in
        ["INCR k0", "CONFIG GET port", "EVAL return(redis.call('flushall')) 0", "ACL DRYRUN default INCR k"]
    {
        assert!(say(&mut client, line).is_error(), "{line}");
    }
    assert_eq!(say(&mut client, "COMMAND INFO flushall"), Value::Array(vec![Value::Null]));
    wait_in_sync(&mut client, &mut follower);
    assert_eq!(say(&mut follower, "GET k0").text(), "3");
    say(&mut client, "ACL SETUSER default -incr").ok();
    assert!(say(&mut client, "PLUS k0").text().ends_with("the 'incr' command"));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_replica_follows_a_redis_with_the_same_renames() {
    let (primary, replica) =
        (with_renames(Setup::of(&Program::reference())), with_renames(Setup::subject(2)));
    let (mut client, mut follower) = (primary.client(), replica.client());
    follow(&mut follower, primary.port());
    wait_in_sync(&mut client, &mut follower);
    say(&mut client, "PLUS k");
    wait_in_sync(&mut client, &mut follower);
    assert_eq!(say(&mut follower, "GET k").text(), "1");
}

#[test]
fn no_secret_is_shown() {
    let setup = Setup::subject(2).with("requirepass", "hunter2").with("masterauth", "hunter2");
    let server = setup.with("loglevel", "debug").with("slowlog-log-slower-than", "0").start();
    let (mut admin, mut monitor) = (server.client(), server.client());
    say(&mut monitor, "AUTH hunter2").ok();
    say(&mut monitor, "MONITOR").ok();
    let lines = "AUTH hunter2x,AUTH hunter2,HELLO 2 AUTH default hunter2,ACL SETUSER a >hunter2,ACL SETUSER a hunter2,\
                 ACL DRYRUN a AUTH hunter2,CONFIG SET requirepass hunter2 tls-key-file-pass hunter2,MULTI,AUTH hunter2,EXEC,ECHO end";
    lines.split(',').for_each(|line| drop(say(&mut admin, line)));
    let mut shown = String::new();
    while !shown.contains("\"end\"") {
        shown += &monitor.try_read().expect("a line").text();
    }
    for line in ["SLOWLOG GET 100", "INFO everything", "ACL LOG", "ACL LIST", "CLIENT LIST"] {
        shown += &raw_reply(&mut admin, line);
    }
    shown +=
        &String::from_utf8_lossy(&fs::read(format!("/proc/{}/cmdline", server.pid())).expect("the title"));
    shown += &server.log();
    assert!(
        shown.contains("--requirepass") && shown.contains("(redacted)") && !shown.contains("hunter2"),
        "{shown}"
    );
    let passwords = [say(&mut admin, "ACL GENPASS").text(), say(&mut admin, "ACL GENPASS").text()];
    assert!(
        passwords[0] != passwords[1]
            && passwords[0].len() == 64
            && say(&mut admin, "ACL GENPASS 5").text().len() == 2
    );
}

#[test]
fn clients_that_do_not_log_in_are_bounded_in_number_and_time() {
    let setup = Setup::subject(1).with("requirepass", "pw").with("auth-timeout", "0");
    let server = setup.with("max-unauthenticated-clients", "2").start();
    let mut admin = client_of(&server, "default");
    let mut strangers: Vec<Client> = (0..5).map(|_| server.client()).collect();
    strangers.drain(..3).for_each(assert_closed);
    assert!(strangers.iter_mut().all(|client| say(client, "PING").text().starts_with("NOAUTH")));
    say(&mut admin, "CONFIG SET auth-timeout 1").ok();
    strangers.into_iter().for_each(assert_closed);
    server.await_log("clients that have not logged in");
    assert_eq!(say(&mut admin, "PING").text(), "PONG");
}
