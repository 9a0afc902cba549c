//! Checks of the texts that other nodes send about themselves. We write them to nodes.conf, to the replies of CLUSTER
//! NODES and to `-MOVED`. Other nodes are honest but may have errors: a space or a line feed in a host name would make
//! nodes.conf unreadable at the next start. A text that fails the check counts as not sent.

use syntax::names::{LONGEST, is_zone};
pub(crate) use syntax::names::{is_address, is_hostname, is_nodename};

/// Whether a text may be a name to resolve. One that ends in a number is a wrong address, which resolvers would take.
pub(crate) fn is_resolvable(text: &str) -> bool {
    let last = text.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    text.len() <= LONGEST
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'))
        && !last.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the name of an availability zone, or an empty one if the text is none.
pub(crate) fn zone(text: &[u8]) -> String {
    accept(text, is_zone).unwrap_or_default()
}

/// Returns the text if `valid` accepts it.
pub(crate) fn accept(text: &[u8], valid: fn(&[u8]) -> bool) -> Option<String> {
    valid(text).then(|| String::from_utf8_lossy(text).into_owned())
}
