//! Follows the segments of a query: each makes a list of values from the list before it.

use super::syntax::{Segment, Selector};
use super::{AllLocated, Located};
use crate::edit::Place;
use crate::write::Dispute;
use crate::{Budget, Error, Json};
use smallvec::SmallVec;

/// The evaluation of one path on one document.
pub struct Search<'a, 'b> {
    pub(super) root: Json<'a>,
    pub(super) budget: &'b mut Budget,
    /// Whether RedisJSON may have selected other values so far.
    pub(super) dispute: Dispute,
}

/// A value that the search has reached.
#[derive(Clone, Copy)]
pub struct Found<'a> {
    pub value: Json<'a>,
    /// The number of its last link in the [`Trail`], from 1. The root has 0.
    link: usize,
}

/// How values were reached: for each, the link of its parent and its rank there.
pub type Trail = SmallVec<(usize, u32), 8>;

type List<'a> = SmallVec<Found<'a>, 1>;

/// The list that a segment makes.
struct Next<'a, 't> {
    list: List<'a>,
    trail: Option<&'t mut Trail>,
}

impl<'a> Next<'a, '_> {
    fn reach(&mut self, parent: Found<'a>, rank: usize, value: Json<'a>) -> Found<'a> {
        let link = self.trail.as_mut().map_or(0, |trail| {
            trail.push((parent.link, rank as u32));
            trail.len()
        });
        Found { value, link }
    }

    fn push(
        &mut self,
        parent: Found<'a>,
        rank: usize,
        value: Json<'a>,
        budget: &mut Budget,
    ) -> Result<(), Error> {
        budget.list(self.list.len())?;
        let found = self.reach(parent, rank, value);
        self.list.push(found);
        Ok(())
    }
}

impl<'a, 'b> Search<'a, 'b> {
    pub fn new(root: Json<'a>, budget: &'b mut Budget) -> Search<'a, 'b> {
        Search { root, budget, dispute: Dispute::None }
    }

    /// Returns what some segments select from the root, with the places.
    pub(super) fn locate(&mut self, segments: &[Segment<'_>]) -> Result<AllLocated<'a>, Error> {
        let mut trail = Trail::new();
        let list = self.follow(segments, self.root, Some(&mut trail))?;
        let mut all = AllLocated::with_capacity(list.len());
        for Found { value, mut link } in list {
            let mut place = Place::new();
            while link > 0 {
                place.push(trail[link - 1].1);
                link = trail[link - 1].0;
            }
            place.reverse();
            self.budget.spend(place.len())?;
            all.push(Located { place, value });
        }
        Ok(all)
    }

    /// Returns what some segments select from a value.
    pub fn follow(
        &mut self,
        segments: &[Segment<'_>],
        from: Json<'a>,
        trail: Option<&mut Trail>,
    ) -> Result<List<'a>, Error> {
        let mut next = Next { list: SmallVec::from([Found { value: from, link: 0 }]), trail };
        for segment in segments {
            if next.list.is_empty() {
                break;
            }
            for found in std::mem::take(&mut next.list) {
                self.select(&segment.selector, found, &mut next)?;
                if segment.descends {
                    self.descend(&segment.selector, found, &mut next)?;
                }
            }
            if segment.descends && matches!(segment.selector, Selector::Filter(_)) {
                // RedisJSON selects a scalar twice: as a child, and by itself.
                let has_scalar = next.list.iter().any(|found| !found.value.is_container());
                self.dispute.raise_if(has_scalar, Dispute::Redis);
            }
        }
        Ok(next.list)
    }

    /// Applies a selector to all arrays and objects within a value, each before those within it.
    fn descend(
        &mut self,
        selector: &Selector<'_>,
        from: Found<'a>,
        next: &mut Next<'a, '_>,
    ) -> Result<(), Error> {
        let mut open = vec![(from, from.value.children().enumerate())];
        while let Some((parent, children)) = open.last_mut() {
            let Some((rank, child)) = children.next() else {
                open.pop();
                continue;
            };
            self.budget.spend(1)?;
            if child.value.is_container() {
                let found = next.reach(*parent, rank, child.value);
                self.select(selector, found, next)?;
                open.push((found, found.value.children().enumerate()));
            }
        }
        Ok(())
    }

    fn select(
        &mut self,
        selector: &Selector<'_>,
        from: Found<'a>,
        next: &mut Next<'a, '_>,
    ) -> Result<(), Error> {
        let value = from.value;
        self.budget.read(value.scanned_bytes())?;
        match selector {
            Selector::Name(name) => {
                self.budget.spend(name.len() / 16)?;
                if let Some((rank, member)) = value.member(name) {
                    next.push(from, rank, member, self.budget)?;
                }
            }
            Selector::Container if value.is_container() => {
                self.budget.list(next.list.len())?;
                next.list.push(from);
            }
            Selector::Container => {}
            Selector::Wildcard => {
                for (rank, child) in value.children().enumerate() {
                    next.push(from, rank, child.value, self.budget)?;
                }
            }
            Selector::Filter(condition) if !value.is_container() => {
                // RedisJSON tests the scalar itself. Only the path of a write is worth that work.
                let differs = next.trail.is_none() || self.test(condition, value)?;
                self.dispute.raise_if(differs, Dispute::Redis);
            }
            Selector::Filter(condition) => {
                for (rank, child) in value.children().enumerate() {
                    if self.test(condition, child.value)? {
                        // RedisJSON 2.8 writes to the member whose name is this rank.
                        self.dispute.raise_if(value.is_object() && next.trail.is_some(), Dispute::RedisStack);
                        next.push(from, rank, child.value, self.budget)?;
                    }
                }
            }
            Selector::Union(all) => all.iter().try_for_each(|selector| self.select(selector, from, next))?,
            Selector::Index(_) | Selector::Slice { .. } if !value.is_array() => {}
            Selector::Index(index) => {
                if let Some((rank, element)) = element(value, *index) {
                    next.push(from, rank, element, self.budget)?;
                } else {
                    // RedisJSON takes an index before the array for its first element.
                    self.dispute.raise_if(*index < 0 && value.text_len() > 2, Dispute::Redis);
                }
            }
            Selector::Slice { start, end, step } => self.slice(from, (*start, *end, *step), next)?,
        }
        Ok(())
    }

    fn slice(
        &mut self,
        from: Found<'a>,
        (start, end, step): (Option<i64>, Option<i64>, i64),
        next: &mut Next<'a, '_>,
    ) -> Result<(), Error> {
        let len = from.value.count() as i64;
        // Going backwards, the bounds are the places behind the elements that they name.
        let shift = i64::from(step < 0);
        let bound =
            |index: i64| (if index < 0 { index + len } else { index }).saturating_add(shift).clamp(0, len);
        let (low, high) = if step < 0 { (end, start) } else { (start, end) };
        let (low, high) = (low.map_or(0, bound) as usize, high.map_or(len, bound) as usize);
        if step == 0 || low >= high {
            return Ok(());
        }
        self.budget.spend(high - low)?;
        let stride = step.unsigned_abs() as usize;
        let first = if step < 0 { low + (high - 1 - low) % stride } else { low };
        let before = next.list.len();
        for (rank, child) in (first..high).zip(from.value.children_from(first)).step_by(stride) {
            next.push(from, rank, child.value, self.budget)?;
        }
        if step < 0 {
            next.list[before..].reverse();
        }
        Ok(())
    }
}

/// Returns the rank and the value of an element. A negative index counts from the end.
pub fn element(array: Json<'_>, index: i64) -> Option<(usize, Json<'_>)> {
    let rank = usize::try_from(if index < 0 { index + array.count() as i64 } else { index }).ok()?;
    Some((rank, array.child(rank)?))
}
