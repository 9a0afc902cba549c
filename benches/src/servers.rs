//! Sets servers up, fills them, and reads what their work costs.

use crate::machine::{cpu_seconds, pinned};
use ringslot_tests::client::Client;
use ringslot_tests::nodes::await_synchronization;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::follow;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use std::time::Duration;

/// How long a server may take for a reply, or to reach a state.
pub const PATIENCE: Duration = Duration::from_secs(600);

/// Sets up a server that begins a full sync at once. Only Ringslot gets the number of cores.
pub fn setup(program: &Program, cores: usize) -> Setup {
    Setup::of(program).cores(cores).with("repl-diskless-sync-delay", "0")
}

/// Adds an AOF, if there is a policy for its fsyncs.
pub fn with_aof(setup: Setup, appendfsync: Option<&str>) -> Setup {
    appendfsync
        .into_iter()
        .fold(setup, |setup, policy| setup.with("appendonly", "yes").with("appendfsync", policy))
}

/// Starts a replica, and returns it when it gets the writes of its primary.
pub fn replica(primary: &Server, setup: Setup, processors: &[usize]) -> Server {
    let replica = pinned(processors, || setup.start());
    follow(&mut replica.client(), primary.port());
    await_synchronization(&replica);
    // After a full sync without a file, Redis sends no writes until the replica has acknowledged.
    let replies = connect(primary).pipeline(&[vec!["SET", "replicated", "1"], vec!["WAIT", "1", "30000"]]);
    assert_eq!(replies[1], Value::Integer(1), "the replica gets no writes");
    replica
}

/// Opens a connection with much patience.
pub fn connect(server: &Server) -> Client {
    server.client().with_deadline(PATIENCE)
}

/// Sends a command that has blanks between its arguments, and returns its reply.
pub fn ask(server: &Server, command: &str) -> Value {
    connect(server).call(&command.split(' ').collect::<Vec<_>>())
}

/// Repeats a command until its reply has this text.
pub fn wait_for(server: &Server, command: &str, answer: &str) {
    wait::until_ok(&format!("{answer} as the reply to {command}"), Duration::from_secs(60), || {
        let reply = ask(server, command).text();
        reply.contains(answer).then_some(()).ok_or(reply)
    });
}

/// Sends commands in pipelines of this depth. Panics at an error.
pub fn send_all<A: AsRef<[u8]>>(client: &mut Client, depth: usize, commands: impl Iterator<Item = Vec<A>>) {
    let mut commands = commands.peekable();
    while commands.peek().is_some() {
        let replies = client.pipeline(&commands.by_ref().take(depth).collect::<Vec<_>>());
        assert_eq!(replies.into_iter().find(Value::is_error), None);
    }
}

/// Returns the command that sets a string.
pub fn set(key: String, value: &str) -> Vec<String> {
    vec!["SET".into(), key, value.into()]
}

/// Returns the microseconds of CPU time that a server takes during some work, and the result of that work.
pub fn cpu_us_of<T>(server: &Server, work: impl FnOnce() -> T) -> (f64, T) {
    let before = cpu_seconds(server.pid());
    let result = work();
    ((cpu_seconds(server.pid()) - before) * 1e6, result)
}
