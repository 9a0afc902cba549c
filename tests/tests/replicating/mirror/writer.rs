//! A client that writes values of all types to a node or a cluster. Most of its writes leave a trace if they are applied twice.
//!
//! A write that a failover or a slot move interrupts is given up: whatever the source has in the end is the truth.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ringslot_tests::history::repeat_during;
use ringslot_tests::mirror::DEADLINE;
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Answer, Request, Router};
use ringslot_tests::server::Server;
use ringslot_tests::values::{self, Args, args};
use ringslot_tests::wait;

/// The keys have the hash tags `{0}`, `{1}` and so on.
pub const TAGS: usize = 16;
/// So many writes succeed before a task, and again after it.
const AROUND: usize = 150;
/// The pause between two writes leaves processors to the other tests.
const PAUSE: Duration = Duration::from_millis(2);
/// The errors of a cluster that is changing.
const CHANGING: [&str; 7] = ["MOVED", "ASK", "TRYAGAIN", "UNREACHABLE", "CLUSTERDOWN", "READONLY", "LOADING"];

/// `@` is a hash tag, `#` a small random number, and `%` the number of the write. Several commands are a transaction.
const WRITES: [&str; 22] = [
    "INCR @counter",
    "INCRBYFLOAT @float 0.5",
    "APPEND @text #",
    "SETBIT @bits % 1",
    "PFADD @visitors %",
    "RPUSH @queue % #",
    "LMOVE @queue @done LEFT RIGHT",
    "HINCRBY @hash # 1",
    "SADD @set % #",
    "SPOP @set",
    "ZINCRBY @scores 1 #",
    "ZUNIONSTORE @sums 2 @sums @scores",
    "SET @cache# % EX 3600",
    "UNLINK @cache#",
    "SET @brief# % PX 30",
    "SET @draft %; RENAME @draft @final",
    "DECRBY @account #; INCRBY @savings #",
    "EVAL redis.call('incr',KEYS[1])redis.call('lpush',KEYS[2],#) 2 @counter @done",
    "XADD @jobs MAXLEN 20 * job %",
    "XREADGROUP GROUP workers worker# COUNT 1 STREAMS @jobs >",
    "XAUTOCLAIM @jobs workers rescuer 0 0 COUNT 2",
    "HINCRBY @carts # 1; HPEXPIRE @carts 360000# FIELDS 1 #",
];
/// This key lives only because its TTL is renewed. If the target lets it expire, its count starts again.
const SLIDING: &str = "INCR @session; PEXPIRE @session 700";

pub struct Writer {
    router: Router<'static>,
    writes: Vec<&'static str>,
    random: Random,
    count: usize,
}

impl Writer {
    /// Returns a writer to these nodes, after it has given them random values.
    pub fn fill(nodes: &[&Server]) -> Writer {
        let ports: Vec<u16> = nodes.iter().map(|node| node.port()).collect();
        let mut writer =
            Writer { router: Router::to(&ports), writes: WRITES.into(), random: Random::new(1), count: 0 };
        for tag in 0..TAGS {
            let mut commands =
                writer.commands(tag, "DEL @jobs @0 @1; XGROUP CREATE @jobs workers 0 MKSTREAM");
            commands
                .extend((0..2).flat_map(|key| values::make(&mut writer.random, &format!("{{{tag}}}{key}"))));
            wait::until_ok("the first values", DEADLINE, || writer.send(tag, &commands));
        }
        writer.within(nodes[0])
    }

    /// Leaves out the TTLs of fields, unless this server has them.
    pub fn within(mut self, server: &Server) -> Writer {
        if server.client().call(&["COMMAND", "INFO", "HPEXPIRE"]).items() == [Value::Null] {
            self.writes.retain(|write| !write.contains("HPEXPIRE"));
        }
        self
    }

    /// Writes before, during and after a task. Then gives the sliding keys a long TTL, so that they can be compared.
    pub fn during<R>(&mut self, task: impl FnOnce() -> R) -> R {
        let done = &AtomicUsize::new(0);
        let await_writes = || {
            let goal = done.load(Ordering::Relaxed) + AROUND;
            wait::until(DEADLINE, || (done.load(Ordering::Relaxed) >= goal).then_some(()))
                .expect("writes succeed");
        };
        let write = || _ = done.fetch_add(self.write().is_ok().into(), Ordering::Relaxed);
        let result = repeat_during([write], PAUSE, || {
            await_writes();
            let result = task();
            await_writes();
            result
        });
        for tag in 0..TAGS {
            let commands = self.commands(tag, "EXPIRE @session 3600");
            wait::until_ok("the last writes", DEADLINE, || self.send(tag, &commands));
        }
        result
    }

    fn write(&mut self) -> Result<(), String> {
        self.count += 1;
        let (tag, pattern) = match self.count % 3 {
            0 => (self.count % TAGS, SLIDING),
            _ => (self.random.below(TAGS), *self.random.pick(&self.writes)),
        };
        let commands = self.commands(tag, pattern);
        self.send(tag, &commands)
    }

    fn commands(&mut self, tag: usize, pattern: &str) -> Vec<Args> {
        let text = pattern.replace('@', &format!("{{{tag}}}")).replace('%', &self.count.to_string());
        text.replace('#', &self.random.below(5).to_string()).split("; ").map(args).collect()
    }

    /// Sends a command or a transaction, and follows redirections. Fails if the cluster is changing, and panics at other errors.
    fn send(&mut self, tag: usize, commands: &[Args]) -> Result<(), String> {
        let commands = match commands {
            [_] => commands.to_vec(),
            _ => [&[args("MULTI")], commands, &[args("EXEC")]].concat(),
        };
        let error = match self.router.call(Request::at(tag.to_string().as_bytes(), commands)) {
            Answer::Unknown(error) => return Err(error.to_string()),
            Answer::Refused(error) | Answer::Reply(Value::Error(error)) => error,
            Answer::Reply(Value::Array(results)) => match results.into_iter().find(Value::is_error) {
                Some(error) => error.text(),
                None => return Ok(()),
            },
            Answer::Reply(_) => return Ok(()),
        };
        assert!(CHANGING.iter().any(|code| error.starts_with(code)), "the writer got {error}");
        Err(error)
    }
}
