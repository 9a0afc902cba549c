//! Tells a user who comes from Valkey that the target answers like Redis.

use super::nodes::Side;

/// Returns the advice to set `announce-server`, if the source is Valkey and a Ringslot of the target does not announce that.
pub fn advice(source: &Side, target: &Side) -> Option<String> {
    let valkey = source.nodes().iter().find(|node| node.announces_valkey())?;
    target.nodes().iter().find(|node| node.is_ringslot && !node.announces_valkey())?;
    let version = valkey.info.text("valkey_version");
    Some(format!(
        "The source is Valkey, but the target answers like Redis. If your applications use search or JSON, set \
         `announce-server valkey {version}` on all nodes of the target."
    ))
}
