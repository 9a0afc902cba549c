//! The commands on JSON documents.

use crate::framework::table::Command;

pub(crate) const TABLE: &[Command] = &[];
