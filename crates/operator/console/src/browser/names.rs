//! Carries names and patterns, which may be any bytes, through the text of a URL.

use crate::text::{escaped, shown_part};

/// The most bytes of a name that has an id. A request has room for twice as many digits.
const LONGEST: usize = 4096;

/// Returns the id of a name: its bytes in hexadecimal digits.
pub fn id(name: &[u8]) -> Option<String> {
    (name.len() <= LONGEST).then(|| name.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Returns the name that has this id.
pub fn of_id(id: &str) -> Option<Vec<u8>> {
    (id.len() <= 2 * LONGEST).then(|| id.as_bytes().chunks(2).map(byte_of).collect())?
}

fn byte_of(digits: &[u8]) -> Option<u8> {
    let [high, low] = digits else { return None };
    let digit = |digit: &u8| char::from(*digit).to_digit(16);
    u8::try_from(digit(high)? * 16 + digit(low)?).ok()
}

/// Returns what to type to find a name. Of a long name, it has the beginning.
pub fn typed(name: &[u8]) -> String {
    let shown = shown_part(name);
    let literal =
        ["*", "?", "["].iter().fold(escaped(shown, &[]), |text, it| text.replace(it, &format!("\\{it}")));
    literal + if shown.len() < name.len() { "*" } else { "" }
}

/// Returns the glob pattern for one that was typed. That may have the escapes with which the console shows names.
pub fn pattern(typed: &str) -> Vec<u8> {
    let (mut pattern, mut rest) = (Vec::new(), typed.as_bytes());
    while let [first, more @ ..] = rest {
        pattern.push(*first);
        rest = more;
        if let (b'\\', [escaped, more @ ..]) = (first, rest) {
            // The backslash stays, so that the byte has no special meaning.
            let (byte, digits) = match (escaped, more.get(..2).and_then(byte_of)) {
                (b'x', Some(byte)) => (byte, 2),
                (b'n', _) => (b'\n', 0),
                (b'r', _) => (b'\r', 0),
                (b't', _) => (b'\t', 0),
                (b'a', _) => (0x07, 0),
                (b'b', _) => (0x08, 0),
                _ => (*escaped, 0),
            };
            pattern.push(byte);
            rest = &more[digits..];
        }
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::printable;

    #[test]
    fn any_name_comes_back_from_its_id_and_is_found_by_its_text() {
        let name: Vec<u8> = (0..=255).filter(|byte| !b"*?[".contains(byte)).collect();
        assert_eq!(id(&name).and_then(|id| of_id(&id)).as_ref(), Some(&name));
        assert!(syntax::glob::matches(&pattern(&printable(&name)), &name));
        assert!(!syntax::glob::matches(&pattern(r"\x2a"), b"other"));
        for name in [&br"a*[b]?\"[..], &[b'*'; 2000]] {
            let finds = |other: &[u8]| syntax::glob::matches(&pattern(&typed(name)), other);
            assert!(finds(name) && !finds(br"axb?\"));
        }
        assert_eq!(pattern(r"a*\x\"), br"a*\x\");
        assert_eq!(["", "6", "+6", "zz", "é"].map(of_id), [Some(Vec::new()), None, None, None, None]);
    }
}
