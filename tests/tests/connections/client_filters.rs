//! Compares CLIENT LIST and CLIENT KILL with Valkey, for random filters over clients that differ in all that can be filtered.

use std::collections::BTreeSet;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{count, server};
use ringslot_tests::server::Server;
use ringslot_tests::{wait, with_peers};

/// What each client sends after it has connected. The first client asks, and the last one blocks.
const CLIENTS: [&[&str]; 7] = [
    &["CLIENT SETNAME asker"],
    &[],
    &["CLIENT SETNAME a", "CLIENT SETINFO LIB-NAME py", "CLIENT SETINFO LIB-VER 1", "SELECT 1"],
    &["AUTH joe x", "CLIENT SETNAME a", "CLIENT CAPA redirect", "READONLY", "CLIENT NO-EVICT on"],
    &["CLIENT SETINFO LIB-NAME py", "CLIENT IMPORT-SOURCE on", "CLIENT NO-TOUCH on", "MULTI"],
    &["CLIENT CAPA redirect", "SUBSCRIBE news"],
    &["AUTH joe x", "SELECT 1", "CLIENT TRACKING on BCAST"],
];

/// Each filter with its values. `#n` stands for that field of the client n.
const FILTERS: [(&str, &[&str]); 15] = [
    ("id", &["#0", "#2", "#3", "#6"]),
    ("addr", &["#1", "#4", "127.0.0.1:1"]),
    ("laddr", &["#0", "127.0.0.1:1"]),
    ("type", &["normal", "normal", "pubsub", "primary", "replica", "x"]),
    ("user", &["default", "joe", "x"]),
    ("ip", &["127.0.0.1", "127.0.0.1", "127.0.0", ""]),
    ("name", &["a", "asker", "A", ""]),
    ("lib-name", &["py", ""]),
    ("lib-ver", &["1", "2"]),
    ("db", &["0", "1", "0", "1", "16", "x"]),
    ("flags", &["N", "b", "tB", "re", "xIT", "P", "xb", "", "z"]),
    ("capa", &["r", "rr", "", "x"]),
    ("skipme", &["yes", "no", "NO", "x"]),
    ("maxage", &["100000", "0"]),
    ("idle", &["100000", "x"]),
];

/// A server with its clients, and the line of CLIENT INFO of each.
struct Crowd {
    clients: Vec<(Client, String)>,
}

fn field<'a>(line: &'a str, name: &str) -> &'a str {
    let line = line.strip_prefix("txt:").unwrap_or(line);
    line.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('=')).expect(name)
}

impl Crowd {
    fn connect(server: &Server, protocol: &str) -> Crowd {
        let connect = |commands: &[&str]| {
            let mut client = server.client();
            client.call(&["HELLO", protocol]);
            let line = client.call(&["CLIENT", "INFO"]).text();
            for command in commands {
                assert!(!client.call(&command.split(' ').collect::<Vec<_>>()).is_error(), "{command}");
            }
            (client, line)
        };
        let mut clients: Vec<_> = CLIENTS.into_iter().map(connect).collect();
        clients[CLIENTS.len() - 1].0.send(&["BLPOP", "nothing", "0"]).expect("sent");
        wait::until_ok("the clients are alone, and one is blocked", Duration::from_secs(60), || {
            match ["connected_clients", "blocked_clients"]
                .map(|field| count(&mut clients[0].0, "clients", field))
            {
                counts if counts == [CLIENTS.len() as u64, 1] => Ok(()),
                counts => Err(format!("{counts:?}")),
            }
        });
        Crowd { clients }
    }

    /// Returns the reply to a subcommand with these filters. Of a list, it returns the clients by their places in [`CLIENTS`].
    fn ask(&mut self, subcommand: &str, filters: &[(String, &str)]) -> String {
        let mut command = vec!["CLIENT".to_owned(), subcommand.to_owned()];
        for (name, value) in filters {
            let of_client = |at: &str| {
                field(&self.clients[at.parse::<usize>().expect("a place")].1, name.trim_start_matches("not-"))
            };
            command.extend([name.clone(), value.strip_prefix('#').map_or(*value, of_client).to_owned()]);
        }
        let reply = self.clients[0].0.call(&command);
        if reply.is_error() || subcommand == "KILL" {
            return reply.text();
        }
        let place =
            |line: &str| self.clients.iter().position(|(_, own)| field(own, "id") == field(line, "id"));
        let text = reply.text();
        format!("{:?}", text.lines().filter(|line| line.contains("id=")).map(place).collect::<BTreeSet<_>>())
    }
}

fn draw_filters(random: &mut Random) -> Vec<(String, &'static str)> {
    let mut filters: Vec<(String, &str)> = Vec::new();
    for _ in 0..=random.below(3) {
        let (name, values) = *random.pick(&FILTERS);
        let name = if random.one_in(2) { format!("not-{name}") } else { name.to_owned() };
        // A second ID of KILL replaces the first, as in Redis.
        if name != "id" || filters.iter().all(|(other, _)| other != "id") {
            filters.push((name, *random.pick(values)));
        }
    }
    filters
}

with_peers!(random_filters_choose_the_same_clients: valkey);
fn random_filters_choose_the_same_clients(theirs: &Program) {
    for (cores, protocol) in [(1, "2"), (1, "3"), (4, "2"), (4, "3")] {
        let servers = [theirs.clone(), Program::subject()]
            .map(|program| server(program, cores, &[("import-mode", "yes")]));
        for server in &servers {
            server.client().call(&["ACL", "SETUSER", "joe", "on", "nopass", "+@all", "~*"]).ok();
        }
        let mut random = Random::new(cores as u64 * 10 + u64::from(protocol == "3"));
        for _ in 0..20 {
            let mut crowds = servers.each_ref().map(|server| Crowd::connect(server, protocol));
            for subcommand in ["LIST"; 50].into_iter().chain(["KILL"]) {
                let filters = draw_filters(&mut random);
                let [expected, found] = crowds.each_mut().map(|crowd| crowd.ask(subcommand, &filters));
                assert_eq!(found, expected, "{subcommand} {filters:?} on {cores} cores");
            }
        }
    }
}
