//! The fields of INFO replication for a standby. A node that has neither `standby` nor `standby-user` shows none.

use super::report::Report;
use crate::framework::Exec;

/// The mirror reports only to the primaries that have slots, so no other node has a lag. It is -1 until the first report.
pub(super) fn write(report: &mut Report, cx: &Exec<'_>, is_primary: bool) {
    let (is_standby, user) = (cx.config.standby(), cx.config.standby_user());
    if is_standby || user.is_some() {
        report.field("standby", u8::from(is_standby));
        report.field(
            "standby_user",
            String::from_utf8_lossy(user.unwrap_or_default()).replace(char::is_control, " "),
        );
    }
    if is_standby && is_primary && cx.facts.routing.as_ref().is_none_or(|routing| !routing.mine.is_empty()) {
        let lag = match cx.config.standby_synced_at() {
            0 => -1,
            synced_ms => (cx.now.unix_ms().saturating_sub(synced_ms) / 1000) as i64,
        };
        report.field("standby_lag_seconds", lag);
    }
}
