//! Runs commands on this node for a user of the admin port, without a connection.
//!
//! 1. Only the commands in [`READS`] run, whatever the user may do.
//! 2. A command that the user may not run is refused here. A page that shows less to such a user fills no ACL LOG.

use super::Node;
use commands::Table;
use commands::report::Report;
use http::Login;
use node::{Answer, Inquiry};
use resp::{Args, OwnedBatch, Response, ResponseReader};
use runtime::mailbox::Sender;
use state::clients::Session;
use state::clients::watching::READS;
use state::error::Way;
use std::rc::Rc;
use std::sync::Arc;

const NO_ANSWER: &str = "TIMEOUT the node has not answered in time";

/// Where a core sends the answer to an inquiry.
pub struct Asker {
    reply_to: Sender<Answer>,
    /// Counts the inquiry for as long as the core has it.
    _count: Arc<()>,
}

impl Asker {
    pub(super) fn new(reply_to: Sender<Answer>, count: &Arc<()>) -> Asker {
        Asker { reply_to, _count: Arc::clone(count) }
    }

    /// Sends the answer. The admin port may have given up.
    pub fn answer(self, answer: Answer) {
        self.reply_to.try_push(answer).unwrap_or_default();
    }
}

/// A user of the admin port.
#[derive(Clone)]
pub struct Client {
    node: Rc<Node>,
    session: Session,
    user: Vec<u8>,
    login: Option<Login>,
}

impl Client {
    pub(super) fn new(node: &Rc<Node>, session: Session, login: Option<Login>) -> Client {
        let user =
            node.config().users().get(session.user).map(|user| user.name().to_vec()).unwrap_or_default();
        // CLUSTER NODES names the ports at which the console finds the other nodes.
        let session = Session { is_tls: node.config().tls_cluster(), ..session };
        Client { node: Rc::clone(node), session, user, login }
    }

    /// Makes the client of the node itself, which has all rights.
    pub fn of_node(node: &Rc<Node>) -> Client {
        let own: Arc<str> = Arc::from("admin-port");
        Client::new(node, Session { peer: Arc::clone(&own), local: own, ..Session::nobody() }, None)
    }

    /// Makes the client as which the node logs in at other nodes. Returns `None` if its own users would refuse that login.
    pub fn of_masteruser(node: &Rc<Node>) -> Option<Client> {
        let (config, mut session) = (node.config(), Client::of_node(node).session);
        let (users, name) = (config.users(), config.masteruser().unwrap_or(acl::DEFAULT));
        let user = match config.masterauth() {
            Some(password) => users.log_in(name, password)?,
            None => (!users.need_login()).then_some(acl::UserId::DEFAULT)?,
        };
        session.log_in(user, users);
        let login = config.masterauth().map(|it| Login { user: name.to_vec(), password: it.to_vec() });
        Some(Client::new(node, session, login))
    }

    /// Returns the name of the user.
    pub fn user(&self) -> &[u8] {
        &self.user
    }

    /// Returns the name and the password with which the request has logged in, if it has any.
    pub fn login(&self) -> Option<(&[u8], &[u8])> {
        self.login.as_ref().map(|login| (&login.user[..], &login.password[..]))
    }

    /// Whether the user may run a command.
    pub fn may(&self, command: &[&[u8]]) -> bool {
        self.permit(OwnedBatch::of(command).args(0)).is_ok()
    }

    /// Whether the user may run a command after it has selected a database.
    pub fn may_in(&self, db: u16, command: &[&[u8]]) -> bool {
        Client { session: Session { db, ..self.session.clone() }, ..self.clone() }.may(command)
    }

    /// Runs a command, and returns its reply in RESP2.
    pub async fn call(&self, command: &[&[u8]]) -> Response {
        self.call_all(&[command]).await.pop().expect("each command has a reply")
    }

    /// Runs commands in their order, and returns a reply for each.
    pub async fn call_all(&self, commands: &[&[&[u8]]]) -> Vec<Response> {
        let mut batch = OwnedBatch::new();
        let admit = |command: &&[&[u8]]| {
            let command = OwnedBatch::of(command);
            match self.permit(command.args(0))? {
                name if READS.contains(&name) => batch.push(command.args(0)),
                name => return Err(format!("ERR the admin port does not run '{name}'")),
            }
            Ok(())
        };
        let admitted: Vec<Result<(), String>> = commands.iter().map(admit).collect();
        let mut bytes = Vec::new();
        if !batch.is_empty() {
            let inquiry = Inquiry::Commands(Box::new(self.session.clone()), batch);
            if let Some(Answer::Replies(replies)) = self.node.inquire(inquiry).await {
                bytes = replies.to_vec();
            }
        }
        let mut rest = &bytes[..];
        let mut next = || match ResponseReader::default().feed(&mut rest) {
            Ok(reply) => reply.unwrap_or_else(|| Response::Error(NO_ANSWER.into())),
            Err(bad) => {
                rest = &[];
                Response::Error(format!("ERR {}", std::io::Error::from(bad)))
            }
        };
        admitted.into_iter().map(|admitted| admitted.map_or_else(Response::Error, |()| next())).collect()
    }

    /// Returns what `INFO everything` shows. Fails with an error reply if the user may not run that, or if it takes too long.
    pub async fn report(&self) -> Result<Report, String> {
        self.permit(OwnedBatch::of(&["INFO", "everything"]).args(0))?;
        match self.node.inquire(Inquiry::Report).await {
            Some(Answer::Report(report)) => Ok(report),
            _ => Err(NO_ANSWER.into()),
        }
    }

    /// Returns the name of a command that the user may run. Fails with an error reply. A command that `rename-command` hides
    /// is none, because its new name is a secret.
    fn permit(&self, args: Args<'_>) -> Result<&'static str, String> {
        let (config, table) = (self.node.config(), Table::standard());
        let row = table.find(args).ok_or_else(|| table.why_not(args).to_string())?;
        if self.session.user != acl::UserId::NODE
            && !matches!(config.renames().meaning(args.get(0)), acl::Name::Ordinary)
        {
            return Err(format!("NOPERM rename-command hides the '{}' command", row.1.name));
        }
        commands::rights::permit(&config, &self.session, row, args, Way::Sent)
            .map_err(|error| error.to_string())?;
        Ok(row.1.name)
    }
}
