//! Finds what a test needs beyond the build: other programs, namespaces, or a raised limit.
//!
//! Such a test is ignored, with a reason like `needs Redis: make test-all`. `make test` sets `RINGSLOT_BUILD_ONLY`, so a
//! test that lacks this mark fails also on a machine that has everything.

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;

use crate::program::reference_path;

/// Panics if the test is part of a run that needs nothing but the build.
#[track_caller]
pub fn beyond_the_build(what: &str) {
    assert!(
        env::var_os("RINGSLOT_BUILD_ONLY").is_none(),
        "this test lacks #[ignore = \"needs {what}: make test-all\"]"
    );
}

/// Returns the path of a program on the PATH. If it is missing, panics and says what to do.
#[track_caller]
pub fn installed(name: &str) -> PathBuf {
    beyond_the_build(name);
    let found = env::split_paths(&own_path()).map(|dir| dir.join(name)).find(|file| file.is_file());
    found.unwrap_or_else(|| panic!("{name} is not installed: run `make test-all`, which installs it"))
}

/// Returns the path of `redis-cli` or `redis-benchmark`: the one that came with the reference.
#[track_caller]
pub fn redis_tool(name: &str) -> PathBuf {
    let path = reference_path().with_file_name(name);
    assert!(path.is_file(), "there is no {} beside the reference", path.display());
    path
}

/// Returns the PATH for a shell or a script, on which the tools of the reference come first.
#[track_caller]
pub fn path_with_redis_tools() -> OsString {
    let mut first = redis_tool("redis-cli");
    first.pop();
    env::join_paths([first].into_iter().chain(env::split_paths(&own_path()))).expect("no folder has a colon")
}

fn own_path() -> OsString {
    env::var_os("PATH").unwrap_or_default()
}
