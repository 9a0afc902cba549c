//! Where the files of the node are. CONFIG SET can change `dir` while the process keeps its working directory, where the
//! cluster's nodes.conf is.

use config::Config;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Returns a name as a path.
pub fn path(name: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(name))
}

/// Returns the path of the file whose name is that of nodes.conf with this ending.
pub fn beside_nodes_conf(config: &Config, ending: &[u8]) -> PathBuf {
    path(&[config.cluster_config_file().unwrap_or(b"nodes.conf"), ending].concat()).to_owned()
}

/// Returns the path of a file in `dir`: if that is the working directory, just the name.
pub fn in_directory(config: &Config, name: &Path) -> PathBuf {
    let directory = path(config.dir());
    let is_here = directory == Path::new(".") || std::env::current_dir().is_ok_and(|here| here == directory);
    match is_here {
        true => name.to_owned(),
        false => directory.join(name),
    }
}
