//! Splits the text of a script into tokens, as far as `confined.rs` needs them. Lua has compiled the text before.

/// A token of Lua 5.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Token<'a> {
    /// A name or a keyword.
    Word(&'a [u8]),
    /// A number.
    Number,
    /// A string, with the bytes between its quotes as they are written. A string in long brackets has none.
    Text(&'a [u8]),
    /// A sign of one character.
    Sign(u8),
    /// `==`, `~=`, `<=` or `>=`.
    Comparison,
    /// `..`.
    Concatenation,
}

/// Returns the tokens of a script, without its header and comments. Returns `None` for a text that is no Lua, or has `...`.
pub fn split(mut text: &[u8]) -> Option<Vec<Token<'_>>> {
    let is_of_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let run = |text: &[u8], is_in: &dyn Fn(u8) -> bool| text.iter().take_while(|byte| is_in(**byte)).count();
    if text.starts_with(b"#!") {
        text = &text[run(text, &|byte| byte != b'\n')..];
    }
    let mut tokens = Vec::new();
    loop {
        let (token, len) = match text {
            [] => return Some(tokens),
            [b' ' | b'\t' | b'\r' | b'\n', ..] => (None, 1),
            [b'-', b'-', rest @ ..] => {
                let line = || run(rest, &|byte| byte != b'\n' && byte != b'\r');
                (None, 2 + long_brackets(rest).unwrap_or_else(line))
            }
            [b'[', b'[' | b'=', ..] => (Some(Token::Text(b"")), long_brackets(text)?),
            [quote @ (b'"' | b'\''), rest @ ..] => {
                let len = quoted(*quote, rest)?;
                (Some(Token::Text(&rest[..len])), len + 2)
            }
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
                let digits = run(text, &|byte| byte.is_ascii_digit() || byte == b'.');
                // Behind the sign of an exponent, a dot is no part of the number.
                let len =
                    digits + if matches!(text[digits..], [b'e' | b'E', b'+' | b'-', ..]) { 2 } else { 0 };
                (Some(Token::Number), len + run(&text[len..], &is_of_word))
            }
            [b'.', b'.', b'.', ..] => return None,
            [b'=' | b'~' | b'<' | b'>', b'=', ..] => (Some(Token::Comparison), 2),
            [b'.', b'.', ..] => (Some(Token::Concatenation), 2),
            [first, ..] if is_of_word(*first) => {
                let len = run(text, &is_of_word);
                (Some(Token::Word(&text[..len])), len)
            }
            [sign, ..] if sign.is_ascii_punctuation() => (Some(Token::Sign(*sign)), 1),
            _ => return None,
        };
        tokens.extend(token);
        text = &text[len..];
    }
}

/// Returns the length of what stands in front of the closing quote.
fn quoted(quote: u8, text: &[u8]) -> Option<usize> {
    let mut at = 0;
    while *text.get(at)? != quote {
        at += 1 + usize::from(text[at] == b'\\');
    }
    Some(at)
}

/// Returns the length of the `[==[ .. ]==]` with which a text begins, if it does.
fn long_brackets(text: &[u8]) -> Option<usize> {
    let level = text.strip_prefix(b"[")?.iter().take_while(|byte| **byte == b'=').count();
    let inner = text[1 + level..].strip_prefix(b"[")?;
    let closing = [b"]", &text[1..=level], b"]"].concat();
    let len = inner.windows(closing.len()).position(|window| window == closing)?;
    Some(len + 2 * closing.len())
}
