//! The admin port: HTTP for Prometheus, probes and the console, on an executor that does nothing else.
//!
//! ```text
//!     accept --> connection --> routes --> /health/*   asks every core, as `ringslot health` does
//!                                  '-- login --> /metrics, console --> Client --inquiry--> a core
//! ```
//!
//! 1. The port only reads, and only what ACL allows the user of the request.
//! 2. Everything has a bound: connections, requests that are worked on, the time for each step, and the inquiries that the
//!    cores have. So the cores notice no more of this port than of a few clients.
//! 3. Without `admin-port` there is no thread and no socket.
//!
//! Not here: the syntax of HTTP and the checks against web pages (`http`), and the names of metrics (`metrics`).

mod client;
mod connection;
mod console;
mod login;
mod node;
mod routes;
mod turns;

pub use client::{Asker, Client};
pub use node::Node;

use crate::assembly::Access;
use crate::listening;
use http::Roster;
use routes::Routes;
use runtime::control::{Ctx, ListenOptions, Task, TcpListener, spawn_executor};
use state::facts::NodeFacts;
use std::cell::RefCell;
use std::error::Error;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// The most connections. One more ends another one ([`Roster`]).
const MOST_CONNECTIONS: usize = 64;
/// The files that the port may have open: its connections, some for listeners and its executor, and those of the console.
pub const FILES: u64 = MOST_CONNECTIONS as u64 + 16 + console::FILES;
/// The pause after a connection could not be accepted, as when the process has too many open files.
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// What the tasks of the executor share.
struct Port {
    node: Rc<Node>,
    routes: Routes,
    has_tls: bool,
    /// To drop a task closes its connection.
    connections: RefCell<Roster<Task<()>>>,
}

/// Opens the admin port, if the configuration has one. Its thread ends with the
/// process. Fails if an address cannot be used.
pub fn start(access: Access, facts: Arc<NodeFacts>) -> Result<(), Box<dyn Error>> {
    let config = access.config.get();
    let (number, has_tls) = (config.admin_port(), config.admin_tls());
    if number == 0 {
        return Ok(());
    }
    let failed = |why: String| format!("Failed listening on port {number} (admin-port), aborting. {why}");
    let addresses =
        listening::addresses(config.admin_bind(), number, &[], listening::AT_START).map_err(failed)?;
    if addresses.is_empty() {
        return Err(failed("admin-bind has no address of this machine.".into()).into());
    }
    let (tell, told) = mpsc::channel();
    spawn_executor("http", runtime::Backend::Epoll, move |cx| async move {
        let node = Node::start(cx.clone(), access, facts);
        let connections = RefCell::new(Roster::new(MOST_CONNECTIONS));
        let port = Rc::new(Port { routes: Routes::new(&node), node, has_tls, connections });
        let listening = addresses.into_iter().try_for_each(|address| {
            let listener = cx.listen(address, ListenOptions::default())?;
            tracing::info!("The admin port is at http{}://{address}/", if has_tls { "s" } else { "" });
            cx.spawn_kept(accept(cx.clone(), Rc::clone(&port), listener));
            std::io::Result::Ok(())
        });
        tell.send(listening).unwrap_or_default();
        std::future::pending().await
    })?;
    Ok(told.recv()?.map_err(|error| failed(state::error::reason(&error)))?)
}

/// Gives each connection of a listener a task.
async fn accept(cx: Ctx, port: Rc<Port>, listener: TcpListener) {
    loop {
        let Ok(socket) = listener.accept().await else {
            cx.sleep(PAUSE_AFTER_ERROR).await;
            continue;
        };
        let (peer, own) = (socket.peer_addr().ip(), Rc::clone(&port));
        let serve = |id| async move {
            connection::serve(&own, id, socket).await;
            own.connections.borrow_mut().remove(id);
        };
        port.connections.borrow_mut().admit(peer, |id| cx.spawn(serve(id)));
        // A request that has come is answered before a flood of connections can end its own.
        cx.yield_now().await;
    }
}
