//! Glob patterns, exactly as Redis matches them in KEYS, SCAN, CONFIG GET and PSUBSCRIBE.
//!
//! ```text
//! *        any bytes, also none          [abc] [a-z]   one byte of a set
//! ?        any one byte                  [^abc]        one byte not of a set
//! \x       the byte x itself             \ at the end  a backslash
//! ```
//!
//! 1. The time is at most proportional to pattern length times text length, and there is no recursion. When the part
//!    after a `*` has been found, an earlier `*` need not be tried again: the later `*` can match everything that the
//!    earlier one could. So it is enough to remember one place to go back to.
//! 2. Special cases are as in Redis. An empty text matches only the empty pattern, and not `*`. A set without its `]`
//!    ends with the pattern, and `[]` matches nothing. A range may be given backwards, and bytes are compared as signed
//!    numbers. An escaped letter in a set must have the right case even where case is ignored. A part after more than
//!    [`STARS`] runs of `*` never matches, as since Redis 7.2.6.

/// How many runs of `*` a pattern may have before another part.
const STARS: usize = 1000;

/// Returns whether the pattern matches the whole text.
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    matches_with(pattern, text, false)
}

/// Returns whether the pattern matches the whole text. ASCII letters match in either case.
pub fn matches_ignoring_case(pattern: &[u8], text: &[u8]) -> bool {
    matches_with(pattern, text, true)
}

fn matches_with(pattern: &[u8], text: &[u8], ignore_case: bool) -> bool {
    if text.is_empty() {
        return pattern.is_empty();
    }
    let (mut p, mut t) = (0, 0);
    // Where to continue when the part after the last `*` does not match: the start of that part, and where in the text
    // it was tried.
    let mut last_star: Option<(usize, usize)> = None;
    let mut stars = 0;
    while t < text.len() {
        if pattern.get(p) == Some(&b'*') {
            p += pattern[p..].iter().take_while(|&&byte| byte == b'*').count();
            if p == pattern.len() {
                return true;
            }
            stars += 1;
            if stars > STARS {
                return false;
            }
            last_star = Some((p, t));
            continue;
        }
        match step(&pattern[p..], text[t], ignore_case) {
            Some(used) => {
                p += used;
                t += 1;
            }
            None => match &mut last_star {
                Some((after, tried)) => {
                    *tried += 1;
                    p = *after;
                    t = *tried;
                }
                None => return false,
            },
        }
    }
    pattern[p..].iter().all(|&byte| byte == b'*')
}

/// Matches one byte against the start of a pattern that does not begin with `*`. Returns how many bytes of the pattern
/// this used, or `None` if it does not match.
fn step(pattern: &[u8], byte: u8, ignore_case: bool) -> Option<usize> {
    match pattern {
        [] => None,
        [b'?', ..] => Some(1),
        [b'[', set @ ..] => in_set(set, byte, ignore_case).map(|used| used + 1),
        [b'\\', literal, ..] => same(*literal, byte, ignore_case).then_some(2),
        [literal, ..] => same(*literal, byte, ignore_case).then_some(1),
    }
}

/// Matches one byte against a set whose `[` has been read. Returns the length of the set with its `]`, or `None` if the
/// byte does not match.
fn in_set(set: &[u8], byte: u8, ignore_case: bool) -> Option<usize> {
    let negated = set.first() == Some(&b'^');
    let mut i = usize::from(negated);
    let mut found = false;
    loop {
        match set[i..] {
            [] => break,
            [b'\\', literal, ..] => {
                found |= literal == byte;
                i += 2;
            }
            [b']', ..] => {
                i += 1;
                break;
            }
            [low, b'-', high, ..] => {
                found |= in_range(low, high, byte, ignore_case);
                i += 3;
            }
            [literal, ..] => {
                found |= same(literal, byte, ignore_case);
                i += 1;
            }
        }
    }
    (found != negated).then_some(i)
}

fn in_range(low: u8, high: u8, byte: u8, ignore_case: bool) -> bool {
    let (low, high) = if low as i8 > high as i8 { (high, low) } else { (low, high) };
    let fold = |byte: u8| if ignore_case { byte.to_ascii_lowercase() } else { byte } as i8;
    (fold(low)..=fold(high)).contains(&fold(byte))
}

fn same(a: u8, b: u8, ignore_case: bool) -> bool {
    a == b || (ignore_case && a.eq_ignore_ascii_case(&b))
}
