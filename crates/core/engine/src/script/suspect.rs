//! Remembers which script has run while this core had the keys of others, so that the node can name it as the cause of that stop.
//!
//! Only a script that has begun is named. So a name is a SHA-1 or that of a loaded function, and never just what a client has sent.

use crate::Engine;
use script::{Scripting, Sha};
use state::statistics::{StopCause, StopKind};

/// The first script that has run with borrowed keys. A confined one needs none of them, and gives way to any other.
#[derive(Default)]
pub(super) struct Suspect {
    cause: Option<StopCause>,
    is_confined: bool,
}

impl Suspect {
    /// Notes a script that begins: the one with this SHA-1, or else the function.
    #[cold]
    pub fn note(&mut self, sha: Option<Sha>, function: &[u8], scripting: &Scripting, is_confined: bool) {
        if self.cause.is_some() && !self.is_confined {
            return;
        }
        self.is_confined = is_confined;
        self.cause = match sha {
            Some(sha) => Some(StopCause::new(StopKind::Script, &sha.to_hex())),
            None => {
                scripting.function(function).map(|it| StopCause::new(StopKind::Function, it.name.as_bytes()))
            }
        };
    }
}

impl Engine {
    /// Returns the script that has used the keys of all cores since the last call.
    pub fn take_script_with_all_keys(&mut self) -> Option<StopCause> {
        self.scripts.suspect.cause.take()
    }
}
