//! What a core has to say to other cores, to the control plane and to its shell. It leaves when the turn is sealed (rule R1).

use crate::control::ToControl;
use crate::message::Message;
use crate::output::Output;
use cluster::LogLevel;
use std::collections::VecDeque;

/// The queues that the shell empties at the end of a turn.
pub(crate) struct Outbox {
    core: u8,
    pub messages: VecDeque<(u8, Message)>,
    pub control: VecDeque<ToControl>,
    pub outputs: VecDeque<Output>,
    /// Whether lines for the log leave users' data out.
    pub hides_user_data: bool,
}

impl Outbox {
    pub fn new(core: u8, hides_user_data: bool) -> Outbox {
        Outbox {
            core,
            messages: VecDeque::new(),
            control: VecDeque::new(),
            outputs: VecDeque::new(),
            hides_user_data,
        }
    }

    /// Returns the number of the core that sends.
    pub fn core(&self) -> u8 {
        self.core
    }

    /// Sends a message to another core.
    pub fn send(&mut self, to: u8, message: Message) {
        debug_assert!(to != self.core);
        self.messages.push_back((to, message));
    }

    /// Sends a message to the control plane.
    pub fn tell(&mut self, message: impl Into<ToControl>) {
        self.control.push_back(message.into());
    }

    /// Asks the shell to do something.
    pub fn ask(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    /// Writes a line to the log file.
    pub fn log(&mut self, level: LogLevel, text: String) {
        self.ask(Output::Log(level, text));
    }

    /// Notes in all that leaves that no change of this core has a higher log number.
    pub fn seal(&mut self, highest: u64) {
        for known in self.messages.iter_mut().filter_map(|(_, message)| message.highest_mut()) {
            *known = highest.max(*known);
        }
        for request in self.control.iter_mut().filter_map(ToControl::request_mut) {
            request.highest = request.highest.max(highest);
        }
    }
}
