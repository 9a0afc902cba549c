//! SAVE, BGSAVE, LASTSAVE and BGREWRITEAOF.
//!
//! All of them run on the control plane, which writes the files ([`ReplicationExec`]). No command makes the cores stop:
//! SAVE differs from BGSAVE only in that its reply leaves when the snapshot is complete, and not at its cut.

use crate::framework::table::{Categories, Command, Flags, Run, Trait};
use crate::framework::{ReplicationAction, ReplicationExec};
use resp::{Args, Reply};
use state::error::CommandError;

type Result = std::result::Result<(), CommandError>;

/// The reply to BGSAVE if later commands may still change what the snapshot holds.
pub const SAVE_SCHEDULED: &str = "Background saving scheduled";
/// The same for BGREWRITEAOF.
pub const REWRITE_SCHEDULED: &str = "Background append only file rewriting scheduled";

const SAVING: &[Flags] = &[Flags::NO_ASYNC_LOADING, Flags::ADMIN, Flags::NOSCRIPT];

/// The commands that write files.
pub const TABLE: &[Command] = &[
    Command::running("bgrewriteaof", Run::Replication(bgrewriteaof)).arity(1).flags(SAVING),
    Command::running("bgsave", Run::Replication(bgsave)).arity(-1).flags(SAVING),
    Command::running("lastsave", Run::Replication(lastsave))
        .with_trait(Trait::ReadsFacts)
        .arity(1)
        .flags(&[Flags::LOADING, Flags::STALE, Flags::FAST])
        .acl(Categories::ADMIN.or(Categories::DANGEROUS))
        .tips(&["nondeterministic_output"]),
    Command::running("save", Run::Replication(save)).arity(1).flags(&[
        Flags::NO_ASYNC_LOADING,
        Flags::ADMIN,
        Flags::NOSCRIPT,
        Flags::NO_MULTI,
    ]),
];

/// Returns whether a command is refused because a job of its kind `runs`. The ports of other cores may repeat the command that
/// has begun the job. A repeated save gets a new snapshot, because that one may lack the client's last writes.
fn is_in_the_way(cx: &ReplicationExec<'_>, args: Args<'_>, runs: bool) -> bool {
    let is_repeat = cx.repeats.attempt(cx.session, args).is_repeat(runs);
    runs && !is_repeat
}

/// SAVE
fn save(cx: &mut ReplicationExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if is_in_the_way(cx, args, cx.facts.persistence.save.is_some()) {
        return Err(CommandError::save_in_progress());
    }
    cx.action = Some(ReplicationAction::Save { waits: true });
    reply.ok();
    Ok(())
}

/// BGSAVE [SCHEDULE | CANCEL]
fn bgsave(cx: &mut ReplicationExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let (schedules, cancels) = match args.try_get(1).map(<[u8]>::to_ascii_lowercase).as_deref() {
        None => (false, false),
        Some(b"schedule") if args.len() == 2 => (true, false),
        Some(b"cancel") if args.len() == 2 => (false, true),
        Some(_) => return Err(CommandError::Syntax),
    };
    let facts = &cx.facts.persistence;
    if cancels {
        reply.simple(match (&facts.save, facts.save_is_scheduled) {
            (Some(_), _) => "Background saving cancelled",
            (None, true) => "Scheduled background saving cancelled",
            (None, false) => return Err(CommandError::no_save()),
        });
        cx.action = Some(ReplicationAction::CancelSave);
        return Ok(());
    }
    if is_in_the_way(cx, args, facts.save.is_some()) {
        return Err(CommandError::save_in_progress());
    }
    let rewrites = facts.journal.as_ref().is_some_and(|journal| journal.rewrite.is_some());
    if rewrites && !schedules && !cx.session.in_exec {
        return Err(CommandError::save_behind_rewrite());
    }
    cx.action = Some(ReplicationAction::Save { waits: false });
    reply.simple(match rewrites || cx.session.in_exec {
        true => SAVE_SCHEDULED,
        false => "Background saving started",
    });
    Ok(())
}

/// LASTSAVE. The reply is the unix time of the last snapshot that was written, in seconds.
fn lastsave(cx: &mut ReplicationExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.integer((cx.facts.persistence.saved_ms / 1000) as i64);
    Ok(())
}

/// BGREWRITEAOF
fn bgrewriteaof(cx: &mut ReplicationExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let facts = &cx.facts.persistence;
    let rewrites = facts.journal.as_ref().is_some_and(|journal| journal.rewrite.is_some());
    if is_in_the_way(cx, args, rewrites) {
        return Err(CommandError::rewrite_in_progress());
    }
    cx.action = (!rewrites).then_some(ReplicationAction::RewriteJournal);
    reply.simple(match facts.save.is_some() || cx.session.in_exec {
        true => REWRITE_SCHEDULED,
        false => "Background append only file rewriting started",
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::MiniNode;
    use state::facts::{JournalFacts, WriteFacts};

    /// Runs a command, and returns its reply and the action that it asks for.
    fn run(node: &mut MiniNode, line: &str) -> (String, Option<ReplicationAction>) {
        node.replication_action = None;
        (node.run(line), node.replication_action.take())
    }

    #[test]
    fn bgsave_says_what_happens() {
        let mut node = MiniNode::new(&[]);
        let saves = Some(ReplicationAction::Save { waits: false });
        assert_eq!(run(&mut node, "BGSAVE"), ("+Background saving started".into(), saves.clone()));
        assert_eq!(run(&mut node, "BGSAVE now"), ("-ERR syntax error".into(), None));
        assert_eq!(
            run(&mut node, "bgsave cancel"),
            ("-ERR Background saving is currently not in progress or scheduled".into(), None)
        );
        node.replication.persistence.journal =
            Some(JournalFacts { rewrite: Some(WriteFacts::default()), ..JournalFacts::default() });
        assert!(run(&mut node, "BGSAVE").0.starts_with("-ERR Another child process is active (AOF?)"));
        assert_eq!(run(&mut node, "BGSAVE SCHEDULE"), ("+Background saving scheduled".into(), saves));
        assert_eq!(
            run(&mut node, "BGREWRITEAOF").0,
            "-ERR Background append only file rewriting already in progress"
        );
        node.replication.persistence.save = Some(WriteFacts::default());
        for line in ["SAVE", "BGSAVE SCHEDULE"] {
            assert_eq!(run(&mut node, line), ("-ERR Background save already in progress".into(), None));
        }
        assert_eq!(
            run(&mut node, "BGSAVE CANCEL"),
            ("+Background saving cancelled".into(), Some(ReplicationAction::CancelSave))
        );
    }

    #[test]
    fn lastsave_is_in_seconds() {
        let mut node = MiniNode::new(&[]);
        node.replication.persistence.saved_ms = 1_700_000_001_999;
        assert_eq!(run(&mut node, "LASTSAVE"), (":1700000001".into(), None));
    }
}
