//! What a core sends to the receiver of a snapshot.
//!
//! A core sends parts while it has slices that are not written, and ends them with a [`SnapshotState::Complete`] one. If it gets another
//! such slice later, it begins again. Parts of different cores may overtake each other, so the part that finishes a slice may come before
//! those of a core that held the slice earlier. [`SnapshotTally`] tells the receiver when nothing is missing.

/// A piece of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotPart {
    /// The cut's name.
    pub id: u64,
    /// The core that wrote it, and that waits for its acknowledgement.
    pub core: u8,
    /// Entries in the format of the snapshot, with their databases.
    pub bytes: Vec<u8>,
    /// How many entries were begun since the last part.
    pub keys: u64,
    /// How many of them need a newer format, whether the snapshot has it or not.
    pub newer: rdb::Newer,
    /// Whether some expiry times of fields are neither in the snapshot nor in the stream.
    pub lacks_field_expiry: bool,
    /// Whether this core will send more.
    pub state: SnapshotState,
    /// What has become of the core's slices. Only a part that is [`SnapshotState::Complete`] counts any.
    pub tally: SnapshotTally,
}

/// How far a core is with a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SnapshotState {
    /// More will follow.
    #[default]
    More,
    /// More will follow, and it goes on in the middle of an entry: nothing may come between.
    Within,
    /// This part is the last, unless the core gets another slice.
    Complete,
    /// The snapshot cannot be finished, because other data is loaded, or a huge value has got away. Another cut is needed.
    Broken,
}

/// Counts the slices that cores have finished, or have given away unfinished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotTally {
    /// How many slices were written to their end.
    pub finished: u8,
    /// How often these slices had moved since the cut.
    pub moves: u64,
    /// How often an unfinished slice was given to another core.
    pub given: u64,
}

impl SnapshotTally {
    /// Adds the tally of a part.
    pub fn add(&mut self, other: SnapshotTally) {
        self.finished += other.finished;
        self.moves += other.moves;
        self.given += other.given;
    }

    /// Returns whether so many slices are finished, and every core that has held one of them has sent its last part.
    pub fn is_complete(&self, slices: u8) -> bool {
        self.finished == slices && self.given == self.moves
    }
}
