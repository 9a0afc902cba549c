//! Reads anything as the state of RELAY, and as what a primary sends to a relay.

use commands::carried;
use config::Config;
use relay::{Account, Output, Relays, Route};
use resp::{Protocol, Reply};
use state::clients::Session;
use state::facts::NodeFacts;

const CLIENT: u64 = 1;
const LINK: u64 = 2;

/// Checks that a state which is accepted can be carried on unchanged, and that no cut changes what a client gets.
pub fn check(input: &[u8]) {
    if let Some(state) = carried_on(input) {
        assert_eq!(carried_on(&state), Some(state));
    }
    if !input.starts_with(b"-") {
        assert_eq!(replies(input, 1), replies(input, input.len().max(1)));
    }
}

fn carried_on(state: &[u8]) -> Option<Vec<u8>> {
    let (config, mut reply) = (Config::default(), Reply::new(Protocol::Resp2));
    let session =
        carried::restore(state, &Session::nobody(), (&config, &NodeFacts::default()), 0, &mut reply).ok()?;
    carried::state_of(&session, &config).filter(|_| !session.peer.is_empty() && !session.local.is_empty())
}

/// Returns what a client gets when these bytes come on its link, in pieces of this size.
fn replies(bytes: &[u8], size: usize) -> Vec<u8> {
    let (mut relays, mut got) = (Relays::default(), Vec::new());
    relays.set_route(Route::At("host".into(), 1), 1, 0);
    relays.handle_client(CLIENT, Account::default(), 0);
    relays.flush(0);
    relays.handle_dialed(1, Ok((LINK, ([10, 0, 0, 1], 40_000).into())), 0);
    relays.flush(0);
    bytes.chunks(size).for_each(|piece| relays.handle_received(LINK, piece, 0));
    relays.flush(0);
    while let Some(output) = relays.poll_output() {
        if let Output::Send(CLIENT, bytes, _) = output {
            got.extend(bytes);
        }
    }
    got
}
