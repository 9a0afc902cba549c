//! What the cores tell each other of their memory, through the shell. `crate::memory` keeps the limit.

use super::Core;
use crate::memory::evict::Elsewhere;

impl Core {
    /// Returns whether `maxmemory` is set, so that the cores have to know of each other.
    pub fn has_memory_limit(&self) -> bool {
        self.engine.settings().maxmemory != 0
    }

    /// Returns how many bytes the core uses, without the buffers of requests.
    pub fn used_memory(&self) -> i64 {
        self.memory.used(&self.engine)
    }

    /// Returns this core's part in the node's sum of [`Core::used_memory`]. Keys that move between cores do not change the parts.
    pub fn counted_memory(&self) -> i64 {
        self.memory.counted(&self.engine)
    }

    /// Returns the merit of this core's next victims, unless it has no key that can be evicted. Higher is better.
    pub fn merit_of_victims(&self) -> Option<u64> {
        self.memory.eviction.merit().filter(|_| !self.is_parked())
    }

    /// Sets what the other cores use.
    pub fn set_elsewhere(&mut self, elsewhere: Elsewhere) {
        self.memory.eviction.handle_elsewhere(elsewhere, self.is_changing_cores());
    }

    /// Returns the cores that have to be woken, so that they evict keys or clients of theirs, one bit each.
    #[inline]
    pub fn take_need_of_others(&mut self) -> u64 {
        let for_keys = if self.memory.eviction.poll_need_of_others() { self.homes.holders() } else { 0 };
        let for_clients = if self.client_limit.poll_need_of_others() { self.homes.all_cores() } else { 0 };
        (for_keys | for_clients | std::mem::take(&mut self.flow.cores_with_victims)) & !(1 << self.id)
    }

    /// Evicts keys if the node is above `maxmemory`.
    pub(crate) fn look_at_memory(&mut self) {
        self.memory.make_room(&mut self.engine, &self.locks, &self.homes, &mut self.pushes);
    }

    /// Brings up to date which keys this core would evict next.
    pub(crate) fn review_eviction(&mut self) {
        self.memory.review_eviction(&mut self.engine, &self.locks, &self.homes);
    }
}
