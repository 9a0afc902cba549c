//! Reads `samples.txt`, and runs its lines.

use ringslot_tests::client::Client;
use ringslot_tests::reply::Value;
use ringslot_tests::values::{Args, args};

/// The values that samples can name, each with the commands that make it.
const VALUES: [(&str, &str); 23] = [
    ("$text", "SET $text value"),
    ("$number", "SET $number 10"),
    ("$hll", "PFADD $hll a b c"),
    ("$list", "RPUSH $list 1 2 3"),
    ("$set", "SADD $set 1 2 3"),
    ("$members", "SADD $members 3 4"),
    ("$zset", "ZADD $zset 1 1 2 2 3 3"),
    ("$hash", "HSET $hash a 1 b 2"),
    ("$expiring", "HSET $expiring a 1 b 2; HPEXPIREAT $expiring 4000000000000 FIELDS 1 a"),
    ("$places", "GEOADD $places 13.36 38.11 Palermo 15.08 37.5 Catania"),
    ("$weight", "SET $weight1 9; SET $weight2 5; SET $weight3 7"),
    ("$record", "HSET $record1 f 9; HSET $record2 f 5; HSET $record3 f 7"),
    ("$document", r#"JSON.SET $document . {"n":2,"s":"a","b":true,"list":[1,2,3]}"#),
    ("$array", "ARINSERT $array a b c d"),
    ("$bloom", "BF.INSERT $bloom CAPACITY 2 ITEMS a"),
    ("$cuckoo", "CF.INSERT $cuckoo CAPACITY 4 ITEMS a"),
    ("$counts", "CMS.INITBYDIM $counts 10 2; CMS.INCRBY $counts a 1"),
    ("$top", "TOPK.RESERVE $top 2 2 1 0.9; TOPK.ADD $top a a a"),
    ("$digest", "TDIGEST.CREATE $digest; TDIGEST.ADD $digest 1 2 3"),
    ("$series", "TS.ADD $series 1 1 LABELS a b; TS.ADD $series 2 2"),
    ("$vectors", "VADD $vectors VALUES 2 1 0 a; VADD $vectors VALUES 2 0 1 b"),
    ("$library", "FUNCTION LOAD CODE"),
    (
        "$stream",
        "XADD $stream 1-1 f v; XADD $stream 2-1 f v; XADD $stream 3-1 f v; XGROUP CREATE $stream g 0; \
         XREADGROUP GROUP g reader COUNT 2 STREAMS $stream >",
    ),
];
/// What scripts and functions do. Their effects propagate.
const BODY: &str = "return redis.call('rpush', KEYS[2], redis.call('spop', KEYS[1]))";

/// A line of the file.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    heading: &'static str,
    line: &'static str,
}

/// Returns all samples.
pub fn all() -> Vec<Sample> {
    let (mut heading, mut samples) = ("", Vec::new());
    for line in include_str!("samples.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        match line.strip_prefix("==") {
            Some(conditions) => heading = conditions,
            None => samples.push(Sample { heading, line }),
        }
    }
    samples
}

impl Sample {
    /// Returns whether the heading has this condition.
    pub fn is(&self, condition: &str) -> bool {
        self.heading.split(' ').any(|word| word == condition)
    }

    /// Returns whether the line begins with a command of hashes.
    pub fn is_on_hash(&self) -> bool {
        self.line.starts_with('H')
    }

    /// Returns whether this is a sample of the command with this name in the table.
    pub fn is_of(&self, name: &str) -> bool {
        let last = self.line.rsplit("; ").next().unwrap_or_default();
        format!("{} ", last.to_lowercase()).starts_with(&format!("{} ", name.replace('|', " ")))
    }
}

/// A sample with keys of its own.
pub struct Run<'a> {
    pub sample: Sample,
    /// The hash tag of its keys, if they have one.
    pub tag: &'a str,
    /// Makes the names of its keys and its library unique.
    pub name: String,
    /// The port of a server that takes the keys of MIGRATE.
    pub outside: u16,
}

impl Run<'_> {
    /// Makes the values that the sample names. If they `expire`, that is long after the test.
    pub fn prepare(&self, client: &mut Client, expire: bool) {
        let values = VALUES.iter().filter(|(name, _)| self.sample.line.contains(name));
        for command in values.flat_map(|(_, commands)| commands.split("; ")) {
            self.call(client, command);
            if let Some(key) = command.split(' ').find(|word| expire && word.starts_with('$')) {
                self.call(client, &format!("PEXPIREAT {key} 4200000000000"));
            }
        }
    }

    /// Runs the commands of the line. `around` gets a function that runs the last one.
    pub fn run(&self, client: &mut Client, around: impl FnOnce(&mut dyn FnMut())) {
        let mut commands: Vec<&str> = self.sample.line.split("; ").collect();
        let last = commands.pop().expect("a line has a command");
        commands.into_iter().for_each(|command| self.call(client, command));
        around(&mut || self.call(client, last));
    }

    fn call(&self, client: &mut Client, command: &str) {
        let mut words = Args::new();
        for word in command.split(' ') {
            match word.strip_suffix(".SCANDUMP") {
                Some(family) => words.extend(self.first_chunk(client, family)),
                None => words.push(self.replace(client, word)),
            }
        }
        let reply = client.call(&words);
        let has_failed = matches!(&reply, Value::Array(items) if items.iter().any(Value::is_error));
        assert!(!reply.is_error() && !has_failed, "{command}: {reply:?}");
    }

    /// Returns the place and the bytes of the first chunk of a filter.
    fn first_chunk(&self, client: &mut Client, family: &str) -> Args {
        self.call(client, &format!("{family}.ADD $scanned a"));
        let chunk = client.call(&args(&format!("{family}.SCANDUMP {}{}:scanned 0", self.tag, self.name)));
        vec![chunk.items()[0].integer().to_string().into(), chunk.items()[1].bytes().to_vec()]
    }

    fn replace(&self, client: &mut Client, word: &str) -> Vec<u8> {
        let Run { tag, name, outside, .. } = self;
        let text = match word {
            "$library" => name.clone(),
            "CODE" => {
                format!("#!lua name={name}\nredis.register_function('{name}', function(KEYS) {BODY} end)")
            }
            "SCRIPT" => BODY.to_owned(),
            "SHA" => client.call(&["SCRIPT", "LOAD", BODY]).text(),
            "SLOT" => client.call(&["CLUSTER", "KEYSLOT", tag]).text(),
            "OUTSIDE" => outside.to_string(),
            "FUNCTIONS" => return client.call(&args("FUNCTION DUMP")).bytes().to_vec(),
            "PAYLOAD" => {
                self.call(client, "RPUSH $dumped a b");
                return client.call(&["DUMP", &format!("{tag}{name}:dumped")]).bytes().to_vec();
            }
            "$" => word.to_owned(),
            _ => word.replace('$', &format!("{tag}{name}:")),
        };
        text.into_bytes()
    }
}
