//! What commands have the process do that is no matter of keys.

/// Functions of the shell. Without a shell they do nothing.
#[derive(Clone, Copy, Debug)]
pub struct Shell {
    /// Returns the statistics of the process's allocator, as text.
    pub allocator_statistics: fn() -> String,
    /// Lets another thread give free memory of the allocator back to the system.
    pub give_memory_back: fn(),
    /// Returns how many bytes of memory the process takes.
    pub resident_bytes: fn() -> u64,
    /// Tells whether a block of the allocator lies in a page of which much is free.
    pub is_sparse: datatypes::repack::IsSparse,
    /// Returns random bits that are good for a password, if the system has some.
    pub secret_bits: fn() -> Option<u64>,
    /// Writes a warning to the server's log.
    pub log: fn(&str),
    /// Ends the process at once, as after a bug.
    pub crash: fn(),
}

impl Default for Shell {
    fn default() -> Shell {
        Shell {
            allocator_statistics: String::new,
            give_memory_back: || (),
            resident_bytes: || 0,
            is_sparse: |_| false,
            secret_bits: || None,
            log: |_| (),
            crash: || (),
        }
    }
}
