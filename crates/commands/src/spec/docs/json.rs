//! The commands on JSON documents.

use super::*;

pub(super) const DOCS: &[Doc] = &[];
