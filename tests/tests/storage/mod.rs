//! Snapshots, the AOF and backups.

mod background;
mod backup;
mod beside_scripts;
mod check;
mod cli_backups;
mod disks;
mod disordered_set;
mod earlier;
mod expiring_sources;
mod full_voters;
mod moments;
mod persistence;
mod restore;
mod restore_filters;
mod sick_disk;
mod slow_receivers;
mod stalled_disk;
mod tool_losses;
mod tool_output;
