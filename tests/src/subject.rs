//! Finds the server under test, and never an old build of it.
//!
//! `RINGSLOT_BIN` names the server. `make` builds it, and sets that variable. Cargo does not build the program of one package
//! for the tests of another. So without the variable, the first test of a process has cargo build it.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// Returns the path of the server.
pub(crate) fn path() -> PathBuf {
    static BUILT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    match env::var_os("RINGSLOT_BIN") {
        Some(path) => PathBuf::from(path),
        None => {
            BUILT.get_or_init(build).clone().unwrap_or_else(|why| panic!("the server is not built: {why}"))
        }
    }
}

/// Builds the server with the profile of this program, and into its folder.
fn build() -> Result<PathBuf, String> {
    // This program is target/<profile>/build/<package>/<hash>/out/<test> or target/<profile>/<program>.
    let own = env::current_exe().expect("a running program has a path");
    let folder = own.ancestors().nth(if own.parent().is_some_and(|it| it.ends_with("out")) { 5 } else { 1 });
    let folder = folder.expect("it is in the folder of a profile");
    let profile = folder.file_name().filter(|name| *name != "debug").unwrap_or("dev".as_ref());
    let mut cargo = Command::new(env!("CARGO"));
    // Without a test in the same build, some dependencies would get other features, and be built again.
    cargo.args(["build", "--workspace", "--test", "suites", "--bin", "ringslot", "--profile"]).arg(profile);
    cargo.arg("--target-dir").arg(folder.parent().expect("a profile is in the target directory"));
    // Cargo has set these for the tests. Build scripts that watch them would run again.
    let is_of_this_package =
        |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_of_this_package)) {
        cargo.env_remove(name);
    }
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let output = cargo.current_dir(workspace).output().map_err(|error| format!("{cargo:?}: {error}"))?;
    match output.status.success() {
        true => Ok(folder.join("ringslot")),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}
