//! The arguments that the command logs and MONITOR must not show.

use resp::Args;

/// Whether an argument is a password, or may be one.
pub fn is_secret(args: Args<'_>, at: usize) -> bool {
    let is =
        |at: usize, word: &str| args.try_get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()));
    let behind = |word: &str, most: usize| (1..=most).any(|back| at > back && is(at - back, word));
    match () {
        () if is(0, "auth") => at > 0,
        () if is(0, "acl") => {
            at > 1 && ["setuser", "getuser", "deluser", "dryrun"].iter().any(|sub| is(1, sub))
        }
        () if is(0, "config") => at > 2 && at % 2 == 1 && is_sensitive(args.get(at - 1)),
        () if is(0, "hello") => at > 2 && behind("auth", 2),
        () if is(0, "migrate") => at > 5 && (behind("auth", 1) || behind("auth2", 2)),
        () => false,
    }
}

/// Whether the value of a directive is a secret.
fn is_sensitive(directive: &[u8]) -> bool {
    config::Id::find(directive).is_some_and(|id| id.directive().sensitive)
}
