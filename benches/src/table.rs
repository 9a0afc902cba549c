//! Writes the heads and the numbers of Markdown tables.

use std::time::Duration;

/// Returns the head of a table that has columns of text, and then columns of numbers. Both have ` | ` between their names.
pub fn head(texts: &str, numbers: &str) -> String {
    let rule = |names: &str, cell: &str| cell.repeat(names.split(" | ").count());
    match texts {
        "" => format!("| {numbers} |\n|{}", rule(numbers, "---:|")),
        _ => format!("| {texts} | {numbers} |\n|{}{}", rule(texts, "---|"), rule(numbers, "---:|")),
    }
}

/// Returns a cell for each item.
pub fn cells<T>(items: impl IntoIterator<Item = T>, cell: impl Fn(T) -> String) -> String {
    items.into_iter().map(cell).collect::<Vec<_>>().join(" | ")
}

/// Returns a number with three digits that matter, or with all before the point.
pub fn figure(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.2}"),
        10.0..100.0 => format!("{value:.1}"),
        _ => thousands(value),
    }
}

/// Returns a whole number with commas between its thousands.
pub fn thousands(value: f64) -> String {
    let mut digits = format!("{value:.0}");
    (1..digits.len()).rev().skip(2).step_by(3).for_each(|at| digits.insert(at, ','));
    digits
}

/// Returns a time in milliseconds.
pub fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}
