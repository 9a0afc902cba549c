//! Sketches: Bloom and Cuckoo filters, Count-Min, Top-K and t-digest.
