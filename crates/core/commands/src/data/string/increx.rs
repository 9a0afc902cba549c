//! INCREX: a counter with bounds and an expiry, for rate limiters.
//!
//! ```text
//!     INCREX key [BYINT n | BYFLOAT n] [LBOUND n] [UBOUND n] [SATURATE] [EX s | PX ms | EXAT s | PXAT ms | PERSIST] [ENX]
//!     the reply: the value afterwards, and by how much it has changed
//! ```
//!
//! 1. A sum beyond a bound changes nothing, not even the expiry. With SATURATE, the value becomes that bound.
//! 2. Where no bound is given, the smallest or largest number of the type is one.
//! 3. With ENX, a key that has an expiry keeps it.

use super::options::{Expiry, Unit};
use super::{Outcome, integer, log_set, string};
use crate::data::expire::is_over;
use crate::framework::{Event, Exec, Removal};
use datatypes::LongDouble;
use keyspace::{ExpiryChange, Form, Key, NewValue};
use resp::{Args, Reply, format_integer, parse_integer};
use state::error::CommandError;

pub(super) fn increx(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let options = Options::read(args)?;
    let key = cx.key(args, 1);
    match options.increment {
        None => count(cx, key, 1, &options, reply),
        Some(Increment::Integer(by)) => count(cx, key, by, &options, reply),
        Some(Increment::Float(by)) => count(cx, key, by, &options, reply),
    }
}

fn count<N: Number>(cx: &mut Exec, key: Key, by: N, options: &Options, reply: &mut Reply) -> Outcome {
    let lower = options.lower.map_or(Ok(N::MIN), |text| N::of_option(text, "LBOUND"))?;
    let upper = options.upper.map_or(Ok(N::MAX), |text| N::of_option(text, "UBOUND"))?;
    if upper.is_below(lower) {
        return Err(CommandError::bounds_exchanged());
    }
    if options.enx && options.expiry.is_none() {
        return Err(CommandError::enx_without_expiry());
    }
    let at = options.expiry.map(|expiry| expiry.at(cx.now, "increx")).transpose()?;
    let (old, had_expiry) = match cx.keys.find_for_write(&key) {
        Some(entry) => (N::of_value(string(entry)?.bytes())?, entry.expiry().is_some()),
        None => (N::ZERO, false),
    };
    // 1.
    let new = match old.plus(by) {
        Some(sum) if !sum.is_below(lower) && !upper.is_below(sum) => sum,
        _ if !options.saturate => {
            write_result(old, N::ZERO, reply);
            return Ok(());
        }
        Some(sum) if sum.is_below(lower) => lower,
        None if by.is_below(N::ZERO) => lower,
        _ => upper,
    };
    write_result(new, new.change_from(old)?, reply);
    let change = match at {
        Some(_) if options.enx && had_expiry => ExpiryChange::Keep,
        Some(at) if is_over(cx, at as i64) => {
            cx.remove(key, Removal::PastExpiry);
            return Ok(());
        }
        Some(at) => ExpiryChange::At(at),
        None if options.persist => ExpiryChange::Clear,
        None => ExpiryChange::Keep,
    };
    new.with_text(|text| {
        cx.keys.set(&key, NewValue::Copy(text, N::FORM), change);
        log_set(cx, key.bytes, text, change);
    });
    cx.changed(key, N::EVENT, 1);
    match change {
        ExpiryChange::At(_) => cx.happened(key, Event::EXPIRE),
        ExpiryChange::Clear if had_expiry => cx.happened(key, Event::PERSIST),
        _ => {}
    }
    Ok(())
}

fn write_result<N: Number>(value: N, change: N, reply: &mut Reply) {
    reply.array(2);
    value.write(reply);
    change.write(reply);
}

#[derive(Clone, Copy)]
enum Increment {
    Integer(i64),
    Float(LongDouble),
}

#[derive(Default)]
struct Options<'a> {
    increment: Option<Increment>,
    /// The bounds are texts until the increment has told their type.
    lower: Option<&'a [u8]>,
    upper: Option<&'a [u8]>,
    saturate: bool,
    expiry: Option<Expiry<'a>>,
    persist: bool,
    enx: bool,
}

impl<'a> Options<'a> {
    /// Reads the options. None may be repeated.
    fn read(args: Args<'a>) -> Result<Options<'a>, CommandError> {
        let mut options = Options::default();
        let mut rest = args.from(2).iter();
        while let Some(option) = rest.next() {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let mut number = || rest.next().ok_or(CommandError::Syntax);
            let may_set_expiry = options.expiry.is_none() && !options.persist;
            match Unit::of(option) {
                Some(unit) if may_set_expiry => options.expiry = Some(Expiry { unit, number: number()? }),
                _ if is(b"persist") && may_set_expiry && !options.enx => options.persist = true,
                _ if is(b"enx") && !options.enx && !options.persist => options.enx = true,
                _ if is(b"saturate") && !options.saturate => options.saturate = true,
                _ if is(b"lbound") && options.lower.is_none() => options.lower = Some(number()?),
                _ if is(b"ubound") && options.upper.is_none() => options.upper = Some(number()?),
                _ if is(b"byint") && options.increment.is_none() => {
                    options.increment = Some(Increment::Integer(i64::of_option(number()?, "Increment")?));
                }
                _ if is(b"byfloat") && options.increment.is_none() => {
                    let by = LongDouble::of_option(number()?, "Increment")?;
                    if !by.is_finite() {
                        return Err(CommandError::infinite("BYFLOAT increment"));
                    }
                    options.increment = Some(Increment::Float(by));
                }
                _ => return Err(CommandError::Syntax),
            }
        }
        Ok(options)
    }
}

/// The type of a counter.
trait Number: Copy {
    const ZERO: Self;
    const MIN: Self;
    const MAX: Self;
    const EVENT: Event;
    const FORM: Form;

    /// Reads the argument of an option; the error has this `name`.
    fn of_option(text: &[u8], name: &str) -> Result<Self, CommandError>;
    fn of_value(text: &[u8]) -> Result<Self, CommandError>;
    fn is_below(self, other: Self) -> bool;
    /// Returns the sum, or `None` if it overflows.
    fn plus(self, other: Self) -> Option<Self>;
    /// Returns the difference to an earlier value. Fails if it overflows.
    fn change_from(self, old: Self) -> Result<Self, CommandError>;
    fn with_text(self, take: impl FnOnce(&[u8]));
    fn write(self, reply: &mut Reply);
}

impl Number for i64 {
    const ZERO: i64 = 0;
    const MIN: i64 = i64::MIN;
    const MAX: i64 = i64::MAX;
    const EVENT: Event = Event::INCRBY;
    const FORM: Form = Form::Auto;

    fn of_option(text: &[u8], name: &str) -> Result<i64, CommandError> {
        parse_integer(text).ok_or_else(|| CommandError::option_not_integer(name))
    }

    fn of_value(text: &[u8]) -> Result<i64, CommandError> {
        integer(text)
    }

    fn is_below(self, other: i64) -> bool {
        self < other
    }

    fn plus(self, other: i64) -> Option<i64> {
        self.checked_add(other)
    }

    fn change_from(self, old: i64) -> Result<i64, CommandError> {
        self.checked_sub(old).ok_or_else(CommandError::change_overflows)
    }

    fn with_text(self, take: impl FnOnce(&[u8])) {
        take(&format_integer(self));
    }

    fn write(self, reply: &mut Reply) {
        reply.integer(self);
    }
}

impl Number for LongDouble {
    const ZERO: LongDouble = LongDouble::ZERO;
    const MIN: LongDouble = LongDouble::MAX.negated();
    const MAX: LongDouble = LongDouble::MAX;
    const EVENT: Event = Event::INCRBYFLOAT;
    const FORM: Form = Form::Embstr;

    fn of_option(text: &[u8], name: &str) -> Result<LongDouble, CommandError> {
        LongDouble::parse(text).ok_or_else(|| CommandError::option_not_float(name))
    }

    fn of_value(text: &[u8]) -> Result<LongDouble, CommandError> {
        let value = LongDouble::parse(text).ok_or(CommandError::NotFloat)?;
        value.is_finite().then_some(value).ok_or_else(|| CommandError::infinite("value"))
    }

    fn is_below(self, other: LongDouble) -> bool {
        LongDouble::is_below(self, other)
    }

    fn plus(self, other: LongDouble) -> Option<LongDouble> {
        LongDouble::plus(self, other).filter(|sum| sum.is_finite())
    }

    fn change_from(self, old: LongDouble) -> Result<LongDouble, CommandError> {
        Number::plus(self, old.negated()).ok_or_else(CommandError::change_is_infinite)
    }

    fn with_text(self, take: impl FnOnce(&[u8])) {
        take(&self.to_text());
    }

    fn write(self, reply: &mut Reply) {
        reply.double_text(&self.to_text());
    }
}
