//! Tells the admin executor whether this node is a part of a cluster.

use crate::messages::{Membership, ToAdmin};
use cluster::Cluster;
use runtime::mailbox::Sender;

pub fn membership_of(cluster: &Cluster) -> Membership {
    Membership {
        knows_others: cluster.knows_others(),
        has_slots: cluster.leads(),
        may_change_data: cluster.may_change_data(),
    }
}

/// What the admin executor has been told.
pub struct Told {
    last: Membership,
    unanswered: usize,
}

impl Told {
    /// The admin executor starts with the membership that this node has now.
    pub fn new(cluster: &Cluster) -> Told {
        Told { last: membership_of(cluster), unanswered: 0 }
    }

    /// Sends the membership if it has changed. If the mailbox is full, the next call tries again.
    pub fn tell(&mut self, cluster: &Cluster, admin: &Sender<ToAdmin>) {
        let now = membership_of(cluster);
        if self.last != now && admin.try_push(ToAdmin::Membership(now)).is_ok() {
            self.last = now;
            self.unanswered += 1;
        }
    }

    pub fn handle_applied(&mut self) {
        self.unanswered -= 1;
    }

    /// Returns whether the admin executor acts on the present membership.
    pub fn is_applied(&self, cluster: &Cluster) -> bool {
        self.unanswered == 0 && self.last == membership_of(cluster)
    }
}
