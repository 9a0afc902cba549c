//! Builds Lua 5.1.5 with our repairs.
//!
//! ```text
//!     sources of the crate lua-src --copy--> OUT_DIR/lua --repairs.rs--> compile, with budget.c --> liblua.a
//! ```
//!
//! `mlua-sys` has the feature `external`, so it builds no Lua of its own and uses this one.

mod repairs;

use repairs::{REPAIRS, Repair};
use std::path::{Path, PathBuf};
use std::{env, fs};

fn main() {
    println!("cargo:rerun-if-changed=lua");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo names a folder"));
    let mut build = cc::Build::new();
    let sources = out.join("lua");
    build.files(copy(&find_sources(&out.join("stock")), &sources));
    REPAIRS.iter().for_each(|repair| apply(repair, &sources));

    if env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        build.define("LUA_USE_APICHECK", None);
    }
    build.file("lua/budget.c").include("lua").include(&sources).define("LUA_USE_LINUX", None).warnings(false);
    // Lua checks some sums after they have overflowed. Without this flag the compiler may remove those checks.
    build.flag("-fwrapv");
    // `mlua` needs these functions, and some linkers look for them only in libraries that come after it.
    build.link_lib_modifier("+whole-archive").compile("lua");
}

/// Returns the folder with the sources of Lua.
///
/// `lua-src` compiles its sources, and does not tell where they are. So the compiler is asked to list what it reads.
#[allow(unsafe_code)]
fn find_sources(scratch: &Path) -> PathBuf {
    if scratch.exists() {
        fs::remove_dir_all(scratch).expect("the files of an earlier build can be removed");
    }
    let flags = env::var("CFLAGS").unwrap_or_default();
    // SAFETY: the build script has one thread.
    unsafe { env::set_var("CFLAGS", format!("{flags} -MMD")) };
    let stock = lua_src::Build::new().out_dir(scratch).opt_level("0").debug(false).build(lua_src::Lua51);
    // SAFETY: the build script has one thread.
    unsafe { env::set_var("CFLAGS", flags) };

    let is_rule = |path: &PathBuf| path.to_string_lossy().ends_with("lapi.d");
    let rule = files_in(stock.lib_dir()).into_iter().find(is_rule).expect("the compiler knows -MMD");
    // This is a rule for make: `lapi.o: /folder/lapi.c ..`, with a backslash before each space in a name.
    let rule = fs::read_to_string(rule).expect("the rule is text").replace("\\ ", "\0");
    let source = rule.split_whitespace().find(|name| name.ends_with("lapi.c")).expect("it names the source");
    let source = PathBuf::from(source.replace('\0', " "));
    source.parent().expect("a file is in a folder").to_owned()
}

/// Copies all files of a folder, and returns the copies that have to be compiled.
fn copy(from: &Path, to: &Path) -> Vec<PathBuf> {
    fs::create_dir_all(to).expect("cargo's folder can be written");
    let mut copies = Vec::new();
    for file in files_in(from) {
        let copy = to.join(file.file_name().expect("a file has a name"));
        // `fs::copy` would keep the permissions, and the sources may be read-only.
        fs::write(&copy, fs::read(&file).expect("a source can be read")).expect("a copy can be written");
        copies.push(copy);
    }
    copies.retain(|copy| copy.extension().is_some_and(|extension| extension == "c"));
    copies
}

/// Returns the files of a folder, sorted so that each build gives the same library.
fn files_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let mut files: Vec<_> = entries.map(|entry| entry.expect("a folder can be listed").path()).collect();
    files.sort();
    files
}

/// Changes one file. Stops the build unless the repair fits in exactly one place.
fn apply(repair: &Repair, sources: &Path) {
    let path = sources.join(repair.file);
    let text = fs::read_to_string(&path).expect("the file was copied");
    let places = text.matches(repair.find).count();
    assert!(places == 1, "{} has `{}` in {places} places: see lua/repairs.rs", repair.file, repair.find);
    let repaired = text.replace(repair.find, &repair.put.replace("$0", repair.find));
    fs::write(path, repaired).expect("a copy can be written");
}
