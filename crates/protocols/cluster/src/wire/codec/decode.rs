//! From bytes to messages. The top of `codec.rs` has the layout and the rules.

use super::*;

/// Returns the type of a frame without the light bit, even if the frame has errors.
pub fn kind_of(frame: &[u8]) -> Option<u16> {
    (frame.len() >= LIGHT_HEADER_LEN).then(|| u16_at(frame, at::TYPE) & !LIGHT_BIT)
}

pub(crate) fn is_light(frame: &[u8]) -> bool {
    frame.len() >= LIGHT_HEADER_LEN && u16_at(frame, at::TYPE) & LIGHT_BIT != 0
}

impl Packet {
    /// Decodes one whole frame.
    pub fn decode(frame: &[u8]) -> Result<Packet, DecodeError> {
        if frame.len() < LIGHT_HEADER_LEN || u32_at(frame, at::TOTLEN) as usize != frame.len() {
            return Err(DecodeError::Frame(frame.len()));
        }
        let kind = u16_at(frame, at::TYPE);
        let version = u16_at(frame, at::VERSION);
        if version != VERSION {
            return Err(DecodeError::Version(version));
        }
        if kind & LIGHT_BIT != 0 {
            let recipients = match kind & !LIGHT_BIT {
                kind::PUBLISH => Recipients::Cluster,
                kind::PUBLISHSHARD => Recipients::Shard,
                other => return Err(DecodeError::LightType(other)),
            };
            return Ok(Packet::Light(decode_publication(frame, LIGHT_HEADER_LEN, kind)?, recipients));
        }
        if frame.len() < HEADER_LEN {
            return Err(DecodeError::Frame(frame.len()));
        }
        let body = decode_body(frame, kind)?;
        Ok(Packet::Full(Box::new(Message { header: decode_header(frame), body })))
    }
}

fn decode_header(frame: &[u8]) -> Header {
    let slaveof = array_at::<{ NodeId::LEN }>(frame, at::SLAVEOF);
    let role = if slaveof == [0; NodeId::LEN] {
        ClaimedRole::Primary
    } else {
        ClaimedRole::Replica { of: NodeId::parse(&slaveof) }
    };
    Header {
        current_epoch: u64_at(frame, at::CURRENT_EPOCH),
        config_epoch: u64_at(frame, at::CONFIG_EPOCH),
        offset: u64_at(frame, at::OFFSET),
        sender: id_at(frame, at::SENDER),
        slots: SlotSet::from_bitmap(&array_at::<BITMAP_LEN>(frame, at::MYSLOTS)),
        role,
        ip: text(&frame[at::MYIP..at::MYIP + IP_LEN]).to_vec(),
        port: u16_at(frame, at::PORT),
        other_port: u16_at(frame, at::PPORT),
        bus_port: u16_at(frame, at::CPORT),
        flags: NodeFlags(u16_at(frame, at::FLAGS)),
        state_is_fail: frame[at::STATE] != 0,
        message_flags: MessageFlags(frame[at::MFLAGS]),
    }
}

fn decode_body(frame: &[u8], kind: u16) -> Result<Body, DecodeError> {
    let exactly = |body_len: u64| expect_length(frame, kind, HEADER_LEN as u64 + body_len);
    Ok(match kind {
        kind::PING => Body::Ping(decode_heartbeat(frame, kind)?),
        kind::PONG => Body::Pong(decode_heartbeat(frame, kind)?),
        kind::MEET => Body::Meet(decode_heartbeat(frame, kind)?),
        kind::FAIL => {
            exactly(NodeId::LEN as u64)?;
            Body::Fail(id_at(frame, HEADER_LEN))
        }
        kind::PUBLISH => Body::Publish(decode_publication(frame, HEADER_LEN, kind)?, Recipients::Cluster),
        kind::PUBLISHSHARD => Body::Publish(decode_publication(frame, HEADER_LEN, kind)?, Recipients::Shard),
        kind::AUTH_REQUEST | kind::AUTH_ACK | kind::MFSTART => {
            exactly(0)?;
            match kind {
                kind::AUTH_REQUEST => Body::AuthRequest,
                kind::AUTH_ACK => Body::AuthAck,
                _ => Body::ManualFailoverStart,
            }
        }
        kind::UPDATE => {
            exactly((8 + NodeId::LEN + BITMAP_LEN) as u64)?;
            Body::Update {
                config_epoch: u64_at(frame, HEADER_LEN),
                node: id_at(frame, HEADER_LEN + 8),
                slots: Box::new(SlotSet::from_bitmap(&array_at::<BITMAP_LEN>(
                    frame,
                    HEADER_LEN + 8 + NodeId::LEN,
                ))),
            }
        }
        kind::MODULE => {
            if frame.len() < HEADER_LEN + 13 {
                exactly(13)?;
            }
            exactly(13 + u64::from(u32_at(frame, HEADER_LEN + 8)))?;
            Body::Module {
                id: array_at::<8>(frame, HEADER_LEN),
                kind: frame[HEADER_LEN + 12],
                payload: frame[HEADER_LEN + 13..].to_vec(),
            }
        }
        _ => Body::Unknown { kind, body: frame[HEADER_LEN..].to_vec() },
    })
}

fn decode_publication(frame: &[u8], header_len: usize, kind: u16) -> Result<Publication, DecodeError> {
    let start = header_len + 8;
    if frame.len() < start {
        expect_length(frame, kind, start as u64)?;
    }
    let channel_len = u64::from(u32_at(frame, header_len));
    let message_len = u64::from(u32_at(frame, header_len + 4));
    expect_length(frame, kind, start as u64 + channel_len + message_len)?;
    // The two lengths together are what the frame holds, so neither is too long.
    let (channel, message) = frame[start..].split_at(channel_len as usize);
    Ok(Publication { channel: channel.to_vec(), message: message.to_vec() })
}

fn decode_heartbeat(frame: &[u8], kind: u16) -> Result<Heartbeat, DecodeError> {
    let count = u16_at(frame, at::COUNT);
    let gossip_end = HEADER_LEN + GOSSIP_LEN * usize::from(count);
    let has_extensions = MessageFlags(frame[at::MFLAGS]).has(MessageFlags::EXT_DATA);
    if frame.len() < gossip_end || (!has_extensions && frame.len() != gossip_end) {
        return Err(DecodeError::Length { kind, expected: gossip_end as u64, found: frame.len() });
    }
    let mut extensions = Vec::new();
    if has_extensions {
        let mut rest = &frame[gossip_end..];
        for _ in 0..u16_at(frame, at::EXTENSIONS) {
            extensions.push(decode_extension(&mut rest)?);
        }
        expect_length(frame, kind, (frame.len() - rest.len()) as u64)?;
    }
    let entries = frame[HEADER_LEN..gossip_end].as_chunks::<GOSSIP_LEN>().0.iter();
    let (gossip, gossip_dropped) = match entries.map(|entry| decode_gossip(entry)).collect::<Option<Vec<_>>>()
    {
        Some(gossip) => (gossip, 0),
        None => (Vec::new(), count),
    };
    Ok(Heartbeat { gossip, gossip_dropped, extensions })
}

fn decode_gossip(entry: &[u8]) -> Option<GossipEntry> {
    Some(GossipEntry {
        node: id_at(entry, 0)?,
        ping_sent_s: u32_at(entry, 40),
        pong_received_s: u32_at(entry, 44),
        ip: text(&entry[48..48 + IP_LEN]).to_vec(),
        port: u16_at(entry, 94),
        bus_port: u16_at(entry, 96),
        flags: NodeFlags(u16_at(entry, 98)),
        other_port: u16_at(entry, 100),
    })
}

fn decode_extension(rest: &mut &[u8]) -> Result<Extension, DecodeError> {
    if rest.len() < EXTENSION_HEADER_LEN {
        return Err(DecodeError::ExtensionOverrun(EXTENSION_HEADER_LEN as u32));
    }
    let length = u32_at(rest, 0);
    if length < EXTENSION_HEADER_LEN as u32 || !length.is_multiple_of(8) {
        return Err(DecodeError::ExtensionPadding(length));
    }
    if length as usize > rest.len() {
        return Err(DecodeError::ExtensionOverrun(length));
    }
    let (extension, after) = rest.split_at(length as usize);
    *rest = after;
    let (kind, data) = (u16_at(extension, 4), &extension[EXTENSION_HEADER_LEN..]);
    let known = match kind {
        0 => Some(Extension::Hostname(text(data).to_vec())),
        1 => Some(Extension::HumanNodename(text(data).to_vec())),
        2 if data.len() == 48 => {
            id_at(data, 0).map(|node| Extension::ForgottenNode { node, ttl_s: u64_at(data, 40) })
        }
        3 if data.len() == 40 => ShardId::parse(data).map(Extension::ShardId),
        4 => Some(Extension::ClientAddress(Family::Ipv4, text(data).to_vec())),
        5 => Some(Extension::ClientAddress(Family::Ipv6, text(data).to_vec())),
        8 => Some(Extension::Zone(text(data).to_vec())),
        _ => None,
    };
    Ok(known.unwrap_or_else(|| Extension::Unknown { kind, data: data.to_vec() }))
}

fn expect_length(frame: &[u8], kind: u16, expected: u64) -> Result<(), DecodeError> {
    if frame.len() as u64 == expected {
        Ok(())
    } else {
        Err(DecodeError::Length { kind, expected, found: frame.len() })
    }
}

/// Returns the bytes before the first NUL.
fn text(field: &[u8]) -> &[u8] {
    field.split(|&byte| byte == 0).next().unwrap_or_default()
}

fn array_at<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    bytes[at..at + N].try_into().expect("a slice of N bytes")
}

fn id_at(bytes: &[u8], at: usize) -> Option<NodeId> {
    NodeId::parse(&bytes[at..at + NodeId::LEN])
}

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_be_bytes(array_at(bytes, at))
}

pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes(array_at(bytes, at))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_be_bytes(array_at(bytes, at))
}
