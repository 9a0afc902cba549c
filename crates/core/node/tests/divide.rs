//! Pipelines over keys of several cores answer what one core answers.

use crate::harness::{Node, key_of};
use fastrand::Rng;

const KEYS: [&str; 9] = ["a", "b", "c", "d", "e", "g", "i", "m", "k"];

/// A command of random words, of which some are wrong.
fn command(random: &mut Rng) -> Vec<Vec<u8>> {
    let mut key = || KEYS[random.u64(..KEYS.len() as u64) as usize].to_owned();
    let keys = |key: &mut dyn FnMut() -> String, count: u64| (0..count).map(|_| key()).collect::<Vec<_>>();
    let (one, other, several) = (key(), key(), keys(&mut key, 7));
    let value = random.u64(..1_000).to_string();
    let several = &several[..1 + random.u64(..7) as usize];
    let words: Vec<String> = match random.u64(..20) {
        0..=2 => vec!["GET".into(), one],
        3..=4 => vec!["SET".into(), one, value],
        5 => vec!["INCR".into(), one],
        6 => vec!["LPUSH".into(), one, value],
        7..=8 => [&["MGET".to_owned()], several].concat(),
        9 => several.iter().fold(vec!["MSET".into()], |mut words, key| {
            words.extend([key.clone(), value.clone()]);
            words
        }),
        10 => vec!["MSET".into(), one, value, other],
        11 => [&["DEL".to_owned()], several].concat(),
        12 => [&["EXISTS".to_owned()], several].concat(),
        13 => [&["touch".to_owned()], several].concat(),
        14 => vec!["RENAME".into(), one, other],
        15 => vec!["PING".into()],
        16 => vec!["SELECT".into(), random.u64(..2).to_string()],
        17 => vec!["nonsense".into(), one],
        18 => vec!["STRLEN".into(), one],
        _ => vec!["FLUSHDB".into()],
    };
    words.into_iter().map(String::into_bytes).collect()
}

#[test]
fn several_cores_answer_as_one() {
    for seed in 0..200 {
        let mut random = Rng::with_seed(seed);
        let (mut one, mut several) = (Node::new(1), Node::new(2 + seed as u8 % 3));
        for _ in 0..20 {
            let pipeline: Vec<Vec<Vec<u8>>> =
                (0..1 + random.u64(..40)).map(|_| command(&mut random)).collect();
            let words: Vec<Vec<&[u8]>> =
                pipeline.iter().map(|words| words.iter().map(Vec::as_slice).collect()).collect();
            let pipeline: Vec<&[&[u8]]> = words.iter().map(Vec::as_slice).collect();
            let [expected, answer] = [&mut one, &mut several].map(|node| {
                node.send(0, &pipeline);
                node.settle();
                String::from_utf8(node.replies(0)).expect("text")
            });
            assert_eq!(answer, expected, "seed {seed}: {pipeline:?}");
        }
        assert_eq!(several.cores.iter().find(|core| !core.is_settled()).map(|core| core.under_way()), None);
    }
}

#[test]
fn each_command_is_counted_once() {
    let mut node = Node::new(3);
    let words: Vec<&[u8]> = std::iter::once("MGET").chain(KEYS).map(str::as_bytes).collect();
    node.send(0, &[&words, &words]);
    node.settle();
    let info = String::from_utf8(node.run(0, &[b"INFO", b"commandstats"])).expect("text");
    assert!(info.contains("cmdstat_mget:calls=2,"), "{info}");
}

/// The core of the expired key seals no part for the read, so the removal is still open when it seals its part of the MSET.
#[test]
fn the_removal_of_a_key_that_a_divided_read_finds_expired_is_logged_before_a_later_write() {
    let (elsewhere, key, other) = (key_of(0, "elsewhere"), key_of(1, "key"), key_of(1, "other"));
    let mut node = Node::new(2);
    node.ask(1, &["SET", &key, "old", "PX", "5"]);
    node.cores.iter_mut().for_each(|core| core.want_log(true));
    node.pass_ms(10);
    node.receive(0, format!("MGET {elsewhere} {key}\r\n").as_bytes());
    let writes =
        [format!("SET {key} new\r\n"), format!("MSET {elsewhere} 1 {other} 1\r\n")].map(String::into_bytes);
    node.send_bytes_together(1, &[(1, &writes[0]), (3, &writes[1])]);
    node.settle();
    assert_removal_is_logged_first(node);
}

#[test]
fn the_removal_of_a_key_that_a_blocked_command_finds_expired_is_logged_before_a_later_write() {
    let (elsewhere, queue) = (key_of(0, "elsewhere"), key_of(1, "queue"));
    for line in
        [format!("BLPOP {elsewhere} {queue} 0\r\n"), format!("BLMOVE {queue} {elsewhere} LEFT LEFT 0\r\n")]
    {
        let mut node = Node::new(2);
        node.ask(1, &["RPUSH", &queue, "old"]);
        node.ask(1, &["PEXPIRE", &queue, "5"]);
        node.cores.iter_mut().for_each(|core| core.want_log(true));
        node.pass_ms(10);
        node.receive(0, line.as_bytes());
        node.settle();
        node.ask(1, &["RPUSH", &queue, "new", "newer"]);
        assert_removal_is_logged_first(node);
    }
}

/// Checks that the merged log has a DEL before the value `new`.
fn assert_removal_is_logged_first(mut node: Node) {
    node.log.sort_by_key(|sealed| sealed.number);
    let log = Vec::from_iter(node.log.into_iter().flat_map(|sealed| sealed.bytes));
    let log = String::from_utf8(log).expect("text");
    assert!(log.find("DEL").expect("the key has expired") < log.find("new").expect("it is set"), "{log}");
}
