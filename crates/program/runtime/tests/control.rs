//! The control plane's executors: timers, sockets, tasks, mailboxes, files.

use crate::support::backends;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use runtime::control::*;
use runtime::mailbox::{Notify, Refused, mailbox};
use runtime::{Backend, clock, thread as threads};
use std::future::Future;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

/// Runs a task on an executor of its own and returns what it makes.
fn run<T, F, Fut>(backend: Backend, main: F) -> T
where
    T: Send + 'static,
    F: FnOnce(Ctx) -> Fut + Send + 'static,
    Fut: Future<Output = T> + 'static,
{
    let (send, receive) = mpsc::channel();
    let executor =
        spawn_executor("test", backend, |ctx| async move { send.send(main(ctx).await).unwrap() }).unwrap();
    executor.join().unwrap();
    receive.recv().unwrap()
}

/// A directory of this test's own, removed at the end.
struct Directory(PathBuf);

impl Directory {
    fn new(name: &str) -> Directory {
        let path = std::env::temp_dir().join(format!("ringslot-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        Directory(path)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

#[test]
fn timers_are_never_early_and_intervals_keep_their_pace() {
    for backend in backends() {
        let (slept, ticks, late, quick) = run(backend, |ctx| async move {
            let start = clock::mono_us();
            ctx.sleep_until(start + 5_000).await;
            let slept = clock::mono_us() - start;
            ctx.sleep_until(start).await;
            let soon = clock::mono_us() + 200;
            ctx.sleep_until(soon).await;
            assert!(clock::mono_us() >= soon);
            let mut interval = ctx.interval(Duration::from_millis(4));
            let mut ticks = vec![interval.tick(&ctx).await, interval.tick(&ctx).await];
            // Ticks that were missed are left out.
            ctx.sleep(Duration::from_millis(20)).await;
            ticks.push(interval.tick(&ctx).await);
            ticks.push(interval.tick(&ctx).await);
            let late = ctx.timeout(Duration::from_millis(3), std::future::pending::<()>()).await;
            let quick = ctx.timeout(Duration::from_secs(20), async { 7 }).await;
            (slept, ticks, late, quick)
        });
        assert!(slept >= 5_000);
        // On a busy machine any tick may come late: they keep to the grid, and those missed while the task slept
        // are left out.
        assert!(ticks.windows(2).all(|two| two[1] > two[0] && (two[1] - two[0]) % 4_000 == 0), "{ticks:?}");
        assert!(ticks[3] - ticks[1] >= 20_000, "{ticks:?}");
        assert_eq!((late, quick), (None, Some(7)));
    }
}

#[test]
fn many_sleeps_end_beside_a_longer_one() {
    for backend in backends() {
        run(backend, |ctx| async move {
            let sleep = |us| {
                let (own, start) = (ctx.clone(), clock::mono_us());
                ctx.spawn(async move {
                    own.sleep(Duration::from_micros(us)).await;
                    assert!(clock::mono_us() >= start + us);
                })
            };
            let longer = sleep(3_600_000_000);
            ctx.yield_now().await;
            let sleeps: Vec<_> = (0..1_000).map(|number| sleep(number * 7_919 % 50_000)).collect();
            for task in sleeps {
                task.await.unwrap();
            }
            assert_eq!(longer.cancel().await, None);
        });
    }
}

#[test]
fn a_connection_carries_both_ways_at_once() {
    for backend in backends() {
        let bytes: Vec<u8> = (0..3_000_000u32).map(|i| (i % 251) as u8).collect();
        let expected = bytes.clone();
        let back = run(backend, |ctx| async move {
            let listener = ctx.listen("127.0.0.1:0".parse().unwrap(), ListenOptions::default()).unwrap();
            let addr = listener.local_addr();
            let server = ctx.spawn(async move {
                let stream = listener.accept().await.unwrap();
                stream.set_keepalive(60).unwrap();
                let (mut reader, mut writer) = stream.split();
                futures_lite::io::copy(&mut reader, &mut writer).await.unwrap();
                writer.close().await.unwrap();
            });
            let stream = ctx.connect(addr, Duration::from_secs(20)).await.unwrap();
            assert_eq!(stream.peer_addr(), addr);
            let (mut reader, mut writer) = stream.split();
            let sender = ctx.spawn(async move {
                writer.write_all(&bytes).await.unwrap();
                writer.close().await.unwrap();
            });
            let mut back = Vec::new();
            reader.read_to_end(&mut back).await.unwrap();
            sender.await.unwrap();
            server.await.unwrap();
            back
        });
        assert!(back == expected);
    }
}

#[test]
fn a_foreign_socket_is_taken_over() {
    for backend in backends() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (server, _) = listener.accept().unwrap();
        std::io::Write::write_all(&mut client, b"ping").unwrap();
        let address = client.local_addr().unwrap();
        run(backend, move |ctx| async move {
            let mut stream = ctx.adopt(std::os::fd::OwnedFd::from(server)).unwrap();
            assert_eq!(stream.peer_addr(), address);
            let mut bytes = [0; 4];
            stream.read_exact(&mut bytes).await.unwrap();
            stream.write_all(&bytes).await.unwrap();
        });
        let mut back = Vec::new();
        std::io::Read::read_to_end(&mut client, &mut back).unwrap();
        assert_eq!(back, b"ping");
    }
}

/// A new network has the address ::1 even where that of the machine has no IPv6.
#[test]
#[ignore = "needs namespaces: make test-all"]
fn ipv6_listens_and_a_refused_connection_is_an_error() {
    ringslot_tests::namespaces::in_own_network(|| {
        for backend in backends() {
            run(backend, |ctx| async move {
                let listener = ctx.listen("[::1]:0".parse().unwrap(), ListenOptions::default()).unwrap();
                let addr = listener.local_addr();
                let client = ctx.spawn({
                    let ctx = ctx.clone();
                    async move {
                        ctx.connect(addr, Duration::from_secs(20)).await.map(|stream| stream.local_addr())
                    }
                });
                let accepted = listener.accept().await.unwrap().peer_addr();
                assert_eq!(client.await.unwrap().unwrap(), accepted);
                drop(listener);
                let refused = ctx.connect(addr, Duration::from_secs(20)).await;
                assert_eq!(refused.err().unwrap().kind(), std::io::ErrorKind::ConnectionRefused);
            });
        }
    });
}

#[test]
fn a_panic_ends_its_task_alone() {
    for backend in backends() {
        run(backend, |ctx| async move {
            let task: Task<()> = ctx.spawn(async { panic!("in a task") });
            assert_eq!(task.await, Err(TaskPanic("in a task".into())));
            ctx.spawn_kept(async { panic!("in a kept task") });
            ctx.yield_now().await;
            let blocked = ctx.spawn_blocking(|| -> u8 { panic!("while blocking") }).await;
            assert_eq!(blocked, Err(TaskPanic("while blocking".into())));
            assert_eq!(ctx.spawn_blocking(|| 5).await, Ok(5));
        });
        let executor = spawn_executor("test", backend, |_| async { panic!("in main") }).unwrap();
        assert_eq!(executor.join(), Err(TaskPanic("in main".into())));
    }
}

#[test]
fn tasks_end_with_their_handle_or_with_main() {
    for backend in backends() {
        struct Count(Arc<AtomicUsize>);
        impl Drop for Count {
            fn drop(&mut self) {
                self.0.fetch_add(1, Ordering::SeqCst);
            }
        }
        let ended = Arc::new(AtomicUsize::new(0));
        let counter = ended.clone();
        run(backend, |ctx| async move {
            let forever = |count: Count| async move {
                std::future::pending::<()>().await;
                drop(count);
            };
            let task = ctx.spawn(forever(Count(counter.clone())));
            ctx.yield_now().await;
            assert_eq!(task.cancel().await, None);
            assert_eq!(counter.load(Ordering::SeqCst), 1);
            ctx.spawn_kept(forever(Count(counter.clone())));
            // One that ends by itself, and one that is still at it when main ends.
            let done = Count(counter.clone());
            ctx.spawn_kept(async move { drop(done) });
            ctx.sleep(Duration::from_millis(1)).await;
            assert_eq!(counter.load(Ordering::SeqCst), 2);
        });
        assert_eq!(ended.load(Ordering::SeqCst), 3);
    }
}

#[test]
fn a_mailbox_wakes_its_task_and_holds_its_senders_back() {
    for backend in backends() {
        const MANY: u32 = 20_000;
        let (send, mut receive) = mailbox::<u32>(16, Notify::Task);
        let foreign = send.clone();
        let sender = std::thread::spawn(move || {
            for n in 0..MANY {
                while let Err(refused) = foreign.try_push(n) {
                    assert_eq!(refused, Refused::Full(n));
                    std::thread::yield_now();
                }
            }
        });
        let total = run(backend, move |ctx| async move {
            let own = ctx.spawn(async move {
                for n in 0..MANY {
                    send.push(n).await.unwrap();
                }
            });
            let mut total = 0u64;
            while let Some(n) = receive.recv().await {
                total += u64::from(n);
            }
            own.await.unwrap();
            total
        });
        sender.join().unwrap();
        assert_eq!(total, u64::from(MANY) * u64::from(MANY - 1));
    }
}

#[test]
fn a_mailbox_without_receiver_says_so() {
    for backend in backends() {
        let (send, receive) = mailbox(1, Notify::Task);
        send.try_push(1).unwrap();
        assert_eq!(send.try_push(2), Err(Refused::Full(2)));
        drop(receive);
        assert_eq!(send.try_push(3), Err(Refused::Closed(3)));
        assert_eq!(run(backend, move |_| async move { send.push(4).await }), Err(4));
    }
}

#[test]
fn a_file_is_replaced_whole() {
    let directory = Directory::new("replace");
    let path = directory.0.join("nodes.conf");
    for (contents, durability) in [("first", Durability::Process), ("second one", Durability::PowerLoss)] {
        replace_file(&path, contents.as_bytes(), durability).unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), contents);
    }
    assert_eq!(std::fs::read_dir(&directory.0).unwrap().count(), 1, "no temporary file stays");
    // What cannot be renamed leaves what was there.
    let inside = directory.0.join("a-directory");
    std::fs::create_dir_all(inside.join("not-empty")).unwrap();
    replace_file(&inside, b"x", Durability::Process).unwrap_err();
    assert!(inside.join("not-empty").is_dir());
    assert_eq!(std::fs::read_dir(&directory.0).unwrap().count(), 2);
}

#[test]
fn a_lock_keeps_others_out_until_it_is_dropped() {
    let directory = Directory::new("lock");
    let path = directory.0.join("lock");
    let held = lock_file(&path).unwrap();
    assert!(held.is_some());
    assert!(lock_file(&path).unwrap().is_none());
    drop(held);
    assert!(lock_file(&path).unwrap().is_some());
}

#[test]
fn a_data_file_goes_on_where_it_ended() {
    let directory = Directory::new("append");
    let (temporary, path) = (directory.0.join("temp"), directory.0.join("journal"));
    let mut file = DataFile::create(&temporary).unwrap();
    file.append(b"one and").unwrap();
    file.truncate(4).unwrap();
    file.append(b"or ").unwrap();
    file.sync().unwrap();
    rename_file(&temporary, &path).unwrap();
    let mut file = DataFile::open_to_append(&path).unwrap();
    assert_eq!(file.length(), 7);
    file.append(b"two").unwrap();
    assert_eq!(file.read_at(4, 100).unwrap(), b"or two");
    assert_eq!(file_length(&path).unwrap(), Some(10));
    assert_eq!(list_files(&directory.0).unwrap(), std::slice::from_ref(&path));
    remove_file(&path).unwrap();
    assert_eq!(file_length(&path).unwrap(), None);
}

#[test]
fn usage_and_limits_are_told() {
    let usage = threads::usage();
    assert!(usage.rss_bytes > 100_000 && usage.peak_rss_bytes >= usage.rss_bytes / 2);
    assert!(usage.user_us + usage.system_us > 0);
    assert!(threads::kernel_version() >= (6, 1));
    assert!(threads::raise_nofile(64).unwrap() >= 64);
}

#[test]
fn an_executor_ends_after_the_blocking_call_of_a_cancelled_task() {
    for backend in backends() {
        let stage = Arc::new(AtomicUsize::new(0));
        let seen = Arc::clone(&stage);
        run(backend, |ctx| async move {
            let (inner, reached) = (ctx.clone(), Arc::clone(&stage));
            let call = move || {
                reached.store(1, Ordering::SeqCst);
                std::thread::sleep(Duration::from_millis(100));
                reached.store(2, Ordering::SeqCst);
            };
            ctx.spawn_kept(async move { drop(inner.spawn_blocking(call).await) });
            while stage.load(Ordering::SeqCst) == 0 {
                ctx.sleep(Duration::from_millis(1)).await;
            }
        });
        assert_eq!(seen.load(Ordering::SeqCst), 2);
    }
}
