//! Reads and prints the time of a moment. A moment is a second of unix time.

use chrono::{DateTime, FixedOffset, Local, MappedLocalTime, NaiveDate, NaiveTime, TimeDelta, TimeZone, Utc};

/// A time without a date that comes within this span was probably read from a clock in another zone, and does not mean yesterday.
const TOO_SOON: TimeDelta = TimeDelta::hours(12);

const FORMS: &str = "write it like 14:02, 14:02:30, '2027-01-09 14:02', 14:02Z, 14:02+01:00 or @1799503320";

/// Reads a time. Without a zone it is one of this machine.
pub fn parse(text: &str) -> Result<u64, String> {
    parse_in(text, &Local, Utc::now())
}

/// Returns a second in the zone of this machine, in a form that [`parse`] reads.
pub fn show(second: u64) -> String {
    match i64::try_from(second).ok().and_then(|second| Local.timestamp_opt(second, 0).single()) {
        Some(time) => time.format("%F %T %:z").to_string(),
        None => format!("@{second}"),
    }
}

fn parse_in(text: &str, local: &impl TimeZone, now: DateTime<Utc>) -> Result<u64, String> {
    if let Some(digits) = text.strip_prefix('@') {
        return digits.parse::<u32>().map(u64::from).map_err(|_| FORMS.into());
    }
    let (date, rest) = match NaiveDate::parse_and_remainder(text, "%F") {
        Ok((date, rest)) => (Some(date), rest.strip_prefix(['T', ' ']).ok_or(FORMS)?),
        Err(_) => (None, text),
    };
    let time = ["%T", "%R"].iter().find_map(|form| NaiveTime::parse_and_remainder(rest, form).ok());
    let (time, zone) = time.ok_or(FORMS)?;
    let second = match zone.trim() {
        "" => resolve(date, time, local, now),
        "Z" | "UTC" => resolve(date, time, &Utc, now),
        offset => resolve(date, time, &offset.parse::<FixedOffset>().map_err(|_| FORMS)?, now),
    };
    u64::try_from(second?).map_err(|_| FORMS.into())
}

/// Returns the unix time. Without a date it is the last time that a clock has shown this, unless the next one is [`TOO_SOON`].
fn resolve<Z: TimeZone>(
    date: Option<NaiveDate>,
    time: NaiveTime,
    zone: &Z,
    now: DateTime<Utc>,
) -> Result<i64, String> {
    let now = now.with_timezone(zone).naive_local();
    if date.is_none() && time > now.time() && time - now.time() < TOO_SOON {
        let now = now.format("%T");
        return Err(format!("it is only {now} now. Add your zone, as in 14:02+01:00, or yesterday's date"));
    }
    let last = if time <= now.time() { Some(now.date()) } else { now.date().pred_opt() };
    let local = date.or(last).ok_or(FORMS)?.and_time(time);
    match zone.from_local_datetime(&local) {
        MappedLocalTime::Single(time) => Ok(time.timestamp()),
        _ => Err(format!(
            "daylight saving time repeats or skips {local}, so add the offset from UTC, as in +01:00"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_without_a_date_is_the_last_one_in_its_zone() {
        let (berlin, now) =
            ("+01:00".parse::<FixedOffset>().unwrap(), "2027-01-09T13:05:00Z".parse().unwrap());
        for (text, utc) in [
            ("14:02", "2027-01-09T13:02:00Z"),
            ("14:02:30", "2027-01-09T13:02:30Z"),
            ("23:58+11:00", "2027-01-09T12:58:00Z"),
            ("13:02Z", "2027-01-09T13:02:00Z"),
            ("08:02-05:00", "2027-01-09T13:02:00Z"),
            ("2027-01-01 00:30", "2026-12-31T23:30:00Z"),
            ("2027-01-09T14:02:30Z", "2027-01-09T14:02:30Z"),
            ("2027-01-09 14:02:30 +02:00", "2027-01-09T12:02:30Z"),
            ("@1799499720", "2027-01-09T13:02:00Z"),
        ] {
            let expected = utc.parse::<DateTime<Utc>>().unwrap().timestamp() as u64;
            assert_eq!(parse_in(text, &berlin, now), Ok(expected), "{text}");
        }
        assert!(parse_in("14:06", &berlin, now).is_err_and(|why| why.contains("it is only 14:05:00")));
        for text in [
            "",
            "14",
            "25:00",
            "2027-01-09",
            "14:02 CET",
            "14:02:30.5",
            "1799499720",
            "@-1",
            "1969-01-01 00:00",
        ] {
            assert_eq!(parse_in(text, &berlin, now), Err(FORMS.into()), "{text}");
        }
    }

    #[test]
    fn what_is_shown_can_be_read() {
        assert_eq!(parse(&show(1799499720)), Ok(1799499720));
    }
}
