//! Finding the end of a value without decoding it.
//!
//! The layout of each kind consists of a few tokens. The bytes of strings, and most others, are skipped as they come.
//! Lengths are read when they are complete.
//!
//! A value that passes here may still be refused when it is decoded.

use crate::Corrupt;
use crate::blob;
use crate::decode_template::{NAMES_IN_LISTPACK, NAMES_ONE_BY_ONE};
use crate::module::tag;
use crate::read::{Reader, StringForm};
use crate::value::kind;
use datatypes::listpack::Listpack;

/// A token of the layout.
#[derive(Clone, Copy)]
enum Token {
    Length,
    String,
    /// This many bytes.
    Bytes(usize),
    /// A score as text. Its first byte is its length.
    Score,
    /// A count, and these tokens as many times.
    Many(&'static [Token]),
    /// The expiry time of a set's member: a length that is 0 if the member never expires.
    MemberExpiry,
    /// A listpack with the members of a set and their expiry times. It is read at once.
    ExpiringMembers,
    /// The values of a module, up to a 0.
    ModuleValues,
    /// The elements of an array, and before them their count and the place of the next one.
    ArrayElements,
    /// An element of an array: its type and its value.
    ArrayElement,
    /// The names of a hash's fields, and then the values: one by one, or in a single listpack.
    NamesAndValues {
        in_listpack: bool,
    },
}

use Token::{Bytes, Length, Many, Score};

const BLOB: &[Token] = &[Token::String];
const STRINGS: &[Token] = &[Many(BLOB)];
/// The pending entries of a group; then those of one of its consumers.
const PENDING: Token = Many(&[Bytes(16 + 8), Length]);
const OWNED: Token = Many(&[Bytes(16)]);
/// What the producers of a stream have sent.
const PRODUCERS: Token = Many(&[Token::String, Many(&[Token::String, Length, Length])]);
/// The number of a module, and its values.
const MODULE: &[Token] = &[Length, Token::ModuleValues];

fn layout(of: u8) -> Option<&'static [Token]> {
    const NODES: Token = Many(&[Token::String, Token::String]);
    Some(match of {
        kind::STRING
        | kind::HASH_ZIPMAP..=kind::HASH_ZIPLIST
        | kind::HASH_LISTPACK
        | kind::SORTED_SET_LISTPACK
        | kind::SET_LISTPACK
        | kind::HASH_EXPIRING_LISTPACK_DRAFT => BLOB,
        kind::LIST | kind::SET | kind::LIST_ZIPLISTS => STRINGS,
        kind::SET_EXPIRING => &[Bytes(8), Many(&[Token::MemberExpiry, Token::String])],
        kind::SET_EXPIRING_LISTPACK => &[Bytes(8), Token::ExpiringMembers],
        kind::HASH_TEMPLATE => &[Token::NamesAndValues { in_listpack: false }],
        kind::HASH_TEMPLATE_LISTPACK => &[Token::NamesAndValues { in_listpack: true }],
        kind::MODULE => MODULE,
        kind::ARRAY => &[Token::ArrayElements],
        kind::PATH_HASH => &[Many(&[Token::String, Many(&[Token::String, Token::String])])],
        kind::BITMAP => &[Length, Token::String],
        kind::RATE_LIMIT => &[Length],
        kind::SORTED_SET_TEXT => &[Many(&[Token::String, Score])],
        kind::SORTED_SET => &[Many(&[Token::String, Bytes(8)])],
        kind::HASH => &[Many(&[Token::String, Token::String])],
        kind::LIST_LISTPACKS => &[Many(&[Length, Token::String])],
        kind::HASH_EXPIRING_DRAFT => &[Many(&[Length, Token::String, Token::String])],
        kind::HASH_OF_VALKEY => &[Many(&[Token::String, Token::String, Bytes(8)])],
        kind::HASH_EXPIRING => &[Bytes(8), Many(&[Length, Token::String, Token::String])],
        kind::HASH_EXPIRING_LISTPACK => &[Bytes(8), Token::String],
        kind::STREAM => {
            const CONSUMERS: Token = Many(&[Token::String, Bytes(8), OWNED]);
            const GROUPS: Token = Many(&[Token::String, Length, Length, PENDING, CONSUMERS]);
            &[NODES, Length, Length, Length, GROUPS]
        }
        kind::STREAM_2 => {
            const CONSUMERS: Token = Many(&[Token::String, Bytes(8), OWNED]);
            const GROUPS: Token = Many(&[Token::String, Length, Length, Length, PENDING, CONSUMERS]);
            &[NODES, Length, Length, Length, Length, Length, Length, Length, Length, GROUPS]
        }
        kind::STREAM_3 => {
            const CONSUMERS: Token = Many(&[Token::String, Bytes(8 + 8), OWNED]);
            const GROUPS: Token = Many(&[Token::String, Length, Length, Length, PENDING, CONSUMERS]);
            &[NODES, Length, Length, Length, Length, Length, Length, Length, Length, GROUPS]
        }
        kind::STREAM_4 => {
            const CONSUMERS: Token = Many(&[Token::String, Bytes(8 + 8), OWNED]);
            const GROUPS: Token = Many(&[Token::String, Length, Length, Length, PENDING, CONSUMERS]);
            &[
                NODES, Length, Length, Length, Length, Length, Length, Length, Length, GROUPS, Length,
                Length, PRODUCERS, Length, Length,
            ]
        }
        kind::STREAM_5 => {
            const CONSUMERS: Token = Many(&[Token::String, Bytes(8 + 8), OWNED]);
            const GROUPS: Token = Many(&[Token::String, Length, Length, Length, PENDING, CONSUMERS, OWNED]);
            &[
                NODES, Length, Length, Length, Length, Length, Length, Length, Length, GROUPS, Length,
                Length, PRODUCERS, Length, Length,
            ]
        }
        _ => return None,
    })
}

/// Tokens that are being skipped.
#[derive(Clone, Copy)]
struct Level {
    tokens: &'static [Token],
    /// The index of the next token.
    at: usize,
    /// How many times the tokens are still to come, with this time.
    times: u64,
}

/// The deepest layout is that of a stream: groups, consumers, entries.
const DEPTH: usize = 4;

/// The state of skipping a value.
pub(super) struct Skip {
    levels: [Level; DEPTH],
    depth: usize,
    /// How many bytes to skip without reading them.
    bytes: usize,
    has_expiring_members: bool,
}

impl Skip {
    /// Returns the state at the beginning of a value of this kind.
    pub(super) fn new(kind: u8) -> Result<Skip, Corrupt> {
        let tokens = layout(kind).ok_or(Corrupt::Type(kind & !kind::OF_VALKEY))?;
        Ok(Skip::over(tokens, 1))
    }

    /// Returns the state before so many strings.
    pub(super) fn strings(count: u64) -> Skip {
        Skip::over(BLOB, count)
    }

    /// Returns the state before the values of a module.
    pub(super) fn module_values() -> Skip {
        Skip::over(&[Token::ModuleValues], 1)
    }

    fn over(tokens: &'static [Token], times: u64) -> Skip {
        let depth = usize::from(times > 0);
        Skip { levels: [Level { tokens, at: 0, times }; DEPTH], depth, bytes: 0, has_expiring_members: false }
    }

    /// Returns whether the value is a set, and one of the members that have been skipped expires.
    pub(super) fn has_expiring_members(&self) -> bool {
        self.has_expiring_members
    }

    /// Skips the bytes of the value that are there. Returns whether the value is complete.
    ///
    /// Stops behind the first member that expires. So the caller learns of it before a mistake that follows, however many
    /// bytes are there.
    pub(super) fn advance(&mut self, input: &mut Reader<'_>) -> Result<bool, Corrupt> {
        loop {
            let there = self.bytes.min(input.remaining());
            input.take(there)?;
            self.bytes -= there;
            if self.bytes > 0 {
                return Ok(false);
            }
            let Some(last) = self.depth.checked_sub(1) else { return Ok(true) };
            let level = &mut self.levels[last];
            let Some(&token) = level.tokens.get(level.at) else {
                level.at = 0;
                level.times -= 1;
                self.depth -= usize::from(level.times == 0);
                continue;
            };
            let (start, had_expiring_members) = (input.position(), self.has_expiring_members);
            match self.read(token, input) {
                Ok(is_over) => {
                    self.levels[last].at += usize::from(is_over);
                    if self.has_expiring_members && !had_expiring_members {
                        return Ok(false);
                    }
                }
                Err(Corrupt::Truncated) => {
                    input.set_position(start);
                    return Ok(false);
                }
                Err(reason) => return Err(reason),
            }
        }
    }

    /// Reads a token, or the next part of it. Returns whether the token is over.
    fn read(&mut self, token: Token, input: &mut Reader<'_>) -> Result<bool, Corrupt> {
        match token {
            Token::Length => drop(input.length()?),
            Token::Bytes(count) => self.bytes = count,
            Token::String => self.bytes = string_bytes(input)?,
            // The highest numbers are no lengths: they stand for infinity and "not a number".
            Token::Score => {
                self.bytes = Some(input.byte()?).filter(|&count| count < 253).map_or(0, usize::from)
            }
            Token::Many(tokens) => {
                let times = input.length()?;
                self.push(tokens, times);
            }
            Token::MemberExpiry => self.has_expiring_members |= input.length()? != 0,
            Token::ExpiringMembers => {
                let pack = input.listpack()?;
                self.has_expiring_members = Listpack::validate(&pack).is_some_and(blob::expires);
            }
            Token::ModuleValues => match module_value(input)? {
                Some(bytes) => {
                    self.bytes = bytes;
                    return Ok(false);
                }
                None => return Ok(true),
            },
            Token::ArrayElements => {
                let times = input.length()?;
                if input.length()? == 1 {
                    input.length()?;
                }
                self.push(&[Length, Token::ArrayElement], times);
            }
            Token::ArrayElement => {
                self.bytes = match input.length()? {
                    0 | 3 => string_bytes(input)?,
                    1 | 2 => 8,
                    other => return Err(Corrupt::Container(other)),
                }
            }
            Token::NamesAndValues { in_listpack } => {
                let (names, still_to_come) = match input.length()? {
                    NAMES_IN_LISTPACK => {
                        let pack = input.listpack()?;
                        let pack = Listpack::validate(&pack).ok_or(Corrupt::Listpack)?;
                        (pack.iter().count() as u64, 0)
                    }
                    NAMES_ONE_BY_ONE => {
                        let names = input.length()?;
                        (names, names)
                    }
                    _ => return Err(Corrupt::Template("the form of its names is not known")),
                };
                self.push(BLOB, still_to_come.saturating_add(if in_listpack { 1 } else { names }));
            }
        }
        Ok(true)
    }

    /// Lets these tokens follow so many times.
    fn push(&mut self, tokens: &'static [Token], times: u64) {
        if times > 0 {
            self.levels[self.depth] = Level { tokens, at: 0, times };
            self.depth += 1;
        }
    }
}

/// Reads the prefix of a string. Returns how many bytes follow.
fn string_bytes(input: &mut Reader<'_>) -> Result<usize, Corrupt> {
    Ok(match input.string_form()? {
        StringForm::Uncompressed(count) | StringForm::Integer(count) | StringForm::Compressed(count, _) => {
            count
        }
    })
}

/// Reads the type of a module's next value, and its prefix or all of it. Returns how many bytes follow, or `None` if there is
/// no value any more.
pub(super) fn module_value(input: &mut Reader<'_>) -> Result<Option<usize>, Corrupt> {
    Ok(Some(match input.length()? {
        tag::END => return Ok(None),
        tag::SIGNED | tag::UNSIGNED => {
            input.length()?;
            0
        }
        tag::FLOAT => 4,
        tag::DOUBLE => 8,
        tag::STRING => string_bytes(input)?,
        other => return Err(Corrupt::Container(other)),
    }))
}
