//! The option FPHA of JSON.SET, which names the type of the numbers in arrays.
//!
//! A document is text, so a narrow type would save nothing. Numbers have to fit into the type, and are not rounded to it.

use crate::{Error, Fragment, Number, text};

/// A type of floating-point numbers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct FloatType {
    /// The least number that the type would round to infinity.
    overflow: f64,
}

impl FloatType {
    /// Returns the type with this name, in any case.
    pub fn named(name: &[u8]) -> Option<FloatType> {
        let all = [
            ("fp16", 65_520.0),
            ("bf16", (511_u128 << 119) as f64),
            ("fp32", (((1_u128 << 25) - 1) << 103) as f64),
            ("fp64", f64::INFINITY),
        ];
        let (_, overflow) = all.into_iter().find(|(known, _)| name.eq_ignore_ascii_case(known.as_bytes()))?;
        Some(FloatType { overflow })
    }

    /// Parses a value. In an array that has only numbers, and not only integers, all become floats.
    pub fn parse(self, input: &[u8]) -> Result<Fragment, Error> {
        let old = Fragment::parse(input)?;
        let (mut new, mut at) = (Vec::with_capacity(old.text.len()), 0);
        while let Some(&byte) = old.text.get(at) {
            let end = if byte == b'"' { text::string_end(&old.text, at) } else { at + 1 };
            new.extend_from_slice(&old.text[at..end]);
            at = end;
            if let Some(numbers) = (byte == b'[').then(|| floats_at(&old.text[at..])).flatten() {
                self.print(numbers, &mut new)?;
                at += numbers.len();
            }
        }
        Ok(Fragment { text: new, ..old })
    }

    fn print(self, numbers: &[u8], into: &mut Vec<u8>) -> Result<(), Error> {
        for (index, written) in numbers.split(|&byte| byte == b',').enumerate() {
            let float = Number::read(written).to_f64();
            if float.abs() >= self.overflow {
                return Err(Error::OutOfRange);
            }
            into.extend((index > 0).then_some(b','));
            Number::Float(float).print(into);
        }
        Ok(())
    }
}

/// Returns the elements of the array whose bracket is before this text, if they are numbers, and one is a float.
fn floats_at(text: &[u8]) -> Option<&[u8]> {
    let end = text.iter().position(|byte| !matches!(byte, b'0'..=b'9' | b'-' | b'.' | b'e' | b','))?;
    Some(&text[..end]).filter(|numbers| text[end] == b']' && memchr::memchr2(b'.', b'e', numbers).is_some())
}
