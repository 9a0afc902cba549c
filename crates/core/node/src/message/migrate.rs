//! The state that a MIGRATE takes from core to core, and the keys that it gives to the control plane. `large_values/migrate.rs` has
//! its steps and its rules.

use crate::ids::ConnId;
use commands::later::Dumping;
use commands::migrate::{Migration, Parcel};
use engine::Hold;
use keyspace::Pin;
use slot::Slot;
use state::error::CommandError;

/// Keys for the control plane to send to another server.
#[derive(Debug)]
pub struct Shipment {
    /// The core that asks.
    pub core: u8,
    /// The connection that has sent MIGRATE.
    pub conn: ConnId,
    /// The target, and the options of the command.
    pub migration: Migration,
    /// The keys with their payloads.
    pub parcels: Vec<Parcel>,
}

/// The result of a [`Shipment`].
#[derive(Debug)]
pub struct Shipped {
    /// For each parcel, in order, whether the target has confirmed it.
    pub arrived: Vec<bool>,
    /// The error for the client, if not all went well.
    pub error: Option<CommandError>,
}

/// One MIGRATE that is under way. It travels with its batch.
pub struct Moving {
    /// Identifies the command among all of the node.
    pub(crate) name: u64,
    pub(crate) migration: Migration,
    /// The slot of each key and its place among the arguments, in the order of rule 1.
    pub(crate) keys: Vec<(Slot, usize)>,
    /// The keys that have been collected, and are not yet released.
    pub(crate) held: Vec<Held>,
    /// The value of the last held key, while it is dumped in steps.
    pub(crate) reading: Option<(Pin, Dumping)>,
    /// The core on which the command takes room, and how many bytes it takes.
    pub(crate) entered_on: u8,
    pub(crate) bytes: usize,
    pub(crate) stage: Stage,
}

pub(crate) enum Stage {
    Enter,
    Collect,
    Ship,
    /// The keys are released, and the client gets this reply.
    Release(Result<&'static str, CommandError>),
    /// The keys are released unsent, because a key of this slot may not leave (rule 6).
    Retreat(Slot),
}

/// A key that was named. It is held whether it is there or not.
pub(crate) struct Held {
    pub(crate) slot: Slot,
    /// The key's place among the arguments.
    pub(crate) at: usize,
    /// None for a key that was named before.
    pub(crate) hold: Option<Hold>,
    /// The payload, until it is sent.
    pub(crate) parcel: Option<Parcel>,
    pub(crate) was_sent: bool,
    pub(crate) has_arrived: bool,
}
