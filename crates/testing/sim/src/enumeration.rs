//! Plays the pairs of faults of a seed. Those that begin alike share that beginning, which is half of the work: the process forks
//! before the second fault. One process runs at a time.

use crate::Options;
use sim::Failure;
use sim::fleet::Pairs;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, exit};

pub fn run(seed: u64, options: &Options) -> Result<(), Failure> {
    if !Pairs::name_of_seed(seed).contains(&options.first) {
        return Ok(());
    }
    let pairs = Pairs::of(seed)?;
    let has_second = |&number: &usize| {
        options.second.is_empty() || options.second.iter().any(|it| pairs.name(number).ends_with(it))
    };
    let is_chosen = |&number: &usize| {
        options.pair.map_or((seed + number as u64).is_multiple_of(options.one_in), |it| it == number)
    };
    let chosen: Vec<usize> = (0..pairs.count()).filter(is_chosen).filter(has_second).collect();
    let mut failed = 0;
    for alike in chosen.chunk_by(|&one, &other| pairs.begin_alike(one, other)) {
        let (&last, others) = alike.split_last().expect("a chunk is not empty");
        let mut is_child = false;
        let choose = || {
            for &number in others {
                match fork_and_wait() {
                    None => {
                        is_child = true;
                        return number;
                    }
                    Some(status) if status.success() => {}
                    Some(status) => {
                        println!("seed {seed}: pair {number} has ended with {status}");
                        failed += 1;
                    }
                }
            }
            last
        };
        let result = pairs.run_chosen(last, choose);
        if let Err(Failure { what, .. }) = &result {
            let text = if options.keep_going { what.lines().next().unwrap_or_default() } else { what };
            println!("seed {seed} fails: {text}");
            failed += 1;
        }
        if is_child {
            exit(i32::from(result.is_err()));
        }
        if failed > 0 && !options.keep_going {
            break;
        }
    }
    if failed > 0 {
        return Err(Failure { seed, what: format!("{failed} pairs") });
    }
    println!("seed {seed} ({}): {} of {} pairs", Pairs::name_of_seed(seed), chosen.len(), pairs.count());
    Ok(())
}

/// Returns `None` in a new child process. In the parent, returns the status of that child when it has ended.
#[allow(unsafe_code)]
fn fork_and_wait() -> Option<ExitStatus> {
    // SAFETY: the simulator has one thread, so the child finds no lock held.
    let child = unsafe { libc::fork() };
    assert!(child >= 0, "cannot fork: {}", std::io::Error::last_os_error());
    if child == 0 {
        return None;
    }
    let mut status = 0;
    // SAFETY: the pointer is that of a local variable.
    assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child, "the child is ours");
    Some(ExitStatus::from_raw(status))
}
