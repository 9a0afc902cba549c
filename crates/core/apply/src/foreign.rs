//! What a replica that runs Redis or Valkey may be sent.
//!
//! Such a replica drops a command that it does not know, with its whole transaction, and acknowledges it all the same. And it deletes
//! its keys before it finds out that it cannot load a snapshot. So its primary stops it, as a Ringslot replica stops by itself:
//!
//! ```text
//!     its client port --> Abilities --.
//!     snapshot, stream ------------> Filter --> the replica
//!                                      '--Lack--> the link ends, Stops --a pause--> a full sync
//! ```
//!
//! 1. The replica has applied every byte that it has got, so its offset is true. WAIT and failovers need no further rule, and nothing
//!    has to be remembered across a restart or a failover: the next link goes through a filter again.
//! 2. The front of a command or of a transaction may pass. The replica runs neither, and counts neither in its offset.
//! 3. A snapshot is refused before its end, up to which the replica keeps its old data.

mod abilities;
mod stops;

pub use abilities::{Abilities, Lack};
pub use stops::{Admission, Stops};

use rdb::Newer;
use resp::{Batch, Limits, MAX_OFFSET, Partial, State};

/// How many commands are parsed at once.
const AT_ONCE: usize = 4096;
/// Bytes that the buffer keeps room for after a long command.
const KEPT: usize = 1 << 20;

/// Checks all that one replica is about to be sent.
#[derive(Debug, Default)]
pub struct Filter {
    /// `None` until the replica has been asked.
    abilities: Option<Abilities>,
    /// What the replica's snapshot has had so far.
    values: Newer,
    has_library_of_valkey: bool,
    /// The front of a command.
    input: Vec<u8>,
    partial: Partial,
    batch: Batch,
}

impl Filter {
    /// Sets what the replica knows. Nothing may be sent before.
    pub fn set_abilities(&mut self, abilities: Abilities) {
        self.abilities = Some(abilities);
    }

    /// Notes the code of a library in the replica's snapshot.
    pub fn note_library(&mut self, code: &[u8]) {
        self.has_library_of_valkey |= script::needs_valkey(code);
    }

    /// Notes values in the replica's snapshot.
    pub fn note_values(&mut self, values: Newer) {
        self.values.add(values);
    }

    /// Fails if the replica cannot load its snapshot.
    pub fn check_snapshot(&self) -> Result<(), Lack> {
        let Some(abilities) = &self.abilities else { return Ok(()) };
        abilities.check_library(self.has_library_of_valkey).and(abilities.check_values(self.values))
    }

    /// Takes the next bytes of the stream. Fails if they complete a command that the replica does not know, and then removes
    /// that command and all later ones from them.
    pub fn check_stream(&mut self, bytes: &mut Vec<u8>) -> Result<(), Lack> {
        self.input.extend_from_slice(bytes);
        let checked = self.check_input();
        if checked.is_err() {
            bytes.truncate(bytes.len().saturating_sub(self.input.len()));
        }
        self.input.shrink_to(KEPT.max(2 * self.input.len()));
        checked
    }

    /// Removes the commands that pass from the front of the input.
    fn check_input(&mut self) -> Result<(), Lack> {
        let Filter { abilities, input, partial, batch, .. } = self;
        let abilities = abilities.as_ref().expect("nothing is sent before the replica is asked");
        let any = MAX_OFFSET;
        let limits = Limits { max_bulk: any, max_query: any, big_threshold: usize::MAX, ..Limits::default() };
        loop {
            let progress =
                resp::parse(input, partial, &limits, AT_ONCE, batch).map_err(|_| Lack::UnknownCommand)?;
            for at in 0..batch.len() {
                if let Err(lack) = abilities.check_command(batch.args(input, at)) {
                    input.drain(..batch.commands()[at].start as usize);
                    return Err(lack);
                }
            }
            input.drain(..progress.consumed);
            if input.is_empty() || !matches!(progress.state, State::Complete) {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rdb::dump::COMMON_VERSION;

    fn filter() -> Filter {
        let mut filter = Filter::default();
        filter.set_abilities(Abilities::assumed(COMMON_VERSION, false));
        filter
    }

    fn stream(commands: &[&str]) -> Vec<u8> {
        let mut bytes = Vec::new();
        commands
            .iter()
            .for_each(|command| resp::write_command(&mut bytes, Vec::from_iter(command.split(' '))));
        bytes
    }

    #[test]
    fn an_unknown_command_is_never_sent_whole_however_the_stream_is_cut() {
        let before = stream(&["ping", "SET a 1", "MULTI", "SET order paid"]);
        let unknown = stream(&["JSON.SET cart $ {}"]);
        let all = [&before[..], &unknown, &stream(&["EXEC", "SET b 1"])].concat();
        for size in 1..=all.len() {
            let (mut filter, mut sent) = (filter(), Vec::new());
            let lack = all.chunks(size).find_map(|piece| {
                let mut piece = piece.to_vec();
                let checked = filter.check_stream(&mut piece);
                sent.append(&mut piece);
                checked.err()
            });
            assert_eq!(lack, Some(Lack::Command("json.set")), "{size}");
            assert!(
                all.starts_with(&sent) && (before.len()..before.len() + unknown.len()).contains(&sent.len())
            );
        }
    }

    #[test]
    fn all_commands_of_a_long_piece_are_checked() {
        let known = stream(&["INCR n"]).repeat(3 * AT_ONCE);
        let mut bytes = [known.clone(), stream(&["NOSUCH key"])].concat();
        assert_eq!(filter().check_stream(&mut bytes), Err(Lack::UnknownCommand));
        assert!(bytes == known);
    }

    #[test]
    fn a_snapshot_is_judged_when_the_replica_has_answered() {
        let mut filter = Filter::default();
        filter.note_library(b"#!lua name=l\nserver.register_function('f', function() end)");
        assert_eq!(filter.check_snapshot(), Ok(()));
        filter.set_abilities(Abilities::assumed(COMMON_VERSION, false));
        assert_eq!(filter.check_snapshot(), Err(Lack::LibraryOfValkey));
    }
}
