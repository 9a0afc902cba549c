//! Tests how a node works on kernels below 6.13. Their io_uring keeps registered sockets open too long, so the node
//! uses file descriptors instead. `RINGSLOT_REGISTERED_FILES=no` forces that on any kernel, for every suite.

use ringslot_tests::process;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use std::time::Duration;

/// Returns how many files all rings of a process have registered.
fn registered_files(server: &Server) -> u64 {
    let directory = format!("/proc/{}/fdinfo", server.pid());
    let infos = std::fs::read_dir(directory).expect("the server runs").flatten();
    let texts = infos.filter_map(|entry| std::fs::read_to_string(entry.path()).ok());
    let count = |text: String| -> Option<u64> {
        text.lines().find_map(|line| line.strip_prefix("UserFiles:")?.trim().parse().ok())
    };
    texts.filter_map(count).sum::<u64>()
}

#[test]
fn clients_hear_of_their_end_and_sockets_do_not_pile_up() {
    for cores in [1, 2] {
        let server =
            Setup::subject(cores).env("RINGSLOT_REGISTERED_FILES", "no").with("maxclients", "20").start();
        assert_eq!(registered_files(&server), 0);
        // This client connected first, and receives all the time.
        let mut watcher = server.client();
        watcher.call(&["PING"]);
        let open = process::open_files(server.pid());
        for round in 0..50 {
            let mut leaving = server.client();
            assert_eq!(leaving.call(&["QUIT"]), Value::Simple("OK".into()));
            assert_eq!(leaving.read_to_close(), Ok(Vec::new()), "after QUIT {round}");
            let mut killed = server.client();
            let id = killed.call(&["CLIENT", "ID"]).integer();
            assert_eq!(watcher.call(&["CLIENT", "KILL", "ID", &id.to_string()]), Value::Integer(1));
            assert_eq!(killed.read_to_close(), Ok(Vec::new()), "after CLIENT KILL {round}");
        }
        let mut many: Vec<_> = (0..19).map(|_| server.client()).collect();
        many.iter_mut().for_each(|client| drop(client.call(&["PING"])));
        let refused = server.client().read_to_close();
        assert_eq!(refused, Ok(b"-ERR max number of clients reached\r\n".to_vec()));
        drop(many);
        wait::until_ok("all sockets are closed", Duration::from_secs(20), || {
            match process::open_files(server.pid()) {
                now if now <= open => Ok(()),
                now => Err(format!("{now} open files, {open} before")),
            }
        });
    }
}
