//! Replacing files that belong to somebody else. As root a test runs itself once more, as another user.

use runtime::control::{Durability, replace_file};
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

/// For the second run: the file to replace.
const TARGET: &str = "RINGSLOT_TEST_REPLACE";
const NEW: &[u8] = b"port 7000\n";

struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Folder {
        let path = std::env::temp_dir().join(format!("ringslot-{name}-{}", std::process::id()));
        fs::create_dir(&path).expect("a new folder");
        Folder(path)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::set_permissions(&self.0, Permissions::from_mode(0o755));
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("the file is ours");
}

#[test]
fn a_file_in_a_folder_that_takes_no_new_one_is_written_in_place() {
    if let Some(target) = std::env::var_os(TARGET) {
        return replace_file(Path::new(&target), NEW, Durability::PowerLoss)
            .expect("the file can be written");
    }
    let folder = Folder::new("in-place");
    let file = folder.0.join("ringslot.conf");
    fs::write(&file, "# a longer text than the new one\nport 6379\n").expect("a new file");
    set_mode(&file, 0o666);
    let inode = fs::metadata(&file).expect("it is there").ino();
    // Root may write everywhere, so it has another user try.
    let is_root = fs::metadata("/proc/self").expect("procfs").uid() == 0;
    let programs = Folder::new("program");
    let program = programs.0.join("test");
    fs::copy(std::env::current_exe().expect("this program"), &program).expect("room for a copy");
    set_mode(&programs.0, 0o755);
    set_mode(&program, 0o755);
    set_mode(&folder.0, 0o555);
    let mut command = Command::new(if is_root { Path::new("setpriv") } else { &program });
    if is_root {
        command.args(["--reuid", "65534", "--regid", "65534", "--clear-groups"]).arg(&program);
    }
    let name = "files::a_file_in_a_folder_that_takes_no_new_one_is_written_in_place";
    let output =
        command.args(["--exact", name]).env(TARGET, &file).current_dir("/").output().expect("setpriv");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
    assert_eq!(fs::read(&file).expect("it is there"), NEW);
    assert_eq!(fs::metadata(&file).expect("it is there").ino(), inode, "the same file");
}

#[test]
fn a_file_that_only_its_owner_may_read_stays_so() {
    let folder = Folder::new("mode");
    let file = folder.0.join("ringslot.conf");
    fs::write(&file, "requirepass secret\n").expect("a new file");
    set_mode(&file, 0o600);
    replace_file(&file, NEW, Durability::Process).expect("the folder is ours");
    assert_eq!(fs::metadata(&file).expect("it is there").mode() & 0o777, 0o600);
    assert_eq!(fs::read(&file).expect("it is there"), NEW);
}
