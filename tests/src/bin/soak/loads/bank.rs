//! Books of accounts, between which money is transferred by transactions, scripts and a function.
//!
//! Each transfer also counts itself, and follows from its number. So the count of a book tells what each balance has to
//! be, and a transfer that is lost, repeated or applied in part shows. Outside of a cluster, the keys of a book are on
//! different cores.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Answer, Request, command};
use ringslot_tests::values::Args;

use crate::loads::routing::LoadRouter;
use crate::node::{Node, words};
use crate::soak::{Outcome, Soak, Tally, lock};

const DB: u16 = 0;
const BOOKS: usize = 4;
const ACCOUNTS: usize = 8;
/// The balances are read after so many transfers, and after each failure.
const TRANSFERS: usize = 5;
const PAUSE: Duration = Duration::from_millis(10);

const DECLARED: &str = "redis.call('DECRBY', KEYS[2], ARGV[1]) redis.call('INCRBY', KEYS[3], ARGV[1]) \
                        return redis.call('INCR', KEYS[1])";
const UNDECLARED: &str = "redis.call('DECRBY', ARGV[2], ARGV[1]) redis.call('INCRBY', ARGV[3], ARGV[1]) \
                          return redis.call('INCR', KEYS[1])";
/// Its variable shows a call that was rolled back, or that ran beside another one.
const LIBRARY: &str = "#!lua name=bank\nlocal begun, ended = 0, 0 \
                       redis.register_function('transfer', function(keys, args) \
                           if begun ~= ended then return 'an earlier call has not ended' end \
                           redis.call('DECRBY', keys[2], args[1]) begun = begun + 1 \
                           redis.call('INCRBY', args[2], args[1]) ended = ended + 1 \
                           return redis.call('INCR', keys[1]) end)";

struct Book {
    /// The key of the count, and those of the accounts.
    keys: Vec<String>,
    seed: u64,
    /// When each transfer was acknowledged, or first seen.
    acknowledged: Vec<Instant>,
    /// Whether a transfer was sent whose outcome is unknown.
    is_unsure: bool,
}

fn books(soak: &Soak) -> Vec<Book> {
    let book = |number: usize| {
        let name =
            if soak.setting.has_slots() { format!("{{bank{number}}}") } else { format!("bank{number}") };
        let accounts = (0..ACCOUNTS).map(|account| format!("{name}:{account}"));
        let keys = [format!("{name}:count")].into_iter().chain(accounts).collect();
        Book {
            keys,
            seed: soak.options.seed ^ (number as u64) << 56,
            acknowledged: Vec::new(),
            is_unsure: false,
        }
    };
    (0..BOOKS).map(book).collect()
}

impl Book {
    /// Returns the accounts and the amount of the transfer with this number.
    fn transfer(&self, number: usize) -> (usize, usize, i64) {
        let mut random = Random::new(self.seed ^ (number as u64) << 24);
        (random.below(ACCOUNTS), random.below(ACCOUNTS), 1 + random.below(1000) as i64)
    }

    fn reading(&self) -> Vec<&str> {
        ["MGET"].into_iter().chain(self.keys.iter().map(String::as_str)).collect()
    }

    fn request(&self, commands: Vec<Args>) -> Request {
        Request::at(self.keys[0].as_bytes(), commands)
    }

    /// Returns the count in the reply to a reading. Fails unless the balances are those of that count.
    fn count_in(&self, reply: &Value) -> Outcome<usize> {
        let found: Vec<Option<i64>> = reply.items().iter().map(|value| value.text().parse().ok()).collect();
        let count = found[0].ok_or(format!("{} is gone: {}", self.keys[0], words(reply)))? as usize;
        let mut balances = [0; ACCOUNTS];
        for (from, to, amount) in (0..count).map(|number| self.transfer(number)) {
            balances[from] -= amount;
            balances[to] += amount;
        }
        match found[1..] == balances.map(Some) {
            true => Ok(count),
            false => Err(format!(
                "{} is {count}, so the balances have to be {balances:?}: {}",
                self.keys[0],
                words(reply)
            )),
        }
    }

    /// Reads the book, and compares it with what was acknowledged. Returns how many transfers a crash has lost.
    fn reconcile(&mut self, soak: &Soak, router: &mut LoadRouter) -> Outcome<usize> {
        let count = self.count_in(&router.insist(&[self.request(vec![command(&self.reading())])])?[0])?;
        let known = self.acknowledged.len();
        let is_unsure = std::mem::take(&mut self.is_unsure);
        if count > known + usize::from(is_unsure) {
            return Err(format!("{} is {count}, but only {known} transfers were made", self.keys[0]));
        }
        if let Some(first) = self.acknowledged.get(count).filter(|&&time| !soak.may_be_lost(time..=time)) {
            return Err(format!(
                "acknowledged writes are lost: {} is {count} after {known} transfers. The first lost one is {:.1?} old",
                self.keys[0],
                first.elapsed()
            ));
        }
        self.acknowledged.resize(count, Instant::now());
        Ok(known.saturating_sub(count))
    }

    /// Sends the next transfer. Returns why it was not acknowledged, if it was not.
    fn send_transfer(&mut self, router: &mut LoadRouter) -> Outcome<Option<String>> {
        let number = self.acknowledged.len();
        let (from, to, amount) = self.transfer(number);
        let (count, from, to, amount) =
            (&self.keys[0], &self.keys[1 + from], &self.keys[1 + to], &amount.to_string());
        let commands = match number % 5 {
            0 => vec![command(&["EVAL", DECLARED, "3", count, from, to, amount])],
            1 => vec![command(&["EVAL", UNDECLARED, "1", count, amount, from, to])],
            2 => vec![command(&["FCALL", "transfer", "2", count, from, amount, to])],
            _ => [
                &["MULTI"][..],
                &["DECRBY", from, amount],
                &["INCRBY", to, amount],
                &["INCR", count],
                &["EXEC"],
            ]
            .map(command)
            .to_vec(),
        };
        match router.send(&[self.request(commands)])?.remove(0) {
            Answer::Refused(why) => Ok(Some(why)),
            Answer::Unknown(_) => {
                self.is_unsure = true;
                Ok(Some("the connection has broken".into()))
            }
            Answer::Reply(reply) => {
                let counted = if let Value::Array(replies) = &reply { replies.last() } else { Some(&reply) };
                if counted != Some(&Value::Integer(number as i64 + 1)) {
                    return Err(format!(
                        "transfer {} of {count} is answered with {}",
                        number + 1,
                        words(&reply)
                    ));
                }
                self.acknowledged.push(Instant::now());
                Ok(None)
            }
        }
    }
}

/// Opens the accounts. Half of them get a TTL of a week, so that a wrong eviction can hit them.
pub fn open(soak: &Soak) -> Outcome {
    for shard in soak.fleet.shards()? {
        shard.primary.call(&["FUNCTION", "LOAD", "REPLACE", LIBRARY])?;
    }
    let keys = books(soak).into_iter().flat_map(|book| book.keys).enumerate();
    let set = |(index, key): (usize, String)| match index % 2 {
        0 => Request::of(command(&["SET", &key, "0"])),
        _ => Request::of(command(&["SET", &key, "0", "EX", "604800"])),
    };
    LoadRouter::new(soak, DB).insist(&keys.map(set).collect::<Vec<_>>()).map(drop)
}

pub fn work(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    // A book has connections of its own, so that it notices each one that breaks.
    let mut books: Vec<_> = books(soak).into_iter().map(|book| (book, LoadRouter::new(soak, DB))).collect();
    while soak.goes_on() {
        let (start, mut is_whole) = (Instant::now(), true);
        for (book, router) in &mut books {
            let lost = book.reconcile(soak, router)?;
            lock(tally).lost += lost as u64;
            for _ in 0..TRANSFERS {
                if let Some(why) = book.send_transfer(router)? {
                    (lock(tally).awaits, is_whole) =
                        (format!("a transfer in {}: {why}", book.keys[0]), false);
                    break;
                }
                lock(tally).done += 1;
                std::thread::sleep(PAUSE);
            }
        }
        if is_whole {
            let mut tally = lock(tally);
            (tally.balanced, tally.awaits) = (Some(start), "the balances".into());
        }
    }
    Ok(())
}

/// Returns how many transfers each book has.
pub fn count_transfers(soak: &Soak) -> Outcome<Vec<usize>> {
    let (mut router, books) = (LoadRouter::new(soak, DB), books(soak));
    let readings: Vec<_> = books.iter().map(|book| book.request(vec![command(&book.reading())])).collect();
    books.iter().zip(router.insist(&readings)?).map(|(book, reply)| book.count_in(&reply)).collect()
}

/// Fails unless the books balance on a standalone node, and have at least so many transfers.
pub fn check_copy(soak: &Soak, node: &Node, least: &[usize]) -> Outcome {
    books(soak).iter().zip(least).try_for_each(|(book, &least)| {
        match book.count_in(&node.call(&book.reading())?)? {
            count if count >= least => Ok(()),
            count => Err(format!("{} is {count}, and was {least} before", book.keys[0])),
        }
    })
}
