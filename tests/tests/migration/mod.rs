//! Slots that move between nodes.

mod atomic_moves;
mod balance;
mod beside_moves;
mod import_mode;
mod redirects;
mod reshard;
mod slot_export;
mod slot_import;
mod slot_keys;
