//! The integration tests of this package. They are one program, so that they are linked once.

mod against_redis;
mod obeyed;
