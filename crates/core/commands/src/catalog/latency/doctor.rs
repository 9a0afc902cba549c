//! LATENCY DOCTOR: what the samples say, and what to do about it.

use config::{AppendFsync, Config};
use state::statistics::{LatencyEvent, Series};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// What an operator can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Advice {
    EnableSlowLog,
    LowerSlowLog,
    ReadSlowLog,
    SplitLargeValues,
    GiveProcessorTime,
    SpreadExpiry,
    FreeMemoryEarly,
    UseLocalDisk,
    RelaxSync,
}

/// Writes the report. `now_s` is the time in unix seconds.
pub fn report(all: &BTreeMap<LatencyEvent, Series>, config: &Config, now_s: u64) -> String {
    let threshold_ms = config.latency_monitor_threshold();
    if all.is_empty() {
        return match threshold_ms {
            0 => "Latency monitoring is disabled. To turn it on, choose from how many milliseconds on an event counts as \
                  slow: CONFIG SET latency-monitor-threshold <milliseconds>.\n"
                .into(),
            _ => format!("Nothing has taken {threshold_ms} ms or longer since monitoring began.\n"),
        };
    }
    let mut text = "These events took long:\n\n".to_string();
    let mut advice = BTreeSet::new();
    for (number, (event, series)) in all.iter().enumerate() {
        describe(&mut text, number + 1, *event, series, now_s);
        advise(&mut advice, *event, config);
    }
    text.push_str("\nWhat may help:\n\n");
    for advice in advice {
        writeln!(text, "- {}", advice.text(threshold_ms)).expect("a string takes all that is written");
    }
    text
}

/// Writes the line of one event.
fn describe(text: &mut String, number: usize, event: LatencyEvent, series: &Series, now_s: u64) {
    let count = series.samples.len().max(1) as u64;
    let average = series.samples.iter().map(|sample| sample.ms).sum::<u64>() / count;
    let deviation = series.samples.iter().map(|sample| sample.ms.abs_diff(average)).sum::<u64>() / count;
    let first_s = series.samples.front().map_or(now_s, |sample| sample.at_s);
    let period = now_s.saturating_sub(first_s).max(1) as f64 / count as f64;
    writeln!(
        text,
        "{number}. {}: {count} latency spikes (average {average}ms, mean deviation {deviation}ms, period {period:.2} sec). \
         Worst all time event {}ms.",
        event.name(),
        series.longest_ms
    )
    .expect("a string takes all that is written");
}

/// Adds what helps against an event.
fn advise(advice: &mut BTreeSet<Advice>, event: LatencyEvent, config: &Config) {
    match event {
        LatencyEvent::Command => {
            let slower_than_us = config.slowlog_log_slower_than();
            if slower_than_us < 0 {
                advice.insert(Advice::EnableSlowLog);
            } else if slower_than_us as u64 / 1000 > config.latency_monitor_threshold() {
                advice.insert(Advice::LowerSlowLog);
            }
            advice.extend([Advice::ReadSlowLog, Advice::SplitLargeValues]);
        }
        LatencyEvent::FastCommand | LatencyEvent::DefragmentCycle => {
            advice.insert(Advice::GiveProcessorTime);
        }
        LatencyEvent::ExpireCycle => advice.extend([Advice::SpreadExpiry, Advice::GiveProcessorTime]),
        LatencyEvent::EvictionCycle => advice.extend([Advice::FreeMemoryEarly, Advice::SplitLargeValues]),
        LatencyEvent::JournalWrite => {
            advice.insert(Advice::UseLocalDisk);
        }
        LatencyEvent::JournalSync => {
            advice.insert(Advice::UseLocalDisk);
            if config.appendfsync() == AppendFsync::Always {
                advice.insert(Advice::RelaxSync);
            }
        }
    }
}

impl Advice {
    fn text(self, threshold_ms: u64) -> String {
        let slow_log = |why: &str| {
            format!("{why} CONFIG SET slowlog-log-slower-than {} changes that.", threshold_ms.max(1) * 1000)
        };
        match self {
            Advice::EnableSlowLog => slow_log("The slow log is disabled, so slow commands have no names."),
            Advice::LowerSlowLog => slow_log("The slow log leaves out commands that are reported here."),
            Advice::ReadSlowLog => "SLOWLOG GET shows which commands were slow, and who sent them.".into(),
            Advice::SplitLargeValues => "Commands on a whole collection take as long as it is large. Divide large \
                                         collections, or read them in parts (HSCAN, ZRANGE with limits)."
                .into(),
            Advice::GiveProcessorTime => "Work that is always short took long, so the processor did something else. Look \
                                          for other programs and for noisy neighbours of a virtual machine: `redis-cli \
                                          --intrinsic-latency 100` measures their part."
                .into(),
            Advice::SpreadExpiry => {
                "Many keys expire in the same moment. Add a random part to their times to live.".into()
            }
            Advice::FreeMemoryEarly => "Memory had to be freed in a hurry: after `maxmemory` was lowered, or because \
                                        commands stored much at once. Lower it in steps, and store in smaller pieces."
                .into(),
            Advice::UseLocalDisk => "The disk is slow. Use a local SSD for the AOF, and keep other programs that \
                                     write much off it."
                .into(),
            Advice::RelaxSync => "With `appendfsync always` each write waits for the disk. With `everysec` none does, and \
                                  a power cut costs a second of writes."
                .into(),
        }
    }
}
