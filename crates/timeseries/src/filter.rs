//! Filters that choose series by their labels.
//!
//! ```text
//!     room=a     room=(a,b)     the label has this value, or one of these          room=      the series lacks the label
//!     room!=a    room!=(a,b)    it has another value, or the series lacks it       room!=     the series has the label
//! ```

use datatypes::extension::Label;

/// Why expressions are no filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadFilter {
    /// An expression has no label, no `=`, or a list without an end.
    Syntax,
    /// No expression demands a value.
    NoValue,
}

#[derive(Clone, Debug)]
struct Condition {
    label: Vec<u8>,
    /// Sorted. Without any, the condition is about a missing label.
    values: Vec<Vec<u8>>,
    is_negated: bool,
}

/// Conditions that all have to hold. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Filter(Vec<Condition>);

fn unquoted(text: &[u8]) -> Vec<u8> {
    match text {
        [b'"', inner @ .., b'"'] | [b'\'', inner @ .., b'\''] => inner.to_vec(),
        _ => text.to_vec(),
    }
}

impl Condition {
    fn parse(expression: &[u8]) -> Option<Condition> {
        let (label, value) = expression.split_at(expression.iter().position(|&byte| byte == b'=')?);
        let (label, is_negated) = label.strip_suffix(b"!").map_or((label, false), |label| (label, true));
        let mut values = match &unquoted(&value[1..])[..] {
            [] => Vec::new(),
            [b'(', list @ .., b')'] => list.split(|&byte| byte == b',').map(unquoted).collect(),
            [b'(', ..] => return None,
            value => vec![value.to_vec()],
        };
        values.sort_unstable();
        values.dedup();
        (!label.is_empty()).then(|| Condition { label: label.to_vec(), values, is_negated })
    }

    fn holds(&self, labels: &[Label]) -> bool {
        let is_listed = match labels.iter().find(|(name, _)| **name == *self.label) {
            Some((_, value)) => self.values.binary_search_by(|listed| listed[..].cmp(value)).is_ok(),
            None => self.values.is_empty(),
        };
        is_listed != self.is_negated
    }
}

impl Filter {
    /// Reads the expressions of a filter.
    pub fn parse<'a>(expressions: impl Iterator<Item = &'a [u8]>) -> Result<Filter, BadFilter> {
        let filter =
            Filter(expressions.map(Condition::parse).collect::<Option<_>>().ok_or(BadFilter::Syntax)?);
        let demands_value = filter.demands().next().is_some();
        demands_value.then_some(filter).ok_or(BadFilter::NoValue)
    }

    /// Returns labels that each chosen series has, each with the values of which it has one.
    pub fn demands(&self) -> impl Iterator<Item = (&[u8], &[Vec<u8>])> {
        let demanding = self.0.iter().filter(|it| !it.is_negated && !it.values.is_empty());
        demanding.map(|condition| (&condition.label[..], &condition.values[..]))
    }

    /// Returns whether a series with these labels is chosen.
    pub fn matches(&self, labels: &[Label]) -> bool {
        self.0.iter().all(|condition| condition.holds(labels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_chooses_what_it_says() {
        let labels: Vec<Label> = [("room", "a"), ("note", "x y=z")]
            .map(|(name, value)| (name.as_bytes().into(), value.as_bytes().into()))
            .into();
        let parse = |expression: &str| Filter::parse([&b"room=a"[..], expression.as_bytes()].into_iter());
        for expression in
            ["room=(b,a)", "room!=b", "room!=(b,c)", "room!=", "floor=", "floor!=1", "note=\"x y=z\""]
        {
            assert!(parse(expression).is_ok_and(|filter| filter.matches(&labels)), "{expression}");
        }
        for expression in ["room=(b,c)", "room!=a", "room!=(b,a)", "room=", "floor!=", "floor=1", "room=()"] {
            assert!(parse(expression).is_ok_and(|filter| !filter.matches(&labels)), "{expression}");
        }
        for expression in ["room", "=a", "!=a", "room=(a"] {
            assert_eq!(parse(expression).err(), Some(BadFilter::Syntax), "{expression}");
        }
        assert_eq!(Filter::parse([&b"room!=a"[..], b"floor="].into_iter()).err(), Some(BadFilter::NoValue));
    }
}
