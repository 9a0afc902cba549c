//! The filters of CLIENT LIST and CLIENT KILL.
//!
//! 1. A client is chosen if it meets all conditions. Of a filter that is given twice, the last one counts.
//! 2. The filters are those of Valkey. Where Redis 7.2 takes the same words and answers otherwise, its reply stays: in KILL a
//!    second ID replaces the first, and ID needs a number behind it.

use super::Result;
use super::list::{ClientType, flags};
use crate::framework::ClientRow;
use acl::UserId;
use config::Config;
use resp::{Args, parse_integer};
use state::clients::Session;
use state::error::CommandError;
use std::collections::BTreeSet;
use std::mem::discriminant;

/// The letters that FLAGS takes. No client of Ringslot ever has some of them.
const FLAGS: &[u8] = b"OSMPxbtRBdcuAUreTIiEN";
/// The letter of CAPA for clients that follow redirections, which is the only one.
const REDIRECT: u8 = b'r';

/// The command whose filters are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    List,
    Kill,
}

/// What one filter asks of a client.
enum Condition<'a> {
    Ids(BTreeSet<u64>),
    Type(ClientType),
    User(UserId),
    Address(&'a [u8]),
    LocalAddress(&'a [u8]),
    Ip(&'a [u8]),
    Name(&'a [u8]),
    LibName(&'a [u8]),
    LibVer(&'a [u8]),
    Db(u16),
    /// The client has all of these letters, each of which stands here once.
    Flags(BTreeSet<u8>),
    /// Whether the client has to follow redirections.
    Capa(bool),
    /// The client has been connected for at least so many seconds.
    Age(u64),
    /// The client has sent nothing for at least so many seconds.
    Idle(u64),
}

/// Which clients a command is about.
pub(super) struct Filter<'a> {
    /// Each condition, and whether it has the prefix NOT-.
    conditions: Vec<(Condition<'a>, bool)>,
    skips_caller: bool,
}

impl<'a> Filter<'a> {
    /// Reads the arguments behind the subcommand.
    pub(super) fn read(args: Args<'a>, purpose: Purpose, config: &Config) -> Result<Filter<'a>> {
        if purpose == Purpose::Kill && args.len() == 3 {
            return Ok(Filter {
                conditions: vec![(Condition::Address(args.get(2)), false)],
                skips_caller: false,
            });
        }
        let mut filter = Filter { conditions: Vec::new(), skips_caller: purpose == Purpose::Kill };
        let mut at = 2;
        while at < args.len() {
            let value = args.try_get(at + 1).ok_or(CommandError::Syntax)?;
            let (name, is_negated) = name_of(args.get(at));
            at += match (&name[..], is_negated) {
                (b"id", _) => 1 + filter.add_ids(args.from(at + 1), is_negated, purpose)?,
                (b"skipme", false) => {
                    filter.skips_caller = yes_or_no(value)?;
                    2
                }
                _ => {
                    filter.replace(Condition::read(&name, is_negated, value, config)?, is_negated);
                    2
                }
            };
        }
        Ok(filter)
    }

    /// Whether a client is chosen. `session` is its newest state.
    pub(super) fn matches(&self, row: &ClientRow, session: &Session, caller: u64) -> bool {
        !(self.skips_caller && session.id == caller)
            && self
                .conditions
                .iter()
                .all(|(condition, is_negated)| condition.holds(row, session) != *is_negated)
    }

    /// Adds the ids with which `values` begin, and returns how many these are.
    fn add_ids(&mut self, values: Args<'_>, is_negated: bool, purpose: Purpose) -> Result<usize> {
        let numbers: Vec<i64> = values.iter().map_while(parse_integer).collect();
        let is_of_redis = purpose == Purpose::Kill && !is_negated;
        if numbers.iter().any(|id| *id <= 0) || is_of_redis && numbers.is_empty() {
            return Err(CommandError::client_id_not_positive());
        }
        let mut ids = match self.replace(Condition::Ids(BTreeSet::new()), is_negated) {
            Some(Condition::Ids(earlier)) if !is_of_redis => earlier,
            _ => BTreeSet::new(),
        };
        ids.extend(numbers.iter().map(|id| *id as u64));
        self.replace(Condition::Ids(ids), is_negated);
        Ok(numbers.len())
    }

    /// Adds a condition, and returns the earlier one of the same filter.
    fn replace(&mut self, new: Condition<'a>, is_negated: bool) -> Option<Condition<'a>> {
        let is_same = |(old, not): &(Condition<'a>, bool)| {
            discriminant(old) == discriminant(&new) && *not == is_negated
        };
        let old = self.conditions.iter().position(is_same).map(|at| self.conditions.swap_remove(at).0);
        self.conditions.push((new, is_negated));
        old
    }
}

impl<'a> Condition<'a> {
    fn read(name: &[u8], is_negated: bool, value: &'a [u8], config: &Config) -> Result<Condition<'a>> {
        Ok(match name {
            b"type" => Condition::Type(ClientType::parse(value)?),
            b"user" => Condition::User(
                config.users().find(value).ok_or_else(|| CommandError::no_such_user(value))?.0,
            ),
            b"addr" => Condition::Address(value),
            b"laddr" => Condition::LocalAddress(value),
            b"ip" => Condition::Ip(value),
            b"name" => Condition::Name(value),
            b"lib-name" => Condition::LibName(value),
            b"lib-ver" => Condition::LibVer(value),
            b"db" => Condition::Db(database(value, if is_negated { "NOT-DB" } else { "DB" }, config)?),
            b"flags" if value.iter().all(|letter| FLAGS.contains(letter)) => {
                Condition::Flags(value.iter().copied().collect())
            }
            b"capa" if value.iter().all(|letter| *letter == REDIRECT) => Condition::Capa(!value.is_empty()),
            b"flags" => return Err(CommandError::unknown_filter_letters("flags", is_negated, value)),
            b"capa" => return Err(CommandError::unknown_filter_letters("capa", is_negated, value)),
            b"maxage" if !is_negated => Condition::Age(seconds(value, "maxage")?),
            b"idle" if !is_negated => Condition::Idle(seconds(value, "idle")?),
            _ => return Err(CommandError::Syntax),
        })
    }

    fn holds(&self, row: &ClientRow, session: &Session) -> bool {
        match self {
            Condition::Ids(ids) => ids.contains(&session.id),
            Condition::Type(class) => ClientType::of(row, session) == *class,
            // The primary is of no user.
            Condition::User(user) => {
                session.user == *user && ClientType::of(row, session) != ClientType::Primary
            }
            Condition::Address(address) => session.peer.as_bytes() == *address,
            Condition::LocalAddress(address) => session.local.as_bytes() == *address,
            Condition::Ip(ip) => session.ip().is_some_and(|own| own.as_bytes() == *ip),
            Condition::Name(name) => session.name.as_deref() == Some(*name),
            Condition::LibName(name) => session.lib_name.as_deref() == Some(*name),
            Condition::LibVer(version) => session.lib_ver.as_deref() == Some(*version),
            Condition::Db(db) => session.db == *db,
            Condition::Flags(wanted) => {
                let letters = flags(row, session);
                wanted.iter().all(|letter| letters.as_bytes().contains(letter))
            }
            Condition::Capa(is_needed) => !is_needed || session.follows_redirects,
            Condition::Age(seconds) => row.age_s >= *seconds,
            Condition::Idle(seconds) => row.idle_s >= *seconds,
        }
    }
}

/// Whether a word is the name of a filter.
pub(super) fn is_filter(word: &[u8]) -> bool {
    const NAMES: &str = "id type user addr laddr ip name lib-name lib-ver db flags capa maxage idle skipme";
    let (name, _) = name_of(word);
    NAMES.split(' ').any(|known| known.as_bytes() == name)
}

/// Returns the name of a filter in lower case and without the prefix NOT-, and whether it had that.
fn name_of(word: &[u8]) -> (Vec<u8>, bool) {
    let name = word.to_ascii_lowercase();
    name.strip_prefix(b"not-").map(|name| (name.to_vec(), true)).unwrap_or((name, false))
}

fn yes_or_no(value: &[u8]) -> Result<bool> {
    match value {
        _ if value.eq_ignore_ascii_case(b"yes") => Ok(true),
        _ if value.eq_ignore_ascii_case(b"no") => Ok(false),
        _ => Err(CommandError::Syntax),
    }
}

fn seconds(value: &[u8], filter: &str) -> Result<u64> {
    match parse_integer(value).ok_or_else(|| CommandError::filter_not_integer(filter))? {
        seconds @ 1.. => Ok(seconds as u64),
        _ => Err(CommandError::filter_not_positive(filter)),
    }
}

fn database(value: &[u8], filter: &str, config: &Config) -> Result<u16> {
    let number = parse_integer(value).and_then(|number| i32::try_from(number).ok());
    let number = number.ok_or_else(|| CommandError::filter_not_integer(filter))?;
    let databases = config.usable_databases();
    let db = u16::try_from(number).ok().filter(|db| *db < databases);
    db.ok_or_else(|| CommandError::filter_without_database(filter, databases))
}

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;
    use std::sync::Arc;

    /// Returns a node whose caller is 7, and whose other clients differ in all that can be filtered.
    fn node() -> MiniNode {
        let mut node = MiniNode::new(&[]);
        node.run("CLIENT SETNAME me");
        let [eight, nine] = &mut node.clients(1).rows[..] else { unreachable!("core 1 has two clients") };
        (eight.idle_s, eight.flags, eight.session.db, eight.session.no_evict) = (30, "b", 3, true);
        (eight.session.lib_name, eight.session.lib_ver) =
            (Some(Arc::from(&b"py"[..])), Some(Arc::from(&b"1"[..])));
        (nine.session.peer, nine.session.follows_redirects) = ("[::1]:5".into(), true);
        node.clients(0).rows[1].session.peer = "/run/a.sock:0".into();
        node
    }

    #[test]
    fn list_and_kill_choose_the_same_clients() {
        for (filter, chosen) in [
            ("NAME me", &[7][..]),
            ("NOT-NAME me", &[8, 9, 10]),
            ("NAME me NAME other", &[]),
            ("ID 10 8 99 NOT-ID 10", &[8]),
            ("NOT-ID 7 NOT-ID 8 9", &[10]),
            ("IDLE 30", &[8]),
            ("MAXAGE 90 NOT-TYPE primary", &[9, 10]),
            ("FLAGS eb DB 3 LIB-NAME py LIB-VER 1", &[8]),
            ("NOT-FLAGS ex NOT-DB 0", &[8]),
            ("FLAGS U", &[10]),
            ("FLAGS N", &[7, 9]),
            ("CAPA r IP ::1", &[9]),
            ("NOT-CAPA r NOT-IP 127.0.0.1", &[10]),
            ("IP /run/a.sock", &[]),
            ("USER default NOT-ADDR [::1]:5 NOT-LIB-VER 1", &[7, 10]),
            ("NOT-USER default", &[]),
            ("NOT-LADDR 127.0.0.1:6379", &[]),
        ] {
            let mut node = node();
            let lines = node.run(&format!("CLIENT LIST {filter}"));
            let listed: Vec<u64> = (7..=10).filter(|id| lines.contains(&format!("id={id} "))).collect();
            assert_eq!(listed, chosen, "{filter}");
            assert_eq!(
                node.run(&format!("CLIENT KILL {filter} SKIPME no")),
                format!(":{}", chosen.len()),
                "{filter}"
            );
            assert_eq!(node.session.close, chosen.contains(&7), "{filter}");
        }
    }

    #[test]
    fn a_second_id_adds_to_a_list_and_replaces_in_a_kill() {
        let mut node = node();
        assert_eq!(node.run("CLIENT LIST ID 8 ID 9").matches("id=").count(), 2);
        assert_eq!(node.run("CLIENT KILL ID 8 ID 9"), ":1");
        assert_eq!(node.run("CLIENT KILL ID 8 9 10"), ":2");
    }

    #[test]
    fn wrong_filters_are_refused() {
        let mut node = node();
        for (filter, error) in [
            ("IDLE x", "idle is not an integer or out of range"),
            ("IDLE 0", "idle should be greater than 0"),
            ("NOT-IDLE 1", "syntax error"),
            ("NOT-ID 0", "client-id should be greater than 0"),
            ("DB 16", "DB number should be between 0 and 15"),
            ("NOT-DB x", "NOT-DB is not an integer or out of range"),
            ("FLAGS Nz", "Unknown flags found in the provided filter: Nz"),
            ("NOT-CAPA x", "Unknown capa found in the NOT-CAPA filter: x"),
            ("NOT-USER x", "No such user 'x'"),
        ] {
            for command in ["LIST", "KILL"] {
                assert_eq!(node.run(&format!("CLIENT {command} {filter}")), format!("-ERR {error}"));
            }
        }
    }
}
