//! Measurements: what Ringslot costs, beside what Redis costs.
//!
//! `benches/run` is the entry: it measures processor time per operation and resident bytes per key, of both servers in
//! the same run, and starts the programs in `src/bin`. Its rules stand at its top. `docs/performance.md` holds the
//! current figures. Micro benches of a crate's inner loops live beside the crate that they measure.
//!
//! Two programs ask whether one client waits while another builds and deletes huge values: `turns` measures a core
//! alone in processor time, `stalls` a server from outside.

pub mod alone;
pub mod huge;
pub mod memory;
pub mod numbers;
pub mod open_loop;
pub mod prober;
