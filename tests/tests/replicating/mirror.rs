//! Runs `ringslot mirror` between real servers. The tests read both sides themselves to judge whether they are equal.

mod access;
mod clusters;
mod data;
mod ending;
mod filters;
mod following;
mod guards;
mod hosts;
mod indexes;
mod memory;
mod other_writers;
mod planned_steps;
mod sparing;
mod under_load;
mod writer;

use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;

/// Makes two tests of each function, which gets the flags of the tool: one with PSYNC, and one with SCAN.
macro_rules! by_psync_and_scan {
    ($($test:ident),+ $(,)?) => {
        $(mod $test {
            #[test]
            fn by_psync() {
                super::$test(&[]);
            }

            #[test]
            fn by_scan() {
                super::$test(&["--scan"]);
            }
        })+
    };
}
use by_psync_and_scan;

/// Sets up a server that can be a source in both ways. Its user `managed` may not replicate, as at a managed service.
fn setup_of(program: &Program) -> Setup {
    Setup::of(program)
        .in_config_file()
        .with("repl-diskless-sync-delay", "0")
        .with("notify-keyspace-events", "EA")
        .with("user", "managed on >secret ~* &* +@all -psync -sync -replconf -config -debug")
}

fn setup() -> Setup {
    setup_of(&Program::subject())
}

/// Starts a source and a target.
fn pair() -> (Server, Server) {
    (setup().cores(2).start(), setup().start())
}

/// Sends commands that are separated by `; ` on one connection, and returns the last reply. Panics at an error.
#[track_caller]
fn run(server: &Server, commands: &str) -> Value {
    let mut replies = server.client().pipeline(&commands.split("; ").map(args).collect::<Vec<_>>());
    assert!(!replies.iter().any(Value::is_error), "{commands}: {replies:?}");
    replies.pop().expect("a reply")
}

/// Loads or replaces a library, whose function has the same name and returns this number.
fn load_library(server: &Server, name: &str, number: usize) {
    let code =
        format!("#!lua name={name}\nredis.register_function('{name}', function() return {number} end)");
    assert_eq!(server.client().call(&["FUNCTION", "LOAD", "REPLACE", &code]).text(), name);
}
