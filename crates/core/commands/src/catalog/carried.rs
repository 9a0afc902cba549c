//! The session of a client of a plain port as bytes, and RELAY, which brings it to the primary. The command is Ringslot's own.
//!
//! A state is one RESP array of names and values: `addr 10.0.0.7:51234 user shop db 2 flag resp3 channel news ..`.
//!
//! 1. A state names a user, and has no password. So only the user of the nodes may send RELAY.
//! 2. A client that has not logged in is treated as a new one by the node to which it comes.
//! 3. What the other node cannot know counts as changed: watched keys, and all keys in the client's cache.

use super::revocation::has_lost_rights;
use super::transaction::Queued;
use crate::application::connection::is_attribute;
use crate::framework::table::{Command, Flags, Run, Trait};
use crate::framework::{Exec, Table};
use canary::{Bug, is_planted};
use cluster::{NodeId, PlainRoute};
use config::Config;
use relay::{Greeting, Purpose};
use resp::{Args, Protocol, Reply};
use state::clients::{ReplyMode, Session, Transaction, Watched};
use state::error::CommandError;
use state::facts::NodeFacts;
use state::pushes::subscribers::{Kind, Notice, Subscriptions};
use state::pushes::tracking::{Options, Tracker};
use std::sync::Arc;

type Result<T = ()> = std::result::Result<T, CommandError>;

/// RELAY. Its arguments may have queued commands with secrets, so no log shows it.
pub(crate) const TABLE: &[Command] = &[Command::running("relay", Run::Origin(relay))
    .arity(-3)
    .flags(&[Flags::ADMIN, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE, Flags::NO_MULTI, Flags::ALLOW_BUSY])
    .flags(&[Flags::SKIP_MONITOR, Flags::SKIP_SLOWLOG])
    .with_trait(Trait::AnswersByPush)
    .with_trait(Trait::BringsClient)
    .with_trait(Trait::KeepsCaching)];

const TOPICS: [(&[u8], Kind); 3] =
    [(b"channel", Kind::Channel), (b"pattern", Kind::Pattern), (b"shard-channel", Kind::Shard)];

/// RELAY version state [node purpose]: the connection belongs to this client from now on.
fn relay(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let route = cx.facts.plain_route();
    let users = cx.config.users();
    let is_node = match cx.config.masteruser() {
        Some(name) => users.find(name).is_some_and(|(id, _)| id == cx.session.user),
        None => cx.session.user == acl::UserId::DEFAULT && users.default_user().may_do_everything(),
    };
    cx.session.may_manage_node()?;
    let (primary, greeting) = match (route, Greeting::parse(args)) {
        (None, _) => return Err(CommandError::relay_without_port()),
        _ if !is_node => return Err(CommandError::relay_of_stranger()),
        (_, None) => return Err(CommandError::bad_relay_state()),
        (Some(PlainRoute::Here(primary)), Some(greeting)) => (primary, greeting),
        _ => return Err(CommandError::relay_to_replica()),
    };
    let known = |id| NodeId::parse(id).filter(|id| primary.relays.contains_key(id)).map(Arc::new);
    let relay = greeting.node.map(|id| known(id).ok_or_else(CommandError::relay_is_lost)).transpose()?;
    // A link that gets no client is closed here. If the relay closed it first, its port would stay in TIME_WAIT.
    cx.session.close = greeting.node.is_some();
    let hand_over = &cx.facts.node.hand_over;
    let state = match greeting.purpose {
        Purpose::Gone(count) => {
            hand_over.note_absent(count, cx.now.unix_ms());
            reply.ok();
            return Ok(());
        }
        Purpose::New(_) if hand_over.connections() > most_connections(cx.config) => {
            cx.facts.totals.rejected_connections += 1;
            return Err(CommandError::MaxClients);
        }
        Purpose::New(state) | Purpose::Carried(state) => state,
    };
    reply.ok();
    let session = restore(state, cx.session, (cx.config, &cx.facts.node), cx.now.unix_ms(), reply)?;
    // A client on the machine of a relay is not on that of the primary.
    *cx.session = Session {
        is_relayed: true,
        begins_relay: true,
        relay,
        is_local: session.is_local && cx.session.is_local,
        ..session
    };
    Ok(())
}

/// Returns the TCP keepalive of both ends of a relay's link, seconds. The cluster bus may work while only these links are cut, so
/// the kernel has to end them, which takes twice this time.
pub fn link_keepalive_s(config: &Config) -> u32 {
    let timeout_s = u32::try_from(config.cluster_node_timeout() / 1000).unwrap_or(u32::MAX).max(1);
    match config.tcp_keepalive() {
        0 => timeout_s,
        seconds => seconds.min(timeout_s),
    }
}

/// Returns up to how many connections a node takes new clients of plain ports. The rest of `maxclients` is for replicas, probes and
/// operators: an eighth, and 32 at most.
pub fn most_connections(config: &Config) -> usize {
    let all = config.maxclients() as usize;
    all - (all / 8).min(32)
}

/// Returns the state of a session. Returns `None` if no other node can go on with it.
pub fn state_of(session: &Session, config: &Config) -> Option<Vec<u8>> {
    let tracking = session.tracker.as_ref().map(|tracker| tracker.options().clone()).unwrap_or_default();
    if session.monitor.is_some() || tracking.redirect.is_some() || session.memory() > relay::MOST_CARRIED {
        return None;
    }
    let (mut fields, mut count) = (Vec::new(), 0);
    let mut add = |name: &[u8], value: &[u8]| {
        [name, value].iter().for_each(|word| resp::write_bulk(&mut fields, word));
        count += 2;
    };
    add(b"addr", session.peer.as_bytes());
    add(b"laddr", session.local.as_bytes());
    add(b"db", session.db.to_string().as_bytes());
    if session.has_logged_in {
        add(b"user", config.users().get(session.user)?.name());
    }
    for (name, text) in
        [("name", &session.name), ("lib-name", &session.lib_name), ("lib-ver", &session.lib_ver)]
    {
        text.iter().for_each(|text| add(name.as_bytes(), text));
    }
    let transaction = session.transaction.as_deref();
    let flags = [
        ("tls", session.is_tls),
        ("local", session.is_local),
        ("resp3", session.protocol == Protocol::Resp3),
        ("no-evict", session.no_evict),
        ("no-touch", session.no_touch),
        ("import-source", session.is_import_source),
        ("reply-off", session.reply_mode == ReplyMode::Off),
        ("reply-skip", matches!(session.reply_mode, ReplyMode::SkipNext | ReplyMode::Skip)),
        ("tracking", tracking.is_on),
        ("bcast", tracking.broadcast),
        ("optin", tracking.opt_in),
        ("optout", tracking.opt_out),
        ("noloop", tracking.no_loop),
        ("caching", session.caching),
        ("watch", session.watched.is_some()),
        ("multi", transaction.is_some()),
        ("multi-failed", transaction.is_some_and(|queued| queued.has_failed)),
    ];
    flags.iter().filter(|(_, is_set)| *is_set).for_each(|(flag, _)| add(b"flag", flag.as_bytes()));
    tracking.prefixes.iter().for_each(|prefix| add(b"prefix", prefix));
    for (subscriptions, (name, kind)) in
        session.subscriptions.iter().flat_map(|all| TOPICS.map(|topic| (all, topic)))
    {
        subscriptions.names(kind).iter().for_each(|topic| add(name, topic));
    }
    for queued in transaction.iter().filter(|_| !is_planted(Bug::AccountLacksQueue)) {
        for at in 0..queued.len() {
            let mut command = Vec::new();
            resp::write_command(&mut command, queued.args(at).iter());
            add(b"queued", &command);
        }
    }
    Some([format!("*{count}\r\n").as_bytes(), &fields].concat())
}

/// Returns the session of a state, with the id and the seat of `place`. Writes what the client has to be told first. Fails if the
/// state cannot be read, or the client cannot go on here.
pub fn restore(
    state: &[u8],
    place: &Session,
    (config, node): (&Config, &NodeFacts),
    now_ms: u64,
    reply: &mut Reply,
) -> Result<Session> {
    let (authenticated, nowhere) = (!config.users().need_login(), Arc::<str>::from(""));
    let blank = Session::new(place.id, Arc::clone(&nowhere), nowhere, false);
    let session = Session { authenticated, seat: place.seat, is_plain: true, ..blank };
    let mut reader = Reader { session, tracking: Options::default(), config, node };
    let mut read = Err(CommandError::bad_relay_state());
    let length = resp::for_each_command(state, |fields, _| {
        let mut pairs = (0..fields.len()).step_by(2).map(|at| (fields.get(at), fields.try_get(at + 1)));
        read = pairs.try_for_each(|(name, value)| {
            reader.take(name, value.ok_or_else(CommandError::bad_relay_state)?)
        });
    });
    read?;
    let Reader { mut session, tracking, .. } = reader;
    match () {
        () if length != Ok(state.len()) => return Err(CommandError::bad_relay_state()),
        () if config.is_protected() && !session.is_local => return Err(CommandError::ProtectedMode),
        () if session.db >= config.usable_databases() => return Err(CommandError::relay_state_is_unfit()),
        () => {}
    }
    if tracking.is_on {
        session.tracker.insert(Tracker::new(&node.audience, session.id, session.seat)).set(tracking);
    }
    session.rely_on(config.users());
    if has_lost_rights(&session, config) || session.gets_pushes() && !session.is_admitted(config.users()) {
        return Err(CommandError::relay_state_is_unfit());
    }
    if session.is_subscribed()
        && !node.hand_over.admit_listener(now_ms)
        && !is_planted(Bug::WritesPassListeners)
    {
        return Err(CommandError::listener_is_late());
    }
    reply.set_protocol(session.protocol);
    if session.tracker.is_some() && session.protocol == Protocol::Resp3 {
        Notice::Invalidated { keys: None, by_reader: false, redirected: None }.write(reply);
    }
    Ok(session)
}

/// Puts a session together.
struct Reader<'a> {
    session: Session,
    tracking: Options,
    config: &'a Config,
    node: &'a NodeFacts,
}

impl Reader<'_> {
    fn take(&mut self, name: &[u8], value: &[u8]) -> Result {
        let (session, users) = (&mut self.session, self.config.users());
        let attribute =
            || is_attribute(value).then(|| Arc::from(value)).ok_or_else(CommandError::bad_relay_state);
        let address = || {
            let text =
                std::str::from_utf8(value).ok().filter(|text| text.parse::<std::net::SocketAddr>().is_ok());
            text.map(Arc::from).ok_or_else(CommandError::bad_relay_state)
        };
        match name {
            b"addr" => {
                session.peer = address()?;
                session.family = cluster::Family::of(&session.peer);
            }
            b"laddr" => session.local = address()?,
            b"db" => {
                let db = resp::parse_integer(value).and_then(|db| u16::try_from(db).ok());
                session.db = db.ok_or_else(CommandError::bad_relay_state)?;
            }
            b"user" => {
                session.log_in(users.find(value).ok_or_else(CommandError::relay_state_is_unfit)?.0, users)
            }
            b"name" => session.name = Some(attribute()?),
            b"lib-name" => session.lib_name = Some(attribute()?),
            b"lib-ver" => session.lib_ver = Some(attribute()?),
            b"flag" => return self.take_flag(value),
            b"prefix" => drop(self.tracking.prefixes.insert(value.to_vec())),
            b"queued" => {
                return session
                    .transaction
                    .as_mut()
                    .and_then(|queued| queue(queued, value))
                    .ok_or_else(CommandError::bad_relay_state);
            }
            _ => {
                let (_, kind) = TOPICS
                    .into_iter()
                    .find(|(topic, _)| *topic == name)
                    .ok_or_else(CommandError::bad_relay_state)?;
                let new = || Arc::new(Subscriptions::new(&self.node.audience, session.seat));
                session.subscriptions.get_or_insert_with(new).add(kind, value);
            }
        }
        Ok(())
    }

    fn take_flag(&mut self, flag: &[u8]) -> Result {
        let Reader { session, tracking, config, .. } = self;
        match flag {
            b"tls" => session.is_tls = true,
            b"local" => session.is_local = true,
            b"resp3" => session.protocol = Protocol::Resp3,
            b"no-evict" => session.no_evict = true,
            b"no-touch" => session.no_touch = true,
            b"import-source" => session.is_import_source = true,
            b"reply-off" => session.reply_mode = ReplyMode::Off,
            b"reply-skip" => session.reply_mode = ReplyMode::SkipNext,
            b"tracking" => tracking.is_on = true,
            b"bcast" => tracking.broadcast = true,
            b"optin" => tracking.opt_in = true,
            b"optout" => tracking.opt_out = true,
            b"noloop" => tracking.no_loop = true,
            b"caching" => session.caching = true,
            b"watch" => session.watched.insert(Box::<Watched>::default()).give_up(),
            b"multi" | b"multi-failed" => {
                let (databases, has_failed) = (config.usable_databases(), flag != b"multi");
                session.transaction =
                    Some(Box::new(Transaction { databases, has_failed, ..Transaction::default() }));
            }
            _ => return Err(CommandError::bad_relay_state()),
        }
        Ok(())
    }
}

/// Queues the command in these bytes. Returns `None` unless they are one that a transaction can have.
fn queue(transaction: &mut Transaction, bytes: &[u8]) -> Option<()> {
    let mut queued = None;
    let may_wait = |row: &Command| {
        !row.flags.has(Flags::NO_MULTI) && !row.has(Trait::NeverQueued) && !row.has(Trait::EndsTransaction)
    };
    let length = resp::for_each_command(bytes, |args, _| {
        queued = Table::standard().find(args).filter(|(_, row)| may_wait(row)).map(|(_, row)| {
            transaction.push(row, args, row.first_key(args).map(|at| slot::slot_of(args.get(at))), false)
        });
    });
    queued.filter(|()| length == Ok(bytes.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A state of version 1.
    const SAMPLE: &str = "addr 10.0.0.7:51234 laddr 10.0.0.1:6380 db 2 user default name worker lib-name py lib-ver 1.0 flag tls \
        flag local flag resp3 flag no-evict flag no-touch flag import-source flag reply-off flag tracking flag bcast flag noloop \
        flag watch flag multi prefix a: queued *2\r\n$4\r\nINCR\r\n$1\r\nk\r\n";

    fn restored(words: &str) -> (Vec<u8>, Result<Session>, Vec<u8>) {
        let (mut state, mut reply) = (Vec::new(), Reply::new(Protocol::Resp2));
        resp::write_command(&mut state, words.split(' ').collect::<Vec<_>>());
        let session =
            restore(&state, &Session::nobody(), (&Config::default(), &NodeFacts::default()), 0, &mut reply);
        (state, session, reply.to_vec())
    }

    #[test]
    fn a_state_of_version_1_is_read_and_written() {
        let (state, session, told) = restored(SAMPLE);
        let session = session.expect("it is good");
        assert!(session.is_plain && session.watched.as_ref().is_some_and(|watched| watched.is_marked()));
        assert_eq!(told, b">2\r\n$10\r\ninvalidate\r\n_\r\n");
        assert_eq!(state_of(&session, &Config::default()), Some(state));
    }

    #[test]
    fn a_state_that_is_wrong_or_cannot_go_on_is_refused() {
        for (more, error) in [
            ("flag", CommandError::bad_relay_state()),
            ("flag new", CommandError::bad_relay_state()),
            ("new 1", CommandError::bad_relay_state()),
            ("addr a\nb", CommandError::bad_relay_state()),
            ("name a\nb", CommandError::bad_relay_state()),
            ("queued *1\r\n$4\r\nEXEC\r\n", CommandError::bad_relay_state()),
            ("queued *1\r\n$3\r\nGET\r\n", CommandError::bad_relay_state()),
            ("user nobody", CommandError::relay_state_is_unfit()),
            ("db 16", CommandError::relay_state_is_unfit()),
            ("channel news", CommandError::listener_is_late()),
        ] {
            assert_eq!(restored(&format!("{SAMPLE} {more}")).1.err(), Some(error), "{more}");
        }
        assert_eq!(restored("addr 10.0.0.7:1").1.err(), Some(CommandError::ProtectedMode));
    }
}
