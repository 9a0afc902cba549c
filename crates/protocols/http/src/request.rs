//! Reads requests from the bytes of a connection.

use crate::{Response, Status};
use base64::Engine;

/// The most bytes of a request. Browsers send the cookies of all other programs on the same host.
const MOST_BYTES: usize = 16 << 10;
/// The most headers of a request.
const MOST_HEADERS: usize = 100;
/// How often one request is parsed at most. Each try begins at the first byte, and follows the end of a line.
const MOST_TRIES: usize = MOST_HEADERS + 8;

/// A request with the method GET or HEAD.
#[derive(Debug)]
pub struct Request {
    is_head: bool,
    keeps_alive: bool,
    path: String,
    query: String,
    /// The names are in lower case.
    headers: Vec<(String, String)>,
}

/// The name and the password of Basic authentication.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The name of the user. It may be empty.
    pub user: Vec<u8>,
    /// The password.
    pub password: Vec<u8>,
}

impl Request {
    /// Returns the path as it was sent, without the query.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the decoded value of the first parameter with this name.
    pub fn query(&self, name: &str) -> Option<String> {
        let mut parameters = form_urlencoded::parse(self.query.as_bytes());
        parameters.find(|(found, _)| found == name).map(|(_, value)| value.into_owned())
    }

    /// Returns the value of the first header with this name, which is given in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found == name).map(|(_, value)| value.as_str())
    }

    /// Whether the method is HEAD.
    pub fn is_head(&self) -> bool {
        self.is_head
    }

    /// Whether the client may send another request on its connection.
    pub fn keeps_alive(&self) -> bool {
        self.keeps_alive
    }

    /// Returns the login, if the request has one. Fails if the header is not one of Basic authentication.
    pub fn login(&self) -> Result<Option<Login>, Response> {
        let read = |header: &str| {
            let (_, encoded) = header.split_once(' ').filter(|(way, _)| way.eq_ignore_ascii_case("basic"))?;
            let both = base64::engine::general_purpose::STANDARD.decode(encoded.trim()).ok()?;
            let colon = both.iter().position(|&byte| byte == b':')?;
            Some(Login { user: both[..colon].to_vec(), password: both[colon + 1..].to_vec() })
        };
        let refusal = || Response::text(Status::Unauthorized, "Use Basic authentication, with an ACL user.");
        self.header("authorization").map(|header| read(header).ok_or_else(refusal)).transpose()
    }

    fn of(parsed: &httparse::Request<'_, '_>) -> Result<Request, Response> {
        let bad = |why| Err(Response::text(Status::BadRequest, why));
        let is_head = match parsed.method {
            Some("GET") => false,
            Some("HEAD") => true,
            _ => {
                return Err(Response::text(
                    Status::MethodNotAllowed,
                    "This port only reads: use GET or HEAD.",
                ));
            }
        };
        let Some(target) = parsed.path.filter(|target| target.starts_with('/')) else {
            return bad("The target must be a path: this is no proxy.");
        };
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let own = |header: &httparse::Header<'_>| {
            (header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).trim().to_owned())
        };
        let headers: Vec<_> = parsed.headers.iter().map(own).collect();
        let all = |name: &'static str| headers.iter().filter(move |it| it.0 == name).map(|it| it.1.as_str());
        let is_old = parsed.version == Some(0);
        // A proxy in front must not be able to see other requests, or another host, than this port does.
        if all("transfer-encoding").count() > 0 || all("content-length").any(|length| length != "0") {
            return Err(Response::text(Status::ContentTooLarge, "A request must have no body."));
        }
        if all("host").count() > 1 || all("host").count() == 0 && !is_old {
            return bad("A request must have one Host header.");
        }
        let mut options = all("connection").flat_map(|options| options.split(','));
        let keeps_alive = !is_old && !options.any(|option| option.trim().eq_ignore_ascii_case("close"));
        drop(options);
        Ok(Request { is_head, keeps_alive, path: path.into(), query: query.into(), headers })
    }
}

/// The bytes of a connection that are not yet a request.
#[derive(Debug, Default)]
pub struct Reader {
    bytes: Vec<u8>,
    /// How many of them the last try has seen.
    seen: usize,
    tries: usize,
}

impl Reader {
    /// Whether no byte of a further request has come.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Takes bytes of the connection. The caller asks [`Reader::poll_request`] before it gives more.
    pub fn handle_bytes(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Returns the next request, if it is complete. Fails with the response after which the connection has to be closed.
    pub fn poll_request(&mut self) -> Result<Option<Request>, Response> {
        let head = &self.bytes[..self.bytes.len().min(MOST_BYTES)];
        let too_large = || {
            let why = format_args!("A request may have {MOST_BYTES} bytes and {MOST_HEADERS} headers.");
            Err(Response::text(Status::HeadersTooLarge, why))
        };
        // The first bytes are tried at once, because those of another protocol may have no end of a line.
        if self.seen == 0 && !head.is_empty() || head[self.seen..].contains(&b'\n') {
            self.tries += 1;
            let mut headers = [httparse::EMPTY_HEADER; MOST_HEADERS];
            let mut parsed = httparse::Request::new(&mut headers);
            match parsed.parse(head) {
                Ok(httparse::Status::Complete(length)) => {
                    let request = Request::of(&parsed)?;
                    *self = Reader { bytes: self.bytes.split_off(length), ..Reader::default() };
                    return Ok(Some(request));
                }
                Ok(httparse::Status::Partial) => {}
                Err(httparse::Error::TooManyHeaders) => return too_large(),
                Err(_) => return Err(Response::text(Status::BadRequest, "This is no request of HTTP/1.1.")),
            }
        }
        self.seen = head.len();
        match self.seen == MOST_BYTES || self.tries > MOST_TRIES {
            true => too_large(),
            false => Ok(None),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<Option<Request>, Status> {
        let mut reader = Reader::default();
        reader.handle_bytes(bytes);
        reader.poll_request().map_err(|refusal| refusal.status())
    }

    /// Returns a GET with these lines of headers.
    pub(crate) fn get(headers: &[&str]) -> Request {
        let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
        read(format!("GET / HTTP/1.0\r\n{headers}\r\n").as_bytes()).unwrap().unwrap()
    }

    #[test]
    fn requests_are_the_same_in_pieces_of_any_size() {
        let bytes = b"GET /a?x=1&key=%3C+%ff HTTP/1.1\r\nHOST: h\r\n\r\nHEAD /b HTTP/1.1\r\nHost: h\r\nConnection: te, Close\r\n\r\n";
        for size in 1..=bytes.len() {
            let (mut reader, mut found) = (Reader::default(), Vec::new());
            for piece in bytes.chunks(size) {
                reader.handle_bytes(piece);
                while let Some(it) = reader.poll_request().unwrap() {
                    found.push((it.path().to_owned(), it.query("key"), it.is_head(), it.keeps_alive()));
                }
            }
            assert_eq!(
                found,
                [("/a".into(), Some("< \u{fffd}".into()), false, true), ("/b".into(), None, true, false)]
            );
            assert!(reader.is_empty());
        }
    }

    #[test]
    fn what_is_no_simple_read_is_refused() {
        for (bytes, status) in [
            (&b"POST / HTTP/1.1\r\nHost: h\r\n\r\n"[..], Status::MethodNotAllowed),
            (b"GET http://other/ HTTP/1.1\r\nHost: h\r\n\r\n", Status::BadRequest),
            (b"GET / HTTP/1.1\r\n\r\n", Status::BadRequest),
            (b"GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", Status::BadRequest),
            (
                b"GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\nContent-Length: 5\r\n\r\n",
                Status::ContentTooLarge,
            ),
            (b"GET / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n", Status::ContentTooLarge),
            (b"PRI * HTTP/2.0\r\n\r\n", Status::BadRequest),
            (b"*1\r\n$4\r\nPING\r\n", Status::BadRequest),
            (b"\x16\x03\x01", Status::BadRequest),
        ] {
            assert_eq!(read(bytes).err(), Some(status), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn bytes_headers_and_tries_are_bounded() {
        let of_length = |length: usize| format!("GET /{} HTTP/1.0\r\n\r\n", "a".repeat(length - 18));
        assert!(read(of_length(MOST_BYTES).as_bytes()).unwrap().is_some());
        assert_eq!(read(of_length(MOST_BYTES + 1).as_bytes()).err(), Some(Status::HeadersTooLarge));
        let many = format!("GET / HTTP/1.0\r\n{}\r\n", "a: b\r\n".repeat(MOST_HEADERS + 1));
        assert_eq!(read(many.as_bytes()).err(), Some(Status::HeadersTooLarge));
        let mut reader = Reader::default();
        let refused_at = (0..MOST_BYTES).find(|_| {
            reader.handle_bytes(b"\n");
            reader.poll_request().is_err()
        });
        assert_eq!(refused_at, Some(MOST_TRIES));
    }

    #[test]
    fn a_login_ends_its_name_at_the_first_colon() {
        let login = get(&["Authorization: basic YTpiOmM="]).login().unwrap().unwrap();
        assert_eq!((&login.user[..], &login.password[..]), (&b"a"[..], &b"b:c"[..]));
        assert!(get(&[]).login().unwrap().is_none());
        for other in ["Bearer YTpi", "Basic !", "Basic YQ==", ""] {
            let refusal = get(&[&format!("Authorization: {other}")]).login().err();
            assert_eq!(refusal.map(|refusal| refusal.status()), Some(Status::Unauthorized), "{other}");
        }
    }
}
