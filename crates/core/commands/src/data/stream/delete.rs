//! XDELEX and XACKDEL: entries are deleted with regard to the groups that refer to them.
//!
//! ```text
//!     XDELEX  key       [KEEPREF | DELREF | ACKED] IDS n id [id ...]
//!     XACKDEL key group [KEEPREF | DELREF | ACKED] IDS n id [id ...]     only entries that are pending in the group
//! ```
//!
//! 1. The options are checked after the key's type. The ids are checked only if the stream and the group exist.
//! 2. Both are logged as XACK and XDEL, which every replica knows.

use super::effects::{Named, log_deleted};
use super::{Outcome, ids_of};
use crate::framework::{Event, Exec};
use datatypes::stream::Stream;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// The replies for one id.
const NOT_FOUND: i64 = -1;
const DELETED: i64 = 1;
const STILL_REFERENCED: i64 = 2;

/// What a removal does about the groups that refer to an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum References {
    /// KEEPREF: the entry stays pending.
    Kept,
    /// DELREF: the entry is no longer pending in any group.
    Dropped,
    /// ACKED: the entry is removed only if no group refers to it.
    Respected,
}

impl References {
    /// Returns the option that an argument names.
    pub(super) fn named(argument: &[u8]) -> Option<References> {
        let all = [
            ("keepref", References::Kept),
            ("delref", References::Dropped),
            ("acked", References::Respected),
        ];
        all.into_iter().find(|(name, _)| argument.eq_ignore_ascii_case(name.as_bytes())).map(|(_, one)| one)
    }
}

/// The arguments behind the key and the group.
struct Request<'a> {
    references: References,
    ids: Vec<&'a [u8]>,
}

impl<'a> Request<'a> {
    fn read(args: Args<'a>) -> Result<Request<'a>, CommandError> {
        let (mut references, mut ids, mut i) = (None, None, 0);
        while let Some(option) = args.try_get(i) {
            i += 1;
            if option.eq_ignore_ascii_case(b"ids") && i < args.len() {
                let count = parse_integer(args.get(i)).filter(|&count| count > 0);
                let count = count.ok_or_else(CommandError::id_count_not_positive)? as usize;
                if count > args.len() - i - 1 {
                    return Err(CommandError::id_count_too_high());
                }
                ids = Some(args.from(i + 1).iter().take(count).collect());
                i += 1 + count;
            } else {
                references = Some(
                    References::named(option).filter(|_| references.is_none()).ok_or(CommandError::Syntax)?,
                );
            }
        }
        let ids = ids.ok_or(CommandError::Syntax)?;
        Ok(Request { references: references.unwrap_or(References::Kept), ids })
    }
}

/// XDELEX. The reply has a number for each id.
pub(super) fn xdelex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    delete(cx, args, None, reply)
}

/// XACKDEL. The reply has a number for each id.
pub(super) fn xackdel(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    delete(cx, args, Some(args.get(2)), reply)
}

fn delete(cx: &mut Exec, args: Args, group: Option<&[u8]>, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    let request = Request::read(args.from(2 + usize::from(group.is_some())));
    let was_there = stream.was_there();
    if !was_there || group.is_some_and(|group| stream.group(group).is_none()) {
        drop(stream);
        if !was_there && group.is_some() {
            cx.happened(key, Event::KEYMISS);
        }
        let count = request?.ids.len();
        reply.array(count);
        (0..count).for_each(|_| reply.integer(NOT_FOUND));
        return Ok(());
    }
    let Request { references, ids } = request?;
    let ids = ids_of(ids)?;
    let (mut acknowledged, mut unreferenced, mut deleted) = (Vec::new(), Vec::new(), Vec::new());
    reply.array(ids.len());
    for id in ids {
        if let Some(group) = group {
            if !stream.quietly().group_mut(group).expect("just seen").acknowledge(id) {
                reply.integer(NOT_FOUND);
                continue;
            }
            acknowledged.push(id);
        }
        match references {
            References::Respected if stream.is_referenced(id) => {
                reply.integer(STILL_REFERENCED);
                continue;
            }
            References::Dropped => unreferenced.push(id),
            _ => {}
        }
        let is_deleted = stream.change_if(|stream| stream.delete([id]) == 1);
        deleted.extend(is_deleted.then_some(id));
        reply.integer(if is_deleted || group.is_some() { DELETED } else { NOT_FOUND });
    }
    let mut changes = acknowledged.len();
    if let Some(group) = group {
        Named { key: key.bytes, group }.log_acknowledged(cx.effects, &acknowledged);
    }
    if !unreferenced.is_empty() {
        stream.quietly().drop_references(&unreferenced, |group, ids| {
            Named { key: key.bytes, group }.log_acknowledged(cx.effects, ids);
            changes += ids.len();
        });
    }
    drop(stream);
    log_deleted(cx.effects, key.bytes, &deleted);
    cx.changed(key, Event::GROUP, changes as u64);
    cx.changed(key, Event::XDEL, deleted.len() as u64);
    Ok(())
}
