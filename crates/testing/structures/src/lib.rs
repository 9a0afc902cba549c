//! Long lives of the structures that hold users' data, each beside a naive model.
//!
//! ```text
//!     bytes of a fuzzer or a seed --> Draw --> operations --> the structure: all invariants hold
//!                                                        '--> the model: the results are equal
//! ```
//!
//! Each structure has a module whose `check` plays one input, and panics at a fault. An input chooses distributions and numbers of
//! repeats, so a few bytes reach thousands of elements. `make test` plays inputs from fixed seeds, and `make fuzz-structures` lets
//! libFuzzer choose them.
//!
//! Not here: the invariants, which each structure checks by its own `check_invariants`.

mod copies;
mod draw;
mod keys;
mod scan;
mod upkeep;

/// Plays one input, and panics at a fault.
pub type Check = fn(&[u8]);

/// Lists the structures, each with the number of its seeded inputs in `make test`. The Makefile reads this list.
macro_rules! structures {
    ($($name:ident: $inputs:literal,)*) => {
        /// The name of each structure, and the function that plays an input.
        pub const STRUCTURES: &[(&str, Check)] = &[$((stringify!($name), $name::check)),*];

        #[cfg(test)]
        mod seeded {
            $(
                #[test]
                fn $name() {
                    crate::draw::play_seeded($inputs, crate::$name::check);
                }
            )*
        }
    };
}

mod allocator;
mod array;
mod compact;
mod dict;
mod hash;
mod json;
mod list;
mod listpack;
mod series;
mod set;
mod sorted_set;
mod stream;
mod table;

structures! {
    allocator: 20,
    array: 120,
    compact: 120,
    dict: 100,
    hash: 100,
    json: 30,
    list: 200,
    listpack: 50,
    series: 100,
    set: 200,
    sorted_set: 200,
    stream: 300,
    table: 50,
}
