//! Data with short elements: events in streams, rankings, sets of ids, and counters.

use super::document::{fields, flat};
use super::source::{DAY_S, NOW_S};
use super::{Command, Source, command};

/// How many keys the events and the leaderboards are spread over.
const LARGE_KEYS: u64 = 4;

pub fn event(source: &mut Source, number: u64) -> Vec<Command> {
    let id = format!("{}-0", NOW_S * 1000 + number * 10 + source.below(10));
    let event = fields! {
        "action": source.one_of("view view view view search cart order"),
        "account": source.id(),
        "product": source.slug(),
        "ip": source.ip(),
        "trace": source.hex(32),
    };
    vec![command("XADD", &format!("activity:{}", number % LARGE_KEYS), [id].into_iter().chain(flat(event)))]
}

/// Half of the leaderboards know their players by UUID.
pub fn leaderboard(source: &mut Source, number: u64) -> Vec<Command> {
    let board = number % LARGE_KEYS;
    let player = if board < LARGE_KEYS / 2 { source.uuid() } else { format!("player:{number}") };
    let points = source.log_normal(8000, 10_000_000).to_string();
    vec![command("ZADD", &format!("leaderboard:{board}"), [points, player])]
}

/// The latest posts for a user, by their time.
pub fn timeline(source: &mut Source, number: u64) -> Vec<Command> {
    let posts = 0..source.log_normal(15, 500);
    let posts = posts.flat_map(|_| [source.recent_s().to_string(), format!("post:{}", source.id())]);
    vec![command("ZADD", &format!("timeline:{number}"), posts)]
}

/// A quarter of these sets has UUIDs, and the others have integers.
pub fn id_set(source: &mut Source, number: u64) -> Vec<Command> {
    let (has_uuids, ids) = (source.percent(25), 0..source.log_normal(50, 5000));
    let ids = ids.map(|_| if has_uuids { source.uuid() } else { source.id().to_string() });
    vec![command("SADD", &format!("follows:{number}"), ids)]
}

/// A counter of a rate limiter, for one minute and one address.
pub fn counter(source: &mut Source, number: u64) -> Vec<Command> {
    let key = format!(
        "rate-limit:{}:{}:{}",
        source.one_of("api signin search"),
        source.ip(),
        NOW_S / 60 + number / 1000
    );
    vec![
        command("INCRBY", &key, [source.log_normal(3, 1000).to_string()]),
        command("EXPIRE", &key, [DAY_S.to_string()]),
    ]
}
