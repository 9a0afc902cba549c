//! The random parts of the data: numbers, tokens, times and addresses. `words.rs` adds text.

/// The seconds of a day.
pub const DAY_S: u64 = 86_400;
/// The present of the data, in Unix time: the first second of October 2026.
pub const NOW_S: u64 = 1_790_812_800;

const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// Random values that depend only on a seed (wyrand).
pub struct Source(u64);

impl Source {
    pub fn new(seed: u64) -> Source {
        Source(seed)
    }

    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0xa076_1d64_78bd_642f);
        let product = u128::from(self.0) * u128::from(self.0 ^ 0xe703_7ed1_a0b4_28db);
        (product >> 64) as u64 ^ product as u64
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        self.bits() % bound
    }

    /// Returns true in so many of a hundred calls.
    pub fn percent(&mut self, share: u64) -> bool {
        self.below(100) < share
    }

    /// Returns one of some choices that have blanks between them.
    pub fn one_of(&mut self, choices: &'static str) -> &'static str {
        let at = self.below(choices.split(' ').count() as u64);
        choices.split(' ').nth(at as usize).expect("they were counted")
    }

    /// Returns a size from 1 to `most`. Its mean is about one and a half times the median.
    pub fn log_normal(&mut self, median: u64, most: u64) -> u64 {
        // The sum of twelve uniform numbers is nearly normal, and has a standard deviation of 1.
        let normal = (0..12).map(|_| self.bits() as f64 / u64::MAX as f64).sum::<f64>() - 6.0;
        ((median as f64 * (0.9 * normal).exp()).round() as u64).clamp(1, most)
    }

    /// Returns the number of a row in a large table.
    pub fn id(&mut self) -> u64 {
        1 + self.below(30_000_000)
    }

    pub fn bytes(&mut self, length: u64) -> Vec<u8> {
        (0..length.div_ceil(8)).flat_map(|_| self.bits().to_le_bytes()).take(length as usize).collect()
    }

    pub fn hex(&mut self, length: u64) -> String {
        self.characters(b"0123456789abcdef", length)
    }

    /// Returns letters and digits.
    pub fn token(&mut self, length: u64) -> String {
        self.characters(&BASE64[..62], length)
    }

    fn characters(&mut self, alphabet: &[u8], length: u64) -> String {
        (0..length).map(|_| char::from(alphabet[self.below(alphabet.len() as u64) as usize])).collect()
    }

    /// Returns a UUID of version 4.
    pub fn uuid(&mut self) -> String {
        let [a, b, c, d, e] = [8, 4, 3, 3, 12].map(|length| self.hex(length));
        format!("{a}-{b}-4{c}-{}{d}-{e}", self.one_of("8 9 a b"))
    }

    /// Returns the Unix time of a second in the last month.
    pub fn recent_s(&mut self) -> u64 {
        NOW_S - self.below(30 * DAY_S)
    }

    /// Returns a time of the present year, as JavaScript writes it.
    pub fn date(&mut self) -> String {
        let [month, day, hour, minute, second, ms] = [9, 28, 24, 60, 60, 1000].map(|bound| self.below(bound));
        format!("2026-{:02}-{:02}T{hour:02}:{minute:02}:{second:02}.{ms:03}Z", month + 1, day + 1)
    }

    pub fn ip(&mut self) -> String {
        std::net::Ipv4Addr::from(self.bits() as u32).to_string()
    }

    pub fn url(&mut self) -> String {
        format!("https://{}.example/{}/{}", self.name().to_lowercase(), self.term(), self.slug())
    }

    /// Returns a mail address for a name. Half of them are with large providers.
    pub fn mail(&mut self, name: &str) -> String {
        let domain = match self.percent(50) {
            true => self.one_of("example.com example.com example.net example.org").into(),
            false => self.name() + ".example",
        };
        format!("{}{}@{domain}", name.replace(' ', self.one_of(". . _ ")), self.below(100)).to_lowercase()
    }
}

/// Returns bytes in Base64, with padding.
pub fn base64(bytes: &[u8]) -> String {
    let encode = |group: &[u8]| {
        let bits = (0..3).fold(0, |bits, at| bits << 8 | usize::from(*group.get(at).unwrap_or(&0)));
        [0, 1, 2, 3]
            .map(|at| if at > group.len() { '=' } else { char::from(BASE64[bits >> (18 - 6 * at) & 63]) })
    };
    bytes.chunks(3).flat_map(encode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_is_padded() {
        assert_eq!(["f", "fo", "foobar"].map(|text| base64(text.as_bytes())), ["Zg==", "Zm8=", "Zm9vYmFy"]);
    }

    #[test]
    fn sizes_have_their_median_and_a_long_tail() {
        let mut source = Source::new(1);
        let mut sizes: Vec<u64> = (0..10_000).map(|_| source.log_normal(1000, 20_000)).collect();
        sizes.sort_unstable();
        assert!((950..1050).contains(&sizes[5000]) && (7000..9000).contains(&sizes[9900]));
    }
}
