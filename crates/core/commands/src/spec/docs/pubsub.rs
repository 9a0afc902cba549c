//! Descriptions of the publish and subscribe commands. See `docs.rs`.

use super::*;

pub(super) const DOCS: &[Doc] = &[
    doc("psubscribe", "2.0.0", "O(N), N: the patterns", "Subscribes to all channels that match a pattern.")
        .args(&[pattern("pattern").multiple()]),
    doc(
        "publish",
        "2.0.0",
        "O(N+M), N: subscribers of the channel, M: patterns with subscribers",
        "Sends a message to the subscribers of a channel.",
    )
    .args(&[string("channel"), string("message")]),
    doc("pubsub", "2.8.0", "By subcommand.", "Groups the commands that look at subscriptions."),
    doc(
        "pubsub|channels",
        "2.8.0",
        "O(N), N: channels with subscribers",
        "Lists channels that have subscribers.",
    )
    .args(&[pattern("pattern").optional()]),
    doc("pubsub|help", "6.2.0", "O(1)", "Lists the subcommands."),
    doc("pubsub|numpat", "2.8.0", "O(1)", "Counts the patterns that have subscribers."),
    doc("pubsub|numsub", "2.8.0", "O(N), N: the channels", "Counts the subscribers of channels.")
        .args(&[string("channel").optional().multiple()]),
    doc(
        "pubsub|shardchannels",
        "7.0.0",
        "O(N), N: shard channels with subscribers",
        "Lists shard channels that have subscribers.",
    )
    .args(&[pattern("pattern").optional()]),
    doc(
        "pubsub|shardnumsub",
        "7.0.0",
        "O(N), N: the shard channels",
        "Counts the subscribers of shard channels.",
    )
    .args(&[string("shardchannel").optional().multiple()]),
    doc("punsubscribe", "2.0.0", "O(N), N: the patterns", "Ends subscriptions to patterns.")
        .args(&[pattern("pattern").optional().multiple()]),
    doc(
        "spublish",
        "7.0.0",
        "O(N), N: subscribers of the shard channel",
        "Sends a message to the subscribers of a shard channel.",
    )
    .args(&[string("shardchannel"), string("message")]),
    doc("ssubscribe", "7.0.0", "O(N), N: the shard channels", "Subscribes to shard channels.")
        .args(&[string("shardchannel").multiple()]),
    doc("subscribe", "2.0.0", "O(N), N: the channels", "Subscribes to channels.")
        .args(&[string("channel").multiple()]),
    doc("sunsubscribe", "7.0.0", "O(N), N: the shard channels", "Ends subscriptions to shard channels.")
        .args(&[string("shardchannel").optional().multiple()]),
    doc("unsubscribe", "2.0.0", "O(N), N: the channels", "Ends subscriptions to channels.").args(&[string(
        "channel",
    )
    .optional()
    .multiple()]),
];
