//! The footer of a payload: the version that it needs, and a checksum.
//!
//! ```text
//!     type 1 | value | version 2 | CRC-64 of everything before 8          both little-endian
//! ```

use crate::crc64;
use crate::{Corrupt, Family};

/// The highest version of Redis that we read, which is that of 8.12. We also read those of [Valkey 9](Family).
pub const NEWEST_VERSION: u16 = 17;
/// The version that we write if the value allows it. It is that of Redis 7.0, which all later ones read.
pub const COMMON_VERSION: u16 = 10;

const FOOTER: usize = 10;

/// Appends the footer of the payload that begins at `start`.
pub fn seal(version: u16, start: usize, into: &mut Vec<u8>) {
    into.extend_from_slice(&version.to_le_bytes());
    let checksum = crc64::checksum(&into[start..]);
    into.extend_from_slice(&checksum.to_le_bytes());
}

/// Returns the version in the footer of a payload, if there is a footer.
pub fn version(payload: &[u8]) -> Option<u16> {
    payload.last_chunk::<FOOTER>().map(|footer| u16::from_le_bytes([footer[0], footer[1]]))
}

/// A payload, divided.
pub struct Parts<'a> {
    /// The bytes before the footer.
    pub body: &'a [u8],
    /// The family of the server that has written them.
    pub family: Family,
    /// The bytes that the checksum covers.
    pub summed: &'a [u8],
    /// The checksum.
    pub checksum: u64,
}

/// Divides a payload. Fails if there is no footer or its version is unknown.
pub fn parts(payload: &[u8]) -> Result<Parts<'_>, Corrupt> {
    let body = payload.len().checked_sub(FOOTER).ok_or(Corrupt::Checksum)?;
    let (summed, checksum) = payload.split_last_chunk().ok_or(Corrupt::Checksum)?;
    let (body, version) = summed.split_at(body);
    let version = u16::from_le_bytes([version[0], version[1]]);
    let family = Family::of_version(version).ok_or(Corrupt::Version(version))?;
    Ok(Parts { body, family, summed, checksum: u64::from_le_bytes(*checksum) })
}

/// Returns the bytes before the footer. Fails if the version or the checksum is wrong.
pub fn open(payload: &[u8]) -> Result<&[u8], Corrupt> {
    let Parts { body, summed, checksum, .. } = parts(payload)?;
    if crc64::checksum(summed) != checksum {
        return Err(Corrupt::Checksum);
    }
    Ok(body)
}

/// Does the same as [`open`] for a payload that may have zeros in place of its checksum.
pub fn open_with_optional_checksum(payload: &[u8]) -> Result<&[u8], Corrupt> {
    match parts(payload)? {
        Parts { body, checksum: 0, .. } => Ok(body),
        _ => open(payload),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_sealed_opens() {
        let mut payload = b"before\x00\x05hello".to_vec();
        seal(COMMON_VERSION, 6, &mut payload);
        // redis-server 7.0 returns these bytes.
        assert_eq!(&payload[6..], b"\x00\x05hello\x0a\x00\x63\x72\xdf\x76\x65\x34\x20\x0a");
        assert_eq!(open(&payload[6..]), Ok(&b"\x00\x05hello"[..]));
    }

    #[test]
    fn every_changed_bit_is_noticed() {
        let mut payload = b"\x00\x05hello".to_vec();
        seal(NEWEST_VERSION, 0, &mut payload);
        for at in 0..payload.len() * 8 {
            let mut changed = payload.clone();
            changed[at / 8] ^= 1 << (at % 8);
            assert!(open(&changed).is_err_and(Corrupt::in_footer), "bit {at}");
        }
        for cut in 0..payload.len() {
            assert!(open(&payload[..cut]).is_err_and(Corrupt::in_footer), "cut at {cut}");
        }
    }

    #[test]
    fn later_versions_are_not_read() {
        let mut payload = vec![0, 0];
        seal(NEWEST_VERSION + 1, 0, &mut payload);
        assert_eq!(open(&payload), Err(Corrupt::Version(NEWEST_VERSION + 1)));
    }

    #[test]
    fn nothing_has_a_footer_too() {
        // FUNCTION DUMP returns this if there are no functions.
        let mut payload = Vec::new();
        seal(COMMON_VERSION, 0, &mut payload);
        assert_eq!(payload, [0x0a, 0x00, 0x5d, 0x9b, 0x5c, 0x40, 0x0f, 0x7f, 0xa2, 0xda]);
        assert_eq!(open(&payload), Ok(&[][..]));
    }
}
