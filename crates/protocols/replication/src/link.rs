//! The replica's side of the link to its primary: the handshake, and what the received bytes mean.
//!
//! ```text
//!     PING --> AUTH, REPLCONF ... --> PSYNC --+CONTINUE--------------------------------> stream ...
//!                                       ^ |---+FULLRESYNC--> $<length> or $EOF:<mark> --> payload --> stream ...
//!                              empty lines: keep waiting
//! ```
//!
//! 1. Replies come in the order of the commands. PSYNC is sent when all earlier replies are there.
//! 2. A payload of unknown length ends with a mark. The primary sends nothing after the mark until our first
//!    acknowledgement. So we look for the mark only at the end of the bytes that have come.
//! 3. A reply that cannot be understood ends the link. A new link begins with the handshake again.
//!
//! Not here: SYNC, the protocol of primaries older than Redis 2.8, which has neither histories nor offsets.

use crate::history::ReplicationId;
use crate::sync::{CopyFacts, Term};
use resp::{Login, format_integer, parse_integer, write_command};
use std::collections::VecDeque;

/// The longest line that a primary may send.
const LONGEST_LINE: usize = 4096;
const MARK: usize = 40;

/// What a replica tells its primary in the handshake.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Greeting {
    /// The login (`masteruser`, `masterauth`), if there is one.
    pub login: Option<Login>,
    /// The port on which clients reach the replica.
    pub port: u16,
    /// The address at which clients reach the replica, if not the one that it connects from.
    pub address: Option<Vec<u8>>,
    /// The history that the replica has, and the first byte that it wants.
    pub known: Option<(ReplicationId, u64)>,
    /// Whether the primary shall hand over to this replica and then follow it (FAILOVER).
    pub failover: bool,
    /// In a cluster, the node id of the primary.
    pub primary_id: Option<String>,
    /// With sync commit, the replica's copy.
    pub copy: Option<CopyFacts>,
}

/// The meaning of received bytes.
#[derive(Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// The primary has refused a command that is not essential. This is for the log.
    Refused {
        /// The command.
        what: &'static str,
        /// The primary's reply.
        reply: String,
    },
    /// The primary leads in this term. The answer to PSYNC follows.
    Term(Term),
    /// The stream continues where it ended, perhaps under a new name.
    Continue(Option<ReplicationId>),
    /// A snapshot of this history will come, taken at this offset.
    FullSync(ReplicationId, u64),
    /// The payload begins. It has this many bytes, if the length is known.
    Payload(Option<u64>),
    /// A part of the snapshot.
    Snapshot(&'a [u8]),
    /// The snapshot is complete.
    SnapshotEnds,
    /// Bytes of the stream.
    Stream(&'a [u8]),
}

/// Why a link cannot go on. Displayed, it is a text for the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// The primary answers PING with an error.
    #[error("Error reply to PING from master: '{0}'")]
    Ping(String),
    /// The primary refuses the password or the user.
    #[error("Unable to AUTH to MASTER: {0}")]
    Auth(String),
    /// Another node than the primary has its address.
    #[error("Another node answers at the address of the master")]
    AnotherNode,
    /// The primary cannot synchronise now, but may later.
    #[error("Master is currently unable to PSYNC but should be in the future: {0}")]
    Later(String),
    /// The primary refuses to synchronise.
    #[error("Master refuses PSYNC: {0}")]
    Psync(String),
    /// The primary sends something that cannot be understood.
    #[error("Unexpected reply from master: {0}")]
    Unexpected(String),
    /// The primary could not make the snapshot.
    #[error("MASTER aborted replication with an error: {0}")]
    Aborted(String),
}

/// The kind of server that has written a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Product {
    /// Ringslot, which answers REPLCONF version with its name.
    #[default]
    Ringslot,
    /// Valkey from version 8 on, which accepts REPLCONF version.
    Valkey,
    /// Redis from version 8 on, which refuses that, and accepts REPLCONF rdb-channel.
    Redis,
    /// An older Redis, such as that of Redis Stack, which refuses both.
    RedisBefore8,
}

impl Product {
    /// Returns whether a key stays when JSON.DEL takes the last member or element from its document.
    pub fn keeps_emptied_documents(self) -> bool {
        matches!(self, Product::Valkey | Product::RedisBefore8)
    }
}

/// The newest version of Valkey whose snapshots can be read here.
const VALKEY_VERSION: &str = "9.1.0";

/// The command that a reply in the handshake belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AwaitedReply {
    Ping,
    Auth,
    Identity,
    Optional(&'static str),
    Version,
    RdbChannel,
}

#[derive(Debug)]
enum LinkStage {
    /// The replies to these commands are missing.
    Greeting(VecDeque<AwaitedReply>),
    /// The reply to PSYNC is missing.
    Psync,
    /// The line with `$` and the length of the payload is missing.
    Header,
    /// This many bytes of the payload are missing.
    Payload(u64),
    /// The payload ends with this mark. The last bytes are held back, because they may be the mark.
    MarkedPayload {
        mark: [u8; MARK],
        held: Vec<u8>,
    },
    Stream,
}

/// The replica's side of the link to its primary; see the top of this file.
#[derive(Debug)]
pub struct Link {
    greeting: Greeting,
    stage: LinkStage,
    /// A line that is not complete yet. In a payload, bytes that were held back and are not the mark.
    line: Vec<u8>,
    output: Vec<u8>,
    product: Product,
}

/// Returns the command REPLCONF ACK, which says that everything up to this offset has been applied, and up to which offset
/// it is on the disk of a node with a journal, and `held` by a copy in sync commit.
pub fn acknowledgement(offset: u64, on_disk: Option<u64>, held: Option<u64>) -> Vec<u8> {
    let offsets = [(&b"ACK"[..], Some(offset)), (b"FACK", on_disk), (b"HELD", held)];
    let offsets = offsets.map(|(word, offset)| offset.map(|offset| (word, format_integer(offset as i64))));
    let mut words = vec![&b"REPLCONF"[..]];
    offsets.iter().flatten().for_each(|(word, offset)| words.extend([*word, &offset[..]]));
    let mut command = Vec::with_capacity(96);
    write_command(&mut command, words);
    command
}

impl Link {
    /// Returns the state of a link that has just been connected.
    pub fn new(greeting: Greeting) -> Link {
        let mut output = Vec::new();
        write_command(&mut output, ["PING"]);
        let stage = LinkStage::Greeting(VecDeque::from([AwaitedReply::Ping]));
        Link { greeting, stage, line: Vec::new(), output, product: Product::default() }
    }

    /// Takes the bytes that are to be sent now.
    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// Returns what kind of server the primary is, once the handshake is over.
    pub fn product(&self) -> Product {
        self.product
    }

    /// Returns whether the handshake is still under way.
    pub fn is_greeting(&self) -> bool {
        matches!(self.stage, LinkStage::Greeting(_) | LinkStage::Psync)
    }

    /// Reads bytes from the front of `input` until they mean something. Returns `None` if more bytes are needed.
    pub fn next<'a, 'b: 'a>(&'a mut self, input: &mut &'b [u8]) -> Result<Option<Event<'a>>, LinkError> {
        loop {
            if let LinkStage::Payload(0) = self.stage {
                self.stage = LinkStage::Stream;
                return Ok(Some(Event::SnapshotEnds));
            }
            if input.is_empty() {
                return Ok(None);
            }
            match &mut self.stage {
                LinkStage::MarkedPayload { .. } => return Ok(self.read_until_mark(input)),
                LinkStage::Payload(left) => {
                    let length = (*left).min(input.len() as u64);
                    let (bytes, rest) = input.split_at(length as usize);
                    *input = rest;
                    *left -= length;
                    return Ok(Some(Event::Snapshot(bytes)));
                }
                LinkStage::Stream => return Ok(Some(Event::Stream(std::mem::take(input)))),
                _ => {}
            }
            let Some(line) = self.read_line(input)? else { return Ok(None) };
            if let Some(event) = self.handle_line(line)? {
                return Ok(Some(event));
            }
        }
    }

    fn read_until_mark<'a, 'b: 'a>(&'a mut self, input: &mut &'b [u8]) -> Option<Event<'a>> {
        let LinkStage::MarkedPayload { mark, held } = &mut self.stage else { return None };
        let surplus = (held.len() + input.len()).saturating_sub(MARK);
        if surplus == 0 {
            held.extend_from_slice(std::mem::take(input));
            if held == mark {
                self.line.clear();
                self.stage = LinkStage::Stream;
                return Some(Event::SnapshotEnds);
            }
            return None;
        }
        if held.is_empty() {
            let (bytes, rest) = input.split_at(surplus);
            *input = rest;
            return Some(Event::Snapshot(bytes));
        }
        self.line.clear();
        self.line.extend(held.drain(..surplus.min(held.len())));
        Some(Event::Snapshot(&self.line))
    }

    /// Reads a line, and returns it without its end. Keeps a line that is not complete.
    fn read_line(&mut self, input: &mut &[u8]) -> Result<Option<Vec<u8>>, LinkError> {
        let end = input.iter().position(|&byte| byte == b'\n');
        let (now, later) = input.split_at(end.map_or(input.len(), |end| end + 1));
        *input = later;
        self.line.extend_from_slice(now);
        if self.line.len() > LONGEST_LINE {
            return Err(LinkError::Unexpected("a line without an end".to_string()));
        }
        if end.is_none() {
            return Ok(None);
        }
        let mut line = std::mem::take(&mut self.line);
        line.pop();
        if line.last() == Some(&b'\r') {
            line.pop();
        }
        Ok(Some(line))
    }

    fn handle_line(&mut self, line: Vec<u8>) -> Result<Option<Event<'static>>, LinkError> {
        match &mut self.stage {
            // Empty lines keep the link alive while the primary makes a snapshot.
            LinkStage::Psync | LinkStage::Header if line.is_empty() => Ok(None),
            LinkStage::Greeting(asked) => {
                let this = asked.pop_front().expect("the stage ends with the last reply");
                let event = reply_to(this, &line)?;
                match (this, &line[..]) {
                    (AwaitedReply::Version, b"+OK") => self.product = Product::Valkey,
                    (AwaitedReply::Version, _) if line.starts_with(b"-ERR") => {
                        // This changes nothing, and unlike INFO it needs no further right.
                        write_command(&mut self.output, ["REPLCONF", "rdb-channel", "0"]);
                        asked.push_back(AwaitedReply::RdbChannel);
                    }
                    (AwaitedReply::RdbChannel, b"+OK") => self.product = Product::Redis,
                    (AwaitedReply::RdbChannel, _) => self.product = Product::RedisBefore8,
                    _ => {}
                }
                let last = asked.is_empty();
                match this {
                    AwaitedReply::Ping => self.send_greeting(),
                    _ if last => self.send_psync(),
                    _ => {}
                }
                Ok(event)
            }
            LinkStage::Psync => self.handle_psync(&line).map(Some),
            LinkStage::Header => self.handle_header(&line).map(Some),
            LinkStage::Payload(_) | LinkStage::MarkedPayload { .. } | LinkStage::Stream => {
                unreachable!("these have no lines")
            }
        }
    }

    /// Sends all commands between PING and PSYNC at once.
    fn send_greeting(&mut self) {
        let (greeting, into) = (&self.greeting, &mut self.output);
        let mut asked = VecDeque::new();
        if let Some(login) = &greeting.login {
            login.write(into);
            asked.push_back(AwaitedReply::Auth);
        }
        write_command(into, [&b"REPLCONF"[..], b"listening-port", &format_integer(greeting.port.into())]);
        asked.push_back(AwaitedReply::Optional("REPLCONF listening-port"));
        if let Some(address) = &greeting.address {
            write_command(into, [&b"REPLCONF"[..], b"ip-address", address]);
            asked.push_back(AwaitedReply::Optional("REPLCONF ip-address"));
        }
        if let Some(id) = &greeting.primary_id {
            write_command(into, ["REPLCONF", "expect-node-id", id]);
            asked.push_back(AwaitedReply::Identity);
        }
        if let Some(copy) = &greeting.copy {
            write_command(into, ["REPLCONF", "sync-copy", &copy.value()]);
            asked.push_back(AwaitedReply::Optional("REPLCONF sync-copy"));
        }
        // A Valkey primary sends hashes whose fields expire to replicas of Valkey 9 only. Others refuse the option.
        write_command(into, ["REPLCONF", "version", VALKEY_VERSION]);
        asked.push_back(AwaitedReply::Version);
        // The last two are Ringslot's own: they tell which types snapshots may contain. Other primaries ignore what they
        // do not know.
        write_command(into, ["REPLCONF", "capa", "eof", "capa", "psync2", "capa", "rdb12", "capa", "rdb13"]);
        asked.push_back(AwaitedReply::Optional("REPLCONF capa"));
        self.stage = LinkStage::Greeting(asked);
    }

    fn send_psync(&mut self) {
        let (id, from) = match self.greeting.known {
            Some((id, from)) => (id.to_string(), format_integer(from as i64)),
            None => ("?".to_string(), format_integer(-1)),
        };
        let args = [&b"PSYNC"[..], id.as_bytes(), &from, b"FAILOVER"];
        write_command(&mut self.output, &args[..if self.greeting.failover { 4 } else { 3 }]);
        self.stage = LinkStage::Psync;
    }

    fn handle_psync(&mut self, line: &[u8]) -> Result<Event<'static>, LinkError> {
        let mut fields = line.split(|&byte| byte == b' ');
        match fields.next() {
            Some(b"+TERM") if self.greeting.copy.take().is_some() => {
                Term::parse(line).map(Event::Term).ok_or_else(|| LinkError::Unexpected(text(line)))
            }
            Some(b"+CONTINUE") => {
                self.stage = LinkStage::Stream;
                Ok(Event::Continue(fields.next().and_then(ReplicationId::parse)))
            }
            Some(b"+FULLRESYNC") => {
                let id = fields.next().and_then(ReplicationId::parse);
                let offset =
                    fields.next().and_then(parse_integer).and_then(|offset| u64::try_from(offset).ok());
                self.stage = LinkStage::Header;
                let (Some(id), Some(offset)) = (id, offset) else {
                    return Err(LinkError::Unexpected(text(line)));
                };
                Ok(Event::FullSync(id, offset))
            }
            Some(b"-NOMASTERLINK" | b"-LOADING") => Err(LinkError::Later(text(line))),
            Some([b'-', ..]) => Err(LinkError::Psync(text(line))),
            _ => Err(LinkError::Unexpected(text(line))),
        }
    }

    fn handle_header(&mut self, line: &[u8]) -> Result<Event<'static>, LinkError> {
        let unexpected = || LinkError::Unexpected(text(line));
        if line.first() == Some(&b'-') {
            return Err(LinkError::Aborted(text(line)));
        }
        let size = line.strip_prefix(b"$").ok_or_else(unexpected)?;
        if let Some(mark) = size.strip_prefix(b"EOF:") {
            let mark = mark.try_into().map_err(|_| unexpected())?;
            self.stage = LinkStage::MarkedPayload { mark, held: Vec::new() };
            return Ok(Event::Payload(None));
        }
        let length =
            parse_integer(size).and_then(|length| u64::try_from(length).ok()).ok_or_else(unexpected)?;
        self.stage = LinkStage::Payload(length);
        Ok(Event::Payload(Some(length)))
    }
}

fn reply_to(asked: AwaitedReply, line: &[u8]) -> Result<Option<Event<'static>>, LinkError> {
    let is_error = line.first() == Some(&b'-');
    match asked {
        AwaitedReply::Ping => {
            // The primary is alive, and wants a password first. Or its disk fails, and it needs a replica to hand over to.
            let fine = [&b"+"[..], b"-NOAUTH", b"-NOPERM", b"-MISCONF", b"-ERR operation not permitted"];
            match fine.iter().any(|start| line.starts_with(start)) {
                true => Ok(None),
                false => Err(LinkError::Ping(text(line))),
            }
        }
        AwaitedReply::Auth if is_error => {
            Err(LinkError::Auth(resp::refusal_of_login(&text(line)).to_owned()))
        }
        // Other servers do not know the option, and give another error.
        AwaitedReply::Identity if line.starts_with(b"-WRONGNODE") => Err(LinkError::AnotherNode),
        AwaitedReply::Optional(what) if is_error => Ok(Some(Event::Refused { what, reply: text(line) })),
        AwaitedReply::Auth
        | AwaitedReply::Identity
        | AwaitedReply::Optional(_)
        | AwaitedReply::Version
        | AwaitedReply::RdbChannel => Ok(None),
    }
}

fn text(line: &[u8]) -> String {
    String::from_utf8_lossy(line).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const ID: &str = "2b9eb38d8249deabe5db5bcb5b146bf79f1766cf";

    /// Passes these pieces to the link, and returns what the link reports, as text.
    fn talk(link: &mut Link, pieces: &[&[u8]]) -> Result<Vec<String>, LinkError> {
        let mut told: Vec<String> = Vec::new();
        for mut piece in pieces.iter().copied() {
            while let Some(event) = link.next(&mut piece)? {
                let (kind, bytes) = match event {
                    Event::Snapshot(bytes) => ("snapshot ", bytes),
                    Event::Stream(bytes) => ("stream ", bytes),
                    other => {
                        told.push(format!("{other:?}"));
                        continue;
                    }
                };
                let bytes = String::from_utf8_lossy(bytes);
                match told.last_mut().filter(|last| last.starts_with(kind)) {
                    Some(last) => last.push_str(&bytes),
                    None => told.push(format!("{kind}{bytes}")),
                }
            }
        }
        Ok(told)
    }

    /// Returns the commands that the link has sent, read as a primary reads them.
    fn said(link: &mut Link) -> Vec<String> {
        let bytes = link.take_output();
        let (mut batch, limits) = (resp::Batch::new(), resp::Limits::default());
        resp::parse(&bytes, &mut resp::Partial::default(), &limits, 100, &mut batch).expect("commands");
        let text =
            |args: resp::Args<'_>| args.iter().map(String::from_utf8_lossy).collect::<Vec<_>>().join(" ");
        (0..batch.len()).map(|at| text(batch.args(&bytes, at))).collect()
    }

    fn greeted(greeting: Greeting) -> Link {
        let mut link = Link::new(greeting);
        talk(&mut link, &[b"+PONG\r\n"]).expect("it goes on");
        let replies = said(&mut link).len() - 1;
        talk(&mut link, &vec![&b"+OK\r\n"[..]; replies]).expect("it goes on");
        link
    }

    #[test]
    fn it_ends_the_link_only_if_the_primary_says_that_it_is_another_node() {
        for (reply, result) in
            [("-ERR Unrecognized REPLCONF option", Ok(vec![])), ("-WRONGNODE", Err(LinkError::AnotherNode))]
        {
            let mut link = Link::new(Greeting { primary_id: Some(ID.to_owned()), ..Greeting::default() });
            talk(&mut link, &[b"+PONG\r\n"]).expect("it goes on");
            assert_eq!(said(&mut link)[2], format!("REPLCONF expect-node-id {ID}"));
            assert_eq!(talk(&mut link, &[b"+OK\r\n", reply.as_bytes(), b"\r\n"]), result);
        }
    }

    #[test]
    fn it_knows_the_product_by_the_options_that_it_accepts() {
        for (replies, product) in [
            ("+OK\r\n+OK\r\n", Product::Valkey),
            ("+OK Ringslot\r\n+OK\r\n", Product::Ringslot),
            ("-ERR Unrecognized\r\n+OK\r\n+OK\r\n", Product::Redis),
            ("-ERR Unrecognized\r\n+OK\r\n-ERR Unrecognized\r\n", Product::RedisBefore8),
        ] {
            let mut link = Link::new(Greeting::default());
            talk(&mut link, &[b"+PONG\r\n+OK\r\n", replies.as_bytes()]).expect("it goes on");
            assert_eq!((link.product(), said(&mut link).pop().as_deref()), (product, Some("PSYNC ? -1")));
        }
    }

    #[test]
    fn it_introduces_itself_and_asks() {
        let greeting = Greeting {
            login: Some(Login::new(Some(b"replica"), b"secret")),
            port: 6380,
            address: Some(b"10.0.0.7".to_vec()),
            known: Some((ReplicationId::parse(ID.as_bytes()).expect("an id"), 43)),
            ..Greeting::default()
        };
        let mut link = Link::new(greeting);
        assert_eq!(said(&mut link), ["PING"]);
        assert_eq!(talk(&mut link, &[b"-NOAUTH Authentication required.\r\n"]), Ok(vec![]));
        assert_eq!(
            said(&mut link),
            [
                "AUTH replica secret",
                "REPLCONF listening-port 6380",
                "REPLCONF ip-address 10.0.0.7",
                "REPLCONF version 9.1.0",
                "REPLCONF capa eof capa psync2 capa rdb12 capa rdb13"
            ]
        );
        let refused = talk(&mut link, &[b"+OK\r\n+OK\r\n-ERR what", b"?\r\n-ERR no such option\r\n"])
            .expect("not needed");
        assert_eq!(refused, ["Refused { what: \"REPLCONF ip-address\", reply: \"-ERR what?\" }"]);
        assert!(said(&mut link) == ["REPLCONF rdb-channel 0"] && link.is_greeting());
        assert_eq!(talk(&mut link, &[b"+OK\r\n+OK\r\n"]), Ok(vec![]));
        assert_eq!(said(&mut link), [format!("PSYNC {ID} 43")]);
        let other = "f".repeat(40);
        assert_eq!(
            talk(&mut link, &[b"\n\n+CONTINUE ", other.as_bytes(), b"\r\n*1\r\n", b"$4"]),
            Ok(vec![format!("Continue(Some({other}))"), "stream *1\r\n$4".to_string()])
        );
    }

    #[test]
    fn a_replica_that_names_its_copy_is_told_one_term() {
        let copy = Some(CopyFacts { node: ID.to_owned(), copy: 5, lease_ms: 100 });
        let mut link = greeted(Greeting { copy, ..Greeting::default() });
        assert_eq!(
            talk(&mut link, &[b"+TERM 7 2\r\n"]),
            Ok(vec!["Term(Term { record: 7, number: 2 })".into()])
        );
        for mut link in [link, greeted(Greeting::default())] {
            assert!(matches!(talk(&mut link, &[b"+TERM 7 3\r\n"]), Err(LinkError::Unexpected(_))));
        }
    }

    #[test]
    fn a_payload_of_known_length() {
        let mut link = greeted(Greeting::default());
        assert_eq!(said(&mut link), ["PSYNC ? -1"]);
        let start = format!("+FULLRESYNC {ID} 17\r\n\n\n$9\r\nREDIS");
        assert_eq!(
            talk(&mut link, &[start.as_bytes(), b"0011*1\r\n"]).expect("all is well"),
            [
                &format!("FullSync({ID}, 17)"),
                "Payload(Some(9))",
                "snapshot REDIS0011",
                "SnapshotEnds",
                "stream *1\r\n"
            ]
        );
    }

    #[test]
    fn what_cannot_go_on() {
        let refuses = |line: &[u8]| talk(&mut greeted(Greeting::default()), &[line]).expect_err("it ends");
        assert!(matches!(refuses(b"-LOADING Redis is loading\r\n"), LinkError::Later(_)));
        assert!(matches!(refuses(b"-NOMASTERLINK Can't SYNC\r\n"), LinkError::Later(_)));
        assert!(matches!(refuses(b"-ERR unknown command\r\n"), LinkError::Psync(_)));
        assert!(matches!(refuses(b"+FULLRESYNC abc 1\r\n"), LinkError::Unexpected(_)));
        assert!(matches!(refuses(&[b'x'; 5000]), LinkError::Unexpected(_)));
        let start = format!("+FULLRESYNC {ID} 17\r\n");
        assert!(matches!(refuses(format!("{start}-ERR no\r\n").as_bytes()), LinkError::Aborted(_)));
        assert!(matches!(refuses(format!("{start}$-1\r\n").as_bytes()), LinkError::Unexpected(_)));
        assert!(matches!(refuses(format!("{start}$EOF:short\r\n").as_bytes()), LinkError::Unexpected(_)));
        let mut link = Link::new(Greeting { login: Some(Login::new(None, b"x")), ..Greeting::default() });
        assert!(matches!(talk(&mut link, &[b"-BUSY x\r\n"]), Err(LinkError::Ping(_))));
        assert_eq!(talk(&mut Link::new(Greeting::default()), &[b"-MISCONF x\r\n"]), Ok(vec![]));
        let mut link = Link::new(Greeting { login: Some(Login::new(None, b"x")), ..Greeting::default() });
        assert!(matches!(talk(&mut link, &[b"+PONG\r\n-WRONGPASS\r\n"]), Err(LinkError::Auth(_))));
    }

    proptest! {
        /// A marked payload comes out whole however it is cut, as long as a piece ends with the mark.
        #[test]
        fn a_marked_payload(
            payload in prop::collection::vec(any::<u8>(), 0..300),
            cuts in prop::collection::vec(0_usize..400, 0..12),
        ) {
            let mut link = greeted(Greeting::default());
            // No part of this mark looks like its beginning. Otherwise a payload that ends in such a part would seem to
            // end early.
            let mark = format!("m{}", "k".repeat(MARK - 1));
            let start = format!("+FULLRESYNC {ID} 17\r\n$EOF:{mark}\r\n");
            let bytes = [&payload[..], mark.as_bytes()].concat();
            let mut cuts: Vec<usize> = cuts.into_iter().map(|cut| cut.min(bytes.len())).collect();
            cuts.extend([0, bytes.len()]);
            cuts.sort_unstable();
            let mut pieces = vec![start.as_bytes()];
            pieces.extend(cuts.windows(2).map(|cut| &bytes[cut[0]..cut[1]]));
            let (mut read, mut ended) = (Vec::new(), false);
            for mut piece in pieces {
                while let Some(event) = link.next(&mut piece).expect("all is well") {
                    match event {
                        Event::Snapshot(bytes) => read.extend_from_slice(bytes),
                        Event::SnapshotEnds => ended = true,
                        _ => {}
                    }
                }
            }
            prop_assert!(ended);
            prop_assert_eq!(read, payload);
            prop_assert_eq!(link.next(&mut &b"x"[..]), Ok(Some(Event::Stream(b"x"))));
        }
    }
}
