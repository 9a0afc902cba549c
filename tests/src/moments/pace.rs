//! Holds a job, and lets it go on to a point.
//!
//! With `rdb-key-save-delay` or `key-load-delay`, the n-th key is due n delays after the job's beginning. So a very long delay
//! holds the job wherever it is, and the job's age divided by n lets it go on to the n-th key.

use std::time::{Duration, Instant};

use super::PATIENCE;
use super::data::{KEYS, ask};
use super::jobs::State;
use super::stage::Stage;
use crate::wait;

/// The directive that holds a snapshot.
pub const SAVING: &str = "rdb-key-save-delay";
/// The directive that holds a load.
pub const LOADING: &str = "key-load-delay";
/// A delay of half an hour for each key.
pub const HOLD: &str = "1800000000";
/// The shortest time in which a whole job may run in the first attempt. A shorter one would more often run past its point.
const SPAN: Duration = Duration::from_millis(200);
/// The part of a job that is allowed in addition, whenever it has not come far enough with what was allowed.
const CREEP: f64 = 0.015;

/// How a job is held.
#[derive(Debug)]
pub struct Pace {
    port: u16,
    directive: &'static str,
    /// How many keys are written or loaded one after the other.
    keys: usize,
    /// A time before the job's beginning.
    ordered: Instant,
    span: Duration,
    /// The part of the job that was done at the last look.
    done: f64,
    /// How often the job has fallen back.
    pub setbacks: usize,
}

impl Pace {
    pub fn new(attempt: u32) -> Pace {
        let span = SPAN * 2u32.pow(attempt);
        Pace { port: 0, directive: SAVING, keys: KEYS, ordered: Instant::now(), span, done: 0.0, setbacks: 0 }
    }

    /// Holds the next job of the node at this port.
    pub fn hold(&mut self, port: u16, directive: &'static str) {
        let cores = ask(port, &[vec!["CONFIG", "GET", "cores"]]).expect("the node answers");
        let cores: usize = cores[0].items()[1].text().parse().expect("a number");
        self.keys = if directive == SAVING { KEYS / cores } else { KEYS };
        (self.port, self.directive, self.ordered) = (port, directive, Instant::now());
        self.set(HOLD);
    }

    fn set(&self, delay: &str) {
        ask(self.port, &[vec!["CONFIG", "SET", self.directive, delay]]).expect("the node takes the delay");
    }

    /// Lets the job go on until this part of it is done, about.
    fn allow(&self, part: f64) {
        let delay = self.ordered.elapsed().max(self.span.mul_f64(part)).div_f64(part * self.keys as f64);
        self.set(&delay.as_micros().max(1).to_string());
    }
}

/// Lets a job go on until this part of it is done, and holds it there. Returns `false` if it has ended instead.
pub fn advance(stage: &mut Stage, look: fn(&mut Stage) -> State, point: f64) -> bool {
    let (mut allowed, mut is_held) = (point, true);
    wait::until_ok("the job goes on", PATIENCE, || {
        loop {
            let (state, pace) = (look(stage), &mut stage.pace);
            let before = pace.done;
            match state {
                State::Done | State::Failed(_) => return Ok(false),
                State::Running(done) => pace.done = done,
                State::Waiting => {}
            }
            pace.setbacks += usize::from(pace.done < before - 0.1);
            if pace.done < point {
                if pace.done == before && pace.ordered.elapsed() > pace.span.mul_f64(allowed) {
                    allowed += CREEP;
                }
                pace.allow(allowed);
                is_held = false;
                return Err(format!("{state:?}"));
            }
            if is_held {
                // With so much, all keys may be on their way.
                return Ok(pace.done < 0.97);
            }
            pace.set(HOLD);
            is_held = true;
        }
    })
}

/// Lets the job run to its end.
pub fn release(stage: &Stage) {
    stage.pace.set("0");
}
