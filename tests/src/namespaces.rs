//! Runs a test with a network or mounts of its own. There it has an administrator's rights, and nothing outside sees what
//! it does.
//!
//! A process with threads cannot enter a user namespace. So the test program is started again by `unshare`, for this
//! test alone. Where the system forbids that, the test fails.

use std::env;
use std::process::Command;

use crate::needs;

/// The variable that tells the test program that it runs in the namespaces.
const INSIDE: &str = "RINGSLOT_TEST_NAMESPACES";

/// Runs `test` in a network that has the loopback addresses only. It has to be the whole body of the calling test.
pub fn in_own_network(test: impl FnOnce()) {
    run("--net", "ip link set lo up", test);
}

/// Runs `test` where it may mount file systems in memory. It has to be the whole body of the calling test.
pub fn with_own_mounts(test: impl FnOnce()) {
    run("--mount", "true", test);
}

/// Runs `test` in a network of its own, whose only name server is at 127.0.0.1. It has to be the whole body of the calling test.
pub fn with_own_name_server(test: impl FnOnce()) {
    let prepare = "ip link set lo up && file=$(mktemp) && echo 'nameserver 127.0.0.1\noptions timeout:30 attempts:5' > $file \
                   && mount --bind $file /etc/resolv.conf && rm $file";
    run("-mn", prepare, test);
}

/// Returns a call of `unshare` that may make any namespace, and runs its arguments as an administrator.
///
/// Root gets no user namespace. In one, the rings of io_uring count for a limit of locked memory that all processes of the user share,
/// and the usual 8 MB hold only about fifteen nodes.
#[track_caller]
pub fn unshare() -> Command {
    needs::beyond_the_build("namespaces");
    let plain = || Command::new(needs::installed("unshare"));
    let probe = plain().args(["--net", "--mount", "--pid", "--fork", "--mount-proc", "true"]).output();
    match probe.is_ok_and(|output| output.status.success()) {
        true => plain(),
        false => unshare_user(),
    }
}

/// Returns a command that runs its arguments as the administrator of a new user namespace, without any rights outside.
#[track_caller]
pub fn unshare_user() -> Command {
    needs::beyond_the_build("namespaces");
    let mut command = Command::new(needs::installed("unshare"));
    command.args(["--user", "--map-root-user"]);
    command
}

fn run(namespace: &str, prepare: &str, test: impl FnOnce()) {
    if env::var_os(INSIDE).is_some() {
        return test();
    }
    let thread = std::thread::current();
    let name = thread.name().expect("the thread of a test has the test's name");
    let output = unshare()
        .args([namespace, "sh", "-c"])
        .arg(format!("{prepare} && exec \"$0\" --exact \"$1\" --include-ignored --nocapture"))
        .arg(env::current_exe().expect("a running program has a path"))
        .arg(name)
        .env(INSIDE, "yes")
        .output()
        .expect("util-linux is installed");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        output.status.success() && text.contains(" 1 passed"),
        "{name} has failed in `unshare {namespace}`:\n{text}"
    );
    print!("{text}");
}
