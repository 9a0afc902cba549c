//! What commands answer and do, mostly beside a real server.

mod access_clocks;
mod arrays;
mod cores;
mod differential;
mod events;
mod fields;
mod further_types;
mod keyspace;
pub mod like_valkey;
mod newer_commands;
mod newer_streams;
mod not_built;
mod other_families;
mod parking;
mod payloads;
mod pubsub;
mod pushes;
mod queues;
mod script_writes;
mod scripting;
pub mod search;
mod series_queries;
mod time_series;
mod transactions;
mod vector_sets;
mod watch;
