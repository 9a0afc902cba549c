//! The events of sketches.
