//! What may be shown of another server's answer to AUTH. A server or a proxy that does not know the command quotes the password.

/// Beginnings of errors that quote nothing.
const KNOWN: [&str; 9] = [
    "WRONGPASS invalid username-password pair or user is disabled.",
    "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
    "ERR Client sent AUTH, but no password is set",
    "ERR invalid password",
    "ERR unknown command",
    "ERR wrong number of arguments",
    "ERR max number of clients",
    "DENIED Redis is running in protected mode",
    "DENIED Running in protected mode",
];
/// Codes of errors.
const CODES: [&str; 7] = ["WRONGPASS", "NOAUTH", "NOPERM", "DENIED", "LOADING", "BUSY", "ERR"];

/// Returns the part of a refusal of AUTH that cannot be the password. The text may have its `-` in front.
pub fn refusal_of_login(text: &str) -> &str {
    let error = text.strip_prefix('-').unwrap_or(text);
    match KNOWN.iter().chain(&CODES).find(|known| error.starts_with(**known)) {
        Some(known) => &text[..text.len() - error.len() + known.len()],
        None => "a reply that is not shown, because it may quote the password",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_words_are_kept() {
        assert_eq!(refusal_of_login(KNOWN[0]), KNOWN[0]);
        assert_eq!(refusal_of_login("-ERR unknown command 'AUTH', with args: 'pw'"), "-ERR unknown command");
        assert_eq!(refusal_of_login("ERR hunter2 is wrong"), "ERR");
        assert!(!refusal_of_login("-HUNTER2 is wrong").contains("HUNTER"));
    }
}
