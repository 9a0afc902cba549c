//! Whether a connection is on the right core. `relocation` decides that.

/// A connection's part of the state.
#[derive(Clone, Copy, Debug, Default)]
pub struct Placement {
    /// The last `Relocation::version` for which the connection was on the right core, or 0.
    pub(crate) version: u32,
    /// The core to which the connection moves when its replies are out.
    pub(crate) moves_to: Option<u8>,
    pub(crate) events_to_wait: u8,
    /// The client has once not read its replies in time. Its commands do not wait for that again.
    pub(crate) is_slow: bool,
    /// While the client is between two cores: how many notices of slot migrations it has heard.
    pub(crate) heard_notices: u32,
}

impl Placement {
    /// Returns whether the commands of the connection wait because it is about to move.
    #[inline]
    pub fn is_leaving(self) -> bool {
        self.moves_to.is_some()
    }
}
