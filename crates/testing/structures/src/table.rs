//! The tables of a keyspace: many keys with short values, which come, go and expire while scans run and slots are lent.

use crate::draw::Draw;
use crate::keys::{Keys, Names, SEED};
use std::sync::LazyLock;

/// The lengths of names at which their comparison, their length's bytes and their allocator change.
const NAME_THRESHOLDS: [usize; 4] = [4, 16, 127, 500];

/// Names in one slot whose hashes begin with nine equal bits. They crowd the ends of segments, and make nodes below nodes.
static CROWDED: LazyLock<Vec<[u8; 7]>> = LazyLock::new(|| {
    let names = (0..800_000u32).map(u32::to_le_bytes).map(|[a, b, c, d]| [b'{', b't', b'}', a, b, c, d]);
    names.filter(|name| matches!(keyspace::hash(SEED, name) >> 55, 0 | 511)).collect()
});

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let mut keys = Keys::new(draw.pick(&[1, 2, 3]));
    let (values, tails) = (draw.elements(&[20]), draw.elements(&NAME_THRESHOLDS));
    let (shapes, pool) = ([draw.below(6), draw.below(6)], draw.pick(&[10, 300, 3000, 3000, 100_000]));
    let name = |number: usize| match shapes[number % 2] {
        0 => format!("{{t}}{number}").into_bytes(),
        1 => format!("{{{}}}{number}", number % 7).into_bytes(),
        2 => format!("key:{number}").into_bytes(),
        3 => CROWDED[number % CROWDED.len()].to_vec(),
        4 => [b"{t}", &tails.get(number)[..]].concat(),
        _ => tails.get(number),
    };
    while !draw.is_over() {
        match draw.below(26) {
            0..8 => keys.repeat_command(&Names(pool, &name), &values, draw),
            8..11 => keys.scan(draw),
            11..14 => keys.expire(draw),
            14..17 => keys.move_between_cores(draw),
            17 | 23 => keys.remove_at_once(draw),
            18 | 24 => keys.free(draw),
            19 => keys.defragment(draw),
            20 => keys.swap_databases(),
            21 => keys.sample(draw),
            22 if draw.flag() => keys.thin_out(draw),
            22 => keys.pin(draw),
            _ if draw.flag() => keys.check_memory(draw),
            _ => keys.compare(draw),
        }
        keys.check(draw);
    }
    keys.end(draw);
}
