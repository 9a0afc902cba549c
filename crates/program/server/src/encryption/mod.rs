//! What all threads of a node share of TLS: the contexts in force, and the log of failed handshakes.
//!
//!     admin executor --replace--> Tls <--contexts, once for each connection-- cores, hub, bus
//!
//! 1. Only the admin executor replaces the contexts, and it does so before it publishes the configuration that goes with them.
//! 2. Contexts stay when TLS is turned off, so a listener that is about to close always finds some.
//!
//! Not here: sessions of clients (`core::encrypted`) and of other nodes (`control`).

mod settings;
mod throttle;

pub use settings::{Loaded, is_wanted};

use config::{Config, TlsUserField};
use state::facts::{CertificateFacts, Certificates};
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use throttle::Throttle;
use tls::{Contexts, NameField, Session, Summary};

/// The TLS of a node.
pub struct Tls {
    loaded: Mutex<Option<Arc<Loaded>>>,
    /// How often contexts were put in force.
    loads: AtomicU64,
    failures: Mutex<Throttle>,
    /// What INFO shows of the contexts.
    shown: Arc<Certificates>,
}

impl Tls {
    /// Makes the TLS of a node that has no contexts yet.
    pub(crate) fn new(shown: Arc<Certificates>) -> Tls {
        Tls { loaded: Mutex::default(), loads: 0.into(), failures: Mutex::default(), shown }
    }

    /// Returns the contexts in force. There are some if the configuration [wants](is_wanted) them.
    pub fn contexts(&self) -> Option<Contexts> {
        self.loaded().map(|loaded| loaded.contexts.clone())
    }

    /// Returns the contexts in force, with what they were made of.
    pub(crate) fn loaded(&self) -> Option<Arc<Loaded>> {
        lock(&self.loaded).clone()
    }

    /// Returns a number that changes when open sessions have new CAs to follow.
    pub(crate) fn loads(&self) -> u64 {
        self.loads.load(Ordering::Acquire)
    }

    /// Puts new contexts in force. Open connections keep their certificates, and end if the new CAs do not trust their peers.
    pub(crate) fn replace(&self, loaded: Loaded) {
        loaded.warnings(runtime::clock::unix_ms()).iter().for_each(|warning| tracing::warn!("{warning}"));
        let Contexts { own, as_client, ca, .. } = loaded.contexts.clone();
        let facts = |it: Summary| CertificateFacts { serial: it.serial, expires_s: it.not_after_s };
        self.shown.set([Some(own), as_client, ca].map(|summary| summary.map(facts)));
        let loaded = Arc::new(loaded);
        let former = lock(&self.loaded).replace(Arc::clone(&loaded));
        if let Some(former) = former {
            former.contexts.give_way_to(&loaded.contexts);
        }
        self.loads.fetch_add(1, Ordering::Release);
    }

    /// Logs "`what` (`peer`): `why`", such as "TLS handshake with a client failed (10.0.0.7:4711): the peer's certificate
    /// has expired". Further failures with the same `what` and `why` are only counted for some seconds.
    pub fn log_failure(&self, what: &str, peer: impl Display, why: impl Display) {
        let why = why.to_string();
        if lock(&self.failures).admit(format!("{what}: {why}"), runtime::clock::mono_us()) {
            tracing::warn!("{what} ({peer}): {why}");
        }
    }

    /// Logs how many failures were only counted. The admin executor calls this each second.
    pub(crate) fn log_counted_failures(&self) {
        let counted = lock(&self.failures).take_ended(runtime::clock::mono_us());
        for (text, count) in counted {
            tracing::warn!("{text} ({count} more in {} seconds)", throttle::QUIET_US / 1_000_000);
        }
    }
}

/// Returns the names in a client's certificate that may be those of its user (`tls-auth-clients-user`).
pub fn names_of_user(session: &Session, config: &Config) -> Vec<String> {
    match config.tls_auth_clients_user() {
        TlsUserField::Off => Vec::new(),
        TlsUserField::Cn => session.peer_names(NameField::CommonName),
        TlsUserField::Uri => session.peer_names(NameField::Uri),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
