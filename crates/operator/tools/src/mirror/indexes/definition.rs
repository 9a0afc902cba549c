//! Derives the arguments of FT.CREATE from the reply of FT.INFO.
//!
//! 1. Defaults are left out, and so is an option that another one implies. Servers differ in which of these they tell and accept.
//! 2. An unknown entry of `index_definition` or of a field is refused. One at the top of the reply is taken for a statistic.

use super::field::Field;
use super::settings::{Settings, counted, missing, option};
use resp::Response;
use std::collections::BTreeSet;

/// The default stop words, sorted. Only valkey-search lists them.
pub const STOP_WORDS: &str = "a an and are as at be but by for if in into is it no not of on or such that the their \
                              then there these they this to was will with";
/// The characters that separate English words in valkey-search by default.
const PUNCTUATION: &[u8] = br#",.<>{}[]"':;!@#$%^&*()-+=~/\|?"#;
/// With more TEXT fields, Redis sets MAXTEXTFIELDS by itself.
const NARROW_TEXT_FIELDS: usize = 32;

/// Returns the arguments behind the name of the index. Fails with the reason if they cannot be expressed.
pub fn arguments(info: &Response) -> Result<Vec<Vec<u8>>, String> {
    let mut info = Settings::read(info, &[])?;
    let definition = info.take("INDEX_DEFINITION").ok_or_else(|| missing("INDEX_DEFINITION"))?;
    let mut definition = Settings::read(definition, &[])?;
    let key_type = definition.required("KEY_TYPE")?.to_ascii_uppercase();
    let fields = fields(&mut info, key_type == b"HASH")?;
    let language = definition.text("DEFAULT_LANGUAGE")?.or(info.text("LANGUAGE")?);
    let language = language.map(|name| name.to_ascii_lowercase()).filter(|name| name != b"english");
    let tokenizer = tokenizer(&mut info, language.is_none())?;

    let mut out = option("ON", Some(key_type));
    let prefixes = definition.texts("PREFIXES")?.ok_or_else(|| missing("PREFIXES"))?;
    if prefixes.iter().any(|prefix| !prefix.is_empty()) {
        out.extend(counted("PREFIX", prefixes));
    }
    out.extend(option("LANGUAGE", language));
    out.extend(option("SCORE", definition.number("DEFAULT_SCORE", 1.0)?));
    for name in ["FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"] {
        out.extend(option(name, definition.text(name)?.filter(|value| !value.is_empty())));
    }
    out.extend(option("INDEXALL", definition.flag("INDEXES_ALL").then(|| "ENABLE".into())));
    definition.finish()?;
    out.extend(flags(&mut info, &fields)?);
    out.extend(stop_words(&mut info)?);
    out.extend(tokenizer);
    out.push("SCHEMA".into());
    out.extend(fields.into_iter().flat_map(Field::into_arguments));
    Ok(out)
}

fn fields(info: &mut Settings<'_>, is_hash: bool) -> Result<Vec<Field>, String> {
    let Some(Response::Array(fields)) = info.take("ATTRIBUTES") else { return Err(missing("ATTRIBUTES")) };
    let mut fields = fields.iter().map(|field| Field::read(field, is_hash)).collect::<Result<Vec<_>, _>>()?;
    // valkey-search promises no order of the fields.
    if is_valkey_search(info) {
        fields.sort();
    }
    Ok(fields)
}

/// Returns the options for words that Redis lacks. The default punctuation is documented only for English.
fn tokenizer(info: &mut Settings<'_>, is_english: bool) -> Result<Vec<Vec<u8>>, String> {
    let is_custom = |given: &Vec<u8>| BTreeSet::from_iter(given) != BTreeSet::from_iter(PUNCTUATION);
    // Ringslot has one default for all languages.
    let has_default = is_english || !is_valkey_search(info);
    let given = info.text("PUNCTUATION")?.filter(|given| has_default && is_custom(given));
    // Servers tell the signs in different orders, and a backslash is no choice.
    let signs =
        given.map(|given| BTreeSet::from_iter(given).into_iter().filter(|&sign| sign != b'\\').collect());
    Ok([option("PUNCTUATION", signs), option("MINSTEMSIZE", info.number("MIN_STEM_SIZE", 4.0)?)].concat())
}

/// Ringslot has the statistics of both families if it announces Valkey.
fn is_valkey_search(info: &Settings<'_>) -> bool {
    info.has("BACKFILL_IN_PROGRESS") && !info.has("MAX_DOC_ID")
}

fn flags(info: &mut Settings<'_>, fields: &[Field]) -> Result<BTreeSet<Vec<u8>>, String> {
    let mut flags = BTreeSet::from_iter(info.texts("INDEX_OPTIONS")?.unwrap_or_default());
    if info.text("WITH_OFFSETS")?.is_some_and(|value| value == b"0") {
        flags.insert("NOOFFSETS".into());
    }
    if flags.contains(&b"NOOFFSETS"[..]) {
        flags.remove(&b"NOHL"[..]);
    }
    if fields.iter().filter(|field| field.is_text()).count() > NARROW_TEXT_FIELDS {
        flags.remove(&b"MAXTEXTFIELDS"[..]);
    }
    Ok(flags)
}

fn stop_words(info: &mut Settings<'_>) -> Result<Vec<Vec<u8>>, String> {
    info.rename("STOP_WORDS", "STOPWORDS_LIST");
    let Some(mut words) = info.texts("STOPWORDS_LIST")? else { return Ok(Vec::new()) };
    words.sort();
    words.dedup();
    let is_default = words.iter().eq(STOP_WORDS.split(' ').map(str::as_bytes));
    Ok(if is_default { Vec::new() } else { counted("STOPWORDS", words) })
}
