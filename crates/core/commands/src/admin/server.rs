//! TIME and SHUTDOWN.
//!
//! The other server commands have files of their own: `info.rs`, `config_cmd.rs`, `command.rs`, `debug.rs`. Commands
//! that empty or count databases are in `keys/databases.rs`.

use crate::framework::table::{Command, Flags, Run, Trait};
use crate::framework::{ControlAction, ControlExec, Exec};
use config::Shutdown;
use resp::{Args, Reply};
use state::error::CommandError;

type Result = std::result::Result<(), CommandError>;

/// TIME and SHUTDOWN.
pub const TABLE: &[Command] = &[
    Command::running("shutdown", Run::Control(shutdown)).with_trait(Trait::StopsNode).arity(-1).flags(&[
        Flags::ADMIN,
        Flags::NOSCRIPT,
        Flags::LOADING,
        Flags::STALE,
        Flags::NO_MULTI,
        Flags::ALLOW_BUSY,
    ]),
    Command::running("time", Run::Here(time))
        .with_trait(Trait::TellsTime)
        .arity(1)
        .flags(&[Flags::LOADING, Flags::STALE, Flags::FAST])
        .tips(&["nondeterministic_output"]),
];

/// TIME. The reply is the unix time in seconds, and the microseconds of the current second.
fn time(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.array(2);
    reply.bulk_integer((cx.now.unix_us / 1_000_000) as i64);
    reply.bulk_integer((cx.now.unix_us % 1_000_000) as i64);
    Ok(())
}

/// `SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [SAFE] [FAILOVER] | ABORT`
///
/// Without FAILOVER or NOW, a primary of a cluster hands over to a replica first if `shutdown-on-sigterm` says so.
/// If the snapshot cannot be written, the node goes on, unless there is FORCE. So it does with SAFE, if it still has slots.
fn shutdown(cx: &mut ControlExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.may_manage_node()?;
    let [mut save, mut nosave, mut now, mut force, mut safe, mut failover, mut abort] = [false; 7];
    for option in args.from(1).iter() {
        let flag = match option.to_ascii_lowercase().as_slice() {
            b"nosave" => &mut nosave,
            b"save" => &mut save,
            b"now" => &mut now,
            b"force" => &mut force,
            b"safe" => &mut safe,
            b"failover" => &mut failover,
            b"abort" => &mut abort,
            _ => return Err(CommandError::Syntax),
        };
        *flag = true;
    }
    if (save && nosave) || (abort && (save || nosave || now || force || safe || failover)) {
        return Err(CommandError::Syntax);
    }
    if abort {
        cx.node.stop.left_ms(cx.now.unix_ms()).ok_or_else(CommandError::no_shutdown)?;
        cx.actions.push(ControlAction::AbortStop);
        reply.ok();
        return Ok(());
    }
    if failover && !cx.config.cluster_enabled() {
        return Err(CommandError::not_a_cluster());
    }
    let failover = failover || (!now && cx.config.shutdown_on_sigterm().failover);
    let save = (save || nosave).then_some(save);
    cx.actions.push(ControlAction::Stop(Shutdown { failover, now, save, force, safe }));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::MiniNode;

    #[test]
    fn shutdown_stops_the_node_without_a_reply() {
        let cluster = [("cluster-enabled", "yes")];
        let without_failover = [("cluster-enabled", "yes"), ("shutdown-on-sigterm", "default")];
        // What stands behind each line: failover, now, save, force.
        let cases: [(&[_], _, _); 11] = [
            (&[], "SHUTDOWN", (true, false, None, false)),
            (&[], "shutdown nosave force", (true, false, Some(false), true)),
            (&[], "SHUTDOWN SAVE", (true, false, Some(true), false)),
            (&[], "SHUTDOWN SAVE NOW FORCE", (false, true, Some(true), true)),
            (&[], "SHUTDOWN NOW NOW", (false, true, None, false)),
            (&cluster, "SHUTDOWN NOSAVE", (true, false, Some(false), false)),
            (&cluster, "SHUTDOWN NOSAVE FAILOVER", (true, false, Some(false), false)),
            (&cluster, "SHUTDOWN SAFE", (true, false, None, false)),
            (&cluster, "SHUTDOWN FAILOVER NOW", (true, true, None, false)),
            (&without_failover, "SHUTDOWN", (false, false, None, false)),
            (&without_failover, "shutdown failover", (true, false, None, false)),
        ];
        for (directives, line, (failover, now, save, force)) in cases {
            let mut node = MiniNode::new(directives);
            assert_eq!(node.run(line), "none", "{line}");
            assert_eq!(
                node.actions,
                [ControlAction::Stop(Shutdown { failover, now, save, force, safe: line.contains("SAFE") })],
                "{line}"
            );
        }
    }

    #[test]
    fn an_impossible_shutdown_is_refused() {
        let mut node = MiniNode::new(&[]);
        for (line, error) in [
            ("SHUTDOWN ABORT", "ERR No shutdown in progress."),
            ("SHUTDOWN SAVE NOSAVE", "ERR syntax error"),
            ("SHUTDOWN ABORT FAILOVER", "ERR syntax error"),
            ("SHUTDOWN ABORT SAFE", "ERR syntax error"),
            ("SHUTDOWN FAILOVER=yes", "ERR syntax error"),
            ("SHUTDOWN FAILOVER", "ERR This instance has cluster support disabled"),
        ] {
            assert_eq!(node.run(line), format!("-{error}"), "{line}");
        }
        assert_eq!(node.actions, []);
    }

    #[test]
    fn time_shows_the_time_of_the_turn() {
        assert_eq!(MiniNode::new(&[]).run("TIME"), "[\"1700000000\" \"123456\"]");
    }
}
