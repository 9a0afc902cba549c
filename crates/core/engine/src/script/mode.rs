//! How a script runs. The mode is chosen when the script begins.
//!
//! | mode | keys that the script may use | undo record | if it outlasts its first step |
//! |---|---|---|---|
//! | `Confined` | those that its call names | no | it is suspended, unless its caller cannot wait |
//! | `AllKeys` | all | only for `huge.rs` | it is suspended |
//! | `Undoable` | those of its [`Scope`] | yes | it is suspended, or with a loan begins again with all keys |
//! | `Trial` | those of its [`Scope`] | the transaction's | the transaction begins again with all keys |

use crate::{Engine, How};
use commands::table::Trait;
use commands::{Command, Now};
use resp::Args;

/// What a script has to know about the core on which it runs.
#[derive(Debug)]
pub struct CoreState {
    /// The slots that the script may use.
    pub scope: Scope,
    /// The busy keys of the core. A script that changes one of them, and has not named it, has to wait for it.
    pub busy: Vec<BusyKey>,
    /// What TIME answers, once the script has passed `busy-reply-threshold`.
    pub clock: Option<Now>,
}

/// The state for callers that give none. It is enough for confined scripts.
pub(crate) static UNKNOWN_CORE: CoreState =
    CoreState { scope: Scope::NamedSlots, busy: Vec::new(), clock: None };

/// The slots of a core that a script may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All slots that are here, because nothing on the core is locked or busy.
    Core,
    /// The slots of the keys that the call names.
    NamedSlots,
    /// The named slots, which are borrowed and go back before the turn ends. They are as they were at the loan's place in the
    /// order, so the script must not see other slots beside them.
    Loan,
}

/// A key whose value is being read in steps, or is on its way to another node.
#[derive(Clone, Debug)]
pub struct BusyKey {
    /// The key's database.
    pub db: u16,
    /// The key's name.
    pub key: Vec<u8>,
    /// Whether reads wait for it, as writes do.
    pub reads_wait: bool,
}

impl BusyKey {
    /// Whether a command in the database `db` has to wait for the key.
    pub(super) fn stops(&self, db: u16, row: &Command, args: Args<'_>) -> bool {
        let mut is_named = false;
        let _ = row.for_each_key(args, |at| is_named |= args.get(at) == self.key);
        is_named
            && (self.reads_wait || row.is_write())
            && (self.db == db || row.has(Trait::ReachesOtherDatabases))
    }
}

/// How a script runs. The table at the top of the module compares the modes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// The script's text shows that it is short and uses only its named keys (`confined.rs`).
    Confined { may_be_suspended: bool },
    /// All keys of the node are here.
    AllKeys,
    /// The script may turn out to need keys that it cannot use here.
    Undoable(Scope),
    /// The script is part of a transaction that may have to begin again (`transaction.rs`).
    Trial(Scope),
}

impl Mode {
    /// Whether the script runs with borrowed slots, and can be rolled back.
    pub fn has_loan(self) -> bool {
        matches!(self, Mode::Undoable(Scope::Loan) | Mode::Trial(Scope::Loan))
    }

    /// Whether the script is rolled back if it does not end in its first step. The homes of borrowed slots do not know that a
    /// script has them, so their clients would get no BUSY.
    pub fn has_only_one_step(self) -> bool {
        matches!(self, Mode::Undoable(Scope::Loan) | Mode::Trial(_))
    }
}

impl Engine {
    /// Chooses the mode of a script that begins.
    pub(super) fn choose_mode(&self, is_confined: bool, scope: Scope, how: How) -> Mode {
        match scope {
            _ if self.scripts.rollback.has_trial() => Mode::Trial(scope),
            _ if is_confined => Mode::Confined { may_be_suspended: !how.at_once && scope != Scope::Loan },
            Scope::Core if self.has_all_slices() => Mode::AllKeys,
            _ => Mode::Undoable(scope),
        }
    }
}
