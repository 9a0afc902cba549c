//! Gives each request its response.

use super::console::Console;
use super::login::{Peer, log_in};
use super::turns::Turns;
use super::{Client, Node};
use crate::health::Verdict;
use futures_lite::future::zip;
use http::{Request, Response, Status};
use metrics::Scrape;
use std::rc::Rc;
use std::time::Duration;

/// The most requests that are worked on at once. Probes and refusals do not count.
const AT_ONCE: usize = 8;
/// The time for a response, with the wait for its turn.
const TO_ANSWER: Duration = Duration::from_secs(5);

/// The paths of the admin port.
pub struct Routes {
    node: Rc<Node>,
    console: Console,
    turns: Turns,
}

impl Routes {
    pub fn new(node: &Rc<Node>) -> Routes {
        Routes { node: Rc::clone(node), console: Console::start(node), turns: Turns::new(AT_ONCE) }
    }

    /// Returns the response to a request. Calls `has_logged_in` if the request passes the login.
    pub async fn answer(&self, request: &Request, peer: &Peer, has_logged_in: impl FnOnce()) -> Response {
        let config = self.node.config();
        let names = config.admin_hosts().iter().map(Vec::as_slice).chain(config.cluster_announce_hostname());
        if let Err(refusal) = http::guard(request, names) {
            return refusal;
        }
        let client = match request.path() {
            "/health/live" => return health(self.node.health().await, |_| true),
            "/health/ready" => return health(self.node.health().await, Verdict::is_ready),
            _ => match log_in(&self.node, request, peer) {
                Ok(client) => client,
                Err(refusal) => return refusal,
            },
        };
        has_logged_in();
        let late =
            || Response::text(Status::Unavailable, format_args!("There is no answer within {TO_ANSWER:?}."));
        self.node.cx.timeout(TO_ANSWER, self.work(request, &client)).await.unwrap_or_else(late)
    }

    async fn work(&self, request: &Request, client: &Client) -> Response {
        let _turn = self.turns.take().await;
        let response = match request.path() {
            "/metrics" => Some(self.metrics(client).await),
            _ => self.console.answer(request, client).await,
        };
        response.unwrap_or_else(|| Response::text(Status::NotFound, "There is no such page."))
    }

    /// Returns the metrics. Each part needs the right to the command that shows the same.
    async fn metrics(&self, client: &Client) -> Response {
        if !client.may(&[b"INFO", b"everything"]) {
            return Response::text(Status::Forbidden, "This user may not run INFO.");
        }
        let cluster_info = async {
            match self.node.config().cluster_enabled() {
                true => client.call(&[b"CLUSTER", b"INFO"]).await,
                false => resp::Response::Null,
            }
        };
        let (report, (cluster_info, verdict)) =
            zip(client.report(), zip(cluster_info, self.node.health())).await;
        let scrape = Scrape {
            report: report.as_ref().ok(),
            is_ready: verdict.is_some_and(Verdict::is_ready),
            is_busy: self.node.facts.scripts.stuck().is_some(),
            is_witness: self.node.config().cluster_witness(),
            cluster_info: match &cluster_info {
                resp::Response::Text(text) => std::str::from_utf8(text).unwrap_or_default(),
                _ => "",
            },
            shows_slow_log: client.may(&[b"SLOWLOG", b"LEN"]),
            shows_histograms: client.may(&[b"LATENCY", b"HISTOGRAM"]),
        };
        Response::ok(metrics::CONTENT_TYPE, scrape.text().into_bytes())
    }
}

/// Returns the line of `ringslot health`, with the status 200 if the verdict is good.
fn health(verdict: Option<Verdict>, is_good: fn(Verdict) -> bool) -> Response {
    match verdict {
        Some(verdict) if is_good(verdict) => Response::text(Status::Ok, verdict),
        Some(verdict) => Response::text(Status::Unavailable, verdict),
        None => Response::text(Status::Unavailable, "not alive: a core does not answer"),
    }
}
