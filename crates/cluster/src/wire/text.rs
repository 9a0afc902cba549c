//! Checks of the texts that other nodes send about themselves. We write them to nodes.conf, to the replies of CLUSTER
//! NODES and to `-MOVED`. Other nodes are honest but may have errors: a space or a line feed in a host name would make
//! nodes.conf unreadable at the next start. A text that fails the check counts as not sent.

/// The longest address. Messages have 46 bytes for it, of which the last is zero.
pub(crate) const MAX_ADDRESS: usize = 45;
/// The longest host name, as in Redis.
pub(crate) const MAX_HOSTNAME: usize = 255;

/// Whether a text may be an address. Usually that is digits, but `cluster-announce-ip` may hold a name as well.
pub(crate) fn is_address(text: &[u8]) -> bool {
    text.len() <= MAX_ADDRESS
        && text
            .iter()
            .all(|&byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b':' | b'-' | b'_' | b'%'))
}

pub(crate) fn is_hostname(text: &[u8]) -> bool {
    text.len() <= MAX_HOSTNAME
        && text.iter().all(|&byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-'))
}

/// Whether a text may be a name to resolve. One that ends in a number is a wrong address, which resolvers would take.
pub(crate) fn is_resolvable(text: &str) -> bool {
    let last = text.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    text.len() <= MAX_HOSTNAME
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'))
        && !last.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a text may be a node's human name: nodes.conf can hold it in an auxiliary field, without one of its
/// separators.
pub(crate) fn is_nodename(text: &[u8]) -> bool {
    text.len() <= MAX_HOSTNAME
        && text
            .iter()
            .all(|&byte| byte.is_ascii_graphic() && !b"!#$%&()*+:;<>?@[]^{|}~,=\"'\\".contains(&byte))
}

/// Returns the name of an availability zone, or an empty one if it is not UTF-8, has a zero byte, or is longer than a host name.
/// All characters are allowed, because zones stand only in bulk strings.
pub(crate) fn zone(text: &[u8]) -> String {
    let is_valid = |name: &&str| name.len() <= MAX_HOSTNAME && !name.contains('\0');
    std::str::from_utf8(text).ok().filter(is_valid).unwrap_or_default().to_owned()
}

/// Returns the text if `valid` accepts it.
pub(crate) fn accept(text: &[u8], valid: fn(&[u8]) -> bool) -> Option<String> {
    valid(text).then(|| text.iter().map(|&byte| byte as char).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_would_break_a_line_of_nodes_conf_is_not_taken() {
        assert!(is_address(b"127.0.0.1") && is_address(b"fe80::1%eth0") && is_address(b""));
        assert!(!is_address(b"1.2.3.4 x") && !is_address(b"1.2.3.4\n") && !is_address(&[b'1'; 46]));
        assert!(is_hostname(b"host-1.example") && !is_hostname(b"host,x") && !is_hostname(&[b'h'; 256]));
        assert!(
            is_nodename(b"node_A-1") && !is_nodename(b"a b") && !is_nodename(b"a=b") && !is_nodename(b"a\"b")
        );
        assert_eq!(accept(b"a b", is_nodename), None);
    }

    #[test]
    fn a_zone_is_any_short_text() {
        assert_eq!(zone("Zürich, hall 2".as_bytes()), "Zürich, hall 2");
        assert_eq!([zone(b"\xff"), zone(b"a\0b"), zone(&[b'z'; 256])], ["", "", ""]);
    }
}
