//! A node on a kernel with pages of 16 or 64 KiB, as arm64 has them. A preloaded library reports that size, and gives
//! `madvise` the rules of such a kernel.

use ringslot_tests::preload;
use ringslot_tests::server::{Server, Setup, TempDir};
use std::fs;

const LIBRARY: &str = r"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

long sysconf(int name) {
    return name == _SC_PAGESIZE ? PAGE : ((long (*)(int))dlsym(RTLD_NEXT, __func__))(name);
}

int madvise(void *start, size_t length, int advice) {
    if (advice != MADV_DONTNEED) return syscall(SYS_madvise, start, length, advice);
    if ((size_t)start & (PAGE - 1)) return errno = EINVAL, -1;
    return syscall(SYS_madvise, start, (length + PAGE - 1) & ~(PAGE - 1), advice);
}
";

fn start(page: usize, setup: Setup) -> Server {
    let dir = TempDir::new("pages");
    let library = preload::compile(&format!("#define PAGE {page}L{LIBRARY}"), dir.path());
    setup.with("io-engine", "epoll").env("LD_PRELOAD", &library).start()
}

#[test]
fn freeing_a_value_leaves_its_neighbours_alone() {
    for page in [16 << 10, 64 << 10] {
        // Near `maxmemory`, the pages of each freed value go back to the system.
        let setup = Setup::subject(1).with("maxmemory", "40mb").with("maxmemory-policy", "allkeys-random");
        let server = start(page, setup);
        let mut client = server.client();
        let value =
            |key: usize| "x".repeat(if key % 100 == 99 { 1_100_000 } else { 70_000 + key % 4 * 5_000 });
        for key in 0..700 {
            client.call(&["SET", &key.to_string(), &value(key)]).ok();
        }
        for key in (0..700).step_by(3) {
            client.call(&["DEL", &key.to_string()]);
        }
        let mut left = 0;
        for key in 0..700 {
            let found = client.call(&["GETRANGE", &key.to_string(), "0", "-1"]).text();
            assert!(found.is_empty() || found == value(key), "pages of {page} bytes: key {key} is damaged");
            left += usize::from(!found.is_empty());
        }
        assert!(left > 100, "{left} keys are left");
    }
}

#[test]
fn huge_pages_of_half_a_gigabyte_are_not_asked_for() {
    let server = start(64 << 10, Setup::subject(1));
    let mut client = server.client();
    for batch in 0..100 {
        client.call(&["DEBUG", "POPULATE", "1000", &format!("batch{batch}"), "300"]).ok();
    }
    let mappings = fs::read_to_string(format!("/proc/{}/smaps", server.pid())).expect("our own child");
    let flags = mappings.lines().filter_map(|line| line.strip_prefix("VmFlags:"));
    assert!(flags.flat_map(str::split_whitespace).all(|flag| flag != "hg"));
}
