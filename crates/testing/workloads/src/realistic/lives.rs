//! Long lives of a few keys: a ranking, a schedule, an index of names, a queue, a hash, two sets and a stream.
//!
//! The keys grow to thousands of elements and shrink again, in phases. Their elements differ in length as those of applications do.
//! No reply depends on the time or on chance, so two servers can be compared.

use super::{Command, Source};

/// How many different members there are.
const MEMBERS: u64 = 6000;
/// The commands of a phase.
const PHASE: u64 = 40_000;

/// The commands, each with its weight while the keys grow, and while they shrink. [`Life::word`] replaces the words with `$`.
const COMMANDS: &[(u64, u64, &str)] = &[
    (300, 60, "ZINCRBY {l}ranking 1 $member"),
    (20, 5, "ZADD {l}ranking GT CH $few $member $few $member"),
    (20, 300, "ZREM {l}ranking $member $member"),
    (0, 2, "ZREMRANGEBYRANK {l}ranking 0 $few"),
    (10, 10, "ZREVRANK {l}ranking $member"),
    (5, 5, "ZREVRANGE {l}ranking 0 $few WITHSCORES"),
    (5, 5, "ZRANGEBYSCORE {l}ranking $few +inf LIMIT $few 5"),
    (150, 20, "ZADD {l}schedule $soon $member"),
    (5, 30, "ZPOPMIN {l}schedule $few"),
    (0, 1, "ZREMRANGEBYSCORE {l}schedule -inf $old"),
    (5, 5, "ZCOUNT {l}schedule $old $soon"),
    (100, 10, "ZADD {l}names 0 $member"),
    (5, 200, "ZREM {l}names $member $member"),
    (5, 5, "ZRANGEBYLEX {l}names $from + LIMIT 0 5"),
    (5, 5, "ZLEXCOUNT {l}names $from $from"),
    (120, 10, "LPUSH {l}queue $value"),
    (20, 5, "RPUSH {l}queue $member $member"),
    (40, 60, "LMOVE {l}queue {l}active RIGHT LEFT"),
    (5, 20, "RPOP {l}active $few"),
    (2, 20, "LPOP {l}queue $few"),
    (3, 10, "LREM {l}queue 0 $member"),
    (5, 5, "LINSERT {l}queue AFTER $member $value"),
    (20, 20, "LSET {l}queue $index $value"),
    (5, 5, "LINDEX {l}queue $index"),
    (2, 2, "LPOS {l}queue $member RANK -1"),
    (0, 2, "LTRIM {l}queue $few -2"),
    (120, 20, "HSET {l}hash $member $value"),
    (30, 5, "HINCRBY {l}hash $member $few"),
    (20, 300, "HDEL {l}hash $member $member"),
    (10, 10, "HMGET {l}hash $member $member"),
    (100, 10, "SADD {l}set $member"),
    (20, 200, "SREM {l}set $member $member"),
    (20, 20, "SMOVE {l}set {l}ids $member"),
    (40, 5, "SADD {l}ids $index"),
    (5, 100, "SREM {l}ids $index $member"),
    (10, 10, "SMISMEMBER {l}set $member $member"),
    (1, 1, "SINTERCARD 2 {l}set {l}ids"),
    (120, 20, "XADD {l}stream $new page $member payload $value"),
    (10, 5, "XADD {l}stream $new user $member"),
    (1, 1, "XGROUP CREATE {l}stream workers 0 MKSTREAM"),
    (10, 10, "XREADGROUP GROUP workers $consumer COUNT 9 STREAMS {l}stream >"),
    (30, 100, "XACK {l}stream workers $old $old"),
    (10, 100, "XDEL {l}stream $old"),
    (0, 1, "XTRIM {l}stream MINID $old"),
    (3, 3, "XCLAIM {l}stream workers $consumer 0 $old JUSTID"),
    (3, 3, "XRANGE {l}stream $old + COUNT 3"),
    (1, 1, "XPENDING {l}stream workers"),
];

/// The keys. Now and then, one of them is replaced by its copy.
const KEYS: &str = "{l}ranking {l}schedule {l}names {l}queue {l}hash {l}set {l}ids {l}stream";

struct Life {
    source: Source,
    members: Vec<String>,
    /// The last id of the stream, which also serves as the time of the schedule.
    now: u64,
}

/// Returns the commands of a life, without end.
pub fn long_life(seed: u64) -> impl Iterator<Item = Command> {
    let mut source = Source::new(seed);
    let members = (0..MEMBERS).map(|_| member(&mut source)).collect();
    let mut life = Life { source, members, now: MEMBERS };
    (0..).flat_map(move |step| life.commands(step / PHASE % 3 != 2))
}

fn member(source: &mut Source) -> String {
    match source.below(10) {
        0..3 => source.url(),
        3..6 => {
            let length = source.log_normal(90, 2000);
            format!("{}?utm_source=newsletter&gclid={}", source.url(), source.token(length))
        }
        6 => source.uuid(),
        7 => source.title(),
        _ => source.id().to_string(),
    }
}

impl Life {
    fn commands(&mut self, grows: bool) -> Vec<Command> {
        if self.source.below(2000) == 0 {
            let key = self.source.one_of(KEYS);
            return vec![
                self.command(&format!("COPY {key} {{l}}copy")),
                self.command(&format!("RENAME {{l}}copy {key}")),
            ];
        }
        let weight = |&(growing, shrinking, _): &(u64, u64, &str)| if grows { growing } else { shrinking };
        let (drawn, mut sum) = (self.source.below(COMMANDS.iter().map(weight).sum()), 0);
        let row = COMMANDS.iter().find(|row| {
            sum += weight(row);
            drawn < sum
        });
        vec![self.command(row.expect("the weights have this sum").2)]
    }

    fn command(&mut self, line: &str) -> Command {
        line.split(' ').map(|word| self.word(word).into_bytes()).collect()
    }

    fn word(&mut self, word: &str) -> String {
        let source = &mut self.source;
        match word {
            "$member" => self.members[source.below(MEMBERS) as usize].clone(),
            "$from" => format!("[{}", self.word("$member")),
            "$value" => match source.below(200) {
                0 => source.prose(2000).repeat(4),
                1..60 => source.id().to_string(),
                _ => source.prose(60),
            },
            "$few" => source.log_normal(5, 200).to_string(),
            "$index" => (source.below(4000) as i64 - 2000).to_string(),
            "$consumer" => source.one_of("ann bob cy").into(),
            "$soon" => format!("{}.5", self.now + source.log_normal(100, 100_000)),
            "$old" => (self.now - source.below(MEMBERS)).to_string(),
            "$new" => {
                self.now += 1;
                self.now.to_string()
            }
            _ => word.into(),
        }
    }
}
