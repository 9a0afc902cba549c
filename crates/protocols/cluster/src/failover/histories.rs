//! What this node knows about the replication ids under which it has had data. Its files name an id and an offset, and this list,
//! which is in nodes.conf, says what that id means after a restart.
//!
//! ```text
//!     histories1 <id>=<id of the history>:<epoch>:<count>,<id>=foreign,<id>=unknown      the present id is the last one
//!     aofOutlasts1 <what the AOF outlasts without losing an acknowledged write>
//! ```
//!
//! 1. A primary begins a history when it may take writes. It gets a new replication id earlier, at each start. Until it may take
//!    writes, that id stands for the history that it has loaded, however often it crashes.
//! 2. A replica learns from its primary where a history stands. If that tells nothing, its config epoch has to do.
//! 3. When a node leaves its shard, all its ids become foreign. Its files may keep such data long after the next full sync.
//! 4. A crash can leave an id in the files that nodes.conf lacks. That id counts as the one before it.

use super::best_copy::{History, HistoryId};
use super::replication::Position;
use crate::machine::Todo;
use std::fmt::Write;

/// How many ids are remembered.
const MOST_IDS: usize = 32;

/// What the data under a replication id is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// The data comes from another server or an older version.
    Unknown,
    /// The data does not belong to this shard.
    Foreign,
    Of(History),
}

#[derive(Debug, Default)]
pub(crate) struct Histories {
    ids: Vec<(HistoryId, Origin)>,
    /// The id under which this process leads, and what it stood for before.
    led: Option<(HistoryId, Origin)>,
    /// `Settings::aof_outlasts` of the last time at which this node has led.
    aof_outlasts: Option<String>,
}

impl Histories {
    /// Returns the history of this node's data, if that is known and belongs to its shard.
    pub fn own(&self) -> Option<History> {
        match self.present() {
            Origin::Of(history) => Some(history),
            _ => None,
        }
    }

    /// Returns whether this node's data is not that of its shard.
    pub fn is_foreign(&self) -> bool {
        self.present() == Origin::Foreign
    }

    /// Returns whether this primary, which has restarted, has every write that it has acknowledged.
    pub fn is_intact(&self, aof_outlasts: Option<&str>) -> bool {
        let is_latest = self.own().is_some_and(|own| own.age_order() == self.latest());
        is_latest && aof_outlasts.is_some() && self.aof_outlasts.as_deref() == aof_outlasts
    }

    /// Notes the id that this node's data has (rules 1 and 4).
    pub fn note_position(&mut self, todo: &mut Todo, position: Position) {
        let known = self.find(position.id).or_else(|| self.find(position.parent?));
        let has_no_id = position.parent.unwrap_or(position.id) == HistoryId::UNCOUNTED;
        let guess = if has_no_id && !self.is_foreign() { Origin::Unknown } else { self.present() };
        let origin = known.unwrap_or(guess);
        if let Some(parent) = position.parent.filter(|_| self.find(position.id).is_none()) {
            // The files may keep this id for many restarts, so it must not be the next one to be forgotten.
            self.set(todo, parent, origin);
        }
        self.set(todo, position.id, origin);
    }

    /// Notes that this primary has started without data, and has this id.
    pub fn note_empty(&mut self, todo: &mut Todo, id: HistoryId) {
        self.set(todo, id, Origin::Foreign);
    }

    /// Rule 1: notes that this node takes writes under this id and config epoch.
    pub fn lead(&mut self, todo: &mut Todo, id: HistoryId, epoch: u64, aof_outlasts: Option<&str>) {
        let (latest_epoch, mut count) = self.latest();
        if self.led.is_none_or(|(led, _)| led != id) {
            (self.led, count) = (Some((id, self.present())), count.saturating_add(1));
        }
        self.set(todo, id, Origin::Of(History { id, epoch: epoch.max(latest_epoch), count }));
        if self.aof_outlasts.as_deref() != aof_outlasts {
            self.aof_outlasts = aof_outlasts.map(str::to_owned);
            todo.save_first();
        }
    }

    /// Notes that the AOF may lack acknowledged writes, because the disk is sick. No message waits for this save, which may never end.
    pub fn doubt_aof(&mut self, todo: &mut Todo) {
        if self.aof_outlasts.take().is_some() {
            todo.save();
        }
    }

    /// Takes back [`Histories::lead`], because no write has run.
    pub fn take_back(&mut self, todo: &mut Todo) {
        if let Some((id, before)) = self.led.take() {
            self.set(todo, id, before);
        }
    }

    /// Notes that this node has become a replica.
    pub fn end_lead(&mut self) {
        (self.led, self.aof_outlasts) = (None, None);
    }

    /// Rule 2: notes that this replica has data of the history that its primary has told.
    pub fn follow(&mut self, todo: &mut Todo, history: History) {
        self.set(todo, history.id, Origin::Of(history));
    }

    /// Rule 2: notes that this replica gets the stream with this id from a primary with this epoch, which has not told more.
    pub fn follow_untold(&mut self, todo: &mut Todo, id: HistoryId, epoch: u64) {
        let (epoch, count) = self.latest().max((epoch, 0));
        self.follow(todo, History { id, epoch, count });
    }

    /// Rule 3. The caller has nodes.conf saved.
    pub fn leave_shard(&mut self) {
        self.ids.iter_mut().for_each(|(_, origin)| *origin = Origin::Foreign);
        if self.ids.is_empty() {
            self.ids.push((HistoryId::UNCOUNTED, Origin::Foreign));
        }
        self.end_lead();
    }

    fn present(&self) -> Origin {
        self.ids.last().map_or(Origin::Unknown, |&(_, origin)| origin)
    }

    fn find(&self, id: HistoryId) -> Option<Origin> {
        self.ids.iter().find(|(known, _)| *known == id).map(|&(_, origin)| origin)
    }

    fn latest(&self) -> (u64, u64) {
        let order = |(_, origin): &(HistoryId, Origin)| match origin {
            Origin::Of(history) => history.age_order(),
            _ => (0, 0),
        };
        self.ids.iter().map(order).max().unwrap_or_default()
    }

    /// Makes an id the present one.
    fn set(&mut self, todo: &mut Todo, id: HistoryId, origin: Origin) {
        if self.ids.last() == Some(&(id, origin)) {
            return;
        }
        self.ids.retain(|(known, _)| *known != id);
        self.ids.push((id, origin));
        if self.ids.len() > MOST_IDS {
            // The next history has to be ordered after the latest one, so that stays.
            let is_latest =
                matches!(self.ids[0].1, Origin::Of(history) if history.age_order() == self.latest());
            self.ids.remove(usize::from(is_latest));
        }
        todo.save_first();
    }

    /// Reads a variable of nodes.conf, if it is one of the two. Returns `None` if it is damaged.
    pub fn read(&mut self, name: &str, value: &str) -> Option<()> {
        let read_id = |entry: &str| {
            let (id, origin) = entry.split_once('=')?;
            let origin = match origin {
                "unknown" => Origin::Unknown,
                "foreign" => Origin::Foreign,
                history => Origin::Of(History::parse(history)?),
            };
            Some((HistoryId(u64::from_str_radix(id, 16).ok()?), origin))
        };
        match name {
            "histories1" => self.ids = value.split(',').map(read_id).collect::<Option<_>>()?,
            "aofOutlasts1" => self.aof_outlasts = Some(value.to_owned()),
            _ => {}
        }
        Some(())
    }

    pub fn write_variables(&self, out: &mut String) {
        for (at, (id, origin)) in self.ids.iter().enumerate() {
            let _ = write!(out, "{}{:x}=", if at == 0 { " histories1 " } else { "," }, id.0);
            match origin {
                Origin::Unknown => out.push_str("unknown"),
                Origin::Foreign => out.push_str("foreign"),
                Origin::Of(history) => out.push_str(&history.to_string()),
            }
        }
        self.aof_outlasts.iter().for_each(|what| _ = write!(out, " aofOutlasts1 {what}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = include_str!("samples/histories-1.txt");

    fn read(text: &str) -> Histories {
        let (mut histories, fields) = (Histories::default(), Vec::from_iter(text.split_whitespace()));
        fields.chunks(2).for_each(|pair| histories.read(pair[0], pair[1]).unwrap());
        histories
    }

    fn text(histories: &Histories) -> String {
        let mut text = String::new();
        histories.write_variables(&mut text);
        text
    }

    /// Restarts a primary whose files have the id `loaded`. It goes on under `id`.
    fn restarted(before: &Histories, loaded: u64, id: u64) -> Histories {
        let mut histories = read(&text(before));
        let position = Position { id: HistoryId(id), parent: Some(HistoryId(loaded)), offset: 9 };
        histories.note_position(&mut Todo::default(), position);
        histories
    }

    #[test]
    fn the_sample_of_version_1_is_read_and_written() {
        assert_eq!(text(&read(SAMPLE)).trim(), SAMPLE.trim());
        assert_eq!(read(SAMPLE).own(), History::parse("d:7:2"));
        assert_eq!(Histories::default().read("histories1", "a=1:2"), None);
    }

    #[test]
    fn a_crash_loop_begins_no_history_and_forgets_none_that_matters() {
        let mut histories = read(SAMPLE);
        for id in 100..200 {
            histories = restarted(&histories, 0xc, id);
            assert_eq!(histories.own(), History::parse("c:5:1"));
        }
        assert_eq!(histories.ids.len(), MOST_IDS);
        histories.lead(&mut Todo::default(), HistoryId(199), 7, None);
        assert_eq!(histories.own(), History::parse("c7:7:3"));
    }

    #[test]
    fn files_of_a_former_shard_stay_foreign() {
        assert!(restarted(&read(SAMPLE), 0xb, 100).is_foreign());
    }

    #[test]
    fn only_an_aof_of_the_latest_history_that_has_outlasted_the_stop_is_intact() {
        let is_intact = |loaded, outlasts| restarted(&read(SAMPLE), loaded, 100).is_intact(outlasts);
        assert!(is_intact(0xd, Some("power-cut")));
        assert!(
            !is_intact(0xc, Some("power-cut")) && !is_intact(0xd, Some("boot-2")) && !is_intact(0xd, None)
        );
    }
}
