//! Commands about the client's own connection, and those that set a cluster client's mode.
//!
//! These commands read and change only the [`Session`](state::clients::Session), which travels with the
//! client's commands, so they run on any core. CLIENT is in `client.rs`.
//!
//! 1. A client is the user `default` until it logs in as another. If that user is on and has no password, the client is
//!    authenticated from the start.
//! 2. HELLO changes nothing unless all its options are valid and the client is authenticated, if only by
//!    HELLO's own AUTH.

use crate::framework::Exec;
use crate::framework::table::{Categories, Command, Flags, Handler, Run, Trait};
use resp::{Args, Protocol, Reply, parse_integer};
use state::clients::ReplyMode;
use state::clients::acl_log::{Attempt, Refused};
use state::error::{CommandError, Way};
use state::plain::hand_over;
use std::sync::Arc;

type Result = std::result::Result<(), CommandError>;

/// Flags of commands that a client may send at any time.
const ALWAYS: &[Flags] =
    &[Flags::NOSCRIPT, Flags::LOADING, Flags::STALE, Flags::FAST, Flags::NO_AUTH, Flags::ALLOW_BUSY];
const QUIET: &[Flags] = &[Flags::LOADING, Flags::STALE, Flags::FAST];
const TO_ALL_SHARDS: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];

const fn row(name: &'static str, handler: Handler) -> Command {
    Command::running(name, Run::Here(handler)).acl(Categories::CONNECTION)
}

/// The commands about connections, except CLIENT.
pub const TABLE: &[Command] = &[
    row("asking", asking).arity(1).flags(&[Flags::FAST]).with_trait(Trait::Asks).for_session(),
    row("auth", auth).arity(-2).flags(ALWAYS),
    row("echo", echo).arity(2).flags(QUIET),
    row("hello", hello).arity(-1).flags(ALWAYS),
    row("ping", ping)
        .arity(-1)
        .flags(&[Flags::FAST])
        .with_trait(Trait::ChecksHealth)
        .tips(TO_ALL_SHARDS)
        .while_subscribed(),
    row("quit", quit).arity(-1).flags(ALWAYS).with_trait(Trait::NeverQueued).while_subscribed(),
    row("readonly", readonly).arity(1).flags(QUIET).for_session(),
    row("readwrite", readwrite).arity(1).flags(QUIET).for_session(),
    row("reset", reset).arity(1).flags(ALWAYS).with_trait(Trait::NeverQueued).while_subscribed(),
    row("select", select).arity(2).flags(QUIET).with_trait(Trait::Selects).for_session(),
];

/// `AUTH [username] password`
fn auth(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let (user, password) = match args.len() {
        2 if cx.config.users().default_user().takes_any_password() => {
            return Err(CommandError::no_password_is_set());
        }
        2 => (acl::DEFAULT, args.get(1)),
        3 => (args.get(1), args.get(2)),
        _ => return Err(CommandError::Syntax),
    };
    authenticate(cx, args, user, password)?;
    reply.ok();
    Ok(())
}

fn authenticate(cx: &mut Exec<'_>, args: Args<'_>, user: &[u8], password: &[u8]) -> Result {
    let users = cx.config.users();
    let Some(id) = users.log_in(user, password) else {
        let attempt = Attempt { refused: Refused::Password, object: args.get(0), user, way: Way::Sent };
        cx.facts.node.acl_log.add(attempt, cx.session, cx.now.unix_ms(), cx.config.acllog_max_len());
        return Err(CommandError::wrong_password());
    };
    cx.session.log_in(id, users);
    Ok(())
}

/// HELLO [protover [AUTH username password] [SETNAME clientname]]
fn hello(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let protocol = match args.try_get(1).map(parse_integer) {
        None => None,
        Some(None) => return Err(CommandError::protocol_not_integer()),
        Some(Some(2)) => Some(Protocol::Resp2),
        Some(Some(3)) => Some(Protocol::Resp3),
        Some(Some(_)) => return Err(CommandError::unknown_protocol()),
    };
    let (mut credentials, mut name) = (None, None);
    let mut at = 2;
    while at < args.len() {
        let (option, more) = (args.get(at), args.len() - 1 - at);
        if option.eq_ignore_ascii_case(b"AUTH") && more >= 2 {
            credentials = Some((args.get(at + 1), args.get(at + 2)));
            at += 3;
        } else if option.eq_ignore_ascii_case(b"SETNAME") && more >= 1 {
            name = Some(client_name(args.get(at + 1))?);
            at += 2;
        } else {
            return Err(CommandError::hello_option(option));
        }
    }
    if let Some((user, password)) = credentials {
        authenticate(cx, args, user, password)?;
    }
    if !cx.session.is_admitted(cx.config.users()) {
        return Err(CommandError::hello_before_auth());
    }
    if let Some(name) = name {
        cx.session.name = name;
    }
    if let Some(protocol) = protocol {
        cx.session.protocol = protocol;
        reply.set_protocol(protocol);
    }
    let zone = cx.config.availability_zone();
    reply.map(7 + usize::from(zone.is_some()));
    reply.bulk(b"server");
    reply.bulk(cx.config.announce_server().name().as_bytes());
    reply.bulk(b"version");
    let announced = cx.config.announce_server();
    reply.bulk(announced.version().unwrap_or(announced.redis_version()).to_string().as_bytes());
    reply.bulk(b"proto");
    reply.integer(if cx.session.protocol == Protocol::Resp3 { 3 } else { 2 });
    reply.bulk(b"id");
    reply.integer(cx.session.id as i64);
    reply.bulk(b"mode");
    reply.bulk(if cx.session.sees_cluster(cx.config) { b"cluster" } else { b"standalone" });
    reply.bulk(b"role");
    // HELLO cannot wait for the other cores, on which the next write may run.
    let is_primary = cx.facts.role().is_primary() && !cx.facts.node.applied.has_replica();
    reply.bulk(if is_primary { b"master" } else { b"replica" });
    reply.bulk(b"modules");
    reply.array(0);
    if let Some(zone) = zone {
        reply.bulk(b"availability_zone");
        reply.bulk(zone);
    }
    Ok(())
}

/// Reads a client's name: `None` if it is empty. Fails if the name would break the lines of CLIENT
/// LIST. As in Redis, bytes after a zero byte are not checked.
pub(crate) fn client_name(name: &[u8]) -> std::result::Result<Option<Arc<[u8]>>, CommandError> {
    if !is_attribute(name) {
        return Err(CommandError::bad_client_name());
    }
    Ok((!name.is_empty()).then(|| name.into()))
}

/// Whether a text can stand in a field of CLIENT LIST.
pub(crate) fn is_attribute(text: &[u8]) -> bool {
    text.iter().take_while(|&&byte| byte != 0).all(u8::is_ascii_graphic)
}

/// `PING [message]`
fn ping(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    match args.len() {
        // A subscriber's replies look like messages.
        1 | 2 if cx.session.is_subscribed() && reply.protocol() == Protocol::Resp2 => {
            reply.array(2);
            reply.bulk(b"pong");
            reply.bulk(args.try_get(1).unwrap_or_default());
        }
        1 => reply.simple("PONG"),
        2 => reply.bulk(args.get(1)),
        _ => return Err(CommandError::WrongArity("ping")),
    }
    Ok(())
}

/// ECHO message. In the stream of a primary it may be a note for its successor.
fn echo(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if cx.session.stream.is_some() {
        hand_over::take_note(&cx.facts.node, args.get(1), cx.now.unix_ms());
    }
    reply.bulk(args.get(1));
    Ok(())
}

/// QUIT
fn quit(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.close = true;
    reply.ok();
    Ok(())
}

/// RESET. Sets the session back to its start, except for the id and what SETINFO and CAPA told about the library.
fn reset(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let session = &mut *cx.session;
    session.db = 0;
    session.protocol = Protocol::Resp2;
    (session.user, session.authenticated) = (acl::UserId::DEFAULT, !cx.config.users().need_login());
    session.has_logged_in = false;
    session.name = None;
    session.asking = false;
    session.readonly = false;
    session.reply_mode = ReplyMode::On;
    session.no_touch = false;
    session.no_evict = false;
    session.is_import_source = false;
    session.end_transaction();
    session.end_pushes();
    reply.set_protocol(Protocol::Resp2);
    reply.simple("RESET");
    Ok(())
}

/// SELECT index
fn select(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let index = parse_integer(args.get(1)).ok_or(CommandError::NotInteger)?;
    let index =
        i32::try_from(index).map_err(|_| CommandError::not_between(i32::MIN.into(), i32::MAX.into()))?;
    if cx.config.cluster_enabled() && cx.config.usable_databases() == 1 && index != 0 {
        return Err(CommandError::select_in_cluster());
    }
    // The configuration accepts more databases than fit in `u16`. Those beyond cannot be selected.
    let db = u16::try_from(index).ok().filter(|&db| db < cx.config.usable_databases());
    cx.session.db = db.ok_or(CommandError::NoSuchDb)?;
    reply.ok();
    Ok(())
}

/// READONLY. Outside of a cluster it matters only to a client that follows redirections.
fn readonly(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.readonly = true;
    reply.ok();
    Ok(())
}

/// READWRITE
fn readwrite(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.readonly = false;
    reply.ok();
    Ok(())
}

/// ASKING
fn asking(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    if !cx.session.sees_cluster(cx.config) {
        return Err(CommandError::not_a_cluster());
    }
    cx.session.asking = true;
    reply.ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::MiniNode;
    use state::replication::ReplicationFacts;

    #[test]
    fn commands_change_the_session() {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
        node.run("READONLY");
        node.run("ASKING");
        assert!(node.session.readonly && node.session.asking);
        node.run("READWRITE");
        assert!(!node.session.readonly && node.session.asking);
        node.run("READONLY");
        node.run("HELLO 3 SETNAME me");
        node.run("CLIENT NO-TOUCH ON");
        assert_eq!(node.run("RESET"), "+RESET");
        let session = &node.session;
        assert!(!session.readonly && !session.asking && !session.no_touch && session.name.is_none());
        assert_eq!(session.protocol, Protocol::Resp2);
        node.run("QUIT");
        assert!(node.session.close);
    }

    #[test]
    fn hello_shows_role_and_mode() {
        let mut node = MiniNode::new(&[]);
        let told = node.run("HELLO 3");
        assert!(told.contains("standalone") && told.contains("master"), "{told}");
        let facts = ReplicationFacts { is_replica: true, ..ReplicationFacts::default() };
        node.facts(0).replication = Arc::new(facts);
        let told = node.run("HELLO 3");
        assert!(told.contains("replica") && !told.contains("master"), "{told}");
        let told = MiniNode::new(&[("cluster-enabled", "yes")]).run("HELLO");
        assert!(told.contains("cluster"), "{told}");
    }

    #[test]
    fn hello_tells_the_announced_server() {
        for (announced, name, version) in [
            ("default", "redis", "8.8.0"),
            ("redis 8.8.0", "redis", "8.8.0"),
            ("valkey 9.1.0", "valkey", "9.1.0"),
        ] {
            let mut node = MiniNode::new(&[]);
            assert_eq!(node.run(&format!("CONFIG SET announce-server '{announced}'")), "+OK");
            let told = node.run("HELLO");
            assert!(
                told.starts_with(&format!("[\"server\" \"{name}\" \"version\" \"{version}\" ")),
                "{told}"
            );
        }
    }

    #[test]
    fn a_refused_hello_changes_nothing() {
        let mut node = MiniNode::new(&[("requirepass", "secret")]);
        for line in [
            "HELLO 3",
            "HELLO 3 AUTH default wrong SETNAME x",
            "HELLO 3 AUTH default secret SETNAME \"a b\"",
            "HELLO 3 AUTH default secret FOO",
            "AUTH wrong",
        ] {
            assert!(node.run(line).starts_with('-'), "{line}");
            assert!(!node.session.authenticated, "{line}");
            assert_eq!(node.session.protocol, Protocol::Resp2);
            assert_eq!(node.session.name, None);
        }
        assert!(node.run("HELLO 3 AUTH default secret SETNAME x").starts_with('{'));
        assert!(node.session.authenticated && node.session.name.is_some());
        // A wrong password later does not take away what the right one gave.
        node.run("AUTH wrong");
        assert!(node.session.authenticated);
        node.run("RESET");
        assert!(!node.session.authenticated);
    }

    #[test]
    fn only_the_exact_password_is_accepted() {
        for (wanted, given, is_right) in [
            ("a", "a", true),
            ("a", "aa", false),
            ("ab", "ab", true),
            ("ab", "aba", false),
            ("ab", "abab", false),
        ] {
            let mut node = MiniNode::new(&[("requirepass", wanted)]);
            let reply = node.run(&format!("AUTH {given}"));
            assert_eq!(reply == "+OK", is_right, "{wanted} {given}: {reply}");
        }
    }
}
