//! Makes random commands for what Redis 8 has added to streams: references of groups, released entries, and producers.
//!
//! 1. All ids have the same milliseconds, in the far future. So `*` gives the same id on both servers, and no message expires.
//! 2. Only [`CREATE`] makes a stream. It deletes one entry and releases one, which avoids the two known differences in XINFO.
//! 3. Pending entries were delivered just now or in 1970, and a claim asks for no idle time or for an hour.

use super::{Args, Generator};
use crate::compare::Mask;

const STREAMS: &[&str] = &["queue", "{t}queue"];
const GROUPS: &[&str] = &["g1", "g1", "g1", "g2", "g2", "g3"];
const CONSUMERS: &[&str] = &["c1", "c2", ""];
const REFERENCES: &[&str] = &["KEEPREF", "DELREF", "delref", "ACKED", "ACKED", "acked"];
const MIN_IDLES: &[&str] = &["0", "3600000", "3600000"];
/// The beginning of the year 2100, in unix milliseconds.
const FUTURE: &str = "4102444800000";
const CREATE: &str = "local k, ms = KEYS[1], ARGV[1] \
    if redis.call('EXISTS', k) == 1 and redis.call('XLEN', k) > 2 then return 0 end \
    redis.call('DEL', k) \
    for i = 0, 11 do redis.call('XADD', k, ms .. '-' .. i, 'f', i) end \
    redis.call('XGROUP', 'CREATE', k, 'g1', '0') \
    redis.call('XDEL', k, ms) \
    return redis.call('XNACK', k, 'g1', 'FAIL', 'IDS', 1, ms .. '-1', 'FORCE')";

fn words(line: &str) -> Args {
    line.split(' ').map(Vec::from).collect()
}

impl Generator {
    /// Returns a command. `other` is a key that strings use.
    pub(super) fn queues_command(&mut self, other: Vec<u8>) -> (Args, Mask) {
        let (key, group, consumer) = (self.one_of(STREAMS), self.one_of(GROUPS), self.one_of(CONSUMERS));
        let on = |name: &str, rest: Args| [words(name), vec![key.clone()], rest].concat();
        let args = match self.random.below(60) {
            0..=4 => vec![b"EVAL".to_vec(), CREATE.into(), b"1".to_vec(), key, FUTURE.into()],
            5..=16 => on("XADD", self.addition()),
            17..=20 => on("XTRIM", self.queue_trimming()),
            21..=23 => on("XDELEX", self.deletion()),
            24..=29 => on("XACKDEL", [vec![group], self.deletion()].concat()),
            30..=34 => on("XNACK", [vec![group], self.release()].concat()),
            35..=42 => {
                let mut options = vec![vec![b"CLAIM".to_vec(), self.one_of(MIN_IDLES)]];
                options.extend(
                    self.random.one_in(2).then(|| vec![b"COUNT".to_vec(), self.one_of(&["1", "3", "0"])]),
                );
                options.extend(self.random.one_in(5).then(|| words("NOACK")));
                self.shuffle(&mut options);
                let streams = vec![b"STREAMS".to_vec(), key, self.one_of(&[">", ">", ">", ">", "0"])];
                [words("XREADGROUP GROUP"), vec![group, consumer], options.concat(), streams].concat()
            }
            43 | 44 => on("XACK", [vec![group], self.queue_ids()].concat()),
            45 | 46 => {
                let options = words(["JUSTID", "FORCE", "TIME 1000", "TIME 0"][self.random.below(4)]);
                on(
                    "XCLAIM",
                    [vec![group, consumer, self.one_of(MIN_IDLES)], self.queue_ids(), options].concat(),
                )
            }
            47 => {
                on("XAUTOCLAIM", [vec![group, consumer, self.one_of(MIN_IDLES)], words("0 COUNT 2")].concat())
            }
            48..=50 => {
                let range =
                    ["- + 100", "IDLE 3600000 - + 100"].get(self.random.below(3)).map(|range| words(range));
                on("XPENDING", [vec![group], range.unwrap_or_default()].concat())
            }
            51 | 52 => on("XINFO STREAM", words("FULL COUNT 0")),
            53 => match self.random.below(3) {
                0 => on("XINFO CONSUMERS", vec![group]),
                1 => on("XINFO GROUPS", Vec::new()),
                _ => on("XREAD STREAMS", words("+")),
            },
            54 => match self.random.below(4) {
                0 => on("XGROUP DESTROY", words("g2")),
                1 => on("XGROUP DELCONSUMER", vec![group, consumer]),
                _ => on("XGROUP CREATE", vec![b"g2".to_vec(), self.one_of(&["0", "$"])]),
            },
            55 => {
                let option = self.one_of(&["IDMP-MAXSIZE", "IDMP-MAXSIZE", "idmp-duration", "x"]);
                on("XCFGSET", vec![option, self.one_of(&["1", "2", "100", "0", "86401", "x"])])
            }
            56 | 57 => on("XIDMPRECORD", vec![self.producer(), self.message(), self.queue_id()]),
            58 if self.random.one_in(2) => on("DEL", Vec::new()),
            58 => vec![b"COPY".to_vec(), key, self.one_of(STREAMS), b"REPLACE".to_vec()],
            _ => [vec![self.one_of(&["XDELEX", "XCFGSET"]), other], words("IDS 1 x")].concat(),
        };
        (args, Mask::Times)
    }

    fn queue_id(&mut self) -> Vec<u8> {
        match self.random.one_in(60) {
            true => self.one_of(&["x", "+", "0", ""]),
            false => format!("{FUTURE}-{}", self.random.below(24)).into_bytes(),
        }
    }

    fn queue_ids(&mut self) -> Args {
        (0..1 + self.random.below(5)).map(|_| self.queue_id()).collect()
    }

    /// Returns IDS with its number, which is sometimes wrong, and the ids.
    fn counted_ids(&mut self) -> Args {
        let ids = self.queue_ids();
        let count = match self.random.one_in(20) {
            true => self.one_of(&["0", "1", "9", "-1", "x"]),
            false => ids.len().to_string().into_bytes(),
        };
        [vec![self.any_case(b"IDS"), count], ids].concat()
    }

    fn producer(&mut self) -> Vec<u8> {
        if self.random.one_in(30) { Vec::new() } else { self.one_of(&["p", "q"]) }
    }

    fn message(&mut self) -> Vec<u8> {
        if self.random.one_in(30) { Vec::new() } else { self.one_of(&["1", "2", "m", "n"]) }
    }

    fn addition(&mut self) -> Args {
        let mut options = vec![words("NOMKSTREAM")];
        match self.random.below(4) {
            0 => options.push(vec![self.any_case(b"IDMP"), self.producer(), self.message()]),
            1 => options.push(vec![self.any_case(b"IDMPAUTO"), self.producer()]),
            _ => {}
        }
        options.extend(self.random.one_in(4).then(|| self.queue_trimming()));
        self.shuffle(&mut options);
        let id = if self.random.one_in(20) { format!("{FUTURE}-*") } else { "*".into() };
        let fields = ["a 1", "a 1 b 2", "b 2 a 1", "a 1 a 1", "a 2"][self.random.below(5)];
        [options.concat(), words(&format!("{id} {fields}"))].concat()
    }

    fn queue_trimming(&mut self) -> Args {
        let operator = self.one_of(&["=", "~"]);
        let limit = (operator == b"~" && self.random.one_in(2))
            .then(|| vec![b"LIMIT".to_vec(), self.one_of(&["0", "5", "20"])]);
        let bound = match self.random.one_in(2) {
            true => vec![b"MAXLEN".to_vec(), operator, self.one_of(&["0", "5", "8", "12"])],
            false => vec![b"MINID".to_vec(), operator, self.queue_id()],
        };
        let mut options = vec![bound, vec![self.one_of(REFERENCES)], limit.unwrap_or_default()];
        self.shuffle(&mut options);
        options.concat()
    }

    fn deletion(&mut self) -> Args {
        let mut options = vec![self.counted_ids()];
        // A second option is an error.
        for chance in [16, 1] {
            options.extend((self.random.below(20) < chance).then(|| vec![self.one_of(REFERENCES)]));
        }
        self.shuffle(&mut options);
        options.concat()
    }

    fn release(&mut self) -> Args {
        let mut options = vec![self.counted_ids()];
        options.extend(self.random.one_in(4).then(|| words("FORCE")));
        options.extend(
            self.random.one_in(4).then(|| vec![b"RETRYCOUNT".to_vec(), self.one_of(&["0", "7", "-1", "x"])]),
        );
        self.shuffle(&mut options);
        [vec![self.one_of(&["SILENT", "silent", "FAIL", "FAIL", "FATAL", "x"])], options.concat()].concat()
    }
}
