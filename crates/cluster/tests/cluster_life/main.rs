//! Whole clusters in memory: many machines, a network of queues and one virtual clock. A seed repeats a run exactly.

mod chaos;
mod core_ports;
mod disk;
mod elections;
mod failures;
mod forming;
mod interrupted_moves;
mod joining;
mod late_failovers;
mod manual_failovers;
mod messages;
mod network;
mod ownership;
mod puppet;
mod referee;
mod replaced_targets;
mod replicas;
mod resharding;
mod shell;
mod succession;
mod sync_commit;
mod sync_shell;
mod views;
mod voting;
mod without_data;
mod world;
