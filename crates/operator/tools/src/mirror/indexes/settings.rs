//! The lists of FT.INFO, in which names alternate with values, and flags stand alone.

use resp::Response;
use std::collections::BTreeMap;

/// The value of a flag that stands alone.
static SET: Response = Response::Integer(1);

/// The entries of a list that have not been taken yet, by their names in upper case.
#[derive(Default)]
pub struct Settings<'a>(BTreeMap<String, &'a Response>);

impl<'a> Settings<'a> {
    /// Reads a list. Each of the `flags` stands alone, as Redis writes them, or has 0 or 1 behind it, as valkey-search does.
    pub fn read(list: &'a Response, flags: &[&str]) -> Result<Settings<'a>, String> {
        let Response::Array(items) = list else { return Err("FT.INFO has no list where one belongs".into()) };
        let (mut items, mut settings) = (items.iter().peekable(), Settings::default());
        while let Some(name) = items.next() {
            let name = text(name).ok_or("FT.INFO has no name where one belongs")?;
            let name = String::from_utf8_lossy(&name).to_ascii_uppercase();
            let is_flag = flags.contains(&name.as_str());
            let value =
                items.next_if(|value| !is_flag || matches!(text(value).as_deref(), Some(b"0" | b"1")));
            settings.0.insert(name, value.unwrap_or(&SET));
        }
        Ok(settings)
    }

    /// Replaces an entry that is a list by the entries of that list.
    pub fn unfold(&mut self, name: &str) -> Result<(), String> {
        if let Some(list @ Response::Array(_)) = self.0.get(name).copied() {
            self.0.remove(name);
            self.0.extend(Settings::read(list, &[])?.0);
        }
        Ok(())
    }

    /// Gives an entry another name, if the list has it.
    pub fn rename(&mut self, from: &str, to: &str) {
        if let Some(value) = self.take(from) {
            self.0.insert(to.into(), value);
        }
    }

    /// Returns whether an entry is left.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Takes an entry.
    pub fn take(&mut self, name: &str) -> Option<&'a Response> {
        self.0.remove(name)
    }

    /// Takes a text or an integer.
    pub fn text(&mut self, name: &str) -> Result<Option<Vec<u8>>, String> {
        self.converted(name, text)
    }

    /// Takes a text or an integer that has to be there.
    pub fn required(&mut self, name: &str) -> Result<Vec<u8>, String> {
        self.text(name)?.ok_or_else(|| missing(name))
    }

    /// Takes a list of texts.
    pub fn texts(&mut self, name: &str) -> Result<Option<Vec<Vec<u8>>>, String> {
        self.converted(name, texts)
    }

    /// Takes a flag, and returns whether it is set.
    pub fn flag(&mut self, name: &str) -> bool {
        self.take(name).and_then(text).is_some_and(|value| matches!(&value[..], b"1" | b"true"))
    }

    /// Takes a number, and returns it unless it is the default. Servers keep and print different numbers of digits, so a fraction
    /// is rounded to single precision.
    pub fn number(&mut self, name: &str, default: f32) -> Result<Option<Vec<u8>>, String> {
        let parse = |value: &Response| String::from_utf8(text(value)?).ok()?.parse::<f64>().ok();
        let write = |number: f64| match number.fract() == 0.0 {
            true => number.to_string().into_bytes(),
            false => (number as f32).to_string().into_bytes(),
        };
        Ok(self.converted(name, parse)?.filter(|&number| number as f32 != default).map(write))
    }

    /// Fails if an entry is left, since a copy without it might find other documents.
    pub fn finish(self) -> Result<(), String> {
        self.0.keys().next().map_or(Ok(()), |name| Err(format!("the option {name:?} is unknown")))
    }

    fn converted<T>(&mut self, name: &str, convert: fn(&Response) -> Option<T>) -> Result<Option<T>, String> {
        let unreadable = || format!("FT.INFO has an unreadable value for {name}");
        self.take(name).map(|value| convert(value).ok_or_else(unreadable)).transpose()
    }
}

fn text(value: &Response) -> Option<Vec<u8>> {
    match value {
        Response::Text(text) => Some(text.clone()),
        Response::Integer(number) => Some(number.to_string().into_bytes()),
        _ => None,
    }
}

/// Returns the items of a list of texts.
pub fn texts(list: &Response) -> Option<Vec<Vec<u8>>> {
    let Response::Array(items) = list else { return None };
    items.iter().map(text).collect()
}

/// Returns an option with its value as arguments, or none without a value.
pub fn option(name: &str, value: Option<Vec<u8>>) -> Vec<Vec<u8>> {
    value.map_or_else(Vec::new, |value| vec![name.into(), value])
}

/// Returns an option, the number of its values and the values as arguments.
pub fn counted(name: impl Into<Vec<u8>>, values: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    [vec![name.into(), values.len().to_string().into()], values].concat()
}

/// Returns the reason for an entry that FT.INFO lacks.
pub fn missing(name: &str) -> String {
    format!("FT.INFO of this server does not tell {name}")
}
