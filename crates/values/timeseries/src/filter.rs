//! Filters that choose series by their labels.
//!
//! ```text
//!     room=a     room=(a,b)     the label has this value, or one of these          room=      the series lacks the label
//!     room!=a    room!=(a,b)    it has another value, or the series lacks it       room!=     the series has the label
//! ```

use datatypes::extension::Label;

/// Up to so many names are looked for among labels without sorting these.
const FEW: usize = 16;

/// The labels of a series, in which names are looked up. Of labels with the same name, the first one counts.
pub struct ByName<'a, T> {
    labels: &'a [(T, T)],
    /// The labels in the order of their names, if many are looked up.
    sorted: Option<Vec<&'a (T, T)>>,
}

impl<'a, T: AsRef<[u8]>> ByName<'a, T> {
    /// Prepares the look-up of so many names.
    pub fn new(labels: &'a [(T, T)], names: usize) -> ByName<'a, T> {
        let mut sorted = (names.min(labels.len()) > FEW).then(|| Vec::from_iter(labels));
        sorted.iter_mut().for_each(|all| all.sort_by(|one, other| one.0.as_ref().cmp(other.0.as_ref())));
        ByName { labels, sorted }
    }

    /// Returns the value of a label.
    pub fn get(&self, name: &[u8]) -> Option<&'a [u8]> {
        let label = match &self.sorted {
            Some(sorted) => *sorted.get(sorted.partition_point(|label| label.0.as_ref() < name))?,
            None => self.labels.iter().find(|label| label.0.as_ref() == name)?,
        };
        (label.0.as_ref() == name).then(|| label.1.as_ref())
    }
}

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

    /// Returns whether the condition holds for a series whose label has this value.
    fn holds(&self, value: Option<&[u8]>) -> bool {
        let is_listed = match value {
            Some(value) => self.values.binary_search_by(|listed| listed[..].cmp(value)).is_ok(),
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
        let labels = ByName::new(labels, self.0.len());
        self.0.iter().all(|condition| condition.holds(labels.get(&condition.label)))
    }

    /// Returns the number of expressions.
    pub fn expressions(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_label_of_a_name_counts_among_few_and_among_many() {
        let labels = Vec::from_iter((0..100).rev().map(|at| ((at % 50).to_string(), at.to_string())));
        for labels in [1, 100].map(|names| ByName::new(&labels, names)) {
            assert_eq!([&b"7"[..], b"50", b"z"].map(|name| labels.get(name)), [Some(&b"57"[..]), None, None]);
        }
    }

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
