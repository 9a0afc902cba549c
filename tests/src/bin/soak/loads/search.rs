//! A catalogue with an index of tags, numbers, text and vectors. Its items are rewritten all the time, and none is ever missing.
//!
//! Now and then, the load reads all items in ways that take memory, and adds a field to the index.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Answer, Request, command};
use ringslot_tests::values::Args;
use ringslot_tests::values::args;

use crate::loads::routing::LoadRouter;
use crate::node::words;
use crate::soak::{Outcome, Soak, Tally, lock};

const ITEMS: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(20);
/// One of so many rounds reads all items.
const SURVEY_EVERY: u64 = 40;
/// One of so many rounds adds a field, until there are so many new ones.
const ALTER_EVERY: u64 = 150;
const NEW_FIELDS: u64 = 40;
const CURSOR_ROWS: usize = 300;
const CREATE: &str = "FT.CREATE items PREFIX 1 item: SCHEMA shelf TAG stamp NUMERIC title TEXT \
                      vector VECTOR HNSW 6 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2";

fn vector(random: &mut Random) -> Vec<u8> {
    (0..8).flat_map(|_| (random.below(1000) as f32).to_le_bytes()).collect()
}

fn write(item: usize, stamp: u64, random: &mut Random) -> Request {
    let fields = format!(
        "HSET item:{item} shelf s{} stamp {stamp} title word{},stock vector",
        item % 10,
        random.below(500)
    );
    Request::of([args(&fields), vec![vector(random)]].concat())
}

pub fn fill(soak: &Soak) -> Outcome {
    let mut random = Random::new(soak.options.seed);
    let items = (0..ITEMS).map(|item| write(item, 0, &mut random));
    LoadRouter::new(soak, 0).insist(&items.chain([Request::of(args(CREATE))]).collect::<Vec<_>>()).map(drop)
}

pub fn work(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    let (mut router, mut random) = (LoadRouter::new(soak, 0), Random::new(soak.options.seed));
    lock(tally).awaits = "the replies to its queries".into();
    for stamp in (1_u64..).take_while(|_| soak.goes_on()) {
        let (start, item) = (Instant::now(), random.below(ITEMS));
        let nearest = [
            args("FT.SEARCH items *=>[KNN~5~@vector~$v] NOCONTENT DIALECT 2 PARAMS 2 v"),
            vec![vector(&mut random)],
        ]
        .concat();
        let queries = [
            args(&format!("FT.SEARCH items @stamp:[{stamp}~{stamp}] NOCONTENT")),
            args(&format!("FT.SEARCH items @shelf:{{s{}}}~stock LIMIT 0 1", item % 10)),
            nearest,
        ];
        let queries = queries.map(|mut query| {
            query[2].iter_mut().filter(|byte| **byte == b'~').for_each(|byte| *byte = b' ');
            // Any shard is asked.
            Request::at(&stamp.to_le_bytes(), vec![query])
        });
        let mut answers = router.send(&[write(item, stamp, &mut random)])?;
        answers.extend(router.send(&queries)?);
        let replies = answers.into_iter().map(|answer| reply_in(soak, start, answer));
        if let Some(replies) = replies.collect::<Option<Vec<Value>>>() {
            let total = |reply: &Value| (!reply.is_error()).then(|| reply.items()[0].integer());
            let is_lost = total(&replies[1]) == Some(0) && soak.may_be_lost(start..=Instant::now());
            if replies[1..].iter().map(total).ne([i64::from(!is_lost), ITEMS as i64 / 10, 5].map(Some)) {
                return Err(format!(
                    "after a write to item:{item}, the queries are answered with {replies:?}"
                ));
            }
            let mut tally = lock(tally);
            (tally.balanced, tally.done) = (Some(start), tally.done + 1);
        }
        let mut survey = Survey { soak, router: &mut router, stamp, start: Instant::now() };
        if stamp % SURVEY_EVERY == 1 {
            survey.read_all(&mut random)?;
            survey.fuse_all(&mut random)?;
        }
        if stamp % ALTER_EVERY == 2 && stamp / ALTER_EVERY < NEW_FIELDS {
            survey.add_field()?;
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// Returns the reply, unless there is none or an upset since `start` excuses it: a stall takes the memory of queries, and a
/// cursor ends with its node.
fn reply_in(soak: &Soak, start: Instant, answer: Answer) -> Option<Value> {
    let Answer::Reply(reply) = answer else { return None };
    let is_excused = ["OOM", "Cursor not found"].iter().any(|error| reply.text().starts_with(error));
    (!(is_excused && soak.last_upset() >= Some(start))).then_some(reply)
}

/// Commands that go to one shard, which the stamp picks.
struct Survey<'a, 'b> {
    soak: &'a Soak<'a>,
    router: &'b mut LoadRouter<'a>,
    stamp: u64,
    start: Instant,
}

impl Survey<'_, '_> {
    fn ask(&mut self, command: Args) -> Outcome<Option<Value>> {
        let name = String::from_utf8_lossy(&command[0]).into_owned();
        let mut answers = self.router.send(&[Request::at(&self.stamp.to_le_bytes(), vec![command])])?;
        match reply_in(self.soak, self.start, answers.remove(0)) {
            Some(Value::Error(error)) => Err(format!("{name} is answered with {error}")),
            reply => Ok(reply),
        }
    }

    /// Checks that the last page, a wide range of vectors and a cursor each find all items.
    fn read_all(&mut self, random: &mut Random) -> Outcome {
        let last_page = args(&format!("FT.SEARCH items * SORTBY stamp NOCONTENT LIMIT {} 10", ITEMS - 5));
        let range = command(&["FT.SEARCH", "items", "@vector:[VECTOR_RANGE 100000000 $v]"]);
        let range = [range, args("NOCONTENT LIMIT 0 5 DIALECT 2 PARAMS 2 v"), vec![vector(random)]].concat();
        for (what, query) in [("the last page", last_page), ("a range of vectors", range)] {
            let is_wrong =
                |reply: &Value| reply.items().len() != 6 || reply.items()[0].integer() != ITEMS as i64;
            if let Some(reply) = self.ask(query)?.filter(is_wrong) {
                return Err(format!("the query for {what} is answered with {}", words(&reply)));
            }
        }
        let (mut next, mut keys) =
            (format!("FT.AGGREGATE items * LOAD 1 @__key WITHCURSOR COUNT {CURSOR_ROWS}"), Vec::new());
        loop {
            let Some(reply) = self.ask(args(&next))? else { return Ok(()) };
            keys.extend(reply.items()[0].items()[1..].iter().map(words));
            match reply.items()[1].integer() {
                0 => break,
                cursor => next = format!("FT.CURSOR READ items {cursor}"),
            }
        }
        let (rows, different) = (keys.len(), BTreeSet::from_iter(keys).len());
        match rows == ITEMS && different == ITEMS {
            true => Ok(()),
            false => Err(format!("a cursor has read {rows} rows with {different} of {ITEMS} items")),
        }
    }

    /// Checks that FT.HYBRID has each item once, and that both of its searches have found it.
    fn fuse_all(&mut self, random: &mut Random) -> Outcome {
        let query = args(&format!(
            "FT.HYBRID items SEARCH stock YIELD_SCORE_AS text VSIM @vector $v RANGE 2 RADIUS 100000000 \
             YIELD_SCORE_AS near COMBINE RRF 2 WINDOW {ITEMS} FILTER exists(@text)&&exists(@near) PARAMS 2 v"
        ));
        let is_wrong = |reply: &Value| reply.items()[1].integer() != ITEMS as i64;
        match self.ask([query, vec![vector(random)]].concat())?.filter(is_wrong) {
            Some(reply) => Err(format!("FT.HYBRID is answered with {}", words(&reply))),
            None => Ok(()),
        }
    }

    /// Adds a field that each item has. The next queries meet its build.
    fn add_field(&mut self) -> Outcome {
        self.ask(args(&format!("FT.ALTER items SCHEMA ADD shelf AS shelf{} TAG", self.stamp))).map(drop)
    }
}
