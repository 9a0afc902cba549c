//! Decides whether a key that finds the target full gets another try. There is no I/O here.
//!
//! A copy over older data may meet the values that have grown before those that have shrunk. So such keys are put off until the copy
//! has ended. That happens once, and again only after the target has had everything.

#[derive(Default)]
pub struct Crowding {
    may_put_off: bool,
    has_put_off: bool,
}

impl Crowding {
    /// Returns whether keys wait for the end of a copy.
    pub fn awaits_room(&self) -> bool {
        self.may_put_off && self.has_put_off
    }

    /// Notes that a snapshot or a sweep will overwrite keys.
    pub fn handle_old_keys(&mut self) {
        self.may_put_off |= !self.has_put_off;
    }

    /// Notes that no snapshot and no sweep is at work.
    pub fn handle_end_of_copies(&mut self, has_everything: bool) {
        self.may_put_off = false;
        self.has_put_off &= !has_everything;
    }

    /// Returns whether the key is put off.
    pub fn handle_full_target(&mut self) -> bool {
        self.has_put_off |= self.may_put_off;
        self.may_put_off
    }
}
