//! Transparent huge pages, and a node on a kernel with pages of 16 or 64 KiB, as arm64 has them. A preloaded library reports that
//! size, and gives `madvise` the rules of such a kernel.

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

/// Returns how many resident MB lie in mappings that refuse huge pages, that ask for them, and that leave it to the kernel.
fn resident_by_advice(server: &Server) -> [u64; 3] {
    let mappings = fs::read_to_string(format!("/proc/{}/smaps", server.pid())).expect("our own child");
    let (mut sums, mut kib) = ([0; 3], 0);
    for line in mappings.lines() {
        match &line.split_whitespace().collect::<Vec<_>>()[..] {
            ["Anonymous:", number, _] => kib = number.parse().expect("a number"),
            ["VmFlags:", flags @ ..] => {
                sums[["nh", "hg"].iter().position(|it| flags.contains(it)).unwrap_or(2)] += kib
            }
            _ => {}
        }
    }
    sums.map(|kib: u64| kib >> 10)
}

/// Where huge pages are `always`, the kernel fills the gaps in each mapping that leaves it to the kernel.
#[test]
fn only_the_keyspace_has_huge_pages_unless_disable_thp_is_off() {
    for disables in ["yes", "no"] {
        let server = Setup::subject(1).with("disable-thp", disables).start();
        let mut client = server.client();
        // About 60 MB each for mimalloc and for the system's allocator, and keys for the chunks of the keyspace.
        for (count, bytes) in [(2000, 30_000), (20, 3_000_000)] {
            let value = "x".repeat(bytes);
            for key in 0..count {
                client.call(&["SET", &format!("{bytes}:{key}"), &value]).ok();
            }
        }
        for batch in 0..100 {
            client.call(&["DEBUG", "POPULATE", "1000", &format!("batch{batch}"), "300"]).ok();
        }
        let [small, huge, any] = resident_by_advice(&server);
        assert!(
            huge > 0 && if disables == "yes" { any < 40 } else { any > 100 },
            "{disables}: {small} {huge} {any}"
        );
    }
}
