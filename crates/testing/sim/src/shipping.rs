//! Does the control plane's part of MIGRATE, with a simulated target.

use crate::model::{Outcome, State};
use crate::world::replay::add_keys;
use crate::world::{World, conn, new_core};
use commands::migrate::Dialogue;
use node::{FromControl, Shipment, Shipped};
use state::error::CommandError;
use std::sync::Arc;

impl World {
    /// Sends the keys of a MIGRATE to an empty target, and tells the core the outcome.
    pub(crate) fn ship(&mut self, shipment: Shipment) {
        let Shipment { core, conn: for_whom, migration, parcels } = shipment;
        let outcome =
            Outcome::HOSTS.iter().find(|(_, host)| migration.host == host.as_bytes()).expect("a outcome").0;
        let taken = match outcome {
            Outcome::Arrive | Outcome::Copied => parcels.len(),
            Outcome::Refused => 1,
            Outcome::Lost => 0,
        };
        let mut dialogue = Dialogue::new(&migration, false);
        let mut said = dialogue.login(None);
        for parcel in &parcels[..taken] {
            let (front, back) = dialogue.restore(parcel, 0).expect("nothing expires");
            said.extend(
                [front, parcel.payload.iter().flat_map(|piece| piece.iter().copied()).collect(), back]
                    .concat(),
            );
        }
        let mut target = new_core(0, 1, 1, &Arc::new(config::Config::default()));
        target.handle_accepted(conn(0), Arc::from("ship"), Arc::from("ship"), true, None);
        target.handle_received(conn(0), &said);
        target.seal(|| 0);
        let (_, heard, _) = target.poll_send().expect("it answers");
        let heard: Vec<u8> = heard.iter().flatten().copied().collect();
        let lines = heard.split(|&byte| byte == b'\n').map(|line| line.trim_ascii_end());
        let mut arrived: Vec<bool> =
            lines.filter(|line| !line.is_empty()).filter_map(|line| dialogue.handle_reply(line)).collect();
        assert_eq!(arrived, vec![true; taken], "an empty server takes what is sent");
        for _ in taken..parcels.len() {
            arrived.extend(if outcome == Outcome::Refused {
                dialogue.handle_reply(b"-BUSYKEY")
            } else {
                Some(false)
            });
        }
        let lost = (outcome == Outcome::Lost).then(|| CommandError::target_silent(false));
        let error = lost.or_else(|| dialogue.first_error());
        let mut there = State::default();
        add_keys(&target, &mut there);
        there.databases[0].clone().into_iter().for_each(|pair| *self.away.entry(pair).or_default() += 1);
        let shipped = Shipped { arrived, error };
        self.turn(core.into(), |core| core.handle_control(FromControl::Shipped(for_whom, shipped)));
    }
}
