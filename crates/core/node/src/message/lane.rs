//! A lane: the commands that a window of the primary's stream has for one slice. The applier picks them, and `order/lanes.rs` runs them.

/// One command of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pick {
    /// Its index among the commands of the errand.
    pub command: u32,
    /// The database in which it runs.
    pub db: u16,
    /// Whether it is a part of a divided command, and not the first one. Statistics count only that.
    pub is_further_part: bool,
}

/// Some commands of an errand, in their order.
#[derive(Debug)]
pub struct Lane {
    /// The slice of all their keys.
    pub slice: u8,
    /// The commands.
    pub picks: Vec<Pick>,
}
