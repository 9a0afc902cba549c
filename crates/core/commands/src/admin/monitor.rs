//! MONITOR: the client gets a line for each command that the node runs.
//!
//! ```text
//!     +1339518083.107412 [0 127.0.0.1:60866] "set" "key" "value"
//! ```
//!
//! Commands of administrators are not shown, nor are passwords.

use crate::framework::table::{Command, Flags, Run};
use crate::framework::{Exec, Now};
use resp::{Args, Reply};
use state::clients::Session;
use state::clients::secrets::is_secret;
use state::error::CommandError;
use state::pushes::subscribers::{Kind, Subscriptions};
use std::sync::Arc;

type Result = std::result::Result<(), CommandError>;

/// MONITOR.
pub const TABLE: &[Command] = &[Command::running("monitor", Run::Here(monitor)).arity(1).flags(&[
    Flags::ADMIN,
    Flags::NOSCRIPT,
    Flags::LOADING,
    Flags::STALE,
])];

fn monitor(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    if cx.session.in_exec {
        return Err(CommandError::monitor_in_transaction());
    }
    let (audience, seat) = (&cx.facts.node.audience, cx.session.seat);
    let monitor = cx.session.monitor.get_or_insert_with(|| Arc::new(Subscriptions::new(audience, seat)));
    monitor.add(Kind::Monitor, b"");
    cx.session.rely_on(cx.config.users());
    reply.ok();
    Ok(())
}

/// Whether a command has a line.
pub fn is_shown(row: &Command) -> bool {
    !row.flags.has(Flags::SKIP_MONITOR.or(Flags::ADMIN))
}

/// Returns the line of a command. `unix_path` is the path of the unix socket.
pub fn line(now: Now, db: u16, session: &Session, args: Args<'_>) -> Vec<u8> {
    let (seconds, us) = (now.unix_us / 1_000_000, now.unix_us % 1_000_000);
    let client: &str = match () {
        () if session.in_script => "lua",
        () => &session.peer,
    };
    let is_unix = client.ends_with(":0") && client.starts_with('/');
    let unix = if is_unix { "unix:" } else { "" };
    let client = if is_unix { client.trim_end_matches(":0") } else { client };
    let mut line = format!("+{seconds}.{us:06} [{db} {unix}{client}]").into_bytes();
    for (at, arg) in args.iter().enumerate() {
        line.push(b' ');
        match is_secret(args, at) {
            true => line.extend_from_slice(b"\"(redacted)\""),
            false => line.extend(config::arguments::quote(arg)),
        }
    }
    line.extend_from_slice(b"\r\n");
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn shown(args: &[&str]) -> String {
        let session = Session::new(1, Arc::from("127.0.0.1:9"), Arc::from(""), true);
        let batch = OwnedBatch::of(args);
        String::from_utf8(line(Now { unix_us: 7_000_020 }, 3, &session, batch.args(0))).expect("ASCII")
    }

    #[test]
    fn a_line_quotes_what_clients_send() {
        assert_eq!(
            shown(&["set", "a b", "\"\\\n\u{1}é"]),
            "+7.000020 [3 127.0.0.1:9] \"set\" \"a b\" \"\\\"\\\\\\n\\x01\\xc3\\xa9\"\r\n"
        );
    }

    #[test]
    fn passwords_are_not_shown() {
        for args in [
            &["AUTH", "secret"][..],
            &["auth", "me", "secret"],
            &["hello", "3", "auth", "me", "secret", "setname", "x"],
            &["migrate", "h", "1", "k", "0", "1", "auth", "secret"],
            &["migrate", "h", "1", "", "0", "1", "AUTH2", "me", "secret", "keys", "a"],
        ] {
            let line = shown(args);
            assert!(!line.contains("secret") && line.contains("(redacted)"), "{line}");
        }
        assert!(shown(&["hello", "3", "setname", "x"]).contains("\"x\""));
    }
}
