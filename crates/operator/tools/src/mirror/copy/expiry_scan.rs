//! Reads the expiries of the target's keys, for a run that goes on from a checkpoint and so has not seen them.
//!
//! Until the scan has ended, each key is suspected. A key that has expired before its turn is covered by the time of the end.

use super::{Copier, dumps};
use crate::mirror::changes::Part;
use crate::mirror::fault::Step;
use crate::mirror::nodes::Listing;
use crate::restore::payloads::now_ms;
use resp::Response;
use slot::SlotSet;

pub struct ExpiryScan(Listing);

impl ExpiryScan {
    /// Begins a scan. It has to begin again if slots of the target change their node.
    pub fn begin(copier: &mut Copier) -> ExpiryScan {
        copier.expiries.suspect_all(Part::Key, u64::MAX);
        ExpiryScan(Listing::new(&copier.target, &SlotSet::full()))
    }

    /// Reads some expiries. Returns whether the scan goes on.
    pub fn step(&mut self, Copier { target, expiries, .. }: &mut Copier) -> Step<bool> {
        let Some(keys) = self.0.next_page(target)? else {
            expiries.suspect_all(Part::Key, now_ms());
            return Ok(false);
        };
        dumps::ask_each(target, &keys, &[b"PEXPIRETIME"], |index, reply| match reply {
            Response::Integer(..0) => {}
            Response::Integer(at_ms) => expiries.note(&keys[index].name, Part::Key, at_ms.unsigned_abs()),
            _ => expiries.note(&keys[index].name, Part::Key, u64::MAX),
        });
        Ok(true)
    }
}
