//! The client's side of an exchange with another server.
//!
//! ```text
//!     log_in, request .. --> take_output --> handle_sent --> handle_bytes .. --> poll_replies, poll_status or poll_line
//! ```
//!
//! 1. The requests that are made before [`Client::take_output`] leave as one pipeline.
//! 2. The other side may send anything. Its lines, and all its bytes together, have bounds.
//! 3. A refused login may quote the password. [`Client::poll_status`] returns only the part that cannot.

use resp::{BadResponse, Login, Response, ResponseReader, refusal_of_login, write_command};
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

/// A line without an end is refused once it has so many bytes.
const LONGEST_LINE: usize = 64 << 10;

/// How long a client waits for the other side.
#[derive(Clone, Copy)]
pub enum Patience {
    /// The caller has a deadline of its own.
    Unlimited,
    /// The replies have to be complete so long after their requests were sent.
    ForReplies(Duration),
    /// Each single write and read may take so long. So a large value may take longer, as long as bytes move.
    WhileBytesMove(Duration),
}

/// Why an exchange cannot go on.
#[derive(Debug)]
pub enum Failure {
    /// The client's patience is over.
    Late,
    /// The other side has closed the connection.
    Closed,
    /// The other side has sent too much, or something that is no reply.
    Bad(BadResponse),
    /// The connection has failed.
    Io(io::Error),
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> io::Error {
        match failure {
            Failure::Late => io::ErrorKind::TimedOut.into(),
            Failure::Closed => io::Error::other("the node has closed it"),
            Failure::Bad(bad) => bad.into(),
            Failure::Io(error) => error,
        }
    }
}

/// What was read, or `None` while bytes of it are missing.
pub type Polled<T> = Result<Option<T>, Failure>;

/// The requests and replies of one exchange.
pub struct Client {
    patience: Patience,
    /// When the last requests were sent, on the caller's monotonic clock.
    sent_us: u64,
    /// How many more bytes the other side may send.
    room: usize,
    output: Vec<u8>,
    /// For each request whose reply has not been returned, whether it is a login.
    open: VecDeque<bool>,
    input: VecDeque<u8>,
    reader: ResponseReader,
    replies: Vec<Response>,
}

impl Client {
    /// Makes a client that takes `most_bytes` from the other side at most.
    pub fn new(patience: Patience, most_bytes: usize) -> Client {
        let (output, open, input, reader, replies) = Default::default();
        Client { patience, sent_us: 0, room: most_bytes, output, open, input, reader, replies }
    }

    /// Returns how long the next write may take, if that has a limit.
    pub fn time_to_write(&self) -> Option<Duration> {
        match self.patience {
            Patience::Unlimited | Patience::ForReplies(_) => None,
            Patience::WhileBytesMove(time) => Some(time),
        }
    }

    /// Returns how long the next read may take, if that has a limit.
    pub fn time_to_read(&self, now_us: u64) -> Option<Duration> {
        let waited = Duration::from_micros(now_us.saturating_sub(self.sent_us));
        match self.patience {
            Patience::Unlimited => None,
            Patience::ForReplies(time) => Some(time.saturating_sub(waited)),
            Patience::WhileBytesMove(time) => Some(time),
        }
    }

    /// Notes that the connection has taken all requests.
    pub fn handle_sent(&mut self, now_us: u64) {
        self.sent_us = now_us;
    }

    /// Takes the result of a read, when a `poll_*` has found too little. Fails if that is the end of the connection, or too much.
    pub fn handle_bytes(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        if bytes.is_empty() {
            return Err(Failure::Closed);
        }
        if bytes.len() > self.room || self.input.len() >= LONGEST_LINE {
            return Err(Failure::Bad(BadResponse::TooLong));
        }
        self.room -= bytes.len();
        self.input.extend(bytes);
        Ok(())
    }

    /// Adds AUTH to the output.
    pub fn log_in(&mut self, login: &Login) {
        login.write(&mut self.output);
        self.open.push_back(true);
    }

    /// Adds a command to the output.
    pub fn request(&mut self, command: &[impl AsRef<[u8]>]) {
        write_command(&mut self.output, command);
        self.open.push_back(false);
    }

    /// Returns the bytes that are to be sent.
    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// Returns the replies to all open requests. Fails if the bytes are no replies.
    pub fn poll_replies(&mut self) -> Polled<Vec<Response>> {
        while self.replies.len() < self.open.len() {
            let mut rest = &*self.input.make_contiguous();
            let reply = self.reader.feed(&mut rest).map_err(Failure::Bad)?;
            let left = rest.len();
            self.input.drain(..self.input.len() - left);
            let Some(reply) = reply else { return Ok(None) };
            self.replies.push(reply);
        }
        self.open.clear();
        Ok(Some(std::mem::take(&mut self.replies)))
    }

    /// Returns whether the next reply is a status such as `+OK`. If it is not, the error has its line, which may be logged (rule 3).
    pub fn poll_status(&mut self) -> Polled<Result<(), String>> {
        let is_login = self.open.front() == Some(&true);
        Ok(self.poll_line()?.map(|line| match &*String::from_utf8_lossy(&line) {
            line if line.starts_with('+') => Ok(()),
            line if is_login && !line.is_empty() => Err(refusal_of_login(line).to_owned()),
            line => Err(line.to_owned()),
        }))
    }

    /// Returns the next line without its end, as the reply to one request. The line need not be RESP.
    pub fn poll_line(&mut self) -> Polled<Vec<u8>> {
        let Some(end) = self.input.iter().position(|&byte| byte == b'\n') else { return Ok(None) };
        let mut line: Vec<u8> = self.input.drain(..=end).collect();
        line.truncate(line.trim_ascii_end().len());
        self.open.pop_front();
        Ok(Some(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client() -> Client {
        Client::new(Patience::Unlimited, usize::MAX)
    }

    /// Gives the client pieces of bytes until `poll` has a result, as the shell does. Then the connection ends.
    fn read<'a, T>(
        client: &mut Client,
        poll: fn(&mut Client) -> Polled<T>,
        pieces: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<T, String> {
        let (mut pieces, text) = (pieces.into_iter(), |failure| io::Error::from(failure).to_string());
        loop {
            if let Some(result) = poll(client).map_err(text)? {
                return Ok(result);
            }
            client.handle_bytes(pieces.next().unwrap_or_default()).map_err(text)?;
        }
    }

    #[test]
    fn a_pipeline_leaves_as_one_piece_and_its_replies_come_in_any_pieces() {
        let bytes = b"+OK\r\n$4\r\na\r\nb\r\n-ERR no\r\n";
        let expected =
            [Response::Text("OK".into()), Response::Text("a\r\nb".into()), Response::Error("ERR no".into())];
        let mut client = client();
        for piece in 1..=bytes.len() {
            client.log_in(&Login::new(None, b"pw"));
            client.request(&["GET", "k"]);
            client.request(&["X"]);
            let sent = b"*2\r\n$4\r\nAUTH\r\n$2\r\npw\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*1\r\n$1\r\nX\r\n";
            assert_eq!(client.take_output(), sent);
            assert_eq!(read(&mut client, Client::poll_replies, bytes.chunks(piece)), Ok(expected.to_vec()));
        }
    }

    #[test]
    fn replies_that_are_wrong_cut_short_or_too_long_fail() {
        for (bytes, why) in [
            ("HTTP/1.1 400\r\n", "a reply has an unknown type"),
            ("$4\r\nab", "the node has closed it"),
            ("$10\r\n0123456789\r\n", "a reply is too long"),
        ] {
            let mut client = Client::new(Patience::Unlimited, 16);
            client.request(&["PING"]);
            assert_eq!(read(&mut client, Client::poll_replies, bytes.as_bytes().chunks(3)), Err(why.into()));
        }
    }

    #[test]
    fn a_refusal_is_told_whole_unless_it_is_that_of_a_login() {
        let mut client = client();
        client.log_in(&Login::new(None, b"hunter2"));
        client.request(&["A"]);
        client.request(&["B"]);
        let bytes =
            b"-ERR unknown command 'AUTH', with args: 'hunter2'\r\n-ERR unknown command 'A'\r\n+OK\r\n";
        let mut next = || read(&mut client, Client::poll_status, [&bytes[..]]).expect("a line");
        assert_eq!(next(), Err("-ERR unknown command".into()));
        assert_eq!(next(), Err("-ERR unknown command 'A'".into()));
        assert_eq!(next(), Ok(()));
    }

    #[test]
    fn a_line_need_not_be_resp_but_has_to_end() {
        assert_eq!(read(&mut client(), Client::poll_line, b"SSH-2.0 \n".chunks(2)), Ok("SSH-2.0".into()));
        let endless = std::iter::repeat(&[b'x'; 1024][..]);
        assert_eq!(read(&mut client(), Client::poll_line, endless), Err("a reply is too long".into()));
    }

    #[test]
    fn only_the_patience_for_replies_runs_out_while_bytes_move() {
        let seconds = Duration::from_secs;
        for (patience, to_write, to_read) in [
            (Patience::Unlimited, None, [None; 3]),
            (Patience::ForReplies(seconds(2)), None, [2, 1, 0].map(Some)),
            (Patience::WhileBytesMove(seconds(2)), Some(2), [Some(2); 3]),
        ] {
            let mut client = Client::new(patience, usize::MAX);
            assert_eq!(client.time_to_write(), to_write.map(seconds));
            client.handle_sent(7_000_000);
            client.handle_bytes(b"+").expect("there is room");
            let left = [7, 8, 60].map(|now_s| client.time_to_read(now_s * 1_000_000));
            assert_eq!(left, to_read.map(|time| time.map(seconds)));
        }
    }
}
