//! How many cores of the subject are active.
//!
//! The light load of a test would leave a node on one core, and no command would cross cores. So the subject gets
//! `min-active-cores all`, unless a test sets that directive itself. `RINGSLOT_TEST_ACTIVE_CORES` changes this for a run:
//!
//! - `auto`: the load decides, as by default.
//! - `random`: cores park and wake all the time.

use std::env;
use std::time::Duration;

use crate::client::Client;
use crate::replicas::count;
use crate::wait;

/// The directive that keeps all cores active.
pub const ALL: (&str, &str) = ("min-active-cores", "all");
/// The directive that lets cores park and wake all the time.
pub const RANDOM: (&str, &str) = ("random-active-cores", "yes");

/// Returns the directive that the subject gets in this run.
pub fn directive() -> Option<(&'static str, &'static str)> {
    match env::var("RINGSLOT_TEST_ACTIVE_CORES").unwrap_or_default().as_str() {
        "" | "all" => Some(ALL),
        "auto" => None,
        "random" => Some(RANDOM),
        other => panic!("RINGSLOT_TEST_ACTIVE_CORES={other}: neither all, auto nor random"),
    }
}

/// Gives [`directive`] to a node that has started without it.
#[track_caller]
pub fn configure(client: &mut Client) {
    let Some((name, value)) = directive() else { return };
    client.call(&["CONFIG", "SET", name, value]).ok();
    if (name, value) == ALL {
        let cores = count(client, "server", "cores");
        await_active(client, cores);
    }
}

/// Makes this number of cores active, whatever the load is, and waits for that.
#[track_caller]
pub fn force(client: &mut Client, cores: u64) {
    client.call(&["DEBUG", "ACTIVE-CORES", &cores.to_string()]).ok();
    await_active(client, cores);
}

/// Waits until this number of cores is active.
#[track_caller]
pub fn await_active(client: &mut Client, cores: u64) {
    wait::until_ok(&format!("{cores} cores are active"), Duration::from_secs(60), || {
        let active = count(client, "server", "active_cores");
        (active == cores).then_some(()).ok_or(format!("{active} are"))
    });
}
