//! The JSON writes that have another effect in RedisJSON: how they are recognised, and what is logged in their place.
//!
//! Redis Stack and Valkey keep a document that JSON.DEL has emptied, and Redis 8 and Ringslot remove its key. A replica has to do
//! as its primary does. But its AOF and its own replicas get the primary's bytes, do not know where those came from, and count
//! them, so nothing can be added. The replica therefore passes the command on as `jSoN.DEL`, which other servers read as before.

use crate::framework::Exec;
use json::{Json, Origin, Path, Step};
use resp::Args;

/// In a stream, a deletion whose name begins in this spelling keeps an emptied document. AOFs depend on it.
pub const KEEPS_EMPTIED: &[u8] = b"jSoN.";

/// Returns whether a JSON.MSET has the same effect in RedisJSON as here, in every document.
pub(super) fn is_portable_mset(args: Args<'_>, origin: Origin) -> bool {
    let is_portable = |at| Path::parse_from(args.get(at), origin).is_ok_and(|path| path.is_portable());
    (2..args.len()).step_by(3).all(is_portable) && !has_dependent_triples(args)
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
