//! Compares queries with a scan of the keys, on a node with several cores, shrunk limits and an AOF.
//!
//! Clients change documents in all ways that no command tells an index of: across cores, in scripts that begin again, by expiry,
//! eviction and SWAPDB. The node is killed now and then.
//!
//! 1. A client finds the document that it has just written, also within a transaction or a script.
//! 2. While others write, a query has each lasting document exactly once.
//! 3. When they rest, a query has exactly the keys that a scan finds.
//! 4. A page is full and in order, and its documents match as they are shown, though they are loaded after they were ranked.
//! 5. A cursor gives each lasting document exactly once, whatever happens between its reads.
//! 6. An index that gains a field, or whose build has lacked memory, finds what a scan finds.
//! 7. Vectors are found while their graph is behind, after many have gone at once, and by a node that is ready after a start.

use super::connection::Connection;
use super::{Fleet, SECOND_US};
use crate::model::Answer;
use runtime::simulated::Crash;

pub(super) const CREATE: &str = "FT.CREATE i PREFIX 1 d: SCHEMA tag TAG n NUMERIC text TEXT";
const CLIENTS: usize = 3;
const LASTING: usize = 12;
pub(super) const TAGS: [&str; 3] = ["red", "green", "blue"];

/// `&` is a document, `#` a number and `%` a tag. The scripts write a key that they name, and then one that they do not.
const WRITES: [&str; 16] = [
    "HSET & tag % n # text word",
    "HSET & tag % n # text word",
    "HSET & tag % n # text word",
    "HINCRBY & n 1",
    "HDEL & tag",
    "DEL & &",
    "SET & text",
    "RENAME & &",
    "COPY & & REPLACE",
    "MOVE & 1",
    "PEXPIRE & #",
    "HPEXPIRE & # FIELDS 1 tag",
    "PEXPIRE & 9000000",
    "EVAL redis.pcall('hincrby',KEYS[1],'n',1)~return~redis.pcall('hset',ARGV[1],'tag',ARGV[2]) 1 & & %",
    "EVAL redis.pcall('del',KEYS[1])~return~redis.pcall('rename',KEYS[2],ARGV[1]) 2 & & &",
    "MULTI;HSET & tag %;HSET & tag %;EXEC",
];

pub(super) fn words(line: &str) -> Vec<String> {
    line.split(' ').map(|word| word.replace('~', " ")).collect()
}

/// Returns the keys of a reply with NOCONTENT, sorted. Fails unless it has as many as it counts.
pub(super) fn found(answer: &Answer) -> Result<Vec<String>, String> {
    let key = |hit: &Answer| if let Answer::Bulk(Some(key)) = hit { Some(key.clone()) } else { None };
    let keys = match answer {
        Answer::Array(all) if all.first() == Some(&Answer::Integer(all.len() as i64 - 1)) => {
            all[1..].iter().map(key).collect()
        }
        _ => None,
    };
    let mut keys: Vec<String> = keys.ok_or_else(|| format!("a query is answered with {answer:?}"))?;
    keys.sort();
    Ok(keys)
}

/// A query whose documents change all the time.
const PAGE: &str = "FT.SEARCH i @tag:{red}~@n:[0~inf] SORTBY n RETURN 2 n tag LIMIT 1 4";

/// Checks a reply to [`PAGE`] (rule 4).
fn check_page(answer: &Answer) -> Option<()> {
    let Answer::Array(all) = answer else { return None };
    let (Answer::Integer(total), hits) = all.split_first()? else { return None };
    let number = |hit: &[Answer]| {
        let Answer::Array(fields) = hit.get(1)? else { return None };
        let [_, Answer::Bulk(Some(number)), _, Answer::Bulk(Some(tag))] = &fields[..] else { return None };
        number.parse().ok().filter(|_| tag == "red")
    };
    let numbers: Vec<u64> = hits.chunks(2).map(number).collect::<Option<_>>()?;
    (numbers.is_sorted() && numbers.len() as i64 == (total - 1).clamp(0, 4)).then_some(())
}

/// A cursor over all documents, and the lasting ones that it has given.
pub(super) struct Export {
    host: usize,
    /// The next command, unless the cursor has ended.
    next: Option<String>,
    lasting: Vec<String>,
}

impl Fleet {
    /// Opens a cursor, in the order of keys or of a field.
    pub(super) fn begin_export(&mut self, host: usize) -> Result<Export, String> {
        let order = ["", " SORTBY 2 @n DESC MAX 9999"][self.random(2) as usize];
        let line =
            format!("FT.AGGREGATE i * LOAD 2 __key text{order} WITHCURSOR COUNT {}", 1 + self.random(6));
        let mut export = Export { host, next: Some(line), lasting: Vec::new() };
        self.read_export(&mut export, 1).map(|()| export)
    }

    /// Reads so many batches at most.
    pub(super) fn read_export(&mut self, export: &mut Export, batches: usize) -> Result<(), String> {
        for _ in 0..batches {
            let Some(line) = export.next.take() else { break };
            let answer = self.line_at(export.host, &line)?;
            let wrong = || format!("{line} is answered with {answer:?}");
            let Answer::Array(both) = &answer else { return Err(wrong()) };
            let [Answer::Array(rows), Answer::Integer(id)] = &both[..] else { return Err(wrong()) };
            for row in &rows[1..] {
                let Answer::Array(row) = row else { return Err(wrong()) };
                let Some(Answer::Bulk(Some(key))) = row.get(1) else { return Err(wrong()) };
                if key.contains("lasting") && row.get(3) == Some(&Answer::Bulk(Some("rock".into()))) {
                    export.lasting.push(key.clone());
                }
            }
            export.next = (*id != 0).then(|| format!("FT.CURSOR READ i {id}"));
        }
        Ok(())
    }

    /// Reads a cursor to its end, and checks that it has given so many lasting documents, each once (rule 5).
    pub(super) fn end_export(&mut self, mut export: Export, count: usize) -> Result<(), String> {
        self.read_export(&mut export, usize::MAX)?;
        export.lasting.sort();
        (export.lasting.len() == count && export.lasting.is_sorted_by(|a, b| a < b))
            .then_some(())
            .ok_or_else(|| format!("a cursor gives {:?}", export.lasting))
    }

    /// Runs rounds of writes, each followed by an event and the comparison.
    pub(super) fn search_beside_writes(&mut self, rounds: u64) -> Result<(), String> {
        self.start(0);
        self.make_lasting()?;
        self.line(CREATE)?;
        for round in 0..rounds {
            let export = self.begin_export(0)?;
            self.write_and_search(round)?;
            self.end_export(export, LASTING)?;
            match self.random(24) {
                0..=2 => self.alter_beside_writes(round)?,
                3..=4 => self.build_without_room()?,
                5 => self.flood_graph()?,
                _ => self.disturb_index()?,
            }
            self.compare_with_scan()?;
        }
        Ok(())
    }

    fn line(&mut self, line: &str) -> Result<Answer, String> {
        self.line_at(0, line)
    }

    /// Fails if the answer is an error.
    pub(super) fn line_at(&mut self, host: usize, line: &str) -> Result<Answer, String> {
        match self.ask(host, &words(line).iter().map(String::as_str).collect::<Vec<_>>())? {
            Answer::Error(error) => Err(format!("{line} is answered with {error}")),
            answer => Ok(answer),
        }
    }

    fn make_lasting(&mut self) -> Result<(), String> {
        (0..LASTING).try_for_each(|number| {
            self.line(&format!("HSET d:lasting{number} tag lasting text rock")).map(drop)
        })
    }

    /// Returns commands with `;` between them, for keys that begin with `prefix`.
    pub(super) fn random_write(&self, prefix: &str) -> String {
        let fill = |character| match character {
            '&' => format!("{prefix}{}", self.random(40)),
            '#' => (1 + self.random(400)).to_string(),
            '%' => TAGS[self.random(3) as usize].to_owned(),
            other => other.to_string(),
        };
        WRITES[self.random(WRITES.len() as u64) as usize].chars().map(fill).collect()
    }

    /// Returns the commands that write a document of this client and look for it. The last reply has the hits.
    fn write_and_find(&self, key: &str, number: u64) -> Vec<String> {
        let (write, search) =
            (format!("HSET {key} n {number}"), format!("FT.SEARCH i @n:[{number}~{number}] NOCONTENT"));
        match self.random(8) {
            0 => vec!["MULTI".into(), write, search, "EXEC".into()],
            1 => vec![format!(
                "EVAL redis.call('hset',KEYS[1],'n',{number})~return~redis.call('ft.search','i','@n:[{number}~{number}]','nocontent') 1 {key}"
            )],
            _ => vec![write, search],
        }
    }

    fn write_and_search(&mut self, round: u64) -> Result<(), String> {
        let mut lasting: Vec<String> = (0..LASTING).map(|number| format!("d:lasting{number}")).collect();
        lasting.sort();
        let mut clients = Vec::new();
        for client in 0..CLIENTS as u64 {
            // Each command, with the keys that its reply has to have.
            let mut sent: Vec<(String, Option<Vec<String>>)> = Vec::new();
            for step in 0..12 {
                match self.random(7) {
                    0 => {
                        let query = ["@tag:{lasting}", "rock"][self.random(2) as usize];
                        sent.push((
                            format!("FT.SEARCH i {query} NOCONTENT LIMIT 0 100"),
                            Some(lasting.clone()),
                        ));
                    }
                    1 => {
                        let (key, number) =
                            (format!("d:own{client}"), 100_000 * (client + 1) + 100 * round + step);
                        sent.extend(self.write_and_find(&key, number).into_iter().map(|line| (line, None)));
                        sent.last_mut().expect("just added").1 = Some(vec![key]);
                    }
                    2 => sent.push((PAGE.to_owned(), None)),
                    _ => sent.extend(self.random_write("d:").split(';').map(|line| (line.to_owned(), None))),
                }
            }
            let mut connection =
                Connection::open(&self.world, None, self.hosts[0].address()).ok_or("no connection")?;
            connection.send_all(
                sent.iter().map(|(line, _)| words(line)).collect::<Vec<_>>().iter().map(Vec::as_slice),
            );
            clients.push((connection, sent));
        }
        for (mut connection, sent) in clients {
            for (line, expected) in sent {
                let answer = match self.await_answer(&mut connection, 0, &[&line])? {
                    Answer::Array(mut replies) if line == "EXEC" => {
                        replies.pop().ok_or("EXEC has no replies")?
                    }
                    answer => answer,
                };
                if line == PAGE && check_page(&answer).is_none() {
                    return Err(format!("{line} finds {answer:?}"));
                }
                let Some(expected) = expected else { continue };
                if found(&answer)? != expected {
                    return Err(format!("{line} finds {answer:?}, and not {expected:?}"));
                }
                self.summary.acknowledged += 1;
            }
        }
        Ok(())
    }

    fn disturb_index(&mut self) -> Result<(), String> {
        let lines: &[&str] = match self.random(14) {
            0 => &["SWAPDB 0 1"],
            1 => &["FLUSHDB", CREATE],
            2 => &["FT.DROPINDEX i", CREATE],
            3 => &["BGSAVE SCHEDULE", "FT.DROPINDEX i DD", CREATE],
            4 => &[
                "CONFIG SET maxmemory-policy volatile-random maxmemory 1",
                "DBSIZE",
                "CONFIG SET maxmemory 0",
            ],
            5 => &["EVAL redis.call('swapdb',0,1)~return~redis.call('ft.search','i','*') 0"],
            6 => &["FT.ALTER i SCHEMA ADD more TAG", "FT.DROPINDEX i", CREATE],
            7 | 8 => {
                // A rewrite that is under way refuses another one.
                self.ask(0, &["BGREWRITEAOF"])?;
                self.pass(self.random(SECOND_US))?;
                self.end_process(0, Crash::Killed);
                self.start(0);
                self.pass(3 * SECOND_US)?;
                &[]
            }
            _ => &[],
        };
        self.log(format!("{lines:?}"));
        lines.iter().try_for_each(|line| self.line(line).map(drop))?;
        // Another database may have had earlier versions of these.
        self.line("DEL d:own0 d:own1 d:own2")?;
        self.make_lasting()
    }

    /// Makes the index without its last fields, and adds them while clients write and search (rule 6).
    fn alter_beside_writes(&mut self, round: u64) -> Result<(), String> {
        let (create, added) = CREATE.split_at(CREATE.find(" n NUMERIC").expect("it has this field"));
        self.line("FT.DROPINDEX i")?;
        self.line(create)?;
        self.pass(self.random(SECOND_US / 100))?;
        self.line("DEL d:own0 d:own1 d:own2")?;
        self.line(&format!("FT.ALTER i SCHEMA ADD{added}"))?;
        self.write_and_search(round)?;
        self.line("DEL d:own0 d:own1 d:own2").map(drop)
    }

    /// Has a build stall, changes keys meanwhile, and gives it room (rule 6).
    fn build_without_room(&mut self) -> Result<(), String> {
        // A small index would be built all the same.
        self.line("EVAL for~i=1,40~do~redis.call('hset','d:large'..i,'tag',i..string.rep('x',10000))~end 0")?;
        let Answer::Bulk(Some(info)) = self.line("INFO memory")? else {
            return Err("INFO has no text".into());
        };
        let used =
            info.lines().find_map(|line| line.strip_prefix("used_memory:")?.trim().parse::<u64>().ok());
        // That is less than a build leaves free.
        let limit = used.ok_or("INFO lacks used_memory")? + 100_000;
        self.line("FT.DROPINDEX i")?;
        self.line(&format!("CONFIG SET maxmemory-policy noeviction maxmemory {limit}"))?;
        self.pass(SECOND_US / 2)?;
        self.line(CREATE)?;
        self.line(&format!("DEL d:{} d:own0 d:own1 d:own2", self.random(40)))?;
        match self.ask(0, &["FT.SEARCH", "i", "@tag:{lasting}", "NOCONTENT", "LIMIT", "0", "100"])? {
            Answer::Error(error) if error.starts_with("OOM") => {}
            answer if found(&answer)?.len() == LASTING => {}
            answer => return Err(format!("a build without room finds {answer:?}")),
        }
        self.is_ready()?.then_some(()).ok_or("a build without room makes the node unready")?;
        self.line("CONFIG SET maxmemory 0")?;
        self.line("EVAL for~i=1,40~do~redis.call('del','d:large'..i)~end 0").map(drop)
    }

    fn is_ready(&mut self) -> Result<bool, String> {
        Ok(matches!(self.line("INFO server")?, Answer::Bulk(Some(info)) if info.contains("ready:1")))
    }

    /// Writes more vectors at once than may wait for their graph, and removes most of them at once (rule 7).
    fn flood_graph(&mut self) -> Result<(), String> {
        const VECTORS: u64 = 1_100;
        let each =
            |first: u64, call: &str| format!("EVAL for~i={first},{VECTORS}~do~redis.call({call})~end 0");
        self.line("FT.CREATE g PREFIX 1 {g} SCHEMA v VECTOR HNSW 10 TYPE UINT8 DIM 4 DISTANCE_METRIC L2 M 2 EF_CONSTRUCTION 4")?;
        self.line(&each(1, "'hset','{g}'..i,'v',string.format('%04d',i)"))?;
        self.line("HSET {g}far v zzzz")?;
        if self.random(2) == 0 {
            self.pass(2 * SECOND_US)?;
            self.end_process(0, Crash::Killed);
            self.start(0);
            self.pass(3 * SECOND_US)?;
            self.is_ready()?.then_some(()).ok_or("the node does not get ready")?;
        }
        let kept = 1 + self.random(20);
        self.line(&each(kept + 1, ["'del','{g}'..i", "'pexpire','{g}'..i,1"][self.random(2) as usize]))?;
        self.pass(2_000 + self.random(SECOND_US / 4))?;
        let mut expected: Vec<String> = (1..=kept).map(|number| format!("{{g}}{number}")).collect();
        expected.sort();
        for query in [format!("*=>[KNN~{kept}~@v~$v]"), "@v:[VECTOR_RANGE~999~$v]".to_owned()] {
            let answer =
                self.line(&format!("FT.SEARCH g {query} PARAMS 2 v 0000 NOCONTENT LIMIT 0 100 DIALECT 2"))?;
            if found(&answer)? != expected {
                return Err(format!("{query} finds {answer:?}, and not {expected:?}"));
            }
        }
        self.line("FT.DROPINDEX g DD")?;
        self.line("DEL d:own0 d:own1 d:own2").map(drop)
    }

    fn compare_with_scan(&mut self) -> Result<(), String> {
        // In half of the rounds, what has expired is still stored.
        self.line(&format!("DEBUG SET-ACTIVE-EXPIRE {}", self.random(2)))?;
        self.pass(SECOND_US / 2)?;
        self.compare_with_scan_of(0, &[0])
    }

    /// Compares the queries of a host with the keys of these primaries.
    pub(super) fn compare_with_scan_of(&mut self, asked: usize, primaries: &[usize]) -> Result<(), String> {
        let mut answers = Vec::new();
        for tag in TAGS {
            answers.push(found(
                &self.line_at(
                    asked,
                    &format!("FT.SEARCH i @tag:{{{tag}}}~@n:[0~300] NOCONTENT LIMIT 0 100"),
                )?,
            )?);
        }
        let mut scanned = TAGS.map(|_| Vec::new());
        for &host in primaries {
            let Answer::Array(keys) = self.line_at(host, "KEYS d:*")? else {
                return Err("KEYS has no keys".into());
            };
            for key in keys {
                let Answer::Bulk(Some(key)) = key else { return Err(format!("{key:?} is no key")) };
                let Answer::Array(fields) = self.ask(host, &["HMGET", &key, "tag", "n"])? else { continue };
                let [Answer::Bulk(Some(tag)), Answer::Bulk(Some(number))] = &fields[..] else { continue };
                let at = TAGS
                    .iter()
                    .position(|one| one == tag)
                    .filter(|_| number.parse().is_ok_and(|number: u64| number <= 300));
                at.into_iter().for_each(|at| scanned[at].push(key.clone()));
            }
        }
        scanned.iter_mut().for_each(|keys| keys.sort());
        self.summary.promises_checked += scanned.concat().len() as u64;
        (answers == scanned)
            .then_some(())
            .ok_or_else(|| format!("queries find {answers:?}, and a scan {scanned:?}"))
    }
}
