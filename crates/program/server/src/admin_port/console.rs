//! Serves the console: the files of its page, and the JSON that the page asks for.
//!
//! ```text
//!     /api/nodes, history, slots, keys, clients --> the user's Viewer --> Peers --> all nodes, as that user
//!     /api/browse, value                        --> the same, for one node at a time, and nothing is kept
//!     /api/timeline                             --> the Recorder, which watches this node all the time
//! ```
//!
//! 1. Users share nothing that came from a node: each login has its own cache and its own connections. A change of the users
//!    makes them start anew.
//! 2. The timeline and the archive of histories are the exceptions. A user sees them who may list the nodes, or run STATSHISTORY.
//! 3. Values, and the arguments of slow commands, need a login with a password, or `admin-show-values yes`. A web browser sends no
//!    password until it is refused, so `/login` is the page for those who have shown one.
//!
//! Not here: what the replies mean, and the page (the crate `console`).

mod peers;
mod recorder;
mod rights;
mod viewer;

pub use peers::FILES;

use super::{Client, Node};
use console::browser::Search;
use console::browser::value::Lookup;
use http::{Request, Response, Status};
use peers::Peers;
use recorder::Records;
use rights::{Identity, has_shown_password, sees_values};
use runtime::clock;
use runtime::control::Ctx;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use viewer::{Json, Subject, Viewer};

/// The most logins whose figures are kept. One more displaces the one that has not asked for longest.
const MOST_VIEWERS: usize = 8;
/// For how long the figures and the password of a login are kept at least, after its last request.
const KEPT_FOR: Duration = Duration::from_secs(300);

/// The console of this node.
pub struct Console {
    node: Rc<Node>,
    peers: Rc<Peers>,
    records: Rc<Records>,
    /// The viewer that has asked last is the last.
    viewers: Used<Rc<Viewer>>,
}

/// Things with the time of their last use, on the monotonic clock.
type Used<T> = Rc<RefCell<Vec<(u64, T)>>>;

impl Console {
    /// Makes the console, and starts the tasks that keep its history and its timeline.
    pub fn start(node: &Rc<Node>) -> Console {
        let (peers, viewers) = (Peers::start(node), Rc::default());
        node.cx.spawn_kept(drop_unused(node.cx.clone(), Rc::clone(&viewers), KEPT_FOR));
        Console { node: Rc::clone(node), records: recorder::start(node, &peers), peers, viewers }
    }

    /// Returns the response to a request of a user, or `None` if the console has no such path.
    pub async fn answer(&self, request: &Request, client: &Client) -> Option<Response> {
        let subject = match request.path() {
            "/api/nodes" => Subject::Nodes,
            "/api/timeline" => Subject::Timeline,
            "/api/history" => Subject::History(request.query("node")),
            "/api/slots" => Subject::Slots,
            "/api/keys" => Subject::Keys,
            "/api/clients" => Subject::Clients(request.query("node")),
            "/api/browse" => return Some(self.search(request, client).await),
            "/api/value" => return Some(self.value(request, client).await),
            "/login" if has_shown_password(client, &self.node.config()) => return file("/"),
            "/login" => {
                return Some(Response::text(
                    Status::Unauthorized,
                    "Log in as an ACL user that has a password.",
                ));
            }
            path => return file(path),
        };
        Some(respond(self.viewer(client).json(subject, client, &self.records).await))
    }

    async fn search(&self, request: &Request, client: &Client) -> Response {
        match Search::new(&request.query("pattern").unwrap_or_default(), request.query("cursor").as_deref()) {
            Ok(search) => respond(self.viewer(client).search(search, client).await),
            Err(why) => Response::text(Status::BadRequest, why),
        }
    }

    async fn value(&self, request: &Request, client: &Client) -> Response {
        if !sees_values(client, &self.node.config()) {
            let why = "Values are shown only after a login with a password, or with admin-show-values yes.";
            return Response::text(Status::Forbidden, why);
        }
        let [db, key] = ["db", "key"].map(|name| request.query(name));
        match Lookup::new(db.as_deref().unwrap_or("0"), &key.unwrap_or_default()) {
            Ok(lookup) => respond(self.viewer(client).value(lookup, client).await),
            Err(why) => Response::text(Status::BadRequest, why),
        }
    }

    fn viewer(&self, client: &Client) -> Rc<Viewer> {
        let config = self.node.config();
        let identity = Identity::of(client, &config);
        let mut viewers = self.viewers.borrow_mut();
        let viewer = match viewers.iter().position(|(_, viewer)| *viewer.identity == identity) {
            Some(at) => viewers.remove(at).1,
            None => Rc::new(Viewer::new(identity, Rc::clone(&self.node), Rc::clone(&self.peers))),
        };
        if viewers.len() == MOST_VIEWERS {
            viewers.remove(0);
        }
        viewers.push((clock::mono_us(), Rc::clone(&viewer)));
        viewer
    }
}

fn file(path: &str) -> Option<Response> {
    console::page::find(path).map(|file| Response::ok(file.content_type, file.text.as_bytes()))
}

fn respond(json: Json) -> Response {
    match json {
        Ok(json) => Response::ok("application/json", json),
        Err(refusal) if refusal.contains("NOPERM") => Response::text(Status::Forbidden, refusal),
        Err(reason) => Response::text(Status::Unavailable, reason),
    }
}

/// Drops, again and again, the things that have not been used for this time.
async fn drop_unused<T>(cx: Ctx, things: Used<T>, time: Duration) {
    loop {
        let looked_us = clock::mono_us();
        cx.sleep(time).await;
        things.borrow_mut().retain(|(used_us, _)| *used_us >= looked_us);
    }
}
