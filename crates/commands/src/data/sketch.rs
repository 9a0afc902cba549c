//! The commands on sketches.

use crate::framework::table::Command;

pub(crate) const TABLE: &[Command] = &[];
