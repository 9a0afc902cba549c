//! Runs `ringslot mirror` in the background, and reads what it prints.

use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::Duration;

use crate::program::Program;
use crate::server::{Server, TempDir};
use crate::tools::Answer;
use crate::{process, wait};

/// The key by which the tool recognises its target.
pub const MARKER: &str = "ringslot:mirror";
/// How long the tool may take for a step, unless a caller sets another deadline.
pub const DEADLINE: Duration = Duration::from_secs(90);

/// Returns the URL of a server without TLS and login.
pub fn url(server: &Server) -> String {
    format!("redis://127.0.0.1:{}", server.port())
}

/// A process of the tool. Dropping this value kills the process, as `kill -9` does.
#[derive(Debug)]
pub struct Mirror {
    child: Child,
    dir: TempDir,
    /// How long each wait may take.
    pub deadline: Duration,
}

impl Mirror {
    /// Starts the subject's tool between two servers without TLS and login.
    pub fn between(source: &Server, target: &Server, flags: &[&str]) -> Mirror {
        Mirror::start(&Program::subject(), &url(source), &url(target), flags)
    }

    /// Starts the tool of a program with two URLs.
    pub fn start(program: &Program, from: &str, to: &str, flags: &[&str]) -> Mirror {
        let dir = TempDir::new("mirror");
        let file = |name| File::create(dir.path().join(name)).expect("a file in our own directory");
        let mut command = Command::new(&program.path);
        command.args(["mirror", "--from", from, "--to", to]).args(flags);
        let child = command.stdout(file("progress")).stderr(file("notes")).spawn();
        Mirror { child: child.unwrap_or_else(|error| panic!("{program}: {error}")), dir, deadline: DEADLINE }
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the standard output so far.
    pub fn progress(&self) -> String {
        self.read("progress")
    }

    /// Returns the standard error so far.
    pub fn notes(&self) -> String {
        self.read("notes")
    }

    fn read(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.dir.path().join(name)).unwrap_or_default()).into_owned()
    }

    /// Calls `look` until it succeeds. Panics if the tool ends before that, or at the deadline.
    #[track_caller]
    pub fn until(&mut self, what: &str, mut look: impl FnMut(&Mirror) -> Result<(), String>) {
        let end =
            wait::until_ok(what, self.deadline, || match self.child.try_wait().expect("our own child") {
                None => look(self).map(|()| None),
                status => Ok(status),
            });
        assert_eq!(end, None, "the tool has ended before {what}");
    }

    /// Waits for a new line of progress that begins with this state.
    #[track_caller]
    pub fn await_state(&mut self, state: &str) {
        let old = self.progress().lines().count();
        self.until(state, |mirror| {
            let is_there = mirror.progress().lines().skip(old).any(|line| line.starts_with(state));
            is_there.then_some(()).ok_or("other states".into())
        });
    }

    /// Returns the tool once it has copied everything and follows.
    #[track_caller]
    pub fn following(mut self) -> Mirror {
        self.await_state("following");
        self
    }

    /// Waits for the end of the tool.
    #[track_caller]
    pub fn end(mut self) -> Answer {
        let status = process::wait_end(&mut self.child, self.deadline).expect("the tool ends");
        Answer {
            code: status.code().expect("no signal has ended the tool"),
            text: self.progress() + &self.notes(),
        }
    }

    /// Asks the tool to catch up and end, and returns what it has printed. Panics unless it succeeds.
    #[track_caller]
    pub fn finish(self) -> String {
        process::interrupt(self.pid());
        let Answer { code, text } = self.end();
        assert_eq!(code, 0, "{text}");
        text
    }

    /// Panics unless the tool ends with the exit code 1, and has printed each of these texts.
    #[track_caller]
    pub fn fails_with(self, texts: &[&str]) {
        let Answer { code, text } = self.end();
        assert!(
            code == 1 && texts.iter().all(|part| text.contains(part)),
            "{texts:?}, exit code {code}:\n{text}"
        );
    }
}

impl Drop for Mirror {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let progress = self.progress();
            eprintln!("--- ringslot mirror\n{}{}", self.notes(), progress.lines().last().unwrap_or_default());
        }
    }
}
