//! Payloads of the protocols between Ringslot nodes. Most can be read, and name nodes that the tested one knows.

use super::Script;
use cluster::{NodeId, Protocol};

/// A message of each kind of sync commit. The members are a and b, and the voters x, y and z.
const SYNC: &str = include_str!("../../../../crates/protocols/cluster/src/sync/samples/messages-1.txt");
/// The same of the voters of a small cluster.
const VOTERS: &str = include_str!("../../../../crates/protocols/cluster/src/voters/samples/messages-1.txt");
/// What nodes tell of their copies.
const COPIES: &str = include_str!("../../../../crates/protocols/cluster/src/failover/samples/copies-1.txt");

/// Returns a payload of this protocol. The first of the `names` is that of the tested node.
pub(super) fn payload(protocol: Protocol, names: &[NodeId], script: &mut Script<'_>) -> Vec<u8> {
    let name = |script: &mut Script<'_>| names[script.pick(names.len())].as_bytes().to_vec();
    let byte_below = |script: &mut Script<'_>, below| vec![script.pick(below) as u8];
    let number = |script: &mut Script<'_>| script.epoch().to_be_bytes().to_vec();
    let one = || vec![0, 1];
    let parts = match protocol {
        Protocol::Notice => {
            vec![byte_below(script, 2), number(script), one(), name(script), name(script), range(script)]
        }
        Protocol::OpenSlots => vec![byte_below(script, 2), name(script), range(script)],
        Protocol::AtomicSlots => vec![one(), name(script), range(script)],
        Protocol::CorePorts => vec![vec![script.byte(), script.byte(), script.byte()], byte_below(script, 2)],
        Protocol::Users | Protocol::Settings | Protocol::Indexes | Protocol::Lockdown => {
            vec![script.few_bytes()]
        }
        Protocol::Growth if script.pick(2) == 0 => {
            vec![vec![b'A', 0, script.byte()], number(script), range(script)]
        }
        Protocol::Growth => vec![vec![b"gbfn+-?"[script.pick(7)]]],
        Protocol::Transfer => vec![
            byte_below(script, 8),
            number(script),
            number(script),
            name(script),
            number(script),
            name(script),
        ],
        Protocol::Loads => return [&b"1 "[..], &name(script)].concat(),
        Protocol::Stopped => {
            return format!("1 {} {}", names[script.pick(names.len())], script.pick(256)).into_bytes();
        }
        Protocol::Status => return status(names, script).into_bytes(),
        Protocol::Report => return report(script).into_bytes(),
        Protocol::Copy => return sample(COPIES, names, script).into_bytes(),
        Protocol::Sync => return sample(SYNC, names, script).into_bytes(),
        Protocol::Voters => return sample(VOTERS, names, script).into_bytes(),
    };
    [vec![1], parts.concat()].concat()
}

/// Returns a list with one range of slots.
fn range(script: &mut Script<'_>) -> Vec<u8> {
    let first = u16::from(script.byte()) * 64;
    [1, first, first + u16::from(script.byte())].map(u16::to_be_bytes).concat()
}

fn status(names: &[NodeId], script: &mut Script<'_>) -> String {
    let stage = ["settled", "waiting", "founding", "joining"][script.pick(4)];
    let (node, ballot) = (names[script.pick(names.len())], script.epoch());
    let promised = ["-".to_owned(), format!("{node},{ballot}")];
    let offer =
        ["-".to_owned(), format!("{ballot},0-99"), format!("{ballot},{node}"), format!("{ballot},spare")];
    let (promised, offer) = (&promised[script.pick(2)], &offer[script.pick(4)]);
    format!(
        "1 {stage} {} {} {promised} {} {} {offer} m z",
        script.pick(4),
        script.pick(2),
        script.epoch(),
        script.epoch()
    )
}

fn report(script: &mut Script<'_>) -> String {
    let signs = ["---", "f--", "fl-", "-lb"][script.pick(4)];
    let mood = ["calm", "busy", "disturbed", "ordered", "off"][script.pick(5)];
    let (floor, missed, host, zone) = (script.pick(3), script.epoch(), script.pick(3), script.pick(3));
    format!("1 {} {signs} {mood} 0 {floor} {missed} m{host} z{zone}", env!("CARGO_PKG_VERSION"))
}

fn sample(samples: &str, names: &[NodeId], script: &mut Script<'_>) -> String {
    let mut line =
        samples.lines().nth(script.pick(samples.lines().count())).expect("it is counted").to_owned();
    for letter in ["b", "s", "x", "y", "z"] {
        line = line.replace(&letter.repeat(NodeId::LEN), names[script.pick(names.len())].as_str());
    }
    line.replace(":5.", &format!(":{}.", script.epoch())).replace(" 6.", &format!(" {}.", script.epoch()))
}
