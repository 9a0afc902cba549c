//! Tells the user how to get a file that the tools can read, if a path stands for something else.

use crate::output::is_remote;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

/// The first bytes of what programs for compression write.
const COMPRESSED: [(&str, &[u8]); 5] = [
    ("gzip", b"\x1f\x8b"),
    ("zstd", b"\x28\xb5\x2f\xfd"),
    ("xz", b"\xfd7zX"),
    ("bzip2", b"BZh"),
    ("lz4", b"\x04\x22\x4d\x18"),
];

/// Fails for a URL, a pipe and a compressed file, which would otherwise be reported as missing or damaged.
pub fn refuse_unless_ordinary(path: &Path) -> Result<(), String> {
    const PIPE: &str = "a pipe cannot be used, because the data is read twice: write it to a file first";
    match fs::metadata(path) {
        Err(_) if is_remote(path) => {
            Err("this is no path of this machine: fetch the backup first, as with `rclone copy`".into())
        }
        Err(_) if path == Path::new("-") => Err(PIPE.into()),
        Ok(kind) if kind.is_file() => {
            let mut start = [0; 4];
            // The caller reports a file that is short or cannot be read.
            let _ = File::open(path).and_then(|mut file| file.read_exact(&mut start));
            let found = COMPRESSED.iter().find(|(_, magic)| start.starts_with(magic));
            found.map_or(Ok(()), |(program, _)| {
                Err(format!("the file is compressed: unpack it first with `{program} -d`"))
            })
        }
        Ok(kind) if !kind.is_dir() => Err(PIPE.into()),
        _ => Ok(()),
    }
}
