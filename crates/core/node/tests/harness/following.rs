//! The order that the cores of a test's node follow, and the rings with their shares of it.

use cross_core::order::Order;
use node::{Core, Share};
use std::collections::VecDeque;

/// What the shells of several cores share.
pub struct Following {
    order: Order,
    /// By receiver.
    shares: Vec<VecDeque<Share>>,
}

impl Following {
    pub fn new(cores: u8) -> Following {
        Following { order: Order::new(0), shares: (0..cores).map(|_| VecDeque::new()).collect() }
    }

    /// Before a core runs what has come: it does its shares of all entries so far.
    pub fn catch_up(&mut self, core: &mut Core) {
        self.follow(core, self.order.now());
    }

    /// At the end of a core's turn: gives its new entries to the order, and seals.
    pub fn seal(&mut self, core: &mut Core) {
        while let Some((to, share)) = core.poll_share() {
            self.shares[usize::from(to)].push_back(share);
        }
        if let Some(now) = core.enter(&self.order) {
            self.follow(core, now);
        }
        let number = core.needs_number().then(|| self.order.draw());
        if let Some(number) = number {
            self.follow(core, number);
        }
        core.seal_as(number);
        let Some(post) = core.take_post() else { return };
        for (to, share) in post.shares() {
            match to == core.id() {
                true => core.handle_share(share),
                false => self.shares[usize::from(to)].push_back(share),
            }
        }
        post.enter(&self.order, |lost| core.give_up_number(lost));
    }

    /// A core that has shares to do.
    pub fn waited_for(&self) -> Option<u8> {
        self.shares.iter().position(|shares| !shares.is_empty()).map(|core| core as u8)
    }

    fn follow(&mut self, core: &mut Core, now: u64) {
        for share in self.shares[usize::from(core.id())].drain(..) {
            core.handle_share(share);
        }
        core.catch_up(now);
    }
}
