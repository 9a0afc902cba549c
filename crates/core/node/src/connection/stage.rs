//! How far a connection is from its end.
//!
//! ```text
//!     Open --the client closes its sending side--> HalfClosed --all is answered--> Closing --the replies are out--> (forgotten)
//!       |--QUIT, or a protocol error----------------------------------------------^
//!       |--the connection breaks--> Lost  --what was received has run--> (forgotten)
//!       '--the node closes it-----> Ended --its batch is home----------> (forgotten)
//! ```

/// The stage of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The client sends and reads.
    #[default]
    Open,
    /// The client sends nothing more, and may still read.
    HalfClosed,
    /// No more commands run, and the connection is closed when its replies are out.
    Closing {
        /// Whether the client has closed its sending side.
        is_half_closed: bool,
    },
    /// The connection has broken, and nothing is sent any more.
    Lost {
        /// Whether the commands that were received still run. They do unless the connection was closing.
        runs_commands: bool,
    },
    /// The node has closed the connection, and has dropped its input.
    Ended,
}

impl Stage {
    /// Returns whether nothing is sent any more.
    #[inline]
    pub fn is_gone(self) -> bool {
        matches!(self, Stage::Lost { .. } | Stage::Ended)
    }

    /// Returns whether the client has closed its sending side, and may still read.
    #[inline]
    pub fn is_half_closed(self) -> bool {
        matches!(self, Stage::HalfClosed | Stage::Closing { is_half_closed: true })
    }

    /// Returns whether the client is gone, or may be: one that has closed both sides looks half-closed until a reply fails.
    #[inline]
    pub fn has_left(self) -> bool {
        self.is_gone() || self.is_half_closed()
    }

    /// Returns whether the connection waits only for its replies to leave.
    #[inline]
    pub fn is_closing(self) -> bool {
        matches!(self, Stage::Closing { .. })
    }

    /// Returns whether further commands are answered, and further pushes are sent.
    #[inline]
    pub fn is_served(self) -> bool {
        matches!(self, Stage::Open | Stage::HalfClosed)
    }

    /// Returns whether further commands run, with an answer or without.
    #[inline]
    pub fn runs_commands(self) -> bool {
        matches!(self, Stage::Open | Stage::HalfClosed | Stage::Lost { runs_commands: true })
    }

    /// Notes that the client has closed its sending side.
    pub fn handle_half_closed(&mut self) {
        match self {
            Stage::Open => *self = Stage::HalfClosed,
            Stage::Closing { is_half_closed } => *is_half_closed = true,
            Stage::HalfClosed | Stage::Lost { .. } | Stage::Ended => {}
        }
    }

    /// Notes that the connection has broken.
    pub fn handle_lost(&mut self) {
        if !self.is_gone() {
            *self = Stage::Lost { runs_commands: self.runs_commands() };
        }
    }

    /// Lets no more commands run, and has the connection closed behind its replies.
    pub fn close_after_replies(&mut self) {
        match self {
            Stage::Lost { runs_commands } => *runs_commands = false,
            Stage::Ended => {}
            _ => *self = Stage::Closing { is_half_closed: self.is_half_closed() },
        }
    }
}
