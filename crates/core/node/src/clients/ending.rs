//! Closes a connection, and frees its buffers. `stage.rs` has the states between an open connection and its end.

use crate::connection::stage::Stage;
use crate::connection::{Connection, Whereabouts};
use crate::outbox::Outbox;
use crate::output::Output;
use crate::table;
use cluster::LogLevel;
use engine::Engine;
use std::sync::Arc;

/// Buffers above this size are let go in steps: one of them takes the kernel a millisecond.
const LARGE_BUFFER: usize = 8 * 1024 * 1024;

impl Connection {
    /// Closes the connection at once. Nothing more is read, and its replies are dropped.
    pub(crate) fn end(&mut self, engine: &mut Engine, outbox: &mut Outbox) {
        let was_lost = matches!(std::mem::replace(&mut self.stage, Stage::Ended), Stage::Lost { .. });
        if self.runs_here() {
            self.whereabouts = Whereabouts::Ready;
        }
        self.drop_buffers(engine);
        if !was_lost {
            outbox.ask(Output::Close(self.id));
        }
    }

    /// Drops the input that has not run, and the replies.
    pub(crate) fn drop_buffers(&mut self, engine: &mut Engine) {
        free_buffer(self.input.take(), engine);
        self.drop_replies(engine);
    }

    /// Drops the replies and pushes that are not sent.
    pub(crate) fn drop_replies(&mut self, engine: &mut Engine) {
        self.in_flight = 0;
        self.unsent = Default::default();
        free_buffer(self.out.take_segments().into_parts().0, engine);
    }

    /// Drops a large value whose rest will never come, and the command that it belongs to.
    pub(crate) fn drop_unfinished_value(&mut self) {
        if self.big.take().is_some() {
            self.input.take();
        }
    }

    /// Writes a line about this client to the log file.
    pub(crate) fn log(&self, level: LogLevel, what: &str, outbox: &mut Outbox) {
        let session = &self.session;
        let shown =
            |name| if outbox.hides_user_data { commands::problems::REDACTED.as_bytes() } else { name };
        let text = format!(
            "{what}: id={} addr={} laddr={} name={} db={} qbuf={} omem={} cmd={}",
            session.id,
            session.peer,
            session.local,
            String::from_utf8_lossy(session.name.as_deref().map(shown).unwrap_or_default()),
            session.db,
            self.query_bytes(),
            self.output_bytes(),
            table().name_at(session.last_command).unwrap_or("NULL"),
        );
        outbox.log(level, text);
    }
}

/// Frees a buffer. A large one is freed in steps.
pub(crate) fn free_buffer(buffer: Vec<u8>, engine: &mut Engine) {
    if buffer.capacity() > LARGE_BUFFER {
        engine.keyspace.discard_buffer(Arc::new(buffer));
    }
}
