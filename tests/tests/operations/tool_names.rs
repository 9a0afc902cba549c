//! The tools with DNS names, and with certificates that have no IP address and a CA that the system trusts.

use std::fs;
use std::io::Read;
use std::net::TcpListener;
use std::process::Command;

use ringslot_tests::certificates::Authority;
use ringslot_tests::mirror::DEADLINE;
use ringslot_tests::namespaces::with_own_name_server;
use ringslot_tests::program::Program;
use ringslot_tests::server::{Server, Setup, TempDir, free_port};
use ringslot_tests::{needs, nodes, wait};

/// Returns a node that also has a TLS port, with a certificate for this name alone.
pub fn named_node(ca: &Authority, name: &str, tls_port: u16) -> Setup {
    let names = rcgen::CertificateParams::new([name.to_owned()]).expect("a name").subject_alt_names;
    let own = ca.issue_with("node", |params| params.subject_alt_names = names);
    Setup::subject(1)
        .certified(ca, &own)
        .with("tls-port", &tls_port.to_string())
        .with("tls-auth-clients", "no")
}

/// A user's shell: a directory, and a variable that names CAs.
struct User {
    dir: TempDir,
    variable: Option<(&'static str, String)>,
}

impl User {
    fn trusting(ca: &Authority) -> User {
        User { dir: TempDir::new("user"), variable: Some(("SSL_CERT_FILE", ca.cert_file.clone())) }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&Program::subject().path);
        command.env_remove("SSL_CERT_FILE").env_remove("SSL_CERT_DIR").envs(self.variable.clone());
        command.args(line.split(' ')).current_dir(self.dir.path());
        command
    }

    fn run(&self, line: &str) -> (i32, String) {
        let output = self.command(line).output().expect("it starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.code().expect("no signal has ended it"), text)
    }

    #[track_caller]
    fn succeeds(&self, line: &str) {
        let (code, text) = self.run(line);
        assert_eq!(code, 0, "{line}: {text}");
    }

    #[track_caller]
    fn refuses_certificate(&self, line: &str) {
        let (code, text) = self.run(line);
        assert!(code != 0 && text.contains("certificate"), "{line}: {text}");
    }

    /// Runs all tools on a cluster of two primaries, which has a key in each shard afterwards as before.
    fn runs_all_tools(&self, seed: &str, shards: &[Server; 2], other_side: &Server) {
        shards[0].client().call(&["SET", "b", "1"]).ok();
        shards[1].client().call(&["SET", "a", "1"]).ok();
        wait::until_ok("both nodes give figures", nodes::AGREE, || {
            let (_, text) = self.run(&format!("status --tls --cluster {seed}"));
            (text.matches(" online ").count() == 2).then_some(()).ok_or(text)
        });
        self.succeeds(&format!("export --tls --from {seed} --to one.rdb"));
        self.succeeds(&format!("backup --tls --from {seed} --to saved"));
        shards.iter().for_each(|shard| shard.client().call(&["FLUSHALL"]).ok());
        self.succeeds(&format!("restore --tls --from saved --to {seed}"));
        let sides = format!("--from rediss://{seed} --to redis://127.0.0.1:{}", other_side.port());
        let mut mirror = self.command(&format!("mirror {sides}")).spawn().expect("it starts");
        let has_both = || other_side.client().call(&["EXISTS", "a", "b"]).integer() == 2;
        let has_copied = wait::until(DEADLINE, || has_both().then_some(())).is_some();
        _ = (mirror.kill(), mirror.wait());
        assert!(has_copied);
        self.succeeds(&format!("rebalance --tls --cluster {seed}"));
        self.succeeds(&format!("drain --tls {seed}"));
        assert_eq!(shards[1].client().call(&["DBSIZE"]).integer(), 2);
    }
}

fn join(setups: [Setup; 2]) -> [Server; 2] {
    let shards = setups.map(|setup| setup.cluster().with("repl-diskless-sync-delay", "0").start());
    nodes::join_halves(&shards[0], &shards[1]);
    shards
}

/// Replaces a file or directory of the system, in the test's own mount namespace.
fn mount(own: &str, of_system: &str) {
    assert!(Command::new("mount").args(["--bind", own, of_system]).status().expect("it starts").success());
}

#[test]
fn nodes_that_are_listed_by_address_may_have_the_name_of_the_seed() {
    let (ca, port) = (Authority::new("ca"), free_port());
    let shards = join([port, free_port()].map(|port| named_node(&ca, "localhost", port)));
    let user = User::trusting(&ca);
    user.refuses_certificate(&format!("status --tls --cluster 127.0.0.1:{port}"));
    user.refuses_certificate(&format!("status --tls --cluster localhost:{port} --sni other.test"));
    User::trusting(&Authority::new("other"))
        .refuses_certificate(&format!("status --tls --cluster localhost:{port}"));
    user.runs_all_tools(&format!("localhost:{port}"), &shards, &Setup::subject(1).start());
}

#[test]
fn a_listed_node_with_a_foreign_name_is_refused() {
    let (ca, port) = (Authority::new("ca"), free_port());
    let _shards = join([named_node(&ca, "localhost", port), named_node(&ca, "other.test", free_port())]);
    let user = User::trusting(&ca);
    for tool in ["status --cluster", "backup --to saved --from", "rebalance --cluster"] {
        user.refuses_certificate(&format!("{tool} localhost:{port} --tls"));
    }
}

#[test]
fn the_name_of_a_node_is_told_in_the_handshake() {
    let (ca, listener) = (Authority::new("ca"), TcpListener::bind("127.0.0.1:0").expect("a port"));
    let port = listener.local_addr().expect("an address").port();
    let hello = std::thread::spawn(move || {
        let (mut socket, mut header) = (listener.accept().expect("the tool").0, [0; 5]);
        socket.read_exact(&mut header).expect("a record");
        let mut hello = vec![0; u16::from_be_bytes([header[3], header[4]]).into()];
        socket.read_exact(&mut hello).expect("its contents");
        hello
    });
    assert_eq!(User::trusting(&ca).run(&format!("status --tls --cluster localhost:{port}")).0, 3);
    assert!(String::from_utf8_lossy(&hello.join().expect("a hello")).contains("localhost"));
}

#[test]
#[ignore = "needs namespaces and OpenSSL: make test-all"]
fn nodes_have_hostnames_with_several_addresses_and_a_ca_of_the_system() {
    with_own_name_server(|| {
        let ca = Authority::new("ca");
        // Nothing listens at the first two addresses.
        let hosts = ["::1", "127.0.0.9", "127.0.0.1"].map(|ip| format!("{ip} one.test two.test far.test\n"));
        mount(&ca.write("hosts", &hosts.concat()), "/etc/hosts");
        let (store, mut user) = (TempDir::new("store"), User::trusting(&ca));
        let path = store.path().to_string_lossy().into_owned();
        fs::copy(&ca.cert_file, store.path().join("ca.crt")).expect("our own file");
        let rehash = Command::new(needs::installed("openssl")).args(["rehash", &path]).status();
        assert!(rehash.expect("it starts").success());
        let announcing = |name, port| named_node(&ca, name, port).with("cluster-announce-hostname", name);
        let shards = join([announcing("one.test", 7001), announcing("two.test", 7002)]);

        user.variable = None;
        user.refuses_certificate("status --tls --cluster one.test:7001");
        user.variable = Some(("SSL_CERT_DIR", format!("/nowhere:{path}")));
        user.refuses_certificate("status --tls --cluster two.test:7001");
        user.runs_all_tools("one.test:7001", &shards, &Setup::subject(1).start());

        // The address of this node is of another network.
        let far = announcing("far.test", 7003).with("cluster-announce-ip", "10.9.8.7");
        let far = far.with("repl-diskless-sync-delay", "0").cluster().start();
        nodes::own_all_slots(&far);
        user.variable = None;
        mount(&path, "/etc/ssl/certs");
        user.succeeds("backup --tls --from far.test:7003 --to by-directory");
        fs::rename(store.path().join("ca.crt"), store.path().join("ca-certificates.crt"))
            .expect("our own file");
        user.succeeds("backup --tls --from far.test:7003 --to by-bundle");
    });
}
