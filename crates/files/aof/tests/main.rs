//! The integration tests of this package. They are one program, so that they are linked once.

mod support;

mod crash;
mod redis;
