//! The check of the fuzzer, on its seeds with pieces of them cut, copied and changed.

#[path = "../../../../tests/fuzz/checks/query.rs"]
mod query;

use crate::support::Random;

#[test]
fn mutated_commands_pass_the_check_of_the_fuzzer() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fuzz/seeds/query");
    let mut seeds: Vec<_> =
        std::fs::read_dir(folder).unwrap().map(|file| std::fs::read(file.unwrap().path()).unwrap()).collect();
    seeds.sort();
    let mut random = Random(1);
    for round in 0..6000 {
        let mut input = seeds[round % seeds.len()].clone();
        for _ in 0..round % 4 {
            let other = &seeds[random.below(seeds.len())];
            let (at, from) = (random.below(input.len()), random.below(other.len()));
            let piece = match random.below(3) {
                0 => vec![random.pick(b"\\'\"()[]{}|@$*%-~=>\t 0\xff\xe4")],
                _ => other[from..other.len().min(from + random.below(12))].to_vec(),
            };
            let end = input.len().min(at + random.below(4));
            input.splice(at..end, piece);
        }
        let result = std::panic::catch_unwind(|| query::check(&input));
        assert!(result.is_ok(), "{}", input.escape_ascii());
    }
}
