//! What a node says in CLUSTER INFO about its own standing in the cluster.

use crate::info::Info;
use crate::text::printable;

/// The lines of CLUSTER INFO that only some nodes, or some moments, have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// Whether the node answers CLUSTERDOWN. `None` if it has not told.
    pub is_down: Option<bool>,
    /// What the node needs to found or join a cluster.
    pub forming_waits_for: Option<String>,
    /// The host or zone whose loss would end the cluster or a shard, in a sentence.
    pub spread_risk: Option<String>,
    pub spread_waits_for: Option<String>,
    /// What a node waits for that was told to stop.
    pub stop_waits_for: Option<String>,
    /// Whether the voters refuse this replica because it has missed writes.
    pub is_stale_replica: bool,
    /// The ids of the nodes that have told this one that they are loading their data.
    pub loading: Vec<String>,
}

impl Standing {
    pub fn read(info: &Info<'_>) -> Standing {
        let text = |name| Some(printable(info.text(name).as_bytes())).filter(|text| !text.is_empty());
        Standing {
            is_down: text("cluster_state").map(|state| state != "ok"),
            forming_waits_for: text("cluster_waits_for"),
            spread_risk: text("cluster_spread_risk"),
            spread_waits_for: text("cluster_spread_waits_for"),
            stop_waits_for: text("cluster_stop_waits_for"),
            is_stale_replica: info.text("cluster_stale_replica") == "1",
            loading: info
                .numbered("cluster_loading_node")
                .map(|it| printable(it.text("id").as_bytes()))
                .collect(),
        }
    }
}
