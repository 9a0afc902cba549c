//! Ends the servers and removes their files when this program gets SIGINT or SIGTERM.

use ringslot_tests::process;
use ringslot_tests::server::TempDir;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use std::{fs, thread};

/// Returns the directory that has all temporary files from now on.
pub fn clean_up_at_signals() -> TempDir {
    let dir = TempDir::new("benches");
    let path = dir.path().to_owned();
    dir.hold_all_others();
    let mut signals = Signals::new([SIGINT, SIGTERM]).expect("these signals can be caught");
    thread::spawn(move || {
        let signal = signals.forever().next().expect("the signals have no end");
        // The measurement will miss its servers, which is no news.
        std::panic::set_hook(Box::new(|_| {
            loop {
                thread::park();
            }
        }));
        crate::machine::children(std::process::id()).into_iter().for_each(process::kill);
        let _ = fs::remove_dir_all(path);
        std::process::exit(128 + signal);
    });
    dir
}
