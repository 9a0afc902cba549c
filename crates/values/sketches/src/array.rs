//! The arrays of sketches: raw bytes in the layout of RDB, so that storing a sketch copies nothing.

use crate::{Refused, Room};

/// The most bytes of an array that is made here.
pub const MAX_ARRAY: usize = 512 << 20;

/// Larger arrays have their pages to themselves.
const MOST_SHARING: usize = 512 << 10;

/// An array of this size is freed at once. To shrink it further, the allocator might copy it.
const FREED_WHOLE: usize = 8 << 20;

/// The bytes that one step of [`dismantle`] frees.
const STEP: usize = 4 << 10;

/// Returns the product of the factors as the length of an array.
pub(crate) fn length(factors: &[u64]) -> Result<usize, Refused> {
    let bytes = factors.iter().fold(1u64, |product, &factor| product.saturating_mul(factor));
    (bytes <= MAX_ARRAY as u64).then_some(bytes as usize).ok_or(Refused::TooLarge)
}

/// Returns an array of zeros. The pages of a large one are not touched.
pub(crate) fn zeroed(len: usize, room: Room<'_>) -> Result<Vec<u8>, Refused> {
    if !room(len) {
        return Err(Refused::NoMemory);
    }
    // Safe Rust has no way to ask for zeroed memory that can fail. So a trial shows first that the system has the memory.
    let mut trial = Vec::<u8>::new();
    trial.try_reserve_exact(len).map_err(|_| Refused::NoMemory)?;
    let mut trial = std::hint::black_box(trial);
    if len <= MOST_SHARING {
        // The allocator would clear all of a block of the next size, and so touch pages that nobody counts.
        trial.resize(len, 0);
        return Ok(trial);
    }
    drop(trial);
    Ok(vec![0; len])
}

/// Returns an array that was loaded, without spare capacity.
pub(crate) fn loaded(mut array: Vec<u8>) -> Vec<u8> {
    array.shrink_to_fit();
    array
}

/// Frees about `steps` pieces of the arrays. Returns whether all of them are empty.
pub(crate) fn dismantle<'a>(arrays: impl IntoIterator<Item = &'a mut Vec<u8>>, steps: usize) -> bool {
    let mut budget = steps.max(1).saturating_mul(STEP);
    for array in arrays {
        let left = array.len().saturating_sub(budget);
        if budget == 0 || left >= FREED_WHOLE {
            array.truncate(left);
            array.shrink_to_fit();
            return false;
        }
        budget = budget.saturating_sub(std::mem::take(array).len());
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_array_that_nobody_has_room_for_is_refused() {
        assert_eq!(zeroed(8, &mut |_| false), Err(Refused::NoMemory));
        assert_eq!(zeroed(1 << 60, &mut |_| true), Err(Refused::NoMemory));
        assert_eq!(length(&[1 << 40, 1 << 40]), Err(Refused::TooLarge));
        assert_eq!(length(&[1 << 27, 4]), Ok(MAX_ARRAY));
    }

    #[test]
    fn large_arrays_are_freed_in_steps() {
        let mut arrays = [vec![0; 64 << 20], vec![0; 100], vec![0; 16 << 20]];
        let calls = (1..).find(|_| dismantle(&mut arrays, 256));
        assert_eq!(calls, Some(66));
        assert!(arrays.iter().all(|array| array.capacity() == 0));
    }
}
