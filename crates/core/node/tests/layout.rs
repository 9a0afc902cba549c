//! The layout of the crate: a subject takes what it needs as arguments, and not the core.

use std::path::Path;

/// The folders that may use `Core`. `lib.rs` says why.
const WITH_CORE: [&str; 4] = ["core", "order", "loans", "tours"];

fn files_with_core(folder: &Path) -> Vec<String> {
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let others = paths.filter(|path| !WITH_CORE.iter().chain(&["lib.rs"]).any(|name| path.ends_with(name)));
    let uses_core = |path: &Path| std::fs::read_to_string(path).unwrap().contains("use crate::core");
    let found = others.flat_map(|path| match path.is_dir() {
        true => files_with_core(&path),
        false => Vec::from_iter(uses_core(&path).then(|| path.display().to_string())),
    });
    found.collect()
}

#[test]
fn subjects_do_not_import_the_core() {
    assert_eq!(files_with_core(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")), [""; 0]);
}
