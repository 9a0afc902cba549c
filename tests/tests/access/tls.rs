//! Clients that come by TLS: their commands and replies, their certificates, and the node's.

mod bundles;
mod certificates;
mod chains;
mod ports;
mod revoking;
mod strangers;
mod traffic;

use ringslot_tests::certificates::Credentials;
use ringslot_tests::client::{Address, Client};
use ringslot_tests::server::Server;

const CORES: [usize; 2] = [1, 4];

/// Connects to a TLS port, and returns the client if it is served.
fn served(port: u16, credentials: &Credentials) -> Result<Client, String> {
    let mut client = Client::connect(&Address::Tls(port, credentials.clone())).map_err(|e| e.to_string())?;
    match client.try_call(&["PING"]).map_err(|e| e.to_string())?.text() {
        pong if pong == "PONG" => Ok(client),
        other => Err(other),
    }
}

/// Returns how many lines of the server's log have this text.
fn lines_with(server: &Server, text: &str) -> usize {
    server.log().lines().filter(|line| line.contains(text)).count()
}
