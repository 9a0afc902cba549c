//! The three changes of which every write is made, and how they are applied and taken back.
//!
//! 1. An edit names its value by the ranks that lead to it in the unchanged document.
//! 2. Edits are applied from the end of the document to its beginning, and inner ones first. So those ranks stay right.
//! 3. Applying cannot fail: the plan has checked the limits.

use crate::compact::{self, Cursor, Groups, TEXT_MAX};
use crate::document::{Document, FORM, view};
use crate::tree::Node;
use crate::{Error, Json, limits, text};
use datatypes::extension::{Extension, Undo, Value};
use smallvec::SmallVec;
use std::borrow::Cow;
use std::ops::Range;

/// A tree goes back into its record below so many bytes. The distance to [`TEXT_MAX`] keeps it from going to and fro.
const TREE_MIN: usize = TEXT_MAX / 2;
/// More edits of a record are made in a tree, where each does not cost the whole text.
const TEXT_EDITS_MAX: usize = 16;

/// The ranks that lead from the root to a value.
pub type Place = SmallVec<u32, 6>;

/// Normalized text, which is borrowed from the command if it can be.
#[derive(Debug)]
pub enum Bytes<'a> {
    Borrowed(&'a [u8]),
    Made(SmallVec<u8, 24>),
}

impl std::ops::Deref for Bytes<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Bytes::Borrowed(bytes) => bytes,
            Bytes::Made(bytes) => bytes,
        }
    }
}

impl<'a> From<Cow<'a, [u8]>> for Bytes<'a> {
    fn from(bytes: Cow<'a, [u8]>) -> Bytes<'a> {
        match bytes {
            Cow::Borrowed(bytes) => Bytes::Borrowed(bytes),
            Cow::Owned(bytes) => bytes.into(),
        }
    }
}

impl From<Vec<u8>> for Bytes<'_> {
    fn from(bytes: Vec<u8>) -> Self {
        Bytes::Made(SmallVec::from_vec(bytes))
    }
}

/// What happens to one value.
#[derive(Debug)]
pub enum Change<'a> {
    /// Another value takes its place.
    Replace(Bytes<'a>),
    /// Some items of an array or object give way to others, which commas separate.
    Splice { ranks: Range<usize>, items: Bytes<'a> },
    /// A string loses `cut` bytes of its text at the end, and gains others.
    StringEnd { cut: usize, added: Bytes<'a> },
}

/// A change as a replacement of bytes.
pub struct TextEdit<'a> {
    pub range: Range<usize>,
    pub parts: [&'a [u8]; 2],
    keeps_groups: bool,
}

impl Change<'_> {
    /// Returns what the change does to a text, in which these ranks lead to its value.
    pub fn locate(&self, text: &[u8], groups: Groups<'_>, place: &[u32]) -> TextEdit<'_> {
        // The cursor ends before the item of the value. No end of a value that lies around it is searched.
        let mut parent: Option<Cursor<'_>> = None;
        let enter = |parent: &Option<_>| parent.as_ref().map_or(Cursor::new(text, groups), Cursor::enter);
        for &rank in place {
            parent.insert(enter(&parent)).seek(rank as usize);
        }
        let span = || match parent.clone() {
            None => 0..text.len(),
            Some(mut cursor) => {
                let item = cursor.offset();
                let (label, value, _) = cursor.take().expect("the place is in the document");
                item + label.len()..item + label.len() + value.len()
            }
        };
        match self {
            Change::Replace(new) => {
                let range = span();
                TextEdit { keeps_groups: !text::is_container(&text[range.start..]), range, parts: [new, b""] }
            }
            Change::StringEnd { cut, added } => {
                let end = span().end - 1;
                TextEdit { range: end - cut..end, parts: [added, b""], keeps_groups: true }
            }
            Change::Splice { ranks, items } => locate_splice(enter(&parent), ranks, items),
        }
    }

    pub fn apply_to_text(&self, text: &mut Vec<u8>, place: &[u32]) {
        let edit = self.locate(text, Groups::default(), place);
        text::splice(text, edit.range, &edit.parts);
    }

    /// Returns the change that takes this one back, from the value as it is before. Fails if that needs more than `most` bytes.
    fn inverse(&self, value: Json<'_>, most: usize) -> Option<Change<'static>> {
        let mut old = Vec::new();
        let mut keep = |name: Option<&[u8]>, value: Json<'_>| {
            if let Some(name) = name {
                old.extend([b"\"", name, b"\":"].into_iter().flatten());
            }
            (old.len() + value.text_len() <= most).then(|| {
                value.print(&mut old);
                old.push(b',');
            })
        };
        Some(match self {
            Change::Replace(_) => {
                keep(None, value)?;
                old.pop();
                Change::Replace(old.into())
            }
            Change::Splice { ranks, items } => {
                for child in value.children_from(ranks.start).take(ranks.len()) {
                    keep(value.is_object().then_some(child.name), child.value)?;
                }
                old.pop();
                let added = text::items(items, value.is_object()).count();
                Change::Splice { ranks: ranks.start..ranks.start + added, items: old.into() }
            }
            Change::StringEnd { cut, added } => {
                let escaped = value.escaped().expect("the value is a string");
                Change::StringEnd { cut: added.len(), added: escaped[escaped.len() - cut..].to_vec().into() }
            }
        })
    }

    fn bytes(&self) -> &[u8] {
        let (Change::Replace(bytes)
        | Change::Splice { items: bytes, .. }
        | Change::StringEnd { added: bytes, .. }) = self;
        bytes
    }
}

fn locate_splice<'a>(mut cursor: Cursor<'_>, ranks: &Range<usize>, items: &'a [u8]) -> TextEdit<'a> {
    cursor.seek(ranks.start);
    let start = cursor.offset();
    cursor.seek(ranks.end);
    let end = cursor.offset();
    let (has_earlier, has_later) = (ranks.start > 0, !cursor.is_done());
    let (range, parts): (_, [&[u8]; 2]) = match (items.is_empty(), ranks.is_empty()) {
        // The last items take the comma before them along.
        (true, false) if has_earlier && !has_later => (start - 1..end, [b"", b""]),
        (false, _) if has_later => (start..end, [items, b","]),
        (false, true) if has_earlier => (start..end, [b",", items]),
        _ => (start..end, [items, b""]),
    };
    TextEdit { range, parts, keeps_groups: ranks.is_empty() && !has_later }
}

#[derive(Debug)]
struct Edit<'a> {
    place: Place,
    change: Change<'a>,
}

impl Edit<'_> {
    fn order(&self) -> (&[u32], usize) {
        (&self.place, if let Change::Splice { ranks, .. } = &self.change { ranks.start } else { 0 })
    }

    fn inverse(&self, root: Json<'_>, most: usize) -> Option<Edit<'static>> {
        let value = self.place.iter().try_fold(root, |value, &rank| value.child(rank as usize));
        let change = self.change.inverse(value.expect("the place is in the document"), most)?;
        Some(Edit { place: self.place.clone(), change })
    }
}

/// What a write does to a document.
#[derive(Debug)]
pub struct Edits<'a> {
    edits: SmallVec<Edit<'a>, 1>,
    /// A length that the text does not exceed while the edits are applied.
    most_bytes: usize,
}

impl<'a> Edits<'a> {
    pub(crate) fn new(root: Json<'_>) -> Edits<'a> {
        Edits { edits: SmallVec::new(), most_bytes: root.text_len() }
    }

    /// Adds the change of a value. Fails if the document might become too large.
    pub(crate) fn push(&mut self, place: Place, value: Json<'_>, change: Change<'a>) -> Result<(), Error> {
        self.most_bytes += match &change {
            Change::Replace(new) => new.len().saturating_sub(value.text_len()),
            Change::Splice { items, .. } => items.len() + usize::from(!items.is_empty()),
            Change::StringEnd { added, .. } => added.len(),
        };
        if self.most_bytes > limits::DOCUMENT_BYTES {
            return Err(Error::TooLarge);
        }
        self.edits.push(Edit { place, change });
        Ok(())
    }

    /// Puts the edits into the order of rule 2.
    pub(crate) fn sort(&mut self) {
        self.edits.sort_unstable_by(|a, b| b.order().cmp(&a.order()));
    }

    /// Returns by how many bytes the text of this root grows at most, if several edits make that more than the command has brought.
    pub fn multiplied_growth(&self, root: Json<'_>) -> Option<usize> {
        Some(self.most_bytes - root.text_len()).filter(|&bytes| self.edits.len() > 1 && bytes > TEXT_MAX)
    }

    /// Returns the edits, in the order in which they are applied.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u32], &Change<'a>)> {
        self.edits.iter().map(|edit| (&edit.place[..], &edit.change))
    }

    /// Returns a length that the text of the changed document does not exceed.
    pub(crate) fn most_bytes(&self) -> usize {
        self.most_bytes
    }

    /// Returns whether the write changes nothing.
    pub fn is_empty(&self) -> bool {
        self.edits.is_empty()
    }

    /// Changes the document for which the edits were planned.
    pub fn apply(&self, document: &mut Extension) {
        self.apply_and(document, |_, _| {});
    }

    /// Does the same, and returns what takes the changes back.
    pub fn apply_reversibly(&self, document: &mut Extension) -> Reversal {
        let mut edits = SmallVec::new();
        self.apply_and(document, |edit, root| edits.extend(edit.inverse(root, usize::MAX)));
        edits.reverse();
        Reversal(Edits { edits, most_bytes: self.most_bytes })
    }

    fn apply_and(&self, document: &mut Extension, mut before: impl FnMut(&Edit<'_>, Json<'_>)) {
        let needs_tree = self.most_bytes > TEXT_MAX || self.edits.len() > TEXT_EDITS_MAX;
        let mut tree_min = TREE_MIN;
        if let (Extension::Compact(_, record), true) = (&*document, needs_tree) {
            *document = Extension::of(Document { root: Node::of(compact::open(record).0), edits: 0 });
            tree_min = TEXT_MAX;
        }
        for edit in &self.edits {
            before(edit, view(document.as_ref()).expect("the value is a document"));
            if let Extension::Compact(_, record) = document {
                let (text, groups) = compact::open(record);
                let TextEdit { range, parts, keeps_groups } = edit.change.locate(text, groups, &edit.place);
                compact::splice(record, range, &parts, keeps_groups);
            } else {
                let tree = document.downcast_mut::<Document>().expect("the value is a document");
                tree.root.edit(&edit.place, &edit.change);
                tree.edits += 1;
            }
        }
        let root = document.downcast::<Document>().map(|tree| tree.root.json());
        if let Some(root) = root.filter(|root| root.text_len() < tree_min) {
            let mut record = Vec::with_capacity(compact::record_bytes(root.text_len()));
            root.print(&mut record);
            compact::seal(&mut record);
            *document = Extension::Compact(FORM, record);
        }
    }

    /// Returns what undoes the edits, before they are applied. There is none for more than one edit, if it needs more than
    /// `most` bytes, or if the document may leave the heap.
    pub fn undo(&self, document: &dyn Value, most: usize) -> Option<Box<dyn Undo>> {
        let tree = document.downcast::<Document>()?;
        let root = tree.root.json();
        let inverse = match &self.edits[..] {
            [] => None,
            [edit] => Some(edit.inverse(root, most.min(root.text_len().checked_sub(TREE_MIN + 1)?))?),
            _ => return None,
        };
        Some(Box::new(Inverse { edits_before: tree.edits, edit: inverse }))
    }
}

/// Takes back edits that were applied.
#[derive(Debug)]
pub struct Reversal(Edits<'static>);

impl Reversal {
    /// Makes the document what it was. It has to be as the edits have left it.
    pub fn apply(self, document: &mut Extension) {
        self.0.apply(document);
    }
}

#[derive(Debug)]
struct Inverse {
    edits_before: u64,
    edit: Option<Edit<'static>>,
}

impl Undo for Inverse {
    fn memory(&self) -> usize {
        size_of::<Inverse>() + self.edit.as_ref().map_or(0, |edit| edit.change.bytes().len())
    }

    fn apply(self: Box<Self>, value: &mut dyn Value) {
        let tree = value.downcast_mut::<Document>().expect("the value has stayed a tree");
        if let Some(edit) = self.edit.filter(|_| tree.edits != self.edits_before) {
            tree.root.edit(&edit.place, &edit.change);
            tree.edits = self.edits_before;
        }
    }
}
