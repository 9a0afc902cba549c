//! A core's side of the log: its changes leave, and its replies wait for the commit point.

use super::send::send;
use super::{push, shell, App};
use resp::Segments;
use runtime::data::Io;

impl App {
    /// Hands over what the core changed, as far as there is room; what it keeps it counts.
    pub(super) fn push_log(&mut self) {
        while let Some(sealed) = self.core.poll_sealed() {
            if let Err(sealed) = push(&self.log, sealed, &self.bell) {
                self.core.unpoll_sealed(sealed);
                break;
            }
        }
        if self.state.held_replies.count() > 0 {
            // The next fsync may wait for these replies, and has to find their changes.
            self.lines.tell_of_held_replies();
        }
    }

    /// Sends replies. With an AOF, each waits until everything that it can depend on is in the file, or with `appendfsync
    /// always` on the disk (rule R9).
    pub(super) fn send_replies(&mut self, io: &mut dyn Io) {
        if self.state.held_replies.count() > 0 {
            self.send_committed_replies(io);
        }
        if self.lines.replies_wait() {
            let (number, mut new) = (self.order.now(), 0);
            while let Some((conn, segments, awaited)) = self.core.poll_send() {
                if is_about_stuck_script(&segments) {
                    send(io, &mut self.state.links, shell(conn), segments, awaited);
                    continue;
                }
                self.state.held_replies.hold(number, (conn, segments, awaited));
                new += 1;
            }
            self.send_committed_replies(io);
            return self.lines.add_held_replies(io.core(), self.state.held_replies.count().min(new));
        }
        while let Some((conn, segments, awaited)) = self.core.poll_send() {
            send(io, &mut self.state.links, shell(conn), segments, awaited);
        }
    }

    /// If the disk has failed, nobody knows whether the writes behind the other replies are there. Their clients lose the
    /// connection, as they would if the node had crashed.
    #[cold]
    fn send_committed_replies(&mut self, io: &mut dyn Io) {
        let held = &mut self.state.held_replies;
        let Some(last) = held.awaited() else { return };
        let committed = self.lines.committed(io.core(), last);
        while let Some((conn, segments, awaited)) = held.poll_committed(committed) {
            send(io, &mut self.state.links, shell(conn), segments, awaited);
        }
        if self.lines.is_given_up() {
            held.give_up().for_each(|(conn, ..)| self.core.handle_closed(conn));
        }
    }
}

/// Whether the replies are one error about a script that takes long. That depends on no write, and must not wait: the AOF
/// may lack a part of a change until the script has ended.
fn is_about_stuck_script(segments: &Segments) -> bool {
    segments.iter().next().is_some_and(|bytes| {
        (bytes.starts_with(b"-BUSY ") || bytes.starts_with(b"-UNKILLABLE "))
            && bytes.iter().position(|&byte| byte == b'\n') == Some(segments.len() - 1)
    })
}
