//! A load that increments many keys at a time, and tolerates nothing but redirections.
//!
//! If a write was lost or done twice, the next increment of its key has a wrong result. So one more increment of all
//! keys checks all earlier ones. This load keeps one number for each key, where a [`crate::history::History`] would grow with
//! each write.

use std::ops::Range;

use crate::reply::Value;
use crate::router::{Request, Router, command};

/// The keys of one client.
pub struct Counters {
    router: Router<'static>,
    /// The INCR of each key.
    requests: Vec<Request>,
    counts: Vec<i64>,
}

impl Counters {
    /// Makes a client for keys that do not exist yet, in a cluster that has a node at this port.
    pub fn new(port: u16, names: impl IntoIterator<Item = String>) -> Counters {
        let requests: Vec<_> = names.into_iter().map(|name| Request::of(command(&["INCR", &name]))).collect();
        Counters { router: Router::to(&[port]), counts: vec![0; requests.len()], requests }
    }

    /// Returns how many keys there are.
    pub fn len(&self) -> usize {
        self.counts.len()
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Increments the keys with these numbers by one. Panics at any error, and if a count is wrong.
    #[track_caller]
    pub fn count_up(&mut self, keys: Range<usize>) {
        for (key, answer) in keys.clone().zip(self.router.follow(&self.requests[keys])) {
            let name = self.requests[key].commands[0][1].escape_ascii();
            let reply = answer.success().unwrap_or_else(|error| panic!("{name}: {error}"));
            self.counts[key] += 1;
            assert_eq!(reply, Value::Integer(self.counts[key]), "{name}: a write is lost or done twice");
        }
    }
}
