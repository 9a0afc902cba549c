//! Keeps failures that strangers can cause from filling the log. Each text is logged once and then only counted for a while,
//! so a flood of one failure does not hide another.

/// How long a text is only counted after it was logged.
pub const QUIET_US: u64 = 10_000_000;
/// The texts that are counted apart. Peers can choose parts of a text, so their number needs a bound.
const MOST_TEXTS: usize = 32;
/// Stands for all further texts.
const OTHERS: &str = "Handshakes failed for other reasons";

/// The texts that were logged lately.
#[derive(Default)]
pub struct Throttle(Vec<Quiet>);

struct Quiet {
    text: String,
    since_us: u64,
    counted: u64,
}

impl Throttle {
    /// Returns whether a text is to be logged. Otherwise it is counted.
    pub fn admit(&mut self, mut text: String, now_us: u64) -> bool {
        if self.0.len() >= MOST_TEXTS && self.0.iter().all(|quiet| quiet.text != text) {
            text = OTHERS.into();
        }
        if let Some(quiet) = self.0.iter_mut().find(|quiet| quiet.text == text) {
            quiet.counted += 1;
            return false;
        }
        self.0.push(Quiet { text, since_us: now_us, counted: 0 });
        true
    }

    /// Forgets the texts whose time is over, and returns those that were counted, with their counts.
    pub fn take_ended(&mut self, now_us: u64) -> Vec<(String, u64)> {
        let ended = self.0.extract_if(.., |quiet| now_us >= quiet.since_us + QUIET_US);
        ended.filter(|quiet| quiet.counted > 0).map(|quiet| (quiet.text, quiet.counted)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_and_hides_no_other_text() {
        let mut throttle = Throttle::default();
        assert_eq!((0..100).filter(|&at| throttle.admit("flood".into(), at)).count(), 1);
        assert!(throttle.admit("other".into(), 100));
        assert_eq!(throttle.take_ended(QUIET_US - 1), []);
        assert_eq!(throttle.take_ended(QUIET_US + 100), [("flood".to_owned(), 99)]);
        assert!(throttle.admit("flood".into(), QUIET_US + 101));
    }

    #[test]
    fn ever_new_texts_are_counted_together() {
        let mut throttle = Throttle::default();
        assert_eq!((0..1000).filter(|number| throttle.admit(number.to_string(), 0)).count(), MOST_TEXTS + 1);
        assert_eq!(throttle.take_ended(QUIET_US), [(OTHERS.to_owned(), 999 - MOST_TEXTS as u64)]);
    }
}
