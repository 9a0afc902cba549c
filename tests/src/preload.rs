//! Libraries that change calls of the C library for a server, by `LD_PRELOAD`.

use std::fs;
use std::path::Path;
use std::process::Command;

/// Compiles a library in a directory, and returns its path.
pub fn compile(text: &str, directory: &Path) -> String {
    let [source, library] =
        ["preload.c", "preload.so"].map(|name| directory.join(name).display().to_string());
    fs::write(&source, text).expect("a file in our own directory");
    let options = ["-shared", "-fPIC", "-o", &library, &source, "-ldl"];
    assert!(Command::new("cc").args(options).status().expect("the build needs cc, too").success());
    library
}
