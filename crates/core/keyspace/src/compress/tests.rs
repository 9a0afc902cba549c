use crate::tests::two_cores;
use crate::{
    Access, Compressed, CompressionSettings, Cursor, ExpiryChange, Form, Keyspace, NewValue, Setup, Source,
    Usage, ValueRef, View,
};
use datatypes::hash::{self, Hash, HashRef, SetExpiry};
use datatypes::list::{self, End, List, ListRef};
use slot::SLOTS;

const SETUP: Setup = Setup { core: 0, cores: 1, databases: 2, hash_seed: 9 };
const ON: CompressionSettings = CompressionSettings { of_values: true, list_depth: 0, is_test: false };
const LIMIT: i64 = 1 << 30;
const FAR: u64 = 1 << 50;

fn mixed(number: u64) -> u64 {
    let mixed = number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ mixed >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

fn session(number: u64) -> Vec<u8> {
    let cookie = r#""cookie":{"originalMaxAge":86400000,"secure":true,"httpOnly":true,"path":"/","sameSite":"strict"}"#;
    format!(r#"{{{cookie},"csrfSecret":"{:016x}","passport":{{"user":{number}}}}}"#, mixed(number))
        .into_bytes()
}

/// A keyspace with a clock.
struct Node {
    keys: Keyspace,
    now_ms: u64,
}

impl Node {
    fn new(settings: CompressionSettings) -> Node {
        let mut keys = Keyspace::new(SETUP);
        keys.set_compression(settings);
        Node { keys, now_ms: 1_000_000 }
    }

    /// Makes a node with so many sessions, which are compressed.
    fn with_sessions(count: u64) -> Node {
        let mut node = Node::new(ON);
        (0..count).for_each(|number| node.set(&format!("session:{number}"), &session(number)));
        node.rounds(3);
        assert_eq!((node.keys.compressed().values, node.keys.dictionaries()), (count as i64, 1));
        node
    }

    /// Tells the node that so many bytes of a gigabyte are free.
    fn has_free(&mut self, bytes: i64, may_evict: bool, source: Source) {
        let (used, now_ms) = (LIMIT - bytes, self.now_ms);
        self.keys.set_usage(Usage {
            used,
            limit: LIMIT,
            may_evict,
            has_evicted: false,
            is_indexing: false,
            source,
            active_cores: 1,
            now_ms,
        });
    }

    /// Runs commands in a full cache, a thousand in each millisecond. Returns the estimated nanoseconds of compression for each.
    fn saturate(&mut self, count: u64, mut command: impl FnMut(&mut Node, u64)) -> u64 {
        let before = compression::estimated_ns();
        for number in 0..count {
            if number % 1000 == 0 {
                self.now_ms += 1;
                self.has_free(0, true, Source::Clients);
                self.keys.compress_after_command();
                self.keys.compress_some(|_| true);
            }
            command(self, mixed(number) >> 20);
        }
        (compression::estimated_ns() - before) / count
    }

    /// Runs something as a command does.
    fn command<T>(&mut self, name: &str, run: impl FnOnce(&mut View<'_>, &crate::Key<'_>) -> T) -> T {
        let mut view = View::new(&mut self.keys, 0, self.now_ms, Access::default());
        let key = view.locate(name.as_bytes());
        let result = run(&mut view, &key);
        self.keys.compress_all_written();
        result
    }

    fn set(&mut self, name: &str, value: &[u8]) {
        self.command(name, |view, key| view.set(key, NewValue::Copy(value, Form::Auto), ExpiryChange::Clear));
    }

    fn get(&mut self, name: &str) -> Vec<u8> {
        self.command(name, |view, key| view.find(key).expect("it is there").string().bytes().to_vec())
    }

    fn push(&mut self, name: &str, element: &[u8]) {
        self.command(name, |view, key| {
            view.edit::<List>(key).expect("a list").push(
                [element].into_iter(),
                End::Back,
                &list::Limits::default(),
            )
        });
    }

    fn is_compressed(&self, name: &str) -> bool {
        let entry =
            self.keys.find(0, self.keys.locate(name.as_bytes()), name.as_bytes()).expect("it is there");
        entry.savings().stored > 0
    }

    fn rounds(&mut self, count: usize) {
        for _ in 0..count {
            self.now_ms += 5_000;
            self.keys.compress_at_once(self.now_ms);
        }
    }

    /// Checks that the counts are the sums over all keys.
    fn check_counts(&self) {
        let mut sum = Compressed::default();
        self.keys.scan(0, Cursor::START, 0..SLOTS, usize::MAX, |entry| {
            let savings = entry.savings();
            sum += Compressed {
                values: (savings.stored > 0).into(),
                uncompressed: savings.uncompressed,
                stored: savings.stored,
            };
        });
        assert_eq!(self.keys.compressed(), sum);
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn cold_values_shrink_and_read_as_before_and_hot_ones_become_uncompressed() {
    let mut node = Node::with_sessions(3000);
    let Compressed { uncompressed, stored, .. } = node.keys.compressed();
    assert!(stored * 3 < uncompressed, "{stored} of {uncompressed}");
    assert!((0..3000).all(|number| node.get(&format!("session:{number}")) == session(number)));
    (0..200).for_each(|_| _ = node.get("session:7"));
    assert_eq!((node.is_compressed("session:7"), node.keys.compressed().values), (false, 2999));
    node.rounds(5);
    assert!(node.is_compressed("session:7") && !node.keys.is_compressing());
    node.check_counts();
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_saturated_cache_spends_a_tenth_of_its_time_whatever_its_commands() {
    let name = |number: u64| format!("session:{}", number % 20_000);
    type Load<'a> = &'a dyn Fn(&mut Node, u64);
    let loads: [Load<'_>; 3] = [
        &|node, number| assert_eq!(node.get(&name(number)), session(number % 20_000)),
        &|node, number| node.set(&name(number), &session(number)),
        &|node, number| _ = node.command(&name(number), |view, key| view.write_range(key, 0, b"{")),
    ];
    for load in loads {
        let mut node = Node::with_sessions(20_000);
        node.saturate(200_000, load);
        let ns = node.saturate(200_000, load);
        assert!(ns <= 110, "{ns} ns of each microsecond");
        node.has_free(0, true, Source::Clients);
        node.rounds(5);
        assert_eq!(node.keys.compressed().values, 20_000, "all is compressed again when the load has ended");
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_saturated_cache_stops_compressing_values_that_are_written_again_and_again() {
    let mut node = Node::with_sessions(20_000);
    let load =
        |node: &mut Node, number: u64| node.set(&format!("session:{}", number % 20_000), &session(number));
    node.saturate(400_000, load);
    let (ns, values) = (node.saturate(100_000, load), node.keys.compressed().values);
    assert!(ns < 30 && values < 1_000, "{ns} ns of each microsecond, and {values} compressed values");
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_hot_value_stays_uncompressed_while_it_is_replaced_in_each_round() {
    let mut node = Node::with_sessions(3000);
    (0..200).for_each(|_| _ = node.get("session:7"));
    for _ in 0..10 {
        node.set("session:7", &session(7));
        node.has_free(0, true, Source::Clients);
        node.rounds(1);
        assert!(!node.is_compressed("session:7"));
    }
    node.rounds(2);
    assert!(node.is_compressed("session:7"));
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_busy_cache_leaves_a_queue_uncompressed_until_it_cannot_evict() {
    let mut node = Node::new(ON);
    (0..30_000).for_each(|number| node.push("queue", &session(number)));
    let load = |node: &mut Node, number: u64| {
        node.push("queue", &session(number));
        node.command("queue", |view, key| {
            view.edit::<List>(key).expect("a list").pop(End::Front, &list::Limits::default(), |_| ())
        });
        node.keys.compress_after_command();
    };
    node.saturate(10_000, load);
    node.keys.compress_at_once(node.now_ms);
    node.saturate(40_000, load);
    assert_eq!(node.saturate(40_000, load), 0);
    node.keys.compression.walk.hurry();
    node.keys.compress_at_once(node.now_ms);
    assert!(!node.is_compressed("queue"));

    node.has_free(0, false, Source::Clients);
    assert!(node.keys.may_compress_more());
    while node.keys.compression.policy.needs_round() {
        node.keys.compress_some(|_| true);
    }
    assert!(node.keys.compressed().uncompressed > 29_000 * session(0).len() as i64);
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn the_first_push_in_a_full_node_does_not_compress_all_of_a_long_list() {
    for may_evict in [true, false] {
        let mut node = Node::new(ON);
        (0..30_000).for_each(|number| node.push("queue", &session(number)));
        node.has_free(0, may_evict, Source::Clients);
        node.push("queue", &session(0).repeat(100));
        let bytes = node.keys.compressed().uncompressed;
        assert!((1..200_000).contains(&bytes), "{bytes} of {} bytes", node.keys.used_memory());
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_push_pays_for_its_own_bytes_and_not_for_those_of_other_commands() {
    let mut node = Node::new(ON);
    (0..100_000).for_each(|number| node.push("queue", &session(number)));
    node.has_free(0, false, Source::Clients);
    node.set("bitmap", &vec![0; 20 << 20]);
    node.push("queue", &session(0).repeat(100));
    assert!((1..200_000).contains(&node.keys.compressed().uncompressed), "{:?}", node.keys.compressed());

    let before = node.keys.used_memory();
    node.keys.prepare_compression_for_write(50_000 * session(0).len(), false);
    let mut view = View::new(&mut node.keys, 0, node.now_ms, Access::default());
    let (key, elements) = (view.locate(b"queue"), (0..50_000).map(session).collect::<Vec<_>>());
    let mut queue = view.edit::<List>(&key).expect("a list");
    queue.push(elements.iter().map(Vec::as_slice), End::Back, &list::Limits::default());
    drop(queue);
    node.keys.compress_after_command();
    node.has_free(0, false, Source::Clients);
    node.keys.compress_all_written();
    assert!(node.keys.used_memory() < before);
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn scans_make_a_long_list_uncompressed_in_steps_from_the_second_on_if_it_fits() {
    for (free, fits) in [(LIMIT, true), (LIMIT / 16 * 3 + (8 << 20), false)] {
        let mut node = Node::new(ON);
        (0..100_000).for_each(|number| node.push("queue", &session(number)));
        node.rounds(6);
        node.has_free(free, false, Source::Clients);
        node.keys.compression.policy.budget.spend(u64::MAX);
        let all = node.keys.compressed().uncompressed;
        let percent = [(); 5].map(|()| {
            node.command("queue", |view, key| {
                let list = view.read::<ListRef>(key).expect("a list").expect("it is there");
                assert_eq!(list.iter().filter(|element| !element.to_bytes().is_empty()).count(), 100_000);
            });
            node.keys.compressed().uncompressed * 100 / all
        });
        assert!(
            if fits { matches!(percent, [100, 40..90, .., 0]) } else { percent == [100; 5] },
            "{percent:?}"
        );
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_copy_that_cannot_be_compressed_makes_all_cores_of_a_cache_compress_before_they_evict() {
    let (first, second) = two_cores(Setup { cores: 2, ..SETUP });
    let mut cores = [first, second].map(|keys| Node { keys, now_ms: 1_000_000 });
    for core in &mut cores {
        core.keys.set_compression(ON);
        core.has_free(LIMIT / 2, true, Source::Clients);
    }
    let name =
        (0..).map(|n: u32| n.to_string()).find(|it| slot::home_of(slot::slot_of(it.as_bytes()), 2) == 0);
    let name = name.expect("each core has a number");
    cores[0].set(&name, b"1");
    let record = cores[0].command(&name, |view, key| view.find(key).expect("it is there").to_owned_record());
    cores[0].command(&name, |view, key| view.put(key, record));
    for (free, is_filled) in [(LIMIT / 2, false), (-1, true)] {
        cores[1].has_free(free, true, Source::Clients);
        assert_eq!(cores[1].keys.is_filled_by_copies(), is_filled);
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_single_pass_over_a_full_cache_leaves_it_compressed() {
    let mut node = Node::with_sessions(50_000);
    let mut next = 0..;
    node.saturate(50_000, |node, _| _ = node.get(&format!("session:{}", next.next().expect("a number"))));
    assert_eq!(node.keys.compressed().values, 50_000);
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_long_list_is_decompressed_for_reads_that_cost_too_much_but_not_for_pops() {
    let mut node = Node::new(ON);
    (0..30_000).for_each(|number| node.push("queue", &session(number)));
    node.rounds(5);
    let before = node.keys.compressed().uncompressed;
    node.keys.compression.policy.budget.spend(u64::MAX);
    node.saturate(3_000, |node, _| {
        node.command("queue", |view, key| {
            view.edit::<List>(key).expect("a list").pop(End::Back, &list::Limits::default(), |_| ())
        });
    });
    assert!(node.keys.compressed().uncompressed > before / 100 * 89);
    node.saturate(3_000, |node, number| {
        node.command("queue", |view, key| {
            let list = view.read::<ListRef>(key).expect("a list").expect("it is there");
            assert_eq!(
                list.iter().nth(number as usize % 500).expect("an element").to_bytes(),
                session(number % 500)
            );
        });
    });
    assert!(node.keys.compressed().uncompressed < before / 100 * 89);
    node.check_counts();
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_value_that_is_changed_in_part_stays_uncompressed_unless_writes_would_be_refused() {
    for may_evict in [true, false] {
        let mut node = Node::with_sessions(3000);
        node.has_free(0, may_evict, Source::Clients);
        node.command("session:1", |view, key| view.append(key, b"!"));
        node.set("session:2", &session(3));
        assert_eq!(["session:1", "session:2"].map(|name| node.is_compressed(name)), [!may_evict, true]);
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn values_that_are_written_in_parts_get_a_dictionary() {
    let mut node = Node::new(ON);
    node.rounds(3);
    for number in 0..5_000 {
        let name = format!("session:{number}");
        node.set(&name, &session(number));
        _ = node.command(&name, |view, key| view.write_range(key, 0, b"{"));
    }
    node.rounds(6);
    assert_eq!((node.keys.compressed().values, node.keys.dictionaries()), (5_000, 1));
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_node_with_little_room_makes_a_small_part_of_its_values_hot() {
    for source in [Source::Clients, Source::Primary] {
        let mut node = Node::new(ON);
        (0..300).for_each(|page| node.set(&format!("page:{page}"), &session(page).repeat(1200)));
        node.rounds(3);
        node.has_free(LIMIT / 10, false, source);
        let before = node.keys.used_memory();
        (0..600).for_each(|read| _ = node.get(&format!("page:{}", read / 2)));
        assert!(!node.is_compressed("page:0") && node.is_compressed("page:299"));
        assert!(node.keys.used_memory() - before < LIMIT / 30);
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_renamed_value_is_no_copy_for_which_a_cache_would_put_off_eviction() {
    let mut node = Node::with_sessions(3000);
    let record = node.command("session:1", |view, key| view.take(key)).expect("it is there");
    for (name, is_copy) in [("renamed", false), ("restored", true)] {
        node.command(name, |view, key| view.put(key, record.clone()));
        node.keys.compress_after_command();
        node.has_free(0, true, Source::Clients);
        assert_eq!(node.keys.is_filled_by_copies(), is_copy);
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_value_that_queries_read_often_becomes_uncompressed() {
    let mut node = Node::with_sessions(3000);
    for _ in 0..200 {
        let found = node.keys.find_for_query(0, node.keys.locate(b"session:7"), b"session:7");
        assert_eq!(found.expect("it is there").string().bytes(), session(7));
        node.keys.compress_some(|_| true);
    }
    assert!(!node.is_compressed("session:7"));
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_long_string_is_shared_with_replies_that_pile_up() {
    let mut node = Node::new(ON);
    node.set("page", &session(1).repeat(500));
    node.rounds(3);
    node.keys.set_replies_pile_up(true);
    let sent =
        node.command("page", |view, key| view.find(key).expect("it is there").string().shared().cloned());
    node.rounds(6);
    assert!(sent.is_some() && !node.is_compressed("page"));
    drop(sent);
    node.rounds(3);
    assert!(node.is_compressed("page"));
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_load_compresses_nothing_while_there_is_room_and_each_value_once_without() {
    let mut node = Node::new(ON);
    let mut load = |free: i64, from: u64| {
        let before = compression::estimated_ns();
        for number in from..from + 20_000 {
            node.now_ms += 1;
            node.has_free(free, true, Source::Load);
            node.keys.handle_compression_tick(node.now_ms);
            node.set(&format!("session:{number}"), &session(number));
            node.keys.compress_some(|_| true);
            node.keys.poll_training().into_iter().for_each(crate::Training::run);
        }
        (compression::estimated_ns() - before, node.keys.compressed().values, node.keys.dictionaries())
    };
    assert_eq!(load(LIMIT, 0), (0, 0, 0));
    assert!(matches!(load(LIMIT / 2, 20_000), (_, 0, 1)));
    let (ns, values, _) = load(0, 40_000);
    let of_trainings = 2 * 100_000_000;
    assert!(values == 60_000 && ns < 60_000 * 4_500 + of_trainings, "{ns} ns for {values} values");
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn values_that_are_new_or_expire_soon_or_do_not_shrink_stay_uncompressed() {
    let mut node = Node::with_sessions(3000);
    let random: Vec<u8> = (0..200).flat_map(|at| mixed(at).to_le_bytes()).collect();
    node.set("random", &random);
    node.set("brief", &session(1));
    let expiry = Some(node.now_ms + 20_000);
    node.command("brief", |view, key| view.set_expiry(key, expiry));
    for _ in 0..3 {
        node.set("rewritten", &session(2));
        node.rounds(1);
    }
    assert_eq!(["random", "brief", "rewritten"].map(|name| node.is_compressed(name)), [false; 3]);
    node.command("brief", |view, key| view.remove(key));
    node.rounds(4);
    assert!(node.is_compressed("rewritten") && !node.keys.is_compressing(), "nothing is tried again");
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_compressed_string_can_get_an_expiry_be_changed_and_be_renamed() {
    let mut node = Node::with_sessions(3000);
    let long = session(1).repeat(500);
    node.set("long", &long);
    node.rounds(2);
    for (name, value) in [("session:5", session(5)), ("long", long)] {
        node.command(name, |view, key| view.set_expiry(key, Some(FAR)));
        assert!(node.is_compressed(name));
        assert_eq!(
            node.command(name, |view, key| view.look(key).and_then(|entry| entry.length())),
            Some(value.len())
        );
        node.command(name, |view, key| view.append(key, b"!"));
        node.rounds(4);
        assert!(node.is_compressed(name));
        let record = node.command(name, |view, key| view.take(key)).expect("it is there");
        assert_eq!(record.expiry, Some(FAR));
        node.command("renamed", |view, key| view.put(key, record));
        assert_eq!(node.get("renamed"), [&value[..], b"!"].concat());
        node.check_counts();
    }
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn several_values_can_be_read_at_once_and_a_replaced_one_is_not_read_stale() {
    let mut node = Node::with_sessions(3000);
    let find = |number: u64| {
        let name = format!("session:{number}").into_bytes();
        node.keys.find(0, node.keys.locate(&name), &name).expect("it is there").string().bytes()
    };
    let all: Vec<&[u8]> = [1, 2, 1, 3, 2].map(find).into();
    assert_eq!(all, [1, 2, 1, 3, 2].map(session));
    node.has_free(0, false, Source::Clients);
    node.set("session:1", &session(4));
    assert!(node.is_compressed("session:1") && node.get("session:1") == session(4));
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_full_node_does_not_grow_by_deletions_pops_and_expiring_fields() {
    let (mut node, limits) = (Node::with_sessions(3000), hash::Limits::with_seed(1));
    node.has_free(0, false, Source::Clients);
    for number in 0..2000 {
        node.command(&format!("hash:{number}"), |view, key| {
            let mut hash = view.edit::<Hash>(key).expect("a hash");
            for field in 0..8 {
                let expiry = if field == 7 { SetExpiry::At(FAR) } else { SetExpiry::End };
                hash.set(&[b'a' + field], &session(number + u64::from(field)), expiry, 0, &limits);
            }
        });
    }
    (0..60_000).for_each(|number| node.push(&format!("list:{}", number % 500), &session(number)));
    node.rounds(4);
    let before = node.keys.used_memory();
    assert!(node.keys.compressed().uncompressed > 3 * node.keys.compressed().stored);
    for number in 0..2000 {
        node.command(&format!("hash:{number}"), |view, key| {
            view.edit::<Hash>(key).expect("a hash").remove(b"a", 0)
        });
        node.command(&format!("list:{}", number % 500), |view, key| {
            view.edit::<List>(key).expect("a list").pop(End::Back, &list::Limits::default(), |_| ())
        });
    }
    while !node.keys.active_expire(FAR + 1, 1000, |_| true, |_, _, _| ()).done {
        assert!(node.keys.used_memory() < before, "{before} to {}", node.keys.used_memory());
    }
    assert_eq!(
        node.command("hash:9", |view, key| view.read::<HashRef>(key).map(|hash| hash.map(HashRef::len))),
        Ok(Some(6))
    );
    node.check_counts();
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn one_command_with_many_keys_takes_no_more_than_the_slack() {
    let (mut node, slack) = (Node::with_sessions(20_000), 100_000);
    let before = node.keys.used_memory();
    node.has_free(LIMIT / 64 + slack, false, Source::Clients);
    let mut view = View::new(&mut node.keys, 0, node.now_ms, Access::default());
    for name in (0..20_000).map(|number| format!("session:{number}")) {
        view.write_range(&view.locate(name.as_bytes()), 0, b"{");
    }
    assert!((slack..2 * slack).contains(&(node.keys.used_memory() - before)), "from {before}");
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn the_depth_alone_compresses_the_inner_nodes_of_lists_as_they_are_pushed() {
    let mut node = Node::new(CompressionSettings { list_depth: 1, ..CompressionSettings::default() });
    (0..5000).for_each(|number| node.push("queue", &session(number)));
    node.set("string", &session(1).repeat(9));
    let saved = node.keys.compressed();
    assert!(
        saved.uncompressed > 4 * saved.stored && saved.uncompressed > 4800 * session(0).len() as i64,
        "{saved:?}"
    );
    node.rounds(3);
    assert_eq!((node.keys.compressed(), node.keys.dictionaries()), (saved, 0));
    node.command("queue", |view, key| {
        let list = view.read::<ListRef>(key).expect("a list").expect("it is there");
        assert!(list.iter().map(|element| element.to_bytes().into_owned()).eq((0..5000).map(session)));
    });
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn without_compression_all_becomes_as_it_was_once_there_is_room() {
    let mut node = Node::with_sessions(3000);
    (0..5000).for_each(|number| node.push("queue", &session(number)));
    node.rounds(6);
    node.keys.set_compression(CompressionSettings::default());
    node.has_free(0, true, Source::Clients);
    let before = node.keys.compressed();
    node.set("session:1", &session(1));
    node.rounds(2);
    assert_eq!(node.keys.compressed(), before);

    node.has_free(LIMIT, true, Source::Clients);
    node.rounds(3);
    assert_eq!((node.keys.compressed(), node.keys.dictionaries()), (Compressed::default(), 0));
    node.keys.scan(0, Cursor::START, 0..SLOTS, usize::MAX, |entry| assert!(!entry.record.is_tagged()));
    assert!(!node.keys.is_compressing() && node.get("session:2") == session(2));
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_flush_ends_the_dictionary_but_a_snapshot_still_reads_the_removed_values() {
    let mut node = Node::with_sessions(3000);
    node.keys.keep_removed();
    node.keys.flush_all();
    let mut read = 0;
    for mut table in node.keys.take_removed().tables {
        while !table.is_read() {
            node.keys.read_removed(&mut table, 100, |_| false, |entry| {
                read += u64::from(matches!(entry.value(), ValueRef::Str(string) if string.bytes().starts_with(b"{\"cookie")));
                false
            });
        }
        node.keys.free_table(table);
    }
    while node.keys.background(1000) {}
    assert_eq!((read, node.keys.compressed(), node.keys.dictionaries()), (3000, Compressed::default(), 0));
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn values_keep_their_dictionaries_from_core_to_core() {
    let (first, second) = two_cores(Setup { cores: 2, ..SETUP });
    let mut cores = [first, second].map(|keys| Node { keys, now_ms: 0 });
    cores.iter_mut().for_each(|core| core.keys.set_compression(CompressionSettings { is_test: true, ..ON }));
    for number in 0..300 {
        let name = format!("key:{}", number % 40);
        let slot = slot::slot_of(name.as_bytes());
        let [home, borrower] = if slot::home_of(slot, 2) == 0 { [0, 1] } else { [1, 0] };
        let lent = cores[home].keys.detach(slot);
        cores[borrower].keys.attach(lent);
        assert!(number < 40 || cores[borrower].get(&name) == session(number - 40));
        cores[borrower].set(&name, &session(number));
        let lent = cores[borrower].keys.detach(slot);
        cores[home].keys.attach(lent);
        cores[number as usize % 2].rounds(1);
    }
    assert!(cores[0].keys.learner().shelf.changes() > 50);
    let mut sum = cores[0].keys.compressed();
    sum += cores[1].keys.compressed();
    assert_eq!(sum.values, 40);
}

#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_moved_value_does_not_read_as_the_one_that_had_its_place() {
    let mut node = Node::with_sessions(3000);
    for _ in 0..3 {
        for number in 0..3000 {
            let name = format!("session:{number}").into_bytes();
            let entry = node.keys.find(0, node.keys.locate(&name), &name).expect("it is there");
            assert!(entry.string().bytes() == session(number), "session {number}");
        }
        let (slab, mut pages) = (&mut node.keys.memory.arena(0).slab, Vec::new());
        slab.survey(0, |page, class, _, _| pages.push((page, class)));
        pages.into_iter().for_each(|(page, class)| slab.evacuate(page, class));
        node.keys.expect_sparse_pages();
        node.keys.repack_large(|_| false);
        while !node.keys.defragment(10_000, |_| true).done {}
    }
    assert!(node.keys.stats().moves.moved_keys >= 9000);
}

/// The hashes lie in the last slot, with which a round ends in each database.
#[test]
#[cfg_attr(miri, ignore = "zstd is C")]
fn a_step_of_expiry_decompresses_few_hashes_and_forgets_none() {
    let mut node = Node::new(ON);
    let tag = (0u32..).map(|n| n.to_string()).find(|tag| slot::slot_of(tag.as_bytes()).get() == SLOTS - 1);
    let (tag, limits) = (tag.expect("each slot has a number"), hash::Limits::with_seed(1));
    for number in 0..20 {
        node.command(&format!("{{{tag}}}{number}"), |view, key| {
            let mut hash = view.edit::<Hash>(key).expect("a hash");
            (0..40).for_each(|field| _ = hash.set(&[field], &[b'v'; 60], SetExpiry::End, 0, &limits));
            hash.set(b"brief", b"1", SetExpiry::At(FAR), 0, &limits);
        });
    }
    node.rounds(3);
    assert_eq!((node.keys.compressed().values, node.keys.volatile_len(0)), (20, 20));
    for left in (0..20).rev() {
        let progress = node.keys.active_expire(FAR + 1, 50, |_| true, |_, _, _| ());
        assert!(progress.neutral > 100, "recoding does not count as a search in vain: {}", progress.neutral);
        assert_eq!(node.keys.volatile_len(0), left);
        node.keys.check_invariants();
    }
}
