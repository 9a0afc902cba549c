//! Ends the process when any of its threads panics.
//!
//! A node that has lost a core or a task would go on answering PING, and serve nothing or the wrong thing. A node that ends is
//! started again or replaced by its replica. It writes no snapshot first, because its data may be what is wrong.

use commands::problems::HIDDEN;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::Write;
use std::time::Duration;

/// How long the end waits for the log at most. The thread of the log may be stuck, or be the one that has panicked.
const LOG_WAIT: Duration = Duration::from_secs(2);

/// From now on, a panic is logged and ends the process with SIGABRT.
pub fn end_process_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        let may_have_data = crate::logging::hides_user_data() && !panic.payload().is::<&str>();
        let message = panic.payload_as_str().unwrap_or("without a message");
        let text = format!(
            "Thread {} panicked at {}: {}. This is a bug, and the process ends.",
            std::thread::current().name().unwrap_or("without a name"),
            panic.location().map(ToString::to_string).unwrap_or_default(),
            if may_have_data { without_data(message) } else { message.to_owned() }
        );
        let end_later = || {
            std::thread::sleep(LOG_WAIT);
            std::process::abort()
        };
        if std::thread::Builder::new().spawn(end_later).is_ok() {
            tracing::error!("{text}");
            crate::logging::finish();
        }
        // Standard error often goes to the same place as the log.
        let _ = writeln!(std::io::stderr(), "{text}");
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            let _ = writeln!(std::io::stderr(), "{backtrace}");
        }
        std::process::abort()
    }));
}

/// Returns a formatted message up to the first place where `Debug`, an assertion or the standard library may show data.
fn without_data(message: &str) -> String {
    let is_quote =
        |at: usize| message[at..].starts_with('\'') && !message[..at].ends_with(char::is_alphabetic);
    let mut letters = message.char_indices();
    match letters.find(|&(at, letter)| "\"`[{(\n".contains(letter) || is_quote(at)) {
        Some((at, _)) => format!("{}... {HIDDEN}", &message[..at]),
        None => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_cut_before_the_data_that_it_shows() {
        for (message, kept) in [
            (format!("it waits with {:?}", Some("secret")), "it waits with Some"),
            (format!("a core's key {:?}", b"secret"), "a core's key "),
            (
                "byte index 1 is not a char boundary; it is inside 'é' of `é`".into(),
                "byte index 1 is not a char boundary; it is inside ",
            ),
            ("assertion `left == right` failed\n  left: 1".into(), "assertion "),
        ] {
            assert_eq!(without_data(&message), format!("{kept}... {HIDDEN}"));
        }
        assert_eq!(without_data("the len is 3 but the index is 5"), "the len is 3 but the index is 5");
    }
}
