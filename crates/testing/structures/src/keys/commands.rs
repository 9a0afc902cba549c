//! The commands on strings, and on keys of any type.

use super::{DATABASES, Keys, Record, SEED, Value};
use crate::draw::{Draw, Elements};
use datatypes::extension::{Extension, Label};
use fastrand::Rng;
use keyspace::{
    AccessClock, Bulk, ExpiryChange, Form, NewValue, OwnedRecord, OwnedValue, Replaced, locate_in,
};
use std::sync::Arc;
use timeseries::{Options, Series};

/// A repeat pays for so many bytes of values. With longer ones, a command is repeated less often.
const BYTES_A_REPEAT: usize = 1024;

/// The names of keys: how many there are, and the one with each number.
pub struct Names<'a>(pub usize, pub &'a dyn Fn(usize) -> Vec<u8>);

/// The choices that all repeats of a command share.
struct Repeated<'a> {
    db: u16,
    values: &'a Elements,
    /// Half of the keys get an expiry within so many milliseconds, unless these are 0.
    life_ms: u64,
    rng: Rng,
    bytes_left: usize,
}

impl Repeated<'_> {
    fn spend(&mut self, bytes: usize) {
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
    }

    fn value(&mut self) -> Vec<u8> {
        let value = self.values.get(self.rng.usize(..1 << 20));
        self.spend(value.len());
        value
    }

    fn expiry(&mut self, now_ms: u64) -> Option<u64> {
        (self.life_ms > 0 && self.rng.bool()).then(|| now_ms + self.rng.u64(..self.life_ms))
    }
}

impl Keys {
    /// Repeats one command with many keys.
    pub fn repeat_command(&mut self, names: &Names<'_>, values: &Elements, draw: &mut Draw) {
        let (kind, db, life_ms) =
            (draw.below(15), draw.pick(&[0, 0, 0, 1]), draw.pick(&[0, 0, 3, 5000, 1 << 30]));
        let (numbers, shift) = (draw.numbers(names.0), draw.size(names.0));
        let it = &mut Repeated {
            db,
            values,
            life_ms,
            rng: draw.rng(),
            bytes_left: numbers.len() * BYTES_A_REPEAT,
        };
        if kind == 0 {
            return self.load(numbers.into_iter().map(names.1), it);
        }
        for number in numbers {
            let (name, now_ms) = (&names.1(number), self.now_ms);
            match kind {
                5 if it.rng.bool() => self.make_series(name, it),
                1..6 => self.set(name, it),
                6 | 7 => self.delete(db, name),
                8 => self.command(db, name, |view, key, record| {
                    let expiry = it.expiry(now_ms);
                    assert_eq!(view.set_expiry(key, expiry), record.is_some());
                    record.iter_mut().for_each(|record| record.expiry = expiry);
                }),
                9 if !self.is_busy(name) => self.write(name, it),
                10 | 11 => self.carry(name, &names.1((number + shift) % names.0), kind == 10, it),
                12 => self.make_series(name, it),
                13 => {
                    let mut bytes = it.value();
                    bytes.truncate(Extension::COMPACT_MAX);
                    let value = OwnedValue::of(Extension::Compact(0, bytes.clone()));
                    self.put(db, name, value, Record::new(Value::Document(bytes), it.expiry(now_ms), now_ms));
                }
                _ => self.command(db, name, |view, key, record| {
                    if let (Some(entry), Some(record)) = (view.find(key), record) {
                        record.assert_is(entry);
                        it.spend(entry.uncompressed_memory());
                    }
                }),
            }
            if it.bytes_left == 0 {
                break;
            }
        }
    }

    pub fn delete(&mut self, db: u16, name: &[u8]) {
        self.command(db, name, |view, key, record| assert_eq!(view.remove(key), record.take().is_some()));
    }

    fn set(&mut self, name: &[u8], it: &mut Repeated<'_>) {
        let (bytes, form) = (it.value(), [Form::Auto, Form::Raw, Form::Embstr][it.rng.usize(..3)]);
        self.command(it.db, name, |view, key, record| {
            let (expiry, change) = match it.expiry(view.now_ms()) {
                Some(at) => (Some(at), ExpiryChange::At(at)),
                None if it.rng.bool() => (None, ExpiryChange::Clear),
                None => (record.as_ref().and_then(|record| record.expiry), ExpiryChange::Keep),
            };
            let value = match it.rng.bool() {
                true => NewValue::Shared(Arc::new(bytes.clone()), form),
                false => NewValue::Copy(&bytes, form),
            };
            assert_eq!(view.set(key, value, change) == Replaced::Old, record.is_some());
            *record = Some(Record::new(Value::String(bytes, form), expiry, view.now_ms()));
        });
    }

    /// Does APPEND or SETRANGE, unless the key has another type.
    fn write(&mut self, name: &[u8], it: &mut Repeated<'_>) {
        let (mut added, appends) = (it.value(), it.rng.bool());
        added.truncate(if it.rng.bool() { 3 } else { usize::MAX });
        self.command(it.db, name, |view, key, record| {
            let is_new = record.is_none();
            let new = || Record::new(Value::String(Vec::new(), Form::Auto), None, view.now_ms());
            let Value::String(bytes, form) = &mut record.get_or_insert_with(new).value else { return };
            let offset = if appends { bytes.len() } else { it.rng.usize(..bytes.len() + 10) };
            bytes.resize(bytes.len().max(offset + added.len()), 0);
            bytes[offset..offset + added.len()].copy_from_slice(&added);
            *form = if appends && is_new { Form::Auto } else { Form::Raw };
            let len = if appends { view.append(key, &added) } else { view.write_range(key, offset, &added) };
            assert_eq!(len, bytes.len());
            it.spend(len);
        });
    }

    /// Renames or copies a key, into any database.
    fn carry(&mut self, from: &[u8], to: &[u8], renames: bool, it: &mut Repeated<'_>) {
        let renames = renames && !self.is_busy(from);
        let carried = self.command(it.db, from, |view, key, record| {
            it.spend(view.peek(key)?.uncompressed_memory());
            match renames {
                true => view.take(key).zip(record.take()),
                false => view.peek(key).map(|entry| entry.to_owned_record()).zip(record.clone()),
            }
        });
        if let Some((owned, model)) = carried {
            self.put(it.rng.u16(..DATABASES), to, owned.value, model);
        }
    }

    /// Stores a value with the expiry and the clock of its model.
    pub fn put(&mut self, db: u16, name: &[u8], value: OwnedValue, model: Record) {
        self.command(db, name, |view, key, record| {
            let replaced = view.put(key, OwnedRecord { value, expiry: model.expiry, clock: model.clock });
            assert_eq!(replaced == Replaced::Old, record.replace(model).is_some());
        });
    }

    /// Stores a value with labels, which have an index beside the table.
    fn make_series(&mut self, name: &[u8], it: &mut Repeated<'_>) {
        let labels: Vec<Label> =
            (0..it.rng.u8(..3)).map(|name| ([name].into(), [it.rng.u8(..2)].into())).collect();
        let options = Options {
            retention: 0,
            chunk_size: 48,
            is_uncompressed: false,
            policy: None,
            ignored_time: 0,
            ignored_value: 0.0,
        };
        let value = OwnedValue::of(Extension::of(Series::new(name, options, labels.clone().into())));
        self.put(it.db, name, value, Record::new(Value::Series(labels), it.expiry(self.now_ms), self.now_ms));
    }

    /// Stores strings as the load of a file does.
    fn load(&mut self, names: impl Iterator<Item = Vec<u8>>, it: &mut Repeated<'_>) {
        let (mut of_cores, model) =
            (vec![Vec::new(); self.cores.all.len()], &mut self.model[usize::from(it.db)]);
        names.for_each(|name| of_cores[self.cores.holder(slot::slot_of(&name))].push(name));
        self.commands += 1;
        for (core, names) in self.cores.all.iter_mut().zip(of_cores) {
            let (mut bulk, mut replaced) = (Bulk::new(core), 0);
            for name in names {
                let (bytes, expiry, clock) =
                    (it.value(), it.expiry(self.now_ms), AccessClock::new(it.rng.u32(..)));
                bulk.insert(
                    it.db,
                    locate_in(SEED, &name),
                    &name,
                    NewValue::Copy(&bytes, Form::Auto),
                    expiry,
                    clock,
                );
                let made = model.get(&name).map_or(self.commands, |(made, _)| *made);
                let record = Record { value: Value::String(bytes, Form::Auto), expiry, clock };
                replaced += usize::from(model.insert(name, (made, record)).is_some());
                if it.bytes_left == 0 {
                    break;
                }
            }
            assert_eq!(bulk.finish(), replaced);
        }
    }

    /// Deletes all keys but every nth, or all of them. That leaves tables and pages sparse.
    pub fn thin_out(&mut self, draw: &mut Draw) {
        let step = draw.pick(&[2, 3, 10, 100, usize::MAX]);
        let gone = self.names().enumerate().filter(|(nth, _)| !(nth + 1).is_multiple_of(step));
        for (db, name) in gone.map(|(_, (db, name))| (db, name.to_vec())).collect::<Vec<_>>() {
            self.delete(db, &name);
        }
    }
}
