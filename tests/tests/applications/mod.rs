//! Real client libraries, and programs as users write them.

mod announcing;
mod clients;
mod core_ports;
mod examples;
mod info_fields;
mod manual_lines;
mod messages;
mod names;
mod one_address;
mod programs;
mod promotion;
mod under_load;
