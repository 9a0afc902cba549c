//! The commands on keys and their values: a file for each type of data, and for each group of commands on keys of any type.

pub(crate) mod array;
pub(crate) mod bitmap;
pub(crate) mod dump;
pub(crate) mod expire;
mod extension;
pub(crate) mod geo;
pub(crate) mod hash;
pub(crate) mod hyperloglog;
pub(crate) mod json;
pub(crate) mod keys;
pub(crate) mod list;
pub mod migrate;
pub(crate) mod put_back;
pub(crate) mod scan;
pub(crate) mod search;
pub(crate) mod set;
pub(crate) mod sketch;
pub(crate) mod sort;
pub(crate) mod sorted_set;
pub(crate) mod stream;
pub(crate) mod string;
pub(crate) mod time_series;
pub(crate) mod vector_set;
