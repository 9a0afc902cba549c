//! Transactions: MULTI, EXEC, DISCARD, WATCH, UNWATCH.
//!
//! ```text
//!     MULTI --> every command that passes the gates: +QUEUED --> EXEC: all of them, and nobody else between two of them
//!           '-> a command that is refused                    --> EXEC: -EXECABORT, and nothing runs
//!     WATCH key --> somebody changes the key                 --> EXEC: null, and nothing runs
//! ```
//!
//! A session keeps what it has queued ([`Transaction`]) and the keys that it watches ([`Watched`](state::clients::Watched)); `node` decides what is
//! queued, and where EXEC runs.

use crate::framework::rights::{log_denial, permit};
use crate::framework::table::{Categories, Command, Flags, KeySpec, Run, Trait, through};
use crate::framework::{ClusterExec, Exec, Table, ToCount};
use resp::{Args, Reply};
use slot::Slot;
use state::clients::{Transaction, WatchedKey};
use state::error::{CommandError, Way};
use state::flags::key_flags::RO;

type Result = std::result::Result<(), CommandError>;

/// The flags that all of these commands have but EXEC.
const AT_ONCE: &[Flags] = &[Flags::NOSCRIPT, Flags::LOADING, Flags::STALE, Flags::FAST, Flags::ALLOW_BUSY];

const WATCHED: &[KeySpec] = &[through(1, -1, 1, &[RO])];

const fn row(name: &'static str, run: Run) -> Command {
    Command::running(name, run).arity(1).flags(AT_ONCE).acl(Categories::TRANSACTION)
}

/// The transaction commands.
pub const TABLE: &[Command] = &[
    row("multi", Run::Here(multi))
        .flags(&[Flags::NO_MULTI])
        .with_trait(Trait::BeginsTransaction)
        .with_trait(Trait::NeverQueued),
    Command::running("exec", Run::Transaction(exec_on_cluster))
        .with_trait(Trait::EndsTransaction)
        .arity(1)
        .flags(&[Flags::NOSCRIPT, Flags::LOADING, Flags::STALE, Flags::SKIP_SLOWLOG])
        .acl(Categories::TRANSACTION),
    row("discard", Run::Here(discard)).with_trait(Trait::NeverQueued),
    row("watch", Run::Keys(watch))
        .flags(&[Flags::NO_MULTI])
        .arity(-2)
        .keys(WATCHED)
        .with_trait(Trait::Watches)
        .with_trait(Trait::NeverQueued),
    row("unwatch", Run::Here(unwatch)),
];

/// Bytes that a queued argument takes beside its own.
const ARGUMENT: usize = 8;
/// A transaction that shows the cluster after so many commands goes to the bus command by command. As one request, it could keep
/// the bus from its heartbeats.
const MOST_ON_BUS: usize = 32;

/// The methods of a [`Transaction`] that need the rows of its commands.
pub trait Queued {
    /// Queues a command. `first` is the slot of its first key. After an error nothing will run, and nothing is kept.
    /// `is_confined`: the command calls a script that ends at once and uses only the keys that it names.
    fn push(&mut self, row: &Command, args: Args<'_>, first: Option<Slot>, is_confined: bool);

    /// Calls `f` for each command, with the database in which it runs. `db` is the database of the first one.
    fn for_each(&self, db: u16, f: impl FnMut(u16, &'static Command, Args<'_>));
}

impl Queued for Transaction {
    fn push(&mut self, row: &Command, args: Args<'_>, first: Option<Slot>, is_confined: bool) {
        if self.has_failed {
            return;
        }
        self.commands.push(args);
        let bytes = args.iter().map(|arg| arg.len() + ARGUMENT).sum::<usize>();
        self.bytes += bytes;
        self.any = self.any.or(row.flags);
        self.lacking = self.lacking.or(Flags::ALL.without(row.flags));
        self.reaches |= row.reach.is_some();
        self.publishes |= row.has(Trait::Publishes) || row.has(Trait::NeedsSubscribers);
        self.selected = selected_by(row, args, self.databases).or(self.selected);
        self.is_final |= match row.run {
            Run::Keys(_) => {
                row.flags.has(Flags::NOSCRIPT) || row.reach.is_some() || row.has(Trait::ReachesOtherDatabases)
            }
            Run::Script(_) => first.is_none(),
            _ => true,
        };
        if row.further.is_some() {
            (self.elsewhere, self.needs_all_keys, self.is_final) = (self.elsewhere + 1, true, true);
        }
        match row.run {
            Run::Keys(_) if row.is_single_key(args) => first.into_iter().for_each(|slot| self.add_slot(slot)),
            Run::Keys(_) => {
                row.for_each_slot(args, |slot| self.add_slot(slot));
            }
            // Without a key, nothing would keep EXEC from a core on which another script runs.
            Run::Script(_) if first.is_some() => {
                row.for_each_slot(args, |slot| self.add_slot(slot));
                self.open_scripts += usize::from(!is_confined);
                self.elsewhere += usize::from(!is_confined);
                self.needs_all_keys |= !is_confined;
            }
            Run::Here(_) | Run::Shard(_) | Run::Origin(_) | Run::Container | Run::Transaction(_) => {}
            Run::Slot(..) | Run::Script(_) | Run::EveryCore(_) | Run::Control(_) | Run::Replication(_) => {
                self.elsewhere += 1;
                let names_others = matches!(row.run, Run::Slot(..) | Run::Script(_));
                self.needs_all_keys |=
                    names_others || row.categories.has(Categories::KEYSPACE) || row.asks.is_some();
            }
            Run::Cluster(_) => {
                self.elsewhere += 1;
                let is_too_long = self.len() > MOST_ON_BUS && crate::admin::cluster::only_shows_cluster(row);
                self.on_cluster += usize::from(!is_too_long);
            }
        }
    }

    fn for_each(&self, mut db: u16, mut f: impl FnMut(u16, &'static Command, Args<'_>)) {
        for at in 0..self.len() {
            let args = self.args(at);
            let Some((_, row)) = Table::standard().find(args) else { continue };
            db = selected_by(row, args, self.databases).unwrap_or(db);
            f(db, row, args);
        }
    }
}

/// Returns the database that a command selects, if it is a SELECT that will not fail on a node with so many databases.
fn selected_by(row: &Command, args: Args<'_>, databases: u16) -> Option<u16> {
    let index = row.has(Trait::Selects).then(|| resp::parse_integer(args.get(1)))??;
    u16::try_from(index).ok().filter(|&db| db < databases)
}

/// MULTI
fn multi(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    if cx.session.transaction.is_some() {
        return Err(CommandError::nested_multi());
    }
    let databases = cx.config.usable_databases();
    cx.session.transaction = Some(Box::new(Transaction { databases, ..Transaction::default() }));
    reply.ok();
    Ok(())
}

/// DISCARD
fn discard(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.transaction.take().ok_or_else(|| CommandError::without_multi("DISCARD"))?;
    cx.session.watched = None;
    reply.ok();
    Ok(())
}

/// WATCH key [key ...]
fn watch(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if cx.session.transaction.is_some() {
        return Err(CommandError::watch_in_multi());
    }
    let db = cx.session.db;
    let mut watched = cx.session.watched.take().unwrap_or_default();
    for at in 1..args.len() {
        if watched.memory() as i64 > cx.facts.node.budget.balance().most() {
            // An EXEC that is on its way must not run without its watches.
            cx.session.watched.insert(Box::default()).give_up();
            return Err(CommandError::transaction_too_long());
        }
        let key = cx.key(args, at);
        // A client that will hear of a change anyway needs to hear of no other.
        if !watched.mark.is_set() && cx.keys.keyspace().watch_key(db, &key, cx.now.unix_ms(), &watched.mark) {
            watched.push(WatchedKey { db, key: key.bytes.into(), place: key.place });
        }
    }
    cx.session.watched = Some(watched);
    reply.ok();
    Ok(())
}

/// UNWATCH
fn unwatch(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.watched = None;
    reply.ok();
    Ok(())
}

/// EXEC of a transaction that has only subcommands of CLUSTER which run where the cluster's state is.
fn exec_on_cluster(cx: &mut ClusterExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let session = cx.session;
    let Some(transaction) = &session.transaction else { return Err(CommandError::without_multi("EXEC")) };
    // A command cannot wait for the cores when an earlier one has run.
    let mut counts_keys = false;
    transaction.for_each(0, |_, row, _| counts_keys |= crate::admin::cluster::may_count_keys(row));
    if counts_keys && cx.has_keys(ToCount::All).is_none() {
        return Ok(());
    }
    reply.array(transaction.len());
    for at in 0..transaction.len() {
        let args = transaction.args(at);
        let Some(row @ (_, &Command { run: Run::Cluster(handler), .. })) = Table::standard().find(args)
        else {
            unreachable!("it has only such commands")
        };
        let mark = reply.mark();
        // The client may have lost a right since it queued the command.
        let permitted = permit(cx.config, session, row, args, Way::Queued);
        if let Err(error) = &permitted {
            log_denial(error, session, cx.node, cx.config, cx.now);
        }
        if let Err(error) = permitted.and_then(|()| handler(cx, args, reply)) {
            reply.truncate(mark);
            error.write(reply);
        }
    }
    Ok(())
}
