//! What is logged for a command on several slots (`cluster-allow-cross-slot`) while one of them moves atomically.
//!
//! The target has only some of the keys, so it could not run the command. The log gets the result for each key instead.
//!
//! | command | logged |
//! |---|---|
//! | LMOVE, RPOPLPUSH | a pop and a push |
//! | SMOVE | SREM and SADD |
//! | any other | for each key that it may have changed, its whole value or UNLINK |

use super::pieces::Each;
use super::replay::whole;
use super::value::to_write;
use crate::framework::rights::for_each_key_with_flags;
use crate::framework::table::{Command, KeyFlags};
use keyspace::{Keyspace, ValueRef};
use rdb::dump::COMMON_VERSION;
use resp::{Args, parse_integer};
use slot::SlotSet;

/// Returns whether a command has keys of several slots, and one of them among `moving`.
pub fn crosses(row: &Command, args: Args<'_>, moving: &SlotSet) -> bool {
    let (mut first, mut are_several, mut is_moving) = (None, false, false);
    let _ = row.for_each_key(args, |at| {
        let slot = slot::slot_of(args.get(at));
        are_several |= *first.get_or_insert(slot) != slot;
        is_moving |= moving.contains(slot);
    });
    are_several && is_moving
}

/// Returns the database whose keys a command changes that runs in `db`.
pub fn changed_database(db: u16, row: &Command, args: Args<'_>) -> u16 {
    let option =
        (4..args.len()).rev().find(|&at| row.name == "copy" && args.get(at - 1).eq_ignore_ascii_case(b"db"));
    option.and_then(|at| u16::try_from(parse_integer(args.get(at))?).ok()).unwrap_or(db)
}

/// Calls `each` with commands on single keys that do what a command has just done to the database `db`.
pub fn results(keyspace: &Keyspace, db: u16, row: &Command, args: Args<'_>, each: Each<'_>) {
    let find = |key: &[u8]| keyspace.find(db, keyspace.locate(key), key);
    match row.name {
        "lmove" | "rpoplpush" => {
            let is_left =
                |at: usize| args.try_get(at).map_or(at == 4, |end| end.eq_ignore_ascii_case(b"left"));
            let Some(ValueRef::List(list)) = find(args.get(2)).map(|entry| entry.value()) else { return };
            let (push, index): (&[u8], _) = if is_left(4) { (b"LPUSH", 0) } else { (b"RPUSH", -1) };
            each(&[if is_left(3) { b"LPOP" } else { b"RPOP" }, args.get(1)]);
            list.get(index)
                .into_iter()
                .for_each(|moved| moved.with_bytes(|moved| each(&[push, args.get(2), moved])));
        }
        "smove" => {
            each(&[b"SREM", args.get(1), args.get(3)]);
            each(&[b"SADD", args.get(2), args.get(3)]);
        }
        _ => for_each_key_with_flags(row, args, |at, flags| match (args.get(at), find(args.get(at))) {
            _ if flags.has(KeyFlags::RO) => {}
            (key, Some(entry)) => whole(key, entry.expiry(), to_write(entry.value()), COMMON_VERSION, each),
            (key, None) => each(&[b"UNLINK", key]),
        }),
    }
}
