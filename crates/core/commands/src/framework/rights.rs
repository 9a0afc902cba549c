//! What a command needs of its user: the keys, channels and databases that its row and its arguments name.
//!
//! 1. The keys are those by which the command is routed ([`Command::for_each_key`]), and a handler touches no others. If the
//!    arguments do not tell where keys are, the handler refuses them. SORT asks for its patterns itself.
//! 2. Admission calls [`permit`], and ACL DRYRUN calls [`check`], so both decide alike.

use crate::framework::table::{Categories, Command, Flags, KeyFlags, KeySpec, Trait};
use crate::framework::{Now, Row};
use acl::{Access, Databases, Reason, User, UserId};
use config::Config;
use resp::Args;
use state::clients::Session;
use state::clients::acl_log::{Attempt, LONGEST_NAME};
use state::error::{CommandError, Denial, Way};
use state::facts::NodeFacts;
use state::flags::key_flags::{ACCESS, DELETE, INSERT, NOT_KEY, OW, RM, RO, RW, UPDATE, VARIABLE_FLAGS};

/// A command as the rules of a user see it.
#[derive(Clone, Copy)]
pub struct Call<'a> {
    row: Row,
    args: Args<'a>,
    /// The database in which it runs.
    db: u16,
    config: &'a Config,
}

impl<'a> Call<'a> {
    /// A command of this client, whose arity fits.
    #[inline]
    pub fn new(row: Row, args: Args<'a>, session: &Session, config: &'a Config) -> Call<'a> {
        let db = if row.1.has(Trait::NeverQueued) { session.db } else { session.next_db() };
        Call { row, args, db, config }
    }
}

/// Checks that a client may call a command, whatever the state of the node is. That depends only on the configuration.
pub fn permit(
    config: &Config,
    session: &Session,
    row: Row,
    args: Args<'_>,
    way: Way,
) -> Result<(), CommandError> {
    let users = config.users();
    match users.get(session.user).filter(|_| session.is_admitted(users)) {
        Some(user) => {
            check(user, &Call::new(row, args, session, config), way, LONGEST_NAME)
                .map_err(CommandError::Denied)?;
            check_standby(config, user, row.1)
        }
        None if session.user == UserId::NODE => Ok(()),
        // The client of a deleted user is being closed, and must not become another user on the way.
        None if row.1.flags.has(Flags::NO_AUTH) && !users.has_lost(session.user) => Ok(()),
        None => Err(CommandError::NoAuth),
    }
}

/// In a standby only its mirror writes, and elsewhere that user changes nothing. So one directive promotes a standby and shuts the
/// mirror out, at the same moment.
#[inline]
fn check_standby(config: &Config, user: &User, row: &Command) -> Result<(), CommandError> {
    if !row.flags.has(Flags::WRITE.or(Flags::ADMIN)) {
        return Ok(());
    }
    let is_mirror = config.standby_user() == Some(user.name());
    match (config.standby(), is_mirror) {
        (true, false) if row.is_write() => Err(CommandError::write_to_standby()),
        (false, true)
            if row.is_write() || matches!(row.name, "acl|setuser" | "acl|deluser" | "config|set") =>
        {
            Err(CommandError::not_a_standby())
        }
        _ => Ok(()),
    }
}

/// Checks a command against the rules of a user. The denial has at most `longest` bytes of an argument.
#[inline]
pub fn check(user: &User, call: &Call<'_>, way: Way, longest: usize) -> Result<(), Box<Denial>> {
    user.check(call).map_err(|refusal| {
        let object = match refusal.reason {
            Reason::Command => call.row.1.name.as_bytes(),
            _ => call.args.get(refusal.at),
        };
        let object = object[..object.len().min(longest)].to_vec();
        Box::new(Denial { reason: refusal.reason, object, user: user.name().clone(), way })
    })
}

/// Whether a client may hear of the keys in a database.
pub(crate) fn sees_database(config: &Config, session: &Session, db: u16) -> bool {
    session.user == UserId::NODE
        || config.users().get(session.user).is_some_and(|user| user.has_database(db.into()))
}

/// Adds a refusal to ACL LOG if it is for the lack of a right.
#[cold]
pub fn log_denial(error: &CommandError, session: &Session, node: &NodeFacts, config: &Config, now: Now) {
    if let CommandError::Denied(denial) = error {
        let Denial { reason, object, user, way } = &**denial;
        // Clients try this on each connection, and go on without it. Its refusals would hide the real ones.
        if *reason == Reason::Command && object == b"client|maint_notifications" {
            return;
        }
        let attempt = Attempt { refused: (*reason).into(), object, user, way: *way };
        node.acl_log.add(attempt, session, now.unix_ms(), config.acllog_max_len());
    }
}

impl acl::Call for Call<'_> {
    #[inline]
    fn command(&self) -> Option<usize> {
        (!self.row.1.flags.has(Flags::NO_AUTH)).then_some(self.row.0.into())
    }

    fn first_argument(&self) -> Option<&[u8]> {
        self.args.try_get(1)
    }

    #[inline]
    fn find_key(&self, allows: impl Fn(&[u8], Access) -> bool) -> Option<usize> {
        let mut refused = None;
        for_each_key_with_flags(self.row.1, self.args, |at, flags| {
            let access = Access { read: flags.has(ACCESS), write: flags.has(INSERT.or(UPDATE).or(DELETE)) };
            refused = refused.or_else(|| (!allows(self.args.get(at), access)).then_some(at));
        });
        refused
    }

    #[inline]
    fn find_channel(&self, allows: impl Fn(&[u8], bool) -> bool) -> Option<usize> {
        let (row, are_patterns) = (self.row.1, self.row.1.has(Trait::SubscribesToPatterns));
        let mut channels = match () {
            () if row.has(Trait::Publishes) => 1..2,
            () if are_patterns || row.has(Trait::Subscribes) => 1..self.args.len(),
            () => return None,
        };
        channels.find(|&at| !allows(self.args.get(at), are_patterns))
    }

    fn find_database(&self, allowed: &Databases) -> Option<usize> {
        let (row, args) = (self.row.1, self.args);
        let databases = u32::from(self.config.usable_databases());
        // The handler refuses a database that does not exist.
        let is_refused = |&at: &usize| {
            let db = args.try_get(at).and_then(resp::parse_integer).and_then(|db| u32::try_from(db).ok());
            db.is_some_and(|db| db < databases && !allowed.contains(db))
        };
        let has_keys = row.keys.iter().any(|spec| !spec.flags.has(NOT_KEY));
        let uses_data =
            has_keys || row.categories.has(Categories::KEYSPACE.or(Categories::READ).or(Categories::WRITE));
        let own = (uses_data && !allowed.contains(self.db.into())).then_some(0);
        let all = || (0..databases).any(|db| !allowed.contains(db)).then_some(0);
        match row.name {
            "select" => [1].into_iter().find(is_refused),
            "browse|keys" | "browse|value" => [2].into_iter().find(is_refused),
            "swapdb" => [1, 2].into_iter().find(is_refused),
            "move" => [2].into_iter().find(is_refused).or(own),
            "copy" => {
                let mut targets = (4..args.len()).filter(|&at| args.get(at - 1).eq_ignore_ascii_case(b"db"));
                targets.find(is_refused).map(|_| 0).or(own)
            }
            "flushall" | "cluster|flushslot" | "trimslots" => all(),
            // Tracking knows no databases, so BCAST tells the names of the keys in all of them.
            "client|tracking" if args.from(3).iter().any(|option| option.eq_ignore_ascii_case(b"bcast")) => {
                all()
            }
            "cluster|getkeysinslot" | "cluster|countkeysinslot" => {
                (!allowed.contains(self.db.into())).then_some(0)
            }
            _ => own,
        }
    }
}

/// Calls `f` with the index of each key of a command, and with what this call does with the key.
#[inline]
pub fn for_each_key_with_flags(row: &Command, args: Args<'_>, mut f: impl FnMut(usize, KeyFlags)) {
    match row.keys {
        [only] if only.flags.has(NOT_KEY) => {}
        [only] => {
            let flags = flags_of(row, only, args);
            let _ = row.for_each_key(args, |at| f(at, flags));
        }
        // SORT and GEORADIUS read their first key, and may store in another.
        [first, .., last] if row.has_key_finder() => {
            let _ =
                row.for_each_key(args, |at| f(at, flags_of(row, if at == 1 { first } else { last }, args)));
        }
        all => {
            for spec in all {
                let _ = spec.for_each_key(args, &mut |at| f(at, spec.flags));
            }
        }
    }
}

/// Returns how this call uses the keys of a specification.
#[inline]
pub(crate) fn flags_of(command: &Command, spec: &KeySpec, call: Args<'_>) -> KeyFlags {
    if !spec.flags.has(VARIABLE_FLAGS.or(KeyFlags::INCOMPLETE)) {
        return spec.flags;
    }
    KeyFlags::of(match command.name {
        "set" if call.from(3).iter().any(|option| option.eq_ignore_ascii_case(b"get")) => {
            &[RW, ACCESS, UPDATE]
        }
        "set" if call.from(3).iter().any(is_comparison) => &[RW, UPDATE],
        "set" => &[OW, UPDATE],
        "delex" if call.from(2).iter().any(is_comparison) => &[RW, DELETE],
        "delex" => &[RM, DELETE],
        "bitfield" if only_reads(call) => &[RO, ACCESS],
        "bitfield" => &[RW, ACCESS, UPDATE],
        // The specification is incomplete, but the keys of a given call are known.
        "migrate" => &[RW, ACCESS, DELETE],
        _ => return spec.flags,
    })
}

fn is_comparison(option: &[u8]) -> bool {
    ["ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|name| option.eq_ignore_ascii_case(name.as_bytes()))
}

/// Whether BITFIELD has only GET operations. An operation that is incomplete or unknown counts as a
/// write.
fn only_reads(call: Args<'_>) -> bool {
    let mut at = 2;
    while let Some(step) = call.try_get(at) {
        let arguments = match step.to_ascii_lowercase().as_slice() {
            b"get" => 3,
            b"overflow" => 2,
            _ => return false,
        };
        at += arguments;
        if at > call.len() {
            return false;
        }
    }
    true
}
