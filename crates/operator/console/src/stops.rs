//! Reads what has stopped all cores of a node in the last ten seconds. Redis, Valkey and Ringslot 0.9 tell of none.

use crate::info::Info;
use crate::text::printable;
use serde::Serialize;

/// The most causes that are shown.
const MOST_CAUSES: usize = 3;
/// A cause below this percentage of the time is left out, unless it is the first.
const SLIGHT: f64 = 1.0;

/// The recent stops of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Stops {
    /// The percentage of the time in which all cores stood still.
    pub percent: f64,
    /// The same without the longest stop, which may be a single FLUSHALL.
    #[serde(skip)]
    pub steady_percent: f64,
    /// The worst causes. Those that repeat come first.
    pub causes: Vec<Cause>,
}

/// Something that has stopped all cores.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Cause {
    pub kind: String,
    pub name: String,
    pub percent: f64,
    pub stops: u64,
}

impl Stops {
    /// Returns `None` if the node does not count its stops.
    pub fn read(info: &Info<'_>) -> Option<Stops> {
        let cause = |line: Info<'_>| Cause {
            kind: printable(line.text("kind").as_bytes()),
            name: printable(line.text("name").as_bytes()),
            percent: percent(&line, "recent_perc"),
            stops: line.number("recent_stops"),
        };
        let mut causes: Vec<Cause> =
            info.numbered("stop_cause").map(cause).filter(|it| it.stops > 0).collect();
        causes.sort_by(|a, b| b.percent.total_cmp(&a.percent));
        let shown = causes.iter().take_while(|cause| cause.percent >= SLIGHT).count().max(1);
        causes.truncate(shown);
        causes.sort_by_key(|cause| cause.stops == 1);
        causes.truncate(MOST_CAUSES);
        (!info.text("all_core_stops").is_empty()).then(|| Stops {
            percent: percent(info, "all_core_stops_recent_perc"),
            steady_percent: percent(info, "all_core_stops_steady_perc"),
            causes,
        })
    }

    /// Returns the share of the time with its causes, for people.
    pub fn describe(&self) -> String {
        let cause = |it: &Cause| format!("; {} {}: {:.0} %", it.kind, it.name, it.percent);
        format!("{:.0} % of the time{}", self.percent, self.causes.iter().map(cause).collect::<String>())
    }
}

fn percent(info: &Info<'_>, name: &str) -> f64 {
    Some(info.number(name)).filter(|percent| (0.0..=100.0).contains(percent)).unwrap_or(0.0)
}
