//! A pinned core that has to wait for its processor may leave it, and so may a core beside parked ones.

use crate::support::backends;
use runtime::Backend;
use runtime::clock::Now;
use runtime::data::*;
use runtime::thread::{Awake, allowed_cpus};
use std::sync::mpsc;

/// Reports on which processors it may run: beside parked cores, with all cores active, and after a long wait.
struct Waiter(mpsc::Sender<[Vec<usize>; 3]>);

impl CoreApp for Waiter {
    fn on_accept(&mut self, _: &mut dyn Io, _: ConnId, _: Peer) {}
    fn on_data(&mut self, _: &mut dyn Io, _: ConnId, _: &[u8]) {}
    fn on_direct(&mut self, _: &mut dyn Io, _: ConnId, _: Vec<u8>) {}
    fn on_sent(&mut self, _: &mut dyn Io, _: ConnId, _: Result<Sent, i32>) {}
    fn on_closed(&mut self, _: &mut dyn Io, _: ConnId, _: CloseReason) {}
    fn on_wake(&mut self, _: &mut dyn Io) {}
    fn on_timer(&mut self, _: &mut dyn Io, _: Now) {}

    fn end_of_turn(&mut self, io: &mut dyn Io) -> Turn {
        let cpus = [(0, false), (0, true), (50_000, true)].map(|(waited_us, are_all_active)| {
            io.note_awake(Awake { waited_us, ..Awake::default() }, are_all_active);
            allowed_cpus().unwrap()
        });
        self.0.send(cpus).unwrap();
        Turn::Stop
    }
}

/// Pins a core to each of these processors. Each must be free to use all of them after its wait, and no other.
fn check(backend: Backend, cpus: &[usize]) {
    let (report, reports) = mpsc::channel();
    let core = |(core, &cpu): (usize, &usize)| {
        let (mut config, report) = (LoopConfig::new(core).unwrap(), report.clone());
        config.cpu = Some(cpu);
        CoreSpec { config, app: move || Waiter(report) }
    };
    let plane = DataPlane::start(backend, cpus.iter().enumerate().map(core).collect()).unwrap();
    assert!(plane.join().iter().all(Result::is_ok));
    let mut reports: Vec<_> = reports.try_iter().collect();
    reports.sort();
    assert_eq!(
        reports,
        cpus.iter().map(|&cpu| [allowed_cpus().unwrap(), vec![cpu], cpus.to_vec()]).collect::<Vec<_>>()
    );
}

#[test]
fn a_contended_core_may_use_the_processors_of_all_cores_and_no_others() {
    for backend in backends() {
        let allowed = allowed_cpus().unwrap();
        check(backend, &allowed[..1]);
        check(backend, &allowed[..allowed.len().min(2)]);
    }
}
