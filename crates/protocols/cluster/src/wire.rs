//! The bytes on the bus: messages, their frames and flags, and the protocols between Ringslot nodes.

pub mod codec;
pub mod flags;
pub mod packet_reader;
pub mod protocols;
pub mod text;
