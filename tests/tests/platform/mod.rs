//! Kernels, containers and service managers.

mod address_space;
mod affinity;
mod container;
mod deploy;
mod io_engine;
mod iowait;
mod large_pages;
mod many_cores;
mod old_kernel;
mod panics;
mod supervised;
