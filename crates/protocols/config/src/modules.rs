//! The modules of Redis and Valkey: which are built in, and what becomes of their lines in a configuration file.
//!
//! | line | what happens |
//! |---|---|
//! | `loadmodule` of a module that is built in | nothing is loaded; the arguments set directives, or get a warning |
//! | `loadmodule` of any other | the node does not start |
//! | a directive of a module that the table lacks | it has no effect and gets a warning; CONFIG REWRITE keeps the line |

use crate::Id;

/// A module of Redis whose commands are built in.
#[derive(Clone, Copy, Debug)]
pub struct BuiltIn {
    /// The name by which clients look for it.
    pub name: &'static str,
    /// The version whose commands it has: 80000 is 8.0.0.
    pub version: u32,
    /// The beginnings of its commands' names.
    pub prefixes: &'static [&'static str],
    /// The files in which Redis and Valkey have it, without `lib` and `.so`.
    files: &'static [&'static str],
}

/// The modules that are built in.
pub const BUILT_IN: &[BuiltIn] = &[
    BuiltIn { name: "search", version: 80000, prefixes: &["ft."], files: &["redisearch", "search"] },
    BuiltIn {
        name: "ReJSON",
        version: 80000,
        prefixes: &["json."],
        files: &["rejson", "redisjson", "json", "valkeyjson"],
    },
    BuiltIn {
        name: "bf",
        version: 80000,
        prefixes: &["bf.", "cf.", "cms.", "topk.", "tdigest."],
        files: &["redisbloom", "rebloom", "valkeybloom"],
    },
    BuiltIn { name: "timeseries", version: 80800, prefixes: &["ts."], files: &["redistimeseries"] },
    BuiltIn { name: "vectorset", version: 1, prefixes: &["v"], files: &["vset", "vectorsets"] },
];

impl BuiltIn {
    /// Returns the name by which the clients of the announced server look for the module.
    pub fn name_for(&self, announced: crate::Announcement) -> &'static str {
        match (self.name, announced.valkey_version()) {
            ("ReJSON", Some(_)) => "json",
            (name, _) => name,
        }
    }
}

/// The beginnings of the names of modules' directives.
const DIRECTIVES: [&str; 7] = ["json.", "bf.", "search-", "search.", "ts-", "ts.", "vset-"];

/// The arguments of `loadmodule` that are other names of directives.
const ARGUMENTS: [(&str, Id); 11] = [
    ("error_rate", Id::BfErrorRate),
    ("initial_size", Id::BfInitialSize),
    ("cf_max_expansions", Id::CfMaxExpansions),
    ("bf_expansion_factor", Id::BfExpansionFactor),
    ("retention_policy", Id::TsRetentionPolicy),
    ("duplicate_policy", Id::TsDuplicatePolicy),
    ("chunk_size_bytes", Id::TsChunkSizeBytes),
    ("encoding", Id::TsEncoding),
    ("ignore_max_time_diff", Id::TsIgnoreMaxTimeDiff),
    ("ignore_max_val_diff", Id::TsIgnoreMaxValDiff),
    ("compaction_policy", Id::TsCompactionPolicy),
];

/// Returns the module that is built in and has a file of this name.
pub(crate) fn of_file(path: &[u8]) -> Option<&'static BuiltIn> {
    let name = path.rsplit(|&byte| byte == b'/').next()?.to_ascii_lowercase();
    let name = name.split(|&byte| byte == b'.').next()?;
    let name: Vec<u8> =
        name.strip_prefix(b"lib").unwrap_or(name).iter().copied().filter(u8::is_ascii_alphanumeric).collect();
    BUILT_IN.iter().find(|module| module.files.iter().any(|file| file.as_bytes() == name))
}

/// Returns the directive that an argument of `loadmodule` sets.
pub(crate) fn of_argument(name: &[u8]) -> Option<Id> {
    let by_old_name =
        ARGUMENTS.iter().find(|(old, _)| name.eq_ignore_ascii_case(old.as_bytes())).map(|&(_, id)| id);
    by_old_name
        .or_else(|| Id::find(name).filter(|id| id.name().starts_with("bf-") || id.name().starts_with("cf-")))
}

/// Returns whether a name is that of a module's directive.
pub(crate) fn is_directive(name: &[u8]) -> bool {
    DIRECTIVES
        .iter()
        .any(|start| name.get(..start.len()).is_some_and(|name| name.eq_ignore_ascii_case(start.as_bytes())))
}
