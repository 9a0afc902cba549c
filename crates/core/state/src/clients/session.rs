//! A client's session: the state that travels with the client's commands from core to core (rule R8).

use crate::clients::pops::{Pop, Pops};
use crate::clients::{ShownKeys, Transaction, Watched};
use crate::pushes::subscribers::{Seat, Subscriptions};
use crate::pushes::tracking::{Options, Tracker};
use acl::{UserId, Users};
use replication::sync::Shown;
use resp::Protocol;
use std::sync::Arc;

/// The last command of a client that has sent nothing. No row of the command table has this index.
pub const NO_COMMAND: u16 = u16::MAX;

/// Which replies a client gets (CLIENT REPLY).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum ReplyMode {
    /// Replies are sent.
    #[default]
    On,
    /// No replies are sent.
    Off,
    /// The reply to the next command is not sent. CLIENT REPLY SKIP sets this.
    SkipNext,
    /// The reply to the current command is not sent.
    Skip,
}

/// A client's state.
#[derive(Clone, Debug)]
pub struct Session {
    /// The id that CLIENT ID shows.
    pub id: u64,
    /// The selected database.
    pub db: u16,
    /// The RESP version of replies.
    pub protocol: Protocol,
    /// Whether the client has logged in, or did not have to when it connected.
    pub authenticated: bool,
    /// Whether the client has logged in.
    pub has_logged_in: bool,
    /// The client's user.
    pub user: UserId,
    /// The oldest version of the users under which the client has logged in or subscribed, since that was last checked.
    pub rights_version: u64,
    /// Which replies are sent (CLIENT REPLY).
    pub reply_mode: ReplyMode,
    /// Whether the client has sent READONLY.
    pub readonly: bool,
    /// Whether the client has sent ASKING, which holds for the next command.
    pub asking: bool,
    /// Whether the client is exempt from eviction (CLIENT NO-EVICT).
    pub no_evict: bool,
    /// Whether the client's commands leave access clocks alone (CLIENT NO-TOUCH).
    pub no_touch: bool,
    /// Whether a standalone replica may send the client to its primary (CLIENT CAPA REDIRECT).
    pub follows_redirects: bool,
    /// Whether the client wants to use keys of several slots together, as at a plain port (CLIENT CAPA cross-slot).
    pub crosses_slots: bool,
    /// Whether the client sees expired keys while `import-mode` is on (CLIENT IMPORT-SOURCE).
    pub is_import_source: bool,
    /// Whether the connection is closed once the reply to the current command is sent (QUIT, protocol errors).
    pub close: bool,
    /// Whether a reply has outgrown `client-output-buffer-limit` while it was made. No more replies are sent.
    pub has_overrun: bool,
    /// The bytes that are reserved for the reply to the next command, which has waited for them.
    pub reply_room: usize,
    /// Whether an unsent reply has data that its command may have removed, as that of LPOP does.
    pub has_popped: bool,
    /// The bytes of keys that the commands with unsent replies have freed, or more.
    pub freed: usize,
    /// What the long replies of the transaction that runs have shown, if it has any.
    pub shown_keys: Option<Box<ShownKeys>>,
    /// The client's name (CLIENT SETNAME).
    pub name: Option<Arc<[u8]>>,
    /// The name of the client's library (CLIENT SETINFO LIB-NAME).
    pub lib_name: Option<Arc<[u8]>>,
    /// The version of the client's library (CLIENT SETINFO LIB-VER).
    pub lib_ver: Option<Arc<[u8]>>,
    /// The index of the last command in the table, for CLIENT LIST.
    pub last_command: u16,
    /// The client's address, as CLIENT LIST shows it.
    pub peer: Arc<str>,
    /// The nanoseconds that the current command has taken before it waits, or before it goes on in another step or on another
    /// core.
    pub spent_ns: u64,
    /// The address family of `peer`.
    pub family: cluster::Family,
    /// The local address of the connection, as CLIENT LIST shows it.
    pub local: Arc<str>,
    /// Whether the client is connected by a unix socket or the loopback (DEBUG local, protected mode).
    pub is_local: bool,
    /// Whether the client is connected by TLS.
    pub is_tls: bool,
    /// Whether the client has come to a plain port, and so sees a standalone primary.
    pub is_plain: bool,
    /// Whether that port is another node's, so that replies leave in frames.
    pub is_relayed: bool,
    /// Whether the reply to RELAY has yet to leave.
    pub begins_relay: bool,
    /// That node, if it has told its id.
    pub relay: Option<Arc<cluster::NodeId>>,
    /// Whether the commands come from the admin port. They only read, and CLIENT PAUSE does not hold them.
    pub is_inquiry: bool,
    /// Where the client is connected.
    pub seat: Seat,
    /// What the client subscribes to, if anything.
    pub subscriptions: Option<Arc<Subscriptions>>,
    /// Set if the client monitors commands (MONITOR).
    pub monitor: Option<Arc<Subscriptions>>,
    /// Set if the client tracks the keys that it reads, or has done so (CLIENT TRACKING).
    pub tracker: Option<Arc<Tracker>>,
    /// Whether the client wants to hear of slots that move (CLIENT MAINT_NOTIFICATIONS).
    pub hears_of_moves: bool,
    /// Whether the client has its addresses of nodes from CLUSTER SLOTS or SHARDS, which name the ports of cores.
    pub has_read_slots: bool,
    /// The core at whose own port the client is connected, if it is.
    pub core_of_port: Option<u8>,
    /// Whether the client has sent CLIENT CACHING, which holds for the next command.
    pub caching: bool,
    /// The number of the client's last unsubscription in the order of the [audience](crate::pushes::subscribers): a push that was made
    /// before may be about something that the client wants no more.
    pub unsubscribed_at: u64,
    /// The commands since MULTI, if the client has sent it.
    pub transaction: Option<Box<Transaction>>,
    /// The keys that the client watches, if any.
    pub watched: Option<Box<Watched>>,
    /// Whether the other cores have had a turn to evict keys since the client's last command.
    pub has_awaited_eviction: bool,
    /// Whether the commands of this batch have had their wait for a slow replica.
    pub has_passed_throttle: bool,
    /// Whether a transaction runs. Its commands wait for nothing: they are answered as if their time were over.
    pub in_exec: bool,
    /// Whether a script calls the commands.
    pub in_script: bool,
    /// What the replies show that have not left yet (sync commit).
    pub shown: Shown,
    /// The elements that these replies have taken.
    pub pops: Pops,
    /// Whether the transaction that runs may keep its pops.
    pub keeps_pops_in_exec: bool,
    /// Set if the commands put pops back: the pop of each command.
    pub puts_back: Option<Arc<Vec<Pop>>>,
    /// With `config-cluster`: the version of the libraries that the ledger must have before the client's replies leave.
    pub awaited_libraries: u64,
    /// In a cluster, the version of the definitions of indexes for which its replies wait.
    pub awaited_definitions: u64,
    /// The facts that the client has sent by REPLCONF, if it may be a replica.
    pub replica: Option<Arc<replication::ReplicaFacts>>,
    /// Set if the commands come from the primary's stream. The primary has already accepted them, so no gate of
    /// this node refuses them.
    pub stream: Option<Box<StreamErrors>>,
}

/// Bytes that a subscription takes in the tables beside its name, about.
const SUBSCRIPTION_BYTES: usize = 128;

/// Commands of the primary's stream that failed here. Any such failure means that the data sets differ.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamErrors {
    /// How many commands failed.
    pub count: u64,
    /// The first error.
    pub first: Option<crate::error::CommandError>,
    /// Which command of the errand had it: its index and its name.
    pub command: Option<(usize, &'static str)>,
    /// The first key of that command.
    pub key: Option<Vec<u8>>,
    /// Whether no command runs after one has failed.
    pub stops: bool,
    /// Whether the stream is that of an atomic slot migration to this node.
    pub is_import: bool,
    /// The server that has written the stream. Some writes to JSON documents depend on it.
    pub product: replication::Product,
}

impl Session {
    /// Returns how many bytes the client's state takes, about: its queued commands, and what it watches and subscribes to.
    #[inline]
    pub fn memory(&self) -> usize {
        let (subscriptions, names) = self.subscriptions.as_ref().map_or((0, 0), |all| all.size());
        let prefixes = self.tracker.as_ref().map_or(0, |tracker| tracker.prefix_memory());
        let own: usize =
            [&self.name, &self.lib_name, &self.lib_ver].into_iter().flatten().map(|name| name.len()).sum();
        self.queued_memory()
            + self.watched_memory()
            + subscriptions * SUBSCRIPTION_BYTES
            + names
            + prefixes
            + own
    }

    /// Returns about how many bytes the watched keys take.
    #[inline]
    pub fn watched_memory(&self) -> usize {
        self.watched.as_ref().map_or(0, |watched| watched.memory())
    }

    /// Returns how many keys the client watches. As in Redis, that is none once one of them has changed.
    pub fn watched_keys(&self) -> usize {
        self.watched.as_ref().filter(|watched| !watched.is_marked()).map_or(0, |watched| watched.keys.len())
    }

    /// Returns how many bytes the commands since MULTI take.
    #[inline]
    pub fn queued_memory(&self) -> usize {
        self.transaction.as_ref().map_or(0, |transaction| transaction.memory())
    }

    /// Returns whether the node itself asks, for the history of its console. MONITOR leaves that out.
    pub fn is_own_inquiry(&self) -> bool {
        self.is_inquiry && self.user == UserId::NODE
    }

    /// Returns how the client has come, which decides the addresses and ports of nodes that it is told.
    pub fn kind(&self) -> cluster::ClientKind {
        cluster::ClientKind { family: self.family, is_tls: self.is_tls }
    }

    /// Returns the address family of the client's address.
    #[inline]
    pub fn family(&self) -> cluster::Family {
        self.family
    }

    /// Returns the client's IP address. The address of a client on a Unix socket is a path with the port 0.
    pub fn ip(&self) -> Option<&str> {
        let (host, _) = self.peer.rsplit_once(':').filter(|(_, port)| *port != "0")?;
        Some(host.trim_matches(['[', ']']))
    }

    /// Makes the session of a client that has just connected, and may run commands that need AUTH.
    pub fn new(id: u64, peer: Arc<str>, local: Arc<str>, is_local: bool) -> Session {
        Session {
            id,
            db: 0,
            protocol: Protocol::Resp2,
            authenticated: true,
            has_logged_in: false,
            user: UserId::DEFAULT,
            rights_version: u64::MAX,
            reply_mode: ReplyMode::On,
            readonly: false,
            asking: false,
            no_evict: false,
            no_touch: false,
            follows_redirects: false,
            crosses_slots: false,
            is_import_source: false,
            close: false,
            has_overrun: false,
            reply_room: 0,
            has_popped: false,
            freed: 0,
            shown_keys: None,
            name: None,
            lib_name: None,
            lib_ver: None,
            last_command: NO_COMMAND,
            spent_ns: 0,
            family: cluster::Family::of(&peer),
            peer,
            local,
            is_local,
            is_tls: false,
            is_plain: false,
            is_relayed: false,
            begins_relay: false,
            relay: None,
            is_inquiry: false,
            seat: Seat::default(),
            subscriptions: None,
            monitor: None,
            tracker: None,
            hears_of_moves: false,
            has_read_slots: false,
            core_of_port: None,
            caching: false,
            unsubscribed_at: 0,
            transaction: None,
            watched: None,
            has_awaited_eviction: false,
            has_passed_throttle: false,
            awaited_libraries: 0,
            awaited_definitions: 0,
            in_exec: false,
            in_script: false,
            shown: Shown::default(),
            pops: Pops::default(),
            keeps_pops_in_exec: false,
            puts_back: None,
            replica: None,
            stream: None,
        }
    }

    /// Makes a session without a connection: for the node itself, or for clients of other cores.
    pub fn nobody() -> Session {
        let nowhere: Arc<str> = Arc::from("");
        Session { user: UserId::NODE, ..Session::new(0, Arc::clone(&nowhere), nowhere, false) }
    }

    /// Returns what ACL LOG keeps of the client. It holds on to nothing that is large or has to end with the connection.
    pub(crate) fn likeness(&self) -> Session {
        let short =
            |text: &Option<Arc<[u8]>>| text.clone().filter(|text| text.len() <= super::acl_log::LONGEST_NAME);
        Session {
            db: self.db,
            protocol: self.protocol,
            user: self.user,
            last_command: self.last_command,
            name: short(&self.name),
            lib_name: short(&self.lib_name),
            lib_ver: short(&self.lib_ver),
            ..Session::new(self.id, Arc::clone(&self.peer), Arc::clone(&self.local), self.is_local)
        }
    }

    /// Whether the client is shown a node of a cluster.
    pub fn sees_cluster(&self, config: &config::Config) -> bool {
        config.cluster_enabled() && !self.is_plain
    }

    /// Whether the client may use keys of several slots together, on a node of a cluster that has them all.
    pub fn may_cross_slots(&self, config: &config::Config) -> bool {
        config.cluster_allow_cross_slot() || (self.is_plain || self.crosses_slots) && config.has_plain_port()
    }

    /// Whether the client is refused all that needs a single shard. That holds at the cluster port of a node with a plain port, so
    /// that an application can try the rules of several shards before there are any.
    pub fn is_on_trial(&self, config: &config::Config) -> bool {
        config.has_plain_port() && !self.may_cross_slots(config) && self.stream.is_none()
    }

    /// Refuses a client of a plain port a command that is about one node.
    pub fn may_manage_node(&self) -> Result<(), crate::error::CommandError> {
        match self.is_plain {
            true => Err(crate::error::CommandError::not_on_plain_port()),
            false => Ok(()),
        }
    }

    /// Whether the client may run commands that need AUTH.
    #[inline]
    pub fn is_admitted(&self, users: &Users) -> bool {
        self.authenticated || !users.need_login()
    }

    /// Whether the client's user is `default`.
    pub fn is_of_default_user(&self) -> bool {
        self.user == UserId::DEFAULT
    }

    /// Makes the client one of this user.
    pub fn log_in(&mut self, user: UserId, users: &Users) {
        (self.user, self.authenticated, self.has_logged_in) = (user, true, true);
        self.rely_on(users);
    }

    /// Notes that this version of the users has allowed something that lasts. The client's own core may have a newer one.
    pub fn rely_on(&mut self, users: &Users) {
        self.rights_version = self.rights_version.min(users.version());
    }

    /// Returns the database in which the next command that the client sends will run.
    pub fn next_db(&self) -> u16 {
        self.transaction.as_ref().and_then(|transaction| transaction.selected).unwrap_or(self.db)
    }

    /// Whether the client subscribes to something. Its subscriptions to shard channels may have been ended by the node.
    pub fn is_subscribed(&self) -> bool {
        self.subscriptions.as_ref().is_some_and(|subscriptions| !subscriptions.is_empty())
    }

    /// Whether the client's commands run whatever the state of the node is. The primary has decided that for its stream, and
    /// EXEC for the commands of its transaction.
    #[inline]
    pub fn is_decided(&self) -> bool {
        self.stream.is_some() || self.in_exec
    }

    /// Whether the commands come from the source of an atomic slot migration.
    pub fn is_import(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| stream.is_import)
    }

    /// Whether the node may send the client something without being asked.
    pub fn gets_pushes(&self) -> bool {
        self.subscriptions.is_some() || self.monitor.is_some() || self.tracker.is_some()
    }

    /// Ends all that makes the node send something to the client without being asked (RESET).
    pub fn end_pushes(&mut self) {
        for subscriptions in [self.subscriptions.take(), self.monitor.take()].into_iter().flatten() {
            self.unsubscribed_at = subscriptions.end().unwrap_or(self.unsubscribed_at);
        }
        if let Some(tracker) = self.tracker.take() {
            tracker.set(Options::default());
        }
        (self.caching, self.hears_of_moves) = (false, false);
    }

    /// Counts a failed command if it came from the primary's stream.
    pub fn note_error(&mut self, error: &crate::error::CommandError) {
        if let Some(errors) = &mut self.stream {
            errors.count += 1;
            errors.first.get_or_insert_with(|| error.clone());
        }
    }
}
