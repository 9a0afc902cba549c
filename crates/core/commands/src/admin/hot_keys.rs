//! HOTKEYS: the keys that are accessed most, as Valkey 9.2 documents it.
//!
//! Each core counts a sample of the accesses that it serves ([`HotKeys`](state::statistics::HotKeys)); `engine` chooses the
//! sample. A key is on one core, unless its slot was lent during the window: then its rates are added.

use crate::framework::table::{Command, EveryCore, Flags, Run};
use crate::framework::{Exec, Gathered, RankedKey, Visit};
use crate::spec::help;
use resp::{Args, Reply};
use state::error::CommandError;
use state::statistics::HotKeyRules;

type Result = std::result::Result<(), CommandError>;

const ADMIN: &[Flags] = &[Flags::ADMIN, Flags::LOADING, Flags::STALE];

/// HOTKEYS.
pub const TABLE: &[Command] = &[Command::container(
    "hotkeys",
    &[
        Command::running("hotkeys|get", Run::EveryCore(GET)).arity(2).flags(ADMIN),
        Command::running("hotkeys|help", Run::Here(help)).arity(2).flags(&[Flags::LOADING, Flags::STALE]),
        Command::running("hotkeys|reset", Run::EveryCore(RESET)).arity(2).flags(ADMIN),
    ],
)];

/// HOTKEYS GET
const GET: EveryCore = EveryCore { locked: false, check: |_, _| Ok(()), visit: get_here, finish: write_keys };

fn get_here(visit: &mut Visit<'_>, _: Args<'_>, gathered: &mut Gathered) {
    let hot_keys = &mut visit.facts.hot_keys;
    hot_keys.turn(HotKeyRules::of(visit.config), visit.now.unix_us);
    let key =
        |(db, name, figure): (u16, &[u8], u64)| RankedKey { db, name: name.to_vec(), figure, value_type: "" };
    gathered.keys.extend(hot_keys.rates().map(key));
}

fn write_keys(cx: &mut Exec<'_>, _: Args<'_>, mut gathered: Gathered, reply: &mut Reply) -> Result {
    gathered.keys.retain(|key| crate::framework::rights::sees_database(cx.config, cx.session, key.db));
    gathered.keys.sort_by(|a, b| (a.db, &a.name).cmp(&(b.db, &b.name)));
    gathered.keys.dedup_by(|key, same| {
        let is_same = (key.db, &key.name) == (same.db, &same.name);
        same.figure += if is_same { key.figure } else { 0 };
        is_same
    });
    gathered.keys.sort_by_key(|key| std::cmp::Reverse(key.figure));
    gathered.keys.truncate(cx.config.hotkeys_top_k());
    reply.array(gathered.keys.len());
    for key in gathered.keys {
        key.begin(1, reply);
        reply.bulk(b"qps");
        reply.integer(key.figure as i64);
    }
    Ok(())
}

/// HOTKEYS RESET
const RESET: EveryCore = EveryCore {
    locked: false,
    check: |_, _| Ok(()),
    visit: |visit, _, _| visit.facts.hot_keys.reset(visit.now.unix_us),
    finish: |_, _, _, reply| {
        reply.ok();
        Ok(())
    },
};

/// HOTKEYS HELP
fn help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    help::write(reply, "HOTKEYS", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "GET",
    "    The keys that were accessed most in the last window, with their databases",
    "    and their accesses a second.",
    "RESET",
    "    Forgets all accesses.",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::MiniNode;

    #[test]
    fn the_keys_of_all_cores_are_sorted_by_their_rates() {
        let mut node = MiniNode::new(&[("hotkeys-top-k", "3"), ("hotkeys-sampling-percentage", "100")]);
        let (rules, now_us) = (HotKeyRules::of(&node.config), node.now.unix_us);
        for (core, key, count) in [(0, "a", 5), (1, "b", 9), (0, "c", 1), (1, "c", 6), (1, "d", 2)] {
            let hot_keys = &mut node.facts(core).hot_keys;
            hot_keys.turn(rules, now_us);
            (0..count).for_each(|_| hot_keys.add(0, key.as_bytes()[0].into(), key.as_bytes()));
        }
        assert_eq!(node.run("HOTKEYS GET"), "[]");
        node.now.unix_us += 1_000_000;
        let entry = |key: &str, rate: u32| format!("[\"key\" \"{key}\" \"db\" :0 \"qps\" :{rate}]");
        assert_eq!(
            node.run("HOTKEYS GET"),
            format!("[{} {} {}]", entry("b", 9), entry("c", 7), entry("a", 5))
        );
        assert_eq!(node.run("HOTKEYS RESET"), "+OK");
        assert_eq!(node.run("HOTKEYS GET"), "[]");
    }
}
