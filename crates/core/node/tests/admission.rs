//! The rules of a user hold on every way by which a command can come.

use crate::harness::{Node, key_of};
use config::Config;
use std::sync::Arc;

/// A node of two cores, with a key of core 0 and one of core 1. Clients 0 and 2 are on core 0.
fn node() -> (Node, String, String) {
    (Node::new(2), key_of(0, "here"), key_of(1, "there"))
}

/// Returns the next version of a configuration, in which a user has these further rules.
fn changed(config: &Config, name: &str, rules: &str) -> Arc<Config> {
    let (mut config, rules): (_, Vec<&str>) = (config.clone(), rules.split(' ').collect());
    let context = config.acl_context(commands::acl_catalog());
    let user = config.users().find(name.as_bytes()).map(|(_, user)| user.clone());
    let user = user.unwrap_or_else(|| acl::User::new(name.as_bytes(), context).expect("a name"));
    config.users_mut().put(user.with_rules(&rules, context).expect("valid rules")).expect("room");
    Arc::new(config)
}

/// Takes a command from the user `default` on both cores, or gives all back. Returns the error that its clients get.
pub fn forbid(node: &mut Node, command: Option<&str>) -> String {
    let config =
        changed(&Config::default(), "default", &command.map_or("+@all".into(), |name| format!("-{name}")));
    (0..node.cores.len() as u8).for_each(|core| node.configure(core, &config));
    format!("-NOPERM User default has no permissions to run the '{}' command", command.unwrap_or_default())
}

/// Sends lines in one piece, and returns all replies that come.
fn pipeline(node: &mut Node, client: u8, lines: &[&str]) -> String {
    node.send_bytes(client, (lines.join("\r\n") + "\r\n").as_bytes());
    node.settle();
    replies(node, client)
}

fn replies(node: &mut Node, client: u8) -> String {
    String::from_utf8_lossy(&node.replies(client)).replace("\r\n", " ").trim_end().to_owned()
}

#[track_caller]
fn assert_untouched(node: &mut Node, keys: [&str; 2]) {
    assert_eq!(pipeline(node, 0, &[&format!("EXISTS {}", keys.join(" "))]), ":0");
}

#[test]
fn a_ordinary_command_is_refused_on_either_core() {
    let (mut node, here, there) = node();
    let refused = forbid(&mut node, Some("incr"));
    for key in [&here, &there] {
        assert_eq!(pipeline(&mut node, 0, &[&format!("INCR {key}")]), refused);
    }
    assert_untouched(&mut node, [&here, &there]);
}

#[test]
fn a_command_of_a_divided_pipeline_is_refused_alone() {
    let (mut node, here, there) = node();
    let (get_here, get_there) = (format!("GET {here}"), format!("GET {there}"));
    for (name, line) in [("incr", format!("INCR {there}")), ("mset", format!("MSET {here} 1 {there} 1"))] {
        let refused = forbid(&mut node, Some(name));
        let replies = pipeline(&mut node, 0, &[&get_here, &get_there, &line, &get_here, &get_there]);
        assert_eq!(replies, format!("$-1 $-1 {refused} $-1 $-1"));
    }
}

#[test]
fn a_command_is_refused_among_those_that_borrow_slots() {
    let (mut node, here, there) = node();
    let refused = forbid(&mut node, Some("msetnx"));
    let lines = [format!("SINTER {here} {there}"), format!("MSETNX {here} 1 {there} 1")];
    assert_eq!(pipeline(&mut node, 0, &[&lines[0], &lines[1]]), format!("*0 {refused}"));
    assert_untouched(&mut node, [&here, &there]);
}

#[test]
fn a_command_is_refused_when_it_is_queued() {
    let (mut node, here, there) = node();
    let refused = forbid(&mut node, Some("incr"));
    let replies =
        pipeline(&mut node, 0, &["MULTI", &format!("SET {there} 1"), &format!("INCR {here}"), "EXEC"]);
    assert_eq!(
        replies,
        format!("+OK +QUEUED {refused} -EXECABORT Transaction discarded because of previous errors.")
    );
    assert_untouched(&mut node, [&here, &there]);
}

#[test]
fn exec_refuses_a_command_that_was_forbidden_after_it_was_queued() {
    let (mut node, here, there) = node();
    // EXEC runs on this core, with a borrowed slot, and with all keys of the node.
    for other in [format!("EXISTS {here}"), format!("EXISTS {there}"), "DBSIZE".into()] {
        forbid(&mut node, None);
        assert_eq!(
            pipeline(&mut node, 0, &["MULTI", &format!("INCR {here}"), &other]),
            "+OK +QUEUED +QUEUED"
        );
        forbid(&mut node, Some("incr"));
        let replies = pipeline(&mut node, 0, &["EXEC"]);
        assert!(
            replies.starts_with("*2 -NOPERM ACLs rules changed") && replies.ends_with(" :0"),
            "{other}: {replies}"
        );
    }
}

#[test]
fn exec_itself_is_refused() {
    let (mut node, here, there) = node();
    let refused = forbid(&mut node, Some("exec"));
    assert_eq!(
        pipeline(&mut node, 0, &["MULTI", &format!("INCR {here}"), "EXEC"]),
        format!("+OK +QUEUED -EXECABORT Transaction discarded because of: {}", &refused[1..])
    );
    assert_untouched(&mut node, [&here, &there]);
}

#[test]
fn a_command_of_a_script_is_refused() {
    let (mut node, here, there) = node();
    let refused = forbid(&mut node, Some("incr"));
    for key in [&here, &there] {
        assert_eq!(
            pipeline(&mut node, 0, &[&format!("EVAL \"return redis.pcall('INCR', ARGV[1])\" 0 {key}")]),
            refused.replace("NOPERM", "ERR ACL failure in script:")
        );
    }
    let may = |command: &str| format!("EVAL \"return redis.acl_check_cmd('{command}', 'k')\" 0");
    assert_eq!(pipeline(&mut node, 0, &[&may("INCR"), &may("GET")]), "$-1 :1");
    assert_untouched(&mut node, [&here, &there]);
}

#[test]
fn a_script_is_told_of_no_further_rights_for_a_wrong_arity() {
    let mut node = Node::new(1);
    node.configure(0, &changed(&Config::default(), "default", "resetkeys ~k -incr -config"));
    for (words, answer) in [
        ("'incr'", "$-1"),
        ("'incr', 'k', 'more'", "$-1"),
        ("'set', 'other'", "$-1"),
        ("'set', 'k'", ":1"),
        ("'config'", "$-1"),
        ("'config', 'set'", "$-1"),
        ("'config', 'nosuch'", "-ERR Invalid command"),
    ] {
        let reply = node.ask(0, &["EVAL", &format!("return redis.acl_check_cmd({words})"), "0"]);
        assert!(reply.starts_with(answer), "{words}: {reply}");
    }
}

#[test]
fn a_client_that_is_woken_is_refused() {
    let (mut node, here, there) = node();
    // The client is served on its own core, on another one, and with the slots of both.
    for (keys, pushed) in
        [(here.clone(), &here), (there.clone(), &there), (format!("{here} {there}"), &there)]
    {
        forbid(&mut node, None);
        assert_eq!(pipeline(&mut node, 0, &[&format!("BLPOP {keys} 0")]), "");
        let refused = forbid(&mut node, Some("blpop"));
        assert_eq!(pipeline(&mut node, 2, &[&format!("RPUSH {pushed} job")]), ":1");
        assert_eq!(replies(&mut node, 0), refused, "{keys}");
        assert_eq!(pipeline(&mut node, 2, &[&format!("LPOP {pushed}")]), "$3 job");
    }
}

#[test]
fn a_subscriber_is_refused_the_commands_of_a_pipeline_for_several_cores() {
    let (mut node, here, there) = node();
    pipeline(&mut node, 0, &["SUBSCRIBE news"]);
    let replies = pipeline(&mut node, 0, &[&format!("INCR {here}"), &format!("INCR {there}")]);
    assert_eq!(replies.matches("-ERR Can't execute 'incr'").count(), 2, "{replies}");
    assert_eq!(pipeline(&mut node, 2, &[&format!("EXISTS {here} {there}")]), ":0");
}

#[test]
fn a_subscription_that_a_core_with_older_users_has_allowed_ends_at_home() {
    let (mut node, _, there) = node();
    let old = changed(&Config::default(), "app", "on nopass ~* &news +@all");
    (0..2).for_each(|core| node.configure(core, &old));
    assert_eq!(pipeline(&mut node, 0, &["AUTH app x"]), "+OK");
    node.configure(0, &changed(&old, "app", "resetchannels"));
    assert_eq!(pipeline(&mut node, 0, &[&format!("GET {there}"), "SUBSCRIBE news"]), "");
    assert_eq!(pipeline(&mut node, 2, &["PUBSUB NUMSUB news"]), "*2 $4 news :0");
}

#[test]
fn a_login_that_a_core_with_older_users_has_allowed_ends_at_home() {
    let (mut node, _, there) = node();
    let old = changed(&Config::default(), "app", "on nopass ~* +@all");
    let mut new = Config::clone(&old);
    new.users_mut().remove(b"app");
    node.configure(1, &old);
    node.configure(0, &Arc::new(new));
    let before = node.cores[0].connections();
    assert_eq!(pipeline(&mut node, 0, &[&format!("GET {there}"), "AUTH app x"]), "$-1 +OK");
    assert_eq!(node.cores[0].connections(), before - 1);
}
