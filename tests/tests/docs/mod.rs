//! The documentation, compared with the code and the server.

mod architecture;
mod compatibility;
mod layers;
mod lists;
mod manual;
