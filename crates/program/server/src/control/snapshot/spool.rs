//! Writes a snapshot to a file, and sends such a file to replicas.

use super::Item;
use crate::control::hub::env::Env;
use crate::control::storage::{places::in_directory, temporary};
use crate::control::stream::WriteHalf;
use futures_lite::AsyncWriteExt;
use runtime::control::{Ctx, DataFile};
use runtime::mailbox::Receiver;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// Bytes read from or written to a file at once.
pub const BLOCK: usize = 1 << 20;
/// Bytes of a snapshot that are written at once. Cores and clients may be waiting for the processor meanwhile.
const WRITTEN: usize = 128 << 10;
/// How many bytes may be written before they are brought to the disk. Otherwise the system collects gigabytes, and other
/// writes to the disk wait for all of them. Redis has the same limit.
const UNSYNCED: u64 = 4 << 20;

/// Writes the items of a snapshot to a file. Returns `None` if the snapshot is given up before its end. Fails if the file
/// cannot be written.
pub async fn write_items(
    cx: &Ctx,
    mut file: DataFile,
    mut items: Receiver<Item>,
) -> io::Result<Option<DataFile>> {
    let (mut complete, mut synced) = (false, 0);
    while !complete {
        let mut next = items.recv().await;
        if next.is_none() {
            return Ok(None);
        }
        let (mut block, mut taken, mut start) = (Vec::new(), Vec::new(), None);
        while let Some(item) = next {
            match &item {
                Item::Bytes(bytes) => block.extend_from_slice(bytes),
                Item::Part(part) => block.extend_from_slice(&part.bytes(cx).await?),
                Item::Start(bytes) => start = Some(bytes.to_vec()),
                Item::File(_) | Item::SnapshotEnds { .. } => complete = true,
            }
            taken.push(item);
            next = if block.len() < WRITTEN && !complete { items.try_pop() } else { None };
        }
        let write = move || {
            file.append(&block)?;
            start.map_or(Ok(()), |start| file.replace_start(&start))?;
            if file.length() - synced >= UNSYNCED {
                file.sync()?;
                synced = file.length();
            }
            Ok((file, synced))
        };
        (file, synced) = cx.spawn_io(write).await?;
    }
    Ok(Some(file))
}

/// Writes the items of a snapshot to a new file, and brings it to the disk. Returns whether the file is whole: the
/// snapshot may be given up before its end.
pub async fn write_file(cx: &Ctx, path: PathBuf, items: Receiver<Item>) -> io::Result<bool> {
    let file = cx.spawn_io(move || DataFile::create(&path)).await?;
    let Some(mut file) = write_items(cx, file, items).await? else { return Ok(false) };
    cx.spawn_io(move || file.sync()).await.map(|()| true)
}

/// Sends a whole file to a replica, after its length.
pub async fn send_file(file: Arc<DataFile>, cx: &Ctx, writer: &mut WriteHalf) -> io::Result<()> {
    writer.write_all(format!("${}\r\n", file.length()).as_bytes()).await?;
    let mut at = 0;
    while at < file.length() {
        let from = Arc::clone(&file);
        let block = cx.spawn_io(move || from.read_at(at, BLOCK)).await?;
        writer.write_all(&block).await?;
        at += block.len() as u64;
    }
    Ok(())
}

/// Makes a file in the working directory, and removes its name at once. So the kernel deletes the file when it is closed.
pub async fn unnamed_file(env: &Env) -> io::Result<DataFile> {
    let path = in_directory(&env.config(), &temporary::snapshot(env.new_number()));
    env.cx.spawn_io(move || DataFile::unnamed(&path)).await
}
