//! CLIENT: commands about this connection and about others.
//!
//! A connection belongs to one core, so commands about other connections (LIST, KILL, PAUSE, UNBLOCK) visit every
//! core. The state of the client's own connection is in its session, which travels with its commands. Its core
//! may have an older copy of that session, so a line about the caller is made from the session that came with the
//! command.
//!
//! This file has the table, and the commands about the client's own connection, PAUSE and UNBLOCK.
//! `client/list.rs` has LIST and INFO, `client/kill.rs` has KILL, `client/filter.rs` the filters of both, and
//! `client/tracking.rs` the commands of client-side caching.

mod filter;
mod kill;
mod links;
mod list;
mod tracking;

pub(super) use list::line_of_session;

use crate::application::connection::{client_name, is_attribute};
use crate::framework::table::{Categories, Command, EveryCore, Flags, Handler, Run, Trait};
use crate::framework::{Exec, Gathered, Visit};
use resp::{Args, Reply, parse_integer};
use state::clients::ReplyMode;
use state::error::CommandError;
use std::sync::Arc;

type Result<T = ()> = std::result::Result<T, CommandError>;

const OWN: &[Flags] = &[Flags::NOSCRIPT, Flags::LOADING, Flags::STALE];
const ADMIN: &[Flags] = &[Flags::ADMIN, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE];
const VARIES: &[&str] = &["nondeterministic_output"];
const TO_ALL_NODES: &[&str] = &["request_policy:all_nodes", "response_policy:all_succeeded"];

const fn here(name: &'static str, handler: Handler) -> Command {
    Command::running(name, Run::Here(handler)).acl(Categories::CONNECTION)
}

const fn visits(name: &'static str, every: EveryCore) -> Command {
    Command::running(name, Run::EveryCore(every)).acl(Categories::CONNECTION)
}

/// CLIENT.
pub const TABLE: &[Command] = &[Command::container(
    "client",
    &[
        here("client|caching", tracking::caching)
            .arity(3)
            .flags(OWN)
            .with_trait(Trait::KeepsCaching)
            .for_session(),
        here("client|capa", capa)
            .arity(-3)
            .flags(&[Flags::NOSCRIPT, Flags::LOADING, Flags::STALE, Flags::ALLOW_BUSY])
            .for_session(),
        here("client|getname", getname).arity(2).flags(OWN),
        here("client|getredir", tracking::getredir).arity(2).flags(OWN).with_trait(Trait::KeepsCaching),
        here("client|help", help).arity(2).flags(&[Flags::LOADING, Flags::STALE]),
        here("client|id", id).arity(2).flags(OWN),
        here("client|import-source", import_source).arity(3).flags(OWN).for_session(),
        visits("client|info", INFO).arity(2).flags(OWN).tips(VARIES),
        visits("client|kill", KILL).arity(-3).flags(ADMIN),
        visits("client|list", LIST).arity(-2).flags(ADMIN).tips(VARIES),
        here("client|maint_notifications", maint_notifications).arity(-3).flags(OWN).for_session(),
        here("client|no-evict", no_evict).arity(3).flags(ADMIN).for_session(),
        here("client|no-touch", no_touch).arity(3).flags(OWN).for_session(),
        visits("client|pause", PAUSE).arity(-3).flags(ADMIN),
        here("client|reply", reply_mode).arity(3).flags(OWN).for_session(),
        here("client|setinfo", setinfo).arity(4).flags(OWN).tips(TO_ALL_NODES).for_session(),
        here("client|setname", setname).arity(3).flags(OWN).tips(TO_ALL_NODES).for_session(),
        visits("client|tracking", TRACKING)
            .arity(-3)
            .flags(OWN)
            .with_trait(Trait::KeepsCaching)
            .with_trait(Trait::NeedsSubscribers)
            .for_session(),
        here("client|trackinginfo", tracking::trackinginfo)
            .arity(2)
            .flags(OWN)
            .with_trait(Trait::KeepsCaching),
        visits("client|unblock", UNBLOCK).arity(-3).flags(ADMIN),
        visits("client|unpause", UNPAUSE).arity(2).flags(ADMIN),
    ],
)];

const fn unlocked(
    check: fn(&Exec<'_>, Args<'_>) -> Result,
    visit: fn(&mut Visit<'_>, Args<'_>, &mut Gathered),
    finish: fn(&mut Exec<'_>, Args<'_>, Gathered, &mut Reply) -> Result,
) -> EveryCore {
    EveryCore { locked: false, check, visit, finish }
}

const INFO: EveryCore = unlocked(no_check, list::info_visit, list::info_finish);
const KILL: EveryCore = unlocked(kill::check, kill::visit, kill::finish);
const LIST: EveryCore = unlocked(list::check, list::visit, list::finish);
const PAUSE: EveryCore = unlocked(pause_check, pause_visit, ok_finish);
const TRACKING: EveryCore = unlocked(tracking::check, tracking::visit, tracking::finish);
const UNBLOCK: EveryCore = unlocked(unblock_check, unblock_visit, unblock_finish);
const UNPAUSE: EveryCore = unlocked(no_check, unpause_visit, ok_finish);

/// CLIENT ID
fn id(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.integer(cx.session.id as i64);
    Ok(())
}

/// CLIENT GETNAME
fn getname(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    match &cx.session.name {
        Some(name) => reply.bulk(name),
        None => reply.null(),
    }
    Ok(())
}

/// CLIENT SETNAME name
fn setname(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.name = client_name(args.get(2))?;
    reply.ok();
    Ok(())
}

/// CLIENT SETINFO LIB-NAME name | LIB-VER version
fn setinfo(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let (option, value) = (args.get(2), args.get(3));
    let field = if option.eq_ignore_ascii_case(b"lib-name") {
        &mut cx.session.lib_name
    } else if option.eq_ignore_ascii_case(b"lib-ver") {
        &mut cx.session.lib_ver
    } else {
        return Err(CommandError::unknown_client_info(option));
    };
    if !is_attribute(value) {
        return Err(CommandError::bad_client_info(option));
    }
    *field = (!value.is_empty()).then(|| Arc::from(value));
    reply.ok();
    Ok(())
}

/// CLIENT REPLY ON | OFF | SKIP. `node` withholds the replies of later commands. This handler itself replies only
/// to ON, as Redis does.
fn reply_mode(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let mode = args.get(2);
    if mode.eq_ignore_ascii_case(b"on") {
        cx.session.reply_mode = ReplyMode::On;
        reply.ok();
    } else if mode.eq_ignore_ascii_case(b"off") {
        cx.session.reply_mode = ReplyMode::Off;
    } else if mode.eq_ignore_ascii_case(b"skip") {
        if cx.session.reply_mode != ReplyMode::Off {
            cx.session.reply_mode = ReplyMode::SkipNext;
        }
    } else {
        return Err(CommandError::Syntax);
    }
    Ok(())
}

/// CLIENT NO-EVICT ON | OFF
fn no_evict(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.no_evict = on_or_off(args.get(2))?;
    reply.ok();
    Ok(())
}

/// CLIENT NO-TOUCH ON | OFF
fn no_touch(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.no_touch = on_or_off(args.get(2))?;
    reply.ok();
    Ok(())
}

/// CLIENT CAPA capability [capability ...]. Unknown ones are ignored, because clients name all that they have.
fn capa(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let has = |wanted: &[u8]| args.from(2).iter().any(|name| name.eq_ignore_ascii_case(wanted));
    cx.session.follows_redirects |= has(b"redirect");
    cx.session.crosses_slots |= has(b"cross-slot");
    reply.ok();
    Ok(())
}

/// CLIENT IMPORT-SOURCE ON | OFF
fn import_source(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let is_on = on_or_off(args.get(2));
    if !cx.config.import_mode() && is_on != Ok(false) {
        return Err(CommandError::not_in_import_mode());
    }
    cx.session.is_import_source = is_on?;
    reply.ok();
    Ok(())
}

/// CLIENT MAINT_NOTIFICATIONS ON | OFF [moving-endpoint-type type]
///
/// The type is for addresses that Ringslot does not send: a notice about slots has those of CLUSTER SLOTS.
fn maint_notifications(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    const TYPES: [&str; 5] = ["internal-ip", "internal-fqdn", "external-ip", "external-fqdn", "none"];
    let is_on = on_or_off(args.get(2))?;
    let is_known = |value: &[u8]| TYPES.iter().any(|known| value.eq_ignore_ascii_case(known.as_bytes()));
    let is_valid = match args.len() {
        3 => true,
        5 => args.get(3).eq_ignore_ascii_case(b"moving-endpoint-type") && is_known(args.get(4)),
        _ => false,
    };
    if !is_valid {
        return Err(CommandError::Syntax);
    }
    cx.session.hears_of_moves = is_on;
    reply.ok();
    Ok(())
}

fn on_or_off(option: &[u8]) -> Result<bool> {
    match option {
        _ if option.eq_ignore_ascii_case(b"on") => Ok(true),
        _ if option.eq_ignore_ascii_case(b"off") => Ok(false),
        _ => Err(CommandError::Syntax),
    }
}

// CLIENT PAUSE and CLIENT UNBLOCK.

/// CLIENT PAUSE timeout [WRITE | ALL]. Returns when the pause ends, in unix milliseconds, and whether it concerns
/// only writes.
fn pause_arguments(args: Args<'_>, now_ms: u64) -> Result<(u64, bool)> {
    let writes_only = match args.try_get(3) {
        None => false,
        Some(mode) if mode.eq_ignore_ascii_case(b"all") => false,
        Some(mode) if mode.eq_ignore_ascii_case(b"write") => true,
        Some(_) => return Err(CommandError::bad_pause_mode()),
    };
    let end = crate::framework::blocking::until_of_milliseconds(args.get(2), now_ms)?;
    Ok((end.unwrap_or(0), writes_only))
}

fn pause_check(cx: &Exec<'_>, args: Args<'_>) -> Result {
    if args.len() > 4 {
        return Err(CommandError::unknown_or_arity("CLIENT", args.get(1)));
    }
    pause_arguments(args, cx.now.unix_ms()).map(|_| ())
}

fn pause_visit(visit: &mut Visit<'_>, args: Args<'_>, _: &mut Gathered) {
    // Later visits have a later time, so a timeout that the check just accepted may now be out of range.
    let Ok((until_ms, writes_only)) = pause_arguments(args, visit.now.unix_ms()) else { return };
    visit.clients.pause(until_ms, writes_only);
}

fn unpause_visit(visit: &mut Visit<'_>, _: Args<'_>, _: &mut Gathered) {
    visit.clients.unpause();
}

fn no_check(_: &Exec<'_>, _: Args<'_>) -> Result {
    Ok(())
}

fn ok_finish(_: &mut Exec<'_>, _: Args<'_>, _: Gathered, reply: &mut Reply) -> Result {
    reply.ok();
    Ok(())
}

/// CLIENT UNBLOCK client-id [TIMEOUT | ERROR]. Returns the id, and whether the client gets an error.
fn unblock_arguments(args: Args<'_>) -> Result<(i64, bool)> {
    let with_error = match args.try_get(3) {
        None => false,
        Some(reason) if reason.eq_ignore_ascii_case(b"timeout") => false,
        Some(reason) if reason.eq_ignore_ascii_case(b"error") => true,
        Some(_) => return Err(CommandError::bad_unblock_reason()),
    };
    Ok((parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?, with_error))
}

fn unblock_check(_: &Exec<'_>, args: Args<'_>) -> Result {
    if args.len() > 4 {
        return Err(CommandError::unknown_or_arity("CLIENT", args.get(1)));
    }
    unblock_arguments(args).map(|_| ())
}

fn unblock_visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    let (id, with_error) = unblock_arguments(args).expect("the check has passed");
    if u64::try_from(id).is_ok_and(|id| visit.clients.unblock(id, with_error)) {
        gathered.count += 1;
    }
}

fn unblock_finish(_: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    reply.integer(gathered.count as i64);
    Ok(())
}

/// CLIENT HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    crate::spec::help::write(reply, "CLIENT", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "CACHING (YES|NO)",
    "    Whether the keys of the next command are tracked (OPTIN, OPTOUT).",
    "CAPA <capability> [<capability> ...]",
    "    What this client understands. REDIRECT: a standalone replica may send",
    "    it to the primary.",
    "GETNAME",
    "    The name of this connection.",
    "GETREDIR",
    "    The id of the client that gets the invalidations of this one.",
    "ID",
    "    The id of this connection.",
    "IMPORT-SOURCE (ON|OFF)",
    "    Whether this connection sees expired keys while import-mode is on.",
    "INFO",
    "    The line of CLIENT LIST about this connection.",
    "KILL <ip:port>",
    "    Closes the connection from this address.",
    "KILL <filter> <value> [<filter> <value> [...]]",
    "    Closes the connections for which all of these hold:",
    "    * ADDR (<ip:port>|<unixsocket>:0)",
    "      It comes from this address.",
    "    * LADDR (<ip:port>|<unixsocket>:0)",
    "      It was accepted on this address.",
    "    * IP <ip>",
    "      It comes from this IP address.",
    "    * TYPE (NORMAL|PRIMARY|REPLICA|PUBSUB)",
    "      It is of this type.",
    "    * USER <username>",
    "      It is authenticated as this user.",
    "    * ID <client-id> [<client-id> ...]",
    "      It has one of these ids.",
    "    * NAME <name>, LIB-NAME <name>, LIB-VER <version>",
    "      It has this name, or uses this library.",
    "    * DB <index>",
    "      It has selected this database.",
    "    * FLAGS <letters>",
    "      It has all of these flags.",
    "    * CAPA r",
    "      It has sent CLIENT CAPA REDIRECT.",
    "    * NOT-<filter> <value>",
    "      One of the filters above does not hold.",
    "    * MAXAGE <seconds>",
    "      It is at least so old.",
    "    * IDLE <seconds>",
    "      It has sent nothing for at least so long.",
    "    * SKIPME (YES|NO)",
    "      Whether the connection that asks is spared (default: yes).",
    "LIST [<filter> <value> [...]]",
    "    A line for each connection, with the filters of KILL (SKIPME: no).",
    "MAINT_NOTIFICATIONS (ON|OFF) [moving-endpoint-type <type>]",
    "    Whether this connection hears of slots that move to other nodes.",
    "NO-EVICT (ON|OFF)",
    "    Whether this connection is exempt from eviction of clients.",
    "NO-TOUCH (ON|OFF)",
    "    Whether the commands of this connection leave access times alone.",
    "PAUSE <timeout> [WRITE|ALL]",
    "    Postpones all commands, or those that write, for so many milliseconds.",
    "REPLY (ON|OFF|SKIP)",
    "    Whether this connection gets replies; SKIP drops that of the next command.",
    "SETINFO (LIB-NAME|LIB-VER) <value>",
    "    What library the client uses.",
    "SETNAME <name>",
    "    Names this connection.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "         [OPTIN] [OPTOUT] [NOLOOP]",
    "    Whether this connection hears of changes of the keys that it reads.",
    "TRACKINGINFO",
    "    How this connection tracks keys.",
    "UNBLOCK <client-id> [TIMEOUT|ERROR]",
    "    Ends the wait of a blocked client.",
    "UNPAUSE",
    "    Ends a pause.",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{CALLER, MiniNode};
    use state::pushes::subscribers::{Seat, Subscriptions};

    #[test]
    fn reply_mode_is_set_and_silence_is_kept() {
        let mut node = MiniNode::new(&[]);
        assert_eq!(node.run("CLIENT REPLY SKIP"), "none");
        assert_eq!(node.session.reply_mode, ReplyMode::SkipNext);
        assert_eq!(node.run("CLIENT REPLY OFF"), "none");
        assert_eq!(node.run("CLIENT REPLY SKIP"), "none");
        assert_eq!(node.session.reply_mode, ReplyMode::Off, "skipping one of none changes nothing");
        assert_eq!(node.run("CLIENT REPLY ON"), "+OK");
        assert_eq!(node.session.reply_mode, ReplyMode::On);
    }

    #[test]
    fn a_pause_reaches_every_core_and_ends() {
        let mut node = MiniNode::new(&[]);
        let now_ms = node.now.unix_ms();
        assert_eq!(node.run("CLIENT PAUSE 500 WRITE"), "+OK");
        assert_eq!(node.clients(0).paused, Some((now_ms + 501, true)));
        assert_eq!(node.clients(1).paused, Some((now_ms + 501, true)));
        assert_eq!(node.run("CLIENT PAUSE 0"), "+OK");
        assert_eq!(node.clients(1).paused, Some((0, false)), "a time that is over");
        assert_eq!(node.run("CLIENT UNPAUSE"), "+OK");
        assert_eq!(node.clients(0).paused, None);
    }

    #[test]
    fn a_blocked_client_is_unblocked_on_its_core() {
        let mut node = MiniNode::new(&[]);
        node.clients(1).blocked = vec![8, 9];
        assert_eq!(node.run("CLIENT UNBLOCK 8"), ":1");
        assert_eq!(node.run("CLIENT UNBLOCK 9 ERROR"), ":1");
        assert_eq!(node.run("CLIENT UNBLOCK 10"), ":0");
        assert_eq!(node.run("CLIENT UNBLOCK -8"), ":0");
        assert_eq!(node.clients(1).unblocked, [(8, false), (9, true)]);
    }

    #[test]
    fn a_client_that_kills_itself_gets_its_reply_first() {
        let mut node = MiniNode::new(&[]);
        let mine = node.session.peer.clone();
        assert_eq!(node.run(&format!("CLIENT KILL ADDR {mine}")), ":0");
        assert!(!node.session.close);
        assert_eq!(node.run(&format!("CLIENT KILL ADDR {mine} SKIPME no")), ":1");
        assert!(node.session.close);
        let mut node = MiniNode::new(&[]);
        assert_eq!(node.run(&format!("CLIENT KILL {mine}")), "+OK");
        assert!(node.session.close);
        assert_eq!(node.clients(0).rows.len(), 2, "its own core closes it, after the reply");
        assert_eq!(node.session.id, CALLER);
    }

    #[test]
    fn a_line_about_the_caller_shows_its_newest_session() {
        let mut node = MiniNode::new(&[]);
        node.run("CLIENT SETNAME fresh");
        node.run("SELECT 4");
        for line in [node.run("CLIENT INFO"), node.run(&format!("CLIENT LIST ID {CALLER}"))] {
            assert!(line.contains(" name=fresh ") && line.contains(" db=4 "), "{line}");
        }
        assert!(node.run("CLIENT LIST ID 8").contains(" cmd=NULL "));
    }

    #[test]
    fn a_line_shows_facts_of_the_core_and_of_the_session() {
        let mut node = MiniNode::new(&[]);
        let row = &mut node.clients(1).rows[0];
        (row.flags, row.query_bytes, row.output_bytes, row.memory) = ("bU", 10, 500, 510);
        row.session.no_evict = true;
        row.session.lib_name = Some(Arc::from(&b"lib"[..]));
        let line = node.run("CLIENT LIST ID 8");
        for part in [" flags=beU ", " qbuf=10 ", " oll=1 omem=500 tot-mem=510 ", " lib-name=lib "] {
            assert!(line.contains(part), "{part} in {line}");
        }
        let subscriptions = Subscriptions::new(&Arc::default(), Seat::default());
        node.clients(1).rows[1].session.subscriptions = Some(Arc::new(subscriptions));
        assert!(node.run("CLIENT LIST TYPE pubsub").starts_with("\"id=9 "));
        assert_eq!(node.run("CLIENT KILL TYPE pubsub"), ":1");
    }

    #[test]
    fn all_lines_have_the_same_fields_whatever_their_values_are() {
        use state::replication::{LinkClient, PrimaryFacts, ReplicaRow, ReplicationFacts};
        let mut node = MiniNode::new(&[]);
        let client = |id| LinkClient { id, ..LinkClient::default() };
        node.facts(0).replication = Arc::new(ReplicationFacts {
            replicas: vec![ReplicaRow { client: client(20), ..ReplicaRow::default() }],
            primary: Some(PrimaryFacts { client: client(21), ..PrimaryFacts::default() }),
            imports: vec![client(22)],
            link_up: true,
            ..Default::default()
        });
        let forged = Some(Arc::from(&b"a\0 b=c\nid=99"[..]));
        let session = &mut node.clients(1).rows[0].session;
        (session.name, session.lib_name, session.lib_ver) = (forged.clone(), forged.clone(), forged);
        (session.peer, session.local) = ("/my sockets/a:0".into(), "/my\nsockets/a:0".into());
        let text = node.run("CLIENT LIST") + &node.run("CLIENT INFO");
        assert!(text.contains(" addr=/my?sockets/a:0 ") && text.contains(" name=a age="), "{text}");
        let text = text.replace('"', "").replace("\\n", "\n");
        let names = |line: &str| -> Vec<String> {
            line.split(' ').map(|field| field.split_once('=').expect("a field").0.to_owned()).collect()
        };
        let lines: Vec<_> = text.lines().map(names).collect();
        assert!(lines.len() == 8 && lines.iter().all(|line| *line == lines[0]), "{text}");
    }

    #[test]
    fn links_are_listed_and_closed_as_clients() {
        use state::replication::{LinkClient, PrimaryFacts, ReplicaRow, ReplicationFacts};
        let mut node = MiniNode::new(&[]);
        let client = |id| LinkClient { id, peer: format!("10.0.0.7:{id}").into(), ..LinkClient::default() };
        let replicas = [20, 21].map(|id| ReplicaRow { client: client(id), ..ReplicaRow::default() }).to_vec();
        let primary = Some(PrimaryFacts { client: client(22), ..PrimaryFacts::default() });
        let facts = ReplicationFacts { replicas, primary, link_up: true, ..Default::default() };
        node.facts(0).replication = Arc::new(facts);
        assert_eq!(node.run("CLIENT LIST TYPE replica").matches(" flags=S ").count(), 2);
        assert!(node.run("CLIENT LIST TYPE master").starts_with("\"id=22 addr=10.0.0.7:22 "));
        for (filter, reply, killed) in [
            ("TYPE replica ID 5", ":0", &[][..]),
            ("TYPE slave", ":2", &[20, 21]),
            ("TYPE master", ":1", &[22]),
            ("TYPE primary", ":1", &[22]),
            ("FLAGS S NOT-ID 20", ":1", &[21]),
            ("IP 10.0.0.7 NOT-TYPE replica", ":1", &[22]),
            ("TYPE master USER default", ":0", &[]),
            ("ID 21", ":1", &[21]),
            ("10.0.0.7:22", "+OK", &[22]),
        ] {
            assert_eq!(node.run(&format!("CLIENT KILL {filter}")), reply, "{filter}");
            assert_eq!(node.killed_links, killed, "{filter}");
        }
    }
}
