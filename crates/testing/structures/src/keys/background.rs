//! The work that cores do between commands.

use super::{Keys, Value};
use crate::draw::Draw;
use keyspace::{Chunk, CompressionSettings, Gone, Source, Training, Usage};

impl Keys {
    /// Lets time pass, and takes steps of active expiry or lets it finish.
    pub fn expire(&mut self, draw: &mut Draw) {
        self.now_ms += draw.size(5000) as u64;
        if draw.below(4) != 1 {
            let (core, budget) = (self.cores.holder(self.any_slot(draw)), 1 + draw.size(2000));
            return (0..=draw.size(10)).for_each(|_| _ = self.expire_on(core, budget));
        }
        self.cores.end_loans();
        // The first round may begin within a table.
        for core in (0..2).flat_map(|_| 0..self.cores.all.len()).collect::<Vec<_>>() {
            assert!(self.expire_on(core, usize::MAX));
        }
        for (name, (_, record)) in self.model.iter().flatten() {
            assert!(!record.has_expired(self.now_ms), "active expiry has missed a key");
            if let (Value::Hash(hash), false) = (&record.value, self.is_busy(name)) {
                let mut expiries = hash.values().filter_map(|(_, expiry)| *expiry);
                assert!(expiries.all(|at| at >= self.now_ms), "active expiry has missed a field");
            }
        }
    }

    /// Takes one step. Returns whether that was a whole round.
    fn expire_on(&mut self, core: usize, budget: usize) -> bool {
        let ((core, home), now_ms) = (self.cores.for_background(core), self.now_ms);
        let progress = core.active_expire(now_ms, budget, home, |db, slot, gone| {
            assert!(home(slot));
            let model = &mut self.model[usize::from(db)];
            match gone {
                Gone::Key(name) => {
                    assert!(model.remove(name).is_some_and(|(_, record)| record.has_expired(now_ms)))
                }
                Gone::Fields { key, fields } => {
                    let record = model.get_mut(key).map(|(_, record)| &mut record.value);
                    let Some(Value::Hash(hash)) = record else { panic!("only a hash has fields") };
                    for field in fields {
                        assert!(
                            hash.remove(field).and_then(|(_, expiry)| expiry).is_some_and(|at| at < now_ms)
                        );
                    }
                    if hash.is_empty() {
                        model.remove(key);
                    }
                }
            }
        });
        progress.done
    }

    /// Takes steps of defragmentation on all cores, perhaps while a slot is locked.
    pub fn defragment(&mut self, draw: &mut Draw) {
        let (wish, budget, steps) = (draw.below(6), 1 + draw.size(100_000), 1 + draw.size(50));
        let locked = (draw.below(4) == 1).then(|| self.any_slot(draw));
        for core in 0..self.cores.all.len() {
            let (core, home) = self.cores.for_background(core);
            match wish {
                1 => core.give_free_pages_back(),
                2 | 3 => core.defragment_thoroughly(),
                4 => {
                    core.expect_sparse_pages();
                    core.repack_large(|_| true);
                }
                5 => core.repack_large(|_| false),
                _ => {}
            }
            (0..steps).find(|_| core.defragment(budget, |slot| home(slot) && Some(slot) != locked).done);
        }
    }

    /// Takes a step with what has been removed, or gives the cores the chunks that they ask for.
    pub fn free(&mut self, draw: &mut Draw) {
        let (core, budget) = (self.cores.any(draw), 1 + draw.size(2000));
        match draw.below(8) {
            0 => (0..self.cores.all.len()).for_each(|from| self.cores.send_frees(from, None)),
            1 => self.cores.send_frees(core, Some(self.cores.any(draw))),
            2 | 3 => _ = self.unread.read(&mut self.cores, budget, draw.flag()),
            4 => self.unnamed.name_some(&mut self.cores.all[core], budget),
            5 => self.cores.all.iter_mut().for_each(|core| _ = core.background(budget)),
            6 => self.cores.all[core].set_thrifty(draw.flag()),
            _ => {
                for core in &mut self.cores.all {
                    if core.poll_chunk_request() {
                        core.supply_chunk(Chunk::populate().expect("the system has memory"));
                        draw.spend(500);
                    }
                }
            }
        }
    }

    pub fn configure_compression(&mut self, draw: &mut Draw) {
        let (of_values, list_depth) = (draw.below(4) != 1, draw.pick(&[0, 0, 1, 2]));
        let settings = CompressionSettings { of_values, list_depth, is_test: of_values && draw.flag() };
        let limit = 1 << 24;
        let used = limit / 100 * draw.pick(&[0, 70, 85, 95, 101, 110]);
        let (may_evict, has_evicted) = (draw.flag(), draw.flag());
        let source = draw.pick(&[Source::Clients, Source::Primary, Source::Load]);
        let usage = Usage {
            used,
            limit,
            may_evict,
            has_evicted,
            is_indexing: false,
            source,
            active_cores: 1,
            now_ms: self.now_ms,
        };
        let do_replies_pile_up = draw.flag();
        for core in &mut self.cores.all {
            core.set_compression(settings);
            core.set_usage(usage);
            core.set_replies_pile_up(do_replies_pile_up);
        }
    }

    /// Lets time pass, and takes steps of the rounds of compression on all cores.
    pub fn compress(&mut self, draw: &mut Draw) {
        let (pause_ms, trains) = (draw.pick(&[100, 5000]), draw.flag());
        let turns = draw.pick(&[1, 20]);
        for _ in 0..=draw.size(10) {
            self.now_ms += pause_ms;
            for core in 0..self.cores.all.len() {
                let (core, home) = self.cores.for_background(core);
                core.handle_compression_tick(self.now_ms);
                (0..turns).find(|_| !core.compress_some(home).has_more);
                if let Some(training) = core.poll_training().filter(|_| trains && !draw.is_over()) {
                    Training::run(training);
                    draw.spend(1000);
                }
            }
        }
    }
}
