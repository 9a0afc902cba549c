//! Keeps the meaning of an index for a node that announces Valkey. There FT.CREATE splits the tags of JSON at commas by default.

/// Returns an FT.CREATE that says so where tags of JSON are not split. Every field of the command has to have `AS`.
pub fn with_explicit_separators<'a>(command: &[&'a [u8]]) -> Vec<&'a [u8]> {
    let mut explicit = Vec::new();
    for (at, word) in command.iter().enumerate() {
        explicit.push(*word);
        let is_tag = matches!(command[..=at], [b"FT.CREATE", _, b"ON", b"JSON", .., b"AS", _, b"TAG"]);
        if is_tag && command.get(at + 1).is_none_or(|next| *next != b"SEPARATOR") {
            explicit.extend([&b"SEPARATOR"[..], b""]);
        }
    }
    explicit
}
