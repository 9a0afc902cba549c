//! A catalogue with an index of tags, numbers, text and vectors. Its items are rewritten all the time, and none is ever missing.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::values::args;

use crate::router::{Answer, Request, Router};
use crate::soak::{lock, Outcome, Soak, Tally};

const ITEMS: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(20);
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
    Router::new(soak, 0).insist(&items.chain([Request::of(args(CREATE))]).collect::<Vec<_>>()).map(drop)
}

pub fn work(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    let (mut router, mut random) = (Router::new(soak, 0), Random::new(soak.options.seed));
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
        let replies = answers.into_iter().map(|answer| match answer {
            Answer::Reply(reply) => Some(reply),
            Answer::Refused(_) | Answer::Unknown => None,
        });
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
        std::thread::sleep(PAUSE);
    }
    Ok(())
}
