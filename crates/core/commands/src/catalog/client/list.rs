//! CLIENT LIST and CLIENT INFO: a line for each client.
//!
//! A line has the fields that Redis 8.8 and Valkey 9.1 share, in their order. Fields that count something that does not exist here
//! (the memory of MULTI, separate reply buffers) are always zero. Programs read the reply as a table, so all lines have the same
//! fields, and no value has a separator.

use super::Result;
use super::filter::{Filter, Purpose, is_filter};
use super::tracking::redirection;
use crate::framework::{ClientRow, ClientTraffic, Exec, Gathered, Table, Visit};
use config::Config;
use resp::{Args, Protocol, Reply, parse_integer};
use state::clients::Session;
use state::error::CommandError;
use std::io::Write;

/// The types of clients by which LIST and KILL select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientType {
    Normal,
    Primary,
    Replica,
    PubSub,
    /// The link of an import, which no type selects.
    Import,
}

impl ClientType {
    pub(super) fn parse(name: &[u8]) -> Result<ClientType> {
        const NAMES: &[(&str, ClientType)] = &[
            ("normal", ClientType::Normal),
            ("slave", ClientType::Replica),
            ("replica", ClientType::Replica),
            ("pubsub", ClientType::PubSub),
            ("master", ClientType::Primary),
            ("primary", ClientType::Primary),
        ];
        let found = NAMES.iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()));
        found.map(|(_, class)| *class).ok_or_else(|| CommandError::unknown_client_type(name))
    }

    pub(super) fn of(row: &ClientRow, session: &Session) -> ClientType {
        match row.flags {
            flags if flags.contains('M') => ClientType::Primary,
            flags if flags.contains('S') => ClientType::Replica,
            flags if flags.contains('i') => ClientType::Import,
            _ if session.subscriptions.is_some() => ClientType::PubSub,
            _ => ClientType::Normal,
        }
    }
}

/// Returns a text as the value of a field. As in Redis, the value ends at a zero byte, behind which a name is not checked.
/// A blank or a control character, which a user's name or the path of a socket may have, becomes `?`.
fn value(text: &[u8]) -> impl Iterator<Item = u8> + '_ {
    let shown = |&byte: &u8| if byte == b' ' || byte.is_ascii_control() { b'?' } else { byte };
    text.iter().take_while(|&&byte| byte != 0).map(shown)
}

/// Returns the line of a client. `session` is its newest state, and `running` the length of the command that shows the line,
/// if the client itself has sent it.
fn line(row: &ClientRow, session: &Session, config: &Config, running: usize) -> Vec<u8> {
    let [name, lib_name, lib_ver] = [&session.name, &session.lib_name, &session.lib_ver]
        .map(|text| value(text.as_deref().unwrap_or_default()));
    let subscriptions = session.subscriptions.as_ref();
    let [channels, patterns, shard_channels] =
        subscriptions.map_or([0; 3], |subscriptions| subscriptions.counts());
    let tracking = session.tracker.as_ref().map(|tracker| tracker.options().clone()).unwrap_or_default();
    let mut line = Vec::with_capacity(400);
    line.extend(format!("id={} addr=", session.id).bytes().chain(value(session.peer.as_bytes())));
    line.extend(" laddr=".bytes().chain(value(session.local.as_bytes())));
    line.extend(format!(" fd={} name=", row.fd).bytes().chain(name));
    let mut write = |part: std::fmt::Arguments<'_>| {
        line.write_fmt(part).expect("a vector takes all that is written");
    };
    write(format_args!(" age={} idle={} flags={}", row.age_s, row.idle_s, flags(row, session)));
    // Some clients of Redis fail at a field that Redis lacks.
    if config.announce_server().valkey_version().is_some() {
        write(format_args!(" capa={}", if session.follows_redirects { "r" } else { "" }));
    }
    write(format_args!(
        " db={} sub={} psub={} ssub={} multi={} watch={}",
        session.db,
        channels,
        patterns,
        shard_channels,
        session.transaction.as_ref().map_or(-1, |transaction| transaction.len() as i64),
        session.watched_keys(),
    ));
    write(format_args!(
        " qbuf={} qbuf-free=0 argv-mem=0 multi-mem={} rbs=0 rbp=0 obl=0 oll={} omem={} tot-mem={}",
        row.query_bytes + running,
        session.transaction.as_ref().map_or(0, |transaction| transaction.memory()),
        u8::from(row.output_bytes > 0),
        row.output_bytes,
        row.memory,
    ));
    write(format_args!(
        " events=r cmd={} user=",
        Table::standard().name_at(session.last_command).unwrap_or("NULL")
    ));
    line.extend(value(match config.users().get(session.user) {
        _ if ClientType::of(row, session) == ClientType::Primary => b"(superuser)",
        Some(user) => user.name(),
        None => b"(deleted)",
    }));
    let protocol = if session.protocol == Protocol::Resp3 { 3 } else { 2 };
    line.extend(format!(" redir={} resp={protocol} lib-name=", redirection(&tracking)).bytes());
    line.extend(lib_name.chain(" lib-ver=".bytes()).chain(lib_ver));
    let ClientTraffic { input, output, commands } = row.traffic;
    let ended = commands.saturating_sub(u64::from(running > 0));
    line.extend(format!(" tot-net-in={input} tot-net-out={output} tot-cmds={ended}\n").bytes());
    line
}

/// Returns the line of a client of which only the session is known, without its line feed.
pub(in crate::catalog) fn line_of_session(session: &Session, config: &Config) -> Vec<u8> {
    let (fd, age_s, idle_s, query_bytes, output_bytes, memory) = Default::default();
    let row = ClientRow {
        session: session.clone(),
        fd,
        age_s,
        idle_s,
        query_bytes,
        output_bytes,
        memory,
        traffic: ClientTraffic::default(),
        flags: "N",
    };
    let mut line = line(&row, session, config, 0);
    line.pop();
    line
}

/// Returns the letters of a client's state: those that its core knows (`row.flags`) and those of its session.
pub(super) fn flags(row: &ClientRow, session: &Session) -> String {
    let tracking = session.tracker.as_ref().map(|tracker| tracker.options().clone()).unwrap_or_default();
    let is_marked = session.watched.as_ref().is_some_and(|watched| watched.is_marked());
    let of_session = [
        (session.monitor.is_some(), 'O'),
        (session.subscriptions.is_some(), 'P'),
        (session.transaction.is_some(), 'x'),
        (row.flags.contains('b'), 'b'),
        (tracking.is_on, 't'),
        (tracking.is_broken, 'R'),
        (tracking.broadcast, 'B'),
        (is_marked, 'd'),
        (row.flags.contains('c'), 'c'),
        (session.is_local && session.ip().is_none(), 'U'),
        (session.readonly, 'r'),
        (session.no_evict, 'e'),
        (session.no_touch, 'T'),
        (session.is_import_source, 'I'),
    ];
    let mut letters: String =
        of_session.iter().filter(|(is_set, _)| *is_set).map(|(_, letter)| letter).collect();
    let others = row.flags.chars().filter(|letter| *letter != 'N' && !letters.contains(*letter));
    letters.extend(others.collect::<Vec<_>>());
    if letters.is_empty() {
        letters.push('N');
    }
    letters
}

/// Returns the newest session of a client: that of the caller has come with the command.
pub(super) fn session_of<'a>(visit: &'a Visit<'_>, row: &'a ClientRow) -> &'a Session {
    if row.session.id == visit.session.id { visit.session } else { &row.session }
}

/// CLIENT INFO
pub(super) fn info_visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    if let Some(row) = visit.clients.one(visit.session.id) {
        gathered.rows.push(line(&row, visit.session, visit.config, args.sent_len()));
    }
}

pub(super) fn info_finish(_: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    reply.verbatim("txt", &gathered.rows.concat());
    Ok(())
}

/// Which clients CLIENT LIST shows.
enum Selection<'a> {
    Filtered(Filter<'a>),
    /// The form of Redis 7.2 that has ids and nothing else.
    Ids(Vec<u64>),
}

/// CLIENT LIST [filter value ...] | ID id [id ...]
fn selection<'a>(args: Args<'a>, config: &Config) -> Result<Selection<'a>> {
    let has_only_ids =
        args.len() > 3 && args.get(2).eq_ignore_ascii_case(b"id") && !args.from(3).iter().any(is_filter);
    if !has_only_ids {
        return Filter::read(args, Purpose::List, config).map(Selection::Filtered);
    }
    // An id below zero is accepted, but no client has it.
    let id = |arg| parse_integer(arg).ok_or_else(CommandError::bad_client_id);
    let ids = args.from(3).iter().map(|arg| id(arg).map(|id| id as u64));
    ids.collect::<Result<_>>().map(Selection::Ids)
}

pub(super) fn check(cx: &Exec<'_>, args: Args<'_>) -> Result {
    selection(args, cx.config).map(|_| ())
}

pub(super) fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    // The user of a filter may have been deleted since the check.
    let Ok(mut selection) = selection(args, visit.config) else { return };
    if let Selection::Ids(ids) = &mut selection {
        ids.sort_unstable();
        ids.dedup();
    }
    let mut add = |row: &ClientRow| {
        let session = session_of(visit, row);
        let wanted = match &selection {
            Selection::Filtered(filter) => {
                visit.session.asks_for_core(session.core_of_port.unwrap_or(visit.core))
                    && filter.matches(row, session, visit.session.id)
            }
            Selection::Ids(ids) => ids.binary_search(&session.id).is_ok(),
        };
        if wanted {
            let running = if session.id == visit.session.id { args.sent_len() } else { 0 };
            gathered.numbered.push((session.id, line(row, session, visit.config, running)));
        }
    };
    match &selection {
        Selection::Filtered(_) => visit.clients.each(&mut add),
        Selection::Ids(ids) => ids.iter().filter_map(|&id| visit.clients.one(id)).for_each(|row| add(&row)),
    }
    super::links::rows(visit).iter().for_each(add);
}

pub(super) fn finish(cx: &mut Exec<'_>, args: Args<'_>, mut gathered: Gathered, reply: &mut Reply) -> Result {
    gathered.numbered.sort_by_key(|(id, _)| *id);
    let lines = &gathered.numbered;
    let text: Vec<u8> = match selection(args, cx.config)? {
        // The lines stand in the order of the request. A client that is named twice is shown twice.
        Selection::Ids(ids) => {
            let line_of =
                |id: &u64| lines.binary_search_by_key(id, |(id, _)| *id).ok().map(|at| &lines[at].1[..]);
            ids.iter().filter_map(line_of).collect::<Vec<_>>().concat()
        }
        Selection::Filtered(_) => lines.iter().map(|(_, line)| &line[..]).collect::<Vec<_>>().concat(),
    };
    reply.verbatim("txt", &text);
    Ok(())
}
