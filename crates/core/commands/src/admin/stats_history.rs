//! STATSHISTORY: the samples behind the charts of the console. The command is Ringslot's own. The console of one node sends
//! it to the others.

use crate::framework::Exec;
use crate::framework::table::{Command, Flags, Run};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// STATSHISTORY.
pub const TABLE: &[Command] = &[Command::running("statshistory", Run::Here(stats_history))
    .arity(-1)
    .flags(&[Flags::ADMIN, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE])
    .tips(&["nondeterministic_output"])];

/// `STATSHISTORY [count]`: the newest samples, each as its age in milliseconds and its numbers. Null without `admin-port`.
fn stats_history(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result<(), CommandError> {
    let count = match args.len() {
        1 => usize::MAX,
        2 => parse_integer(args.get(1))
            .and_then(|count| usize::try_from(count).ok())
            .ok_or(CommandError::NotInteger)?,
        _ => return Err(CommandError::Syntax),
    };
    let all = cx.facts.node.recent_samples.all();
    let Some(samples) = &*all else {
        reply.null_array();
        return Ok(());
    };
    reply.array(count.min(samples.len()));
    for (at_ms, numbers) in samples.iter().take(count) {
        reply.array(1 + numbers.len());
        reply.integer(cx.now.unix_ms().saturating_sub(*at_ms) as i64);
        numbers.iter().for_each(|&number| reply.integer(number as i64));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;

    #[test]
    fn the_newest_samples_come_first_with_their_ages() {
        let mut node = MiniNode::new(&[]);
        assert!(!node.run("STATSHISTORY").starts_with('['), "a node without a history");
        node.facts(0).node.recent_samples.begin();
        assert_eq!(node.run("STATSHISTORY"), "[]");
        let now_ms = node.now.unix_ms();
        for age_ms in [30, 20, 10] {
            node.facts(0).node.recent_samples.add(now_ms - age_ms, vec![7], 2);
        }
        assert_eq!(node.run("STATSHISTORY"), "[[:10 :7] [:20 :7]]");
        assert_eq!(node.run("STATSHISTORY 1"), "[[:10 :7]]");
        assert_eq!(node.run("STATSHISTORY -1"), "-ERR value is not an integer or out of range");
        assert_eq!(node.run("STATSHISTORY 1 2"), "-ERR syntax error");
    }
}
