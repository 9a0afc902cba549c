//! Connections, and the limits of clients and of memory.

mod client_filters;
mod client_reports;
mod compression;
mod counts;
mod every_command;
mod eviction;
mod fairness;
mod fragmentation;
mod half_closed;
mod listening;
mod no_memory;
mod relocation;
mod resources;
mod write_first;
