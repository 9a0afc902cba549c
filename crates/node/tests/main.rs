//! The integration tests of this package. They are one program, so that they are linked once.

mod harness;

mod admission;
mod awake;
mod borrowing;
mod busy_script;
mod bystanders;
mod clients;
mod divide;
mod eviction;
mod field_expiries;
mod held;
mod hold;
mod listeners;
mod loading;
mod moves;
mod open_slots;
mod overrun;
mod parked_scripts;
mod parking;
mod plain;
mod presence;
mod pushes;
mod relocate;
mod reports;
mod script_slots;
mod searches;
mod shares;
mod short_errands;
mod shown;
mod slot_sets;
mod steps;
mod tours;
mod trials;
mod undo;
mod wakes;
