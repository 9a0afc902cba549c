//! Where the databases of a cut are after SWAPDB. A snapshot names each database by the number that it had at the cut.

/// Two lists that undo each other. They are empty until the first exchange.
#[derive(Clone, Default)]
pub(super) struct Databases {
    at_cut: Vec<u16>,
    now: Vec<u16>,
}

impl Databases {
    /// Returns the number that a database had at the cut.
    pub fn at_cut(&self, now: u16) -> u16 {
        self.at_cut.get(usize::from(now)).copied().unwrap_or(now)
    }

    /// Returns the number that a database of the cut has now.
    pub fn now(&self, at_cut: u16) -> u16 {
        self.now.get(usize::from(at_cut)).copied().unwrap_or(at_cut)
    }

    /// Notes that the databases that have these numbers now are exchanged.
    pub fn exchange(&mut self, a: u16, b: u16) {
        for list in [&mut self.at_cut, &mut self.now] {
            list.extend(list.len() as u16..=a.max(b));
        }
        let (a, b) = (usize::from(a), usize::from(b));
        self.now.swap(self.at_cut[a].into(), self.at_cut[b].into());
        self.at_cut.swap(a, b);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_is_found_after_several_exchanges() {
        let mut databases = Databases::default();
        [(0, 1), (1, 3), (2, 2)].into_iter().for_each(|(a, b)| databases.exchange(a, b));
        assert_eq!([0, 1, 2, 3, 4].map(|db| databases.now(db)), [3, 0, 2, 1, 4]);
        assert!((0..5).all(|db| databases.at_cut(databases.now(db)) == db));
    }
}
