//! Decides whether two replies count as equal.
//!
//! Replies have to be equal byte for byte, unless a part of them cannot be equal: a time, an id, or an order that comes
//! from a hash table. Then a case names a mask, which ignores exactly that part.

use crate::reply::{Value, quoted};

/// How a subject's reply is compared with the reference's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mask {
    /// All bytes are equal.
    Exact,
    /// The type of the reply (the first byte) is the same. Errors have to be equal byte for byte.
    Type,
    /// The types are the same at every depth, and so are the lengths of arrays.
    Shape,
    /// The two integers, or those of two arrays, differ by no more than this. Negative ones are equal.
    Near(i64),
    /// The replies are equal except for the times of stream consumers and pending entries, which are near each other.
    Times,
    /// Arrays, sets and maps have the same elements in any order.
    Unordered,
    /// The subject's reply contains this text, and the reference's reply has the same type.
    Has(String),
    /// A named difference between Redis versions. If both servers answer as the same version, all bytes are equal.
    /// Otherwise the subject's reply is exactly `expected`.
    Version {
        /// The name of the difference.
        name: String,
        /// The subject's reply.
        expected: Vec<u8>,
    },
}

/// The error for two replies that should be equal, with a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unequal(pub String);

/// Compares two replies, and fails if they differ. `same_version` tells whether both servers answer as the same version
/// of Redis.
pub fn compare(mask: &Mask, same_version: bool, subject: &[u8], reference: &[u8]) -> Result<(), Unequal> {
    let unequal = |what: &str| {
        Err(Unequal(format!(
            "{what}\n     subject {}\n   reference {}",
            quoted(subject, 300),
            quoted(reference, 300)
        )))
    };
    if let Mask::Version { name, expected } = mask {
        if same_version {
            return if subject == reference { Ok(()) } else { unequal("bytes differ") };
        }
        if subject != expected.as_slice() {
            return unequal(&format!("difference {name}: expected {}", quoted(expected, 300)));
        }
        // If the replies do not differ, the case file must not name a difference.
        return if subject == reference {
            unequal(&format!("difference {name}: there is none"))
        } else {
            Ok(())
        };
    }
    if subject == reference {
        return match mask {
            Mask::Has(text) => {
                holds(subject, text).then_some(()).ok_or(()).or_else(|()| unequal(&format!("no {text:?}")))
            }
            _ => Ok(()),
        };
    }
    let same_type = subject.first() == reference.first() && subject.first() != Some(&b'-');
    match mask {
        Mask::Exact | Mask::Version { .. } => unequal("bytes differ"),
        Mask::Type if same_type => Ok(()),
        Mask::Type => unequal("types differ"),
        Mask::Has(text) if !holds(subject, text) => unequal(&format!("no {text:?}")),
        Mask::Has(_) if same_type => Ok(()),
        Mask::Has(_) => unequal("types differ"),
        Mask::Shape | Mask::Near(_) | Mask::Times | Mask::Unordered => {
            match (Value::parse(subject), Value::parse(reference)) {
                (Ok(a), Ok(b)) if subject.first() == reference.first() && same_value(mask, &a, &b) => Ok(()),
                _ => unequal(match mask {
                    Mask::Shape => "shapes differ",
                    Mask::Unordered => "elements differ",
                    Mask::Times => "more than times differs",
                    _ => "not near each other",
                }),
            }
        }
    }
}

/// Returns whether two replies are equal under a mask.
pub fn same_value(mask: &Mask, subject: &Value, reference: &Value) -> bool {
    match (mask, subject, reference) {
        _ if subject == reference => true,
        (_, Value::Error(_), _) | (_, _, Value::Error(_)) => false,
        (Mask::Type, a, b) => std::mem::discriminant(a) == std::mem::discriminant(b),
        (Mask::Shape, a, b) => same_shape(a, b),
        (Mask::Near(tolerance), Value::Integer(a), Value::Integer(b)) => near(*a, *b, *tolerance),
        (Mask::Near(_), Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_value(mask, a, b))
        }
        (Mask::Times, a, b) => same_but_times(a, b),
        (Mask::Unordered, a, b) => elements(a).is_some_and(|a| Some(a) == elements(b)),
        _ => false,
    }
}

fn near(a: i64, b: i64, tolerance: i64) -> bool {
    a >= 0 && b >= 0 && a.abs_diff(b) <= tolerance.unsigned_abs()
}

/// The names of a consumer's times in XINFO.
const TIMES: &[&str] = &["idle", "inactive", "seen-time", "active-time"];
/// How many milliseconds these times may differ. The clocks of both servers begin at other moments of a sequence.
const TIME_TOLERANCE: i64 = 60_000;

/// Compares two replies in which times may differ. A time follows its field name, or is the last but one element of a
/// pending entry: an id, perhaps a consumer, a time, a count.
fn same_but_times(a: &Value, b: &Value) -> bool {
    let near = |a: &Value, b: &Value| match (a, b) {
        (Value::Integer(a), Value::Integer(b)) => a == b || near(*a, *b, TIME_TOLERANCE),
        _ => false,
    };
    match (a, b) {
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => {
            let pending = matches!(&a[..], [id, .., Value::Integer(_), Value::Integer(_)]
                if a.len() <= 4 && id.text().split('-').all(|part| part.parse::<u64>().is_ok()));
            (0..a.len()).all(|i| {
                let named =
                    i > 0 && matches!(a[i - 1], Value::Bulk(_)) && TIMES.contains(&a[i - 1].text().as_str());
                let time = named || pending && i == a.len() - 2;
                time && near(&a[i], &b[i]) || same_but_times(&a[i], &b[i])
            })
        }
        (Value::Map(a), Value::Map(b)) if a.len() == b.len() => {
            a.iter().zip(b).all(|((name, a), (other, b))| {
                name == other && (TIMES.contains(&name.text().as_str()) && near(a, b) || same_but_times(a, b))
            })
        }
        _ => a == b,
    }
}

fn holds(reply: &[u8], text: &str) -> bool {
    reply.windows(text.len().max(1)).any(|w| w == text.as_bytes())
}

/// Returns the elements of an array, set or map as sorted texts.
fn elements(reply: &Value) -> Option<Vec<String>> {
    let mut shown: Vec<String> = match reply {
        Value::Array(items) | Value::Set(items) => items.iter().map(|item| format!("{item:?}")).collect(),
        Value::Map(pairs) => pairs.iter().map(|pair| format!("{pair:?}")).collect(),
        _ => return None,
    };
    shown.sort();
    Some(shown)
}

fn same_shape(a: &Value, b: &Value) -> bool {
    let all = |a: &[Value], b: &[Value]| a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_shape(a, b));
    match (a, b) {
        (Value::Array(a), Value::Array(b)) | (Value::Set(a), Value::Set(b)) => all(a, b),
        (Value::Map(a), Value::Map(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.0 == b.0 && same_shape(&a.1, &b.1))
        }
        (Value::Error(a), Value::Error(b)) => a == b,
        _ => std::mem::discriminant(a) == std::mem::discriminant(b),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn equal(mask: &Mask, a: &str, b: &str) -> bool {
        compare(mask, false, a.as_bytes(), b.as_bytes()).is_ok()
    }

    #[test]
    fn a_mask_loosens_what_it_names_and_nothing_else() {
        assert!(equal(&Mask::Exact, "+OK\r\n", "+OK\r\n"));
        assert!(!equal(&Mask::Exact, "+OK\r\n", "+ok\r\n"));
        assert!(equal(&Mask::Type, ":1\r\n", ":2\r\n"));
        assert!(!equal(&Mask::Type, ":1\r\n", "+2\r\n"));
        assert!(!equal(&Mask::Type, "-ERR a\r\n", "-ERR b\r\n"));
        assert!(equal(&Mask::Near(2), ":10\r\n", ":12\r\n"));
        assert!(!equal(&Mask::Near(2), ":10\r\n", ":13\r\n"));
        assert!(!equal(&Mask::Near(2), ":-1\r\n", ":-2\r\n"));
        assert!(equal(&Mask::Unordered, "*2\r\n+a\r\n+b\r\n", "*2\r\n+b\r\n+a\r\n"));
        assert!(!equal(&Mask::Unordered, "*2\r\n+a\r\n+a\r\n", "*2\r\n+b\r\n+a\r\n"));
        assert!(equal(&Mask::Shape, "*2\r\n:1\r\n+b\r\n", "*2\r\n:7\r\n+c\r\n"));
        assert!(!equal(&Mask::Shape, "*2\r\n:1\r\n+b\r\n", "*2\r\n:7\r\n:1\r\n"));
        let pending = |time, count| format!("*1\r\n*4\r\n$3\r\n1-0\r\n$1\r\nc\r\n:{time}\r\n:{count}\r\n");
        assert!(equal(&Mask::Times, &pending(7, 1), &pending(9, 1)));
        assert!(!equal(&Mask::Times, &pending(7, 1), &pending(7, 2)));
        assert!(equal(&Mask::Times, "*2\r\n$4\r\nidle\r\n:5\r\n", "*2\r\n$4\r\nidle\r\n:1\r\n"));
        assert!(!equal(&Mask::Times, "*2\r\n$4\r\nidlz\r\n:5\r\n", "*2\r\n$4\r\nidlz\r\n:1\r\n"));
        assert!(equal(&Mask::Has("x=1".into()), "+a x=1\r\n", "+a x=2\r\n"));
        assert!(!equal(&Mask::Has("x=1".into()), "+a x=2\r\n", "+a x=2\r\n"));
    }

    #[test]
    fn a_named_difference_is_exact_on_both_sides() {
        let mask = Mask::Version { name: "new".into(), expected: b"+OK\r\n".to_vec() };
        assert!(equal(&mask, "+OK\r\n", "-ERR\r\n"));
        assert!(!equal(&mask, "+KO\r\n", "-ERR\r\n"));
        assert!(!equal(&mask, "+OK\r\n", "+OK\r\n"), "a difference that is gone is told");
        assert!(compare(&mask, true, b"-ERR\r\n", b"-ERR\r\n").is_ok());
    }
}
