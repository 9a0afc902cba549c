//! Describes this machine and its processes, and divides its processors between a server and the load generators.

use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use std::collections::BTreeMap;
use std::fs::read_to_string;
use std::time::Duration;

const THIS_THREAD: Pid = Pid::from_raw(0);

/// Returns the model of the processor, their number, the memory and the kernel.
pub fn description() -> String {
    let field = |file: &str, name: &str| {
        let text = read_to_string(file).ok()?;
        Some(text.lines().find(|line| line.starts_with(name))?.split_once(':')?.1.trim().to_owned())
    };
    let model = field("/proc/cpuinfo", "model name").unwrap_or(std::env::consts::ARCH.into());
    let kilobytes =
        field("/proc/meminfo", "MemTotal").and_then(|text| text.strip_suffix(" kB")?.parse().ok());
    let memory = kilobytes.unwrap_or(0.0) / f64::from(1 << 20);
    let kernel = read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    format!("{model}, {} processors, {memory:.0} GiB, Linux {}", allowed().len(), kernel.trim())
}

/// Returns the user and system time of all threads of a process, in seconds. `/proc` would tell it only in steps of 10 ms.
pub fn cpu_seconds(pid: u32) -> f64 {
    let time = nix::time::clock_getcpuclockid(Pid::from_raw(pid as i32)).and_then(|clock| clock.now());
    Duration::from(time.expect("the process lives")).as_secs_f64()
}

/// Returns the processes that the first thread of a process has started.
pub fn children(pid: u32) -> Vec<u32> {
    let pids = read_to_string(format!("/proc/{pid}/task/{pid}/children")).expect("Linux tells them");
    pids.split_whitespace().flat_map(str::parse).collect()
}

fn allowed() -> Vec<usize> {
    let set = sched_getaffinity(THIS_THREAD).expect("a thread has processors");
    (0..CpuSet::count()).filter(|&number| set.is_set(number) == Ok(true)).collect()
}

/// Runs `work` on these processors, or on all if there are none. The processes that it starts stay there.
pub fn pinned<T>(processors: &[usize], work: impl FnOnce() -> T) -> T {
    let pin = |processors: &[usize]| {
        let mut set = CpuSet::new();
        processors.iter().for_each(|&number| set.set(number).expect("the kernel has named it"));
        sched_setaffinity(THIS_THREAD, &set).expect("these processors are allowed");
    };
    let before = allowed();
    pin(if processors.is_empty() { &before } else { processors });
    let result = work();
    pin(&before);
    result
}

/// Returns the processors that this program may use, grouped by physical processor, one socket after the other.
pub fn physical_processors() -> Vec<Vec<usize>> {
    let mut groups = BTreeMap::<_, Vec<usize>>::new();
    for number in allowed() {
        let first_in = |file: &str| {
            let text = read_to_string(format!("/sys/devices/system/cpu/cpu{number}/topology/{file}")).ok()?;
            text.split([',', '-', '\n']).next()?.parse::<usize>().ok()
        };
        let place = (first_in("physical_package_id"), first_in("thread_siblings_list").unwrap_or(number));
        groups.entry(place).or_default().push(number);
    }
    groups.into_values().collect()
}

/// The processors of a server and of its load generators. By default both lists are empty, and they share all processors.
#[derive(Default)]
pub struct Placement {
    pub server: Vec<usize>,
    pub generators: Vec<usize>,
}

impl Placement {
    /// Gives a server a physical processor for each core, and the generators the others, if there are others.
    pub fn of_cores(cores: usize) -> Placement {
        match physical_processors().split_at_checked(cores) {
            None | Some((_, [])) => Placement::default(),
            Some((server, others)) => Placement { server: server.concat(), generators: others.concat() },
        }
    }

    /// Returns one processor for a server and one for a generator. Fails if there are not two.
    pub fn one_each() -> Result<Placement, String> {
        let (server, generator) = match &physical_processors()[..] {
            [one, other, ..] => (one[0], other[0]),
            [only] if only.len() > 1 => (only[0], only[1]),
            _ => return Err("Two processors are needed: one for the server, one for the load.".into()),
        };
        Ok(Placement { server: vec![server], generators: vec![generator] })
    }
}
