//! The lines that we add to append-only files. To Redis they are comments.
//!
//! ```text
//!     #RS:1:<checksum 8>:<length 8>:<offset 16>:<synced 16>\r\n<body>      a frame
//!     #RI:1:<checksum 8>:<replication id 40>:<offset 16>\r\n               the history of what follows
//! ```
//!
//! Numbers are hexadecimal, in lower case. The 1 is the version of the format. The checksum is the CRC-32C of everything
//! after its own digits and their colon: the rest of the line with its end, and the body.
//!
//! `offset` is the offset of the replication stream after the body. `synced` is how many bytes of this file were safe on
//! the disk when the frame was written.

use replication::ReplicationId;

/// The length of the line before a body.
pub const FRAME_LINE: usize = 59;
/// The length of the line with a replication id.
pub const ID_LINE: usize = 74;

const FRAME: &[u8] = b"#RS:1:";
const ID: &[u8] = b"#RI:1:";
/// Where the bytes begin that the checksum covers.
const COVERED: usize = 15;

/// Returns the line that makes a frame of the `body`, or `None` if the body has 4 GiB or more. Such a body is appended
/// without a line, as Redis would do it.
pub fn line(body: &[u8], offset: u64, synced: u64) -> Option<[u8; FRAME_LINE]> {
    let length = u32::try_from(body.len()).ok()?;
    let mut line = *b"#RS:1:________:________:________________:________________\r\n";
    write_number(length.into(), &mut line[15..23]);
    write_number(offset, &mut line[24..40]);
    write_number(synced, &mut line[41..57]);
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&line[COVERED..]), body);
    write_number(checksum.into(), &mut line[6..14]);
    Some(line)
}

/// Appends a frame with this body, which is made of whole units.
pub fn append(body: &[u8], offset: u64, synced: u64, into: &mut Vec<u8>) {
    if let Some(line) = line(body, offset, synced) {
        into.extend_from_slice(&line);
    }
    into.extend_from_slice(body);
}

/// Appends the line that names the history of what follows, and the offset at which this continues.
pub fn append_id(id: ReplicationId, offset: u64, into: &mut Vec<u8>) {
    let covered = format!("{id}:{offset:016x}\r\n");
    let checksum = crc32c::crc32c(covered.as_bytes());
    into.extend_from_slice(format!("#RI:1:{checksum:08x}:{covered}").as_bytes());
}

/// Fills the digits with a number.
fn write_number(mut number: u64, digits: &mut [u8]) {
    for digit in digits.iter_mut().rev() {
        *digit = b"0123456789abcdef"[(number & 15) as usize];
        number >>= 4;
    }
}

/// What the line before a body says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    /// The checksum that the frame should have.
    pub checksum: u32,
    /// The checksum of the line alone, to which that of the body is added.
    pub of_line: u32,
    pub length: u32,
    pub offset: u64,
    pub synced: u64,
}

impl Frame {
    /// Reads a line with its end. Returns `None` if it is not exactly what [`line()`] writes.
    pub fn parse(line: &[u8]) -> Option<Frame> {
        let line: &[u8; FRAME_LINE] = line.try_into().ok()?;
        let is_formed =
            line.starts_with(FRAME) && [line[14], line[23], line[40]] == [b':'; 3] && line.ends_with(b"\r\n");
        if !is_formed {
            return None;
        }
        Some(Frame {
            checksum: number(&line[6..14])? as u32,
            of_line: crc32c::crc32c(&line[COVERED..]),
            length: number(&line[15..23])? as u32,
            offset: number(&line[24..40])?,
            synced: number(&line[41..57])?,
        })
    }

    /// Returns whether this is the body of the frame, and nothing in it has changed.
    pub fn fits(&self, body: &[u8]) -> bool {
        body.len() == self.length as usize && crc32c::crc32c_append(self.of_line, body) == self.checksum
    }
}

/// Reads a line with a replication id and an offset. Returns `None` if it is not exactly what [`append_id`] writes.
pub(crate) fn parse_id(line: &[u8]) -> Option<(ReplicationId, u64)> {
    let line: &[u8; ID_LINE] = line.try_into().ok()?;
    let is_whole = line.starts_with(ID)
        && [line[14], line[55]] == [b':'; 2]
        && line.ends_with(b"\r\n")
        && number(&line[6..14])? == u64::from(crc32c::crc32c(&line[COVERED..]));
    is_whole.then_some((ReplicationId::parse(&line[15..55])?, number(&line[56..72])?))
}

/// Returns the offset of the replication stream after the last whole frame, or at the last id line after it. `tail` is the
/// end of a file. Returns `None` if there is neither.
pub fn last_offset(tail: &[u8]) -> Option<u64> {
    comments_backwards(tail).find_map(|rest| {
        let of_frame = whole_frame(rest).map(|frame| frame.offset);
        of_frame.or_else(|| rest.get(..ID_LINE).and_then(parse_id).map(|(_, offset)| offset))
    })
}

/// Returns how many bytes of a file were safe on the disk when its last whole frame was written. `tail` is the end of the
/// file. Behind these bytes a power cut may have lost one frame and kept the next.
pub fn last_synced(tail: &[u8]) -> Option<u64> {
    comments_backwards(tail).find_map(whole_frame).map(|frame| frame.synced)
}

/// Returns the bytes from each place on where one of our lines may begin, the last place first.
fn comments_backwards(tail: &[u8]) -> impl Iterator<Item = &[u8]> {
    memchr::memrchr_iter(b'#', tail).map(|at| &tail[at..])
}

fn whole_frame(bytes: &[u8]) -> Option<Frame> {
    let frame = Frame::parse(bytes.get(..FRAME_LINE)?)?;
    frame.fits(bytes.get(FRAME_LINE..FRAME_LINE + frame.length as usize)?).then_some(frame)
}

/// Returns whether a comment is one of our lines with a damaged name: Redis would pass over it, and so would we.
pub(crate) fn is_misnamed(line: &[u8]) -> bool {
    let renamed = |name: &[u8]| line.get(name.len()..).map(|rest| [name, rest].concat());
    match line.len() {
        FRAME_LINE => renamed(FRAME).is_some_and(|line| Frame::parse(&line).is_some()),
        ID_LINE => renamed(ID).is_some_and(|line| parse_id(&line).is_some()),
        _ => false,
    }
}

/// Reads hexadecimal digits in lower case.
fn number(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0, |number, &digit| {
        let value = match digit {
            b'0'..=b'9' => digit - b'0',
            b'a'..=b'f' => digit - b'a' + 10,
            _ => return None,
        };
        Some(number << 4 | u64::from(value))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files of this version stay readable: these are its bytes.
    #[test]
    fn version_1_is_written_as_ever() {
        let mut file = Vec::new();
        append_id(ReplicationId::parse(&[b'a'; 40]).unwrap(), 255, &mut file);
        append(b"*1\r\n$4\r\nPING\r\n", 269, 74, &mut file);
        let expected = "#RI:1:d781e4fb:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa:00000000000000ff\r\n\
            #RS:1:82873dae:0000000e:000000000000010d:000000000000004a\r\n*1\r\n$4\r\nPING\r\n";
        assert_eq!(String::from_utf8(file).unwrap(), expected);
    }

    #[test]
    fn lines_read_back() {
        let body = b"*1\r\n$4\r\nPING\r\n";
        let frame = Frame::parse(&line(body, u64::MAX, 7).unwrap()).unwrap();
        assert_eq!((frame.length, frame.offset, frame.synced), (14, u64::MAX, 7));
        assert!(frame.fits(body));
        assert!(!frame.fits(&body[1..]));
        let mut id = Vec::new();
        append_id(ReplicationId::NONE, 5, &mut id);
        assert_eq!(parse_id(&id), Some((ReplicationId::NONE, 5)));
    }

    #[test]
    fn the_last_offset_is_that_of_the_last_whole_frame() {
        let mut file = Vec::new();
        assert_eq!(last_offset(&file), None);
        append_id(ReplicationId::NONE, 5, &mut file);
        assert_eq!(last_offset(&file), Some(5));
        append(b"*1\r\n$4\r\nPING\r\n", 19, 74, &mut file);
        assert_eq!(last_offset(&file), Some(19));
        append(b"*1\r\n$4\r\nPING\r\n", 33, 74, &mut file);
        assert_eq!(last_offset(&file[..file.len() - 1]), Some(19));
    }

    #[test]
    fn a_line_with_a_damaged_name_is_no_comment() {
        let mut file = Vec::new();
        append_id(ReplicationId::NONE, 5, &mut file);
        append(b"", 5, 5, &mut file);
        for from in [0, ID_LINE] {
            let line =
                |file: &[u8]| file[from..].split_inclusive(|&byte| byte == b'\n').next().unwrap().to_vec();
            for at in from + 1..from + 6 {
                let mut file = file.clone();
                file[at] ^= 4;
                assert!(is_misnamed(&line(&file)), "{at}");
            }
        }
        assert!(!is_misnamed(b"#TS:1234\r\n"));
    }
}
