//! What the threads of a node share about the clients of its plain port.

pub mod hand_over;
