//! The console: the page at `/`, and what it asks for.

use super::{Client, Node};
use http::{Request, Response};
use std::rc::Rc;

/// The paths of the console.
pub struct Console;

impl Console {
    /// Starts the console.
    pub fn start(_node: &Rc<Node>) -> Console {
        Console
    }

    /// Returns the response to a request that has passed the login, or `None` if the path is unknown.
    pub async fn answer(&self, _request: &Request, _client: &Client) -> Option<Response> {
        None
    }
}
