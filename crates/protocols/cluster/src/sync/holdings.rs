//! The part of a shard's record that tells which slots the shard has, and which hand-overs have not ended.
//!
//! ```text
//!     slots.0-99,200/gift.JOB.RECORD.SHARD.100-199/receipt.JOB.RECORD.SHARD
//! ```
//!
//! A slot is in `slots` of one record at most. A gift has slots that the other shard may have taken: they are not served, and their
//! keys stay. A receipt says that this shard has taken a gift. A gift with the reverse of a receipt's number returns those
//! slots to their source. `transfers.rs` has the rules.

use crate::ShardId;
use crate::storage::nodes_conf::{slots_of_text, text_of};
use slot::SlotSet;
use std::fmt;

/// How many gifts, and how many receipts, a record may have.
pub(super) const MOST_DEALS: usize = 256;

/// A shard with sync commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Party {
    /// The name of its record. Only this tells shards apart for sure.
    pub record: u64,
    /// By this its nodes are found.
    pub shard: ShardId,
}

/// A hand-over, as one of its two shards sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deal {
    /// Tells the migration from all others.
    pub job: u64,
    pub other: Party,
}

impl Deal {
    /// Returns the hand-over that brings the slots of this one back.
    pub fn reverse(self) -> Deal {
        Deal { job: !self.job, ..self }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holdings {
    pub slots: SlotSet,
    pub gifts: Vec<(Deal, SlotSet)>,
    pub receipts: Vec<Deal>,
}

/// What a leader wants of its next change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    /// The slots become a gift.
    Give(Deal, Box<SlotSet>),
    /// The slots become this shard's, with a receipt.
    Take(Deal, Box<SlotSet>),
    /// Nothing changes. Afterwards the leader may tell that it has no receipt.
    Refuse(Deal),
    /// The gift was taken, and ends.
    Close(Deal),
    /// The gift was refused, and its slots are this shard's again.
    TakeBack(Deal),
    /// The keys of a receipt are lost. Those of these slots that the shard has become a gift to their source.
    Return(Deal, Box<SlotSet>),
    /// These slots of a gift were returned. They are this shard's again, with a receipt, and the gift ends.
    Reclaim(Deal, Box<SlotSet>),
    /// The gift has ended, and so does its receipt.
    Forget(Deal),
    /// Nothing changes. Afterwards the leader may claim all slots of the record.
    Confirm,
}

impl Holdings {
    /// Returns the slots of a gift.
    pub fn gift(&self, deal: Deal) -> Option<&SlotSet> {
        self.gifts.iter().find(|(given, _)| *given == deal).map(|(_, slots)| slots)
    }

    /// Returns the slots whose keys must stay: the shard's own, and those of its gifts.
    pub fn kept(&self) -> SlotSet {
        let mut kept = self.slots.clone();
        self.gifts.iter().for_each(|(_, slots)| kept.union_with(slots));
        kept
    }

    /// Returns the hand-overs that have not ended.
    pub fn deals(&self) -> impl Iterator<Item = Deal> + '_ {
        self.gifts.iter().map(|(deal, _)| *deal).chain(self.receipts.iter().copied())
    }

    /// Returns the hand-over with this number, as this record has it.
    pub fn deal_of(&self, job: u64) -> Option<Deal> {
        self.deals().find(|deal| deal.job == job)
    }

    /// Returns whether this is a gift that brings slots back to their source.
    pub fn is_returned(&self, deal: Deal) -> bool {
        self.gift(deal).is_some() && self.receipts.contains(&deal.reverse())
    }

    /// Fulfils a wish. The record may have it already, from a change that seemed to fail.
    pub(super) fn apply(&mut self, wish: &Wish) {
        match wish {
            Wish::Give(deal, slots) if slots.is_subset(&self.slots) => {
                self.slots.difference_with(slots);
                self.gifts.push((*deal, (**slots).clone()));
            }
            Wish::Take(deal, slots) if !self.receipts.contains(deal) => {
                self.slots.union_with(slots);
                self.receipts.push(*deal);
            }
            Wish::Return(deal, slots)
                if self.receipts.contains(deal) && !self.is_returned(deal.reverse()) =>
            {
                let mut slots = slots.clone();
                slots.intersect_with(&self.slots);
                if !slots.is_empty() && self.gifts.len() < MOST_DEALS {
                    self.apply(&Wish::Give(deal.reverse(), slots));
                }
            }
            Wish::Reclaim(deal, slots) if self.gift(*deal).is_some() && self.receipts.len() < MOST_DEALS => {
                self.apply(&Wish::Close(*deal));
                self.apply(&Wish::Take(deal.reverse(), slots.clone()));
            }
            Wish::Close(deal) => {
                if self.is_returned(*deal) {
                    self.receipts.retain(|taken| *taken != deal.reverse());
                }
                self.gifts.retain(|(given, _)| given != deal)
            }
            Wish::TakeBack(deal) => {
                let gifts = self.gifts.extract_if(.., |(given, _)| given == deal);
                gifts.for_each(|(_, slots)| self.slots.union_with(&slots));
            }
            Wish::Forget(deal) if !self.is_returned(deal.reverse()) => {
                self.receipts.retain(|taken| taken != deal)
            }
            Wish::Give(..) | Wish::Take(..) | Wish::Return(..) | Wish::Reclaim(..) => {}
            Wish::Forget(_) | Wish::Refuse(_) | Wish::Confirm => {}
        }
    }

    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Option<Holdings> {
        let mut parts = text.split('/');
        let slots = slots_of_text(parts.next()?.strip_prefix("slots.")?)?;
        let mut holdings = Holdings { slots, ..Holdings::default() };
        for part in parts {
            let fields: Vec<&str> = part.splitn(5, '.').collect();
            let number = |at: usize| u64::from_str_radix(fields.get(at)?, 16).ok();
            let other = Party { record: number(2)?, shard: ShardId::parse(fields.get(3)?.as_bytes())? };
            let deal = Deal { job: number(1)?, other };
            match (fields[0], fields.get(4)) {
                ("gift", Some(slots)) if holdings.gifts.len() < MOST_DEALS => {
                    holdings.gifts.push((deal, slots_of_text(slots)?))
                }
                ("receipt", None) if holdings.receipts.len() < MOST_DEALS => holdings.receipts.push(deal),
                _ => return None,
            }
        }
        Some(holdings)
    }
}

impl fmt::Display for Deal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}.{:x}.{}", self.job, self.other.record, self.other.shard)
    }
}

impl fmt::Display for Holdings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slots.{}", text_of(&self.slots))?;
        self.gifts.iter().try_for_each(|(deal, slots)| write!(f, "/gift.{deal}.{}", text_of(slots)))?;
        self.receipts.iter().try_for_each(|deal| write!(f, "/receipt.{deal}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a text in which `$` is the name of a shard.
    fn holdings(text: &str) -> Option<Holdings> {
        Holdings::parse(&text.replace('$', &"a".repeat(40)))
    }

    #[test]
    fn stored_holdings_are_read_and_written_back() {
        for stored in ["slots.", "slots.0-99,200/gift.1f.2.$.100-199/receipt.3.e4.$"] {
            let written = holdings(stored).expect(stored).to_string();
            assert_eq!(written.replace(&"a".repeat(40), "$"), stored);
        }
        let too_many = format!("slots.{}", "/receipt.1.2.$".repeat(MOST_DEALS + 1));
        for wrong in ["", "slots.9-1", "slots./", "slots./gift.1.2.$", "slots./receipt.1.2.$.3", &too_many] {
            assert_eq!(holdings(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_wish_that_is_fulfilled_twice_counts_once() {
        let deal = holdings("slots./receipt.1.2.$").expect("a text").receipts[0];
        let slots = Box::new(slots_of_text("5-9").expect("a range"));
        let returned = "slots.0-4/gift.fffffffffffffffe.2.$.5-7/receipt.1.2.$";
        for (before, wish, after) in [
            ("slots.0-9", Wish::Give(deal, slots.clone()), "slots.0-4/gift.1.2.$.5-9"),
            ("slots.0-4/gift.1.2.$.5-9", Wish::TakeBack(deal), "slots.0-9"),
            ("slots.0-4/gift.1.2.$.5-9/gift.3.2.$.10", Wish::Close(deal), "slots.0-4/gift.3.2.$.10"),
            ("slots.0-7/receipt.1.2.$", Wish::Return(deal, slots.clone()), returned),
            (returned, Wish::Forget(deal), returned),
            (returned, Wish::Close(deal.reverse()), "slots.0-4"),
            (
                "slots./gift.1.2.$.5-10",
                Wish::Reclaim(deal, slots.clone()),
                "slots.5-9/receipt.fffffffffffffffe.2.$",
            ),
            ("slots.", Wish::Reclaim(deal, slots.clone()), "slots."),
            ("slots.", Wish::Take(deal, slots), "slots.5-9/receipt.1.2.$"),
            ("slots.5-9/receipt.1.2.$", Wish::Forget(deal), "slots.5-9"),
        ] {
            let mut changed = holdings(before).expect(before);
            (0..2).for_each(|_| changed.apply(&wish));
            assert_eq!(Some(changed), holdings(after), "{wish:?}");
        }
    }
}
