//! The options of SET, GETEX and MSETEX: conditions, and the expiry.

use super::compare::{Comparison, Test};
use super::{Outcome, integer};
use crate::framework::{Exec, Now};
use keyspace::{ExpiryChange, Key};
use resp::{Args, ArgsIter};
use state::clients::Session;
use state::error::CommandError;

/// The condition of SET's options NX (the key is missing) and XX (the key exists).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyState {
    Missing,
    Exists,
}

impl KeyState {
    pub fn of(cx: &mut Exec, key: &Key) -> KeyState {
        match cx.keys.find_for_write(key) {
            Some(_) => KeyState::Exists,
            None => KeyState::Missing,
        }
    }
}

/// The unit of a number that sets an expiry, and whether it counts from now or from 1970.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Seconds,
    Ms,
    UnixSeconds,
    UnixMs,
}

#[derive(Clone, Copy)]
pub(super) struct Expiry<'a> {
    pub unit: Unit,
    pub number: &'a [u8],
}

impl Expiry<'_> {
    /// Returns the time in unix milliseconds. Fails if it is not positive or too large; the error names the
    /// command.
    pub fn at(self, now: Now, command: &'static str) -> Result<u64, CommandError> {
        let number = integer(self.number)?;
        let in_ms = match self.unit {
            Unit::Seconds | Unit::UnixSeconds => number.checked_mul(1000),
            Unit::Ms | Unit::UnixMs => Some(number),
        };
        let at = in_ms.filter(|ms| *ms > 0).and_then(|ms| match self.unit {
            Unit::Seconds | Unit::Ms => ms.checked_add(now.unix_ms() as i64),
            Unit::UnixSeconds | Unit::UnixMs => Some(ms),
        });
        at.map(|at| at as u64).ok_or(CommandError::InvalidExpireTime(command))
    }
}

impl Unit {
    pub fn of(option: &[u8]) -> Option<Unit> {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        match option.len() {
            2 if is(b"ex") => Some(Unit::Seconds),
            2 if is(b"px") => Some(Unit::Ms),
            4 if is(b"exat") => Some(Unit::UnixSeconds),
            4 if is(b"pxat") => Some(Unit::UnixMs),
            _ => None,
        }
    }
}

/// The options of a command.
#[derive(Default)]
pub(super) struct Options<'a> {
    pub condition: Option<KeyState>,
    pub comparison: Option<Comparison<'a>>,
    pub get: bool,
    pub keep_ttl: bool,
    pub persist: bool,
    pub expiry: Option<Expiry<'a>>,
}

impl<'a> Options<'a> {
    pub fn of_set(args: Args<'a>) -> Result<Options<'a>, CommandError> {
        Options::read(args.from(3), false, |options, option, rest| {
            if option.eq_ignore_ascii_case(b"get") {
                options.get = true;
                return Ok(());
            }
            let Some(test) = Test::of(option) else { return options.read_flag(option) };
            // Redis refuses NX and XX before a comparison, but takes them behind it and sends them so to its replicas.
            if options.condition.is_some() || options.comparison.is_some_and(|before| before.test != test) {
                return Err(CommandError::Syntax);
            }
            options.comparison = Some(Comparison { test, with: rest.next().ok_or(CommandError::Syntax)? });
            Ok(())
        })
    }

    /// Reads the arguments behind the values of MSETEX. Of a repeated time, both families make only the last one PXAT for
    /// their replicas, so a primary's stream may mix units.
    pub fn of_msetex(options: Args<'a>, session: &Session) -> Result<Options<'a>, CommandError> {
        Options::read(options, session.stream.is_some(), |options, option, _| options.read_flag(option))
    }

    pub fn of_getex(args: Args<'a>) -> Result<Options<'a>, CommandError> {
        Options::read(args.from(2), false, |options, option, _| {
            if !option.eq_ignore_ascii_case(b"persist") || options.expiry.is_some() {
                return Err(CommandError::Syntax);
            }
            options.persist = true;
            Ok(())
        })
    }

    /// Returns what happens to the expiry of a key that is set. Fails if the time is invalid; the error names the command.
    pub fn change(&self, now: Now, command: &'static str) -> Result<ExpiryChange, CommandError> {
        Ok(match self.expiry {
            Some(expiry) => ExpiryChange::At(expiry.at(now, command)?),
            None if self.keep_ttl => ExpiryChange::Keep,
            None => ExpiryChange::Clear,
        })
    }

    /// Reads NX, XX or KEEPTTL.
    fn read_flag(&mut self, option: &[u8]) -> Outcome {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"nx") && self.condition != Some(KeyState::Exists) {
            self.condition = Some(KeyState::Missing);
        } else if is(b"xx") && self.condition != Some(KeyState::Missing) {
            self.condition = Some(KeyState::Exists);
        } else if is(b"keepttl") && self.expiry.is_none() {
            self.keep_ttl = true;
        } else {
            return Err(CommandError::Syntax);
        }
        Ok(())
    }

    /// Reads the options that set an expiry; `other` reads all other options, and may take arguments behind them. If an
    /// option is repeated, the last number counts. Options that contradict each other are refused.
    fn read(
        args: Args<'a>,
        may_mix_units: bool,
        other: impl Fn(&mut Options<'a>, &[u8], &mut ArgsIter<'a>) -> Outcome,
    ) -> Result<Options<'a>, CommandError> {
        let mut options = Options::default();
        let mut rest = args.iter();
        while let Some(option) = rest.next() {
            let Some(unit) = Unit::of(option) else {
                other(&mut options, option, &mut rest)?;
                continue;
            };
            let contradicts = !may_mix_units && options.expiry.is_some_and(|before| before.unit != unit);
            if contradicts || options.keep_ttl || options.persist {
                return Err(CommandError::Syntax);
            }
            options.expiry = Some(Expiry { unit, number: rest.next().ok_or(CommandError::Syntax)? });
        }
        Ok(options)
    }
}
