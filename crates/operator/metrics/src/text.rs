//! Prometheus's text format, version 0.0.4.
//!
//! Clients choose some values of labels, such as the first word of a script's error, or the address that a replica announces. So:
//!
//! 1. A value is escaped, and cut at [`LONGEST_LABEL`].
//! 2. A family has no series twice, which would spoil a scrape, and at most [`MOST_SERIES`].

use std::collections::HashSet;
use std::fmt::{Display, Write};

/// The most bytes of a label's value.
const LONGEST_LABEL: usize = 256;
/// The most sets of labels in one family. The table of commands has fewer rows.
const MOST_SERIES: usize = 1024;

/// The type of a family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Counter,
    Gauge,
    Summary,
    Histogram,
}

/// Names of labels with their values.
pub type Labels<'a> = [(&'a str, &'a dyn Display)];

/// The text that is being written.
#[derive(Default)]
pub struct Text(pub String);

/// The series with one name. A family without a series is not written.
pub struct Family<'a> {
    text: &'a mut String,
    name: &'a str,
    kind: Kind,
    help: &'a str,
    written: HashSet<String>,
}

impl Text {
    /// Begins a family.
    pub fn family<'a>(&'a mut self, name: &'a str, kind: Kind, help: &'a str) -> Family<'a> {
        Family { text: &mut self.0, name, kind, help, written: HashSet::new() }
    }
}

impl Family<'_> {
    /// Adds a series of a counter or a gauge, if it has a value.
    pub fn add(&mut self, labels: &Labels<'_>, value: impl Into<Option<f64>>) {
        let Some(value) = value.into() else { return };
        if let Some(labels) = self.admit(labels) {
            self.line("", &labels, value);
        }
    }

    /// Adds a series of a summary or a histogram. `points` are its quantiles with their values, or the limits of its buckets with
    /// how many observations are within them.
    pub fn add_distribution<P: Display>(
        &mut self,
        labels: &Labels<'_>,
        points: impl IntoIterator<Item = (P, f64)>,
        sum: f64,
        count: f64,
    ) {
        let Some(labels) = self.admit(labels) else { return };
        let (suffix, label) = if self.kind == Kind::Histogram { ("_bucket", "le") } else { ("", "quantile") };
        for (point, value) in points {
            self.line(suffix, &format!("{labels},{label}=\"{point}\""), value);
        }
        if self.kind == Kind::Histogram {
            self.line(suffix, &format!("{labels},le=\"+Inf\""), count);
        }
        self.line("_sum", &labels, sum);
        self.line("_count", &labels, count);
    }

    /// Returns the text of the labels, unless their series has to be left out. Writes the head of the family before the first.
    fn admit(&mut self, labels: &Labels<'_>) -> Option<String> {
        let pairs: Vec<String> =
            labels.iter().map(|(name, value)| format!("{name}=\"{}\"", escape(&value.to_string()))).collect();
        let labels = pairs.join(",");
        if self.written.is_empty() {
            let Family { name, help, .. } = *self;
            let kind = ["counter", "gauge", "summary", "histogram"][self.kind as usize];
            self.text.extend(["# HELP ", name, " ", help, "\n# TYPE ", name, " ", kind, "\n"]);
        }
        (self.written.len() < MOST_SERIES && self.written.insert(labels.clone())).then_some(labels)
    }

    fn line(&mut self, suffix: &str, labels: &str, value: f64) {
        let (open, close) = if labels.is_empty() { ("", "") } else { ("{", "}") };
        writeln!(self.text, "{}{suffix}{open}{labels}{close} {value}", self.name)
            .expect("a string takes all");
    }
}

/// Returns a value as it stands between quotes. The format has no escape for other control characters than the line feed.
fn escape(value: &str) -> String {
    let mut escaped = String::new();
    for character in value[..value.floor_char_boundary(LONGEST_LABEL)].chars() {
        match character {
            '\\' | '"' => escaped.extend(['\\', character]),
            '\n' => escaped.push_str("\\n"),
            _ if character.is_control() => escaped.push(char::REPLACEMENT_CHARACTER),
            _ => escaped.push(character),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(values: impl IntoIterator<Item = String>) -> Vec<String> {
        let mut text = Text::default();
        let mut family = text.family("m", Kind::Gauge, "Help.");
        values.into_iter().for_each(|value| family.add(&[("l", &value)], 1.0));
        text.0.lines().skip(2).map(String::from).collect()
    }

    #[test]
    fn a_value_cannot_leave_its_quotes() {
        assert_eq!(series(["\"} 1\nup 0\r\\".into()]), ["m{l=\"\\\"} 1\\nup 0\u{fffd}\\\\\"} 1"]);
    }

    #[test]
    fn values_that_are_equal_when_cut_give_one_series() {
        let long = format!("a{}", "é".repeat(LONGEST_LABEL));
        let cut = format!("m{{l=\"a{}\"}} 1", "é".repeat(LONGEST_LABEL / 2 - 1));
        assert_eq!(series([format!("{long}1"), format!("{long}2")]), [cut]);
    }

    #[test]
    fn a_family_has_a_bound_that_all_commands_fit_into() {
        assert_eq!(series((0..2 * MOST_SERIES).map(|number| number.to_string())).len(), MOST_SERIES);
        assert!(commands::Table::standard().len() <= MOST_SERIES);
    }

    #[test]
    fn a_histogram_ends_with_all_observations_and_an_empty_family_is_left_out() {
        let mut text = Text::default();
        text.family("none", Kind::Gauge, "Help.").add(&[], None);
        text.family("h", Kind::Histogram, "Help.").add_distribution(&[("l", &1)], [(0.5, 2.0)], 7.5, 3.0);
        let expected = "# HELP h Help.\n# TYPE h histogram\nh_bucket{l=\"1\",le=\"0.5\"} 2\nh_bucket{l=\"1\",le=\"+Inf\"} 3\n\
                        h_sum{l=\"1\"} 7.5\nh_count{l=\"1\"} 3\n";
        assert_eq!(text.0, expected);
    }
}
