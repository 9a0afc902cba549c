//! Gives the replies of a connection to the ring, or to its TLS link.

use crate::core::encrypted::Links;
use resp::Segments;
use runtime::data::{ConnId, Io, Segment};

/// Sends replies. Where nobody waits for their end, the ring need not tell of it.
pub(super) fn send(io: &mut dyn Io, links: &mut Links, conn: ConnId, segments: Segments, awaited: bool) {
    if links.get(conn).is_some() {
        return links.send(io, conn, segments, awaited);
    }
    let (bytes, splices) = segments.into_parts();
    if splices.is_empty() {
        return match awaited {
            true => io.send(conn, bytes),
            false => io.reply(conn, bytes),
        };
    }
    let mut parts = Vec::with_capacity(2 * splices.len() + 1);
    let mut at = 0;
    for splice in splices {
        parts.push(Segment::Bytes(bytes[at..splice.at].to_vec()));
        parts.push(Segment::Shared(splice.value, splice.range));
        at = splice.at;
    }
    parts.push(Segment::Bytes(bytes[at..].to_vec()));
    match awaited {
        true => io.send_vectored(conn, parts),
        false => io.reply_vectored(conn, parts),
    }
}
