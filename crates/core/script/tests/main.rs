//! The integration tests of this package. They are one program, so that they are linked once.

mod generator;
mod support;

mod against_redis;
mod running;
mod sandbox;
mod state;
