//! Libraries that change calls of the C library for a server, by `LD_PRELOAD`.

use std::fs;
use std::path::Path;
use std::process::Command;

/// A file `frozen`, `full` or `slow-fsync` in the server's directory spoils the calls on all files but the standard output.
pub const SICK_DISK: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static void hold(const char *flag) { while (!access(flag, F_OK)) usleep(10000); }
ssize_t write(int fd, const void *bytes, size_t length) {
    struct stat file;
    if (fd > 2 && !fstat(fd, &file) && S_ISREG(file.st_mode)) {
        hold("frozen");
        if (!access("full", F_OK)) { errno = ENOSPC; return -1; }
    }
    return syscall(SYS_write, fd, bytes, length);
}
// As on a file system that copies on write, a full disk has no room to overwrite a block.
ssize_t pwrite64(int fd, const void *bytes, size_t length, off_t at) {
    if (!access("full", F_OK)) { errno = ENOSPC; return -1; }
    return syscall(SYS_pwrite64, fd, bytes, length, at);
}
int fsync(int fd) { hold("frozen"); hold("slow-fsync"); return syscall(SYS_fsync, fd); }
int fdatasync(int fd) { return fsync(fd); }
"#;

/// Compiles a library in a directory, and returns its path.
pub fn compile(text: &str, directory: &Path) -> String {
    let [source, library] =
        ["preload.c", "preload.so"].map(|name| directory.join(name).display().to_string());
    fs::write(&source, text).expect("a file in our own directory");
    let options = ["-shared", "-fPIC", "-o", &library, &source, "-ldl"];
    assert!(Command::new("cc").args(options).status().expect("the build needs cc, too").success());
    library
}
