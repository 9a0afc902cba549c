//! Operations, memory and latency of the nodes during the last quarter of an hour.
//!
//! ```text
//!     a node with admin-port   its own Sampler, all the time --> STATSHISTORY --.
//!     any other node           INFO, LATENCY HISTOGRAM --> a Sampler here ------+--> History --> Series
//!     a node that has died     this node's Archive of its STATSHISTORY ---------'
//! ```
//!
//! 1. STATSHISTORY tells the ages of its samples, so the clocks of the nodes need not agree.
//! 2. The samples of a node stay when it fails or leaves, until they are too old.
//! 3. A sample stands in for one that is late or was skipped, so that a sum gets no dent. It does not outlast its node.
//! 4. A series tells at which steps its sums lack a node.

mod archive;
mod sample;

pub use archive::Archive;
pub use sample::{READING, Sample, Sampler};

use crate::nodes::{Node, Way};
use crate::replies::{Answer, Command, array_reply, reply};
use resp::Response;
use sample::{BUCKETS, percentile};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The time between two samples.
pub const STEP_MS: u64 = 5000;
/// How many samples a history has.
pub const STEPS: usize = 180;

const ALL_SAMPLES: Command = &["STATSHISTORY"];
const NEW_SAMPLES: Command = &["STATSHISTORY", "5"];
/// For how long after a question [`NEW_SAMPLES`] has all that is missing.
const NEW_FOR_MS: u64 = 4 * STEP_MS;

/// The samples of all nodes, by their ids.
#[derive(Debug, Default)]
pub struct History(HashMap<String, Track>);

#[derive(Debug, Default)]
struct Track {
    /// The samples by the numbers of their steps, which count from the unix epoch.
    samples: BTreeMap<u64, Sample>,
    copied_ms: Option<u64>,
    /// The run id of a Ringslot process that has not given its history.
    refused_by: Option<String>,
    sampler: Sampler,
    /// When the sampler was last given an answer.
    read_ms: u64,
}

/// Figures for each step, beginning with the oldest. A step without a sample has `None`.
#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Series {
    /// The time of the last step, in unix milliseconds.
    end_ms: u64,
    step_ms: u64,
    ops_of_primaries: Vec<Option<u64>>,
    ops_of_replicas: Vec<Option<u64>>,
    memory_of_primaries: Vec<Option<u64>>,
    memory_of_replicas: Vec<Option<u64>>,
    p50_us: Vec<Option<f32>>,
    p99_us: Vec<Option<f32>>,
    p999_us: Vec<Option<f32>>,
    /// The addresses of the nodes whose samples exist only while a console is open.
    without_history: Vec<String>,
    /// How many nodes each step lacks. A step without any sample has 0.
    lacking: Vec<usize>,
    /// The addresses of the nodes that some step lacks.
    lacking_nodes: BTreeSet<String>,
}

impl Track {
    /// Returns the STATSHISTORY that has all samples which a track lacks.
    fn question(track: Option<&Track>, now_ms: u64) -> Command {
        match track.and_then(|track| now_ms.checked_sub(track.copied_ms?)) {
            Some(..NEW_FOR_MS) => NEW_SAMPLES,
            _ => ALL_SAMPLES,
        }
    }

    /// Takes the rows of STATSHISTORY.
    fn copy(&mut self, now_ms: u64, rows: &[Response]) {
        let step = |age_ms| (now_ms + STEP_MS / 2).saturating_sub(age_ms) / STEP_MS;
        let samples = rows.iter().take(STEPS).filter_map(Sample::from_row);
        self.samples.extend(samples.map(|(age_ms, sample)| (step(age_ms), sample)));
        self.copied_ms = Some(now_ms);
    }

    /// Returns the sample of a step, or the one that stands in for it (rule 3).
    fn at(&self, step: u64, last: u64) -> Option<&Sample> {
        let goes_on = step == last || self.samples.contains_key(&(step + 1));
        self.samples.get(&step).or_else(|| self.samples.get(&step.checked_sub(1)?).filter(|_| goes_on))
    }
}

impl History {
    /// Returns the commands that bring the samples of a node up to date.
    pub fn questions(&self, now_ms: u64, node: &Node) -> Vec<Command> {
        match () {
            () if node.figures.is_none() => Vec::new(),
            () if !self.keeps_its_own(node) => READING.into(),
            () => vec![Track::question(self.0.get(&node.id), now_ms)],
        }
    }

    /// Takes the answers to [`History::questions`], in the order of the nodes.
    pub fn handle_answers(&mut self, now_ms: u64, nodes: &[Node], answers: &[Answer]) {
        for (node, answer) in nodes.iter().zip(answers).filter(|(_, answer)| answer.is_ok()) {
            let Some(figures) = &node.figures else { continue };
            let keeps_its_own = self.keeps_its_own(node);
            let track = self.0.entry(node.id.clone()).or_default();
            if !keeps_its_own {
                if let Some(sample) = track.sampler.handle_answer(now_ms, answer) {
                    // The sample stands for all steps since the reading before.
                    let last = now_ms / STEP_MS;
                    let first = (track.read_ms / STEP_MS + 1).min(last);
                    track.samples.extend((first..=last).map(|step| (step, sample.clone())));
                }
                track.read_ms = now_ms;
            } else if let Ok(rows) = array_reply(answer, 0) {
                track.copy(now_ms, rows);
            } else if !is_passing(answer) {
                track.refused_by = Some(figures.signs.run_id.clone());
            }
        }
        self.forget_old(now_ms, nodes);
    }

    /// Takes the samples of the archive that this history lacks.
    pub fn complete(&mut self, archive: &Archive) {
        for (id, archived) in &archive.history.0 {
            let samples = &mut self.0.entry(id.clone()).or_default().samples;
            for (step, sample) in &archived.samples {
                samples.entry(*step).or_insert_with(|| sample.clone());
            }
        }
    }

    fn forget_old(&mut self, now_ms: u64, nodes: &[Node]) {
        let kept = (now_ms / STEP_MS).saturating_sub(STEPS as u64)..=now_ms / STEP_MS + 1;
        self.0.retain(|id, track| {
            track.samples.retain(|step, _| kept.contains(step));
            !track.samples.is_empty() || nodes.iter().any(|node| node.id == *id)
        });
    }

    /// Returns the series of the node with the id `only`, or those of all nodes together.
    pub fn series(&self, now_ms: u64, nodes: &[Node], only: Option<&str>) -> Series {
        let is_wanted = |id: &str| only.is_none_or(|only| only == id);
        let tracks: Vec<&Track> =
            self.0.iter().filter(|(id, _)| is_wanted(id)).map(|(_, track)| track).collect();
        let lacks_history =
            |node: &&Node| is_wanted(&node.id) && node.figures.is_some() && !self.keeps_its_own(node);
        let last = now_ms / STEP_MS;
        let mut series = Series {
            end_ms: last * STEP_MS,
            step_ms: STEP_MS,
            without_history: nodes.iter().filter(lacks_history).map(|node| node.address.clone()).collect(),
            ..Series::default()
        };
        // Outside of a cluster, no figures are expected of other nodes.
        let is_expected = |node: &&Node| {
            is_wanted(&node.id) && !node.is_witness && (node.way != Way::None || node.silence.is_some())
        };
        let expected: Vec<(&Node, Option<&Track>)> =
            nodes.iter().filter(is_expected).map(|node| (node, self.0.get(&node.id))).collect();
        for step in (last + 1).saturating_sub(STEPS as u64)..=last {
            let samples: Vec<&Sample> = tracks.iter().filter_map(|track| track.at(step, last)).collect();
            let lacks = |track: Option<&Track>| {
                !samples.is_empty() && track.and_then(|it| it.at(step, last)).is_none()
            };
            let lacking = expected.iter().filter(|(_, track)| lacks(*track)).map(|(node, _)| &node.address);
            series.lacking.push(lacking.clone().count());
            series.lacking_nodes.extend(lacking.cloned());
            series.add_step(&samples);
        }
        series
    }

    fn keeps_its_own(&self, node: &Node) -> bool {
        let refused_by = self.0.get(&node.id).and_then(|track| track.refused_by.as_ref());
        node.is_ringslot() && refused_by != node.figures.as_ref().map(|figures| &figures.signs.run_id)
    }
}

/// Returns whether an answer is an error that says only that the node cannot answer at the moment.
fn is_passing(answer: &Answer) -> bool {
    reply(answer, 0)
        .is_err_and(|error| ["BUSY ", "LOADING ", "TIMEOUT "].iter().any(|code| error.starts_with(code)))
}

impl Series {
    fn add_step(&mut self, samples: &[&Sample]) {
        let sum = |of_replicas: bool, figure: fn(&Sample) -> u64| {
            let samples = samples.iter().filter(|sample| sample.is_replica == of_replicas);
            samples.map(|sample| figure(sample)).reduce(u64::saturating_add)
        };
        self.ops_of_primaries.push(sum(false, |sample| sample.ops_per_s));
        self.ops_of_replicas.push(sum(true, |sample| sample.ops_per_s));
        self.memory_of_primaries.push(sum(false, |sample| sample.memory));
        self.memory_of_replicas.push(sum(true, |sample| sample.memory));
        let calls: [u64; BUCKETS] = std::array::from_fn(|bucket| {
            samples.iter().map(|sample| sample.calls[bucket]).fold(0, u64::saturating_add)
        });
        self.p50_us.push(percentile(&calls, 0.5));
        self.p99_us.push(percentile(&calls, 0.99));
        self.p999_us.push(percentile(&calls, 0.999));
    }
}

#[cfg(test)]
mod tests {
    use super::sample::tests::reading;
    use super::*;
    use crate::testing::{answering, words};

    pub const NOW_MS: u64 = 1_000_000_000;

    pub fn rows(rows: &[&str]) -> Answer {
        Ok(vec![Response::Array(rows.iter().copied().map(words).collect())])
    }

    #[test]
    fn the_samples_of_all_nodes_are_added_and_outlive_their_nodes() {
        let nodes = answering(&["a master -", "b master -", "c slave a"]);
        let mut history = History::default();
        assert_eq!(history.questions(NOW_MS, &nodes[0]), [ALL_SAMPLES]);
        let answers =
            [rows(&["10 0 30 5 99", "5010 0 10 5"]), rows(&["4900 0 1 6"]), rows(&["0 1 7 4 0 0 1"])];
        history.handle_answers(NOW_MS, &nodes, &answers);
        assert_eq!(history.questions(NOW_MS + STEP_MS, &nodes[0]), [NEW_SAMPLES]);
        assert_eq!(history.questions(NOW_MS + NEW_FOR_MS, &nodes[0]), [ALL_SAMPLES]);
        history.handle_answers(NOW_MS, &[], &[]);
        let all = history.series(NOW_MS, &[], None);
        assert_eq!(all.ops_of_primaries[STEPS - 3..], [None, Some(11), Some(31)]);
        assert_eq!(all.memory_of_replicas[STEPS - 2..], [None, Some(4)]);
        assert!(all.p50_us[STEPS - 1] < Some(1.0) && all.p999_us[STEPS - 1] > Some(2.0));
        assert_eq!(history.series(NOW_MS, &[], Some("b")).ops_of_primaries[STEPS - 1], Some(1));
        history.handle_answers(NOW_MS + 200 * STEP_MS, &[], &[]);
        assert!(history.0.is_empty());
    }

    #[test]
    fn a_sum_tells_which_nodes_it_lacks_and_counts_no_shard_twice() {
        let nodes = answering(&["a master,fail -", "b master - 0", "c master,fail - 1"]);
        let mut history = History::default();
        // The node a has died, and b has taken over. Nothing is known of c.
        history.0.entry("a".into()).or_default().copy(NOW_MS, &[words("10000 0 1 5")]);
        history.handle_answers(NOW_MS, &nodes[1..2], &[rows(&["0 0 1 5", "5000 0 1 5", "10000 1 1 5"])]);
        let all = history.series(NOW_MS, &nodes, None);
        assert_eq!(all.memory_of_primaries[STEPS - 4..], [None, Some(5), Some(5), Some(5)]);
        assert_eq!(all.lacking[STEPS - 4..], [0, 1, 2, 2]);
        assert_eq!(Vec::from_iter(all.lacking_nodes), ["h:1", "h:3"]);
        assert!(history.series(NOW_MS, &nodes, Some("a")).lacking_nodes.is_empty());
    }

    #[test]
    fn a_node_that_was_busy_is_asked_for_its_history_again() {
        let nodes = answering(&["a master -"]);
        let mut history = History::default();
        for (error, next) in
            [("BUSY a script", &[ALL_SAMPLES][..]), ("TIMEOUT late", &[ALL_SAMPLES]), ("NOPERM no", &READING)]
        {
            history.handle_answers(NOW_MS, &nodes, &[Ok(vec![Response::Error(error.into())])]);
            assert_eq!(history.questions(NOW_MS, &nodes[0]), next, "{error}");
        }
    }

    #[test]
    fn a_node_without_a_history_is_sampled_until_it_restarts() {
        let mut nodes = answering(&["a master -"]);
        let mut history = History::default();
        history.handle_answers(NOW_MS, &nodes, &[Ok(vec![Response::Null])]);
        assert_eq!(history.questions(NOW_MS, &nodes[0]), READING);
        history.handle_answers(NOW_MS, &nodes, &[reading(0, "1 0")]);
        history.handle_answers(NOW_MS + STEP_MS, &nodes, &[reading(50, "1 50")]);
        let series = history.series(NOW_MS + STEP_MS, &nodes, None);
        assert_eq!(
            (series.ops_of_primaries[STEPS - 1], series.without_history),
            (Some(10), vec!["h:1".into()])
        );
        history.handle_answers(NOW_MS + 4 * STEP_MS, &nodes, &[reading(350, "1 350")]);
        let late = history.series(NOW_MS + 4 * STEP_MS, &nodes, None).ops_of_primaries;
        assert_eq!(late[STEPS - 4..], [10, 20, 20, 20].map(Some), "a late reading leaves no gap");
        nodes[0].figures.as_mut().expect("figures").signs.run_id = "new".into();
        assert_eq!(history.questions(NOW_MS, &nodes[0]), [ALL_SAMPLES]);
    }
}
