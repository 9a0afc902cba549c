//! How far a standby is behind its source.

use crate::info::Info;
use crate::nodes::Node;
use serde::Serialize;
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Standby {
    /// The age of the last moment of which the standby has all writes. `None` until the mirror has told one.
    pub lag_seconds: Option<u64>,
}

impl Standby {
    /// Returns `None` for a node that is no primary of a standby.
    pub fn read(info: &Info<'_>) -> Option<Standby> {
        let lag = info.text("standby_lag_seconds");
        (!lag.is_empty()).then(|| Standby { lag_seconds: lag.parse().ok() })
    }

    /// Returns the worst that any node tells.
    pub fn of(nodes: &[Node]) -> Option<Standby> {
        let told = nodes.iter().filter_map(|node| node.figures.as_ref()?.signs.standby);
        told.max_by_key(|standby| standby.lag_seconds.unwrap_or(u64::MAX))
    }
}

impl fmt::Display for Standby {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lag_seconds {
            Some(seconds) => write!(f, "Standby: {seconds} s behind its source. Applications can only read."),
            None => write!(f, "Standby: the lag is unknown. Applications can only read."),
        }
    }
}
