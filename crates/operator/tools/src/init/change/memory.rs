//! Whether the memory limits of several instances fit a host together.

use super::conf::Conf;
use crate::init::host::Host;
use indicatif::HumanBytes;

/// A process takes up to 1.15 times its limit, and the system needs the rest.
const MOST_PERCENT: u64 = 80;

/// A value of `maxmemory`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    Percent(u64),
    Bytes(u64),
}

impl Limit {
    /// Reads a limit. A node without one may take all.
    pub fn of(text: &str) -> Limit {
        let limit = match text.strip_suffix('%') {
            Some(percent) => percent.parse().ok().filter(|&it| it != 0).map(Limit::Percent),
            None => config::parse_memory(text.as_bytes()).filter(|&it| it != 0).map(Limit::Bytes),
        };
        limit.unwrap_or(Limit::Percent(100))
    }

    pub fn in_file(conf: &Conf) -> Limit {
        Limit::of(&conf.value("maxmemory").unwrap_or_default())
    }

    /// Returns the limit on a host with so much memory.
    pub fn bytes(self, of_host: u64) -> u64 {
        match self {
            Limit::Percent(percent) => (of_host / 100).saturating_mul(percent),
            Limit::Bytes(bytes) => bytes,
        }
    }
}

/// Fails if the limits do not fit. Without the memory of the host, only percentages can be judged.
pub fn check(host: &Host, limits: &[Limit], of_host: Option<u64>) -> Result<(), String> {
    if of_host.is_none() && limits.iter().any(|limit| matches!(limit, Limit::Bytes(_))) {
        return Err(format!(
            "A limit on {host} is a size. Say with --host-memory how much memory a host has, such as 16gb."
        ));
    }
    let whole = of_host.unwrap_or(100).max(1);
    let sum: u128 = limits.iter().map(|limit| u128::from(limit.bytes(whole))).sum();
    let percent = sum * 100 / u128::from(whole);
    if percent <= u128::from(MOST_PERCENT) {
        return Ok(());
    }
    let size = of_host.map(|bytes| format!(" of {}", HumanBytes(bytes))).unwrap_or_default();
    Err(format!(
        "The memory limits on {host} add up to {percent}%{size}, and may be {MOST_PERCENT}% at most."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_fit_up_to_four_fifths_of_a_host() {
        let fits = |limits: &[&str], of_host| {
            let limits: Vec<Limit> = limits.iter().map(|text| Limit::of(text)).collect();
            check(&Host::Name("a".into()), &limits, of_host).is_ok()
        };
        assert!(fits(&["70%", "10%"], None) && !fits(&["70%", "11%"], None));
        assert!(fits(&["50%", "4gb"], Some(16 << 30)) && !fits(&["50%", "5gb"], Some(16 << 30)));
        assert!(!fits(&["50%", "1mb"], None) && !fits(&["0", "1%"], None));
        assert!(!fits(&["18446744073709551615", "18446744073709551615"], Some(1 << 20)));
    }
}
