//! Saves the torn end of an increment beside the file, before it is cut off: `<name>.cut-<offset>`.

use runtime::control::{DataFile, file_length, remove_file, sync_name};
use std::io;
use std::path::{Path, PathBuf};

/// Saves the bytes of a file from the position `from` on, unless there are none or only zeros. The copy survives a power cut.
pub fn save_tail(path: &Path, from: u64) -> io::Result<()> {
    let file = DataFile::open(path)?;
    if file.blocks(from).all(|block| block.is_ok_and(|block| block.iter().all(|&byte| byte == 0))) {
        return Ok(());
    }
    let name = free_name(path, from)?;
    file.copy_to(from, &name).and_then(|()| sync_name(&name)).inspect_err(|_| drop(remove_file(&name)))?;
    tracing::warn!(
        "The end of {} is saved as {}. Delete that file if you do not need it.",
        path.display(),
        name.display()
    );
    Ok(())
}

/// Returns a name for a copy that no file has. Two crashes can tear a file at the same place.
fn free_name(path: &Path, from: u64) -> io::Result<PathBuf> {
    let mut number = 1;
    loop {
        let mut name = path.as_os_str().to_owned();
        name.push(if number == 1 { format!(".cut-{from}") } else { format!(".cut-{from}-{number}") });
        if file_length(Path::new(&name))?.is_none() {
            return Ok(name.into());
        }
        number += 1;
    }
}
