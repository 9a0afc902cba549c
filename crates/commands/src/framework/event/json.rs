//! The events of JSON documents.
