//! Real client libraries, and programs as users write them.

mod announcing;
mod clients;
mod core_ports;
mod examples;
mod info_fields;
mod messages;
mod one_address;
mod programs;
mod promotion;
mod under_load;
