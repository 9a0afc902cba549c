//! Asks any node of a cluster for the documents of all shards, while slots move and primaries change.
//!
//! 1. During a move or a planned failover, a query has each lasting document exactly once. After a crash it may fail instead.
//!    So has a cursor that is open while a slot moves. The sum of the lasting time series has each of them once.
//! 2. A client finds what it has just written, and can use an index at any primary as soon as another one has made it.
//! 3. After any faults, all nodes have the same indexes, and a query has exactly the keys that a scan of the primaries finds.

use super::connection::Connection;
use super::host::moved_to;
use super::search::{CREATE, found, words};
use super::{Fleet, SECOND_US};
use crate::model::Answer;
use runtime::simulated::Crash;

/// The hash tags of the keys, which belong to different shards.
const HASH_TAGS: [&str; 4] = ["{a}", "{b}", "{c}", "{d}"];
const LASTING: usize = 32;
const QUERIES: [&str; 6] = [
    "FT.SEARCH i @tag:{lasting} NOCONTENT LIMIT 0 100",
    "FT.SEARCH i rock NOCONTENT LIMIT 0 100",
    "FT.SEARCH i @tag:{lasting} LIMIT 0 0",
    "FT.AGGREGATE i @tag:{lasting} GROUPBY 0 REDUCE COUNT 0 AS all",
    "FT.SEARCH i rock RETURN 1 text LIMIT 5 20",
    "TS.MRANGE - + FILTER kind=lasting GROUPBY kind REDUCE sum",
];

fn lasting() -> Vec<String> {
    let mut keys: Vec<String> =
        (0..LASTING).map(|at| format!("d:{}lasting{at}", HASH_TAGS[at % 4])).collect();
    keys.sort();
    keys
}

fn is_right(query: &str, answer: &Answer) -> bool {
    let text = |text: &str| Answer::Bulk(Some(text.to_owned()));
    let counted = Answer::Array(vec![text("all"), text(&LASTING.to_string())]);
    match query {
        _ if query == QUERIES[2] => *answer == Answer::Array(vec![Answer::Integer(LASTING as i64)]),
        _ if query == QUERIES[3] => *answer == Answer::Array(vec![Answer::Integer(1), counted]),
        _ if query == QUERIES[4] => {
            let hit = |key: &String| [text(key), Answer::Array(vec![text("text"), text("rock")])];
            let hits = lasting()[5..25].iter().flat_map(hit).collect();
            *answer == Answer::Array([vec![Answer::Integer(LASTING as i64)], hits].concat())
        }
        _ if query == QUERIES[5] => {
            let row = |time| Answer::Array(vec![Answer::Integer(time), Answer::Status(LASTING.to_string())]);
            let group =
                vec![text("kind=lasting"), Answer::Array(Vec::new()), Answer::Array(vec![row(1), row(2)])];
            *answer == Answer::Array(vec![Answer::Array(group)])
        }
        _ => found(answer) == Ok(lasting()),
    }
}

/// A client with queries under way, and its host.
type Asker = (Connection, usize, Vec<&'static str>);

impl Fleet {
    /// Runs rounds of queries beside an event, each followed by writes and the comparison.
    pub(super) fn search_among_moves_and_failovers(&mut self, rounds: u64) -> Result<(), String> {
        self.start_all();
        self.form()?;
        for round in 0..rounds {
            self.renew_documents(round)?;
            match self.random(7) {
                0..=2 => self.search_beside_a_move()?,
                3 => self.search_beside_a_failover()?,
                4 => self.search_beside_a_crash()?,
                5 => self.delete_with_index()?,
                _ => self.define_among_faults(round)?,
            }
            self.wait_until_healthy()?;
            self.compare_nodes()?;
        }
        Ok(())
    }

    fn primaries(&mut self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|&host| self.is_primary(host)).collect()
    }

    fn some_primary(&mut self) -> usize {
        let primaries = self.primaries();
        primaries[self.random(primaries.len() as u64) as usize]
    }

    /// Sends a command to the owner of its key.
    fn line_at_owner(&mut self, line: &str) -> Result<Answer, String> {
        let (words, host) = (words(line), self.any_host());
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match self.ask(host, &words)? {
            Answer::Error(error) => self.ask(moved_to(&error, &self.hosts).unwrap_or(host), &words),
            answer => Ok(answer),
        }
    }

    /// Makes the index and the documents that an event may have cost, and changes others (rule 2).
    fn renew_documents(&mut self, round: u64) -> Result<(), String> {
        let primary = self.some_primary();
        if self.line_at(primary, "FT.INFO i").is_err() {
            self.line_at(primary, CREATE)?;
        }
        for key in lasting() {
            self.line_at_owner(&format!("HSET {key} tag lasting text rock"))?;
            for time in 1..=2 {
                self.line_at_owner(&format!("TS.ADD s{key} {time} 1 ON_DUPLICATE last LABELS kind lasting"))?;
            }
        }
        for step in 0..20 {
            let write = self.random_write(&format!("d:{}", HASH_TAGS[self.random(4) as usize]));
            if !write.contains(';') {
                self.line_at_owner(&write)?;
            }
            if self.random(4) == 0 {
                let (number, asked) = (1000 + 100 * round + step, self.some_primary());
                self.line_at_owner(&format!("HSET d:own{number} n {number}"))?;
                let answer = self.line_at(asked, &format!("FT.SEARCH i @n:[{number}~{number}] NOCONTENT"))?;
                if found(&answer)? != [format!("d:own{number}")] {
                    return Err(format!("a client that has written d:own{number} finds {answer:?}"));
                }
            }
        }
        self.pass(2 * SECOND_US)
    }

    fn begin_queries(&mut self, count: usize) -> Vec<Asker> {
        let begin = |host: usize| {
            let queries: Vec<&str> = (0..count).map(|_| QUERIES[self.random(6) as usize]).collect();
            let mut connection = Connection::open(&self.world, None, self.hosts[host].address())?;
            connection.send_all(
                queries.iter().map(|line| words(line)).collect::<Vec<_>>().iter().map(Vec::as_slice),
            );
            Some((connection, host, queries))
        };
        (0..3).filter_map(|_| begin(self.any_host())).collect()
    }

    /// Checks the answers (rule 1). `crashed` is the host that has.
    fn end_queries(&mut self, askers: Vec<Asker>, crashed: Option<usize>) -> Result<(), String> {
        for (mut connection, host, queries) in
            askers.into_iter().filter(|(_, host, _)| Some(*host) != crashed)
        {
            for query in queries {
                match self.await_answer(&mut connection, host, &[query])? {
                    Answer::Error(error) if crashed.is_some() && error.starts_with("CLUSTERDOWN") => {}
                    // A former primary may need a full sync.
                    Answer::Error(error) if error.starts_with("LOADING") => {}
                    answer if is_right(query, &answer) => self.summary.acknowledged += 1,
                    answer => {
                        return Err(format!(
                            "host {host} has not each document once: {query} gives {answer:?}"
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    fn search_beside_a_move(&mut self) -> Result<(), String> {
        let (slot, target) =
            (slot::slot_of(HASH_TAGS[self.random(4) as usize].as_bytes()).get(), self.some_primary());
        let Some(source) = self.owner_of(slot).filter(|&source| source != target) else { return Ok(()) };
        let (number, name, is_atomic) =
            (slot.to_string(), self.hosts[target].name.clone(), self.random(2) == 0);
        self.log(format!("slot {slot} moves from host {source} to host {target}, atomically: {is_atomic}"));
        let mut export = self.begin_export(self.any_host())?;
        let askers = self.begin_queries(40);
        if is_atomic {
            self.expect_ok(
                source,
                &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &number, &number, "NODE", &name],
            )?;
            self.end_queries(askers, None)?;
            for _ in 0..20 {
                let askers = self.begin_queries(2);
                self.read_export(&mut export, 1)?;
                self.end_queries(askers, None)?;
                self.pass(self.random(SECOND_US / 50))?;
            }
            self.pass(10 * SECOND_US)?;
        } else {
            self.move_keys(&number, source, target)?;
            self.end_queries(askers, None)?;
            self.read_export(&mut export, 8)?;
            let askers = self.begin_queries(8);
            self.assign_slot(&number, source, target)?;
            self.end_queries(askers, None)?;
        }
        self.summary.moved += 1;
        self.end_export(export, LASTING)
    }

    fn search_beside_a_failover(&mut self) -> Result<(), String> {
        let (first, hosts) = (self.any_host(), self.hosts.len());
        if let Some(host) = (first..first + hosts).map(|at| at % hosts).find(|&host| !self.is_primary(host)) {
            self.log(format!("host {host} takes its primary's place"));
            self.expect_ok(host, &["CLUSTER", "FAILOVER"])?;
            for _ in 0..10 {
                let askers = self.begin_queries(4);
                self.end_queries(askers, None)?;
                self.pass(self.random(SECOND_US / 20))?;
            }
            self.summary.failovers += 1;
        }
        self.pass(6 * SECOND_US)
    }

    fn search_beside_a_crash(&mut self) -> Result<(), String> {
        let (askers, host) = (self.begin_queries(12), self.some_primary());
        self.pass(self.random(SECOND_US / 100))?;
        self.log(format!("host {host} is killed"));
        self.end_process(host, Crash::Killed);
        self.end_queries(askers, Some(host))?;
        self.pass(20 * SECOND_US)?;
        self.end_all_faults();
        Ok(())
    }

    fn delete_with_index(&mut self) -> Result<(), String> {
        let primary = self.some_primary();
        match self.random(2) {
            0 => self.line_at(primary, "FT.DROPINDEX i DD").map(drop)?,
            _ => {
                self.primaries().into_iter().try_for_each(|host| self.line_at(host, "FLUSHALL").map(drop))?
            }
        }
        for host in self.primaries() {
            if self.line_at(host, "KEYS d:*lasting*")? != Answer::Array(Vec::new())
                || self.line_at(host, "FT.INFO i").is_ok()
            {
                return Err(format!("host {host} has something left of a dropped index"));
            }
        }
        let primary = self.some_primary();
        self.line_at(primary, CREATE).map(drop)
    }

    /// Changes other definitions on any nodes, whatever these answer.
    fn define_among_faults(&mut self, round: u64) -> Result<(), String> {
        for step in 0..4 {
            self.make_or_end_a_fault();
            for _ in 0..6 {
                let (host, name) = (self.any_host(), self.random(3));
                let line = match self.random(7) {
                    0 => format!("FT.DROPINDEX x{name}"),
                    1 => format!("FT.ALTER x{name} SCHEMA ADD f{round}_{step} TAG"),
                    2 => format!("FT.ALIASUPDATE alias x{name}"),
                    3 | 4 => format!("FT.SYNUPDATE x{name} g{step} t{round} t{host}"),
                    _ => format!("FT.CREATE x{name} PREFIX 1 d: SCHEMA tag TAG made{host} TAG"),
                };
                if self.hosts[host].is_up() {
                    drop(self.line_at(host, &line));
                }
            }
            self.pass(self.random(5 * SECOND_US))?;
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.pass(20 * SECOND_US)
    }

    /// Rule 3.
    fn compare_nodes(&mut self) -> Result<(), String> {
        self.pass(2 * SECOND_US)?;
        let commands = |host: usize| {
            self.hosts[host].process.as_ref().map(|it| it.facts.definitions.catalog().commands())
        };
        if let Some(other) = (1..self.hosts.len()).find(|&host| commands(host) != commands(0)) {
            let [first, second] =
                [0, other].map(|host| commands(host).unwrap_or_default().concat().escape_ascii().to_string());
            return Err(format!("host 0 has the indexes {first}, and host {other} has {second}"));
        }
        let (asked, primaries) = (self.any_host(), self.primaries());
        self.compare_with_scan_of(asked, &primaries)
    }
}
