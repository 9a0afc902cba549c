//! Prints the log of simulated nodes on standard error, with the node's host and the simulated time.

use runtime::simulated::running_host;
use std::fmt::{Debug, Write};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::{Layer, Registry};

/// Starts the log. Panics if it was started before.
pub fn start() {
    let lines = Registry::default().with(Lines);
    tracing::subscriber::set_global_default(lines).expect("nobody has begun before");
}

struct Lines;

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = Text(String::new());
        event.record(&mut text);
        if let Some((host, now_us)) = running_host() {
            eprintln!("{:10.3} host {}: {}", now_us as f64 / 1e6, host.0, text.0);
        }
    }
}

struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => write!(self.0, "{value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}
