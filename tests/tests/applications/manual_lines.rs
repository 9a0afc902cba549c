//! Runs the manual's lines for clients with the real libraries, at the ports that the manual names. tests/deploy/growing.py runs that of
//! scaling.md.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use ringslot_tests::certificates::Authority;
use ringslot_tests::launcher::Launcher;
use ringslot_tests::namespaces::in_own_network;
use ringslot_tests::needs::path_with_redis_tools;
use ringslot_tests::program::Program;
use ringslot_tests::scripts::{ioredis, redis_py, run_checks};
use ringslot_tests::server::TempDir;
use ringslot_tests::{nodes, tools, wait};

use crate::operations::tool_names::named_node;

const TLS: &str = include_str!("../../../docs/reference/access.md");
const CONNECTING: &str = include_str!("../../../docs/manual/connecting.md");

/// A node at the usual port, which is killed when this is dropped.
struct Node(Child);

impl Node {
    fn start<'a>(dir: &Path, args: impl IntoIterator<Item = &'a str>) -> Node {
        let mut command = Command::new(&Program::subject().path);
        let node =
            Node(command.args(args).args(["--cores", "1"]).current_dir(dir).spawn().expect("it starts"));
        wait::until(Duration::from_secs(60), || TcpStream::connect("127.0.0.1:6379").ok())
            .expect("it listens");
        node
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        _ = (self.0.kill(), self.0.wait());
    }
}

fn blocks<'p>(page: &'p str, language: &str) -> Vec<&'p str> {
    page.split("```")
        .skip(1)
        .step_by(2)
        .filter_map(|it| it.strip_prefix(language)?.strip_prefix('\n'))
        .collect()
}

fn shell(dir: &Path, script: &str, url: &str) -> String {
    let mut bash = Command::new("bash");
    let output = bash.args(["-ec", script]).env("url", url).env("PATH", path_with_redis_tools());
    let output = output.current_dir(dir).output().expect("there is a shell");
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs each row of a page's table of clients, and returns the names of the clients.
fn run_table<'p>(page: &'p str, dir: &Path, url: &str) -> Vec<&'p str> {
    let rows = page.lines().skip_while(|line| *line != "| client | how it connects |").skip(2);
    let mut all = Vec::new();
    for row in rows.take_while(|line| !line.is_empty()) {
        let (clients, code) = (row.split('|').nth(1).expect("a cell"), row.split('`').nth(1).expect("code"));
        for client in clients.trim().split(", ") {
            all.push(client);
            let mut program = match client {
                "redis-cli" => {
                    assert_eq!(shell(dir, &format!("{code} incr shell"), url), "1\n");
                    continue;
                }
                "ioredis" | "BullMQ" => ioredis("manual.mjs"),
                _ => redis_py("manual.py"),
            };
            run_checks(1, program.args([client, code, url]).current_dir(dir));
        }
    }
    all
}

#[test]
#[ignore = "needs namespaces, Python and Node.js: make test-all"]
fn each_client_of_the_page_on_connecting_works_with_the_files_of_init() {
    in_own_network(|| {
        let dir = TempDir::new("lines");
        let new = dir.path().join("new");
        let printed =
            tools::run_ok(&["init", "--hosts", "127.0.0.1", "--tls", "--to", &new.to_string_lossy()]);
        let for_celery =
            printed.split(' ').find(|word| word.starts_with("?ssl")).expect("options for Celery");
        assert!(CONNECTING.contains(&format!("url += \"{for_celery}\"")), "{printed}");
        let host = new.join("hosts/127.0.0.1");
        let file = fs::read_to_string(host.join("ringslot.conf")).expect("it is written");
        fs::write(host.join("ringslot.conf"), file.replace("/etc/ringslot/", "")).expect("our own file");
        let _node = Node::start(&host, ["ringslot.conf"]);
        let url = fs::read_to_string(new.join("secrets/app.url")).expect("it is written");
        let clients = run_table(CONNECTING, &new, url.trim());
        assert_eq!(clients, ["redis-py", "RQ", "Celery", "Django", "ioredis", "BullMQ", "redis-cli"]);
    });
}

#[test]
#[ignore = "needs namespaces, Python and Node.js: make test-all"]
fn each_client_of_the_page_on_tls_works_with_its_certificates() {
    in_own_network(|| {
        let dir = TempDir::new("lines");
        let trial = blocks(TLS, "sh").into_iter().find_map(|block| block.split_once("\nringslot "));
        let (certificates, options) = trial.expect("a block starts a node");
        shell(dir.path(), certificates, "");
        let _node = Node::start(dir.path(), options.split_whitespace());
        assert_eq!(run_table(TLS, dir.path(), "rediss://localhost"), ["redis-cli", "redis-py", "ioredis"]);
    });
}

#[test]
#[ignore = "needs namespaces, Python and Node.js: make test-all"]
fn the_snippets_for_a_cluster_run() {
    in_own_network(|| {
        let (dir, ca) = (TempDir::new("lines"), Authority::new("ca"));
        let _cluster = Launcher::start_at(dir.path(), 7000, 3, 1);
        let [plain, with_tls] = blocks(CONNECTING, "js")[..] else { panic!("a snippet is not run") };
        for (mut program, code) in [
            (ioredis("manual.mjs"), plain.to_owned()),
            (redis_py("manual.py"), blocks(CONNECTING, "python").concat()),
        ] {
            run_checks(1, program.args(["cluster", &code, "redis://127.0.0.1"]));
        }
        let node = named_node(&ca, "localhost", 6379).with("cluster-announce-hostname", "localhost");
        let node = node.with("cluster-preferred-endpoint-type", "hostname").cluster().start();
        nodes::own_all_slots(&node);
        fs::copy(&ca.cert_file, dir.path().join("ca.crt")).expect("our own file");
        let args = ["ioredis", with_tls.trim().trim_start_matches("const secured = "), "rediss://localhost"];
        run_checks(1, ioredis("manual.mjs").args(args).current_dir(dir.path()));
    });
}
