//! Puts new certificates in force while the node runs: after CONFIG SET, and by `tls-auto-reload-interval`. Files are read on
//! the executor's thread for blocking calls. If one of them cannot be used, the old certificates stay.

use crate::encryption::{self, Loaded, Tls};
use config::{Config, SetError};
use resp::Args;
use runtime::control::Ctx;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

/// Reads the files of the next configuration if `command` sets a `tls-*` directive, even to the value that it has.
pub async fn read_for(cx: &Ctx, next: &Config, command: Args<'_>) -> Result<Option<Loaded>, SetError> {
    let is_config = command.get(0).eq_ignore_ascii_case(b"config");
    let named = command.iter().skip(2).step_by(2).find(|name| config::is_about_tls(name));
    let Some(name) = named.filter(|_| is_config && encryption::is_wanted(next)) else { return Ok(None) };
    let config = next.clone();
    let read = cx.spawn_blocking(move || Loaded::read(&config)).await;
    read.map_err(|panic| panic.to_string()).flatten().map(Some).map_err(|why| {
        tracing::warn!("CONFIG SET: Failed to configure TLS: {why}");
        let name = String::from_utf8_lossy(name).to_lowercase();
        SetError::Failed { name, why: "Unable to update TLS configuration. Check server logs.".into() }
    })
}

/// Looks at the files from time to time.
#[derive(Default)]
pub struct Watch {
    /// Seconds since the last look.
    seconds: Cell<u64>,
    is_reading: Cell<bool>,
    /// Why the last look has failed. The log has each reason once.
    failure: RefCell<Option<String>>,
}

impl Watch {
    /// A second has passed.
    pub fn handle_second(self: &Rc<Watch>, cx: &Ctx, tls: &Arc<Tls>, config: &Config) {
        let interval_s = config.tls_auto_reload_interval();
        self.seconds.update(|seconds| seconds + 1);
        let is_due = interval_s != 0 && self.seconds.get() >= interval_s && encryption::is_wanted(config);
        if is_due && !self.is_reading.replace(true) {
            self.seconds.set(0);
            let (watch, inner, tls) = (Rc::clone(self), cx.clone(), Arc::clone(tls));
            cx.spawn_kept(async move {
                watch.look(&inner, &tls).await;
                watch.is_reading.set(false);
            });
        }
    }

    async fn look(&self, cx: &Ctx, tls: &Tls) {
        let Some(old) = tls.loaded() else { return };
        let source = Arc::clone(&old);
        let read = cx.spawn_blocking(move || source.read_if_changed().map_err(|why| why.to_string())).await;
        if !tls.loaded().is_some_and(|in_force| Arc::ptr_eq(&in_force, &old)) {
            // CONFIG SET has come in between.
            return;
        }
        let read = read.map_err(|panic| panic.to_string()).flatten();
        let before = self.failure.replace(read.as_ref().err().cloned());
        match read {
            Ok(Some(new)) => {
                tls.replace(new);
                tracing::info!("TLS files have changed, and are reloaded");
            }
            Err(why) if before.as_ref() != Some(&why) => {
                tracing::warn!("TLS files cannot be reloaded, so the old certificates stay: {why}")
            }
            _ => {}
        }
    }
}
