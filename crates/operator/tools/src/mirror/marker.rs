//! The key by which a mirror claims its target, from its start until the switch.
//!
//! 1. A later run finds the key, and knows that the target's keys are its own. After the switch, the key is gone, so a mirror that
//!    starts again by mistake overwrites nothing.
//! 2. A source with the key is refused, so only one direction runs at a time.
//! 3. A new run writes its number into the key, and closes the connections of the old one. That looks at the key before it writes
//!    again, and stops.
//! 4. A run that is killed leaves the key, and the switch may follow all the same. So the key has a [`Tally`], by which a later run
//!    notices the writes of applications. With `--shared`, others are meant to write, so there is none.
//!    With `standby yes`, others cannot write, and a failover or a slot move must not stop the mirror by looking as if they had. There the
//!    tally only voids the checkpoint, in case someone has turned that directive off for a while.
//! 5. The key's name and the mirrors beside it are the subject of [`territory`].

use super::Options;
use super::fault::{Fault, Step};
use super::lineage::Lineage;
use super::nodes::{Changes, Info, Listing, Side};
use super::standby::{self, Checkpoint};
use super::tally::{Count, Tally, Writers};
use super::territory;
use crate::error_codes::code;
use crate::filter::Filter;
use crate::pipeline::Pipeline;
use crate::restore::payloads::now_ms;
use resp::{Response, write_command};
use serde::{Deserialize, Serialize};
use slot::SlotSet;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

const VERSION: u32 = 1;
pub const REMEDY: &str =
    "With --replace, the mirror overwrites its keys, and deletes those that the source does not have.";
/// After a pause of this length, the tally is made exact.
const PAUSE: Duration = Duration::from_millis(25);
/// The surveys until commands of a broken connection or of an earlier run cannot arrive any more: one that closes such
/// connections, and one that counts what they have brought.
const UNSURE_SURVEYS: u8 = 2;
/// Replaces the key's value in a target that is full, which the mirror has to claim before it can delete keys there.
const SET_IF_EQUAL: &str = "#!lua flags=allow-oom
if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return redis.error_reply('TRYAGAIN the key has changed') end
return redis.call('SET', KEYS[1], ARGV[2])";

/// The value of the key, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    version: u32,
    /// The hosts of the source's URL.
    pub source: String,
    #[serde(default, skip_serializing_if = "is_all")]
    pub filter: Filter,
    /// A later run has a higher number.
    run: u64,
    pub lineage: Lineage,
    /// The libraries, indexes and users that the source has had. Only these are deleted when it has them no more.
    pub definitions: BTreeSet<String>,
    /// Release 0.8 writes none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tally: Option<Tally>,
    /// Only a run with `--standby` writes one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<Checkpoint>,
    /// The name of the key.
    #[serde(skip)]
    key: String,
    /// The keys of earlier runs with other filters, which this run deletes.
    #[serde(skip)]
    outdated: Vec<String>,
    #[serde(skip)]
    is_shared: bool,
    /// Whether the target refuses the writes of all others.
    #[serde(skip)]
    is_guarded: bool,
    #[serde(skip)]
    claim: Claim,
    #[serde(skip)]
    own: OwnWrites,
    #[serde(skip)]
    replaces: bool,
    /// Whether an earlier run has had the same hosts in its URL.
    #[serde(skip)]
    pub is_resumed: bool,
    /// If the target may evict keys: how many the key's node had evicted before the key was last seen.
    #[serde(skip)]
    evicted_keys: Option<u64>,
}

/// The writes of this run since the last survey.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OwnWrites {
    survey: Tally,
    sent: u64,
    /// How many of them the key allows.
    allowed: u64,
    last_at: Option<Instant>,
    /// How many surveys have to pass until all commands of broken connections are counted, and all of earlier runs.
    unsure_surveys: u8,
    blind_surveys: u8,
    /// Whether there were more writes, and no slot move explains them.
    has_others: bool,
    /// Whether there were more writes, and the next survey has to tell whose they are.
    may_have_others: bool,
}

/// What this run expects to find in the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Claim {
    /// This run has not written the key yet, or has deleted it.
    #[default]
    Unwritten,
    Held,
    /// The key's node has restarted or was replaced. That node may be empty, or have the key of an earlier run. If it has only
    /// other keys, it is not ours.
    Shaken,
}

fn is_all(filter: &Filter) -> bool {
    !filter.is_active()
}

/// Returns the refusal of a source that has a marker.
pub fn in_source(key: &str) -> Fault {
    Fault::Fatal(format!(
        "The source is the target of another mirror, and only one direction can run at a time. Let that mirror finish. If it \
         cannot, stop it and delete the key {key} in this source."
    ))
}

fn call(side: &mut Side, args: &[&str]) -> Step<Response> {
    side.ask(side.home(territory::slot()), 0, args)
}

fn parse(key: &str, json: &[u8]) -> Step<Marker> {
    let marker = serde_json::from_slice(json).ok().filter(|marker: &Marker| marker.version == VERSION);
    marker
        .ok_or_else(|| Fault::Fatal(format!("The target has a key {key} that this version has not written.")))
}

pub fn read(target: &mut Side, key: &str) -> Step<Option<Marker>> {
    match call(target, &["GET", key])? {
        Response::Text(json) => parse(key, &json).map(Some),
        _ => Ok(None),
    }
}

/// Returns whether the target has other keys than this one.
fn has_keys(target: &mut Side) -> Step<bool> {
    Ok(Listing::new(target, &SlotSet::full()).count(target, 1)? > 0)
}

impl Marker {
    /// Returns the marker of a new run after all checks of both sides, and writes nothing.
    pub fn checked(source: &mut Side, target: &mut Side, options: &Options) -> Step<Marker> {
        source.refuse_same(target)?;
        standby::check_rights(target, options.standby)?;
        let marker = Marker::new(source, target, options)?;
        if !options.allow_empty {
            marker.lineage.check(source, target)?;
        }
        Ok(marker)
    }

    /// Returns the marker of a new run, and writes nothing. Fails if the target must not be overwritten from this source.
    pub fn new(source: &mut Side, target: &mut Side, options: &Options) -> Step<Marker> {
        for key in BTreeSet::from([territory::KEY.into(), territory::key(&source.filter.at_source())]) {
            if call(source, &["EXISTS", &key])? != Response::Integer(0) {
                return Err(in_source(&key));
            }
        }
        territory::refuse_circle(source, target)?;
        let (name, key) = (source.url.name(), territory::key(&target.filter));
        let (found, is_guarded) = (read(target, &key)?, standby::are_standbys(target));
        let outdated = if found.is_none() {
            territory::refuse_rivals(target, &name, options.replace)?
        } else {
            Vec::new()
        };
        let fresh = now_ms() * 1000 + RandomState::new().hash_one(0) % 1000;
        let run = found.as_ref().map_or(fresh, |found| fresh.max(found.run.saturating_add(1)));
        let earlier = match found {
            Some(mut found) if found.has_source(&name) && found.filter == target.filter => {
                if is_guarded && found.writers(target) == Writers::Others {
                    found.checkpoint.iter_mut().for_each(|checkpoint| checkpoint.positions.clear());
                }
                if !options.replace && !is_guarded {
                    found.check_writers(target, &key, options)?;
                }
                Marker { is_resumed: found.source == name, ..found }
            }
            _ if options.replace => Marker::default(),
            Some(found) => {
                return Err(Fault::Fatal(format!("The target is a mirror of {:?}. {REMEDY}", found.source)));
            }
            None if has_keys(target)? => {
                let which = if target.filter.is_active() { " that the filters take" } else { "" };
                return Err(Fault::Fatal(format!("The target has keys{which}. {REMEDY}")));
            }
            None => Marker::default(),
        };
        let own = OwnWrites { blind_surveys: UNSURE_SURVEYS, ..OwnWrites::default() };
        let evicted_keys = options.allow_evictions.then_some(0);
        Ok(Marker {
            version: VERSION,
            source: name,
            filter: target.filter.clone(),
            key,
            outdated,
            is_shared: options.shared,
            is_guarded,
            run,
            tally: None,
            checkpoint: earlier.checkpoint.clone().filter(|_| options.standby && !options.replace),
            own,
            replaces: options.replace || options.shared || is_guarded,
            evicted_keys,
            ..earlier
        })
    }

    /// Returns whether the key was written for a source of this name. A URL may gain and lose hosts, as long as one stays.
    pub fn has_source(&self, name: &str) -> bool {
        let [(ours, our_set), (theirs, their_set)] =
            [&self.source, name].map(|name| name.split_once('/').unwrap_or((name, "")));
        our_set == their_set && ours.split(',').any(|host| theirs.split(',').any(|other| other == host))
    }

    fn writers(&self, target: &Side) -> Writers {
        let counts = Count::of(target.nodes(), &SlotSet::new());
        self.tally.as_ref().map_or(Writers::Unknown, |tally| tally.writers(&counts))
    }

    /// Rule 4. Nobody watches a standby, so it goes on unless there is a sign of other writers.
    fn check_writers(&self, target: &mut Side, key: &str, options: &Options) -> Step {
        let finding = match self.writers(target) {
            Writers::Others => "Other clients have written to the target since an earlier run of the mirror",
            Writers::Unknown if !options.standby => {
                "The mirror cannot tell whether other clients have written to the target since its earlier run"
            }
            _ => return Ok(()),
        };
        match has_keys(target)? {
            true => Err(Fault::Fatal(format!(
                "{finding}. If applications use the target, delete the key {key} there, and do not start the mirror again. {REMEDY}"
            ))),
            false => Ok(()),
        }
    }

    /// Returns whether another client has written to the target during this run.
    pub fn has_other_writers(&self) -> bool {
        self.own.has_others
    }

    /// Returns whether the target may have data of other clients, and the operator has not asked to delete that.
    pub fn forbids_deletions(&self) -> bool {
        self.own.has_others && !self.replaces
    }

    /// Returns whether deletions are forbidden, or may turn out to be.
    pub fn puts_off_deletions(&self) -> bool {
        (self.own.has_others || self.own.may_have_others) && !self.replaces
    }

    /// Counts the target's writes. That comes between the listing of keys and their deletion, because they may be newer than the last survey.
    pub fn look_for_other_writers(&mut self, target: &mut Side) {
        if !self.replaces && self.own.blind_surveys == 0 {
            let (own, counts) = (&mut self.own, Count::now(target));
            own.may_have_others |= own.survey.has_lost_count(&counts)
                || own.survey.growth(&counts) > own.sent
                    && (target.nodes().len() == 1 || !target.is_migrating());
        }
    }

    /// Takes a survey of the target. `had_trouble` says that some commands before it may not have arrived yet.
    pub fn handle_survey(&mut self, target: &mut Side, changes: &Changes, had_trouble: bool) {
        if self.claim == Claim::Held && changes.lost.contains(territory::slot()) {
            self.claim = Claim::Shaken;
        }
        if self.is_shared {
            return;
        }
        let own = &mut self.own;
        let counts = Count::of(target.nodes(), &changes.lost);
        let (growth, are_more) = (own.survey.growth(&counts), own.survey.shows_more_than(own.sent, &counts));
        // A node that imports slots counts their keys as writes. If the import has just ended, only the next survey shows it.
        let (has_moved, is_alone) =
            (changes.lost.is_empty() && !changes.moved.is_empty(), target.nodes().len() == 1);
        let is_exceeded = !self.is_guarded
            && own.blind_surveys == 0
            && are_more
            && !has_moved
            && (is_alone || !target.is_migrating());
        own.has_others |= is_exceeded && is_alone || own.survey.is_exceeded && !has_moved;
        own.may_have_others = is_exceeded;
        own.survey = Tally::new(&Count::of(target.nodes(), &SlotSet::new()), is_exceeded || own.has_others);
        own.unsure_surveys = if had_trouble { UNSURE_SURVEYS } else { own.unsure_surveys }.saturating_sub(1);
        own.sent = if own.unsure_surveys > 0 { own.sent.saturating_sub(growth) } else { 0 };
        own.allowed = own.sent;
        own.blind_surveys = match self.claim {
            Claim::Unwritten => UNSURE_SURVEYS - 1,
            _ => own.blind_surveys.saturating_sub(1),
        };
    }

    /// Lets the key allow so many more writes. If that fails, the target is in trouble, and so gets none.
    pub fn announce(&mut self, target: &mut Side, writes: u64) {
        if writes == 0 || self.is_shared || target.trouble().is_some() {
            return;
        }
        let before = self.own.sent;
        (self.own.sent, self.own.last_at) = (before.saturating_add(writes), Some(Instant::now()));
        if self.own.sent > self.own.allowed {
            self.own.allowed = self.own.sent.saturating_add(before);
            if let Err(fault) = self.store(target) {
                self.own.sent = self.own.sent.saturating_sub(writes);
                target.set_trouble(&fault.to_string());
            }
        }
    }

    /// Takes back what the key allows beyond the writes that were sent, once these have paused.
    pub fn settle(&mut self, target: &mut Side) -> Step {
        let own = &mut self.own;
        if !self.is_shared && own.allowed > own.sent && own.last_at.is_none_or(|at| at.elapsed() >= PAUSE) {
            own.allowed = own.sent;
            self.store(target)?;
        }
        Ok(())
    }

    /// Brings the key up to date. Fails if the target does not belong to this run any more.
    pub fn keep(&mut self, target: &mut Side) -> Step {
        let (found, tally) = (read(target, &self.key)?, self.own.survey.allowing(self.own.allowed));
        let is_current = found.is_some_and(|found| {
            found.run == self.run
                && found.lineage.primaries == self.lineage.primaries
                && found.definitions == self.definitions
                && found.checkpoint == self.checkpoint
                && (self.is_shared || found.tally.is_some_and(|stored| stored.has_come_to(&tally)))
        });
        if !is_current {
            self.store(target)?;
        }
        self.claim = Claim::Held;
        while let Some(key) = self.outdated.last().cloned() {
            self.announce(target, 1);
            call(target, &["DEL", &key])?;
            self.outdated.pop();
        }
        if let Some(evicted_keys) = &mut self.evicted_keys {
            *evicted_keys = target.nodes()[target.home(territory::slot())].info.number("evicted_keys");
        }
        target.close_other_writers()
    }

    /// Writes the key, unless another run or an operator changes it first.
    fn store(&mut self, target: &mut Side) -> Step {
        let (home, mut reply) = (target.home(territory::slot()), Response::Null);
        call(target, &["WATCH", &self.key])?;
        let old = self.read_own(target).inspect_err(|_| drop(call(target, &["UNWATCH"])))?;
        // This write counts, too.
        (self.own.sent, self.own.allowed) =
            (self.own.sent.saturating_add(1), self.own.allowed.saturating_add(1));
        self.tally = (!self.is_shared).then(|| self.own.survey.allowing(self.own.allowed));
        let (json, mut pipeline) =
            (serde_json::to_string(self).expect("a marker is plain data"), Pipeline::default());
        pipeline.begin(home, 0);
        write_command(pipeline.push(home, 0, ()), ["SET", &self.key, &json]);
        pipeline.run(target, |(), answer| reply = answer);
        match reply {
            Response::Error(error) if matches!(code(&error), "EXECABORT" | "OOM") => {
                call(target, &["EVAL", SET_IF_EQUAL, "1", &self.key, &old, &json]).map(drop)
            }
            Response::Error(error) => {
                Err(Fault::of_reply(format!("Cannot write the key {}", self.key), &error))
            }
            _ => Ok(()),
        }
    }

    /// Returns the value of the key, which is empty if there is none. Fails if this run must not replace it.
    fn read_own(&self, target: &mut Side) -> Step<String> {
        let Response::Text(json) = call(target, &["GET", &self.key])? else {
            let has_keys = target.nodes()[target.home(territory::slot())].keys > 0;
            let is_missed = self.claim == Claim::Held || self.claim == Claim::Shaken && has_keys;
            return match is_missed && !self.may_be_evicted(target)? {
                true => Err(Fault::Fatal(format!(
                    "The key {} was deleted or evicted, or the target is another server. So the mirror stops.",
                    self.key
                ))),
                false => Ok(String::new()),
            };
        };
        let found = parse(&self.key, &json)?;
        let is_taken = match self.claim {
            Claim::Held => found.run != self.run,
            Claim::Shaken => found.run > self.run || !found.has_source(&self.source),
            Claim::Unwritten => found.run > self.run,
        };
        match is_taken {
            true => Err(Fault::Fatal(format!(
                "Another mirror, from {:?}, has taken the target over.",
                found.source
            ))),
            false => Ok(String::from_utf8_lossy(&json).into_owned()),
        }
    }

    fn may_be_evicted(&self, target: &mut Side) -> Step<bool> {
        let Some(before) = self.evicted_keys else { return Ok(false) };
        let reply = call(target, &["INFO", "stats"])?;
        Ok(matches!(reply, Response::Text(text) if Info::of(&text).number("evicted_keys") > before))
    }

    /// Deletes the key, also in the replicas, so that no failover brings it back.
    pub fn remove(&mut self, target: &mut Side) -> Step {
        self.claim = Claim::Unwritten;
        self.own.sent = self.own.sent.saturating_add(1);
        call(target, &["DEL", &self.key])?;
        target.await_replicas()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_1: &str = r#"{"version":1,"source":"a:6379","run":7,"lineage":{"primaries":[{"run_id":"r","replication_id":"i","slots":"0-16383"}]},"definitions":["library l"]}"#;
    const WITH_TALLY: &str = r#"{"version":1,"source":"a:6379","run":7,"lineage":{"primaries":[]},"definitions":[],"tally":{"writes":{"r":20},"keys":9,"allowed":3,"is_exceeded":false}}"#;
    const WITH_FILTER: &str = r#"{"version":1,"source":"a:6379","filter":{"databases":[5],"matches":["a:*"],"excludes":["a:beat"],"to_database":2},"run":7,"lineage":{"primaries":[]},"definitions":[]}"#;
    const WITH_CHECKPOINT: &str = r#"{"version":1,"source":"a:6379","run":7,"lineage":{"primaries":[]},"definitions":["user app"],"checkpoint":{"synced_at_ms":1800000000000,"slots_left":0,"has_last_definitions":false,"has_field_expiry":true,"positions":[{"history":"h","offset":90,"database":2,"slots":"0-7 9-16383"}],"holders":[{"run_id":"r","history":"i","offset":40,"slots":"0-16383"}]}}"#;

    #[test]
    fn version_1_is_read_whole_and_a_later_one_is_refused() {
        for sample in [VERSION_1, WITH_TALLY, WITH_FILTER, WITH_CHECKPOINT] {
            let marker = parse("k", sample.as_bytes()).expect("the sample is valid");
            assert_eq!(serde_json::to_string(&marker).ok().as_deref(), Some(sample));
        }
        assert!(parse("k", VERSION_1.replace(":1,", ":2,").as_bytes()).is_err());
    }
}
