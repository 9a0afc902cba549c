//! JSON documents and the paths into them.
