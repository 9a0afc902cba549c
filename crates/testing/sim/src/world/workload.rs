//! The random commands of a node's clients.

use super::{KEYS, World, conn};
use crate::client::encode;
use crate::model::{Key, Op, Outcome, Style};
use std::collections::VecDeque;

impl World {
    /// Returns random pipelines for a client.
    pub(super) fn plan(&mut self, op: fn(&mut World) -> Op) -> VecDeque<Vec<Op>> {
        let pipelines = 1 + self.random.below(3);
        (0..pipelines)
            .map(|_| {
                let commands = 1 + self.random.below(4);
                (0..commands).map(|_| op(self)).collect()
            })
            .collect()
    }

    pub(super) fn key(&mut self) -> Key {
        KEYS[self.random.below(KEYS.len() as u64) as usize]
    }

    pub(super) fn keys(&mut self) -> Vec<Key> {
        (0..2 + self.random.below(3)).map(|_| self.key()).collect()
    }

    pub(super) fn value(&mut self) -> String {
        self.random.below(1000).to_string()
    }

    /// Returns a random command, transaction or script.
    pub(super) fn op(&mut self) -> Op {
        let several = |world: &mut World| {
            let commands = 1 + world.random.below(4);
            (0..commands).map(|_| world.command()).collect()
        };
        match self.random.below(24) {
            0..=2 => Op::Transaction(several(self)),
            3 => Op::Script(several(self)),
            _ => self.command(),
        }
    }

    fn command(&mut self) -> Op {
        match self.random.below(44) {
            0..=6 => Op::Get(self.key()),
            7..=12 => Op::Set(self.key(), self.value()),
            13..=14 => Op::GetSet(self.key(), self.value()),
            15..=16 => Op::Incr(self.key()),
            17 => Op::Append(self.key(), self.value()),
            18..=21 => Op::MSet(self.pairs()),
            22..=23 => Op::MSetNx(self.pairs()),
            24..=27 => Op::MGet(self.keys()),
            28..=29 => Op::Del(self.keys()),
            30 => Op::Exists(self.keys()),
            31..=32 => Op::Rename(self.key(), self.key()),
            33 => Op::RenameNx(self.key(), self.key()),
            34 => match (self.key(), self.key()) {
                (from, to) if from != to => Op::Copy(from, to),
                _ => Op::Ping,
            },
            35 => Op::Keys,
            36 => Op::FlushAll,
            37 => Op::FlushDb,
            38 => Op::SwapDb,
            39 => Op::Select(self.random.below(2) as u8),
            40..=41 => Op::AddName(self.key()),
            42 => Op::SortGet,
            _ => Op::SortStore,
        }
    }

    /// Returns a random command like [`World::op`], or a MIGRATE. There is no SWAPDB among them: a client may see a
    /// migrated key until it is deleted here, and after a SWAPDB the key would be in the wrong database.
    pub(super) fn leaving_op(&mut self) -> Op {
        if self.random.below(4) > 0 {
            return match self.op() {
                Op::SwapDb => Op::Ping,
                Op::Transaction(ops) | Op::Script(ops) if ops.contains(&Op::SwapDb) => Op::Ping,
                op => op,
            };
        }
        let (outcome, _) = Outcome::HOSTS[self.random.below(4) as usize];
        let keys = match self.random.below(3) {
            0 => vec!["a", "e{a}"],
            _ => vec![self.key()],
        };
        Op::Migrate(outcome, keys)
    }

    /// In every fifth seed, makes transactions of INCRs that name one slot and have a script, so that they are tried on its core.
    pub(super) fn use_trials_sometimes(&mut self, seed: u64) {
        for client in 0..if seed % 5 == 1 { self.clients.len() } else { 0 } {
            let mut plan = std::mem::take(&mut self.clients[client].plan);
            for op in plan.iter_mut().flatten() {
                let Op::Incr(key) = *op else { continue };
                let style = [Style::Short, Style::Long, Style::Reaching][self.random.below(3) as usize];
                let last = if style == Style::Reaching { self.key() } else { key };
                let script = Op::Named(style, vec![Op::Incr(key), Op::Incr(last)]);
                *op = Op::Transaction(vec![Op::Incr(key), script, Op::Get(key)]);
            }
            self.clients[client].plan = plan;
        }
    }

    /// In every fifth seed, lets scripts that name their keys call many of the commands that the clients have planned.
    pub(crate) fn use_scripts_sometimes(&mut self, seed: u64) {
        if seed % 5 != 3 {
            return;
        }
        let mut confined = Vec::new();
        for client in 0..self.clients.len() {
            let mut plan = std::mem::take(&mut self.clients[client].plan);
            plan.iter_mut().flatten().for_each(|op| self.put_into_script(op, &mut confined));
            self.clients[client].plan = plan;
        }
        confined.sort_unstable();
        confined.dedup();
        // A core knows that a script is confined when it has run it. Without keys, these scripts change nothing.
        for core in 0..self.cores.len() {
            let client = conn(self.connect_raw(core));
            for text in &confined {
                let call = encode(&["EVAL".into(), text.clone(), "0".into()]);
                self.turn(core, |core| core.handle_received(client, &call));
            }
        }
    }

    /// Connects a client that reads no replies, and returns its number.
    pub(crate) fn connect_raw(&mut self, core: usize) -> usize {
        let number = self.clients.len();
        self.connect(core, VecDeque::new());
        self.clients[number].is_raw = true;
        number
    }

    /// Mostly makes a script of a command or a transaction, or scripts of the commands in a transaction. Adds the texts of
    /// confined scripts to a list.
    fn put_into_script(&mut self, op: &mut Op, confined: &mut Vec<String>) {
        use Op::*;
        let is_simple = |op: &Op| {
            matches!(op, Get(_) | Set(..) | GetSet(..) | Incr(_) | Append(..) | Rename(..) | RenameNx(..))
                || matches!(op, MSet(_) | MSetNx(_) | MGet(_) | Del(_) | Exists(_))
        };
        let ops = match op {
            Transaction(ops) if ops.iter().all(is_simple) && self.random.below(3) == 0 => ops.clone(),
            Transaction(ops) => return ops.iter_mut().for_each(|op| self.put_into_script(op, confined)),
            _ if is_simple(op) && self.random.below(3) > 0 => vec![op.clone()],
            _ => return,
        };
        let style = match self.random.below(24) {
            0 => Style::Long,
            1..=2 => Style::Reaching,
            3..=8 => Style::Short,
            _ => Style::Confined,
        };
        *op = Named(style, ops);
        confined.extend((style == Style::Confined).then(|| op.arguments().swap_remove(1)));
    }

    pub(super) fn pairs(&mut self) -> Vec<(Key, String)> {
        self.keys().into_iter().map(|key| (key, self.value())).collect()
    }
}
