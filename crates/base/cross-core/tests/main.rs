//! The checks with a model checker. `make model` runs them; without `--cfg loom` this program is empty.

#![cfg(loom)]

mod order;
mod sleep;
