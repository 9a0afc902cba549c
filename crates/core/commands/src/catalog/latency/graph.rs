//! LATENCY GRAPH: the samples of an event as a picture of characters.
//!
//! ```text
//!     command - high 500 ms, low 300 ms (all time high 500 ms)
//!     --------------------------------------------------------------------------------
//!       #            one column a sample, the oldest first
//!      _|            each of the four lines has three heights: _ o #
//!      ||
//!     _||
//!
//!     321            how long ago the sample was taken, from top to bottom: 3m, 2m, 1m
//!     mmm
//! ```

use state::statistics::{LatencyEvent, Series};

/// Samples that stand side by side.
const COLUMNS: usize = 80;
/// Lines of the picture.
const LINES: u64 = 4;
/// The characters for the heights within one line, the lowest first.
const HEIGHTS: [char; 3] = ['_', 'o', '#'];

/// Draws the samples of an event. `now_s` is the time in unix seconds.
pub fn draw(event: LatencyEvent, series: &Series, now_s: u64) -> String {
    let times = || series.samples.iter().map(|sample| sample.ms);
    let (low, high) = (times().min().unwrap_or(0), times().max().unwrap_or(0));
    let mut text = format!(
        "{} - high {high} ms, low {low} ms (all time high {} ms)\n{}\n",
        event.name(),
        series.longest_ms,
        "-".repeat(COLUMNS)
    );
    let steps = LINES * HEIGHTS.len() as u64;
    let columns: Vec<(u64, String)> = series
        .samples
        .iter()
        .map(|sample| {
            let height = (sample.ms - low) as u128 * u128::from(steps) / u128::from((high - low).max(1));
            (height.min(u128::from(steps - 1)) as u64, age(now_s.saturating_sub(sample.at_s)))
        })
        .collect();
    for (number, part) in columns.chunks(COLUMNS).enumerate() {
        if number > 0 {
            text.push('\n');
        }
        draw_part(part, &mut text);
    }
    text
}

/// Draws samples that stand side by side, each given by its height and its age.
fn draw_part(columns: &[(u64, String)], text: &mut String) {
    for line in (0..LINES).rev() {
        let floor = line * HEIGHTS.len() as u64;
        text.extend(columns.iter().map(|(height, _)| match height.checked_sub(floor) {
            None => ' ',
            Some(above) => *HEIGHTS.get(above as usize).unwrap_or(&'|'),
        }));
        text.push('\n');
    }
    text.extend(std::iter::repeat_n(' ', columns.len()));
    text.push('\n');
    let longest = columns.iter().map(|(_, age)| age.len()).max().unwrap_or(0);
    for at in 0..longest {
        text.extend(columns.iter().map(|(_, age)| age.as_bytes().get(at).map_or(' ', |&byte| byte.into())));
        text.push('\n');
    }
}

/// Writes seconds in the largest unit that fits.
fn age(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3600 => format!("{}m", seconds / 60),
        3600..86400 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::statistics::LatencyEvents;

    #[test]
    fn columns_are_as_high_as_their_samples() {
        let events = LatencyEvents::default();
        for (at_s, ms) in [(1_000, 100), (96_400, 200), (99_940, 160), (99_990, 110)] {
            events.note(LatencyEvent::Command, at_s, ms * 1000, 1);
        }
        let series = events.of(LatencyEvent::Command).expect("just noted");
        let text = draw(LatencyEvent::Command, &series, 100_000);
        let lines: Vec<&str> = text.split_terminator('\n').collect();
        assert_eq!(lines[0], "command - high 200 ms, low 100 ms (all time high 200 ms)");
        assert_eq!(lines[1], "-".repeat(80));
        assert_eq!(lines[2..], [" #  ", " |o ", " || ", "_||o", "    ", "1111", "dhm0", "   s"]);
    }
}
