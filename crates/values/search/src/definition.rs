//! What FT.CREATE, FT.ALTER and FT.SYNUPDATE say.
//!
//! A definition is stored and replicated as arguments of FT.CREATE. Those that [`Definition::arguments`] returns name every
//! setting, so they mean the same to a node with other defaults. Only those that older versions lack are left out at their defaults.

mod field;
mod synonyms;

pub(crate) use field::{EF_RUNTIME, EPSILON, Field, Kind, parse_epsilon};

use crate::Family;
use crate::arguments::{Arguments, keyword};
use crate::content::Root;
use crate::error::{Error, Result, shown};
use crate::limits::{DEFINITION_BYTES, FIELDS, PREFIXES, TEXT_FIELDS};
use crate::pipeline::{Expression, Names};
use crate::text::{self, Language, Punctuation, STOP_WORDS};
use crate::value::Value;
use resp::Reply;
use std::collections::BTreeSet;
use std::sync::Arc;
use synonyms::Synonyms;

/// Options by which Redis saves memory and gives up features. They are kept, and only NOHL and NOOFFSETS have an effect: they forbid HIGHLIGHT.
const FLAGS: [&str; 5] = ["MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS"];

/// Options of valkey-search that have the meaning of others, or of none. Redis and older versions refuse them.
const VALKEY_SPELLINGS: [&str; 5] =
    ["NOSTOPWORDS", "WITHOFFSETS", "NOSUFFIXTRIE", "MINSTEMSIZE", "PUNCTUATION"];
/// As in Redis, a shorter word is its own stem by default.
pub(crate) const MIN_STEM_SIZE: usize = 4;

/// The type of the keys of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Hashes.
    Hash,
    /// JSON documents.
    Json,
}

impl Source {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Source::Hash => "HASH",
            Source::Json => "JSON",
        }
    }
}

/// What FT.CREATE says.
#[derive(Clone, Debug, PartialEq)]
pub struct Definition {
    name: Vec<u8>,
    source: Source,
    prefixes: Vec<Vec<u8>>,
    skips_initial_scan: bool,
    pub(crate) filter: Option<Filter>,
    pub(crate) language: Language,
    pub(crate) language_field: Option<Vec<u8>>,
    pub(crate) score: f64,
    pub(crate) score_field: Option<Vec<u8>>,
    pub(crate) payload_field: Option<Vec<u8>>,
    pub(crate) flags: Vec<&'static str>,
    /// The stop words in order, unless they are the usual ones.
    pub(crate) stop_words: Option<Vec<Vec<u8>>>,
    /// The bytes that a word of a document needs to be found by its stem.
    pub(crate) min_stem_size: usize,
    pub(crate) punctuation: Punctuation,
    pub(crate) synonyms: Arc<Synonyms>,
    pub(crate) fields: Vec<Field>,
}

/// The condition for keys to be indexed.
#[derive(Clone, Debug)]
pub(crate) struct Filter {
    pub text: Vec<u8>,
    expression: Expression,
    /// The properties that the expression reads.
    properties: Properties,
}

impl PartialEq for Filter {
    fn eq(&self, other: &Filter) -> bool {
        self.text == other.text
    }
}

#[derive(Clone, Debug, Default)]
struct Properties(Vec<Vec<u8>>);

impl Names for Properties {
    fn column(&mut self, name: &[u8]) -> Result<usize> {
        if let Some(column) = self.0.iter().position(|known| known == name) {
            return Ok(column);
        }
        self.0.push(name.to_vec());
        crate::limits::COLUMNS.check(self.0.len())?;
        Ok(self.0.len() - 1)
    }
}

impl Definition {
    /// Parses the arguments of FT.CREATE, as files and streams have them.
    pub fn parse<'a>(args: impl IntoIterator<Item = &'a [u8]>) -> Result<Definition> {
        Definition::parse_for(Family::Redis, args)
    }

    /// Parses the arguments of a client's FT.CREATE, with the defaults of its family.
    pub fn parse_for<'a>(family: Family, args: impl IntoIterator<Item = &'a [u8]>) -> Result<Definition> {
        let mut args = Arguments::new(args)?;
        DEFINITION_BYTES.check(args.rest().iter().map(|arg| arg.len()).sum())?;
        let mut definition = Definition {
            name: args.value("FT.CREATE")?.to_vec(),
            source: Source::Hash,
            prefixes: Vec::new(),
            skips_initial_scan: false,
            filter: None,
            language: Language::ENGLISH,
            language_field: None,
            score: 1.0,
            score_field: None,
            payload_field: None,
            flags: Vec::new(),
            stop_words: None,
            min_stem_size: MIN_STEM_SIZE,
            punctuation: Punctuation::default(),
            synonyms: Arc::default(),
            fields: Vec::new(),
        };
        while !args.take("SCHEMA") {
            let option = args.next().ok_or_else(|| Error::new("No schema found"))?;
            definition.read_option(option, &mut args)?;
        }
        if definition.prefixes.is_empty() {
            definition.prefixes.push(Vec::new());
        }
        PREFIXES.check(definition.prefixes.len())?;
        definition.with_fields(family, args)
    }

    fn read_option(&mut self, option: &[u8], args: &mut Arguments<'_>) -> Result<()> {
        let name = keyword(option);
        match name.as_str() {
            "ON" => {
                self.source = args.parsed("ON", |value| {
                    [Source::Hash, Source::Json].into_iter().find(|source| source.name() == keyword(value))
                })?;
            }
            "PREFIX" => {
                self.prefixes.extend(args.list("PREFIX")?.rest().iter().map(|prefix| prefix.to_vec()))
            }
            "FILTER" => {
                let (text, mut properties) = (args.value("FILTER")?.to_vec(), Properties::default());
                self.filter =
                    Some(Filter { expression: Expression::parse(&text, &mut properties)?, text, properties });
            }
            "LANGUAGE" => self.language = args.parsed("LANGUAGE", Language::parse)?,
            "LANGUAGE_FIELD" => self.language_field = Some(args.value(&name)?.to_vec()),
            "SCORE" => self.score = args.fraction("SCORE")?,
            "SCORE_FIELD" => self.score_field = Some(args.value(&name)?.to_vec()),
            "PAYLOAD_FIELD" => self.payload_field = Some(args.value(&name)?.to_vec()),
            "SKIPINITIALSCAN" => self.skips_initial_scan = true,
            "STOPWORDS" => {
                let mut words: Vec<_> = args.list(&name)?.rest().iter().map(|word| word.to_vec()).collect();
                words.iter_mut().for_each(text::lower);
                words.sort();
                words.dedup();
                self.stop_words = Some(words);
            }
            "NOSTOPWORDS" => self.stop_words = Some(Vec::new()),
            "WITHOFFSETS" => self.flags.retain(|flag| *flag != "NOOFFSETS"),
            "MINSTEMSIZE" => self.min_stem_size = args.count(&name)?,
            "PUNCTUATION" => self.punctuation = args.parsed(&name, Punctuation::parse)?,
            "SYNONYMS" => {
                Arc::make_mut(&mut self.synonyms).add(args.value(&name)?, args.list(&name)?.rest())?
            }
            "TEMPORARY" | "INDEXALL" | "ASYNC" => return Err(Error::unsupported(name)),
            _ if FLAGS.contains(&name.as_str()) => {
                self.flags =
                    FLAGS.into_iter().filter(|flag| *flag == name || self.flags.contains(flag)).collect();
            }
            _ => return Err(Error::unknown_argument(option)),
        }
        Ok(())
    }

    fn with_fields(mut self, family: Family, mut args: Arguments<'_>) -> Result<Definition> {
        if args.rest().is_empty() {
            return Err(Error::new("Fields arguments are missing"));
        }
        let mut names: BTreeSet<Vec<u8>> = self.fields.iter().map(|field| field.name.clone()).collect();
        let mut text_fields = self.text_fields().count();
        while !args.rest().is_empty() {
            let field = Field::parse(&mut args, self.source, family, text_fields)?;
            if !names.insert(field.name.clone()) {
                return Err(Error::new(format_args!("Duplicate field in schema - {}", shown(&field.name))));
            }
            text_fields += usize::from(matches!(field.kind, Kind::Text { .. }));
            self.fields.push(field);
            FIELDS.check(self.fields.len())?;
        }
        TEXT_FIELDS.check(text_fields)?;
        self.within_limits()
    }

    /// Fails unless what is stored would be accepted again.
    fn within_limits(self) -> Result<Definition> {
        let others = self.arguments_with(&Synonyms::default());
        DEFINITION_BYTES.check(others.iter().map(Vec::len).sum::<usize>() + self.synonyms.bytes)?;
        crate::limits::ARGUMENTS.check(others.len() + self.synonyms.arguments)?;
        Ok(self)
    }

    /// Returns the definition after FT.ALTER with these arguments.
    pub fn altered<'a>(
        &self,
        family: Family,
        args: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Definition> {
        let mut args = Arguments::new(args)?;
        DEFINITION_BYTES.check(args.rest().iter().map(|arg| arg.len()).sum())?;
        args.value("FT.ALTER")?;
        if args.take("SKIPINITIALSCAN") {
            return Err(Error::unsupported("SKIPINITIALSCAN in FT.ALTER"));
        }
        if !(args.take("SCHEMA") && args.take("ADD")) {
            return Err(Error::new("ALTER must be followed by SCHEMA ADD"));
        }
        self.clone().with_fields(family, args)
    }

    /// Returns the definition after FT.SYNUPDATE with these arguments.
    pub fn with_synonyms<'a>(&self, args: impl IntoIterator<Item = &'a [u8]>) -> Result<Definition> {
        let mut args = Arguments::new(args)?;
        // The name does not count: the log has that of the index in place of an alias.
        args.value("FT.SYNUPDATE")?;
        DEFINITION_BYTES.check(args.rest().iter().map(|arg| arg.len()).sum())?;
        let (group, mut updated) = (args.value("FT.SYNUPDATE")?, self.clone());
        // Nothing is scanned in any case.
        args.take("SKIPINITIALSCAN");
        Arc::make_mut(&mut updated.synonyms).add(group, args.rest())?;
        updated.within_limits()
    }

    /// Returns the arguments of the one FT.SYNUPDATE that makes this definition of an `earlier` one, if there is such a command.
    pub fn update_from(&self, earlier: &Definition) -> Option<Vec<Vec<u8>>> {
        let [(group, terms)] = &self.synonyms.added_to(&earlier.synonyms)[..] else { return None };
        // The first term may look like the option.
        let args = [&[&self.name[..], group, b"SKIPINITIALSCAN"], &terms[..]].concat();
        let is_enough = earlier.with_synonyms(args.iter().copied()).is_ok_and(|updated| updated == *self);
        is_enough.then(|| args.into_iter().map(Vec::from).collect())
    }

    /// Writes the reply of FT.SYNDUMP.
    pub fn write_synonyms(&self, reply: &mut Reply) {
        self.synonyms.write(reply);
    }

    /// Returns whether an index of one definition also serves the other, since they differ in synonyms at most.
    pub fn indexes_like(&self, other: &Definition) -> bool {
        *other == Definition { synonyms: Arc::clone(&other.synonyms), ..self.clone() }
    }

    /// Returns whether every node takes these arguments of FT.CREATE for this definition. If not, it needs [`Definition::arguments`].
    pub fn is_spelled_by(&self, args: &[Vec<u8>]) -> bool {
        let is_new =
            |word: &[u8]| VALKEY_SPELLINGS.iter().any(|new| word.eq_ignore_ascii_case(new.as_bytes()));
        let is_unsplit = |two: &[Vec<u8>]| two[0].eq_ignore_ascii_case(b"SEPARATOR") && two[1].is_empty();
        let sortable = args.iter().filter(|arg| arg.eq_ignore_ascii_case(b"SORTABLE")).count();
        !args.iter().any(|arg| is_new(arg))
            && sortable == self.fields.iter().filter(|field| field.flags().contains(&"SORTABLE")).count()
            && !args.windows(2).any(is_unsplit)
            && Definition::parse(args.iter().map(Vec::as_slice)).is_ok_and(|parsed| parsed == *self)
    }

    /// Returns whether this is an `earlier` definition with further fields, so that an index of that one only has to gain them.
    pub fn extends(&self, earlier: &Definition) -> bool {
        let Some((kept, added)) = self.fields.split_at_checked(earlier.fields.len()) else { return false };
        // The name of a new field may give FILTER another meaning.
        let is_filtered = |field: &Field| {
            field.name != field.path
                && self.filter.as_ref().is_some_and(|it| it.properties.0.contains(&field.name))
        };
        !added.iter().any(is_filtered)
            && Definition { fields: kept.to_vec(), ..self.clone() }.indexes_like(earlier)
    }

    /// Returns the arguments by which nodes compare definitions. They lack EPSILON, which older versions do not keep.
    pub fn compared_arguments(&self) -> Vec<Vec<u8>> {
        let mut compared = self.clone();
        for field in &mut compared.fields {
            if let Kind::Vector { graph: Some(graph), .. } = &mut field.kind {
                graph.epsilon = EPSILON;
            }
        }
        compared.arguments()
    }

    /// Returns the number of fields.
    pub fn field_count(&self) -> usize {
        self.fields.len()
    }

    /// Returns arguments that parse to an equal definition.
    pub fn arguments(&self) -> Vec<Vec<u8>> {
        self.arguments_with(&self.synonyms)
    }

    /// Returns whether an index with the `other` definition and these groups of synonyms has all that this one defines.
    pub fn is_part_of<'a>(
        mut self,
        mut other: Definition,
        mut groups: impl Iterator<Item = (&'a [u8], Vec<&'a [u8]>)>,
    ) -> bool {
        let (mut all, mut theirs) = (Synonyms::clone(&self.synonyms), Synonyms::default());
        // No command tells of this option.
        (self.skips_initial_scan, other.skips_initial_scan) = (false, false);
        groups.all(|(group, terms)| all.add(group, &terms).and(theirs.add(group, &terms)).is_ok())
            && self.arguments_with(&all) == other.arguments_with(&theirs)
    }

    fn arguments_with(&self, synonyms: &Synonyms) -> Vec<Vec<u8>> {
        let mut out = vec![self.name.clone(), "ON".into(), self.source.name().into()];
        for (option, list) in [("PREFIX", Some(&self.prefixes)), ("STOPWORDS", self.stop_words.as_ref())] {
            if let Some(list) = list {
                out.extend([option.into(), list.len().to_string().into()]);
                out.extend_from_slice(list);
            }
        }
        let options = [
            ("FILTER", self.filter.as_ref().map(|filter| filter.text.clone())),
            ("LANGUAGE", Some(self.language.name().into())),
            ("LANGUAGE_FIELD", self.language_field.clone()),
            ("SCORE", Some(self.score.to_string().into())),
            ("SCORE_FIELD", self.score_field.clone()),
            ("PAYLOAD_FIELD", self.payload_field.clone()),
            (
                "MINSTEMSIZE",
                (self.min_stem_size != MIN_STEM_SIZE).then(|| self.min_stem_size.to_string().into()),
            ),
            ("PUNCTUATION", (self.punctuation != Punctuation::default()).then(|| self.punctuation.signs())),
        ];
        out.extend(options.into_iter().filter_map(|(option, value)| Some([option.into(), value?])).flatten());
        out.extend(self.flags.iter().map(|&flag| flag.into()));
        out.extend(self.skips_initial_scan.then(|| "SKIPINITIALSCAN".into()));
        synonyms.write_arguments(&mut out);
        out.push("SCHEMA".into());
        self.fields.iter().for_each(|field| field.write_arguments(&mut out));
        out
    }

    /// Returns the name of the index.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the prefixes: at least one, which may be empty.
    pub fn prefixes(&self) -> &[Vec<u8>] {
        &self.prefixes
    }

    /// Returns the type of the keys.
    pub fn source(&self) -> Source {
        self.source
    }

    /// Returns whether the key has one of the prefixes.
    pub fn covers(&self, key: &[u8]) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }

    /// Returns whether SKIPINITIALSCAN was given.
    pub fn skips_initial_scan(&self) -> bool {
        self.skips_initial_scan
    }

    /// Returns the length of what all prefixes begin with.
    pub(crate) fn shared_prefix_len(&self) -> usize {
        let shared =
            |prefix: &Vec<u8>| prefix.iter().zip(&self.prefixes[0]).take_while(|(a, b)| a == b).count();
        self.prefixes.iter().map(shared).min().unwrap_or(0)
    }

    /// Returns the field that queries call by this name, and its number.
    pub(crate) fn field(&self, name: &[u8]) -> Option<(usize, &Field)> {
        self.fields.iter().enumerate().find(|(_, field)| field.name == name)
    }

    /// Returns where a property lies in a document: the path of the field with this name, or else the name itself.
    pub(crate) fn path_of<'a>(&'a self, name: &'a [u8]) -> &'a [u8] {
        self.field(name).map_or(name, |(_, field)| &field.path)
    }

    pub(crate) fn text_fields(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(|field| matches!(field.kind, Kind::Text { .. }))
    }

    /// Returns how the texts of this index are split in a language.
    pub(crate) fn splitter(&self, language: Language) -> text::Splitter {
        text::Splitter { language, punctuation: self.punctuation }
    }

    pub(crate) fn is_stop_word(&self, word: &[u8]) -> bool {
        match &self.stop_words {
            Some(words) => words.binary_search_by(|known| known[..].cmp(word)).is_ok(),
            None => word.len() <= 5 && STOP_WORDS.iter().any(|known| known.as_bytes() == word),
        }
    }

    /// Returns whether a document passes FILTER.
    pub(crate) fn admits(&self, key: &[u8], root: Root<'_>) -> bool {
        self.filter.as_ref().is_none_or(|filter| {
            let read = |name: &Vec<u8>| match &name[..] {
                b"__key" => Value::Text(key.to_vec()),
                name => root.value(self.path_of(name)),
            };
            let values: Vec<_> = filter.properties.0.iter().map(read).collect();
            filter.expression.evaluate(&values).is_ok_and(|value| value.is_true())
        })
    }

    pub(crate) fn language_of(&self, root: Root<'_>) -> Language {
        let named = self.language_field.as_ref().and_then(|path| root.text(path, false));
        named.and_then(|name| Language::parse(&name)).unwrap_or(self.language)
    }

    /// Returns the number in SCORE_FIELD.
    pub(crate) fn score_of(&self, root: Root<'_>) -> Option<f64> {
        root.value(self.score_field.as_ref()?).number().filter(|score| score.is_finite())
    }
}
