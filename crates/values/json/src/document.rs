//! A document as the value of a key. In RDB it is one string: its text.

use crate::compact::{self, TEXT_MAX};
use crate::parse::{Parsed, Parser, Spelling};
use crate::tree::Node;
use crate::view::Form;
use crate::{Error, Json, limits};
use datatypes::extension::{
    Compact, Extension, ExtensionRef, Field, Fields, Format, Invalid, Kind, Loaded, Unfinished, Value,
};
use datatypes::footprint::allocated;
use datatypes::repack::Repacking;

pub const FORM: u8 = 0;

/// The type of JSON documents.
pub static KIND: Kind = Kind {
    name: "ReJSON-RL",
    read_by: "json.get",
    formats: &[Format { name: "ReJSON-RL", version: 3 }],
    load,
    compact: Some(Compact { form: FORM, text: |record| compact::open(record).0 }),
};

/// A document that is too large for a record.
#[derive(Clone)]
pub struct Document {
    pub root: Node,
    /// The number of edits so far, by which an undo sees whether its command has run.
    pub edits: u64,
}

/// Returns the root of a value, if that is a document.
#[inline]
pub fn view(value: ExtensionRef<'_>) -> Option<Json<'_>> {
    match value {
        ExtensionRef::Compact(FORM, record) => {
            let (text, groups) = compact::open(record);
            Some(Json(Form::Text(text, groups)))
        }
        _ => value.downcast::<Document>().map(|document| document.root.json()),
    }
}

/// Does the same for a value on the heap.
pub fn view_large(value: &dyn Value) -> Option<Json<'_>> {
    value.downcast::<Document>().map(|document| document.root.json())
}

/// Panics unless a value is a document for which all invariants hold. This reads all of it, and is for tests and fuzzers.
pub fn check_invariants(value: ExtensionRef<'_>) {
    let root = view(value).expect("the value is a document");
    let mut text = Vec::new();
    root.print(&mut text);
    assert_eq!(text.len(), root.text_len());
    let mut parser = Parser::new(Spelling::AsWritten, usize::MAX, Vec::new());
    parser.run(&text, usize::MAX).expect("the text is valid");
    assert!(
        matches!(parser.finish(), Parsed::Text(normalized) if normalized == text),
        "the text is normalized"
    );
    check_lookups(root);
    match value {
        ExtensionRef::Compact(_, record) => compact::check_invariants(record),
        ExtensionRef::Large(_) => {
            value.downcast::<Document>().expect("it has a root").root.check_invariants()
        }
    }
}

/// Checks that every value within this one is found by its rank, and by its name.
fn check_lookups(value: Json<'_>) {
    let is_same =
        |a: Json<'_>, b: Json<'_>| a.text().map(std::ptr::from_ref) == b.text().map(std::ptr::from_ref);
    for (rank, child) in value.children().enumerate() {
        assert!(value.child(rank).is_some_and(|found| is_same(found, child.value)));
        let found = value.member(child.name).map(|(rank, found)| (rank, is_same(found, child.value)));
        assert_eq!(found, value.is_object().then_some((rank, true)));
        check_lookups(child.value);
    }
}

/// Makes a document of a text.
pub fn parse_document(input: &[u8]) -> Result<Extension, Error> {
    let mut parser = parser_for(input, Spelling::Shortest);
    parser.run(input, usize::MAX)?;
    finish(&mut parser)
}

fn parser_for(input: &[u8], spelling: Spelling) -> Parser {
    Parser::new(spelling, TEXT_MAX, Vec::with_capacity(compact::record_bytes(input.len().min(TEXT_MAX))))
}

fn finish(parser: &mut Parser) -> Result<Extension, Error> {
    match parser.finish() {
        Parsed::Text(mut text) if text.len() <= TEXT_MAX => {
            compact::seal(&mut text);
            Ok(Extension::Compact(FORM, text))
        }
        parsed => {
            // The text may have grown: 1e9 is written as 1000000000.0.
            let root = Node::from(parsed);
            if root.json().text_len() > limits::DOCUMENT_BYTES {
                return Err(Error::TooLarge);
            }
            Ok(Extension::of(Document { root, edits: 0 }))
        }
    }
}

fn load(_: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    let input = fields.bytes()?;
    let mut loading = Loading { parser: parser_for(&input, Spelling::AsWritten), input };
    Ok(match loading.step(2 * TEXT_MAX)? {
        Some(document) => Loaded::Value(document),
        None => Loaded::Unfinished(Box::new(loading)),
    })
}

struct Loading {
    input: Vec<u8>,
    parser: Parser,
}

impl Unfinished for Loading {
    fn step(&mut self, budget: usize) -> Result<Option<Extension>, Invalid> {
        let is_done = self.parser.run(&self.input, budget);
        is_done.and_then(|is_done| is_done.then(|| finish(&mut self.parser)).transpose()).map_err(|error| {
            match error {
                Error::TooDeep => Invalid::Broken("a JSON document has too many levels"),
                Error::TooLarge => Invalid::Broken("a JSON document is too large"),
                _ => Invalid::Broken("the text of a JSON document is not valid"),
            }
        })
    }
}

impl Value for Document {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn memory(&self) -> usize {
        allocated(size_of::<Document>()) + self.root.memory()
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        let root = self.root.json();
        (index == 0).then(|| root.text().map_or(Field::Printed(root.text_len()), Field::Bytes))
    }

    fn print(&self, _index: usize, place: &mut Vec<usize>, budget: usize, into: &mut Vec<u8>) {
        self.root.print(place, budget.max(1), into);
    }

    fn size(&self) -> u64 {
        self.root.json().text_len() as u64
    }

    fn preview(&self, most: usize) -> Vec<u8> {
        let mut text = Vec::new();
        self.root.print(&mut Vec::new(), most, &mut text);
        text
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        self.root.repack(repacking)
    }

    fn dismantle(&mut self, mut steps: usize) -> bool {
        self.root.dismantle(&mut steps)
    }
}
