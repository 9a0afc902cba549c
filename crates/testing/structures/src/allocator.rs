//! The slab and the heaps: records of all sizes fill megabytes, are thinned out, and are moved together, also by other cores.

use crate::draw::Draw;
use crate::keys::{Keys, Names};

/// About the longest values of the slab, of a record, of the heap, and of a buffer that is freed at once.
const THRESHOLDS: [&[usize]; 5] =
    [&[400, 490], &[20, 490, 3000], &[490, 16_384], &[16_384, 70_000], &[490, 1 << 20]];

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    // With many slices, a round of defragmentation begins for fewer bytes.
    let mut keys = Keys::new(draw.pick(&[1, 2, 4, 16]));
    let (slots, pool) = (draw.pick(&[1, 1, 3, 500]), draw.pick(&[300, 5000, 100_000, 100_000]));
    // A long name takes a record with a long value out of the heap.
    let padding = draw.pick(&[0, 0, 0, 400, 1010, 3000]);
    let name = |number: usize| format!("{{{}}}{number:0padding$}", number % slots).into_bytes();
    let sizes = |draw: &mut Draw| {
        let thresholds = draw.pick(&THRESHOLDS);
        draw.elements(thresholds)
    };
    let mut values = sizes(draw);
    while !draw.is_over() {
        match draw.below(20) {
            0..6 => keys.repeat_command(&Names(pool, &name), &values, draw),
            6 => values = sizes(draw),
            7 | 8 => keys.thin_out(draw),
            9..13 => keys.defragment(draw),
            13..15 => keys.move_between_cores(draw),
            15..17 => keys.free(draw),
            17 if draw.flag() => keys.remove_at_once(draw),
            17 => keys.pin(draw),
            18 => keys.check_memory(draw),
            _ => keys.compare(draw),
        }
        keys.check(draw);
    }
    keys.end(draw);
}
