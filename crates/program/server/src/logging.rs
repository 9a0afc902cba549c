//! The log: how its lines get to the file. `logging/line.rs` has their forms.
//!
//!     tracing event --> bounded queue --> one thread --> file or standard output
//!
//! 1. A thread that logs never waits for a disk or a terminal: a data core would stop serving meanwhile. When the queue
//!    is full, further lines are dropped and counted, and the count is logged as soon as there is room.
//! 2. Like Redis, the writer opens the file anew for each batch of lines. So an operator rotates the log by moving the
//!    file away.
//!
//! Levels of `tracing`, values of `loglevel` and the signs in the lines correspond in this way:
//!
//!     tracing   error  warn   info   debug    trace
//!     loglevel  warning       notice verbose  debug
//!     sign      #      #      *      -        .
//!
//! A process has one log, because it has one subscriber of `tracing`. So the log is a static.

mod line;

use config::{Config, LogLevel};
use line::{Form, Line};
use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::{Duration, SystemTime};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::{Layer, Registry, reload};

/// Lines that may wait for the writer. That is enough for the burst at a start or when a cluster falls apart.
const WAITING_LINES: usize = 4096;
/// How long the end of the process waits for its last lines.
const LAST_LINES: Duration = Duration::from_secs(5);

static LOG: OnceLock<Log> = OnceLock::new();

struct Log {
    queue: SyncSender<Job>,
    level: reload::Handle<LevelFilter, Registry>,
    tells_stdout: bool,
    is_replica: AtomicBool,
    form: RwLock<Form>,
    hides_user_data: AtomicBool,
}

/// Fails if the log file cannot be opened.
pub fn check(config: &Config) -> Result<(), String> {
    Target::of(config).and_then(|target| target.open()).map(drop).map_err(|error| {
        let name = String::from_utf8_lossy(config.logfile().unwrap_or_default());
        let advice = crate::supervision::advice_on_writing(&error, "LOGS_DIRECTORY");
        format!("Can't open the log file: {name}: {error}{advice}")
    })
}

/// Starts the log with the file, the level and the form of the configuration.
pub fn start(config: &Config) -> std::io::Result<()> {
    let target = Target::of(config)?;
    let tells_stdout = matches!(target, Target::Stdout);

    let (queue, jobs) = sync_channel(WAITING_LINES);
    let dropped = Arc::new(AtomicU64::new(0));
    let lines = Lines { queue: queue.clone(), dropped: Arc::clone(&dropped) };
    std::thread::Builder::new().name("log".into()).spawn(move || write_lines(&jobs, &dropped, &target))?;

    let (filter, level) = reload::Layer::new(filter(config.loglevel()));
    tracing::subscriber::set_global_default(Registry::default().with(filter).with(lines))
        .map_err(std::io::Error::other)?;
    let (form, hides_user_data) = (Form::of(config).into(), config.hides_user_data().into());
    let _ = LOG.set(Log { queue, level, tells_stdout, is_replica: false.into(), form, hides_user_data });
    Ok(())
}

/// Applies the level and the form of a new configuration.
pub fn configure(config: &Config) {
    if let Some(log) = LOG.get() {
        // This fails only when the subscriber is gone, and a global one stays.
        let _ = log.level.reload(filter(config.loglevel()));
        *log.form.write().unwrap_or_else(PoisonError::into_inner) = Form::of(config);
        log.hides_user_data.store(config.hides_user_data(), Ordering::Relaxed);
    }
}

/// Returns `hide-user-data-from-log`, for code that has no configuration.
pub fn hides_user_data() -> bool {
    LOG.get().is_none_or(|log| log.hides_user_data.load(Ordering::Relaxed))
}

/// Sets whether this node is a replica, which each line shows.
pub fn set_replica(is_replica: bool) {
    if let Some(log) = LOG.get() {
        log.is_replica.store(is_replica, Ordering::Relaxed);
    }
}

/// Makes a line of this moment.
fn line(level: Level, text: String) -> Line {
    let (is_replica, form) = LOG.get().map_or((false, Form::LEGACY), |log| {
        (log.is_replica.load(Ordering::Relaxed), *log.form.read().unwrap_or_else(PoisonError::into_inner))
    });
    Line { form, at: SystemTime::now(), is_replica, level, text }
}

/// Waits until everything logged so far is written, but not longer than [`LAST_LINES`].
pub fn finish() {
    if let Some(log) = LOG.get() {
        let (done, is_done) = sync_channel(1);
        if log.queue.send(Job::Flush(done)).is_ok() {
            let _ = is_done.recv_timeout(LAST_LINES);
        }
    }
}

/// Returns whether the log goes to standard output.
pub fn tells_stdout() -> bool {
    LOG.get().is_some_and(|log| log.tells_stdout)
}

fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Debug => LevelFilter::TRACE,
        LogLevel::Verbose => LevelFilter::DEBUG,
        LogLevel::Notice => LevelFilter::INFO,
        LogLevel::Warning => LevelFilter::WARN,
        LogLevel::Nothing => LevelFilter::OFF,
    }
}

enum Job {
    Line(Line),
    /// The writer has to send a message by this channel when all lines before this job are written.
    Flush(SyncSender<()>),
}

/// Turns events into lines and queues them.
struct Lines {
    queue: SyncSender<Job>,
    dropped: Arc<AtomicU64>,
}

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = Text::default();
        event.record(&mut text);
        let line = line(*event.metadata().level(), text.message + &text.fields);
        if let Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) =
            self.queue.try_send(Job::Line(line))
        {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// The message of an event, and its other fields as ` name=value`.
#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
    }
}

enum Target {
    Stdout,
    File(PathBuf),
}

impl Target {
    fn of(config: &Config) -> std::io::Result<Target> {
        Ok(match config.logfile() {
            None => Target::Stdout,
            Some(name) => Target::File(std::path::absolute(std::ffi::OsStr::from_bytes(name))?),
        })
    }

    fn open(&self) -> std::io::Result<Option<File>> {
        match self {
            Target::Stdout => Ok(None),
            Target::File(path) => OpenOptions::new().append(true).create(true).open(path).map(Some),
        }
    }

    fn write(&self, bytes: &[u8]) -> std::io::Result<()> {
        match self.open()? {
            Some(mut file) => file.write_all(bytes),
            None => std::io::stdout().lock().write_all(bytes).and_then(|()| std::io::stdout().flush()),
        }
    }
}

/// Runs the writer's thread. It writes all waiting lines at once, and logs how many lines were lost.
fn write_lines(jobs: &Receiver<Job>, dropped: &AtomicU64, target: &Target) {
    let mut bytes = Vec::new();
    let mut flushed = Vec::new();
    while let Ok(first) = jobs.recv() {
        let mut written = 0;
        for job in std::iter::once(first).chain(jobs.try_iter().take(WAITING_LINES)) {
            match job {
                Job::Line(line) => {
                    line.write(&mut bytes);
                    written += 1;
                }
                Job::Flush(done) => flushed.push(done),
            }
        }
        let lost = dropped.swap(0, Ordering::Relaxed);
        if lost > 0 {
            let text = format!("{lost} log lines were lost: they came faster than the log takes them");
            line(Level::WARN, text).write(&mut bytes);
        }
        if target.write(&bytes).is_err() {
            // The disk is full or the pipe is closed. The number of lost lines is logged when writing works again.
            dropped.fetch_add(lost + written, Ordering::Relaxed);
        }
        bytes.clear();
        for done in flushed.drain(..) {
            let _ = done.try_send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_those_of_redis() {
        for (loglevel, signs) in [
            (LogLevel::Debug, "##*-."),
            (LogLevel::Verbose, "##*-"),
            (LogLevel::Notice, "##*"),
            (LogLevel::Warning, "##"),
            (LogLevel::Nothing, ""),
        ] {
            let levels = [Level::ERROR, Level::WARN, Level::INFO, Level::DEBUG, Level::TRACE];
            let shown: String = levels
                .into_iter()
                .filter(|level| filter(loglevel) >= *level)
                .map(|level| line::names(level).0)
                .collect();
            assert_eq!(shown, signs, "{loglevel:?}");
        }
    }

    #[test]
    fn a_full_queue_drops_lines_and_tells_how_many() {
        let file = std::env::temp_dir().join(format!("ringslot-log-{}", std::process::id()));
        let target = Target::File(file.clone());
        let (queue, jobs) = sync_channel(2);
        let dropped = Arc::new(AtomicU64::new(0));
        let lines = Lines { queue: queue.clone(), dropped: Arc::clone(&dropped) };
        tracing::subscriber::with_default(Registry::default().with(lines), || {
            (1..=5).for_each(|number| tracing::info!(number, "line"));
        });
        drop(queue);
        write_lines(&jobs, &dropped, &target);
        let text = std::fs::read_to_string(&file).expect("the log");
        std::fs::remove_file(&file).expect("removed");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 3, "{text}");
        assert!(lines[0].ends_with(" * line number=1") && lines[1].ends_with(" * line number=2"), "{text}");
        assert!(lines[2].contains(" # 3 log lines were lost"), "{text}");
    }

    #[test]
    fn what_could_not_be_written_is_told_later() {
        let (queue, jobs) = sync_channel(8);
        let dropped = AtomicU64::new(2);
        queue.send(Job::Line(line(Level::INFO, "lost".into()))).expect("room");
        drop(queue);
        write_lines(&jobs, &dropped, &Target::File("/proc/no such directory/log".into()));
        assert_eq!(dropped.load(Ordering::Relaxed), 3);
    }
}
