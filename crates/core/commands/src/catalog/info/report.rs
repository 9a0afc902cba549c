//! The report of a node: named values with their types, in sections. INFO prints it as text, and the admin port as metrics.
//!
//! ```text
//!     # Commandstats                          a section
//!     cmdstat_get:calls=2,usec=9              a field with the name `cmdstat_`, the label `get`, and a row as its value
//! ```

use state::statistics::Latencies;
use std::borrow::Cow;
use std::fmt::{self, Display, Write};

/// The value of a field.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A whole number.
    Integer(i128),
    /// A number, and how many of its decimals INFO shows.
    Decimal(f64, usize),
    /// A percentage, which INFO shows with its sign.
    Percent(f64),
    /// A time in microseconds, which counts and is shown as seconds.
    Micros(u64),
    /// Whether something is good, and INFO's word for that.
    Status(bool, &'static str),
    /// Anything else.
    Text(Cow<'static, str>),
    /// Several values, each with its name.
    Row(Vec<(Cow<'static, str>, Value)>),
}

impl Value {
    /// Makes a number that INFO shows with two decimals.
    pub(super) fn two_digits(number: f64) -> Value {
        Value::Decimal(number, 2)
    }

    /// Makes a status that INFO shows as `ok` or `err`.
    pub(super) fn status(is_good: bool) -> Value {
        Value::Status(is_good, if is_good { "ok" } else { "err" })
    }

    /// Returns the value as a number, if it is one. A status is 1 if it is good.
    pub fn number(&self) -> Option<f64> {
        match *self {
            Value::Integer(number) => Some(number as f64),
            Value::Decimal(number, _) | Value::Percent(number) => Some(number),
            Value::Micros(us) => Some(us as f64 / 1e6),
            Value::Status(is_good, _) => Some(u8::from(is_good).into()),
            Value::Text(_) | Value::Row(_) => None,
        }
    }

    /// Returns the values of a row with their names. Any other value has none.
    pub fn columns(&self) -> &[(Cow<'static, str>, Value)] {
        match self {
            Value::Row(columns) => columns,
            _ => &[],
        }
    }

    /// Returns the value with this name in a row.
    pub fn get(&self, column: &str) -> Option<&Value> {
        self.columns().iter().find(|(name, _)| name == column).map(|(_, value)| value)
    }
}

impl Display for Value {
    /// Writes the value as INFO shows it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Integer(number) => write!(f, "{number}"),
            Value::Decimal(number, digits) => write!(f, "{number:.digits$}"),
            Value::Percent(number) => write!(f, "{number:.2}%"),
            Value::Micros(us) => write!(f, "{}.{:06}", us / 1_000_000, us % 1_000_000),
            Value::Status(_, word) => f.write_str(word),
            Value::Text(text) => f.write_str(text),
            Value::Row(columns) => columns.iter().enumerate().try_for_each(|(at, (name, value))| {
                write!(f, "{}{name}={value}", if at == 0 { "" } else { "," })
            }),
        }
    }
}

macro_rules! from_integers {
    ($($integer:ty),*) => {$(
        impl From<$integer> for Value {
            fn from(number: $integer) -> Value {
                Value::Integer(number as i128)
            }
        }
    )*};
}

from_integers!(u8, u16, u32, u64, usize, i32, i64, i128);

impl From<&'static str> for Value {
    fn from(text: &'static str) -> Value {
        Value::Text(text.into())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Value {
        Value::Text(text.into())
    }
}

impl From<&String> for Value {
    fn from(text: &String) -> Value {
        text.clone().into()
    }
}

#[derive(Clone, Debug)]
struct Field {
    name: Cow<'static, str>,
    /// Tells apart the rows that have one name.
    label: String,
    value: Value,
}

#[derive(Clone, Debug)]
struct Section {
    /// INFO does not show a section without a title.
    title: Option<&'static str>,
    fields: Vec<Field>,
}

/// The facts and counters of a node at one time.
#[derive(Clone, Debug, Default)]
pub struct Report {
    sections: Vec<Section>,
    /// How long the calls of each command took, if the report has the section `latencystats`.
    pub latencies: Latencies,
}

impl Report {
    /// Returns the value of the field with this name.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.fields().find(|field| field.name == name && field.label.is_empty()).map(|field| &field.value)
    }

    /// Returns the labels and values of the rows with this name, such as `cmdstat_` or `db`.
    pub fn rows<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, &'a Value)> {
        self.fields().filter(move |field| field.name == name).map(|field| (&*field.label, &field.value))
    }

    /// Returns the reply of INFO.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for Section { title, fields } in &self.sections {
            let Some(title) = title else { continue };
            text.extend([if text.is_empty() { "" } else { "\r\n" }, "# ", title, "\r\n"]);
            for Field { name, label, value } in fields {
                text.push_str(name);
                // Characters that would break a line or a field are replaced, as in Redis.
                text.extend(label.chars().map(|c| if "#:\n\r".contains(c) { '_' } else { c }));
                write!(text, ":{value}\r\n").expect("a string takes all that is written");
            }
        }
        text
    }

    /// Begins a section.
    pub(super) fn section(&mut self, title: &'static str) {
        self.sections.push(Section { title: Some(title), fields: Vec::new() });
    }

    /// Begins a section that INFO does not show.
    pub(super) fn unlisted_section(&mut self) {
        self.sections.push(Section { title: None, fields: Vec::new() });
    }

    /// Adds a field to the last section.
    pub(super) fn field(&mut self, name: impl Into<Cow<'static, str>>, value: impl Into<Value>) {
        self.push(Field { name: name.into(), label: String::new(), value: value.into() });
    }

    /// Adds a number of bytes, and a second field with the same number in a readable form.
    pub(super) fn bytes(&mut self, name: &'static str, bytes: u64) {
        self.field(name, bytes);
        self.field(format!("{name}_human"), human(bytes));
    }

    /// Adds one of the rows that have this name.
    pub(super) fn row<N: Into<Cow<'static, str>>>(
        &mut self,
        name: &'static str,
        label: impl ToString,
        columns: impl IntoIterator<Item = (N, Value)>,
    ) {
        let value = Value::Row(columns.into_iter().map(|(name, value)| (name.into(), value)).collect());
        self.push(Field { name: name.into(), label: label.to_string(), value });
    }

    fn push(&mut self, field: Field) {
        self.sections.last_mut().expect("a section has begun").fields.push(field);
    }

    fn fields(&self) -> impl Iterator<Item = &Field> {
        self.sections.iter().flat_map(|section| &section.fields)
    }
}

/// Formats a number of bytes with a unit.
pub(super) fn human(bytes: u64) -> String {
    const UNITS: &[char] = &['K', 'M', 'G', 'T', 'P'];
    if bytes < 1024 {
        return format!("{bytes}B");
    }
    // 1024 is the first number with the first unit, 1024 * 1024 the first with the second.
    let unit = (bytes.ilog2() as usize / 10).min(UNITS.len());
    format!("{:.2}{}", bytes as f64 / 1024_f64.powi(unit as i32), UNITS[unit - 1])
}
