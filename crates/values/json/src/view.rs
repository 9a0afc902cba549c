//! A value as it is read, whatever the form of its document is.
//!
//! Members have ranks as elements have, in the order in which they were added.

use crate::compact::{Cursor, Groups};
use crate::tree::{Container, Items, Leaf};
use crate::{Number, text};
use std::borrow::Cow;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// `null`.
    Null,
    /// `true` or `false`.
    Boolean,
    /// A [`Number::Integer`].
    Integer,
    /// A [`Number::Float`].
    Number,
    /// A string.
    String,
    /// An array.
    Array,
    /// An object.
    Object,
}

impl Type {
    /// Returns what JSON.TYPE answers.
    pub fn name(self) -> &'static str {
        match self {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Integer => "integer",
            Type::Number => "number",
            Type::String => "string",
            Type::Array => "array",
            Type::Object => "object",
        }
    }
}

/// A value in a document.
#[derive(Clone, Copy)]
pub struct Json<'a>(pub(crate) Form<'a>);

#[derive(Clone, Copy)]
pub(crate) enum Form<'a> {
    Text(&'a [u8], Groups<'a>),
    Leaf(&'a Leaf),
    Container(&'a Container),
}

/// A member of an object or an element of an array.
#[derive(Clone, Copy)]
pub struct Child<'a> {
    /// The name of a member, still escaped: see [`crate::unescape`].
    pub name: &'a [u8],
    /// The value.
    pub value: Json<'a>,
}

impl<'a> Json<'a> {
    /// Views normalized text.
    pub(crate) fn of(text: &'a [u8]) -> Json<'a> {
        Json(Form::Text(text, Groups::default()))
    }

    /// Returns the text, if the value lies in one piece. All but large arrays and objects do.
    #[inline]
    pub fn text(self) -> Option<&'a [u8]> {
        match self.0 {
            Form::Text(text, _) => Some(text),
            Form::Leaf(leaf) => Some(leaf.text()),
            Form::Container(_) => None,
        }
    }

    /// Returns the length of the text.
    pub fn text_len(self) -> usize {
        match self.0 {
            Form::Text(text, _) => text.len(),
            Form::Leaf(leaf) => leaf.text().len(),
            Form::Container(container) => container.text_len(),
        }
    }

    /// Appends the text.
    pub fn print(self, into: &mut Vec<u8>) {
        self.each_part(&mut |part| into.extend_from_slice(part));
    }

    /// Hands out the text, part by part.
    pub fn each_part(self, take: &mut impl FnMut(&'a [u8])) {
        match self.0 {
            Form::Text(text, _) => take(text),
            Form::Leaf(leaf) => take(leaf.text()),
            Form::Container(container) => container.each_part(take),
        }
    }

    /// Returns the bytes of memory that the value takes.
    pub fn memory(self) -> usize {
        match self.0 {
            Form::Container(container) => container.memory(),
            _ => self.text_len(),
        }
    }

    /// Returns the most bytes that are read to find one child, or all of them.
    #[inline]
    pub fn scanned_bytes(self) -> usize {
        self.text().filter(|text| text::is_container(text)).map_or(0, <[u8]>::len)
    }

    #[inline]
    fn first_byte(self) -> u8 {
        match self.0 {
            Form::Text(text, _) => text[0],
            Form::Leaf(leaf) => leaf.text()[0],
            Form::Container(container) => container.brackets()[0],
        }
    }

    /// Returns the type.
    pub fn type_of(self) -> Type {
        match self.first_byte() {
            b'n' => Type::Null,
            b't' | b'f' => Type::Boolean,
            b'"' => Type::String,
            b'[' => Type::Array,
            b'{' => Type::Object,
            _ if matches!(self.number(), Some(Number::Integer(_))) => Type::Integer,
            _ => Type::Number,
        }
    }

    /// Returns whether the value is an array.
    pub fn is_array(self) -> bool {
        self.first_byte() == b'['
    }

    /// Returns whether the value is an object.
    pub fn is_object(self) -> bool {
        self.first_byte() == b'{'
    }

    /// Returns whether the value is an array or an object.
    pub fn is_container(self) -> bool {
        matches!(self.first_byte(), b'[' | b'{')
    }

    /// Returns the value if it is `true` or `false`.
    pub fn boolean(self) -> Option<bool> {
        matches!(self.first_byte(), b't' | b'f').then(|| self.first_byte() == b't')
    }

    /// Returns the value if it is a number.
    pub fn number(self) -> Option<Number> {
        self.text().filter(|text| matches!(text[0], b'-' | b'0'..=b'9')).map(Number::read)
    }

    /// Returns what stands between the quotes, if the value is a string.
    pub(crate) fn escaped(self) -> Option<&'a [u8]> {
        self.text().filter(|text| text[0] == b'"').map(|text| &text[1..text.len() - 1])
    }

    /// Returns the value if it is a string.
    pub fn string(self) -> Option<Cow<'a, [u8]>> {
        self.escaped().map(text::unescape)
    }

    /// Returns the length in bytes, if the value is a string.
    pub fn string_len(self) -> Option<usize> {
        let escaped = self.escaped()?;
        Some(if let Form::Leaf(leaf) = self.0 { leaf.string_len() } else { text::unescaped_len(escaped) })
    }

    /// Returns the number of children.
    pub fn count(self) -> usize {
        match (self.0, self.cursor()) {
            (Form::Container(container), _) => container.len(),
            (_, Some(mut cursor)) => {
                cursor.seek(usize::MAX);
                cursor.rank()
            }
            _ => 0,
        }
    }

    /// Returns the children. A value that is no array and no object has none.
    pub fn children(self) -> Children<'a> {
        self.children_from(0)
    }

    /// Returns the children from this rank on.
    pub(crate) fn children_from(self, rank: usize) -> Children<'a> {
        Children(match (self.0, self.cursor()) {
            (Form::Container(container), _) => Source::Tree(container.items_from(rank)),
            (_, Some(mut cursor)) => {
                cursor.seek(rank);
                Source::Text(cursor)
            }
            _ => Source::None,
        })
    }

    /// Returns the value of the child with this rank.
    pub(crate) fn child(self, rank: usize) -> Option<Json<'a>> {
        self.children_from(rank).next().map(|child| child.value)
    }

    /// Returns the rank and the value of the member with this escaped name.
    pub(crate) fn member(self, name: &[u8]) -> Option<(usize, Json<'a>)> {
        if !self.is_object() {
            return None;
        }
        if let Form::Container(container) = self.0 {
            return container.member(name);
        }
        let mut cursor = self.cursor()?;
        cursor.find(name);
        let rank = cursor.rank();
        cursor.take().map(|(_, text, groups)| (rank, Json(Form::Text(text, groups))))
    }

    #[inline]
    fn cursor(self) -> Option<Cursor<'a>> {
        let groups = if let Form::Text(_, groups) = self.0 { groups } else { Groups::default() };
        self.text().filter(|text| text::is_container(text)).map(|text| Cursor::new(text, groups))
    }
}

/// The children of a value, in their order.
pub struct Children<'a>(Source<'a>);

enum Source<'a> {
    None,
    Text(Cursor<'a>),
    Tree(Items<'a>),
}

impl<'a> Iterator for Children<'a> {
    type Item = Child<'a>;

    #[inline]
    fn next(&mut self) -> Option<Child<'a>> {
        match &mut self.0 {
            Source::None => None,
            Source::Text(cursor) => cursor.take().map(|(label, text, groups)| Child {
                name: text::name_of(label),
                value: Json(Form::Text(text, groups)),
            }),
            Source::Tree(items) => items.next(),
        }
    }
}
