//! `ringslot status`: prints what the console knows. The crate `console` has the questions, the judgement and the words.
//!
//! ```text
//!     seed --> the list of nodes --> all nodes at once --> Adviser --> Summary --> text or JSON, and the exit code
//!       ^                                                     |
//!       '------ while a state of the first look may pass -----'
//! ```

use crate::client::{Access, Address, Client, Login};
use crate::terminal::printable_text;
use console::advice::{Adviser, Finding};
use console::directives::{self, Directives};
use console::nodes::{self, Node, Way};
use console::summary::{Condition, Summary};
use console::{Answer, Call, call};
use resp::Response;
use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// How long the nodes may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// How long a node that runs may take to refuse a malformed command.
const REFUSAL_WITHIN: Duration = Duration::from_secs(2);
/// The time between two looks.
const PAUSE: Duration = Duration::from_secs(1);
/// The exit code if the state cannot be found out. All codes are those of Nagios plugins.
const UNKNOWN: u8 = 3;

/// Options of `ringslot status`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exit codes: 0 all is well, 1 a warning, 2 a critical problem, 3 the state is unknown"
)]
pub struct Options {
    /// Seed nodes of the cluster, or a standalone node. The first that answers gives its view
    #[arg(long, value_name = "HOST:PORT,..", value_delimiter = ',', default_value = "127.0.0.1:6379")]
    cluster: Vec<Address>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Look once, and also report states that may pass in a moment
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    access: Access,
}

/// What the nodes have told at one time.
struct Look {
    is_cluster: bool,
    nodes: Vec<Node>,
    directives: Directives,
}

/// Prints the state, and returns the exit code for it.
pub fn run(options: &Options) -> ExitCode {
    let summary = watch(options);
    let text = match (&summary, options.json) {
        (Ok(summary), false) => summary.to_string(),
        (Ok(summary), true) => format!("{:#}\n", serde_json::json!(summary)),
        (Err(why), false) => format!("UNKNOWN: {}\n", printable_text(why)),
        (Err(why), true) => {
            format!("{:#}\n", serde_json::json!({"state": "unknown", "error": why.to_string()}))
        }
    };
    // A reader such as `head` may have gone. The exit code still tells the state.
    let _ = io::stdout().write_all(text.as_bytes());
    ExitCode::from(summary.map_or(UNKNOWN, |summary| match summary.state {
        Condition::Ok => 0,
        Condition::Warning => 1,
        Condition::Critical => 2,
    }))
}

/// Looks at the nodes until each doubtful state of the first look has passed, or has become a problem.
fn watch(options: &Options) -> Result<Summary, Box<dyn Error>> {
    let (login, mut seeds) = (options.access.login()?, options.cluster.clone());
    login.names().add_seeds(&seeds);
    let mut adviser = if options.no_wait { Adviser::without_patience() } else { Adviser::default() };
    let mut first_look = None;
    loop {
        let Look { is_cluster, nodes, directives } = match look_through_any(&mut seeds, &login) {
            Ok(look) => look,
            Err(failures) => return judge_failures(&failures, &login),
        };
        let now = Instant::now();
        let now_ms = now.duration_since(*first_look.get_or_insert(now)).as_millis() as u64;
        let findings = adviser.handle_nodes(now_ms, is_cluster, &nodes, &directives);
        if !adviser.has_doubts_from(0) {
            return Ok(Summary::of(is_cluster, &nodes, findings, directives));
        }
        thread::sleep(PAUSE);
    }
}

/// Looks through the first seed that answers. Those that do not answer go to the end of the list. Fails with the reason of each.
fn look_through_any(seeds: &mut [Address], login: &Login) -> Result<Look, Vec<(Address, String)>> {
    let mut failures = Vec::new();
    for _ in 0..seeds.len() {
        match look(&seeds[0], login) {
            Ok(look) => return Ok(look),
            Err(why) => failures.push((seeds[0].clone(), why)),
        }
        seeds.rotate_left(1);
    }
    Err(failures)
}

/// Sums up the seeds that refuse or hold all their clients. Fails if there is none, so that nothing is known.
fn judge_failures(failures: &[(Address, String)], login: &Login) -> Result<Summary, Box<dyn Error>> {
    // A malformed command is refused even during CLIENT PAUSE, but not by a frozen process.
    let probe = |(seed, why): &(Address, String)| {
        let (seed, login) = (seed.clone(), login.anonymous());
        let exchange = move || Ok(vec![Client::connect(&seed, &login)?.try_call(&["GET"])?]);
        why.starts_with(nodes::TOO_LATE).then(|| Asking::spawn(REFUSAL_WITHIN, exchange))
    };
    let probes: Vec<Option<Asking>> = failures.iter().map(probe).collect();
    let judge = |((seed, why), probe): (&(Address, String), Option<Asking>)| {
        let runs = probe.is_some_and(|probe| probe.answer().is_ok());
        Finding::of_refusal(&seed.to_string(), if runs { nodes::HOLDS_COMMANDS } else { why })
    };
    let findings: Vec<Finding> = failures.iter().zip(probes).filter_map(judge).collect();
    if findings.is_empty() {
        let lines: Vec<String> =
            failures.iter().map(|(seed, why)| format!("{seed} tells no state: {why}")).collect();
        return Err(lines.join("\n").into());
    }
    Ok(Summary::of(false, &[], findings, Directives::default()))
}

fn look(seed: &Address, login: &Login) -> Result<Look, String> {
    let ask_seed = |command| Asking::begin(seed.clone(), login, vec![call(command)]).answer();
    let is_cluster = nodes::is_cluster(&ask_seed(nodes::MODE_QUESTION))?;
    let mut nodes = nodes::list(is_cluster, &ask_seed(nodes::first_question(is_cluster)))?;
    if !is_cluster || nodes.len() == 1 {
        // Such a node does not know its own address.
        nodes
            .iter_mut()
            .filter(|node| node.way == Way::Here)
            .for_each(|node| node.address = seed.to_string());
    }
    let ask = |node: &Node, commands| match &node.way {
        Way::None => None,
        Way::Here => Some(Asking::begin(seed.clone(), login, commands)),
        Way::Port(host, port) => {
            let address = Address { host: host.clone(), port: *port };
            login.names().add_listed(address.clone(), node.hostname.as_deref());
            Some(Asking::begin(address, login, commands))
        }
    };
    let names: Vec<&str> = config::TABLE.iter().filter(|it| it.is_shared()).map(|it| it.name).collect();
    let questions = |node: &Node| {
        let about_itself = node.questions(is_cluster).into_iter().map(call);
        about_itself.chain(is_cluster.then(|| directives::question(&names))).collect()
    };
    let asked: Vec<Option<Asking>> = nodes.iter().map(|node| ask(node, questions(node))).collect();
    let mut answers: Vec<Answer> =
        asked.into_iter().map(|it| it.map_or(Ok(Vec::new()), Asking::answer)).collect();
    let mut directives = Directives::default();
    if is_cluster {
        let take_last = |answer: &mut Answer| match answer {
            Ok(replies) => Ok(Vec::from_iter(replies.pop())),
            Err(why) => Err(why.clone()),
        };
        directives =
            Directives::compare(&names, &nodes, &answers.iter_mut().map(take_last).collect::<Vec<_>>());
    }
    nodes::handle_answers(&mut nodes, &answers);
    Ok(Look { is_cluster, nodes, directives })
}

/// Commands that are under way to a node. The thread that waits for a frozen node is left behind.
struct Asking {
    answer: mpsc::Receiver<Answer>,
    began: Instant,
    within: Duration,
}

impl Asking {
    fn begin(address: Address, login: &Login, commands: Vec<Call>) -> Asking {
        let login = login.clone();
        Asking::spawn(ANSWER_WITHIN, move || {
            let mut client = Client::connect(&address, &login)?;
            // The port of a core lists cores in place of nodes, until the client names itself.
            match client.try_call(&["CLIENT", "SETINFO", "LIB-NAME", "ringslot"])? {
                Response::Error(error) if error.starts_with(nodes::TOO_MANY_CLIENTS) => Err(error.into()),
                _ => commands.iter().map(|command| client.try_call(command)).collect(),
            }
        })
    }

    fn spawn(
        within: Duration,
        exchange: impl FnOnce() -> Result<Vec<Response>, Box<dyn Error>> + Send + 'static,
    ) -> Asking {
        let (sender, answer) = mpsc::channel();
        thread::spawn(move || sender.send(exchange().map_err(|error| error.to_string())));
        Asking { answer, began: Instant::now(), within }
    }

    fn answer(self) -> Answer {
        let answer = self.answer.recv_timeout(self.within.saturating_sub(self.began.elapsed()));
        answer.unwrap_or_else(|_| Err(format!("{} within {} s", nodes::TOO_LATE, self.within.as_secs())))
    }
}
