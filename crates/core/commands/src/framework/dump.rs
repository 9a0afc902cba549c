//! Values in the format of DUMP, as RESTORE, MIGRATE, snapshots and loads all need them.

pub mod crossing;
pub mod pieces;
pub mod portable;
pub mod replay;
pub mod value;
