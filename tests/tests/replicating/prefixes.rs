//! A replica with many active cores shows only states that its primary has had.

use ringslot_tests::client::Client;
use ringslot_tests::process;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{differences, follow, server, wait_in_sync};
use ringslot_tests::reply::Value;

const VALUES: [&str; 6] = ["d0", "d1", "d2", "d3", "d4", "d5"];
const VERSION: &str = "version";

/// Writes all values and then their version, in one of the ways that applications do.
fn write(writer: &mut Client, version: u64) {
    let text = version.to_string();
    let mut commands: Vec<Vec<&str>> =
        VALUES.iter().chain([&VERSION]).map(|key| vec!["SET", key, &text]).collect();
    match version % 4 {
        0 => return commands.iter().for_each(|command| writer.call(command).ok()),
        1 => {
            commands =
                vec![["MSET"].into_iter().chain(commands.iter().flat_map(|it| [it[1], it[2]])).collect()]
        }
        2 => commands = [vec![vec!["MULTI"]], commands, vec![vec!["EXEC"]]].concat(),
        _ => {}
    }
    assert_eq!(writer.pipeline(&commands).into_iter().find(Value::is_error), None);
}

#[test]
fn no_reader_sees_a_version_before_its_values() {
    let [primary, replica] = [(); 2].map(|()| server(Program::subject(), 16, &[]));
    let (mut writer, mut readers) = (primary.client(), [(); 4].map(|()| replica.client()));
    follow(&mut readers[0], primary.port());
    write(&mut writer, 0);
    wait_in_sync(&mut writer, &mut readers[0]);
    let number = |value: &Value| value.text().parse::<u64>().expect("a version");
    let one_by_one: Vec<Vec<&str>> =
        [&VERSION].into_iter().chain(&VALUES).map(|key| vec!["GET", key]).collect();
    let at_once = [&["MGET", VERSION][..], &VALUES].concat();
    for last in (20..=1_000).step_by(20) {
        // The replica gets many writes at once, as after a hiccup of the network.
        process::freeze(replica.pid());
        (last - 19..=last).for_each(|version| write(&mut writer, version));
        process::thaw(replica.pid());
        let mut version = 0;
        while version < last {
            for (turn, reader) in readers.iter_mut().enumerate() {
                let seen: Vec<u64> = match turn {
                    0 => one_by_one.iter().map(|command| number(&reader.call(command))).collect(),
                    1 => reader.pipeline(&one_by_one).iter().map(number).collect(),
                    _ => reader.call(&at_once).items().iter().map(number).collect(),
                };
                assert!(
                    seen[0] >= version && seen.iter().all(|&value| value >= seen[0]),
                    "{seen:?} after {version}"
                );
                version = seen[0];
            }
        }
    }
    assert!(differences(&mut writer, &mut readers[0]).is_empty());
}
