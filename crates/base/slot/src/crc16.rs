//! CRC16/XMODEM, sixteen bytes at a time.
//!
//! The usual loop over a table needs the result of one step for the next look-up. That takes some 22 ns for a 16-byte
//! key, as much as a batched look-up in the keyspace. But a CRC is linear: each byte can be looked up by itself, in a
//! table for its distance from the end, and the results are combined by XOR:
//!
//! ```text
//!     crc(b0 b1 .. bn) = DISTANCE[n][b0] ^ DISTANCE[n - 1][b1] ^ .. ^ DISTANCE[0][bn]
//! ```
//!
//! If the length is no multiple of sixteen, the odd bytes come first. Then follow blocks of sixteen, with the CRC so
//! far combined into the first two bytes of each block. The tables take 8 KiB and are computed at compile time. A key
//! of up to n bytes uses only the first n of them.

const BLOCK: usize = 16;

/// `DISTANCE[n][b]`: the CRC of byte `b` followed by `n` zero bytes.
static DISTANCE: [[u16; 256]; BLOCK] = distance_tables();

const fn distance_tables() -> [[u16; 256]; BLOCK] {
    let mut tables = [[0; 256]; BLOCK];
    let mut byte = 0;
    while byte < 256 {
        let mut crc = (byte as u16) << 8;
        let mut distance = 0;
        while distance < BLOCK {
            let mut bit = 0;
            while bit < 8 {
                crc = if crc & 0x8000 != 0 { crc << 1 ^ 0x1021 } else { crc << 1 };
                bit += 1;
            }
            tables[distance][byte] = crc;
            distance += 1;
        }
        byte += 1;
    }
    tables
}

/// Returns the CRC16/XMODEM of the bytes.
#[inline]
pub fn crc16(bytes: &[u8]) -> u16 {
    let (head, blocks) = bytes.split_at(bytes.len() % BLOCK);
    let mut crc = 0;
    for (table, &byte) in DISTANCE.iter().zip(head.iter().rev()) {
        crc ^= table[byte as usize];
    }
    for block in blocks.as_chunks::<BLOCK>().0 {
        let [high, low] = crc.to_be_bytes();
        crc = DISTANCE[15][(block[0] ^ high) as usize] ^ DISTANCE[14][(block[1] ^ low) as usize];
        for distance in 0..BLOCK - 2 {
            crc ^= DISTANCE[distance][block[BLOCK - 1 - distance] as usize];
        }
    }
    crc
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_check_value_of_the_algorithm_holds() {
        assert_eq!(crc16(b"123456789"), 0x31C3);
        assert_eq!(crc16(b""), 0);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4096))]
        #[test]
        fn it_agrees_with_the_reference_crate(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            prop_assert_eq!(crc16(&bytes), ::crc16::State::<::crc16::XMODEM>::calculate(&bytes));
        }
    }
}
