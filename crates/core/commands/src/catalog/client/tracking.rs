//! CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO: client-side caching.
//!
//! TRACKING visits every core, because the client to which invalidations are redirected may be on any of them.

use super::Result;
use crate::framework::{Exec, Gathered, Visit};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::pushes::subscribers::Seat;
use state::pushes::tracking::{Options, Tracker};

/// `CLIENT TRACKING ON | OFF [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`
///
/// Returns the options, and the prefixes in the order in which they were sent. The other client's seat is not known yet.
fn options(args: Args<'_>) -> Result<(Options, Vec<&[u8]>)> {
    let (mut options, mut prefixes) = (Options::default(), Vec::new());
    let mut at = 3;
    while at < args.len() {
        let (word, next) = (args.get(at), args.try_get(at + 1));
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        match next {
            Some(id) if is("redirect") => {
                if options.redirect.is_some() {
                    return Err(CommandError::two_redirections());
                }
                let id = parse_integer(id).ok_or(CommandError::NotInteger)?;
                options.redirect = Some((id as u64, Seat::default()));
                at += 1;
            }
            Some(prefix) if is("prefix") => {
                prefixes.push(prefix);
                at += 1;
            }
            _ if is("bcast") => options.broadcast = true,
            _ if is("optin") => options.opt_in = true,
            _ if is("optout") => options.opt_out = true,
            _ if is("noloop") => options.no_loop = true,
            _ => return Err(CommandError::Syntax),
        }
        at += 1;
    }
    Ok((options, prefixes))
}

pub(super) fn check(_: &Exec<'_>, args: Args<'_>) -> Result {
    options(args).map(|_| ())
}

pub(super) fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    let (options, _) = options(args).expect("the check has passed");
    if let Some(seat) = options.redirect.and_then(|(id, _)| visit.clients.pin(id)) {
        gathered.seat = Some(seat);
    }
}

pub(super) fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    let (mut new, prefixes) = options(args)?;
    if let Some((_, seat)) = &mut new.redirect {
        *seat = gathered.seat.ok_or_else(CommandError::no_such_redirection)?;
    }
    let old = cx.session.tracker.as_ref().map(|tracker| tracker.options().clone()).unwrap_or_default();
    let word = args.get(2);
    if word.eq_ignore_ascii_case(b"on") {
        new.is_on = true;
        add_prefixes(&mut new, &old, &prefixes)?;
        let session = &mut *cx.session;
        session.rely_on(cx.config.users());
        let audience = &cx.facts.node.audience;
        session.tracker.get_or_insert_with(|| Tracker::new(audience, session.id, session.seat)).set(new);
    } else if word.eq_ignore_ascii_case(b"off") {
        if let Some(tracker) = &cx.session.tracker {
            tracker.set(Options::default());
        }
        cx.session.caching = false;
    } else {
        return Err(CommandError::Syntax);
    }
    reply.ok();
    Ok(())
}

/// Checks the options of a client that tracks from here on, in Redis's order, and gives it its prefixes.
fn add_prefixes(new: &mut Options, old: &Options, prefixes: &[&[u8]]) -> Result {
    if !new.broadcast && !prefixes.is_empty() {
        return Err(CommandError::prefix_without_broadcast());
    }
    if old.is_on && old.broadcast != new.broadcast {
        return Err(CommandError::other_tracking_mode("BCAST mode on/off"));
    }
    if new.broadcast && (new.opt_in || new.opt_out) {
        return Err(CommandError::broadcast_with_choice());
    }
    if new.opt_in && new.opt_out {
        return Err(CommandError::two_choices());
    }
    if new.opt_in && old.opt_out || new.opt_out && old.opt_in {
        return Err(CommandError::other_tracking_mode("OPTIN/OPTOUT mode"));
    }
    if !new.broadcast {
        return Ok(());
    }
    let overlap = |a: &[u8], b: &[u8]| a.starts_with(b) || b.starts_with(a);
    for (at, prefix) in prefixes.iter().enumerate() {
        if let Some(other) = old.prefixes.iter().find(|other| overlap(other, prefix)) {
            return Err(CommandError::overlapping_prefix(prefix, "an existing", other));
        }
        if let Some(other) = prefixes[at + 1..].iter().find(|other| overlap(other, prefix)) {
            return Err(CommandError::overlapping_prefix(prefix, "another provided", other));
        }
    }
    new.prefixes = old.prefixes.clone();
    new.prefixes.extend(prefixes.iter().map(|prefix| prefix.to_vec()));
    if prefixes.is_empty() {
        new.prefixes.insert(Vec::new());
    }
    Ok(())
}

/// CLIENT CACHING YES | NO
pub(super) fn caching(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    let options = cx.session.tracker.as_ref().map(|tracker| tracker.options().clone()).unwrap_or_default();
    if !options.is_on {
        return Err(CommandError::caching_without_tracking());
    }
    let word = args.get(2);
    let is_possible = match () {
        () if word.eq_ignore_ascii_case(b"yes") => options.opt_in,
        () if word.eq_ignore_ascii_case(b"no") => options.opt_out,
        () => return Err(CommandError::Syntax),
    };
    if !is_possible {
        return Err(CommandError::caching_in_other_mode(word.eq_ignore_ascii_case(b"yes")));
    }
    cx.session.caching = true;
    reply.ok();
    Ok(())
}

/// Returns what GETREDIR and others show: the id, 0 if there is no redirection, or -1 if the client does not track.
pub(super) fn redirection(options: &Options) -> i64 {
    match options.redirect {
        _ if !options.is_on => -1,
        Some((id, _)) => id as i64,
        None => 0,
    }
}

/// CLIENT GETREDIR
pub(super) fn getredir(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let options = cx.session.tracker.as_ref().map(|tracker| tracker.options().clone()).unwrap_or_default();
    reply.integer(redirection(&options));
    Ok(())
}

/// CLIENT TRACKINGINFO
pub(super) fn trackinginfo(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let options = cx.session.tracker.as_ref().map(|tracker| tracker.options().clone()).unwrap_or_default();
    let caching = cx.session.caching;
    let flags = [
        (options.is_on, "on"),
        (!options.is_on, "off"),
        (options.broadcast, "bcast"),
        (options.opt_in, "optin"),
        (options.opt_in && caching, "caching-yes"),
        (options.opt_out, "optout"),
        (options.opt_out && caching, "caching-no"),
        (options.no_loop, "noloop"),
        (options.is_broken, "broken_redirect"),
    ];
    reply.map(3);
    reply.bulk(b"flags");
    reply.set(flags.iter().filter(|(is_set, _)| *is_set).count());
    flags.iter().filter(|(is_set, _)| *is_set).for_each(|(_, flag)| reply.bulk(flag.as_bytes()));
    reply.bulk(b"redirect");
    reply.integer(redirection(&options));
    reply.bulk(b"prefixes");
    reply.array(options.prefixes.len());
    options.prefixes.iter().for_each(|prefix| reply.bulk(prefix));
    Ok(())
}
