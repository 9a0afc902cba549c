use super::*;
use crate::control::{Ctx, Durability, ListenOptions, read_file, replace_file, spawn_executor};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

type Notes = Arc<Mutex<Vec<String>>>;

fn note(notes: &Notes, text: impl Into<String>) {
    notes.lock().expect("nobody panics").push(text.into());
}

/// Runs until nothing happens any more before this time.
fn run_until(world: &World, us: u64) {
    while world.now_us() < us {
        while world.run_task() {}
        world.advance(us);
    }
    while world.run_task() {}
}

async fn echo(cx: Ctx, address: SocketAddr) {
    let listener = cx.listen(address, ListenOptions::default()).expect("the port is free");
    loop {
        let mut stream = listener.accept().await.expect("a simulated one accepts");
        let mut bytes = [0; 64];
        while let Ok(len @ 1..) = stream.read(&mut bytes).await {
            stream.write_all(&bytes[..len]).await.expect("the other side listens");
        }
    }
}

async fn ask(cx: Ctx, to: SocketAddr, notes: Notes) -> io::Result<()> {
    let mut stream = cx.connect(to, Duration::from_secs(1)).await?;
    for word in ["one", "two"] {
        stream.write_all(word.as_bytes()).await?;
        let mut bytes = [0; 64];
        let len = stream.read(&mut bytes).await?;
        note(&notes, String::from_utf8_lossy(&bytes[..len]));
        cx.sleep(Duration::from_secs(10)).await;
    }
    Ok(())
}

/// Two hosts, of which one asks the other.
fn conversation(seed: u64, disturb: impl FnOnce(&World, HostId, HostId)) -> (Vec<String>, u64) {
    let world = World::new(seed);
    let (server, client) = (world.add_host(), world.add_host());
    let address = SocketAddr::new(server.ip(), 7000);
    world.on(server, || {
        spawn_executor("echo", crate::Backend::Uring, move |cx| echo(cx, address)).expect("it starts")
    });
    let notes = Notes::default();
    let told = Arc::clone(&notes);
    let main = move |cx: Ctx| async move {
        let end = ask(cx, address, Arc::clone(&told)).await;
        note(&told, end.map_or_else(|error| error.kind().to_string(), |()| "done".into()));
    };
    while world.run_task() {}
    world.on(client, || spawn_executor("ask", crate::Backend::Uring, main).expect("it starts"));
    run_until(&world, START_US + 5_000_000);
    disturb(&world, server, client);
    run_until(&world, START_US + 60_000_000);
    let random = world.random();
    let notes = notes.lock().expect("nobody panics").clone();
    (notes, random)
}

#[test]
fn hosts_talk_and_a_seed_repeats_it() {
    let (notes, random) = conversation(7, |_, _, _| {});
    assert_eq!(notes, ["one", "two", "done"]);
    assert_eq!(conversation(7, |_, _, _| {}), (notes, random));
}

#[test]
fn a_cut_holds_back_and_a_killed_process_closes() {
    let (notes, _) = conversation(1, |world, server, client| world.set_cut(server, client, true));
    assert_eq!(notes, ["one"], "the answer does not come");
    let (notes, _) = conversation(1, |world, server, _| world.crash(server, Crash::Killed));
    assert_eq!(notes, ["one", "broken pipe"]);
    let (notes, _) = conversation(1, |world, server, _| world.crash(server, Crash::PowerLoss));
    assert_eq!(notes, ["one"], "nobody says that it is gone");
}

#[test]
fn a_replaced_file_or_its_synced_copy_is_whole_whichever_call_fails() {
    let (file, copy) = (Path::new("a"), Path::new("a.synced"));
    let errors =
        [DiskError::Crash, DiskError::Io, DiskError::NoSpace, DiskError::TooManyFiles, DiskError::Exists];
    let mut torn = 0;
    for seed in 0..3_000 {
        let world = World::new(seed);
        let host = world.add_host();
        let save =
            |version: u8, durability| world.on(host, || replace_file(file, &[version; 600], durability));
        save(1, Durability::PowerLoss).expect("the disk works");
        let (error, after) = (errors[seed as usize % errors.len()], world.random_below(40));
        world.set_disk_fault(host, Some(DiskFault { error, after, one_in: 1, times: 1 }));
        let mut safe = 1;
        for version in 2..6 {
            let durability = [Durability::Process, Durability::PowerLoss][world.random_below(2) as usize];
            match save(version, durability) {
                Ok(()) if durability == Durability::PowerLoss => safe = version,
                Ok(()) => {}
                Err(_) => break,
            }
        }
        world.crash(host, Crash::PowerLoss);
        world.set_disk_fault(host, None);
        let read = |path| world.on(host, || read_file(path)).expect("it is there");
        let whole =
            |bytes: Vec<u8>| bytes.first().copied().filter(|&first| first > 0 && bytes == [first; 600]);
        let found = whole(read(file)).or_else(|| {
            torn += 1;
            whole(read(copy))
        });
        assert!(found >= Some(safe), "seed {seed}: version {safe} was safe, and {found:?} is there");
    }
    assert!(torn > 0, "no power cut has torn the file");
}

#[test]
fn a_call_waits_until_the_stall_of_its_disk_is_over() {
    let (world, notes) = (World::new(1), Notes::default());
    let (host, told) = (world.add_host(), Arc::clone(&notes));
    world.stall_disk(host, 5_000_000);
    let main = move |cx: Ctx| async move {
        cx.spawn_blocking(move || note(&told, "done")).await.expect("the call does not panic");
    };
    world.on(host, || spawn_executor("call", crate::Backend::Uring, main).expect("it starts"));
    run_until(&world, START_US + 5_000_000);
    assert!(notes.lock().expect("nobody panics").is_empty());
    run_until(&world, START_US + 5_100_000);
    assert_eq!(*notes.lock().expect("nobody panics"), ["done"]);
}

#[test]
fn a_full_disk_takes_only_what_fits_into_the_blocks_of_a_file() -> io::Result<()> {
    let mut disk = Disk::new(1);
    let file = disk.create(Path::new("a"))?;
    disk.write(&file, None, &[1; 4_000])?;
    disk.set_full(true);
    let refused = disk.write(&file, None, &[2; 200]).map_err(|error| error.kind());
    assert_eq!((refused, disk.length(&file)?), (Err(io::ErrorKind::StorageFull), 4_096));
    disk.write(&file, Some(0), &[3; 200])?;
    disk.truncate(&file, 4_000)?;
    disk.set_full(false);
    disk.write(&file, None, &[2; 200])
}
