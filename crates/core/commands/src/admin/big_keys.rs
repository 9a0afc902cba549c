//! BIGKEYS: the keys that take most memory. The command is Ringslot's own, in the form of HOTKEYS.
//!
//! Each core keeps a list of its biggest keys all the time ([`Keyspace::biggest`](keyspace::Keyspace::biggest)), so the
//! command looks at no other key.

use crate::admin::totals::counted_slots;
use crate::framework::extension::type_name;
use crate::framework::table::{Command, EveryCore, Flags, Run, Trait};
use crate::framework::{Exec, Gathered, RankedKey, Visit};
use crate::spec::help;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

type Result<T = ()> = std::result::Result<T, CommandError>;

/// How many keys are shown unless the client asks for another number.
const SHOWN: usize = 16;

/// BIGKEYS.
pub const TABLE: &[Command] = &[Command::container(
    "bigkeys",
    &[
        Command::running("bigkeys|get", Run::EveryCore(GET))
            .arity(-2)
            .with_trait(Trait::LooksAtAllKeys)
            .with_trait(Trait::CountsBySlot)
            .with_trait(Trait::SkipsParkedCores)
            .flags(&[Flags::ADMIN, Flags::LOADING, Flags::STALE]),
        Command::running("bigkeys|help", Run::Here(help)).arity(2).flags(&[Flags::LOADING, Flags::STALE]),
    ],
)];

/// BIGKEYS GET [count]
const GET: EveryCore = EveryCore {
    locked: false,
    check: |_, args| count(args).map(|_| ()),
    visit: get_here,
    finish: write_keys,
};

fn count(args: Args<'_>) -> Result<usize> {
    match args.len() {
        2 => Ok(SHOWN),
        3 => {
            let count = parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
            usize::try_from(count).map_err(|_| CommandError::NotInteger)
        }
        _ => Err(CommandError::unknown_or_arity("BIGKEYS", args.get(1))),
    }
}

fn get_here(visit: &mut Visit<'_>, _: Args<'_>, gathered: &mut Gathered) {
    let is_counted = counted_slots(visit.facts, None);
    let shown = visit.keyspace.biggest().filter(|big| is_counted(slot::slot_of(big.key)));
    gathered.keys.extend(shown.map(|big| RankedKey {
        db: big.db,
        name: big.key.to_vec(),
        figure: big.bytes as u64,
        value_type: type_name(big.entry),
    }));
}

fn write_keys(cx: &mut Exec<'_>, args: Args<'_>, mut gathered: Gathered, reply: &mut Reply) -> Result {
    gathered.keys.retain(|key| crate::framework::rights::sees_database(cx.config, cx.session, key.db));
    gathered.keys.sort_by(|a, b| b.figure.cmp(&a.figure).then_with(|| (a.db, &a.name).cmp(&(b.db, &b.name))));
    gathered.keys.truncate(count(args)?);
    reply.array(gathered.keys.len());
    for key in gathered.keys {
        key.begin(2, reply);
        reply.bulk(b"type");
        reply.bulk(key.value_type.as_bytes());
        reply.bulk(b"bytes");
        reply.integer(key.figure as i64);
    }
    Ok(())
}

/// BIGKEYS HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    help::write(reply, "BIGKEYS", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "GET [<count>]",
    "    The keys that take most memory: 16 of them, or <count>, with their",
    "    databases, types and bytes. Keys of up to 1 KB are not listed.",
];

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;

    #[test]
    fn the_biggest_keys_of_all_cores_come_first() {
        let mut node = MiniNode::new(&[]);
        for (key, bytes) in [("a", 5_000), ("b", 100_000), ("c", 9_000), ("d", 10)] {
            node.run(&format!("SET {key} {}", "x".repeat(bytes)));
        }
        node.run("SELECT 3");
        node.run(&format!("RPUSH list {}", "element ".repeat(20_000)));
        let reply = node.run("BIGKEYS GET 3");
        let keys: Vec<&str> = reply.split("\"key\" ").skip(1).collect();
        assert_eq!(keys.len(), 3, "{reply}");
        assert!(keys[0].starts_with("\"list\" \"db\" :3 \"type\" \"list\" \"bytes\" :"), "{reply}");
        assert!(keys[1].starts_with("\"b\" \"db\" :0 \"type\" \"string\" \"bytes\" :1000"), "{reply}");
        assert!(keys[2].starts_with("\"c\" "), "{reply}");
        assert_eq!(node.run("BIGKEYS GET 0"), "[]");
        assert_eq!(node.run("BIGKEYS GET -1"), "-ERR value is not an integer or out of range");
        node.run("FLUSHALL");
        assert_eq!(node.run("BIGKEYS GET"), "[]");
    }
}
