//! The JSON writes that have another effect in RedisJSON: how they are recognised, and what is logged in their place.
//!
//! Redis Stack and Valkey keep a document that JSON.DEL has emptied, and Redis 8 and Ringslot remove its key. A replica has to do
//! as its primary does. But its AOF and its own replicas get the primary's bytes, do not know where those came from, and count
//! them, so nothing can be added. The replica therefore passes the command on as `jSoN.DEL`, which other servers read as before.

use super::TABLE;
use crate::framework::Exec;
use json::{Fragment, Json, Number, Path, Step};
use resp::Args;

/// In a stream, a deletion whose name begins in this spelling keeps an emptied document. AOFs depend on it.
pub const KEEPS_EMPTIED: &[u8] = b"jSoN.";

/// Returns whether a command is a JSON write that may have another effect in RedisJSON than here, in some document. A program that
/// replays such a command on the other product has to copy its keys instead.
///
/// The arguments cannot tell one difference: RedisJSON wraps around if a small increment takes an integer beyond 2^63.
pub(super) fn redis_json_may_differ(args: Args<'_>) -> bool {
    let name = args.try_get(0).unwrap_or_default();
    if !name.get(.."json.".len()).is_some_and(|family| family.eq_ignore_ascii_case(b"json.")) {
        return false;
    }
    let Some(row) = TABLE.iter().find(|row| name.eq_ignore_ascii_case(row.name.as_bytes())) else {
        return true;
    };
    let path = |at| Path::parse(args.try_get(at).unwrap_or(b"$")).ok().filter(Path::is_portable);
    match row.name {
        _ if !row.is_write() => false,
        "json.mset" => (2..args.len()).step_by(3).any(|at| path(at).is_none()) || has_dependent_triples(args),
        // The last child of the root may take the key with it.
        "json.del" | "json.forget" => path(2).is_none_or(|path| path.depth() == 1),
        "json.strappend" if args.len() == 3 => false,
        "json.set" if has_float_type(args) => true,
        "json.nummultby" | "json.numpowby" if integer_operand(args).is_some() => true,
        "json.numincrby" if integer_operand(args).is_some_and(|by| i32::try_from(by).is_err()) => true,
        _ => path(2).is_none(),
    }
}

fn integer_operand(args: Args<'_>) -> Option<i128> {
    match Fragment::parse(args.try_get(3)?).ok()?.json().number()? {
        Number::Integer(integer) => Some(integer),
        Number::Float(_) => None,
    }
}

/// Returns whether a JSON.SET has more options than NX or XX, and so FPHA, which RedisJSON 2.8 lacks.
pub(super) fn has_float_type(args: Args<'_>) -> bool {
    args.len() > 5
}

/// Returns whether a path of a JSON.MSET may see what another one sets. RedisJSON follows all paths before it sets anything.
pub(super) fn has_dependent_triples(args: Args<'_>) -> bool {
    let paths = || {
        (2..args.len()).step_by(3).filter_map(|at| Some((args.get(at - 1), Path::parse(args.get(at)).ok()?)))
    };
    if paths().all(|(_, path)| path.is_root()) {
        return false;
    }
    let mut scopes: Vec<_> = paths().map(|(key, path)| (key, path.scope())).collect();
    scopes.sort_unstable();
    scopes.windows(2).any(|two| two[0].0 == two[1].0 && two[1].1.starts_with(&two[0].1))
}

/// Returns the steps that set a whole document.
pub(super) fn whole(root: Json<'_>) -> Vec<Step> {
    let mut text = Vec::with_capacity(root.text_len());
    root.print(&mut text);
    vec![Step { path: vec![b'$'], value: Some(text) }]
}

/// Logs steps on a key in place of a command, whose path is its third argument.
pub(super) fn log_steps(cx: &mut Exec, args: Args<'_>, key: &[u8], steps: &[Step]) {
    for Step { path, value } in steps {
        match value {
            Some(value) => cx.log(&[b"JSON.SET", key, path, value]),
            None => {
                cx.log(&[args.get(0), key, path].into_iter().chain(args.iter().skip(3)).collect::<Vec<_>>())
            }
        }
    }
}
