//! The steps of the applier in their order, and the points at which they wait for the cores.
//!
//! ```text
//!     errand, errand | barrier | errand with messages | barrier | acknowledgement, errand | barrier
//! ```
//!
//! Nothing behind a barrier is handed out before all errands in front of it have ended.

use super::Step;
use super::excerpt::Source;
use node::Errand;
use std::collections::VecDeque;

enum Planned {
    Step(Step),
    /// An errand for a core, with the offsets of its commands.
    Errand(u8, Errand, Vec<u64>),
    /// A barrier. The last one of a window has the point up to which the stream is applied there.
    Barrier(Option<Source>),
}

/// The steps that are planned, and the errands that run.
pub struct Schedule {
    planned: VecDeque<Planned>,
    /// How many windows are planned whole and have not ended.
    windows: usize,
    due: VecDeque<Step>,
    /// The errands that are due or out, each with its ticket and the offsets of its commands.
    running: Vec<(u64, Vec<u64>)>,
    applied: Source,
}

impl Schedule {
    /// Returns the schedule of a stream that is applied up to this point.
    pub fn new(applied: Source) -> Schedule {
        Schedule { planned: VecDeque::new(), windows: 0, due: VecDeque::new(), running: Vec::new(), applied }
    }

    /// Returns the point up to which the stream is applied.
    pub fn applied(&self) -> Source {
        self.applied
    }

    /// Returns how many windows run, or wait for an earlier one.
    pub fn windows(&self) -> usize {
        self.windows
    }

    /// Returns whether an errand is due or out.
    pub fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Returns whether no errand runs and no step is due.
    pub fn is_idle(&self) -> bool {
        !self.is_running() && self.due.is_empty()
    }

    /// Adds a step that needs no core.
    pub fn push_step(&mut self, step: Step) {
        self.planned.push_back(Planned::Step(step));
    }

    /// Adds an errand, whose commands begin at these offsets.
    pub fn push_errand(&mut self, core: u8, errand: Errand, offsets: Vec<u64>) {
        self.planned.push_back(Planned::Errand(core, errand, offsets));
    }

    /// Lets later steps wait until all errands so far have ended.
    pub fn push_barrier(&mut self) {
        self.planned.push_back(Planned::Barrier(None));
    }

    /// Ends a window at this point of the stream.
    pub fn end_window(&mut self, end: Source) {
        self.windows += 1;
        self.planned.push_back(Planned::Barrier(Some(end)));
    }

    /// Notes the end of an errand. Returns the offsets of its commands, or `None` if it is not of this schedule.
    pub fn handle_ran(&mut self, ticket: u64) -> Option<Vec<u64>> {
        let at = self.running.iter().position(|(running, _)| *running == ticket)?;
        Some(self.running.swap_remove(at).1)
    }

    /// Drops all that is planned. The window that runs will not count as applied.
    pub fn abandon(&mut self) {
        self.planned.clear();
        self.windows = 0;
    }

    /// Makes the steps due that wait for no errand.
    pub fn advance(&mut self) {
        let Schedule { planned, running, due, .. } = self;
        while let Some(next) =
            planned.pop_front_if(|next| running.is_empty() || !matches!(next, Planned::Barrier(_)))
        {
            match next {
                Planned::Step(step) => due.push_back(step),
                Planned::Errand(core, errand, offsets) => {
                    running.push((errand.ticket, offsets));
                    due.push_back(Step::Run(core, errand));
                }
                Planned::Barrier(Some(end)) => (self.applied, self.windows) = (end, self.windows - 1),
                Planned::Barrier(None) => {}
            }
        }
    }

    /// Takes the next step that is due.
    pub fn poll_step(&mut self) -> Option<Step> {
        self.due.pop_front()
    }
}
