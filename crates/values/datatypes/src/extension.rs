//! Further types, such as JSON and the sketches: all that the rest of the node knows of them.
//!
//! A type implements [`Value`] and describes itself in a [`Kind`]. Records, files, DUMP, moves and scripts need nothing else.
//!
//! ```text
//!     Value::field(0), field(1), .. --> RDB, native snapshot, digest --> Fields --Kind::load--> Extension
//! ```
//!
//! 1. A value is stored as a row of fields, which are those of a module's value in RDB. Equal values have equal fields.
//! 2. The fields that are loaded may be anything. [`Kind::load`] checks every number, and reserves no memory that they do not have.
//! 3. A small value may be just bytes, which lie in the record of its key. Up to four kinds can have such a [`Compact`] form.
//! 4. A value is a function of the commands that it got, so that replicas have equal ones. Reading it changes nothing.
//!
//! Not here: the list of the kinds, which `rdb` has.

use crate::footprint::allocated;
use crate::repack::Repacking;
use std::any::Any;

/// A further type.
#[derive(Debug)]
pub struct Kind {
    /// What TYPE answers.
    pub name: &'static str,
    /// The command whose right a user needs to see a value in the console, in lower case.
    pub read_by: &'static str,
    /// The formats that can be loaded.
    pub formats: &'static [Format],
    /// Makes a value from the fields of one of these formats. It is first called without fields: a kind that then returns
    /// [`Loaded::Unfinished`] gets the fields as they come, and may have any number of them.
    pub load: fn(Format, &mut Fields) -> Result<Loaded, Invalid>,
    /// The compact form, if the type has one.
    pub compact: Option<Compact>,
}

/// The name and the version under which a value stands in RDB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    /// Nine letters, digits, `-` or `_`.
    pub name: &'static str,
    /// The version, below 1024.
    pub version: u16,
}

impl Format {
    /// Returns whether only Ringslot reads the format. The names of all such formats begin alike.
    pub fn is_own(self) -> bool {
        self.name.starts_with("RSlot-")
    }
}

/// The compact form of a type. A value in this form is stored as one string field, in the first format of its kind.
#[derive(Clone, Copy, Debug)]
pub struct Compact {
    /// The number, below four, by which a record names the kind.
    pub form: u8,
    /// Returns that string, from the bytes in the record.
    pub text: fn(&[u8]) -> &[u8],
}

/// The name and the value of a label.
pub type Label = (Box<[u8]>, Box<[u8]>);

/// A value on the heap.
pub trait Value: Any + Send + Sync {
    /// Returns the type.
    fn kind(&self) -> &'static Kind;

    /// Returns the format in which the value is stored.
    fn format(&self) -> Format {
        self.kind().formats[0]
    }

    /// Returns the bytes that the value takes, itself included ([`crate::footprint`]). Every change asks, so this must not walk a large value.
    fn memory(&self) -> usize;

    /// Returns a copy.
    fn copy(&self) -> Box<dyn Value>;

    /// Returns the labels by which the keyspace finds the value. They must not change while the value is under a key.
    fn labels(&self) -> &[Label] {
        &[]
    }

    /// Returns whether a change of the value may change another key, of which `is_meant` holds.
    fn links_to(&self, _is_meant: &dyn Fn(&[u8]) -> bool) -> bool {
        false
    }

    /// Returns the field with this index, or `None` behind the last.
    fn field(&self, index: usize) -> Option<Field<'_>>;

    /// Returns the index of the field that follows this one. The first has the index 0. A value whose parts have different numbers
    /// of fields leaves gaps, so that an index tells the part at once.
    fn next_field(&self, index: usize) -> usize {
        index + 1
    }

    /// Appends about `budget` more bytes of a [`Field::Printed`], and at least one. `place` is empty at the beginning of the field,
    /// and the value keeps in it how far it has come.
    fn print(&self, _index: usize, _place: &mut Vec<usize>, _budget: usize, _into: &mut Vec<u8>) {
        unreachable!("the value has no printed field");
    }

    /// Returns the size that the console shows: bytes of a text, or items that were added.
    fn size(&self) -> u64;

    /// Returns a text for people, which may be cut short after `most` bytes.
    fn preview(&self, most: usize) -> Vec<u8>;

    /// Moves the blocks of the value that lie in sparse pages.
    fn repack(&mut self, repacking: &mut Repacking);

    /// Frees about `steps` pieces of the value, of up to 4 KB each. Returns whether nothing large is left.
    fn dismantle(&mut self, steps: usize) -> bool;
}

/// A field of a value that is being stored.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Field<'a> {
    /// An integer. A signed one is stored by its bits.
    Integer(u64),
    /// A floating-point number.
    Double(f64),
    /// A string that the value has as it is.
    Bytes(&'a [u8]),
    /// A string of so many bytes, which [`Value::print`] makes.
    Printed(usize),
}

/// A field that was read.
#[derive(Clone, Debug, PartialEq)]
pub enum ReadField {
    /// An integer.
    Integer(u64),
    /// A floating-point number.
    Double(f64),
    /// A string.
    Bytes(Vec<u8>),
}

/// Why fields make no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invalid {
    /// No server writes such fields. The text says what is wrong.
    Broken(&'static str),
    /// Another server may have written them, but their meaning is not known. The text names the value: "a Bloom filter that ...".
    Unconfirmed(&'static str),
}

/// The fields of a value that are not taken yet. Fields that [`Kind::load`] leaves make the value invalid.
#[derive(Debug)]
pub struct Fields(std::vec::IntoIter<ReadField>);

impl From<Vec<ReadField>> for Fields {
    fn from(fields: Vec<ReadField>) -> Fields {
        Fields(fields.into_iter())
    }
}

impl Fields {
    /// Returns how many fields are left.
    pub fn left(&self) -> usize {
        self.0.len()
    }

    /// Takes a field of any type.
    pub fn any(&mut self) -> Option<ReadField> {
        self.0.next()
    }

    /// Takes an integer.
    pub fn integer(&mut self) -> Result<u64, Invalid> {
        match self.0.next() {
            Some(ReadField::Integer(number)) => Ok(number),
            _ => Err(Invalid::Broken("an integer is missing")),
        }
    }

    /// Takes a floating-point number.
    pub fn double(&mut self) -> Result<f64, Invalid> {
        match self.0.next() {
            Some(ReadField::Double(number)) => Ok(number),
            _ => Err(Invalid::Broken("a floating-point number is missing")),
        }
    }

    /// Takes a string.
    pub fn bytes(&mut self) -> Result<Vec<u8>, Invalid> {
        match self.0.next() {
            Some(ReadField::Bytes(bytes)) => Ok(bytes),
            _ => Err(Invalid::Broken("a string is missing")),
        }
    }
}

/// What [`Kind::load`] has made.
pub enum Loaded {
    /// The value.
    Value(Extension),
    /// The value needs more work than copying its fields.
    Unfinished(Box<dyn Unfinished>),
}

/// A value that is built in steps.
pub trait Unfinished: Send {
    /// Takes the next field, if the kind gets its fields as they come ([`Kind::load`]). The steps follow the last field.
    fn take(&mut self, _field: ReadField) -> Result<(), Invalid> {
        Err(Invalid::Broken("it has too many fields"))
    }

    /// Works through about `budget` bytes. Returns the value if it is complete.
    fn step(&mut self, budget: usize) -> Result<Option<Extension>, Invalid>;
}

/// What a command may change of a value, kept so that a script can be undone without a copy of the whole value.
pub trait Undo: Send + std::fmt::Debug {
    /// Returns about how many bytes this takes.
    fn memory(&self) -> usize;

    /// Makes the value what it was before the command, which may have failed.
    fn apply(self: Box<Self>, value: &mut dyn Value);
}

/// A [`Value`] behind a pointer that fits into a record.
pub struct Boxed(Box<dyn Value>);

impl Clone for Boxed {
    fn clone(&self) -> Boxed {
        Boxed(self.0.copy())
    }
}

impl Boxed {
    /// Returns the bytes that the value takes.
    pub fn memory(&self) -> usize {
        allocated(size_of::<Boxed>()) + self.0.memory()
    }
}

impl std::ops::Deref for Boxed {
    type Target = dyn Value;

    fn deref(&self) -> &dyn Value {
        &*self.0
    }
}

impl std::ops::DerefMut for Boxed {
    fn deref_mut(&mut self) -> &mut dyn Value {
        &mut *self.0
    }
}

impl dyn Value {
    /// Returns the value if it is a `T`.
    pub fn downcast<T: Value>(&self) -> Option<&T> {
        (self as &dyn Any).downcast_ref()
    }

    /// Returns the value if it is a `T`, to be changed.
    pub fn downcast_mut<T: Value>(&mut self) -> Option<&mut T> {
        (self as &mut dyn Any).downcast_mut()
    }
}

/// A value of a further type.
#[derive(Clone)]
pub enum Extension {
    /// There is no value, and so no key. The vector is memory that a compact form may use.
    Absent(Vec<u8>),
    /// The [`Compact::form`] of a kind, and at most [`Extension::COMPACT_MAX`] bytes.
    Compact(u8, Vec<u8>),
    /// A value on the heap.
    Large(Box<Boxed>),
}

impl Extension {
    /// The most bytes of a compact form.
    pub const COMPACT_MAX: usize = 16 << 10;

    /// Puts a value on the heap.
    pub fn of(value: impl Value) -> Extension {
        Extension::Large(Box::new(Boxed(Box::new(value))))
    }

    /// Borrows the value. Panics if there is none.
    pub fn as_ref(&self) -> ExtensionRef<'_> {
        match self {
            Extension::Absent(_) => unreachable!("an absent value is not read"),
            Extension::Compact(form, bytes) => ExtensionRef::Compact(*form, bytes),
            Extension::Large(boxed) => ExtensionRef::Large(boxed),
        }
    }

    /// Returns the value if it is a `T` on the heap.
    pub fn downcast<T: Value>(&self) -> Option<&T> {
        match self {
            Extension::Large(boxed) => boxed.downcast(),
            _ => None,
        }
    }

    /// Returns the value if it is a `T` on the heap, to be changed.
    pub fn downcast_mut<T: Value>(&mut self) -> Option<&mut T> {
        match self {
            Extension::Large(boxed) => boxed.downcast_mut(),
            _ => None,
        }
    }
}

/// A value of a further type as it is read.
#[derive(Clone, Copy)]
pub enum ExtensionRef<'a> {
    /// The [`Compact::form`] of a kind, and the bytes.
    Compact(u8, &'a [u8]),
    /// A value on the heap.
    Large(&'a Boxed),
}

impl<'a> ExtensionRef<'a> {
    /// Returns the value if it is a `T` on the heap.
    pub fn downcast<T: Value>(self) -> Option<&'a T> {
        match self {
            ExtensionRef::Large(boxed) => boxed.downcast(),
            ExtensionRef::Compact(..) => None,
        }
    }

    /// Returns a copy of the value.
    pub fn copied(self) -> Extension {
        match self {
            ExtensionRef::Compact(form, bytes) => Extension::Compact(form, bytes.to_vec()),
            ExtensionRef::Large(boxed) => Extension::Large(Box::new(boxed.clone())),
        }
    }
}
