//! The kinds of options that several measurements have.

use crate::{Outcome, demand};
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

/// The name of a figure, and its greatest allowed value.
pub type Bound = (String, f64);

/// Parses `NAME=NUMBER`.
pub fn bound(text: &str) -> Result<Bound, &'static str> {
    let parts = text.split_once('=').and_then(|(name, most)| Some((name.into(), most.parse().ok()?)));
    parts.ok_or("it is no NAME=NUMBER")
}

/// Prints the figures that exceed the last bound of their name, and fails if there are any.
pub fn within(bounds: &[Bound], figures: &[(&str, f64)]) -> Outcome {
    let above = figures.iter().filter_map(|(name, figure)| {
        let (_, most) = bounds.iter().rfind(|bound| bound.0 == *name)?;
        (figure > most).then(|| format!("{name}: {figure:.2} > {most}"))
    });
    let above: Vec<String> = above.collect();
    if !above.is_empty() {
        println!("\nAbove the bound: {}", above.join("; "));
    }
    demand(above.is_empty(), "Ringslot exceeds a bound.")
}

/// Returns a parser that accepts each of these names, which are separated by commas.
pub fn one_of(names: &'static str) -> PossibleValuesParser {
    PossibleValuesParser::new(names.split(','))
}
