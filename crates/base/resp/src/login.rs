//! AUTH at another server, and what may be shown of the answer. A server or a proxy that does not know the command quotes the password.

use crate::write_command;
use std::fmt;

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

/// A password, and the name of its user unless that is `default`. `Debug` shows neither.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    user: Option<Vec<u8>>,
    password: Vec<u8>,
}

impl Login {
    /// Makes a login.
    pub fn new(user: Option<&[u8]>, password: &[u8]) -> Login {
        Login { user: user.map(Vec::from), password: password.to_vec() }
    }

    /// Appends the command AUTH.
    pub fn write(&self, into: &mut Vec<u8>) {
        match &self.user {
            Some(user) => write_command(into, [&b"AUTH"[..], user, &self.password]),
            None => write_command(into, [&b"AUTH"[..], &self.password]),
        }
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Login")
    }
}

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
    fn a_login_is_sent_and_not_shown() {
        let (login, mut bytes) = (Login::new(Some(b"me"), b"pw"), Vec::new());
        login.write(&mut bytes);
        assert_eq!(bytes, b"*3\r\n$4\r\nAUTH\r\n$2\r\nme\r\n$2\r\npw\r\n");
        assert_eq!(format!("{login:?}"), "Login");
    }

    #[test]
    fn only_known_words_are_kept() {
        assert_eq!(refusal_of_login(KNOWN[0]), KNOWN[0]);
        assert_eq!(refusal_of_login("-ERR unknown command 'AUTH', with args: 'pw'"), "-ERR unknown command");
        assert_eq!(refusal_of_login("ERR hunter2 is wrong"), "ERR");
        assert!(!refusal_of_login("-HUNTER2 is wrong").contains("HUNTER"));
    }
}
