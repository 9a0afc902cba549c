//! The names by which a node announces itself. They stand without quotes in nodes.conf, in CLUSTER NODES and in `-MOVED`, so they
//! must not have the separators of these. The configuration and the cluster bus take the same names.

/// The most bytes of an address. Messages of the bus have 46 for it, of which the last is zero.
pub const LONGEST_ADDRESS: usize = 45;
/// The most bytes of the other names.
pub const LONGEST: usize = 255;

/// Returns whether a text may be an address. Usually that is digits, but `cluster-announce-ip` may hold a name as well.
pub fn is_address(text: &[u8]) -> bool {
    text.len() <= LONGEST_ADDRESS
        && text.iter().all(|byte| byte.is_ascii_alphanumeric() || b".:-_%".contains(byte))
}

/// Returns whether a text may be a host name.
pub fn is_hostname(text: &[u8]) -> bool {
    text.len() <= LONGEST && text.iter().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(byte))
}

/// Returns whether a text may be a node's human name.
pub fn is_nodename(text: &[u8]) -> bool {
    is_zone(text) && !text.iter().any(|byte| b" !#$%&()*+:;<>?@[]^{|}~,=\"'\\".contains(byte))
}

/// Returns whether a text may be an availability zone. A zone may have separators, because it stands only at the end of a line and
/// in bulk strings.
pub fn is_zone(text: &[u8]) -> bool {
    text.len() <= LONGEST && std::str::from_utf8(text).is_ok_and(|text| !text.contains(char::is_control))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_would_break_a_line_of_nodes_conf_is_no_name() {
        assert!(is_address(b"127.0.0.1") && is_address(b"fe80::1%eth0") && is_address(b""));
        assert!(is_hostname(b"host-1.example") && is_nodename("Zürich_A-1".as_bytes()));
        for text in
            [&b"a b"[..], b"a,b", b"a=b", b"a\n", b"a\rb", b"a\tb", b"a\"b", b"a\0b", b"\xff", &[b'1'; 256]]
        {
            assert!(!is_address(text) && !is_hostname(text) && !is_nodename(text), "{}", text.escape_ascii());
        }
        assert!(!is_address(&[b'1'; 46]));
    }

    #[test]
    fn a_zone_is_any_short_line() {
        assert!(is_zone("Zürich, hall 2".as_bytes()));
        assert!(![&b"\xff"[..], b"a\0b", b"a\nb", &[b'z'; 256]].into_iter().any(is_zone));
    }
}
