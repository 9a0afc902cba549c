//! What the cores of a node share in memory, beside their rings: the [`order`] of their work, and the words that
//! tell a core whether it may [`sleep`].
//!
//! Both are small, so that a model checker can try every interleaving of them (`make model`).

pub mod order;
pub mod sleep;
