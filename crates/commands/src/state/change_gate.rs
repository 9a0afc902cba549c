//! Tells all threads whether clients without a password may change what a cluster shares. `acl::lockdown` decides.

use crate::error::CommandError;
use acl::lockdown::Verdict;
use acl::UserId;
use std::sync::atomic::{AtomicU8, Ordering};

/// The verdict in force. The default is [`Verdict::Take`].
#[derive(Debug, Default)]
pub struct ChangeGate(AtomicU8);

impl ChangeGate {
    /// Puts a verdict in force, and returns whether it is a new one.
    pub fn set(&self, verdict: Verdict) -> bool {
        self.0.swap(verdict as u8, Ordering::AcqRel) != verdict as u8
    }

    /// Fails if this user may not change users, directives or functions at the moment.
    pub fn check(&self, user: UserId) -> Result<(), CommandError> {
        match self.0.load(Ordering::Acquire) {
            verdict if verdict == Verdict::Take as u8 || user != UserId::DEFAULT => Ok(()),
            verdict if verdict == Verdict::Wait as u8 => Err(CommandError::cluster_not_heard()),
            _ => Err(CommandError::lacks_password_of_cluster()),
        }
    }
}
