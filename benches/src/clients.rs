//! The clients that put load on a server, or measure how long it takes to answer.

pub mod cache;
pub mod huge;
pub mod loads;
pub mod mixed;
pub mod open_loop;
pub mod prober;
pub mod python;
pub mod redis_benchmark;
pub mod shapes;
