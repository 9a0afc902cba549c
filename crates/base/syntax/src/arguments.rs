//! Splits a line into arguments, and quotes arguments so that they read back unchanged. Configuration files and inline
//! commands use the same rules.
//!
//! Arguments are separated by spaces or tabs. `"..."` may contain spaces, and the escapes `\n \r \t \b \a \xHH`; any
//! other escaped byte stands for itself. In `'...'` only `\'` is an escape. After a closing quote there must be a
//! space, or the end of the line.

/// Returns the arguments of a line, or `None` if its quotes are not balanced.
pub fn split(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut args = Vec::new();
    let mut rest = line;
    loop {
        let blanks = rest.iter().take_while(|byte| is_space(**byte)).count();
        rest = &rest[blanks..];
        if rest.is_empty() {
            return Some(args);
        }
        let (arg, used) = first_argument(rest)?;
        args.push(arg);
        rest = &rest[used..];
    }
}

fn first_argument(text: &[u8]) -> Option<(Vec<u8>, usize)> {
    let mut arg = Vec::new();
    let mut i = 0;
    while i < text.len() {
        match text[i] {
            b' ' | b'\n' | b'\r' | b'\t' => break,
            quote @ (b'"' | b'\'') => {
                // The closing quote ends the argument, even if it began without a quote.
                i += 1 + quoted(&text[i + 1..], quote, &mut arg)?;
                return text.get(i).is_none_or(|byte| is_space(*byte)).then_some((arg, i));
            }
            byte => {
                arg.push(byte);
                i += 1;
            }
        }
    }
    Some((arg, i))
}

/// Reads up to the closing quote. Returns how many bytes that took, with the quote.
fn quoted(text: &[u8], quote: u8, arg: &mut Vec<u8>) -> Option<usize> {
    let mut i = 0;
    loop {
        match text.get(i..)? {
            [] => return None,
            [byte, ..] if *byte == quote => return Some(i + 1),
            [b'\\', b'x', high, low, ..]
                if quote == b'"' && high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                arg.push(hex(*high) << 4 | hex(*low));
                i += 4;
            }
            [b'\\', escaped, ..] if quote == b'"' => {
                arg.push(match escaped {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'b' => 0x08,
                    b'a' => 0x07,
                    other => *other,
                });
                i += 2;
            }
            [b'\\', b'\'', ..] if quote == b'\'' => {
                arg.push(b'\'');
                i += 2;
            }
            [byte, ..] => {
                arg.push(*byte);
                i += 1;
            }
        }
    }
}

fn hex(digit: u8) -> u8 {
    (digit as char).to_digit(16).unwrap_or(0) as u8
}

/// Returns the argument in double quotes, with escapes for everything that is not printable ASCII.
pub fn quote(arg: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(arg.len() + 2);
    text.push(b'"');
    for &byte in arg {
        match byte {
            b'\\' | b'"' => text.extend([b'\\', byte]),
            b'\n' => text.extend(b"\\n"),
            b'\r' => text.extend(b"\\r"),
            b'\t' => text.extend(b"\\t"),
            0x07 => text.extend(b"\\a"),
            0x08 => text.extend(b"\\b"),
            b' '..=b'~' => text.push(byte),
            other => text.extend(other.escape_ascii()),
        }
    }
    text.push(b'"');
    text
}

/// Whether a byte separates arguments.
pub fn is_space(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == 0x0b
}
