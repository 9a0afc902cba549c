//! Publish and subscribe: SUBSCRIBE, PUBLISH, PUBSUB and the commands like them.
//!
//! A subscription is one of the client and of the whole node ([`audience`](state::pushes::subscribers)), so these commands run on any
//! core. Who gets a message is decided when PUBLISH runs; `node` brings it there.
//!
//! PUBLISH reaches more nodes: in a cluster by the bus, outside of one the replicas, by the log.

use crate::framework::Exec;
use crate::framework::table::{Command, Flags, Handler, KeySpec, Run, Trait, at, through};
use resp::{Args, Reply};
use state::error::CommandError;
use state::flags::key_flags::NOT_KEY;
use state::pushes::subscribers::{Kind, Published, Subscriptions};
use std::sync::Arc;

type Result = std::result::Result<(), CommandError>;

const ONE: &[KeySpec] = &[at(1, &[NOT_KEY])];
const ALL: &[KeySpec] = &[through(1, -1, 1, &[NOT_KEY])];
const LISTENS: &[Flags] = &[Flags::PUBSUB, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE];
const SPEAKS: &[Flags] = &[Flags::PUBSUB, Flags::LOADING, Flags::STALE, Flags::FAST, Flags::MAY_REPLICATE];
const LOOKS: &[Flags] = &[Flags::PUBSUB, Flags::LOADING, Flags::STALE];

const fn listens(name: &'static str, handler: Handler) -> Command {
    Command::running(name, Run::Here(handler)).flags(LISTENS).with_trait(Trait::AnswersByPush)
}

const fn looks(name: &'static str, handler: Handler) -> Command {
    Command::running(name, Run::Here(handler)).flags(LOOKS).with_trait(Trait::NeedsSubscribers)
}

/// The commands of publish and subscribe.
pub const TABLE: &[Command] = &[
    listens("psubscribe", psubscribe).arity(-2).with_trait(Trait::SubscribesToPatterns),
    Command::running("publish", Run::Here(publish)).arity(3).flags(SPEAKS).with_trait(Trait::Publishes),
    Command::container(
        "pubsub",
        &[
            looks("pubsub|channels", channels).arity(-2),
            Command::running("pubsub|help", Run::Here(help)).arity(2).flags(&[Flags::LOADING, Flags::STALE]),
            looks("pubsub|numpat", numpat).arity(2),
            looks("pubsub|numsub", numsub).arity(-2),
            looks("pubsub|shardchannels", shardchannels).arity(-2),
            looks("pubsub|shardnumsub", shardnumsub).arity(-2),
        ],
    ),
    listens("punsubscribe", punsubscribe).arity(-1),
    Command::running("spublish", Run::Shard(spublish))
        .arity(3)
        .flags(SPEAKS)
        .keys(ONE)
        .with_trait(Trait::Publishes),
    Command::running("ssubscribe", Run::Shard(ssubscribe))
        .with_trait(Trait::Subscribes)
        .arity(-2)
        .flags(LISTENS)
        .keys(ALL)
        .with_trait(Trait::AnswersByPush),
    listens("subscribe", subscribe).arity(-2).with_trait(Trait::Subscribes),
    Command::running("sunsubscribe", Run::Shard(sunsubscribe))
        .arity(-1)
        .flags(LISTENS)
        .keys(ALL)
        .with_trait(Trait::AnswersByPush),
    listens("unsubscribe", unsubscribe).arity(-1),
];

/// SUBSCRIBE channel [channel ...]
fn subscribe(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    add(cx, Kind::Channel, b"subscribe", args, reply);
    Ok(())
}

/// PSUBSCRIBE pattern [pattern ...]
fn psubscribe(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    add(cx, Kind::Pattern, b"psubscribe", args, reply);
    Ok(())
}

/// SSUBSCRIBE shardchannel [shardchannel ...]
fn ssubscribe(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if cx.session.in_exec {
        return Err(CommandError::ssubscribe_in_transaction());
    }
    add(cx, Kind::Shard, b"ssubscribe", args, reply);
    Ok(())
}

/// `confirmation` is the first word of the replies.
fn add(cx: &mut Exec<'_>, kind: Kind, confirmation: &[u8], args: Args<'_>, reply: &mut Reply) {
    cx.session.rely_on(cx.config.users());
    let (audience, seat) = (&cx.facts.node.audience, cx.session.seat);
    let subscriptions =
        cx.session.subscriptions.get_or_insert_with(|| Arc::new(Subscriptions::new(audience, seat)));
    for name in args.from(1).iter() {
        let count = subscriptions.add(kind, name);
        confirm(confirmation, Some(name), count, reply);
    }
}

fn confirm(what: &[u8], name: Option<&[u8]>, count: usize, reply: &mut Reply) {
    reply.push(3);
    reply.bulk(what);
    match name {
        Some(name) => reply.bulk(name),
        None => reply.null(),
    }
    reply.integer(count as i64);
}

/// UNSUBSCRIBE [channel [channel ...]]
fn unsubscribe(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    remove(cx, Kind::Channel, b"unsubscribe", args, reply);
    Ok(())
}

/// PUNSUBSCRIBE [pattern [pattern ...]]
fn punsubscribe(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    remove(cx, Kind::Pattern, b"punsubscribe", args, reply);
    Ok(())
}

/// SUNSUBSCRIBE [shardchannel [shardchannel ...]]
fn sunsubscribe(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    remove(cx, Kind::Shard, b"sunsubscribe", args, reply);
    Ok(())
}

/// `confirmation` is the first word of the replies.
fn remove(cx: &mut Exec<'_>, kind: Kind, confirmation: &[u8], args: Args<'_>, reply: &mut Reply) {
    let session = &mut *cx.session;
    let Some(subscriptions) = session.subscriptions.clone() else {
        return match args.len() {
            1 => confirm(confirmation, None, 0, reply),
            _ => args.from(1).iter().for_each(|name| confirm(confirmation, Some(name), 0, reply)),
        };
    };
    let mut remove = |name: &[u8]| {
        session.unsubscribed_at = subscriptions.remove(kind, name).unwrap_or(session.unsubscribed_at);
        confirm(confirmation, Some(name), subscriptions.count(kind), reply);
    };
    match args.len() {
        1 => {
            let names = subscriptions.names(kind);
            names.iter().for_each(|name| remove(name));
            if names.is_empty() {
                confirm(confirmation, None, subscriptions.count(kind), reply);
            }
        }
        _ => args.from(1).iter().for_each(remove),
    }
    if subscriptions.is_empty() {
        session.subscriptions = None;
    }
}

/// PUBLISH channel message
fn publish(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    send(cx, false, args, reply);
    Ok(())
}

/// SPUBLISH shardchannel message
fn spublish(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    send(cx, true, args, reply);
    Ok(())
}

fn send(cx: &mut Exec<'_>, shard: bool, args: Args<'_>, reply: &mut Reply) {
    let (channel, text) = (args.get(1), args.get(2));
    // What happened before is told before.
    cx.tell_events();
    let receivers = cx.facts.node.audience.publish(shard, channel, text, &mut cx.effects.pushes);
    if cx.config.cluster_enabled() {
        cx.effects.published.push(Published { shard, channel: channel.to_vec(), text: text.to_vec() });
    } else {
        cx.log(&[args.get(0), channel, text]);
    }
    reply.integer(receivers as i64);
}

/// `PUBSUB CHANNELS [pattern]`
fn channels(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    list(cx, false, args, reply)
}

/// `PUBSUB SHARDCHANNELS [pattern]`
fn shardchannels(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    list(cx, true, args, reply)
}

fn list(cx: &mut Exec<'_>, shard: bool, args: Args<'_>, reply: &mut Reply) -> Result {
    if args.len() > 3 {
        return Err(CommandError::unknown_or_arity("PUBSUB", args.get(1)));
    }
    let pattern = args.try_get(2);
    let is_wanted = |name: &[u8]| pattern.is_none_or(|pattern| config::glob::matches(pattern, name));
    let names = cx.facts.node.audience.names(shard, |name| is_wanted(name) && (!shard || is_shown(cx, name)));
    reply.array(names.len());
    names.iter().for_each(|name| reply.bulk(name));
    Ok(())
}

/// Returns whether a client is shown a shard channel. The port of a core shows the channels of that core's slots.
fn is_shown(cx: &Exec<'_>, channel: &[u8]) -> bool {
    cx.session
        .only_core()
        .is_none_or(|core| core == slot::home_of(slot::slot_of(channel), cx.facts.node.cores))
}

/// PUBSUB NUMPAT
fn numpat(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let audience = &cx.facts.node.audience;
    let [_, patterns, _] = audience.counts();
    reply.integer(cx.session.only_core().map_or(patterns, |core| audience.patterns_of(core)) as i64);
    Ok(())
}

/// PUBSUB NUMSUB [channel [channel ...]]
fn numsub(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    count(cx, false, args, reply);
    Ok(())
}

/// PUBSUB SHARDNUMSUB [shardchannel [shardchannel ...]]
fn shardnumsub(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    count(cx, true, args, reply);
    Ok(())
}

fn count(cx: &mut Exec<'_>, shard: bool, args: Args<'_>, reply: &mut Reply) {
    reply.array((args.len() - 2) * 2);
    for channel in args.from(2).iter() {
        reply.bulk(channel);
        let count = match cx.session.only_core() {
            Some(core) if !shard => cx.facts.node.audience.subscribers_on(core, channel),
            _ if !is_shown(cx, channel) => 0,
            _ => cx.facts.node.audience.subscribers(shard, channel),
        };
        reply.integer(count as i64);
    }
}

/// PUBSUB HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    crate::spec::help::write(reply, "PUBSUB", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "CHANNELS [<pattern>]",
    "    The channels that have subscribers, or those of them that match the pattern.",
    "NUMPAT",
    "    How many patterns have subscribers.",
    "NUMSUB [<channel> ...]",
    "    How many clients subscribe to each channel. Those that do so by a pattern do not count.",
    "SHARDCHANNELS [<pattern>]",
    "    The same as CHANNELS for shard channels.",
    "SHARDNUMSUB [<shardchannel> ...]",
    "    The same as NUMSUB for shard channels.",
];

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;
    use resp::{Protocol, Reply};
    use state::pushes::subscribers::{Audience, Notice, Push, Seat};
    use std::sync::Arc;

    /// Returns the pushes that a message makes: for whom, and with which first word.
    fn published(audience: &Audience, shard: bool, channel: &str) -> Vec<(Vec<u64>, String)> {
        let mut pushes = Vec::new();
        let count = audience.publish(shard, channel.as_bytes(), b"x", &mut pushes);
        assert_eq!(count, pushes.iter().map(|push| push.to.len()).sum::<usize>());
        let shown = |push: &Arc<Push>| {
            let mut reply = Reply::new(Protocol::Resp3);
            push.notice.write(&mut reply);
            let text = String::from_utf8(reply.to_vec()).expect("words");
            (push.to.on(0).to_vec(), text.split("\r\n").nth(2).expect("a word").to_string())
        };
        pushes.iter().map(shown).collect()
    }

    #[test]
    fn a_client_gets_what_it_subscribes_to_until_it_unsubscribes() {
        let mut node = MiniNode::new(&[]);
        node.session.seat = Seat { core: 0, conn: 7 };
        let audience = Arc::clone(&node.facts(0).node.audience);
        node.run("SUBSCRIBE news sport");
        node.run("PSUBSCRIBE n*");
        node.run("SSUBSCRIBE news");
        let words = |shard: bool, channel: &str| -> Vec<String> {
            published(&audience, shard, channel).into_iter().map(|(_, word)| word).collect()
        };
        assert_eq!(words(false, "news"), ["message", "pmessage"]);
        assert_eq!(words(false, "sport"), ["message"]);
        assert_eq!(words(true, "news"), ["smessage"], "patterns are not for shard channels");
        assert_eq!(audience.counts(), [2, 1, 1]);
        node.run("UNSUBSCRIBE news");
        assert_eq!(words(false, "news"), ["pmessage"]);
        node.run("RESET");
        assert!(words(false, "news").is_empty() && audience.counts() == [0, 0, 0] && audience.clients() == 0);
        node.run("MONITOR");
        assert_eq!(audience.clients(), 0, "a client that monitors subscribes to no channel");
    }

    #[test]
    fn a_push_that_was_made_before_is_not_wanted_after_unsubscribing() {
        let mut node = MiniNode::new(&[]);
        let audience = Arc::clone(&node.facts(0).node.audience);
        node.run("SUBSCRIBE a b");
        let mut pushes = Vec::new();
        audience.publish(false, b"a", b"x", &mut pushes);
        audience.publish(false, b"b", b"x", &mut pushes);
        node.run("UNSUBSCRIBE a");
        assert!(!node.session.wants(&pushes[0]) && node.session.wants(&pushes[1]));
        node.run("UNSUBSCRIBE");
        assert!(!node.session.wants(&pushes[1]));
    }

    #[test]
    fn subscriptions_end_with_the_last_copy_of_the_session() {
        let mut node = MiniNode::new(&[]);
        let audience = Arc::clone(&node.facts(0).node.audience);
        node.run("SUBSCRIBE a");
        let copy = node.session.clone();
        drop(node);
        assert_eq!(audience.subscribers(false, b"a"), 1);
        drop(copy);
        assert_eq!(audience.subscribers(false, b"a"), 0);
    }

    #[test]
    fn large_messages_are_not_copied() {
        let (channel, text) = (Arc::from(&b"c"[..]), Arc::new(vec![b'x'; 100_000]));
        let notice = Notice::Message { pattern: None, shard: false, channel, text: Arc::clone(&text) };
        let mut reply = Reply::new(Protocol::Resp2);
        notice.write(&mut reply);
        assert!(reply.capacity() < 1000 && reply.len() > 100_000 && Arc::strong_count(&text) == 3);
    }
}
