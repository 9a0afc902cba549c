//! The kinds of options that several measurements have.

use clap::builder::PossibleValuesParser;

/// Parses a whole number above 0.
pub fn positive(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|&number| number > 0).ok_or("it is no whole number above 0")
}

/// Parses a number above 0, which may have a fraction.
pub fn decimal(text: &str) -> Result<f64, &'static str> {
    text.parse()
        .ok()
        .filter(|&number: &f64| number > 0.0 && number.is_finite())
        .ok_or("it is no number above 0")
}

/// Returns a parser that accepts each of these names, which are separated by commas.
pub fn one_of(names: &'static str) -> PossibleValuesParser {
    PossibleValuesParser::new(names.split(','))
}
