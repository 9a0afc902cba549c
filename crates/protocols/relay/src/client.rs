//! One client that is relayed, with its link.
//!
//! ```text
//!     Waiting --a link--> Greeting --"+OK"--> Linked --State--> Returning --End--> Waiting
//!        ^-----no, or the link ends--'           '--the link ends--'--> Closing --all replies are out--> closed
//! ```

use crate::frames::{Kind, Reader};
use crate::side::{Outbox, Side};
use crate::{Account, Conn, KEPT, MOST_CARRIED, Output, Purpose, Route};
use canary::{Bug, is_planted};
use std::net::SocketAddr;

/// The reply to RELAY, which the client does not get.
const ACCEPTED: &[u8] = b"+OK\r\n";
/// The longest error that is read.
const LONGEST_ERROR: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Waiting,
    Greeting,
    Linked,
    Returning,
    Closing,
}

#[derive(Debug)]
pub(crate) struct Link {
    pub side: Side,
    /// Where it leads.
    pub route: Route,
    /// Its local address.
    pub source: SocketAddr,
    reader: Reader,
    /// The beginning of the answer to RELAY, and whether that is a frame.
    answer: (Vec<u8>, bool),
    pub has_ended_sending: bool,
}

/// What the bytes of a link have changed, beyond replies.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum News {
    None,
    Accepted,
    /// The primary has answered RELAY with this error.
    Refused(String),
    /// The account is whole.
    Returned,
    /// The link has sent something that it must not.
    Broken,
}

#[derive(Debug)]
pub(crate) struct Client {
    pub side: Side,
    pub stage: Stage,
    pub link: Option<Link>,
    /// Its input is what the link has not been given. Its state is empty while the client is linked.
    pub account: Account,
    /// The input that the primary gives back. It comes before that of the account.
    returned: Vec<u8>,
    pub replies: Vec<u8>,
    /// Whether replies cannot be sent any more.
    pub is_gone: bool,
    /// When the client is given up, if it has not got on.
    pub until_us: Option<u64>,
    /// Whether it is in the list of clients to be flushed.
    pub is_touched: bool,
    /// A number by which the shell knows whether the client is on the right core. It begins as 0.
    pub placement: u32,
}

impl Client {
    pub fn new(conn: Conn, account: Account) -> Client {
        Client {
            side: Side::new(conn),
            stage: Stage::Waiting,
            link: None,
            account,
            returned: Vec::new(),
            replies: Vec::new(),
            is_gone: false,
            until_us: None,
            is_touched: false,
            placement: 0,
        }
    }

    /// Asks the primary to take the client over a link. `node` is the id of this node.
    pub fn greet(&mut self, (conn, source): (Conn, SocketAddr), route: Route, node: &[u8], out: &mut Outbox) {
        let (mut side, state) = (Side::new(conn), &self.account.state);
        let purpose = if self.account.is_new { Purpose::New(state) } else { Purpose::Carried(state) };
        side.send(&mut purpose.greeting(node), false, out);
        let (reader, answer) = Default::default();
        (self.stage, self.link) =
            (Stage::Greeting, Some(Link { side, route, source, reader, answer, has_ended_sending: false }));
    }

    /// Takes bytes that have come on the link.
    pub fn receive(&mut self, mut bytes: &[u8], out: &mut Outbox) -> News {
        let Some(link) = &mut self.link else { return News::None };
        let (answer, is_framed) = &mut link.answer;
        *is_framed |= answer.is_empty() && bytes.first().is_some_and(|&first| first != b'-');
        if !*is_framed {
            answer.extend_from_slice(bytes);
            return match answer.iter().position(|&byte| byte == b'\r').filter(|_| answer.ends_with(b"\n")) {
                Some(end) => News::Refused(String::from_utf8_lossy(&answer[1..end]).into_owned()),
                None if answer.len() > LONGEST_ERROR => News::Broken,
                None => News::None,
            };
        }
        let mut news = News::None;
        loop {
            let (kind, mut piece) = match link.reader.next(&mut bytes) {
                Ok(Some(next)) => next,
                Ok(None) => return news,
                Err(_) => return News::Broken,
            };
            if (self.stage, kind) == (Stage::Greeting, Kind::Replies) {
                let part = piece.split_off(..piece.len().min(ACCEPTED.len() - answer.len()));
                answer.extend_from_slice(part.unwrap_or_default());
                if answer != ACCEPTED {
                    match ACCEPTED.starts_with(answer) {
                        true => continue,
                        false => return News::Broken,
                    }
                }
                (self.stage, news) = (Stage::Linked, News::Accepted);
                (self.account.state, self.account.is_new) = (Vec::new(), false);
            }
            match (self.stage, kind) {
                (Stage::Linked, Kind::Replies) if self.is_gone => {}
                (Stage::Linked, Kind::Replies) => out.append(&mut self.replies, piece),
                (Stage::Linked | Stage::Returning, Kind::State | Kind::Listener) => {
                    (self.stage, self.account.listens) = (Stage::Returning, kind == Kind::Listener);
                    self.account.state.extend_from_slice(piece);
                }
                (Stage::Returning, Kind::Input) => self.returned.extend_from_slice(piece),
                (Stage::Returning, Kind::End) if link.has_ended_sending => {
                    self.returned.append(&mut self.account.input);
                    self.account.input = std::mem::take(&mut self.returned);
                    return News::Returned;
                }
                _ => return News::Broken,
            }
            // The primary has kept its own limit, and has got more since: what was on the way.
            if self.account.state.len() + self.returned.len() > 2 * MOST_CARRIED {
                return News::Broken;
            }
        }
    }

    /// Sends what can be sent, and stops or resumes receiving.
    pub fn flush(&mut self, out: &mut Outbox) {
        let Account { input, has_ended, is_new, .. } = &mut self.account;
        if *has_ended && !*is_new && matches!(self.stage, Stage::Waiting | Stage::Greeting) {
            input.clear();
        }
        if let (Some(link), Stage::Linked | Stage::Returning) = (&mut self.link, self.stage) {
            if self.stage == Stage::Linked {
                if is_planted(Bug::RelayRepeats) && !input.is_empty() && !link.side.is_sending {
                    self.returned.clone_from(input);
                }
                link.side.send(input, *has_ended, out);
            }
            let is_over = self.stage == Stage::Returning || *has_ended;
            if is_over && !link.side.is_sending && !std::mem::replace(&mut link.has_ended_sending, true) {
                out.push(Output::EndSending(link.side.conn));
            }
        }
        self.side.send(&mut self.replies, self.stage != Stage::Linked, out);
        // A client may write all before it reads. Between two primaries, nobody else takes that.
        let is_stuck = self.until_us.is_some() && self.side.is_sending;
        let most = if is_stuck { MOST_CARRIED } else { KEPT };
        self.side.pause(input.len() >= most, out);
        if let Some(link) = &mut self.link {
            link.side.pause(self.stage == Stage::Linked && self.replies.len() >= most, out);
        }
    }

    /// Returns whether the client has closed, and waits for its first primary.
    pub fn has_given_up(&self) -> bool {
        self.account.has_ended && self.account.is_new
    }

    /// Returns the socket of the link, if both sockets can go to another core at this moment.
    pub fn movable_link(&self) -> Option<Conn> {
        let is_steady = self.stage == Stage::Linked && self.until_us.is_none() && !self.account.has_ended;
        let link = &self.link.as_ref()?.side;
        (is_steady && !self.side.is_sending && !link.is_sending).then_some(link.conn)
    }

    /// Returns whether all replies are in the socket, or will never be.
    pub fn is_answered(&self) -> bool {
        self.is_gone || self.replies.is_empty() && !self.side.is_sending
    }
}
