//! What the cores of a node share in memory, beside their rings: the [`order`] of their work, and the flags and the
//! [`baton`] of a core that sleeps.
//!
//! Both are small, so that a model checker can try every interleaving of them (`make model`).

pub mod baton;
pub mod order;
