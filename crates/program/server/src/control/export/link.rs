//! The connection of an export to its target.

use super::Exports;
use crate::control::dial::Dialer;
use crate::control::snapshot::Item;
use crate::control::stream::{ReadHalf, WriteHalf};
use futures_lite::future::or;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use migration::FAREWELL;
use migration::export::Export;
use peer_client::{Purpose, login_of_node};
use runtime::mailbox::Receiver;
use std::cell::OnceCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

/// How long to wait for the connection, and for the handshake of TLS.
const CONNECTING: Duration = Duration::from_secs(10);
/// Bytes that are read at once. A target sends short messages only.
const READ: usize = 1024;

/// What the target gets in place of the rest of the queue, once the job has ended. Each item is whole commands.
pub(super) type LastWords = Rc<OnceCell<Vec<u8>>>;

impl Exports {
    /// Connects a job to its target, and serves the link until it ends.
    pub(super) async fn run_link(
        self: Rc<Self>,
        id: u64,
        (ip, port): (String, u16),
        items: Receiver<Item>,
        last_words: LastWords,
    ) {
        let dialer = Dialer::new(Purpose::Export, &self.env.cx, &self.env.config(), &self.env.tls);
        let (reader, writer) = match dialer.connect_to_ip(&ip, port, CONNECTING).await {
            Ok(stream) => stream.split(),
            Err(error) => {
                let message = format!("Unable to connect to target node: {error}");
                return self.with_job(id, |export, now_ms| export.fail(now_ms, &message));
            }
        };
        let login = login_of_node(&self.env.config());
        self.with_job(id, |export, now_ms| export.handle_connected(now_ms, login.as_ref()));
        let write = async {
            let _ = self.write(id, writer, items, &last_words).await;
            // The target may have told why it takes no more, or has yet to read why it gets no more.
            self.env.cx.sleep(FAREWELL).await
        };
        or(self.read(id, reader), write).await;
        self.with_job(id, Export::handle_closed);
    }

    async fn read(self: &Rc<Self>, id: u64, mut reader: ReadHalf) {
        let mut bytes = vec![0; READ];
        while let Ok(length @ 1..) = reader.read(&mut bytes).await {
            self.with_job(id, |export, now_ms| export.handle_bytes(now_ms, &bytes[..length]));
        }
    }

    async fn write(
        self: &Rc<Self>,
        id: u64,
        mut writer: WriteHalf,
        mut items: Receiver<Item>,
        last_words: &LastWords,
    ) -> io::Result<()> {
        while let Some(item) = items.recv().await.filter(|_| last_words.get().is_none()) {
            // A part of the snapshot tells its core by itself that it is written.
            let own = if let Item::Bytes(bytes) = &item { Some(bytes.len()) } else { None };
            let length = item.len();
            item.write(&self.env.cx, &mut writer).await?;
            self.env.node.hub_counters.exported.add(length);
            own.into_iter()
                .for_each(|bytes| self.with_job(id, |export, now_ms| export.handle_written(now_ms, bytes)));
        }
        drop(items);
        writer.write_all(last_words.get().map_or(&[], Vec::as_slice)).await?;
        writer.close().await
    }
}
