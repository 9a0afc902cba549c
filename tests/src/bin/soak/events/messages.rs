//! A burst of messages on one node, which has to reach a subscriber of any other one whole.

use ringslot_tests::random::Random;

use super::any_shard;
use crate::soak::{Outcome, Soak};

const MESSAGES: usize = 20_000;

pub fn burst(soak: &Soak, random: &mut Random) -> Outcome {
    let primary = any_shard(soak, random)?.primary;
    let others: Vec<_> = soak.fleet.nodes.iter().filter(|node| node.pid() != primary.pid()).collect();
    let listener = random.pick(&others);
    let (mut publisher, mut subscriber) = (primary.operator()?, listener.operator()?);
    listener.ask(&mut subscriber, &["SUBSCRIBE", "burst"])?;
    for number in 0..MESSAGES {
        publisher
            .send(&["PUBLISH", "burst", &number.to_string()])
            .map_err(|error| format!("{primary}: {error}"))?;
    }
    (0..MESSAGES).try_for_each(|number| match subscriber.try_read() {
        Ok(message) if message.items().last().is_some_and(|text| text.text() == number.to_string()) => Ok(()),
        other => Err(format!("{listener} has {other:?} in place of message {number} of {primary}")),
    })
}
