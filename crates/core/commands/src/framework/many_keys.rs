//! The keys of commands such as MGET. They are hashed once and prefetched together, so that their misses of the cache overlap.
//!
//! The handler does this, so it also helps in transactions, in scripts and on replicas. To prefetch all keys of a whole pipeline
//! at once is no faster for commands of ten keys.

use crate::framework::Exec;
use keyspace::{Key, Place};
use resp::Args;

/// How many keys are prefetched together.
const TOGETHER: usize = 32;
/// So few keys gain nothing: the first one was prefetched with its pipeline, and the other one has no miss to overlap with.
const FEW: usize = 2;

impl Exec<'_> {
    /// Calls `each` with every key of a command and the key's index. The keys are the arguments from the second on, with
    /// `step` from one to the next.
    #[inline]
    pub fn for_each_key<'k>(
        &mut self,
        args: Args<'k>,
        step: usize,
        mut each: impl FnMut(&mut Self, usize, Key<'k>),
    ) {
        if args.len() <= 1 + FEW * step {
            for at in (1..args.len()).step_by(step) {
                each(self, at, self.key(args, at));
            }
            return;
        }
        let mut places = [self.key(args, 1).place; TOGETHER];
        for first in (1..args.len()).step_by(TOGETHER * step) {
            let places = &mut places[..(args.len() - first).div_ceil(step).min(TOGETHER)];
            self.prefetch_keys(args, first, step, places);
            for (i, &place) in places.iter().enumerate() {
                let at = first + i * step;
                each(self, at, Key { bytes: args.get(at), place });
            }
        }
    }

    /// Fills `places` with those of the keys from the index `first` on, and prefetches these keys stage by stage.
    fn prefetch_keys(&mut self, args: Args<'_>, first: usize, step: usize, places: &mut [Place]) {
        let db = self.keys.db();
        for (i, place) in places.iter_mut().enumerate() {
            *place = self.key(args, first + i * step).place;
            self.keys.keyspace().prefetch_root(db, *place);
        }
        let keyspace = self.keys.keyspace();
        places.iter().for_each(|&place| keyspace.prefetch_entry(db, place));
        places.iter().for_each(|&place| keyspace.prefetch_record(db, place));
    }
}
