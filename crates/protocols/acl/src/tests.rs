//! Rules, files and sharing. The integration tests compare rules and checks with Redis and Valkey.

use crate::sharing::{self, Book, Change, Damaged, Ledger, Message, Sharing};
use crate::{Catalog, Context, Entry, Problem, User, UserId, Users, read_file, write_file};
use std::sync::{Arc, LazyLock};

pub(crate) fn context() -> Context<'static> {
    static CATALOG: LazyLock<Catalog> = LazyLock::new(|| {
        let entries = [("get", 1, 0), ("config", 0, 1), ("config|get", 1, 0), ("select", 0, 0)];
        let entries = entries.map(|(name, categories, subcommands)| Entry { name, categories, subcommands });
        Catalog::new(entries.into(), vec![("read", 1)])
    });
    Context { catalog: &CATALOG, all_channels: false, keeps_unknown_names: false }
}

pub(crate) fn user(name: &str, rules: &[&str]) -> User {
    User::new(name.as_bytes(), context()).expect("a name").with_rules(rules, context()).expect("valid rules")
}

#[test]
fn odd_rules_survive_a_file() {
    for rules in [
        &["%R~*", "%W~*", "~more"][..],
        &["(~a) +get)", "(~b\"c\" '&d)' +select|1)"],
        &["~it's", "&\"", "+select|A", "db=3,1", "(resetdbs)"],
        &["+@all", "-config", "+config|get", "-@read", ">a b"],
    ] {
        let mut users = Users::default();
        users.put(user("odd", rules)).expect("room");
        let other_default = Context { all_channels: true, ..context() };
        let read = read_file("f", &write_file(&users), other_default);
        assert_eq!(read.map(|filed| filed.users), Ok(users), "{rules:?}");
    }
}

#[test]
fn a_file_is_read_as_people_save_it() {
    let ordinary = read_file("f", b"user a on ~x +get\n", context()).expect("valid");
    for saved in
        [&b"\xef\xbb\xbf# users\r\n\r\n  user a on  ~x +get \r\n"[..], b"# users\ruser a on ~x +get\r"]
    {
        assert_eq!(read_file("f", saved, context()).as_ref(), Ok(&ordinary));
    }
    let wide: Vec<u8> = "# users\ruser a".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(read_file("f", &wide, context()).expect_err("UTF-16").to_string().contains("UTF-16"));
}

#[test]
fn a_reload_of_a_node_that_shares_nothing_restores_the_file_and_says_so() {
    let filed = read_file("f", b"user a on >old\nuser b on >old", context()).expect("valid");
    let mut in_force = Users::default();
    in_force.put(user("a", &["on", ">new"])).expect("room");
    let (users, warnings) = filed.reload(&filed, &in_force, false).expect("room");
    assert_eq!(users, filed.users);
    assert!(warnings.len() == 1 && warnings[0].contains("'a' has the passwords of the file"), "{warnings:?}");
}

#[test]
fn the_errors_of_a_file_have_no_passwords() {
    let text = b"user a secret\nsecret\nuser b +nosuch\nuser default\nuser default";
    let errors = read_file("f", text, context()).expect_err("wrong").to_string();
    for part in
        ["f:1: Syntax error", "f:2 should start", "f:3: Error in applying operation '+nosuch'", "on line 5"]
    {
        assert!(errors.contains(part) && !errors.contains("secret"), "{errors}");
    }
}

#[test]
fn a_user_is_bounded() {
    let patterns: Vec<String> = (0..10_000).map(|number| format!("~{number}")).collect();
    for rules in [patterns, vec![format!("~{}", "x".repeat(1 << 20))]] {
        assert_eq!(
            user("a", &[]).with_rules(&rules, context()).expect_err("too large").problem,
            Problem::TooLarge
        );
    }
    assert_eq!(User::new(&[b'x'; 1025], context()), Err(Problem::TooLarge));
}

#[test]
fn an_id_outlives_changes_and_not_a_deletion() {
    let mut users = Users::default();
    users.put(user("a", &["on", ">pw"])).expect("room");
    let id = users.log_in(b"a", b"pw").expect("the right password");
    users.put(user("a", &["off", ">pw"])).expect("room");
    assert!(users.get(id).is_some() && users.log_in(b"a", b"pw").is_none());
    assert!(users.remove(b"a") && !users.remove(b"default"));
    users.put(user("a", &["on", ">pw"])).expect("room");
    assert!(users.has_lost(id) && !users.has_lost(UserId::NODE) && !users.has_lost(UserId::DEFAULT));
}

/// The time at which messages arrive.
const NOW_MS: u64 = 1_800_000_000_000;

/// A node that shares users.
struct Member {
    sharing: Sharing<usize>,
    users: Users,
    is_alone: bool,
    knows_others: bool,
}

impl Member {
    fn with(ledger: Ledger) -> Member {
        let mut users = Users::default();
        assert!(sharing::apply(ledger.entries(), &mut users, context()).is_empty());
        Member { sharing: Sharing::new(ledger), users, is_alone: false, knows_others: true }
    }

    /// Sets a user to these rules, or deletes it.
    fn change(&mut self, now_ms: u64, name: &str, rules: Option<&[&str]>) {
        let before = self.users.clone();
        match rules {
            Some(rules) => self.users.put(user(name, rules)).expect("room"),
            None => drop(self.users.remove(name.as_bytes())),
        }
        let (is_alone, knows_others) = (self.is_alone, self.knows_others);
        let change =
            Change { now_ms, before: &before, after: &self.users, is_alone, knows_others, is_load: false };
        self.sharing.publish(&[Arc::from(name.as_bytes())], change);
    }
}

/// Lets a second pass, and delivers the messages that `arrives` lets through.
fn second(members: &mut [Member], arrives: &mut dyn FnMut() -> bool) {
    members.iter_mut().for_each(|member| member.sharing.handle_tick());
    for from in (0..members.len()).cycle().take(2 * members.len()) {
        for Message { to, text } in members[from].sharing.take_messages() {
            for to in
                to.unwrap_or((0..members.len()).collect()).into_iter().filter(|&to| to != from && arrives())
            {
                let Member { sharing, users, .. } = &mut members[to];
                let changes = sharing.handle_message(NOW_MS, from, &text, users).expect("our own text");
                sharing::apply(&changes, users, context());
            }
        }
    }
}

#[test]
fn nodes_agree_after_lost_messages_restarts_and_wrong_clocks() {
    for seed in 1..=100_u64 {
        let mut state = seed;
        let mut below = move |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % bound
        };
        let mut members: Vec<Member> = (0..4).map(|_| Member::with(Ledger::new(Book::Users))).collect();
        for _ in 0..20 {
            let (member, name, rule) =
                (&mut members[below(4) as usize], format!("u{}", below(3)), format!("~{}", below(9)));
            match below(6) {
                0 => {
                    *member = Member::with(
                        Ledger::from_text(Book::Users, &member.sharing.ledger().to_text()).expect("stored"),
                    )
                }
                1 => member.change(below(5), &name, None),
                _ => member.change(below(5), &name, Some(&[&rule])),
            }
            second(&mut members, &mut || below(3) == 0);
        }
        (0..5).for_each(|_| second(&mut members, &mut || true));
        for member in &members {
            assert_eq!(
                (member.sharing.ledger(), &member.users),
                (members[0].sharing.ledger(), &members[0].users),
                "{seed}"
            );
        }
    }
}

#[test]
fn a_change_wins_against_all_that_its_node_knows_whatever_the_clock_says() {
    let mut members = [Member::with(Ledger::new(Book::Users)), Member::with(Ledger::new(Book::Users))];
    members[0].change(9_000, "a", Some(&["on"]));
    second(&mut members, &mut || true);
    members[1].change(1, "a", None);
    second(&mut members, &mut || true);
    assert!(members.iter().all(|member| member.users.find(b"a").is_none()));
}

#[test]
fn nopass_of_a_node_that_did_not_know_the_password_leaves_it() {
    let mut members = [Member::with(Ledger::new(Book::Users)), Member::with(Ledger::new(Book::Users))];
    members[0].change(NOW_MS, "a", Some(&["on", ">pw"]));
    members[1].change(NOW_MS + 1, "a", Some(&["on", "nopass", "+get"]));
    (0..5).for_each(|_| second(&mut members, &mut || true));
    for member in &members {
        let restarted =
            Member::with(Ledger::from_text(Book::Users, &member.sharing.ledger().to_text()).expect("stored"));
        assert_eq!(restarted.users.find(b"a").expect("there").1, &user("a", &["on", ">pw", "+get"]));
        assert_eq!(restarted.users, member.users);
    }
    members[1].change(NOW_MS + 2, "a", Some(&["on", "nopass"]));
    members[1].change(NOW_MS + 3, "a", Some(&["on", "nopass", "+get"]));
    second(&mut members, &mut || true);
    assert!(members.iter().all(|member| member.users.log_in(b"a", b"any").is_some()));
}

#[test]
fn a_node_that_has_removed_its_own_password_opens_no_cluster_that_it_joins() {
    let mut members = [Member::with(Ledger::new(Book::Users)), Member::with(Ledger::new(Book::Users))];
    members[0].change(NOW_MS, "shared", Some(&["on", ">pw"]));
    members[0].users.put(user("configured", &["on", ">pw"])).expect("room");
    // The node has slots, so its changes are not provisional.
    members[1].knows_others = false;
    for name in ["shared", "configured"] {
        members[1].change(NOW_MS + 1, name, Some(&["on", ">own"]));
        members[1].change(NOW_MS + 2, name, Some(&["on", "nopass"]));
    }
    (0..5).for_each(|_| second(&mut members, &mut || true));
    for name in [&b"shared"[..], b"configured"] {
        let admits = |password: &[u8]| members[0].users.log_in(name, password).is_some();
        assert!(admits(b"pw") && !admits(b"any"), "{}", name.escape_ascii());
    }
}

#[test]
fn a_change_that_was_made_alone_holds_only_for_nodes_that_are_members_since_later() {
    for (member_since_ms, holds) in [(NOW_MS - 9_000, "configured"), (NOW_MS - 1_000, "changed")] {
        let mut members = [Member::with(Ledger::new(Book::Users)), Member::with(Ledger::new(Book::Users))];
        members[0].users.put(user("a", &["on", ">configured"])).expect("room");
        members[0].sharing.handle_slots(member_since_ms);
        members[1].is_alone = true;
        members[1].change(NOW_MS - 6_000, "a", Some(&["on", ">first"]));
        members[1].change(NOW_MS - 5_000, "a", Some(&["on", ">changed"]));
        (0..5).for_each(|_| second(&mut members, &mut || true));
        assert_eq!(members[0].users, members[1].users);
        assert!(members[0].users.log_in(b"a", holds.as_bytes()).is_some(), "{holds}");
    }
}

#[test]
fn the_stored_sample_of_version_1_is_read_and_written_unchanged() {
    let sample = include_bytes!("../samples/users-1");
    let member = Member::with(Ledger::from_text(Book::Users, sample).expect("the sample"));
    assert_eq!(member.sharing.ledger().to_text(), sample);
    assert!(member.users.log_in(b"app", b"secret").is_some() && member.users.find(b"intern").is_none());
    assert_eq!(Ledger::from_text(Book::Users, &sample[..sample.len() - 4]), Err(Damaged::CutShort));
    assert_eq!(
        Ledger::from_text(Book::Users, b"ringslot-users 2\nend\n"),
        Err(Damaged::Version(Book::Users))
    );
}

#[test]
fn rules_of_a_newer_node_give_no_rights_here() {
    let text = b"ringslot-users 1\nuser 1 a on nopass +@all -newer\nuser 1 b on nopass +@all newer=1\nend\n";
    let mut users = Users::default();
    let complaints =
        sharing::apply(Ledger::from_text(Book::Users, text).expect("valid").entries(), &mut users, context());
    assert!(users.find(b"a").expect("there").1.line().ends_with(b"+@all -newer"));
    assert!(complaints.len() == 1 && users.log_in(b"b", b"").is_none(), "{complaints:?}");
}

#[test]
fn only_the_newest_deletions_are_kept() {
    let lines: String = (0..10_005).map(|number| format!("gone {number} u{number}\n")).collect();
    let ledger =
        Ledger::from_text(Book::Users, format!("ringslot-users 1\n{lines}end\n").as_bytes()).expect("valid");
    assert!(ledger.entries().count() == 10_000 && ledger.entries().all(|entry| entry.name() != b"u4"));
    assert_eq!(
        Ledger::from_text(Book::Users, &ledger.to_text()).map(|again| again.digest()),
        Ok(ledger.digest())
    );
}
