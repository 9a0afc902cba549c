//! Events that come to the launcher from outside: signals that ask for the end, and lines typed on its terminal.
//!
//! 1. A launcher in the background of its shell does not read from the terminal: the kernel would stop it.
//! 2. When the terminal of a launcher in the foreground is closed, the launcher ends as after Ctrl-C.
//! 3. Standard input may be a pipe, or closed. When no further line can come, there is an event for that.

use runtime::thread;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use std::fs::File;
use std::io::{IsTerminal, Read};
use std::os::fd::AsFd;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// How often the launcher looks whether it is still in the foreground.
const FOREGROUND_CHECK: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

/// Something that the launcher has to react to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Ctrl-C, SIGTERM, or a closed terminal.
    Stop,
    /// A line was typed.
    Line,
    /// No line will be typed any more.
    NoMoreLines,
}

/// Starts the threads that wait for events, and returns the receiver. `thread::prepare_signals` has to be called
/// before.
pub fn listen() -> Receiver<Event> {
    let (tell, events) = channel();
    let lines = tell.clone();
    std::thread::spawn(move || while thread::wait_for_stop().is_ok() && tell.send(Event::Stop).is_ok() {});
    std::thread::spawn(move || {
        let last = read_lines(&lines);
        let _ = lines.send(last);
    });
    events
}

/// Sends an event for each line, until the input ends. Returns the event for that end.
fn read_lines(tell: &Sender<Event>) -> Event {
    let stdin = std::io::stdin();
    let terminal = stdin.is_terminal();
    let Ok(input) = stdin.as_fd().try_clone_to_owned() else { return Event::NoMoreLines };
    let mut input = File::from(input);
    let mut bytes = [0; 256];
    loop {
        let in_foreground = !terminal || tcgetpgrp(&input).is_ok_and(|group| group == getpgrp());
        let mut ready = [PollFd::new(&input, PollFlags::IN)];
        match poll(&mut ready, Some(&FOREGROUND_CHECK)) {
            Ok(0) | Err(Errno::INTR) => continue,
            Ok(_) => {}
            Err(_) => return Event::NoMoreLines,
        }
        if terminal && ready[0].revents().contains(PollFlags::HUP) {
            return if in_foreground { Event::Stop } else { Event::NoMoreLines };
        }
        if !in_foreground {
            // The typed line is for the shell.
            std::thread::sleep(Duration::from_secs(1));
            continue;
        }
        match input.read(&mut bytes) {
            // Ctrl-D ends one line of a terminal, and the whole of a pipe.
            Ok(0) if terminal => {}
            Ok(0) | Err(_) => return Event::NoMoreLines,
            Ok(length) => {
                for _ in bytes[..length].iter().filter(|&&byte| byte == b'\n') {
                    if tell.send(Event::Line).is_err() {
                        return Event::NoMoreLines;
                    }
                }
            }
        }
    }
}
