//! The first line of a script or library, if it begins with `#!`.
//!
//! ```text
//!     #!lua flags=no-writes,allow-stale      a script
//!     #!lua name=mylib                       a library of functions
//! ```

use crate::functions::{BAD_NAME, is_name};
use resp::{Batch, Limits, Partial};

/// What a script or function declares about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// It writes nothing, so it may run where writes are refused.
    pub no_writes: bool,
    /// It may run while there is too little memory.
    pub allow_oom: bool,
    /// It may run on a replica that has lost its primary.
    pub allow_stale: bool,
    /// It may not run on a node of a cluster.
    pub no_cluster: bool,
    /// It may use keys of several slots.
    pub allow_cross_slot_keys: bool,
}

impl Flags {
    /// Returns the flags that a script declares, if it has a header without an error.
    pub fn of_script(body: &[u8]) -> Option<Flags> {
        of_script(body).ok().and_then(|(flags, _)| flags)
    }

    /// All flags with their names, in the order in which Redis lists them.
    pub fn named(&self) -> [(&'static str, bool); 5] {
        [
            ("no-writes", self.no_writes),
            ("allow-oom", self.allow_oom),
            ("allow-stale", self.allow_stale),
            ("no-cluster", self.no_cluster),
            ("allow-cross-slot-keys", self.allow_cross_slot_keys),
        ]
    }

    /// Sets the flag with this name. Returns whether there is one.
    pub fn set(&mut self, name: &[u8]) -> bool {
        let flag = match name {
            b"no-writes" => &mut self.no_writes,
            b"allow-oom" => &mut self.allow_oom,
            b"allow-stale" => &mut self.allow_stale,
            b"no-cluster" => &mut self.no_cluster,
            b"allow-cross-slot-keys" => &mut self.allow_cross_slot_keys,
            _ => return false,
        };
        *flag = true;
        true
    }
}

/// Returns the flags that a script declares, if it has a header, and the code from the end of that line on. So the lines
/// of the code keep their numbers. An error is the message for the client.
pub fn of_script(body: &[u8]) -> Result<(Option<Flags>, &[u8]), Vec<u8>> {
    if !body.starts_with(b"#!") {
        return Ok((None, body));
    }
    let (line, code) = split(body).ok_or(b"Invalid script shebang")?;
    let words = words(line).ok_or(b"Invalid engine in script shebang")?;
    let mut flags = Flags::default();
    for (i, word) in words.iter().enumerate() {
        if i == 0 {
            if word != b"#!lua" {
                return Err([b"Unexpected engine in script shebang: ", &word[..]].concat());
            }
        } else if let Some(names) = word.strip_prefix(b"flags=") {
            let unknown = |name: &&[u8]| !names.is_empty() && !flags.set(name);
            if let Some(name) = names.split(|&byte| byte == b',').find(unknown) {
                return Err([b"Unexpected flag in script shebang: ", name].concat());
            }
        } else {
            return Err([b"Unknown lua shebang option: ", &word[..]].concat());
        }
    }
    Ok((Some(flags), code))
}

/// Returns the name that a library declares, and its code from the end of the first line on. An error is the message for
/// the client.
pub fn of_library(body: &[u8]) -> Result<(String, &[u8]), Vec<u8>> {
    if !body.starts_with(b"#!") {
        return Err(b"Missing library metadata".to_vec());
    }
    let (line, code) = split(body).ok_or(b"Invalid library metadata")?;
    let words = words(line).ok_or(b"Invalid library metadata")?;
    let mut name = None;
    for word in &words[1..] {
        match word.split_at_checked(5) {
            Some((key, value)) if key.eq_ignore_ascii_case(b"name=") => {
                if name.replace(value).is_some() {
                    return Err(b"Invalid metadata value, name argument was given multiple times".to_vec());
                }
            }
            _ => return Err([b"Invalid metadata value given: ", &word[..]].concat()),
        }
    }
    let name = name.ok_or(b"Library name was not given")?;
    let engine = &words[0][2..];
    match std::str::from_utf8(name) {
        Ok(text) if is_name(name) => {
            if !engine.eq_ignore_ascii_case(b"lua") {
                return Err([b"Engine '", engine, b"' not found"].concat());
            }
            Ok((text.to_owned(), code))
        }
        _ => Err(BAD_NAME.as_bytes().to_vec()),
    }
}

/// Returns the first line, and the rest with the line end.
fn split(body: &[u8]) -> Option<(&[u8], &[u8])> {
    let end = body.iter().position(|&byte| byte == b'\n')?;
    Some(body.split_at(end))
}

/// Splits a line at spaces, with quotes as in a shell. Returns `None` if a quote is not closed.
fn words(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let line = [line, b"\n"].concat();
    let mut batch = Batch::new();
    resp::parse(&line, &mut Partial::default(), &Limits::default(), 1, &mut batch).ok()?;
    (batch.len() == 1).then(|| batch.args(&line, 0).iter().map(<[u8]>::to_vec).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_declare_flags() {
        assert_eq!(of_script(b"return 1"), Ok((None, &b"return 1"[..])));
        let flags = Flags { no_writes: true, allow_stale: true, ..Flags::default() };
        let body = b"#!lua flags=no-writes,allow-stale\nreturn 1";
        assert_eq!(of_script(body), Ok((Some(flags), &b"\nreturn 1"[..])));
        assert_eq!(of_script(b"#!lua\n"), Ok((Some(Flags::default()), &b"\n"[..])));
        assert_eq!(of_script(b"#!lua flags=\n"), Ok((Some(Flags::default()), &b"\n"[..])));
        let error = |body: &str| String::from_utf8(of_script(body.as_bytes()).unwrap_err()).unwrap();
        assert_eq!(error("#!lua"), "Invalid script shebang");
        assert_eq!(error("#!lua \"\n"), "Invalid engine in script shebang");
        assert_eq!(error("#!js\n"), "Unexpected engine in script shebang: #!js");
        assert_eq!(error("#!lua name=x\n"), "Unknown lua shebang option: name=x");
        assert_eq!(error("#!lua flags=a\n"), "Unexpected flag in script shebang: a");
        assert_eq!(error("#!lua flags=no-writes,\n"), "Unexpected flag in script shebang: ");
    }

    #[test]
    fn libraries_declare_a_name() {
        assert_eq!(of_library(b"#!LUA NAME=my_lib1\ncode"), Ok(("my_lib1".to_owned(), &b"\ncode"[..])));
        let error = |body: &str| String::from_utf8(of_library(body.as_bytes()).unwrap_err()).unwrap();
        assert_eq!(error("return 1"), "Missing library metadata");
        assert_eq!(error("#!lua name=x"), "Invalid library metadata");
        assert_eq!(error("#!lua\n"), "Library name was not given");
        assert_eq!(
            error("#!lua name=a name=b\n"),
            "Invalid metadata value, name argument was given multiple times"
        );
        assert_eq!(error("#!lua flags=x\n"), "Invalid metadata value given: flags=x");
        assert_eq!(error("#!lua name=a-b\n"), BAD_NAME);
        assert_eq!(error("#!js name=x\n"), "Engine 'js' not found");
    }
}
