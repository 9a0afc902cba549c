//! Tells all threads whether clients without a password may change what a cluster shares. `acl::lockdown` decides.

use crate::error::CommandError;
use acl::UserId;
use acl::lockdown::Verdict;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// The verdict in force. The default is [`Verdict::Take`].
#[derive(Debug, Default)]
pub struct ChangeGate {
    verdict: AtomicU8,
    /// Whether the node has reason to believe that its cluster has a password.
    is_wary: AtomicBool,
}

impl ChangeGate {
    /// Puts a verdict in force.
    pub fn set(&self, verdict: Verdict, is_wary: bool) {
        self.is_wary.store(is_wary, Ordering::Release);
        self.verdict.store(verdict as u8, Ordering::Release);
    }

    /// Fails if this user may not change users, directives or functions at the moment.
    pub fn check(&self, user: UserId) -> Result<(), CommandError> {
        match self.verdict.load(Ordering::Acquire) {
            verdict if verdict == Verdict::Take as u8 || user != UserId::DEFAULT => Ok(()),
            verdict if verdict == Verdict::Wait as u8 => Err(CommandError::cluster_not_heard()),
            _ => Err(CommandError::lacks_password_of_cluster()),
        }
    }

    /// Fails if this user may not make the node forget other nodes. A node that is alone takes any change, and brings it along when it
    /// joins again.
    pub fn check_forgetting(&self, user: UserId) -> Result<(), CommandError> {
        match self.is_wary.load(Ordering::Acquire) {
            true => self.check(user),
            false => Ok(()),
        }
    }
}
