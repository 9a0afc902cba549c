//! Rules of compaction between keys: TS.CREATERULE, TS.DELETERULE, and the writes to destinations.
//!
//! A rule holds while the source and the destination name each other. So it ends when either key is deleted, and holds again when
//! both are restored. In a cluster both keys have one slot, unless the node has all slots and allows the client commands on several.

use super::access::{change, existing, foresee, natural, series_of};
use super::create::{MOST_LABELS, Named, defaults, make};
use super::{Outcome, request};
use crate::framework::further::Outlook;
use crate::framework::words::is;
use crate::framework::{Event, Exec};
use config::series::{Compaction, MOST_RULES};
use keyspace::{Key, View};
use resp::{Args, Reply};
use state::error::CommandError;
use state::searches::has_all_slots;
use timeseries::{Aggregator, Buckets, Change, Compacted, IfLost, Options, Refused, Rule, Sample, Series};

/// The option of a command on a source that leaves the destinations as they are.
pub(super) const NO_COMPACTION: &str = "NOCOMPACT";
/// The labels that a destination of `ts-compaction-policy` has beside those of its source.
const ADDED_LABELS: [&str; 2] = ["aggregation", "time_bucket"];

fn name_ends(series: Option<&Series>, each: &mut dyn FnMut(&[u8])) {
    let Some(series) = series else { return };
    series.rules().iter().map(|rule| &rule.destination[..]).chain(series.source()).for_each(each);
}

/// Names the other ends of the rules of the first key.
pub(super) fn further_of_first(outlook: Outlook<'_>, args: Args<'_>, each: &mut dyn FnMut(&[u8])) {
    name_ends(foresee(outlook, args.get(1)), each);
}

/// Names the other ends of the rules of the first two keys.
pub(super) fn further_of_both(outlook: Outlook<'_>, args: Args<'_>, each: &mut dyn FnMut(&[u8])) {
    [1, 2].into_iter().for_each(|at| name_ends(foresee(outlook, args.get(at)), each));
}

fn peek<'a>(keys: &'a View, key: &[u8]) -> Option<&'a Series> {
    keys.peek(&keys.locate(key)).and_then(series_of)
}

/// Returns the rules of a series that hold.
pub(super) fn rules<'a>(keys: &'a View, key: &'a [u8]) -> impl Iterator<Item = &'a Rule> {
    let all = peek(keys, key).map_or(&[][..], Series::rules).iter();
    all.filter(move |rule| peek(keys, &rule.destination).and_then(Series::source) == Some(key))
}

/// Returns the key and the series of which a key is a compaction, if that rule holds.
pub(super) fn source<'a>(keys: &'a View, key: &[u8]) -> Option<(&'a [u8], &'a Series)> {
    let name = peek(keys, key)?.source()?;
    let source =
        peek(keys, name).filter(|source| source.rules().iter().any(|rule| *rule.destination == *key))?;
    Some((name, source))
}

/// Returns the open bucket of a compaction.
pub(super) fn latest(keys: &View, key: &[u8]) -> Option<Sample> {
    source(keys, key)?.1.latest_for(key)
}

/// Fails if this node cannot change a destination, or cannot tell whether it exists.
fn check_destination(cx: &Exec, source: &Key, destination: &[u8]) -> Outcome {
    let Some(routing) = cx.facts.routing.as_deref().filter(|_| cx.session.stream.is_none()) else {
        return Ok(());
    };
    let destination = cx.keys.locate(destination);
    let may_cross = || cx.session.may_cross_slots(cx.config) && has_all_slots(Some(routing));
    if destination.place.slot != source.place.slot && !may_cross() {
        return Err(CommandError::of_series(
            "the keys of a compaction rule need the same hash tag in a cluster; TS.DELETERULE key key removes the rules of a key",
        ));
    }
    match routing.is_moving(destination.place.slot) && cx.keys.peek(&destination).is_none() {
        true => Err(CommandError::linked_series_moves()),
        false => Ok(()),
    }
}

/// Does the same for all destinations of a series, if it `compacts`.
#[inline]
pub(super) fn check_destinations(cx: &Exec, key: &Key, compacts: impl Fn(&Series) -> bool) -> Outcome {
    let series = cx.facts.routing.as_ref().and_then(|_| cx.keys.peek(key)).and_then(series_of);
    let rules = series.filter(|series| compacts(series)).map_or(&[][..], Series::rules);
    rules.iter().try_for_each(|rule| check_destination(cx, key, &rule.destination))
}

/// Lets `attempt` change the samples of a series, as [`change`] does.
///
/// A change that a rule cannot follow is refused, unless no destination depends on it: another node has accepted it and sends the
/// changes of the destinations, the command `leaves_destinations`, or the rules have ended.
#[inline]
pub(super) fn change_samples<T>(
    cx: &mut Exec,
    key: &Key,
    leaves_destinations: bool,
    mut attempt: impl FnMut(&mut Series, IfLost) -> Result<(T, bool), Refused>,
) -> Outcome<Option<T>> {
    let is_free = leaves_destinations || cx.session.stream.is_some();
    let (if_lost, mut is_lost) = (if is_free { IfLost::Skip } else { IfLost::Refuse }, false);
    let outcome = change(cx, key, |series| {
        Ok(attempt(series, if_lost).inspect_err(|refused| is_lost = *refused == Refused::BucketLost)?)
    });
    if is_lost && rules(&cx.keys, key.bytes).next().is_none() {
        return change(cx, key, |series| Ok(attempt(series, IfLost::Skip)?));
    }
    outcome
}

/// Makes the changes that the rules of a series demand, and logs them.
#[inline]
pub(super) fn compact(cx: &mut Exec, key: &Key, compacted: Vec<Compacted>) {
    for Compacted(rule, demand) in compacted {
        let name = peek(&cx.keys, key.bytes).expect("it has just changed").rules()[rule].destination.clone();
        let destination = cx.keys.locate(&name);
        let changed = change(cx, &destination, |series| {
            let has_changed = series.source() == Some(key.bytes) && series.follow(demand);
            Ok((has_changed, has_changed))
        });
        if changed != Ok(Some(true)) {
            continue;
        }
        let (command, event, arguments) = match demand {
            Change::Put(Sample { time, value }) => {
                (b"TS.ADD", Event::TS_ADD_DEST, format!("{time} {value:?} ON_DUPLICATE last"))
            }
            Change::Remove(from, to) => (b"TS.DEL", Event::TS_DEL, format!("{from} {to}")),
        };
        cx.log(&Vec::from_iter(
            [command, &name[..]].into_iter().chain(arguments.split(' ').map(str::as_bytes)),
        ));
        cx.changed(destination, event, 1);
    }
}

/// Gives a source the rules that it keeps and a new one, and the destination of that one its source.
fn link(cx: &mut Exec, source: Key, destination: Key, kept: Vec<Rule>, new: Rule) {
    for (key, name, kept, new, event) in [
        (source, None, kept, Some(new), Event::TS_CREATERULE_SRC),
        (destination, Some(source.bytes.into()), Vec::new(), None, Event::TS_CREATERULE_DEST),
    ] {
        let set = |series: &mut Series| {
            // A file of Redis may have the name that the series had before a RENAME.
            series.set_name(key.bytes);
            series.set_links(name, kept);
            new.into_iter().for_each(|rule| series.add_rule(rule));
            Ok(((), true))
        };
        change(cx, &key, set).expect("it is a series");
        cx.changed(key, event, 1);
    }
    index_rules(cx, source);
    index_rules(cx, destination);
}

/// Tells the keyspace that a series has other rules.
fn index_rules(cx: &mut Exec, key: Key) {
    let db = cx.keys.db();
    cx.keys.keyspace().index_links(db, key.place, key.bytes);
}

/// `TS.CREATERULE sourceKey destKey AGGREGATION aggregator bucketDuration [alignTimestamp]`
pub(super) fn createrule(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 7 || !is(args.get(3), "AGGREGATION") {
        return Err(CommandError::WrongArity("ts.createrule"));
    }
    let (aggregator, duration) = (request::aggregator(args.get(4))?, request::duration(args.try_get(5))?);
    let align = args
        .try_get(6)
        .map_or(Some(0), natural)
        .ok_or_else(|| CommandError::of_series("Couldn't parse alignTimestamp"))?;
    let (from, to) = (cx.key(args, 1), cx.key(args, 2));
    if from.bytes == to.bytes {
        return Err(CommandError::of_series("the source key and destination key should be different"));
    }
    for key in [from, to] {
        existing(cx.keys.find_for_write(&key))?;
        let mut ends = Vec::new();
        name_ends(peek(&cx.keys, key.bytes), &mut |end| ends.push(end.to_vec()));
        for end in &ends {
            check_destination(cx, &key, end)?;
            // Replicas have to see the same rules, so a key that has expired is removed.
            cx.keys.find_for_write(&cx.keys.locate(end));
        }
    }
    let kept: Vec<Rule> = rules(&cx.keys, from.bytes).cloned().collect();
    let refusal = match () {
        () if source(&cx.keys, from.bytes).is_some() => "the source key already has a source rule",
        () if source(&cx.keys, to.bytes).is_some() => "the destination key already has a src rule",
        () if rules(&cx.keys, to.bytes).next().is_some() => "the destination key already has a dst rule",
        () if kept.len() >= MOST_RULES => &format!("a series has at most {MOST_RULES} rules"),
        () => "",
    };
    if !refusal.is_empty() {
        return Err(CommandError::of_series(refusal));
    }
    link(cx, from, to, kept, Rule::new(to.bytes, aggregator, Buckets { duration, align }));
    reply.ok();
    Ok(())
}

/// TS.DELETERULE sourceKey destKey. It also removes what one key has left of a rule whose other key is gone.
///
/// With the same key twice, it removes that key from all rules. The other ends may be on other shards, and are not needed.
pub(super) fn deleterule(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (from, to) = (cx.key(args, 1), cx.key(args, 2));
    let is_meant = |end: &[u8], named: Key| from.bytes == to.bytes || end == named.bytes;
    let of_source = change(cx, &from, |series| {
        let kept: Vec<Rule> =
            series.rules().iter().filter(|rule| !is_meant(&rule.destination, to)).cloned().collect();
        let has_rule = kept.len() < series.rules().len();
        if has_rule {
            series.set_links(series.source().map(Box::from), kept);
        }
        Ok((has_rule, has_rule))
    });
    let of_destination = change(cx, &to, |series| {
        let has_source = series.source().is_some_and(|source| is_meant(source, from));
        if has_source {
            series.set_links(None, series.rules().to_vec());
        }
        Ok((has_source, has_source))
    });
    let [source_had, destination_had] =
        [&of_source, &of_destination].map(|outcome| *outcome == Ok(Some(true)));
    if !source_had && !destination_had {
        of_source?.and(of_destination?).ok_or_else(CommandError::no_series)?;
        return Err(CommandError::of_series("compaction rule does not exist"));
    }
    index_rules(cx, from);
    cx.changed(from, Event::TS_DELETERULE_SRC, source_had.into());
    cx.changed(to, Event::TS_DELETERULE_DEST, destination_had.into());
    reply.ok();
    Ok(())
}

/// Returns the key to which a rule of `ts-compaction-policy` leads.
pub(super) fn destination_of(key: &[u8], rule: &Compaction) -> Vec<u8> {
    let align = if rule.align == 0 { String::new() } else { format!("_{}", rule.align) };
    [key, format!("_{}_{}{align}", rule.aggregator.to_uppercase(), rule.duration).as_bytes()].concat()
}

/// Returns the rules of `ts-compaction-policy` for a new series, each with its destination. Fails if one of these cannot be made.
pub(super) fn rules_of_policy(
    cx: &mut Exec,
    key: &Key,
    named: &Named,
) -> Outcome<Vec<(Compaction, Vec<u8>)>> {
    let policy = cx.config.series_compactions();
    if policy.is_empty() {
        return Ok(Vec::new());
    }
    let (words, most) = (named.label_words(), MOST_LABELS - ADDED_LABELS.len());
    if words.len() / 2 > most {
        return Err(CommandError::of_series(&format!(
            "with ts-compaction-policy, a new series has at most {most} labels"
        )));
    }
    // Each destination has a copy of the name and the labels.
    let copied = key.bytes.len() + words.iter().map(|word| word.len()).sum::<usize>();
    cx.room_for(policy.len() * copied)?;
    let rules = policy.into_iter().map(|rule| (rule, destination_of(key.bytes, &rule)));
    rules.map(|rule| check_destination(cx, key, &rule.1).map(|()| rule)).collect()
}

/// Gives a new series these rules, and makes their destinations. A destination that an earlier series of this name has left gets
/// its rule again. Any other key that exists is left alone. Of several rules with one destination, the first counts.
///
/// The log gets TS.CREATE and TS.CREATERULE, so this must do nothing that these refuse.
pub(super) fn follow_policy(cx: &mut Exec, key: Key, policy: Vec<(Compaction, Vec<u8>)>, named: &Named) {
    let mut rules: Vec<Rule> = Vec::new();
    let is_left = |series: &Series| series.source() == Some(key.bytes) && series.rules().is_empty();
    for (Compaction { aggregator, duration, retention, align }, name) in policy {
        let destination = cx.keys.locate(&name);
        let found = cx.keys.find_for_write(&destination).map(|entry| series_of(entry).is_some_and(is_left));
        if found == Some(false) || rules.iter().any(|rule| *rule.destination == *name) {
            continue;
        }
        let [name_in_label, bucket, alignment] =
            [aggregator.to_uppercase(), duration.to_string(), align.to_string()];
        let more = ADDED_LABELS.into_iter().zip([&name_in_label, &bucket]);
        let more = more.map(|(name, value)| (name.as_bytes().into(), value.as_bytes().into()));
        if found.is_none() {
            make(
                cx,
                destination,
                Options { retention, ..defaults(cx.config) },
                Vec::from(named.labels()).into_iter().chain(more).collect(),
            );
        }
        let words = [
            b"TS.CREATERULE",
            key.bytes,
            &name,
            b"AGGREGATION",
            aggregator.as_bytes(),
            bucket.as_bytes(),
            alignment.as_bytes(),
        ];
        cx.log(&words);
        let aggregator = Aggregator::named(aggregator.as_bytes()).expect("the directive has the same names");
        let rule = Rule::new(&name, aggregator, Buckets { duration, align });
        link(cx, key, destination, rules.clone(), rule.clone());
        rules.push(rule);
    }
}
