//! Compares the rules of users with Redis 7.2 and, for databases, with Valkey; and tries each key of each command.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::with_peers;

const NAMES: [&str; 8] = ["a", "ab", "b:1", "b:2", "c", "news.art", "n*", "a*"];
const PATTERNS: [&str; 10] = ["a", "a*", "b:?", "b:[2-9]", "*", "*1", "news.*", "n*", "\\a", ""];
const PLAIN_RULES: &str = "on off nopass resetpass allkeys resetkeys allchannels resetchannels allcommands nocommands \
    +@all +@all +@all +@ALL -@all reset clearselectors sanitize-payload skip-sanitize-payload >a >b <a ResetKeys";
const WRONG_RULES: &str =
    "+nosuch -@nosuch %X~a %RR~a %~a #12 !12 (+get +config|nosuch +config|get|x -get|x +get| + @read (on)";
/// Keywords that decide where keys stand, or what is done with them.
const OPTIONS: [&str; 10] = ["GET", "STORE", "STOREDIST", "BY", "LIMIT", "SET", "u8", "OVERFLOW", "0", "1"];

/// A command of the table, as COMMAND describes it.
#[derive(Clone)]
struct Row {
    name: String,
    arity: i64,
    flags: Vec<String>,
    has_keys: bool,
}

impl Row {
    fn words(&self) -> Vec<String> {
        self.name.split('|').map(String::from).collect()
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| own == flag)
    }
}

/// Returns the commands and subcommands of a server, sorted.
fn rows(client: &mut Client) -> Vec<Row> {
    let table = client.call(&["COMMAND"]);
    let all =
        table.items().iter().flat_map(|command| [command].into_iter().chain(command.items()[9].items()));
    let row = |info: &Value| {
        let info = info.items();
        let flags: Vec<String> = info[2].items().iter().map(Value::text).collect();
        // A channel, or the cursor of CLUSTERSCAN, only chooses the node.
        let is_key = |spec: &Value| {
            !field(spec, "flags").expect("flags").items().iter().any(|flag| flag.text() == "not_key")
        };
        let has_keys = info[8].items().iter().any(is_key);
        Row { name: info[0].text(), arity: info[1].integer(), flags, has_keys }
    };
    let mut rows: Vec<Row> = all.map(row).collect();
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows
}

fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    map.items().chunks(2).find(|pair| pair[0].text() == name).map(|pair| &pair[1])
}

/// Builds a call from the documentation of a command, which names its keys apart from the key specifications.
struct Sample {
    words: Vec<String>,
    /// The indexes of the keys.
    keys: Vec<usize>,
    /// Which of several alternatives is taken.
    choice: usize,
}

impl Sample {
    fn of(client: &mut Client, row: &Row, choice: usize) -> Sample {
        let mut sample = Sample { words: row.words(), keys: Vec::new(), choice };
        let docs = client.call(&["COMMAND", "DOCS", &row.name]);
        let arguments = field(&docs.items()[1], "arguments").map_or(&[][..], Value::items);
        // MIGRATE has either a key or KEYS.
        let is_left_out = |argument: &&Value| {
            choice == 0 && field(argument, "token").is_some_and(|token| token.text() == "KEYS")
        };
        arguments.iter().filter(|argument| !is_left_out(argument)).for_each(|argument| sample.add(argument));
        // GEOSEARCH needs no centre for a polygon, but its arity counts one.
        sample.words.resize(sample.words.len().max(row.arity.unsigned_abs() as usize), "2".into());
        sample
    }

    fn add(&mut self, argument: &Value) {
        let text = |name: &str| field(argument, name).map(Value::text);
        let has = |flag: &str| {
            field(argument, "flags").is_some_and(|flags| flags.items().iter().any(|own| own.text() == flag))
        };
        if has("optional") && !has_key(argument) {
            return;
        }
        // MIGRATE has an empty argument, which is described as two quotes.
        self.words.extend(text("token").map(|token| token.replace('"', "")));
        let inner = field(argument, "arguments").map_or(&[][..], Value::items);
        // Every list has two elements, and so every count is 2.
        for _ in 0..1 + usize::from(has("multiple")) {
            match text("type").expect("a type").as_str() {
                "pure-token" => {}
                "block" => inner.iter().for_each(|argument| self.add(argument)),
                "oneof" => self.add(&inner[self.choice % inner.len()]),
                "key" => {
                    self.keys.push(self.words.len());
                    self.words.push(format!("own:{}", self.words.len()));
                }
                _ => self.words.push("2".into()),
            }
        }
    }
}

fn has_key(argument: &Value) -> bool {
    field(argument, "type").is_some_and(|kind| kind.text() == "key")
        || field(argument, "arguments").is_some_and(|inner| inner.items().iter().any(has_key))
}

fn line(start: &[&str], rest: &[String]) -> Vec<String> {
    start.iter().map(|word| word.to_string()).chain(rest.iter().cloned()).collect()
}

fn each_key_of_each_command_is_checked(cores: usize) {
    let server = Setup::subject(cores).start();
    let (mut admin, mut client) = (server.client(), server.client());
    admin.call(&["ACL", "SETUSER", "app", "on", "nopass", "~own:*", "&*", "+@all"]).ok();
    client.call(&["AUTH", "app", "x"]).ok();
    let (refused, mut tried) = ("NOPERM No permissions to access a key", 0);
    for row in rows(&mut admin).iter().filter(|row| row.has_keys) {
        for choice in 0..2 {
            let Sample { words, keys, .. } = Sample::of(&mut admin, row, choice);
            assert!(!keys.is_empty(), "{words:?}");
            admin.call(&line(&["ACL", "DRYRUN", "app"], &words)).ok();
            for at in keys {
                let mut words = words.clone();
                words[at] = format!("other:{tried}");
                tried += 1;
                assert_eq!(client.call(&words).text(), refused, "{words:?}");
                let reads: Vec<Vec<String>> =
                    (0..8).map(|key| line(&["GET", &format!("own:{key}")], &[])).collect();
                let replies = client.pipeline(&[&reads[..], &[words.clone()], &reads[..]].concat());
                assert_eq!(replies[reads.len()].text(), refused, "in a pipeline: {words:?}");
                let replies = client.pipeline(&[line(&["MULTI"], &[]), words.clone(), line(&["EXEC"], &[])]);
                assert!(
                    replies[1].text() == refused && replies[2].text().starts_with("EXECABORT"),
                    "{words:?}: {replies:?}"
                );
                let reply =
                    client.call(&line(&["EVAL", "return redis.pcall(unpack(ARGV))", "0"], &words)).text();
                let wanted = match row.has("noscript") {
                    true => "ERR This Redis command is not allowed from script",
                    false => "ERR ACL failure in script: No permissions to access a key",
                };
                assert_eq!(reply, wanted, "{words:?}");
            }
        }
    }
    assert!(tried > 400, "only {tried} keys");
    assert_eq!(admin.call(&["DBSIZE"]).integer(), 0);
}

#[test]
fn each_key_of_each_command_is_checked_on_one_core() {
    each_key_of_each_command_is_checked(1);
}

#[test]
fn each_key_of_each_command_is_checked_on_four_cores() {
    each_key_of_each_command_is_checked(4);
}

/// Makes random rules, and calls of commands.
struct Dice {
    random: Random,
    rows: Vec<Row>,
    /// For each row.
    samples: Vec<[Sample; 2]>,
    categories: Vec<String>,
}

impl Dice {
    /// Uses the commands of the other server.
    fn new(theirs: &mut Client) -> Dice {
        let rows = rows(theirs);
        let samples = rows.iter().map(|row| [0, 1].map(|choice| Sample::of(theirs, row, choice))).collect();
        let categories = theirs.call(&["ACL", "CAT"]).items().iter().map(Value::text).collect();
        Dice { random: Random::new(7), rows, samples, categories }
    }

    fn word_of(&mut self, words: &str) -> String {
        self.random.pick(&words.split_whitespace().collect::<Vec<_>>()).to_string()
    }

    /// Returns a rule that a selector can have. `focus` has the rows that the calls will use.
    fn right(&mut self, focus: &[usize]) -> String {
        let (sign, row) = (*self.random.pick(&["+", "+", "-"]), &self.rows[*self.random.pick(focus)]);
        match self.random.below(12) {
            0..=2 => format!("{sign}{}", row.name),
            3 => format!("{sign}{}", row.words()[0].to_uppercase()),
            4 => format!("+{}|{}", row.words()[0], self.random.pick(&["2", "A", "ab"])),
            5 | 6 => format!("{sign}@{}", self.random.pick(&self.categories)),
            7..=9 => {
                format!("{}{}", self.random.pick(&["~", "%R~", "%W~", "%rw~"]), self.random.pick(&PATTERNS))
            }
            10 => format!("&{}", self.random.pick(&PATTERNS)),
            _ => "+@all".into(),
        }
    }

    fn rules(&mut self, focus: &[usize]) -> Vec<String> {
        let mut rules = Vec::new();
        for _ in 0..1 + self.random.below(9) {
            match self.random.below(60) {
                0 => rules.push(self.word_of(WRONG_RULES)),
                1..=12 => rules.push(self.word_of(PLAIN_RULES)),
                13..=19 => {
                    let inner: Vec<String> = (0..self.random.below(5)).map(|_| self.right(focus)).collect();
                    let selector = format!("({})", inner.join(" "));
                    match self.random.one_in(2) {
                        true => rules.push(selector),
                        false => rules.extend(selector.split(' ').map(String::from)),
                    }
                }
                _ => rules.push(self.right(focus)),
            }
        }
        rules
    }

    fn call(&mut self, row: usize) -> Vec<String> {
        let Sample { words, keys, .. } = self.random.pick(&self.samples[row]);
        let (mut words, row) = (words.clone(), &self.rows[row]);
        let channels = (row.words().len()..words.len()).filter(|_| row.has("pubsub"));
        channels.chain(keys.iter().copied()).for_each(|at| words[at] = self.random.pick(&NAMES).to_string());
        if row.arity < 0 && ["set", "bitfield", "sort", "sort_ro"].contains(&row.name.as_str()) {
            words.extend((0..self.random.below(5)).map(|_| self.random.pick(&OPTIONS).to_string()));
        }
        words
    }
}

/// Sends the same commands to both, and returns their replies if these are equal.
#[track_caller]
fn same(ours: &mut Client, theirs: &mut Client, commands: &[Vec<String>]) -> Vec<Value> {
    let (got, wanted) = (ours.pipeline(commands), theirs.pipeline(commands));
    for ((got, wanted), command) in got.iter().zip(&wanted).zip(commands) {
        assert!(
            got == wanted,
            "{command:?} after {:?}\nours:   {got:?}\ntheirs: {wanted:?}",
            &commands[..commands.len().min(3)]
        );
    }
    got
}

with_peers!(generated_rules_mean_the_same: redis_7);
fn generated_rules_mean_the_same(peer: &Program) {
    let servers = [Setup::subject(1).start(), Setup::of(peer).start()];
    let [mut ours, mut theirs] = [servers[0].client(), servers[1].client()];
    let mut dice = Dice::new(&mut theirs);
    let with_keys: Vec<usize> = (0..dice.rows.len()).filter(|&at| dice.rows[at].has_keys).collect();
    let channels: Vec<usize> = (0..dice.rows.len()).filter(|&at| dice.rows[at].has("pubsub")).collect();
    let (mut valid, mut outcomes) = (0, [0; 4]);
    while valid < 10_000 {
        let random = &mut dice.random;
        let focus = [
            random.below(dice.rows.len()),
            *random.pick(&with_keys),
            *random.pick(&with_keys),
            *random.pick(&channels),
        ];
        let mut commands = vec![line(&["ACL", "DELUSER", "u"], &[])];
        for _ in 0..2 {
            commands.push(line(&["ACL", "SETUSER", "u"], &dice.rules(&focus)));
        }
        commands.push(line(&["ACL", "GETUSER", "u"], &[]));
        commands
            .extend(focus.repeat(3).into_iter().map(|row| line(&["ACL", "DRYRUN", "u"], &dice.call(row))));
        let replies = same(&mut ours, &mut theirs, &commands);
        valid += usize::from(replies[3] != Value::Null);
        for (outcome, end) in outcomes.iter_mut().zip(["OK", "' command", "' key", "' channel"]) {
            *outcome += replies[4..].iter().filter(|reply| reply.text().ends_with(end)).count();
        }
    }
    assert!(outcomes.iter().all(|&count| count > 2_000), "{outcomes:?}");
}

with_peers!(categories_have_the_same_commands: redis_7);
fn categories_have_the_same_commands(peer: &Program) {
    let servers = [Setup::subject(1).start(), Setup::of(peer).start()];
    let [mut ours, mut theirs] = [servers[0].client(), servers[1].client()];
    let known: Vec<String> = rows(&mut theirs).into_iter().map(|row| row.name).collect();
    let [all, older] = [&mut ours, &mut theirs].map(|client| client.call(&["ACL", "CAT"]));
    // Those of modules follow.
    assert!(all.items().starts_with(older.items()), "{all:?}");
    for category in older.items() {
        let [got, wanted] = [&mut ours, &mut theirs].map(|client| {
            let mut names: Vec<String> =
                client.call(&["ACL", "CAT", &category.text()]).items().iter().map(Value::text).collect();
            names.retain(|name| known.contains(name));
            names.sort();
            names
        });
        assert_eq!(got, wanted, "{category:?}");
    }
}

with_peers!(rules_for_databases_mean_the_same: valkey);
fn rules_for_databases_mean_the_same(peer: &Program) {
    let servers = [Setup::subject(1).start(), Setup::of(peer).start()];
    let [mut ours, mut theirs] = [servers[0].client(), servers[1].client()];
    let calls = "GET a,SET b 1,SELECT 1,SELECT 2,SELECT 99,SELECT x,SWAPDB 1 2,SWAPDB 0 1,FLUSHDB,FLUSHALL,KEYS *,PING,\
                 WATCH a,EVAL x 0,PUBLISH c m,DBSIZE,INFO,OBJECT ENCODING a";
    let all_sixteen = format!("db={}", (0..16).map(|db| db.to_string()).collect::<Vec<_>>().join(","));
    let rules = [
        "db=1",
        "DB=2,1,1",
        "db=0,+1",
        "resetdbs",
        "alldbs",
        "db=",
        "db=1,",
        "db=-1",
        "db=x",
        "db=9999999999",
        &all_sixteen,
    ];
    for (rule, more) in rules
        .into_iter()
        .flat_map(|rule| ["+@all", "-get", "(db=2 ~b +@all)", "(db=0)"].map(|more| (rule, more)))
    {
        for db in ["0", "1", "2"] {
            let mut commands = vec![
                line(&["ACL", "SETUSER", "u", "reset", "~a", "+@all", rule, more], &[]),
                line(&["SELECT", db], &[]),
            ];
            let dryrun = |call: &str| {
                ["ACL", "DRYRUN", "u"].into_iter().chain(call.split(' ')).map(String::from).collect()
            };
            commands.extend(calls.split(',').map(dryrun));
            same(&mut ours, &mut theirs, &commands);
        }
    }
}
