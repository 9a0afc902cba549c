//! What the bus carries for clients: addresses and ports, publications and users.

pub mod client_address;
pub mod core_ports;
pub mod ledgers;
pub mod plain;
pub mod ports;
pub mod publish;
