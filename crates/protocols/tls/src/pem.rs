//! Finds the certificates in a PEM file. A file is read whole or refused: no certificate is passed over in silence.
//!
//! Text between the sections is allowed, and a section whose first line begins with `#` is a comment. A byte-order mark, or a
//! missing line end, as `cat` leaves them between two files, does no harm. An indented certificate does not count, as in OpenSSL,
//! and [`read`] tells of it.

use crate::LoadError;
use crate::files::File;
use base64::Engine;
use x509_parser::asn1_rs::{Any, Class, FromDer};

const BYTE_ORDER_MARK: &str = "\u{feff}";
const LABELS: [&str; 3] = ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"];
/// The OID of `anyExtendedKeyUsage`.
const ANY_USE: &[u8] = b"\x55\x1d\x25\x00";

/// A certificate of a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Section {
    pub der: Vec<u8>,
    pub marks: Marks,
}

/// The uses for which `openssl x509 -addtrust` and `-addreject` have marked a certificate, as OIDs.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    trusted: Option<Vec<Vec<u8>>>,
    rejected: Vec<Vec<u8>>,
}

impl Marks {
    /// Whether the marks allow the use with this OID.
    pub fn allow(&self, usage: &[u8]) -> bool {
        let has = |uses: &Vec<Vec<u8>>| uses.iter().any(|one| one == usage || one == ANY_USE);
        !has(&self.rejected) && self.trusted.as_ref().is_none_or(has)
    }
}

/// Returns the certificates in a file. Fails if there is none, or if one is damaged.
pub(crate) fn certificates(file: &File) -> Result<Vec<Section>, LoadError> {
    read(file).map(|(all, _)| all)
}

/// Returns what [`certificates`] does, and whether the file has an indented certificate beside these.
pub(crate) fn read(file: &File) -> Result<(Vec<Section>, bool), LoadError> {
    let text = String::from_utf8_lossy(&file.bytes).replace(BYTE_ORDER_MARK, "");
    match sections(&text) {
        Some((all, _)) if all.is_empty() => Err(LoadError::NoCertificate(file.path.clone())),
        // Zeros would belong to a part in DER or UTF-16.
        Some(found) if !text.trim_end_matches('\0').contains('\0') => Ok(found),
        _ => Err(LoadError::BadCertificate(file.path.clone())),
    }
}

/// Returns the bytes of a file without a byte-order mark at its start.
pub(crate) fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BYTE_ORDER_MARK.as_bytes()).unwrap_or(bytes)
}

fn sections(mut text: &str) -> Option<(Vec<Section>, bool)> {
    let (mut all, mut has_indented) = (Vec::new(), false);
    let has_no_end = |between: &str| !between.contains("CERTIFICATE-----");
    while let Some((before, rest)) = text.split_once("-----BEGIN ") {
        let (label, rest) = rest.split_once("-----")?;
        let start_of_line = before.rsplit(['\n', '\r']).next().unwrap_or_default().trim_start();
        let is_comment = start_of_line.starts_with('#');
        let whole = rest.split_once(&format!("-----END {label}-----"));
        let whole = whole.filter(|(body, _)| !body.contains("-----BEGIN "));
        // PKCS #7 has certificates inside.
        if !has_no_end(before) || (label == "PKCS7" && !is_comment) {
            return None;
        }
        if LABELS.contains(&label) && !is_comment {
            let (body, _) = whole.filter(|_| start_of_line.is_empty())?;
            match before.is_empty() || before.ends_with(['\n', '\r']) {
                true => all.push(section(body)?),
                false => has_indented = true,
            }
        }
        text = whole.map_or(rest, |(_, behind)| behind);
    }
    has_no_end(text).then_some((all, has_indented))
}

fn section(body: &str) -> Option<Section> {
    let encoded: String = body.split_ascii_whitespace().collect();
    let bytes = base64::engine::general_purpose::STANDARD.decode(encoded).ok()?;
    let (behind, _) = Any::from_der(&bytes).ok()?;
    let mut marks = Marks::default();
    if !behind.is_empty() {
        let oids =
            |list: &Any| Some(items(list.data)?.iter().map(|oid| oid.data.to_vec()).collect::<Vec<_>>());
        let [auxiliary] = &items(behind)?[..] else { return None };
        for field in items(auxiliary.data)? {
            match (field.class(), field.tag().0) {
                (Class::Universal, 16) => marks.trusted = Some(oids(&field)?),
                (Class::ContextSpecific, 0) => marks.rejected = oids(&field)?,
                _ => {}
            }
        }
    }
    Some(Section { der: bytes[..bytes.len() - behind.len()].to_vec(), marks })
}

/// Returns the DER values that stand one behind the other.
fn items(mut der: &[u8]) -> Option<Vec<Any<'_>>> {
    let mut all = Vec::new();
    while !der.is_empty() {
        let (rest, item) = Any::from_der(der).ok()?;
        all.push(item);
        der = rest;
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_whole_or_refused() {
        let one = include_str!("../tests/data/ca.crt");
        let each_line = |start: &str| one.lines().map(|line| format!("{start}{line}\n")).collect::<String>();
        for (second, count) in [
            (one.to_owned(), Some(2)),
            (format!("\u{feff}{one}"), Some(2)),
            (format!("{}{one}", one.trim()), Some(3)),
            (one.replace('\n', "\r\n"), Some(2)),
            (one.replace('\n', "\r"), Some(2)),
            (one.replace("CERTIFICATE", "X509 CERTIFICATE"), Some(2)),
            (one.replace("CERTIFICATE", "TRUSTED CERTIFICATE"), Some(2)),
            (format!("subject=CN = Authority\n{one}the end"), Some(2)),
            (format!("{}{one}", include_str!("../tests/data/own.key")), Some(2)),
            (each_line("# "), Some(1)),
            (format!("#{one}{one}"), Some(2)),
            (each_line("  "), Some(1)),
            (each_line("> "), None),
            (one[..300].to_owned(), None),
            (format!("{}\n{one}", &one[..300]), None),
            (one[3..].to_owned(), None),
            (one.replace("CERTIFICATE", "PKCS7"), None),
            (one.chars().flat_map(|letter| [letter, '\0']).collect(), None),
        ] {
            let file = File {
                path: "test".into(),
                bytes: format!("\u{feff}{one}{second}").into(),
                is_of_dir: false,
            };
            assert_eq!(certificates(&file).ok().map(|all| all.len()), count, "{second}");
        }
    }
}
