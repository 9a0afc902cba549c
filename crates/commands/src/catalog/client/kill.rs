//! CLIENT KILL: closes the connections that match a filter.

use super::list::ClientType;
use super::Result;
use crate::error::CommandError;
use crate::framework::{ClientRow, Exec, Gathered, Visit};
use acl::Users;
use resp::{parse_integer, Args, Reply};

/// Which clients CLIENT KILL closes: those that match every field that is set.
#[derive(Default)]
struct Filter<'a> {
    address: Option<&'a [u8]>,
    local_address: Option<&'a [u8]>,
    class: Option<ClientType>,
    id: Option<u64>,
    older_than_s: Option<u64>,
    /// The primary is of no user.
    user: Option<&'a [u8]>,
    spare_caller: bool,
}

/// CLIENT KILL address | option value [option value ...]
fn filter(args: Args<'_>) -> Result<Filter<'_>> {
    if args.len() == 3 {
        return Ok(Filter { address: Some(args.get(2)), ..Filter::default() });
    }
    let mut filter = Filter { spare_caller: true, ..Filter::default() };
    let mut at = 2;
    while at < args.len() {
        let option = args.get(at);
        let is = |name: &str| option.eq_ignore_ascii_case(name.as_bytes());
        let value = args.try_get(at + 1).ok_or(CommandError::Syntax)?;
        if is("id") {
            let id = parse_integer(value).filter(|id| *id > 0);
            filter.id = Some(id.ok_or_else(CommandError::client_id_not_positive)? as u64);
        } else if is("maxage") {
            let age = parse_integer(value).ok_or_else(CommandError::maxage_not_integer)?;
            let age = u64::try_from(age).ok().filter(|age| *age > 0);
            filter.older_than_s = Some(age.ok_or_else(CommandError::maxage_not_positive)?);
        } else if is("type") {
            filter.class = Some(ClientType::parse(value)?);
        } else if is("addr") {
            filter.address = Some(value);
        } else if is("laddr") {
            filter.local_address = Some(value);
        } else if is("user") {
            filter.user = Some(value);
        } else if is("skipme") {
            filter.spare_caller = match value {
                _ if value.eq_ignore_ascii_case(b"yes") => true,
                _ if value.eq_ignore_ascii_case(b"no") => false,
                _ => return Err(CommandError::Syntax),
            };
        } else {
            return Err(CommandError::Syntax);
        }
        at += 2;
    }
    Ok(filter)
}

impl Filter<'_> {
    fn matches(&self, row: &ClientRow, caller: u64, users: &Users) -> bool {
        let id = row.session.id;
        let user = users.get(row.session.user).filter(|_| ClientType::of(row) != ClientType::Primary);
        self.address.is_none_or(|address| address == row.session.peer.as_bytes())
            && self.local_address.is_none_or(|address| address == row.session.local.as_bytes())
            && self.class.is_none_or(|class| class == ClientType::of(row))
            && self.id.is_none_or(|wanted| wanted == id)
            && self.older_than_s.is_none_or(|age| row.age_s >= age)
            && self.user.is_none_or(|name| user.is_some_and(|user| **user.name() == *name))
            && !(self.spare_caller && id == caller)
    }
}

pub(super) fn check(cx: &Exec<'_>, args: Args<'_>) -> Result {
    let unknown = filter(args)?.user.filter(|name| cx.config.users().find(name).is_none());
    unknown.map_or(Ok(()), |name| Err(CommandError::no_such_user(name)))
}

pub(super) fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    let filter = filter(args).expect("the check has passed");
    let (caller, users) = (visit.session.id, visit.config.users());
    let mut killed = Vec::new();
    visit.clients.each(&mut |row| {
        if filter.matches(row, caller, users) {
            killed.push(row.session.id);
        }
    });
    for id in killed {
        visit.clients.kill(id, id == caller);
        gathered.numbered.push((id, Vec::new()));
    }
    for row in super::links::rows(visit).iter().filter(|row| filter.matches(row, caller, users)) {
        visit.facts.killed_links.push(row.session.id);
        gathered.needs_hub = true;
        // A tour that is repeated meets the link again.
        if gathered.numbered.iter().all(|(id, _)| *id != row.session.id) {
            gathered.numbered.push((row.session.id, Vec::new()));
        }
    }
}

pub(super) fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    let killed = gathered.numbered;
    if args.len() > 3 {
        reply.integer(killed.len() as i64);
    } else if killed.is_empty() {
        return Err(CommandError::no_such_client());
    } else {
        reply.ok();
    }
    if killed.iter().any(|(id, _)| *id == cx.session.id) {
        cx.session.close = true;
    }
    Ok(())
}
