//! Keys that a node removes by itself: by expiry, and by eviction.

use ringslot_tests::random::Random;
use ringslot_tests::reply::{Value, quoted};
use ringslot_tests::router::{Request, command};

use super::any_shard;
use crate::loads::routing::LoadRouter;
use crate::loads::{BUSY_KEYS, EXPIRY_DB, MIX_DBS, cache};
use crate::node::Node;
use crate::soak::{Look, Outcome, Soak};

/// So many keys stay in a busy slot. Expiry needs several steps to get past them.
const STAYING: usize = 6000;
const EXPIRING: usize = 6000;
/// How many evicted keys are looked at.
const EVICTIONS: u64 = 2000;

/// Writes keys that expire soon and that nobody reads. They have to go, on the replicas too.
pub fn expiry(soak: &Soak, random: &mut Random) -> Outcome {
    let primaries: Vec<&Node> = soak.fleet.shards()?.iter().map(|shard| shard.primary).collect();
    let limit = |bytes: usize| {
        let set = |node: &&Node| node.call(&["CONFIG", "SET", "maxmemory", &bytes.to_string()]).map(drop);
        primaries.iter().try_for_each(set)
    };
    // Otherwise eviction would take these keys first.
    limit(2 * soak.fleet.maxmemory)?;
    let (mut router, tag) = (LoadRouter::new(soak, EXPIRY_DB), BUSY_KEYS[0]);
    let staying = |words: &[&str]| -> Vec<Request> {
        let key = |number| format!("{tag}:stays:{number}");
        (0..STAYING).map(|n| Request::of(command(&[&[words[0], &key(n)], &words[1..]].concat()))).collect()
    };
    router.insist(&staying(&["SET", "1"]))?;
    let expiring = (0..EXPIRING).map(|number| {
        let key = if number % 2 == 0 { format!("{tag}:goes:{number}") } else { format!("goes:{number}") };
        Request::of(command(&["SET", &key, "1", "PX", &(500 + random.below(1500)).to_string()]))
    });
    router.insist(&expiring.collect::<Vec<_>>())?;
    let copies = (soak.fleet.nodes.len() / primaries.len()) as u64;
    soak.await_that("the removal of expired keys", || {
        let counts =
            soak.fleet.nodes.iter().map(|node| node.keys_in(EXPIRY_DB)).collect::<Outcome<Vec<_>>>()?;
        match counts.iter().sum::<u64>() == copies * STAYING as u64 {
            true => Ok(()),
            false => Err(format!("{STAYING} keys have no TTL, and the nodes have {counts:?}")),
        }
    })?;
    router.insist(&staying(&["UNLINK"]))?;
    limit(soak.fleet.maxmemory)
}

/// Floods the cache, and listens to what a primary evicts.
pub fn eviction(soak: &Soak, random: &mut Random) -> Outcome {
    let primary = any_shard(soak, random)?.primary;
    let mut listener = primary.operator()?;
    // A listener keeps a node from dividing pipelines among its cores, so there is none at other times.
    primary.ask(&mut listener, &["PSUBSCRIBE", "__keyevent@*__:evicted"])?;
    primary.call(&["CONFIG", "SET", "notify-keyspace-events", "Ee"])?;
    // On a slow machine, the cache expires before it has filled the memory.
    let limit = |bytes: u64| primary.call(&["CONFIG", "SET", "maxmemory", &bytes.to_string()]);
    let most = soak.fleet.maxmemory as u64;
    // The data that stays takes a third.
    limit(primary.info()?.number("used_memory").clamp(most * 2 / 3, most))?;
    let (mut router, mut heard) = (LoadRouter::new(soak, cache::DB), 0);
    soak.await_job(&format!("eviction on {primary}"), || {
        cache::flood(soak, &mut router, random)?;
        // The reply to PING comes behind the notifications so far.
        let mut message = primary.ask(&mut listener, &["PING"])?;
        while let [_, _, channel, Value::Bulk(key)] = message.items() {
            if !(may_be_evicted(key) || soak.setting.is_adaptive() && is_unused(&channel.text(), key)) {
                return Err(format!(
                    "{primary} has evicted {}, which is no key of the cache",
                    quoted(key, 80)
                ));
            }
            heard += 1;
            message = listener.try_read().map_err(|e| format!("{primary} has left a subscriber: {e}"))?;
        }
        let used = primary.info()?.number("used_memory") >> 20;
        match heard {
            EVICTIONS.. => Ok(Look::Done(())),
            _ if used << 20 > 2 * soak.fleet.maxmemory as u64 => {
                Err(format!("{primary} has grown to {used} MB"))
            }
            _ => Ok(Look::At(format!("it has evicted {heard} keys, and uses {used} MB"))),
        }
    })?;
    limit(most)?;
    primary.call(&["CONFIG", "SET", "notify-keyspace-events", ""]).map(drop)
}

/// RQ gives short TTLs, which no option changes, to the record of a worker that has ended and to its locks for cleaning up. So does
/// BullMQ to the note that it has looked for stalled jobs, which nobody uses meanwhile.
fn may_be_evicted(key: &[u8]) -> bool {
    let key = String::from_utf8_lossy(key);
    key.starts_with(cache::PREFIX)
        || key.ends_with(":stalled-check")
        || key.starts_with("rq:worker:")
        || key.starts_with("rq:") && key.contains("clean")
}

/// Returns whether a key may have a long TTL and no reader: one of the mix, or the lock of a job. Only `volatile-ttl` spares these.
fn is_unused(channel: &str, key: &[u8]) -> bool {
    key.ends_with(b":lock") || MIX_DBS.iter().any(|db| channel.starts_with(&format!("__keyevent@{db}__")))
}
