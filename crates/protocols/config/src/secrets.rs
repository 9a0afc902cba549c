//! Finds what may be a secret in a line or on the command line, also if it is mistyped.

use crate::load::nearest;
use crate::{Id, TABLE};

/// Returns a line as an error may show it. What follows a name that is unknown may be the value of a mistyped `requirepass`.
pub(crate) fn without_secrets(line: &[u8]) -> String {
    let is_of_name = |byte: &&u8| byte.is_ascii_alphabetic() || b"-_".contains(byte);
    let name = line[..line.iter().take_while(is_of_name).count()].to_ascii_lowercase();
    let meant = Id::find(&name).or_else(|| Id::find(nearest(&name)?.as_bytes()));
    let mut words = words(line);
    let kept = match name.as_slice() {
        b"user" | b"rename-command" => match words.nth(1) {
            Some((at, word)) if !word.contains(&b'>') => at + word.len(),
            _ => name.len(),
        },
        // Lines may have been joined, or an option may lack a dash.
        _ if name == b"include" || meant.is_some_and(|id| !id.directive().sensitive) => {
            words.skip(1).find_map(|(at, word)| Some(at + secret_name_in(word)?)).unwrap_or(line.len())
        }
        // A word that stands alone may be the value of the line before.
        _ if meant.is_none() && !line.iter().any(u8::is_ascii_whitespace) => {
            secret_name_in(&name).unwrap_or(0)
        }
        _ => secret_name_in(&name).unwrap_or(name.len()),
    };
    let kept = if line[kept..] == *b"\"" { line.len() } else { kept };
    let rest = if kept < line.len() { " (redacted)" } else { "" };
    format!("{}{rest}", String::from_utf8_lossy(&line[..kept]))
}

/// Returns each word with the index of its first byte.
fn words(line: &[u8]) -> impl Iterator<Item = (usize, &[u8])> {
    let mut next = 0;
    let pieces = line.split(u8::is_ascii_whitespace).map(move |word| {
        next += word.len() + 1;
        (next - word.len() - 1, word)
    });
    pieces.filter(|(_, word)| !word.is_empty())
}

/// If a word begins with the name of a directive that has secrets, returns where the name ends. Dashes and quotes may come first.
fn secret_name_in(word: &[u8]) -> Option<usize> {
    let start = word.iter().take_while(|byte| !byte.is_ascii_alphanumeric()).count();
    let sensitive = TABLE.iter().filter(|directive| directive.sensitive);
    let names = sensitive.flat_map(|directive| [Some(directive.name), directive.alias]).flatten();
    let begins = |name: &&str| {
        word[start..].get(..name.len()).is_some_and(|first| first.eq_ignore_ascii_case(name.as_bytes()))
    };
    names.chain(["user", "rename-command"]).filter(begins).map(|name| start + name.len()).max()
}

/// Returns the indexes of the arguments of a command line that may have secrets in them.
pub fn secret_arguments<A: AsRef<[u8]>>(args: &[A]) -> Vec<usize> {
    let (mut secrets, mut is_secret, mut has_value) = (Vec::new(), false, true);
    for (at, arg) in args.iter().map(AsRef::as_ref).enumerate() {
        match arg.strip_prefix(b"--").filter(|_| has_value || !is_secret) {
            Some(option) => {
                let name = option.split(|byte| byte.is_ascii_whitespace() || *byte == b'=').next();
                let name = name.unwrap_or_default();
                (is_secret, has_value) = (secret_name_in(name) == Some(name.len()), name != option);
            }
            None => has_value = true,
        }
        secrets.extend((is_secret && has_value).then_some(at));
    }
    secrets
}
