//! The sketches against simple models, against what Redis has stored, and with fields that no server writes.

mod counts;
mod digests;
mod filters;
mod formats;
mod hostile;
mod support;
