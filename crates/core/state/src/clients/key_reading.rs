//! The right to read a key that a command finds by itself.

/// The reading of a key in a database.
pub struct Reading<'a> {
    /// The index of the command in the table.
    pub command: usize,
    /// The database.
    pub db: u16,
    /// The key.
    pub key: &'a [u8],
}

impl acl::Call for Reading<'_> {
    fn command(&self) -> Option<usize> {
        Some(self.command)
    }

    fn first_argument(&self) -> Option<&[u8]> {
        None
    }

    fn find_key(&self, allows: impl Fn(&[u8], acl::Access) -> bool) -> Option<usize> {
        (!allows(self.key, acl::Access { read: true, write: false })).then_some(0)
    }

    fn find_channel(&self, _: impl Fn(&[u8], bool) -> bool) -> Option<usize> {
        None
    }

    fn find_database(&self, allowed: &acl::Databases) -> Option<usize> {
        (!allowed.contains(self.db.into())).then_some(0)
    }
}
