//! The functions of expressions. Times are seconds since 1970, in UTC.

use crate::content::parse_position;
use crate::error::{Error, Result, shown};
use crate::limits::STRING_BYTES;
use crate::text;
use crate::value::Value;
use chrono::format::{Parsed, StrftimeItems};
use chrono::{DateTime, Datelike, NaiveTime, Utc};
use datatypes::geo::{self, Position};
use std::borrow::Cow;
use std::fmt::Write;
use std::ops::RangeInclusive;

type Args<'a> = [Cow<'a, Value>];

#[derive(Clone, Copy, Debug)]
pub enum Function {
    Numeric(fn(f64) -> f64),
    Calendar(fn(DateTime<Utc>) -> i64),
    /// `None` stands for null.
    Other(fn(&Args<'_>) -> Option<Value>),
    /// The result may be much larger than the arguments.
    Growing(fn(&Args<'_>) -> Option<Result<Value>>),
}

use Function::{Calendar, Growing, Numeric, Other};

const TIME_FORMAT: &[u8] = b"%FT%TZ";
const DAY: i64 = 86_400;

/// The name of each function, and how many arguments it takes.
const FUNCTIONS: [(&str, RangeInclusive<usize>, Function); 30] = [
    ("abs", 1..=1, Numeric(f64::abs)),
    ("ceil", 1..=1, Numeric(f64::ceil)),
    ("exp", 1..=1, Numeric(f64::exp)),
    ("floor", 1..=1, Numeric(f64::floor)),
    ("log", 1..=1, Numeric(f64::ln)),
    ("log2", 1..=1, Numeric(f64::log2)),
    ("sqrt", 1..=1, Numeric(f64::sqrt)),
    ("minute", 1..=1, Calendar(|time| time.timestamp().div_euclid(60) * 60)),
    ("hour", 1..=1, Calendar(|time| time.timestamp().div_euclid(3600) * 3600)),
    ("day", 1..=1, Calendar(|time| time.timestamp().div_euclid(DAY) * DAY)),
    ("month", 1..=1, Calendar(|time| (time.timestamp().div_euclid(DAY) - i64::from(time.day0())) * DAY)),
    ("dayofweek", 1..=1, Calendar(|time| time.weekday().num_days_from_sunday().into())),
    ("dayofmonth", 1..=1, Calendar(|time| time.day().into())),
    ("dayofyear", 1..=1, Calendar(|time| time.ordinal0().into())),
    ("monthofyear", 1..=1, Calendar(|time| time.month0().into())),
    ("year", 1..=1, Calendar(|time| time.year().into())),
    ("timefmt", 1..=2, Growing(format_time)),
    ("parsetime", 1..=2, Other(parse_time)),
    ("exists", 1..=1, Other(|args| Some((*args[0] != Value::Null).into()))),
    ("case", 3..=3, Other(|args| Some(Value::clone(&args[if args[0].is_true() { 1 } else { 2 }])))),
    ("upper", 1..=1, Other(upper)),
    ("lower", 1..=1, Other(lower)),
    ("strlen", 1..=1, Other(|args| Some(Value::Number(args[0].text()?.len() as f64)))),
    ("startswith", 2..=2, Other(|args| Some(args[0].text()?.starts_with(&args[1].text()?).into()))),
    ("contains", 2..=2, Other(contains)),
    ("substr", 3..=3, Other(substring)),
    ("format", 1..=usize::MAX, Growing(format)),
    ("split", 1..=3, Growing(split)),
    ("matched_terms", 1..=2, Other(matched_terms)),
    ("geodistance", 2..=4, Other(distance)),
];

impl Function {
    pub fn named(name: &[u8], args: usize) -> Result<Function> {
        match (name, FUNCTIONS.iter().find(|(known, ..)| known.as_bytes() == name)) {
            (b"to_number", _) if args == 1 => Ok(Numeric(|number| number)),
            (b"to_str", _) if args == 1 => Ok(Other(|args| Some(Value::Text(args[0].text()?.into_owned())))),
            (_, Some((_, takes, function))) if takes.contains(&args) => Ok(*function),
            (_, Some(_)) => {
                Err(Error::new(format_args!("Wrong number of arguments for function '{}'", shown(name))))
            }
            (_, None) => Err(Error::new(format_args!("Unknown function name '{}'", shown(name)))),
        }
    }

    pub fn call(self, args: &Args<'_>) -> Result<Value> {
        let value = match self {
            Numeric(compute) => args[0].number().map(|number| Value::Number(compute(number))),
            Calendar(compute) => time_of(&args[0]).map(|time| Value::Number(compute(time) as f64)),
            Other(compute) => compute(args),
            Growing(compute) => compute(args).transpose()?,
        };
        Ok(value.unwrap_or_default())
    }
}

/// Returns the text of an argument that may be left out.
fn text_or<'a>(args: &'a Args<'_>, at: usize, default: &'static [u8]) -> Option<Cow<'a, [u8]>> {
    args.get(at).map_or(Some(Cow::Borrowed(default)), |arg| arg.text())
}

fn time_of(value: &Value) -> Option<DateTime<Utc>> {
    DateTime::from_timestamp(value.number().filter(|seconds| seconds.is_finite())?.floor() as i64, 0)
}

fn format_time(args: &Args<'_>) -> Option<Result<Value>> {
    let format = text_or(args, 1, TIME_FORMAT)?;
    if let Err(error) = STRING_BYTES.check(format.len()) {
        return Some(Err(error));
    }
    let mut text = String::new();
    write!(text, "{}", time_of(&args[0])?.format(std::str::from_utf8(&format).ok()?)).ok()?;
    Some(STRING_BYTES.check(text.len()).map(|()| Value::Text(text.into())))
}

fn parse_time(args: &Args<'_>) -> Option<Value> {
    let (text, format) = (args[0].text()?, text_or(args, 1, TIME_FORMAT)?);
    let mut parsed = Parsed::new();
    let items = StrftimeItems::new(std::str::from_utf8(&format).ok()?);
    chrono::format::parse(&mut parsed, std::str::from_utf8(&text).ok()?, items).ok()?;
    // What the format lacks is zero. A setter leaves what is set already.
    let _ = parsed.set_minute(0);
    let seconds = parsed.timestamp().or_else(|| {
        let time = parsed.to_naive_date().ok()?.and_time(parsed.to_naive_time().unwrap_or(NaiveTime::MIN));
        Some(time.and_utc().timestamp() - i64::from(parsed.offset().unwrap_or(0)))
    });
    Some(Value::Number(seconds? as f64))
}

fn upper(args: &Args<'_>) -> Option<Value> {
    let text = args[0].text()?;
    Some(Value::Text(
        std::str::from_utf8(&text).map_or(text.to_ascii_uppercase(), |text| text.to_uppercase().into()),
    ))
}

fn lower(args: &Args<'_>) -> Option<Value> {
    let mut text = args[0].text()?.into_owned();
    text::lower(&mut text);
    Some(Value::Text(text))
}

fn contains(args: &Args<'_>) -> Option<Value> {
    Some(Value::Number(memchr::memmem::find_iter(&args[0].text()?, &*args[1].text()?).count() as f64))
}

/// A negative offset counts from the end, and a negative count leaves out so many bytes there.
fn substring(args: &Args<'_>) -> Option<Value> {
    let (text, offset, count) = (args[0].text()?, args[1].number()?.trunc(), args[2].number()?.trunc());
    let length = text.len() as f64;
    let start = if offset < 0.0 { length + offset } else { offset };
    let end = length.min(if count < 0.0 { length + count } else { start + count });
    let part = text.get(start as usize..end as usize).filter(|_| start >= 0.0);
    Some(Value::Text(part.unwrap_or_default().to_vec()))
}

fn format(args: &Args<'_>) -> Option<Result<Value>> {
    let (format, mut values) = (args[0].text()?, args[1..].iter());
    let (mut bytes, mut text) = (format.iter(), Vec::new());
    while let Some(&byte) = bytes.next().filter(|_| text.len() <= STRING_BYTES.most) {
        match (byte == b'%').then(|| bytes.next()) {
            None | Some(Some(b'%')) => text.push(byte),
            Some(Some(b's')) => {
                text.extend_from_slice(&values.next()?.text().unwrap_or(Cow::Borrowed(b"(null)")))
            }
            Some(_) => return None,
        }
    }
    Some(STRING_BYTES.check(text.len()).map(|()| Value::Text(text)))
}

fn split(args: &Args<'_>) -> Option<Result<Value>> {
    let set_of = |bytes: &[u8]| {
        let mut set = [false; 256];
        bytes.iter().for_each(|&byte| set[usize::from(byte)] = true);
        move |byte: &u8| set[usize::from(*byte)]
    };
    let text = args[0].text()?;
    let (separates, is_stripped) = (set_of(&text_or(args, 1, b",")?), set_of(&text_or(args, 2, b" ")?));
    let parts = text.split(separates).filter_map(|part| {
        let first = part.iter().position(|byte| !is_stripped(byte))?;
        Some(Value::Text(part[first..=part.iter().rposition(|byte| !is_stripped(byte))?].to_vec()))
    });
    Some(STRING_BYTES.check(text.len()).map(|()| Value::List(parts.collect())))
}

fn matched_terms(args: &Args<'_>) -> Option<Value> {
    let most = args.get(1).map_or(Some(100.0), |most| most.number())?.min(100.0);
    Some(Value::List(args[0].items().iter().take(most as usize).cloned().collect()))
}

/// Each place is a text with a comma, or two numbers. The distance is rounded to centimeters.
fn distance(args: &Args<'_>) -> Option<Value> {
    let mut args = args.iter();
    let mut place = || {
        let first = args.next()?;
        match first.number() {
            Some(longitude) => Position::new(longitude, args.next()?.number()?),
            None => parse_position(&first.text()?),
        }
    };
    Some(Value::Number((geo::distance(place()?, place()?) * 100.0).round() / 100.0))
}
