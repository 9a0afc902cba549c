//! Splits a file that people edit into lines: a configuration file, an ACL file or a password file.
//!
//! A line ends with LF, CRLF or CR. A line end that was missed would hide all that follows a comment, so [`check`] refuses a
//! file whose line ends cannot be told.

/// The byte-order mark of UTF-8, which some editors write. Files that were joined have one in the middle.
const MARK: &[u8] = b"\xef\xbb\xbf";
/// The line ends that only Unicode has.
const OTHER_ENDS: [&str; 3] = ["\u{85}", "\u{2028}", "\u{2029}"];

/// Returns the lines, without their ends and without byte-order marks.
pub fn split(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let lines = text.split_inclusive(|&byte| byte == b'\n').flat_map(|line| {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        line.strip_suffix(b"\r").unwrap_or(line).split(|&byte| byte == b'\r')
    });
    lines.map(|line| line.strip_prefix(MARK).unwrap_or(line))
}

/// Fails if [`split`] would not find the lines that an editor shows. The error says why, and what to do.
pub fn check(text: &[u8]) -> Result<(), String> {
    // A mark of UTF-16 or UTF-32, or a letter that takes two bytes.
    if matches!(
        text,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 0, 0xfe, 0xff, ..] | [0, 1..=255, ..] | [1..=255, 0, ..]
    ) {
        return Err("it is in UTF-16 or UTF-32; save it as UTF-8".to_owned());
    }
    let hides_lines = |line: &[u8]| {
        let has = |end: &&str| line.windows(end.len()).any(|bytes| bytes == end.as_bytes());
        line.trim_ascii_start().starts_with(b"#") && (line.contains(&0) || OTHER_ENDS.iter().any(has))
    };
    match split(text).position(hides_lines) {
        Some(at) => Err(format!(
            "the comment in line {} has a zero byte or a line separator of Unicode; save it as UTF-8 with LF as line end",
            at + 1
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_line_end_ends_one_line() {
        for text in ["a\n\nb\n", "a\r\n\r\nb\r\n", "a\r\rb\r", "a\r\r\nb", "\u{feff}a\n\r\u{feff}b"] {
            assert_eq!(split(text.as_bytes()).collect::<Vec<_>>(), [&b"a"[..], b"", b"b"], "{text:?}");
            assert_eq!(check(text.as_bytes()), Ok(()));
        }
    }

    #[test]
    fn a_comment_cannot_hide_lines() {
        for text in ["# a\u{2028}b", "x\n # a\u{85}b", "# a\0\0b", "#\0 \0a\0", "\0#\0 \0a"] {
            assert!(check(text.as_bytes()).is_err(), "{text:?}");
        }
    }
}
