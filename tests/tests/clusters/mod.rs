//! Clusters: how they form, route, fail over and stop.

mod bus_links;
mod cluster;
mod cluster_commands;
mod cluster_databases;
mod cluster_scan;
mod failover;
mod forming;
mod kit;
mod local_cluster;
mod mixed_failovers;
mod one_address;
mod pods;
mod reports;
mod restart;
mod rolling_upgrade;
mod safe_shutdown;
mod search;
mod small;
mod stopping;
mod whole_stops;
mod zones;
