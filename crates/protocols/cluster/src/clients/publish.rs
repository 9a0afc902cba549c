//! Publications: messages of clients on their way to the subscribers of other nodes (sections 1.2 and 1.6).

use crate::machine::Cluster;
use crate::wire::codec::{Body, Packet, Publication, Recipients, kind};
use std::sync::Arc;

impl Cluster {
    /// Sends the message of a client to the other nodes, for the subscribers there: to all nodes, or to those of our
    /// shard. Nodes that read light headers get one, and the others the full header of two kilobytes.
    ///
    /// A light header does not name its sender. The receiver knows it from an earlier full one, once it has met us, and closes
    /// the link otherwise. So a link carries light headers only when it is older than the node timeout: each node has sent a
    /// ping by then.
    pub fn publish(&mut self, now_ms: u64, shard: bool, channel: Vec<u8>, message: Vec<u8>) {
        let (recipients, kind) = match shard {
            true => (Recipients::Shard, kind::PUBLISHSHARD),
            false => (Recipients::Cluster, kind::PUBLISH),
        };
        let publication = Publication { channel, message };
        let my_shard = self.me().shard;
        let receivers = self.others().filter(|(_, node)| !shard || node.shard == my_shard);
        let (mut light, mut full) = (Vec::new(), Vec::new());
        for (_, node) in receivers {
            let Some(link) = node.outbound else { continue };
            let since_ms = self.links.get(link).map_or(now_ms, |link| link.created_ms);
            let is_known = now_ms.saturating_sub(since_ms) > self.settings.node_timeout_ms;
            let links = if node.reads_light && is_known { &mut light } else { &mut full };
            links.push(link);
        }
        if !light.is_empty() {
            let bytes: Arc<[u8]> = Packet::Light(publication.clone(), recipients).encode().into();
            light.into_iter().for_each(|link| self.send(link, kind, Arc::clone(&bytes)));
        }
        if !full.is_empty() {
            let mut message = self.message(Body::Publish(publication, recipients));
            self.replace_unsaved_facts(&mut message.header);
            let bytes: Arc<[u8]> = message.encode().into();
            full.into_iter().for_each(|link| self.send(link, kind, Arc::clone(&bytes)));
        }
        self.finish_turn(now_ms);
    }
}
