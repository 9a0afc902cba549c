//! Deletes the AOFs that `aof-keep-hours` has kept, when they are too old or need too much space. [`aof::kept`] decides.
//!
//! ```text
//!     the end of a rewrite --files::keep--> a directory --a look, twice a second--> INFO; the oldest go
//! ```
//!
//! The directories are the only record, so a restart forgets nothing, and an operator may delete them.

pub(super) mod files;

use super::Storage;
use super::aof::files::aof_directory;
use aof::kept::{self, Kept};
use config::{Config, Id};
use runtime::clock::{mono_us, unix_ms};
use runtime::control::free_bytes;
use state::facts::KeptFacts;
use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;

/// The time between two looks, in microseconds.
const LOOK_US: u64 = 500_000;
const FAILURE: &str = "Replaced AOFs cannot be listed or deleted";

/// The kept AOFs of a node.
#[derive(Default)]
pub struct KeptAofs {
    found: RefCell<Found>,
    is_looking: Cell<bool>,
    /// Whether one of the directives was on at the last look.
    was_on: Cell<bool>,
    /// When the next look is due, on the monotonic clock.
    next_look_us: Cell<u64>,
    /// Whether the log has told of the present failure, and of the present lack of space.
    has_complained: Cell<bool>,
    is_crowded: Cell<bool>,
}

/// The result of a look.
#[derive(Clone, Default)]
struct Found {
    /// The AOFs that stay, oldest first.
    kept: Vec<Kept>,
    /// The second at which the AOF in use begins.
    first_s: Option<u64>,
    /// How many AOFs were deleted for their age, and how many for their space.
    deleted: (usize, usize),
}

/// Deletes what does not stay. The next rewrite needs `needed` bytes. One directory that cannot be deleted must not let the others heap up,
/// so the last error is returned beside the result.
fn tidy(config: &Config, known: &[Kept], needed: u64) -> io::Result<(Found, Option<io::Error>)> {
    let (directory, mut all) = (aof_directory(config), files::list(config, known)?);
    let expired = kept::expired(&all, config.number(Id::AofKeepHours) as u64, unix_ms());
    let crowded = kept::crowded_out(&all, free_bytes(&directory).unwrap_or(u64::MAX), needed);
    let unwanted = all.drain(..expired.max(crowded));
    let error = unwanted.fold(None, |error, kept| files::remove(config, kept.replaced_ms).err().or(error));
    let first_s =
        config.yes(Id::AofTimestampEnabled).then(|| files::first_time(config, &directory)).flatten();
    Ok((Found { kept: all, first_s, deleted: (expired, crowded.saturating_sub(expired)) }, error))
}

/// Deletes what an earlier process has kept, if this one keeps nothing. The call blocks.
pub fn delete_unwanted(config: &Config) {
    if config.number(Id::AofKeepHours) == 0
        && let Err(error) = files::times(config)
            .and_then(|all| all.into_iter().try_for_each(|time| files::remove(config, time)))
    {
        tracing::warn!("{FAILURE}: {error}");
    }
}

impl KeptAofs {
    fn note(&self, result: io::Result<(Found, Option<io::Error>)>) {
        let (found, error) = result.unwrap_or_else(|error| (self.found.take(), Some(error)));
        match found.deleted {
            (0, 0) => {}
            (_, 0) => self.is_crowded.set(false),
            _ if self.is_crowded.replace(true) => {}
            _ => tracing::warn!(
                "Replaced AOFs are deleted before aof-keep-hours are over, because they may take only half of the free disk space."
            ),
        }
        self.found.replace(Found { deleted: (0, 0), ..found });
        let has_complained = self.has_complained.replace(error.is_some());
        if let Some(error) = error.filter(|_| !has_complained) {
            tracing::warn!("{FAILURE}: {error}");
        }
    }
}

impl Storage {
    /// Begins a look, if one is due. When the directives have been turned off, there is a last one.
    pub(super) fn look_at_kept(&self) {
        let config = self.env.config();
        let is_on = config.number(Id::AofKeepHours) > 0 || config.yes(Id::AofTimestampEnabled);
        let is_due = || !self.kept.is_looking.get() && mono_us() >= self.kept.next_look_us.get();
        if !(is_on || self.kept.was_on.get()) || !is_due() {
            return;
        }
        let (this, cx) = (Rc::clone(&self.kept), self.env.cx.clone());
        let (known, needed) = (this.found.borrow().kept.clone(), self.with_appender(|aof| aof.rewrites.size));
        this.is_looking.set(true);
        this.was_on.set(is_on);
        this.next_look_us.set(mono_us() + LOOK_US);
        self.env.cx.spawn_kept(async move {
            this.note(cx.spawn_io(move || tidy(&config, &known, needed.unwrap_or(0))).await);
            this.is_looking.set(false);
        });
    }

    /// Returns the facts that INFO shows.
    pub(super) fn kept_facts(&self) -> KeptFacts {
        let Found { kept, first_s, .. } = &*self.kept.found.borrow();
        // An AOF that has got its first time in its middle does not tell that at once.
        let since = |own| kept.iter().find_map(|kept| kept.first_s).or(*first_s).unwrap_or(own);
        let is_complete = self.with_appender(|aof| aof.was_complete()) == Some(true);
        KeptFacts {
            count: kept.len() as u64,
            bytes: kept.iter().map(|kept| kept.bytes).sum(),
            restorable_since_s: self.times.first_second().filter(|_| is_complete).map(|own| since(own) + 1),
        }
    }
}
