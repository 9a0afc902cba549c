//! From messages to bytes. The top of `codec.rs` has the layout and the rules.

use super::*;

impl Packet {
    /// Returns the message as bytes.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Packet::Full(message) => message.encode(),
            Packet::Light(publication, recipients) => {
                let kind = publish_kind(*recipients) | LIGHT_BIT;
                let mut out = Vec::with_capacity(LIGHT_HEADER_LEN + publication.encoded_len());
                out.extend_from_slice(SIGNATURE);
                out.extend_from_slice(&[0; LIGHT_HEADER_LEN - 4]);
                put(&mut out, at::VERSION, &VERSION.to_be_bytes());
                put(&mut out, at::TYPE, &kind.to_be_bytes());
                encode_publication(&mut out, publication);
                finish(out)
            }
        }
    }
}

impl Message {
    /// Returns the message as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![0; HEADER_LEN];
        let header = &self.header;
        put(&mut out, 0, SIGNATURE);
        put(&mut out, at::VERSION, &VERSION.to_be_bytes());
        put(&mut out, at::PORT, &header.port.to_be_bytes());
        put(&mut out, at::TYPE, &self.body.kind().to_be_bytes());
        put(&mut out, at::CURRENT_EPOCH, &header.current_epoch.to_be_bytes());
        put(&mut out, at::CONFIG_EPOCH, &header.config_epoch.to_be_bytes());
        put(&mut out, at::OFFSET, &header.offset.to_be_bytes());
        put(&mut out, at::SENDER, id_bytes(&header.sender));
        put(&mut out, at::MYSLOTS, &header.slots.to_bitmap());
        put(
            &mut out,
            at::SLAVEOF,
            match &header.role {
                ClaimedRole::Primary => &[0; NodeId::LEN],
                ClaimedRole::Replica { of } => id_bytes(of),
            },
        );
        put(&mut out, at::MYIP, &ip_bytes(&header.ip));
        put(&mut out, at::PPORT, &header.other_port.to_be_bytes());
        put(&mut out, at::CPORT, &header.bus_port.to_be_bytes());
        put(&mut out, at::FLAGS, &header.flags.0.to_be_bytes());
        put(&mut out, at::STATE, &[header.state_is_fail as u8]);
        put(&mut out, at::MFLAGS, &[header.message_flags.0]);
        match &self.body {
            Body::Ping(heartbeat) | Body::Pong(heartbeat) | Body::Meet(heartbeat) => {
                encode_heartbeat(&mut out, heartbeat);
            }
            Body::Fail(node) => out.extend_from_slice(id_bytes(node)),
            Body::Publish(publication, _) => encode_publication(&mut out, publication),
            Body::AuthRequest | Body::AuthAck | Body::ManualFailoverStart => {}
            Body::Update { config_epoch, node, slots } => {
                out.extend_from_slice(&config_epoch.to_be_bytes());
                out.extend_from_slice(id_bytes(node));
                out.extend_from_slice(&slots.to_bitmap());
            }
            Body::Module { id, kind, payload } => {
                out.extend_from_slice(id);
                out.extend_from_slice(&length(payload.len()));
                out.push(*kind);
                out.extend_from_slice(payload);
            }
            Body::Unknown { body, .. } => out.extend_from_slice(body),
        }
        finish(out)
    }
}

impl Publication {
    fn encoded_len(&self) -> usize {
        8 + self.channel.len() + self.message.len()
    }
}

fn encode_publication(out: &mut Vec<u8>, publication: &Publication) {
    out.extend_from_slice(&length(publication.channel.len()));
    out.extend_from_slice(&length(publication.message.len()));
    out.extend_from_slice(&publication.channel);
    out.extend_from_slice(&publication.message);
}

fn encode_heartbeat(out: &mut Vec<u8>, heartbeat: &Heartbeat) {
    // Both counts fit in 16 bits: the node table and the list of forgotten nodes have much lower limits.
    put(out, at::COUNT, &(heartbeat.gossip.len() as u16).to_be_bytes());
    put(out, at::EXTENSIONS, &(heartbeat.extensions.len() as u16).to_be_bytes());
    for entry in &heartbeat.gossip {
        out.extend_from_slice(entry.node.as_bytes());
        out.extend_from_slice(&entry.ping_sent_s.to_be_bytes());
        out.extend_from_slice(&entry.pong_received_s.to_be_bytes());
        out.extend_from_slice(&ip_bytes(&entry.ip));
        out.extend_from_slice(&entry.port.to_be_bytes());
        out.extend_from_slice(&entry.bus_port.to_be_bytes());
        out.extend_from_slice(&entry.flags.0.to_be_bytes());
        out.extend_from_slice(&entry.other_port.to_be_bytes());
        out.extend_from_slice(&[0; 2]);
    }
    for extension in &heartbeat.extensions {
        encode_extension(out, extension);
    }
}

fn encode_extension(out: &mut Vec<u8>, extension: &Extension) {
    let start = out.len();
    out.extend_from_slice(&[0; EXTENSION_HEADER_LEN]);
    match extension {
        Extension::Hostname(name)
        | Extension::HumanNodename(name)
        | Extension::ClientAddress(_, name)
        | Extension::Zone(name) => {
            out.extend_from_slice(name);
            out.push(0);
        }
        Extension::ForgottenNode { node, ttl_s } => {
            out.extend_from_slice(node.as_bytes());
            out.extend_from_slice(&ttl_s.to_be_bytes());
        }
        Extension::ShardId(shard) => out.extend_from_slice(shard.as_bytes()),
        Extension::Unknown { data, .. } => out.extend_from_slice(data),
    }
    let extension_len = (out.len() - start).next_multiple_of(8);
    out.resize(start + extension_len, 0);
    put(out, start, &length(extension_len));
    put(out, start + 4, &extension.kind().to_be_bytes());
}

fn finish(mut out: Vec<u8>) -> Vec<u8> {
    let total = length(out.len());
    put(&mut out, at::TOTLEN, &total);
    out
}

/// Encodes a length. Publications are shorter than a bulk string may be, which is 512 MiB.
pub(super) fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).expect("a message is shorter than 4 GiB").to_be_bytes()
}

pub(super) fn put(out: &mut [u8], at: usize, bytes: &[u8]) {
    out[at..at + bytes.len()].copy_from_slice(bytes);
}

fn id_bytes(id: &Option<NodeId>) -> &[u8; NodeId::LEN] {
    id.as_ref().map_or(&[0; NodeId::LEN], NodeId::as_bytes)
}

fn ip_bytes(ip: &[u8]) -> [u8; IP_LEN] {
    let mut field = [0; IP_LEN];
    let len = ip.len().min(IP_LEN - 1);
    field[..len].copy_from_slice(&ip[..len]);
    field
}
