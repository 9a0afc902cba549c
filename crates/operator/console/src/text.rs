//! Makes values, and the names of keys and clients, which may be any bytes, fit to be read.

/// The most bytes of a text that are shown.
const LONGEST: usize = 256;

/// Returns bytes as one line of text. Bytes that are no UTF-8, invisible characters and backslashes get the escapes of
/// redis-cli. A long text is cut.
pub fn printable(bytes: &[u8]) -> String {
    let mut text = escaped(&bytes[..bytes.len().min(LONGEST)], &[]);
    if bytes.len() > LONGEST {
        text.push('…');
    }
    text
}

/// Does the same as [`printable`] for a value, which keeps its lines and tabs, and is not cut.
pub fn printable_lines(bytes: &[u8]) -> String {
    escaped(bytes, &['\n', '\t'])
}

/// Does the same as [`printable`] for a message, which is not cut. Its backslashes stay, because it may have printable names.
pub fn printable_message(message: impl std::fmt::Display) -> String {
    escaped(message.to_string().as_bytes(), &['\\'])
}

fn escaped(bytes: &[u8], kept: &[char]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match (character == '\\' || is_invisible(character)) && !kept.contains(&character) {
                true => escape(character.encode_utf8(&mut [0; 4]).as_bytes(), &mut text),
                false => text.push(character),
            }
        }
        escape(chunk.invalid(), &mut text);
    }
    text
}

/// Returns whether a character has no shape. Some of these turn the direction of the text that follows.
fn is_invisible(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}

fn escape(bytes: &[u8], text: &mut String) {
    let quoted = syntax::arguments::quote(bytes);
    text.extend(quoted[1..quoted.len() - 1].iter().copied().map(char::from));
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
}
