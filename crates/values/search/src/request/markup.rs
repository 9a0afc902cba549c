//! The arguments of HIGHLIGHT and SUMMARIZE. `run/excerpt.rs` applies them.

use super::Returned;
use crate::arguments::Arguments;
use crate::definition::{Definition, Kind, Source};
use crate::error::{Error, Result};
use crate::limits::{COLUMNS, MARKUP_BYTES};
use crate::query::Fields;

/// What is done to the TEXT fields of a hit. Each setting has the fields for which it holds, and a later one comes first.
#[derive(Debug, Default)]
pub struct Markup {
    highlights: Vec<(Fields, Tags)>,
    summaries: Vec<(Fields, Summary)>,
}

/// What HIGHLIGHT puts around a word.
#[derive(Debug)]
pub struct Tags {
    pub open: Vec<u8>,
    pub close: Vec<u8>,
}

/// What SUMMARIZE keeps of a text.
#[derive(Debug)]
pub struct Summary {
    pub fragments: usize,
    /// The words of a fragment.
    pub words: usize,
    pub separator: Vec<u8>,
}

impl Markup {
    /// Takes `[FIELDS count field ...] [TAGS open close]`.
    pub fn read_highlight(&mut self, definition: &Definition, args: &mut Arguments<'_>) -> Result<()> {
        let (fields, mut tags) =
            (fields(definition, args)?, Tags { open: "<b>".into(), close: "</b>".into() });
        if args.take("TAGS") {
            tags = Tags { open: short_text(args, "TAGS")?, close: short_text(args, "TAGS")? };
        }
        self.highlights.push((fields, tags));
        COLUMNS.check(self.highlights.len())
    }

    /// Takes `[FIELDS count field ...] [FRAGS count] [LEN words] [SEPARATOR text]`.
    pub fn read_summarize(&mut self, definition: &Definition, args: &mut Arguments<'_>) -> Result<()> {
        let fields = fields(definition, args)?;
        let mut summary = Summary { fragments: 3, words: 20, separator: "... ".into() };
        loop {
            match () {
                () if args.take("FRAGS") => summary.fragments = args.count("FRAGS")?,
                () if args.take("LEN") => summary.words = args.count("LEN")?,
                () if args.take("SEPARATOR") => summary.separator = short_text(args, "SEPARATOR")?,
                () => break,
            }
        }
        self.summaries.push((fields, summary));
        COLUMNS.check(self.summaries.len())
    }

    /// Fails if the index forbids the markup, or if the texts would be returned within JSON.
    pub(super) fn check(&self, definition: &Definition, returned: &Returned) -> Result<()> {
        match () {
            () if self.is_empty() => Ok(()),
            () if definition.flags.iter().any(|flag| matches!(*flag, "NOHL" | "NOOFFSETS")) => {
                Err(Error::new("Cannot use HIGHLIGHT or SUMMARIZE, because the index has NOHL or NOOFFSETS"))
            }
            () if definition.source() == Source::Json && (returned.all || returned.as_arrays) => Err(
                Error::new("HIGHLIGHT and SUMMARIZE on JSON need RETURN with the fields, and dialect 1 or 2"),
            ),
            () => Ok(()),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.highlights.is_empty() && self.summaries.is_empty()
    }

    /// Returns the settings for some TEXT fields that have the same path.
    pub fn of(&self, fields: Fields) -> (Option<&Tags>, Option<&Summary>) {
        fn last<T>(settings: &[(Fields, T)], fields: Fields) -> Option<&T> {
            settings.iter().rfind(|(named, _)| named & fields != 0).map(|(_, setting)| setting)
        }
        (last(&self.highlights, fields), last(&self.summaries, fields))
    }
}

/// Takes FIELDS, if that follows. Without it, or with an empty list, all TEXT fields are meant.
fn fields(definition: &Definition, args: &mut Arguments<'_>) -> Result<Fields> {
    if !args.take("FIELDS") {
        return Ok(Fields::MAX);
    }
    let names = args.list("FIELDS")?;
    COLUMNS.check(names.rest().len())?;
    let all = if names.rest().is_empty() { Fields::MAX } else { 0 };
    names.rest().iter().try_fold(all, |fields, name| {
        let by_path = || definition.fields.iter().find(|field| field.path == *name);
        let field = definition.field(name).map(|(_, field)| field).or_else(by_path);
        Ok(match field.ok_or_else(|| Error::unknown_property(name))?.kind {
            Kind::Text { nth, .. } => fields | 1 << nth,
            _ => fields,
        })
    })
}

fn short_text(args: &mut Arguments<'_>, option: &str) -> Result<Vec<u8>> {
    let text = args.value(option)?;
    MARKUP_BYTES.check(text.len()).map(|()| text.to_vec())
}
