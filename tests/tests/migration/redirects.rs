//! Tests beside a real Redis who serves transactions and scripts while a slot moves.

use ringslot_tests::client::Client;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::my_id;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::server::Setup;

/// The slot of the tag `a`, which moves from the last node to the first. The tags `b` and `d` have slots that stay on these
/// two nodes.
const MOVING: &str = "15495";
const KEYS: &[&str] = &["{a}source", "{a}source2", "{a}target", "{a}target2", "{a}nowhere", "b", "d"];
/// K stands for a key. The commands make no key and remove none.
const FORMS: &[&str] = &[
    "GET K",
    "SET K v XX",
    "MGET K K",
    "DBSIZE",
    "SPUBLISH b message",
    "EVAL return(redis.call('set',KEYS[1],'v','xx')) 1 K",
    "EVAL return(redis.call('mget',KEYS[1],KEYS[2])) 2 K K",
    "EVAL return(redis.call('get',ARGV[1])) 1 K K",
    "EVAL return(redis.call('mget',ARGV[1],ARGV[2])) 0 K K",
    "EVAL return(redis.call('dbsize')) 1 K",
];

/// Three primaries, and a client of the source and of the target of the slot.
struct MovingSlot {
    cluster: Cluster,
    clients: [Client; 2],
}

impl MovingSlot {
    fn start(program: &Program, cores: usize) -> MovingSlot {
        let cluster = Cluster::create(vec![Setup::of(program).cores(cores); 3]);
        let (mut source, mut target) = (cluster.servers[2].client(), cluster.servers[0].client());
        let (source_id, target_id) = (my_id(&mut source), my_id(&mut target));
        source.call(&["MSET", "{a}source", "v", "{a}source2", "v"]).ok();
        target.call(&["CLUSTER", "SETSLOT", MOVING, "IMPORTING", &source_id]).ok();
        source.call(&["CLUSTER", "SETSLOT", MOVING, "MIGRATING", &target_id]).ok();
        for key in ["{a}target", "{a}target2"] {
            target.call(&["ASKING"]).ok();
            target.call(&["SET", key, "v"]).ok();
        }
        MovingSlot { cluster, clients: [source, target] }
    }

    /// Returns the replies of a node, with the numbers of nodes in place of their ports.
    fn replies(&mut self, node: usize, commands: &[Vec<&str>]) -> String {
        let replies = format!("{:?}", self.clients[node].pipeline(commands));
        let ports = self.cluster.ports().into_iter().enumerate();
        ports.fold(replies, |text, (number, port)| {
            text.replace(&format!(":{port}"), &format!(":node{number}"))
        })
    }
}

fn command(random: &mut Random) -> Vec<&'static str> {
    random.pick(FORMS).split(' ').map(|word| if word == "K" { random.pick(KEYS) } else { word }).collect()
}

/// Returns a command or a transaction, perhaps behind ASKING, and a command that shows whether ASKING still holds.
fn request(random: &mut Random) -> Vec<Vec<&'static str>> {
    let mut commands = Vec::from_iter(random.one_in(2).then(|| vec!["ASKING"]));
    if random.one_in(3) {
        commands.push(command(random));
    } else {
        commands.push(vec!["MULTI"]);
        commands.extend((0..=random.below(2)).map(|_| command(random)));
        commands.push(vec!["EXEC"]);
    }
    commands.push(vec!["GET", "{a}target"]);
    commands
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn transactions_and_scripts_are_redirected_as_by_redis() {
    let mut theirs = MovingSlot::start(&Program::reference(), 1);
    for cores in [1, 2] {
        let (mut ours, mut random) = (MovingSlot::start(&Program::subject(), cores), Random::new(1));
        for _ in 0..3_000 {
            let (node, commands) = (random.below(2), request(&mut random));
            if random.one_in(50) {
                // The next connection may belong to another core.
                ours.clients = [ours.cluster.servers[2].client(), ours.cluster.servers[0].client()];
            }
            let expected = theirs.replies(node, &commands);
            assert_eq!(ours.replies(node, &commands), expected, "{cores} cores, node {node}: {commands:?}");
        }
    }
}
