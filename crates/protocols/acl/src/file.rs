//! ACL files: a line for each user, as ACL LIST shows it.
//!
//! Single spaces separate the rules, and nothing is quoted. Lines that begin with `#` are comments.

use crate::{BadRule, Context, DEFAULT, Filed, User, Users};
use syntax::lines;

/// Errors of one file that are told. A file of another kind has one in each line.
const MOST_ERRORS: usize = 20;

/// What is wrong in a file. No text has a password in it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}WARNING: ACL errors detected, no change to the previously active ACL rules was performed")]
pub struct FileErrors(String);

/// Reads the users of a file with this name.
pub fn read_file(name: &str, text: &[u8], context: Context<'_>) -> Result<Filed, FileErrors> {
    lines::check(text).map_err(|why| FileErrors(format!("{name}: {why}. ")))?;
    let (mut users, mut errors, mut has_default) = (Users::default(), Vec::new(), false);
    let mut is_default_unmarked = false;
    for (number, line) in (1..).zip(lines::split(text).map(<[u8]>::trim_ascii)) {
        let words: Vec<&[u8]> = line.split(|&byte| byte == b' ').collect();
        match words[..] {
            _ if errors.len() == MOST_ERRORS => break,
            [b"" | [b'#', ..], ..] => {}
            [b"user", user, ..] if users.find(user).is_some() && (user != DEFAULT || has_default) => {
                errors.push(format!(
                    "WARNING: Duplicate user '{}' found on line {number}. ",
                    user.escape_ascii()
                ));
            }
            [b"user", user, ref rules @ ..] => {
                has_default |= user == DEFAULT;
                is_default_unmarked |= user == DEFAULT && is_unmarked(rules);
                if let Err(bad) = add(&mut users, user, rules, context) {
                    errors.push(format!("{name}:{number}: {}. ", bad.without_secrets()));
                }
            }
            _ => errors
                .push(format!("{name}:{number} should start with user keyword followed by the username. ")),
        }
    }
    match errors.is_empty() {
        true => Ok(Filed { users, has_default, is_default_unmarked }),
        false => Err(FileErrors(errors.concat())),
    }
}

fn add(users: &mut Users, name: &[u8], rules: &[&[u8]], context: Context<'_>) -> Result<(), BadRule> {
    let rules: Vec<&[u8]> = rules.iter().map(|rule| rule.trim_ascii()).collect();
    Ok(users.put(User::new(name, context)?.with_rules(&rules, context)?)?)
}

/// Returns the text of a file with these users.
pub fn write_file(users: &Users) -> Vec<u8> {
    users.iter().flat_map(line_of).collect()
}

/// Returns the line of a user, with its end.
fn line_of(user: &User) -> Vec<u8> {
    [&b"user "[..], &user.name()[..], &b" "[..], &user.stored_rules().join(&b' ')[..], &b"\n"[..]].concat()
}

/// Whether these rules of `default` begin as version 0.6.0 stores them. That version keeps a `requirepass` that ACL SETUSER has
/// replaced, so such a line holds against it: the node has to start with the password that it had.
pub fn is_unmarked<R: AsRef<[u8]>>(rules: &[R]) -> bool {
    let first: Vec<&[u8]> = rules.iter().take(3).map(|rule| rule.as_ref()).collect();
    matches!(first[..], [b"on", b"sanitize-payload" | b"skip-sanitize-payload", [b'#', ..]])
}
