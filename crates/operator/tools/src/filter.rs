//! Which keys `restore` and `mirror` take, and into which database they put them. There is no I/O here.
//!
//! A key is taken if its database is, if it matches a pattern of `--match`, and if it matches none of `--exclude`. An option that is not
//! given takes everything.

use config::glob;
use serde::{Deserialize, Serialize};

/// The options that choose keys. The mirror stores them in its marker, so the fields keep their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args, Serialize, Deserialize)]
#[command(next_help_heading = "Filters")]
pub struct Filter {
    /// Take only the keys of these databases
    #[arg(long = "db", value_name = "NUMBER,..", value_delimiter = ',')]
    databases: Vec<u64>,
    /// Take only the keys that match this pattern, as in SCAN. May be repeated
    #[arg(long = "match", value_name = "PATTERN")]
    matches: Vec<String>,
    /// Leave out the keys that match this pattern. May be repeated
    #[arg(long = "exclude", value_name = "PATTERN")]
    excludes: Vec<String>,
    /// Put the keys of the one database that --db names into this database of the target
    #[arg(long = "to-db", value_name = "NUMBER", requires = "databases")]
    to_database: Option<u64>,
}

impl Filter {
    /// Returns the filter in a form that does not depend on the order of the options. Fails if they do not fit together.
    pub fn checked(&self) -> Result<Filter, &'static str> {
        fn sorted<T: Clone + Ord>(list: &[T]) -> Vec<T> {
            std::collections::BTreeSet::from_iter(list.iter().cloned()).into_iter().collect()
        }
        let databases = sorted(&self.databases);
        if self.to_database.is_some() && databases.len() != 1 {
            return Err(
                "--to-db needs exactly one database in --db, because keys of several may have the same name.",
            );
        }
        if self.matches.iter().chain(&self.excludes).any(String::is_empty) {
            return Err("A pattern of --match or --exclude is empty.");
        }
        let to_database = self.to_database.filter(|&to| databases != [to]);
        Ok(Filter {
            databases,
            matches: sorted(&self.matches),
            excludes: sorted(&self.excludes),
            to_database,
        })
    }

    /// Returns whether any key may be left out.
    pub fn is_active(&self) -> bool {
        *self != Filter::default()
    }

    pub fn takes_database(&self, database: u64) -> bool {
        self.databases.is_empty() || self.databases.contains(&database)
    }

    pub fn takes(&self, database: u64, name: &[u8]) -> bool {
        let fits = |pattern: &String| glob::matches(pattern.as_bytes(), name);
        self.takes_database(database)
            && (self.matches.is_empty() || self.matches.iter().any(fits))
            && !self.excludes.iter().any(fits)
    }

    /// Returns whether search indexes are taken. They belong to database 0.
    pub fn takes_indexes(&self) -> bool {
        self.takes_database(0) && self.target_database(0) == 0
    }

    /// Returns where the keys of a database go that is taken.
    pub fn target_database(&self, database: u64) -> u64 {
        self.to_database.unwrap_or(database)
    }

    /// Returns the database whose keys go to this one of the target, if there is one.
    pub fn source_database(&self, of_target: u64) -> Option<u64> {
        match self.to_database {
            Some(to) => self.databases.first().copied().filter(|_| to == of_target),
            None => self.takes_database(of_target).then_some(of_target),
        }
    }

    /// Returns the filter that takes the same keys, and leaves them in their database.
    pub fn at_source(&self) -> Filter {
        Filter { to_database: None, ..self.clone() }
    }

    /// Returns the filter that takes those keys of the target which this one may write.
    pub fn at_target(&self) -> Filter {
        let databases = self.databases.iter().map(|&database| self.target_database(database)).collect();
        Filter { databases, ..self.at_source() }
    }

    /// Returns false only if it is certain that two filters write no common key of the target.
    pub fn may_overlap(&self, other: &Filter) -> bool {
        let (one, other) = (self.at_target(), other.at_target());
        let shares_database =
            one.databases.is_empty() || one.databases.iter().any(|&database| other.takes_database(database));
        let may_meet = |ours: &str, theirs: &str| {
            (prefix(ours).starts_with(prefix(theirs)) || prefix(theirs).starts_with(prefix(ours)))
                && !other.excludes_all(ours)
                && !one.excludes_all(theirs)
        };
        shares_database && one.patterns().any(|ours| other.patterns().any(|theirs| may_meet(ours, theirs)))
    }

    fn patterns(&self) -> impl Iterator<Item = &str> {
        self.matches.iter().map(String::as_str).chain(self.matches.is_empty().then_some("*"))
    }

    /// Returns whether all keys that match a pattern are certain to be left out.
    fn excludes_all(&self, pattern: &str) -> bool {
        self.excludes.iter().any(|excluded| {
            excluded == pattern
                || excluded.strip_suffix('*') == Some(prefix(excluded))
                    && prefix(pattern).starts_with(prefix(excluded))
        })
    }
}

/// Returns the text with which all keys of a pattern begin.
fn prefix(pattern: &str) -> &str {
    pattern.split(['*', '?', '[', '\\']).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, Command, FromArgMatches};

    fn parse(options: &str) -> Result<Filter, &'static str> {
        let command = Filter::augment_args(Command::new("tool").no_binary_name(true));
        let matches = command.try_get_matches_from(options.split_whitespace()).map_err(|_| "usage")?;
        Filter::from_arg_matches(&matches).map_err(|_| "usage")?.checked()
    }

    fn filter(options: &str) -> Filter {
        parse(options).expect("the options are valid")
    }

    #[test]
    fn a_key_has_to_pass_each_option() {
        let carts = filter("--db 5,7 --match cart:* --match order:? --exclude *:test");
        let keys = [(5, "cart:1"), (7, "order:1"), (0, "cart:1"), (5, "order:12"), (5, "cart:test")];
        assert_eq!(
            keys.map(|(db, name)| carts.takes(db, name.as_bytes())),
            [true, true, false, false, false]
        );
        assert!(filter("").takes(9, b"") && !filter("").is_active() && carts.is_active());
    }

    #[test]
    fn only_one_database_can_get_another_number() {
        let moved = filter("--db 5,5 --to-db 0");
        assert_eq!(
            (moved.target_database(5), moved.source_database(0), moved.source_database(5)),
            (0, Some(5), None)
        );
        assert_eq!(moved.at_target(), filter("--db 0 --to-db 0"));
        assert!(
            !moved.takes_indexes()
                && !filter("--db 0 --to-db 1").takes_indexes()
                && filter("--db 0").takes_indexes()
        );
        assert!(
            parse("--to-db 1").is_err() && parse("--db 1,2 --to-db 1").is_err() && parse("--match=").is_err()
        );
    }

    #[test]
    fn filters_are_apart_by_databases_by_prefixes_or_by_what_one_leaves_out() {
        for (one, other, may_overlap) in [
            ("", "--db 1", true),
            ("--db 0", "--db 0 --to-db 1", false),
            ("--db 1", "--db 0 --to-db 1", true),
            ("--match a:*", "--match b:*", false),
            ("--match a:*", "--match b:* --match a*", true),
            ("--match a:*", "--match [ab]:*", true),
            ("--match a:1*", "--exclude a:*", false),
            ("--match a:*", "--exclude a:*x", true),
            ("--match a:*", "--exclude a:", true),
            ("--match *:a", "--match *:b", true),
            ("--match *:a", "--match *:b --exclude *:a", false),
            ("--exclude beat", "--exclude beat", true),
        ] {
            let (a, b) = (filter(one), filter(other));
            assert_eq!([a.may_overlap(&b), b.may_overlap(&a)], [may_overlap; 2], "{one} and {other}");
        }
    }
}
