//! Turns a command of `calls.txt` into arguments, and makes the keys that it names.

use std::collections::BTreeMap;
use std::fmt;

use super::Outcome;
use super::calls::{Definition, definition, steps};
use super::request::{CURSOR, OWN, error_in};
use super::stage::Stage;
use crate::random::Random;
use crate::reply::{Value, encode};
use crate::values::Args;

/// How large values are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// The number of elements.
    pub count: usize,
    /// The bytes of each.
    pub width: usize,
}

impl Size {
    /// 480 KB. Lua passes at most 8,000 arguments to a command, and an element takes up to three.
    pub const USUAL: Size = Size { count: 1200, width: 400 };
    pub const TINY: Size = Size { count: 12, width: 16 };

    /// Reads a size such as `2000x400`.
    pub fn parse(text: &str) -> Option<Size> {
        let (count, width) = text.split_once('x')?;
        Some(Size { count: count.parse().ok()?, width: width.parse().ok()? })
    }

    pub fn bytes(self) -> usize {
        self.count * self.width
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}x{}", self.count, self.width)
    }
}

/// Random bytes, from which the values are cut.
pub struct Material {
    letters: Vec<u8>,
    /// Words of three letters, each with a blank behind it.
    words: Vec<u8>,
    /// Floats between 0 and 1, in little-endian.
    floats: Vec<u8>,
}

impl Material {
    const BYTES: usize = 1 << 18;

    pub fn new(seed: u64) -> Material {
        let mut random = Random::new(seed);
        let letters: Vec<u8> = (0..Material::BYTES).map(|_| b'a' + random.below(26) as u8).collect();
        let word = |letters: &[u8]| [b'w', letters[1], letters[2], b' '];
        let float = |_| (random.below(1000) as f32 / 1000.0).to_le_bytes();
        let floats = (0..Material::BYTES / 4).flat_map(float).collect();
        Material { words: letters.chunks(4).flat_map(word).collect(), letters, floats }
    }
}

/// Appends `length` bytes of a material. Each index has a place of its own, which is a multiple of four.
fn cut(material: &[u8], index: usize, mut length: usize, out: &mut Vec<u8>) {
    let mut at = index * 4 * 1009 % material.len();
    while length > 0 {
        let piece = &material[at..material.len().min(at + length)];
        out.extend_from_slice(piece);
        (at, length) = (0, length - piece.len());
    }
}

/// Makes the arguments of one call.
pub struct Words<'a> {
    stage: &'a mut Stage,
    size: Size,
    /// The arguments for which the names of the file stand, as far as they have been needed.
    defined: BTreeMap<String, Args>,
}

impl<'a> Words<'a> {
    pub fn new(stage: &'a mut Stage, size: Size) -> Words<'a> {
        Words { stage, size, defined: BTreeMap::new() }
    }

    /// Returns the commands for which these stand. Fails if a key that they name cannot be made.
    pub fn commands(&mut self, steps: &[&str]) -> Outcome<Vec<Args>> {
        let mut commands = Vec::new();
        for step in steps {
            let (step, times) = step.strip_prefix("each ").map_or((*step, 1), |step| (step, self.size.count));
            let words = split(step);
            for index in 1..=times {
                commands.push(self.command(&words, index)?);
            }
        }
        Ok(commands)
    }

    fn command(&mut self, mut words: &[&str], index: usize) -> Outcome<Args> {
        let mut args = Args::new();
        while let Some((&word, rest)) = words.split_first() {
            words = rest;
            if word != "[" {
                self.word(word, index, &mut args)?;
                continue;
            }
            let end = rest.iter().position(|word| *word == "]").ok_or("a bracket is not closed")?;
            for index in 1..=self.size.count {
                rest[..end].iter().try_for_each(|word| self.word(word, index, &mut args))?;
            }
            words = &rest[end + 1..];
        }
        Ok(args)
    }

    fn word(&mut self, mut word: &str, index: usize, args: &mut Args) -> Outcome {
        let mut arg = Vec::new();
        while let Some((before, (name, after))) =
            word.split_once('<').and_then(|(before, rest)| Some((before, rest.split_once('>')?)))
        {
            arg.extend_from_slice(before.as_bytes());
            word = after;
            if self.append_built_in(name, index, &mut arg) {
                continue;
            }
            for (number, part) in self.define(name)?.iter().enumerate() {
                if number > 0 {
                    args.push(std::mem::take(&mut arg));
                }
                arg.extend_from_slice(part);
            }
        }
        arg.extend_from_slice(word.as_bytes());
        args.push(arg);
        Ok(())
    }

    /// Appends the bytes for which a name stands. Returns false if the name is not built in.
    fn append_built_in(&mut self, name: &str, index: usize, out: &mut Vec<u8>) -> bool {
        let (Size { count, width }, material) = (self.size, &*self.stage.material);
        match name {
            "own" => out.extend_from_slice(OWN),
            "cursor" => out.extend_from_slice(CURSOR),
            "outside" => out.extend(self.stage.outside_port().to_string().bytes()),
            "i" => out.extend(index.to_string().bytes()),
            "n" => out.extend(count.to_string().bytes()),
            "bytes" => out.extend(self.size.bytes().to_string().bytes()),
            "dim" => out.extend((width / 4).to_string().bytes()),
            "degrees" => out.extend((index as f32 / count as f32).to_string().bytes()),
            "member" => {
                out.extend(format!("m{index:06}").bytes());
                cut(&material.letters, index, width.saturating_sub(7), out);
            }
            "blob" => cut(&material.letters, index, self.size.bytes(), out),
            "words" => cut(&material.words, index, width, out),
            "vector" => cut(&material.floats, index, width / 4 * 4, out),
            "objects" | "nested" | "members" | "numbers" => {
                for index in 1..=count {
                    let (before, after) = match name {
                        "objects" => (format!(r#"{{"id":{index},"t":""#), "\"},"),
                        "nested" => (format!(r#"{{"id":{index},"on":true,"list":[1,2],"t":""#), "\"},"),
                        "members" => (format!(r#""f{index}":""#), "\","),
                        _ => (format!("{index}.123456789"), ","),
                    };
                    out.extend(before.bytes());
                    cut(&material.letters, index, if name == "numbers" { 0 } else { width }, out);
                    out.extend(after.bytes());
                }
                out.pop();
            }
            _ => return false,
        }
        true
    }

    /// Returns the arguments for a name of the file. The first time, it runs the commands of its definition.
    fn define(&mut self, name: &str) -> Outcome<&Args> {
        if !self.defined.contains_key(name) {
            let definition = definition(name).ok_or(format!("<{name}> is not defined"))?;
            self.defined.insert(name.into(), vec![name.into()]);
            let (Definition::Made(line) | Definition::Reply(line)) = definition;
            let commands = self.commands(&steps(line))?;
            let reply = self.run(&commands).map_err(|why| format!("the making of <{name}> fails: {why}"))?;
            if let Definition::Reply(_) = definition {
                let parts = if let Value::Array(parts) = reply { parts } else { vec![reply] };
                let bytes =
                    |part: Value| if let Value::Bulk(bytes) = part { bytes } else { part.text().into() };
                self.defined.insert(name.into(), parts.into_iter().map(bytes).collect());
            }
        }
        Ok(&self.defined[name])
    }

    /// Runs commands, and returns the last reply.
    fn run(&mut self, commands: &[Args]) -> Outcome<Value> {
        let (client, mut last) = (&mut self.stage.control, Value::Null);
        for chunk in commands.chunks(256) {
            let bytes = chunk.iter().map(|args| encode(args)).collect::<Vec<_>>().concat();
            client.send_raw(&bytes).map_err(|error| error.to_string())?;
            let replies: Vec<_> = chunk.iter().map(|_| client.try_read()).collect();
            for reply in replies {
                last = reply.map_err(|error| error.to_string())?;
                error_in(&last).map_or(Ok(()), Err)?;
            }
        }
        Ok(last)
    }
}

/// Splits a command at the blanks that are not between backticks.
fn split(step: &str) -> Vec<&str> {
    let parts = step.split('`').enumerate();
    parts
        .flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split_whitespace().collect() })
        .collect()
}
