//! A line of the log, in the forms of `log-format`. They are those of Valkey, and the first is also that of Redis.
//!
//!     1234:M 23 Nov 2026 20:11:12.123 * Ready
//!     pid=1234 role=primary timestamp="23 Nov 2026 20:11:12.123" level=notice message="Ready"
//!     {"pid":1234,"role":"primary","timestamp":"23 Nov 2026 20:11:12.123","level":"notice","message":"Ready"}
//!
//! Each message makes exactly one line, and cannot end its field: it may have text from clients.

use config::{Config, LogFormat, LogTimestampFormat};
use std::io::Write;
use std::time::SystemTime;
use tracing::Level;

/// How lines are written.
#[derive(Clone, Copy)]
pub struct Form {
    line: LogFormat,
    time: LogTimestampFormat,
}

impl Form {
    pub const LEGACY: Form = Form { line: LogFormat::Legacy, time: LogTimestampFormat::Legacy };

    pub fn of(config: &Config) -> Form {
        Form { line: config.log_format(), time: config.log_timestamp_format() }
    }
}

pub struct Line {
    pub form: Form,
    pub at: SystemTime,
    pub is_replica: bool,
    pub level: Level,
    pub text: String,
}

/// Returns the sign of a level, and its name.
pub fn names(level: Level) -> (char, &'static str) {
    match level {
        Level::ERROR | Level::WARN => ('#', "warning"),
        Level::INFO => ('*', "notice"),
        Level::DEBUG => ('-', "info"),
        Level::TRACE => ('.', "debug"),
    }
}

impl Line {
    /// Appends the line, with its line feed.
    pub fn write(&self, bytes: &mut Vec<u8>) {
        let (pid, time, (sign, level)) = (std::process::id(), self.time(), names(self.level));
        let (letter, role) = if self.is_replica { ('S', "replica") } else { ('M', "primary") };
        // Writing to a vector cannot fail.
        let _ = match self.form.line {
            LogFormat::Legacy => writeln!(bytes, "{pid}:{letter} {time} {sign} {}", printable(&self.text)),
            LogFormat::Logfmt => {
                let text = quoted(&self.text);
                writeln!(bytes, r#"pid={pid} role={role} timestamp="{time}" level={level} message={text}"#)
            }
            LogFormat::Json => writeln!(
                bytes,
                r#"{{"pid":{pid},"role":"{role}","timestamp":"{time}","level":"{level}","message":{}}}"#,
                quoted(&self.text)
            ),
        };
    }

    fn time(&self) -> String {
        let at: chrono::DateTime<chrono::Local> = self.at.into();
        match self.form.time {
            LogTimestampFormat::Legacy => at.format("%d %b %Y %H:%M:%S%.3f").to_string(),
            LogTimestampFormat::Iso8601 => at.format("%Y-%m-%dT%H:%M:%S%.3f%:z").to_string(),
            LogTimestampFormat::Milliseconds => at.timestamp_millis().to_string(),
        }
    }
}

/// Returns a text with its control characters escaped.
fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        match character.is_control() {
            true => shown.extend(character.escape_default()),
            false => shown.push(character),
        }
    }
    shown
}

/// Returns a text as a string of JSON. Readers of logfmt know the same escapes.
fn quoted(text: &str) -> serde_json::Value {
    text.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const HOSTILE: &str = "from \"outside\\\":\r\nfake\u{1}";

    fn written(line: LogFormat, time: LogTimestampFormat) -> String {
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(1_795_464_672_023);
        let line = Line {
            form: Form { line, time },
            at,
            is_replica: true,
            level: Level::INFO,
            text: HOSTILE.into(),
        };
        let mut bytes = Vec::new();
        line.write(&mut bytes);
        String::from_utf8(bytes).expect("UTF-8").replacen(&std::process::id().to_string(), "7", 1)
    }

    #[test]
    fn a_message_stays_in_its_line_and_its_field() {
        for (form, expected) in [
            (LogFormat::Legacy, r#"7:S 1795464672023 * from "outside\":\r\nfake\u{1}"#),
            (
                LogFormat::Logfmt,
                r#"pid=7 role=replica timestamp="1795464672023" level=notice message="from \"outside\\\":\r\nfake\u0001""#,
            ),
            (
                LogFormat::Json,
                r#"{"pid":7,"role":"replica","timestamp":"1795464672023","level":"notice","message":"from \"outside\\\":\r\nfake\u0001"}"#,
            ),
        ] {
            assert_eq!(written(form, LogTimestampFormat::Milliseconds), format!("{expected}\n"));
        }
    }

    /// The hour and the day depend on the time zone.
    #[test]
    fn times_have_the_forms_of_valkey() {
        let shape = |time| written(LogFormat::Legacy, time).replace(|c: char| c.is_ascii_digit(), "0");
        assert!(shape(LogTimestampFormat::Legacy).starts_with("0:S 00 Nov 0000 00:00:00.000 * "));
        let iso = shape(LogTimestampFormat::Iso8601).replace('+', "-");
        assert!(iso.starts_with("0:S 0000-00-00T00:00:00.000-00:00 * "), "{iso}");
    }
}
