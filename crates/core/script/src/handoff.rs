//! The handoff between a script and its host: what one puts there, the other takes when the fiber switches.
//!
//! ```text
//!     script (in the fiber)                          host (outside)
//!     writes `request`, ask(Asked::Command) ───────► Scripting::resume returns Wish::Command
//!     takes what was given           ◄────────────── Scripting::resume(Answer::Reply)
//! ```
//!
//! Script and host never run at the same time, so there are no locks here.

use crate::bounded::Bounded;
use crate::fiber::Switch;
use crate::functions::Registrations;
use crate::random::Random;
use crate::wish::{LogLevel, Replicate};
use resp::{Args, Batch, Limits, Partial, Protocol, Reply};
use std::cell::{Cell, RefCell};
use std::ptr::NonNull;
use std::rc::Rc;

/// What a script asks its host for. `Request` has the command or the text.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Asked {
    /// To run a command.
    Command,
    /// Whether the client may run a command.
    Permission,
    /// To write a line to the server's log.
    Log(LogLevel),
    /// To replicate differently.
    Replicate(Replicate),
    /// To read the clock.
    Clock,
    /// For the sequence of `math.random` that an earlier script has seeded.
    Sequence,
    /// To look at the time and at other clients.
    Pause,
}

/// What the host has given. References into its memory are valid until the script asks again.
#[derive(Clone, Copy, Debug)]
pub enum Given {
    /// Nothing is needed.
    Go,
    /// The reply of a command, in the protocol.
    Reply(NonNull<[u8]>),
    /// The reply of a command is larger than the limit of memory.
    TooLarge,
    /// The text of an error: the command was not run.
    Refused(NonNull<[u8]>),
    /// Whether the client may run a command; nothing if there is no such command.
    Permission(Option<bool>),
    /// The seconds on the clock.
    Clock(f64),
    /// The state of a seeded sequence.
    Sequence(u64),
    /// The script has to end.
    Kill,
}

/// How a function is called, and where it finds its keys.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Call {
    /// A script gets its keys and arguments as the globals `KEYS` and `ARGV`.
    #[default]
    Script,
    /// A function of a library gets them as two tables.
    Function,
    /// The code of a library gets nothing, and registers functions.
    Library,
}

/// The shared state of scripts and host.
#[derive(Default)]
pub struct Handoff {
    switch: Rc<Switch>,
    asked: Cell<Option<Asked>>,
    given: Cell<Option<Given>>,
    /// The command or text that belongs to what was asked. The host has it while it answers.
    pub request: Cell<Option<Box<Request>>>,
    /// Whether the script was killed. All that it still does fails.
    pub killed: Cell<bool>,
    /// How the current function is called.
    pub call: Cell<Call>,
    /// The version of the protocol in which the script gets replies (`redis.setresp`).
    pub protocol: Cell<Protocol>,
    /// The keys and arguments of the current script.
    pub inputs: RefCell<Inputs>,
    /// The reply of the current script to its client.
    pub result: RefCell<Reply>,
    /// Whether the script's reply is an error that was counted when the command failed.
    pub was_counted: Cell<bool>,
    /// The functions that the code of a library has registered, while it runs.
    pub registered: RefCell<Option<Registrations>>,
    /// The sequence of `math.random`.
    pub random: Random,
}

impl Handoff {
    /// Returns the handoff of a fiber.
    pub fn new(switch: Rc<Switch>) -> Handoff {
        Handoff { switch, ..Handoff::default() }
    }

    /// Returns whether the caller is a script that can ask.
    pub fn can_ask(&self) -> bool {
        self.switch.inside()
    }

    /// Asks the host, and returns what it gives. This is the only place where a script stops.
    ///
    /// After a change of stacks the processor predicts no return of the functions that were left, so there should be few:
    /// those on this way are inlined.
    #[inline(always)]
    pub fn ask(&self, asked: Asked) -> Given {
        if self.killed.get() {
            return Given::Kill;
        }
        self.asked.set(Some(asked));
        self.switch.leave();
        let given = self.given.take().unwrap_or(Given::Go);
        if matches!(given, Given::Kill) {
            self.killed.set(true);
        }
        given
    }

    /// Takes what the script has asked for.
    pub fn asked(&self) -> Option<Asked> {
        self.asked.take()
    }

    /// Puts down the answer of the host.
    pub fn give(&self, given: Given) {
        self.given.set(Some(given));
    }
}

/// A command or a text on its way to the host.
#[derive(Default)]
pub struct Request {
    /// A text, or a command in the protocol.
    pub bytes: Bounded,
    batch: Batch,
}

impl Request {
    /// Removes the contents, and keeps the memory for others unless it is a lot.
    pub fn clear(&mut self) {
        const KEPT: usize = 64 * 1024;
        self.bytes.clear(KEPT);
    }

    /// Begins a text of at most `limit` bytes.
    #[inline]
    pub fn begin_text(&mut self, limit: usize) {
        self.clear();
        self.bytes.set_limit(limit);
    }

    /// Begins a command that has this many arguments, and at most `limit` bytes.
    #[inline]
    pub fn begin_command(&mut self, count: usize, limit: usize) {
        self.begin_text(limit.min(resp::MAX_OFFSET));
        self.header(b'*', count);
    }

    /// Appends an argument.
    #[inline]
    pub fn push_arg(&mut self, arg: &[u8]) {
        self.header(b'$', arg.len());
        self.bytes.extend_from_slice(arg);
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Ends a command. Returns whether it is short enough for the host.
    #[inline]
    pub fn end_command(&mut self) -> bool {
        if self.bytes.has_overflowed() {
            return false;
        }
        let limits = Limits { max_bulk: resp::MAX_OFFSET, ..Limits::default() };
        let parsed = resp::parse(self.bytes.bytes(), &mut Partial::default(), &limits, 1, &mut self.batch);
        parsed.is_ok() && self.batch.len() == 1
    }

    /// Returns the command.
    #[inline]
    pub fn args(&self) -> Args<'_> {
        self.batch.args(self.bytes.bytes(), 0)
    }

    #[inline]
    fn header(&mut self, mark: u8, number: usize) {
        if number < 10 {
            self.bytes.extend_from_slice(&[mark, b'0' + number as u8, b'\r', b'\n']);
        } else {
            self.bytes.push(mark);
            self.bytes.extend_from_slice(&resp::format_integer(number as i64));
            self.bytes.extend_from_slice(b"\r\n");
        }
    }
}

/// The keys and arguments of a script.
#[derive(Default)]
pub struct Inputs {
    bytes: Vec<u8>,
    /// Where each key and argument ends in `bytes`.
    ends: Vec<usize>,
    keys: usize,
}

impl Inputs {
    /// Replaces the contents.
    pub fn set<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>, args: impl Iterator<Item = &'a [u8]>) {
        self.clear();
        keys.for_each(|key| self.push(key));
        self.keys = self.ends.len();
        args.for_each(|arg| self.push(arg));
    }

    /// Removes the contents, and keeps the memory for others unless it is a lot.
    pub fn clear(&mut self) {
        const KEPT: usize = 64 * 1024;
        self.bytes.clear();
        self.bytes.shrink_to(KEPT);
        self.ends.clear();
        self.ends.shrink_to(KEPT / size_of::<usize>());
        self.keys = 0;
    }

    /// Returns the keys.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.range(0, self.keys)
    }

    /// Returns the other arguments.
    pub fn args(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.range(self.keys, self.ends.len())
    }

    fn push(&mut self, text: &[u8]) {
        self.bytes.extend_from_slice(text);
        self.ends.push(self.bytes.len());
    }

    fn range(&self, from: usize, to: usize) -> impl ExactSizeIterator<Item = &[u8]> {
        (from..to).map(|i| {
            let start = if i == 0 { 0 } else { self.ends[i - 1] };
            &self.bytes[start..self.ends[i]]
        })
    }
}
