//! A key gets a whole new value: the events `overwritten` and `type_changed` of Redis 8.
//!
//! They come before the event of a command that stores a value (SET, SUNIONSTORE), and behind those of a command that puts
//! another key in the place (RENAME, COPY, RESTORE). A value that is computed from the old one (INCR) overwrites nothing.

use crate::framework::extension::type_name;
use crate::framework::{Event, Exec};
use config::events::{OVERWRITTEN, TYPE_CHANGED};
use keyspace::{ExpiryChange, Key, NewValue};

impl Exec<'_> {
    /// Stores a value in place of any other, and does the same as [`Exec::changed`].
    #[inline(always)]
    pub(crate) fn overwrite(
        &mut self,
        key: Key<'_>,
        value: NewValue<'_>,
        expiry: ExpiryChange,
        event: Event,
        count: u64,
    ) {
        if self.effects.listened != 0 {
            return self.overwrite_with_events(key, value, expiry, event, count);
        }
        self.keys.set(&key, value, expiry);
        self.count_changes(key, count);
    }

    #[cold]
    fn overwrite_with_events(
        &mut self,
        key: Key<'_>,
        value: NewValue<'_>,
        expiry: ExpiryChange,
        event: Event,
        count: u64,
    ) {
        let db = self.keys.db();
        let before = self.type_for_events(db, key);
        self.keys.set(&key, value, expiry);
        self.overwritten(db, key, before);
        self.changed(key, event, count);
    }

    /// Returns the type of a key's value, if there is one and somebody wants to know of these events.
    pub(crate) fn type_for_events(&mut self, db: u16, key: Key<'_>) -> Option<&'static str> {
        if self.effects.listened & (OVERWRITTEN | TYPE_CHANGED) == 0 {
            return None;
        }
        self.keys.in_db(db).peek(&key).map(type_name)
    }

    /// Notes the events of a key that has got a new value. `before` is what [`Exec::type_for_events`] has returned for the
    /// old one.
    pub(crate) fn overwritten(&mut self, db: u16, key: Key<'_>, before: Option<&'static str>) {
        let Some(before) = before else { return };
        self.happened_in(db, key, Event::OVERWRITTEN);
        // The new value may have expired already, so the view would hide it.
        if self.keys.keyspace().find(db, key.place, key.bytes).is_some_and(|entry| type_name(entry) != before)
        {
            self.happened_in(db, key, Event::TYPE_CHANGED);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::TestNode;

    /// The events are those of Redis 8.8.
    #[test]
    fn only_a_whole_new_value_overwrites() {
        let mut node = TestNode::new();
        for (line, expected) in [
            ("MSET a 1 a 2", "new set overwritten set"),
            ("INCR a", "incrby"),
            ("SADD s m", "new sadd"),
            ("SUNIONSTORE a s", "overwritten type_changed sunionstore"),
            ("COPY s a REPLACE", "new copy_to overwritten"),
            ("SETEX a 1 v", "overwritten type_changed set expire"),
            ("RENAME s a", "new rename_from rename_to overwritten type_changed"),
        ] {
            let names: Vec<_> = node.events(line).1.iter().map(|one| one.event.name()).collect();
            assert_eq!(names.join(" "), expected, "{line}");
        }
    }
}
