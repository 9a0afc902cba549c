//! A small database that is cleared each second, as a web framework does with its cache. Outside of a cluster, it also changes
//! places with another one. No job may begin anew for that.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::SPARE_DBS;
use ringslot_tests::router::{Request, command};

use crate::loads::routing::LoadRouter;
use crate::soak::{Outcome, Soak, Tally, lock};

const PAGES: usize = 50;
const PAUSE: Duration = Duration::from_secs(1);

pub fn work(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    let mut router = LoadRouter::new(soak, SPARE_DBS[0]);
    let page = |number| Request::of(command(&["SET", &format!("page:{number}"), "cached"]));
    let pages: Vec<Request> = (0..PAGES).map(page).collect();
    lock(tally).awaits = "a flush of its database".into();
    while soak.goes_on() {
        let start = Instant::now();
        router.insist(&pages)?;
        std::thread::sleep(PAUSE);
        // A node that is down or changes its role refuses, and the next round tries again.
        if soak.flushes.try_lock().is_ok_and(|_no_move| clear(soak).is_ok()) {
            let mut tally = lock(tally);
            (tally.balanced, tally.done) = (Some(start), tally.done + 1);
        }
    }
    Ok(())
}

fn clear(soak: &Soak) -> Outcome {
    let [spare, other] = SPARE_DBS.map(|db| db.to_string());
    for shard in soak.fleet.shards()? {
        let (node, mut client) = (shard.primary, shard.primary.operator()?);
        if !soak.setting.is_cluster() {
            node.ask(&mut client, &["SWAPDB", &spare, &other])?;
        }
        node.ask(&mut client, &["SELECT", &spare])?;
        node.ask(&mut client, &["FLUSHDB"])?;
    }
    Ok(())
}
