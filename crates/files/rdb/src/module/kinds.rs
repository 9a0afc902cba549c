//! The list of the further types.

use datatypes::extension::Kind;

/// All further types. A value of any other module is refused by its name.
pub static KINDS: &[&Kind] = &[
    // The crate `arrays`.
    &arrays::KIND,
    // The crate `json`.
    &json::KIND,
    // The crate `sketches`.
    &sketches::bloom::KIND,
    &sketches::cuckoo::KIND,
    &sketches::count_min::KIND,
    &sketches::top_k::KIND,
    &sketches::t_digest::KIND,
    // The crate `timeseries`.
    &timeseries::KIND,
    // The crate `vectors`.
    &vectors::set::KIND,
];
