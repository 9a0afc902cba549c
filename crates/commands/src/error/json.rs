//! The errors of the commands on JSON documents.
