//! A field of a schema, as an item of `attributes` in FT.INFO describes it.

use super::settings::{Settings, counted, option};
use crate::terminal::quoted;
use resp::Response;

/// The options without a value. Redis wants the last three behind all others.
const FLAGS: [&str; 8] =
    ["NOSTEM", "CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING", "SORTABLE", "UNF", "NOINDEX"];
/// The names of valkey-search, each with that of Redis.
const SYNONYMS: [(&str, &str); 4] = [
    ("NO_STEM", "NOSTEM"),
    ("WITH_SUFFIX_TRIE", "WITHSUFFIXTRIE"),
    ("DIMENSIONS", "DIM"),
    ("NAME", "ALGORITHM"),
];
/// Statistics, and hints for allocation.
const IGNORED: [&str; 4] = ["SIZE", "USER_INDEXED_MEMORY", "CAPACITY", "BLOCK_SIZE"];
/// The settings of HNSW, with their defaults.
const GRAPH: [(&str, f32); 4] =
    [("M", 16.0), ("EF_CONSTRUCTION", 200.0), ("EF_RUNTIME", 10.0), ("EPSILON", 0.01)];

/// A field. Fields are ordered by name.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Field {
    name: Vec<u8>,
    path: Vec<u8>,
    kind: Vec<u8>,
    options: Vec<Vec<u8>>,
}

impl Field {
    /// Reads a field of an index of hashes, or of JSON documents. Fails with the reason if it cannot be expressed.
    pub fn read(attribute: &Response, is_hash: bool) -> Result<Field, String> {
        let mut settings = Settings::read(attribute, &FLAGS)?;
        // valkey-search nests the settings of a vector.
        settings.unfold("INDEX")?;
        settings.unfold("ALGORITHM")?;
        SYNONYMS.iter().for_each(|(from, to)| settings.rename(from, to));
        IGNORED.iter().for_each(|name| _ = settings.take(name));
        let (path, name) = (settings.required("IDENTIFIER")?, settings.required("ATTRIBUTE")?);
        let kind = settings.required("TYPE")?.to_ascii_uppercase();
        let options = options(settings, &kind, is_hash)
            .map_err(|reason| format!("in the field {}, {reason}", quoted(&name)))?;
        Ok(Field { name, path, kind, options })
    }

    /// Returns whether the type is TEXT.
    pub fn is_text(&self) -> bool {
        self.kind == b"TEXT"
    }

    /// Returns the arguments. They always have AS, by which Ringslot tells a field such as `weight` from an option.
    pub fn into_arguments(self) -> Vec<Vec<u8>> {
        [vec![self.path, "AS".into(), self.name, self.kind], self.options].concat()
    }
}

fn options(mut settings: Settings<'_>, kind: &[u8], is_hash: bool) -> Result<Vec<Vec<u8>>, String> {
    let mut out = match kind {
        b"TEXT" => option("WEIGHT", settings.number("WEIGHT", 1.0)?),
        b"TAG" => {
            let default: &[u8] = if is_hash { b"," } else { b"" };
            option("SEPARATOR", settings.text("SEPARATOR")?.filter(|separator| separator != default))
        }
        b"NUMERIC" | b"GEO" => Vec::new(),
        b"GEOSHAPE" => vec![settings.required("COORD_SYSTEM")?],
        b"VECTOR" => vector(&mut settings)?,
        _ => return Err(format!("the type {} is unknown", quoted(kind))),
    };
    let flags: Vec<&str> = FLAGS.into_iter().filter(|flag| settings.flag(flag)).collect();
    // Elsewhere UNF has no effect, and Redis adds it by itself or refuses it.
    let sorts_lower_case =
        matches!(kind, b"TEXT" | b"TAG") && flags.contains(&"SORTABLE") && !flags.contains(&"CASESENSITIVE");
    out.extend(flags.into_iter().filter(|&flag| flag != "UNF" || sorts_lower_case).map(Vec::from));
    settings.finish().map(|()| out)
}

fn vector(settings: &mut Settings<'_>) -> Result<Vec<Vec<u8>>, String> {
    let algorithm = settings.required("ALGORITHM")?.to_ascii_uppercase();
    if !matches!(&algorithm[..], b"FLAT" | b"HNSW") {
        return Err(format!("the algorithm {} is not supported", quoted(&algorithm)));
    }
    let mut out = Vec::new();
    for (name, told_as) in [("TYPE", "DATA_TYPE"), ("DIM", "DIM"), ("DISTANCE_METRIC", "DISTANCE_METRIC")] {
        out.extend([name.into(), settings.required(told_as)?.to_ascii_uppercase()]);
    }
    for (name, default) in GRAPH {
        out.extend(option(name, settings.number(name, default)?));
    }
    Ok(counted(algorithm, out))
}
