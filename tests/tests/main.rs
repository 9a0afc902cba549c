//! The black-box suites. They are one program, so that they are linked once.

mod access;
mod applications;
mod clusters;
mod commands;
mod connections;
mod docs;
mod migration;
mod operations;
mod platform;
mod replicating;
mod storage;
