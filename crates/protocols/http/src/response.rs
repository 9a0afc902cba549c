//! Responses, and the headers that all of them have.

use std::borrow::Cow;
use std::fmt::Display;

/// Tells browsers to keep a response from all other sites, to run only this port's own scripts, and to store nothing.
const PROTECTION: &str = "Cache-Control: no-store\r\n\
    Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n\
    Cross-Origin-Resource-Policy: same-origin\r\n\
    Referrer-Policy: no-referrer\r\n\
    X-Content-Type-Options: nosniff\r\n\
    X-Frame-Options: DENY\r\n";

/// The status of a response.
#[allow(missing_docs, reason = "the names are those of HTTP")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Ok,
    BadRequest,
    Unauthorized,
    Forbidden,
    NotFound,
    MethodNotAllowed,
    RequestTimeout,
    ContentTooLarge,
    HeadersTooLarge,
    Unavailable,
}

impl Status {
    /// Returns the end of the status line, with the header that the status needs.
    fn lines(self) -> &'static str {
        match self {
            Status::Ok => "200 OK",
            Status::BadRequest => "400 Bad Request",
            Status::Unauthorized => {
                "401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"Ringslot\", charset=\"UTF-8\""
            }
            Status::Forbidden => "403 Forbidden",
            Status::NotFound => "404 Not Found",
            Status::MethodNotAllowed => "405 Method Not Allowed\r\nAllow: GET, HEAD",
            Status::RequestTimeout => "408 Request Timeout",
            Status::ContentTooLarge => "413 Content Too Large",
            Status::HeadersTooLarge => "431 Request Header Fields Too Large",
            Status::Unavailable => "503 Service Unavailable",
        }
    }
}

/// A response.
#[derive(Debug)]
pub struct Response {
    status: Status,
    content_type: &'static str,
    body: Cow<'static, [u8]>,
}

impl Response {
    /// Makes a response with the status 200.
    pub fn ok(content_type: &'static str, body: impl Into<Cow<'static, [u8]>>) -> Response {
        Response { status: Status::Ok, content_type, body: body.into() }
    }

    /// Makes a response with one line of plain text.
    pub fn text(status: Status, line: impl Display) -> Response {
        Response {
            status,
            content_type: "text/plain; charset=utf-8",
            body: format!("{line}\n").into_bytes().into(),
        }
    }

    /// Returns the status.
    pub fn status(&self) -> Status {
        self.status
    }

    /// Returns the bytes to send: without the body if the request was HEAD, and with a notice if the connection ends.
    pub fn encode(&self, is_head: bool, keeps_alive: bool) -> Vec<u8> {
        let Response { status, content_type, body } = self;
        let head = format!(
            "HTTP/1.1 {}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n{PROTECTION}{}\r\n",
            status.lines(),
            body.len(),
            if keeps_alive { "" } else { "Connection: close\r\n" }
        );
        [head.as_bytes(), if is_head { &[] } else { body }].concat()
    }
}
