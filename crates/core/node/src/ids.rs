//! The names by which cores tell each other of clients and of work.

/// A connection's name in the node: unique while the process runs. The low half is the shell's.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct ConnId(pub u64);

impl ConnId {
    /// No connection has one of these bits: the high half of its name is a place in a table.
    const ERRAND: u64 = 1 << 63;
    const INQUIRY: u64 = 1 << 62;
    /// The name of every errand that puts pops back.
    pub(crate) const PUT_BACK: ConnId = ConnId(u64::MAX);

    /// Returns the name of the errand with this ticket.
    pub(crate) fn of_errand(ticket: u64) -> ConnId {
        ConnId(ticket | ConnId::ERRAND)
    }

    /// Returns the name of the inquiry with this ticket.
    pub(crate) fn of_inquiry(ticket: u64) -> ConnId {
        ConnId(ticket | ConnId::INQUIRY)
    }

    /// Returns the ticket of the errand with this name, if it is one.
    pub(crate) fn errand(self) -> Option<u64> {
        (self.0 & ConnId::ERRAND != 0).then_some(self.0 & !ConnId::ERRAND)
    }

    /// Returns the ticket of the inquiry with this name, if it is one.
    pub(crate) fn inquiry(self) -> Option<u64> {
        (self.0 >> ConnId::INQUIRY.ilog2() == 1).then_some(self.0 & !ConnId::INQUIRY)
    }
}

/// Gives out names for loans, tours and waits that are unique in the node.
#[derive(Debug)]
pub(crate) struct Names {
    core: u8,
    count: u64,
}

impl Names {
    pub fn new(core: u8) -> Names {
        Names { core, count: 0 }
    }

    /// Returns a new name.
    pub fn draw(&mut self) -> u64 {
        self.count += 1;
        self.count << 8 | u64::from(self.core)
    }
}
