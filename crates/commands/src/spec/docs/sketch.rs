//! The commands on sketches.

use super::*;

pub(super) const BLOOM: &[Doc] = &[];
pub(super) const CUCKOO: &[Doc] = &[];
pub(super) const COUNT_MIN: &[Doc] = &[];
pub(super) const TOP_K: &[Doc] = &[];
pub(super) const T_DIGEST: &[Doc] = &[];
