//! What a script asks its host for, and what the host answers.

use resp::{Args, Protocol, Reply};

/// What a script needs before it can go on.
#[derive(Debug)]
pub enum Wish<'a> {
    /// The script calls a command and needs its reply. Answer [`Answer::Reply`] or [`Answer::Refused`].
    Command {
        /// The command.
        args: Args<'a>,
        /// The version of the protocol in which the reply has to be written.
        protocol: Protocol,
    },
    /// The script asks whether its client may run a command (`redis.acl_check_cmd`). Answer [`Answer::Permission`].
    Permission(Args<'a>),
    /// The script writes a line to the log. Answer [`Answer::Go`].
    Log {
        /// The line's level.
        level: LogLevel,
        /// The line.
        text: &'a [u8],
    },
    /// The script chooses where the commands that follow are replicated to. Answer [`Answer::Permission`].
    Replicate(Replicate),
    /// The script reads the clock (`os.clock`). Answer [`Answer::Clock`].
    Clock,
    /// The script needs its first random number. Answer [`Answer::Sequence`], or [`Answer::Go`] if there is none.
    Sequence,
    /// The script has run for a while. Look at the time and serve others; then answer [`Answer::Go`].
    Pause,
    /// The script has ended. Call [`Scripting::write_result`](crate::Scripting::write_result).
    Ended,
}

/// What the host answers.
#[derive(Clone, Copy, Debug)]
pub enum Answer<'a> {
    /// The script goes on. This is the first answer after [`Scripting::begin`](crate::Scripting::begin).
    Go,
    /// What the command has replied.
    Reply(&'a Reply),
    /// The command was not run. This is the reason, with an error code if it begins with a dash, else without.
    Refused(&'a [u8]),
    /// Whether the client may run the command, or the script may replicate so; `None` if there is no such command.
    Permission(Option<bool>),
    /// The seconds on a clock that never goes back.
    Clock(f64),
    /// How far the sequence of `math.random` has come that an earlier script has seeded.
    Sequence(u64),
    /// The script has to end. This can be the answer to any wish. A script that catches the error fails again at its next
    /// instruction, so it may have more wishes, which are all [`Wish::Ended`] in the end.
    Kill,
}

/// The level of a line in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// `redis.LOG_DEBUG`.
    Debug,
    /// `redis.LOG_VERBOSE`.
    Verbose,
    /// `redis.LOG_NOTICE`.
    Notice,
    /// `redis.LOG_WARNING`.
    Warning,
}

/// Where the commands of a script are replicated to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replicate {
    /// Whether the append-only file gets them.
    pub to_file: bool,
    /// Whether replicas get them.
    pub to_replicas: bool,
}
