//! Commands whose cost has a bound that is known before they run. Only these run in a helped turn (rule R15).
//!
//! None of them makes a value grow by more than its arguments, or gives it another name. So what holds for each command of a
//! pipeline before the first one runs, holds for all of them.

use commands::Table;
use resp::Args;
use std::sync::LazyLock;

/// What the cost of a command grows with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// Its arguments, and values that lie in their records: these are copied or searched whole. The size of another value does
    /// not count, because it is passed by reference, has an index, and is freed in steps.
    Arguments,
    /// Its arguments, and all values under its keys.
    Values,
}

const BY_ARGUMENTS: &str = "ping multi exec \
    del unlink exists touch type expire pexpire expireat pexpireat expiretime pexpiretime ttl pttl persist \
    get set setex psetex setnx getex getdel getset mget mset msetnx msetex delex delifeq incr decr incrby decrby strlen getbit \
    lpush rpush lpushx rpushx llen sadd srem sismember smismember scard \
    zadd zincrby zrem zscore zmscore zrank zrevrank zcount zcard xlen";

/// The commands of hashes are all here, because each of them may find many fields that have expired.
const BY_VALUES: &str = "append getrange incrbyfloat increx digest bitcount pfadd pfcount \
    hset hsetnx hmset hdel hincrby hincrbyfloat hexists hlen hstrlen hget hmget hgetall hkeys hvals \
    lpop rpop lindex lrange lset ltrim lrem smembers spop \
    zrange zrevrange zrangebyscore zrevrangebyscore zremrangebyscore zremrangebyrank zpopmin zpopmax \
    xadd xrange xrevrange";

static COSTS: LazyLock<Vec<Option<Cost>>> = LazyLock::new(|| {
    let table = Table::standard();
    let cost = |index: usize| {
        let is_in = |names: &str| names.split(' ').any(|name| name == table.row_at(index as u16).name);
        is_in(BY_ARGUMENTS).then_some(Cost::Arguments).or(is_in(BY_VALUES).then_some(Cost::Values))
    };
    (0..table.len()).map(cost).collect()
});

impl Cost {
    /// Returns the cost of a call of the command with this row of the table, or `None` if it has no bound.
    pub fn of(index: u16, args: Args<'_>) -> Option<Cost> {
        // With these options, SET and DELEX hash the whole value.
        let hashes = |arg: &[u8]| arg.eq_ignore_ascii_case(b"ifdeq") || arg.eq_ignore_ascii_case(b"ifdne");
        let cost = COSTS[usize::from(index)]?;
        Some(if args.len() > 3 && args.iter().any(hashes) { Cost::Values } else { cost })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_costs_as_much_as_its_value() {
        let cost = |line: &str| {
            let batch = resp::OwnedBatch::of(&line.split(' ').collect::<Vec<_>>());
            Cost::of(Table::standard().find(batch.args(0))?.0, batch.args(0))
        };
        assert_eq!([cost("SET k v IFEQ w"), cost("DELEX k IFNE w")], [Some(Cost::Arguments); 2]);
        assert_eq!([cost("SET k v GET IFDEQ 0"), cost("DELEX k ifdne 0")], [Some(Cost::Values); 2]);
    }

    #[test]
    fn each_name_is_one_command_that_neither_waits_nor_reaches_other_keys() {
        let rows = (0..COSTS.len() as u16).filter(|&index| COSTS[usize::from(index)].is_some());
        let rows: Vec<_> = rows.map(|index| Table::standard().row_at(index)).collect();
        assert_eq!(rows.len(), BY_ARGUMENTS.split(' ').count() + BY_VALUES.split(' ').count());
        let others: Vec<_> = rows.iter().filter(|row| !row.ends_at_once()).map(|row| row.name).collect();
        assert!(others.iter().all(|name| ["ping", "multi", "exec"].contains(name)), "{others:?}");
    }
}
