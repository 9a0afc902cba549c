//! Makes values, and the names of keys and clients, which may be any bytes, fit to be read.

/// The most bytes of a text that are shown.
const LONGEST: usize = 256;

/// Returns bytes as one line of text. Bytes that are no UTF-8, invisible characters and backslashes get the escapes of
/// redis-cli. A long text is cut.
pub fn printable(bytes: &[u8]) -> String {
    cut(bytes, |shown| escaped(shown, &[]))
}

/// Does the same as [`printable`] for an argument of a command. Its backslashes stay, unless it has escapes.
pub fn printable_argument(bytes: &[u8]) -> String {
    cut(bytes, |shown| escaped(shown, if needs_escapes(shown, &[]) { &[] } else { &['\\'] }))
}

/// Does the same as [`printable`] for a message, which is not cut. Its backslashes stay, because it may have printable names.
pub fn printable_message(message: impl std::fmt::Display) -> String {
    escaped(message.to_string().as_bytes(), &['\\'])
}

/// Returns a value with its lines, tabs and backslashes, and whether it has escapes. These are all of the form `\xff`, which JSON
/// does not use. Among escapes, a backslash that would look like one becomes `\x5c`.
pub fn printable_value(bytes: &[u8]) -> (String, bool) {
    const KEPT: &[char] = &['\n', '\t'];
    let has_escapes = needs_escapes(bytes, KEPT);
    let looks_escaped = |text: &str| matches!(text.as_bytes(), [b'\\', b'x', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit());
    let is_hidden = |text: &str, at| is_hidden(text, at, KEPT) || has_escapes && looks_escaped(&text[at..]);
    let in_digits = |bytes: &[u8]| bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect();
    (replaced(bytes, is_hidden, in_digits), has_escapes)
}

/// Returns the beginning of a longer text without the character that its end has cut through.
pub fn whole_characters(bytes: &[u8]) -> &[u8] {
    let tail = bytes.utf8_chunks().last().map(|chunk| chunk.invalid()).unwrap_or_default();
    let is_cut = str::from_utf8(tail).is_err_and(|error| error.error_len().is_none());
    &bytes[..bytes.len() - if is_cut { tail.len() } else { 0 }]
}

/// Returns the bytes that [`printable`] shows.
pub(crate) fn shown_part(bytes: &[u8]) -> &[u8] {
    if bytes.len() > LONGEST { whole_characters(&bytes[..LONGEST]) } else { bytes }
}

fn cut(bytes: &[u8], print: impl Fn(&[u8]) -> String) -> String {
    let shown = shown_part(bytes);
    print(shown) + if shown.len() < bytes.len() { "…" } else { "" }
}

/// Returns bytes with the escapes of redis-cli, except for the characters that are `kept`.
pub(crate) fn escaped(bytes: &[u8], kept: &[char]) -> String {
    let doubles = !kept.contains(&'\\');
    replaced(bytes, |text, at| is_hidden(text, at, kept) || doubles && text[at..].starts_with('\\'), escape)
}

fn replaced(
    bytes: &[u8],
    is_escaped: impl Fn(&str, usize) -> bool,
    escape: impl Fn(&[u8]) -> String,
) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for (at, character) in chunk.valid().char_indices() {
            match is_escaped(chunk.valid(), at) {
                true => text += &escape(character.encode_utf8(&mut [0; 4]).as_bytes()),
                false => text.push(character),
            }
        }
        text += &escape(chunk.invalid());
    }
    text
}

fn needs_escapes(bytes: &[u8], kept: &[char]) -> bool {
    !str::from_utf8(bytes).is_ok_and(|text| !text.char_indices().any(|(at, _)| is_hidden(text, at, kept)))
}

/// Returns whether a reader would miss the character at this place. A joiner is part of ordinary text beside a letter of a script
/// such as Persian or Hindi, and in emoji. Among ASCII it would only make two names look the same.
fn is_hidden(text: &str, at: usize, kept: &[char]) -> bool {
    let mut rest = text[at..].chars();
    match rest.next() {
        Some('\u{200c}' | '\u{200d}') => {
            let mut neighbours = text[..at].chars().next_back().into_iter().chain(rest.next());
            neighbours.all(|it| it.is_ascii() || is_invisible(it))
        }
        other => other.is_some_and(|it| is_invisible(it) && !kept.contains(&it)),
    }
}

/// Returns whether a character has no shape. Some of these turn the direction of the text that follows.
fn is_invisible(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}

fn escape(bytes: &[u8]) -> String {
    let quoted = syntax::arguments::quote(bytes);
    quoted[1..quoted.len() - 1].iter().copied().map(char::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_and_the_rest_is_escaped() {
        assert_eq!(printable("<b>\"größe\"</b> 鍵".as_bytes()), "<b>\"größe\"</b> 鍵");
        assert_eq!(printable(b"a\r\n\0\xff\\xff"), r"a\r\n\x00\xff\\xff");
        assert_eq!(printable("a\u{202e}b".as_bytes()), r"a\xe2\x80\xaeb");
        assert_eq!(printable(&[b'x'; 1000]), "x".repeat(LONGEST) + "…");
        assert_eq!(printable_message(format!("{}\n\u{9b}", printable(b"\x1b"))), r"\x1b\n\xc2\x9b");
    }

    #[test]
    fn joiners_stay_in_the_scripts_that_need_them() {
        for text in ["👩\u{200d}👧", "می\u{200c}خواهم", "PDF\u{200c}ها", "क्\u{200d}ष"] {
            assert_eq!(
                (printable(text.as_bytes()), printable_value(text.as_bytes())),
                (text.into(), (text.into(), false))
            );
        }
        assert_eq!(printable("a\u{200d}\u{200d}b".as_bytes()), r"a\xe2\x80\x8d\xe2\x80\x8db");
        assert_eq!(printable(format!("x{}", "é".repeat(200)).as_bytes()), format!("x{}…", "é".repeat(127)));
    }

    #[test]
    fn backslashes_of_values_and_arguments_are_not_doubled() {
        let json = r#"{"a":"\"b\"\n C:\\x64"}"#;
        assert_eq!(printable_value(json.as_bytes()), (json.into(), false));
        assert_eq!(printable_value(b"\"\\n\"\r\n\xff\\xff"), ("\"\\n\"\\x0d\n\\xff\\x5cxff".into(), true));
        assert_eq!([json.as_bytes(), b"\\\xff"].map(printable_argument), [json, r"\\\xff"]);
    }
}
