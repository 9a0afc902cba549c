//! The configuration in force, for threads that get no message about it.

use config::Config;
use std::sync::{Arc, Mutex, PoisonError};

/// The last configuration that the admin executor has published. It is here before any client hears of the change.
pub struct Published(Mutex<Arc<Config>>);

impl Published {
    /// Begins with the configuration of the start.
    pub fn new(config: Arc<Config>) -> Published {
        Published(Mutex::new(config))
    }

    /// Returns the configuration.
    pub fn get(&self) -> Arc<Config> {
        Arc::clone(&self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn set(&self, config: Arc<Config>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = config;
    }
}
