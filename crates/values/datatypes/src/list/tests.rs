use super::*;

fn limits(listpack_size: i32) -> Limits {
    Limits { listpack_size, ..Limits::default() }
}

fn push(list: &mut List, value: impl AsRef<[u8]>, at: End, limits: &Limits) {
    list.push(std::iter::once(value.as_ref()), at, limits);
}

/// Returns how many elements each node of a large list has.
fn nodes_of(list: &List) -> Vec<usize> {
    let List::Large(list) = list else { panic!("not large") };
    list.nodes_from(0)
        .map(|node| match node.get() {
            NodeRef::Packed(listpack) => listpack.len(),
            NodeRef::Unpacked(_) => 1,
        })
        .collect()
}

#[test]
fn a_list_is_large_beyond_the_limit_on_bytes_and_small_again_below_half_of_it() {
    // An element of 100 bytes takes 103 bytes, and the listpack itself 7. There is room for 39, because the
    // next element counts as 100.
    for (size, most, fewest) in
        [(-1, 39, 19), (-2, 79, 39), (-5, 636, 318), (-6, 636, 318), (i32::MIN, 636, 318)]
    {
        let limits = limits(size);
        let mut list = List::new();
        for _ in 0..most {
            push(&mut list, [b'x'; 100], End::Back, &limits);
        }
        assert_eq!(list.as_ref().encoding(), "listpack", "{size}");
        push(&mut list, [b'x'; 100], End::Back, &limits);
        assert_eq!(list.as_ref().encoding(), "quicklist", "{size}");
        while list.as_ref().len() > fewest + 1 {
            assert!(list.pop(End::Front, &limits, |item| item.is(&[b'x'; 100])).unwrap());
            assert_eq!(list.as_ref().encoding(), "quicklist", "{size}: {}", list.as_ref().len());
        }
        list.pop(End::Back, &limits, |_| ());
        assert_eq!(list.as_ref().encoding(), "listpack", "{size}");
    }
}

#[test]
fn a_list_is_large_beyond_the_limit_on_elements_and_small_again_at_half_of_it() {
    let limits = limits(10);
    let mut list = List::new();
    for number in 0..10 {
        push(&mut list, number.to_string(), End::Back, &limits);
    }
    assert_eq!(list.as_ref().encoding(), "listpack");
    push(&mut list, "10", End::Back, &limits);
    assert_eq!((list.as_ref().encoding(), nodes_of(&list)), ("quicklist", vec![10, 1]));
    // The list has two nodes, so it stays a quicklist, however few elements they have.
    assert_eq!(list.trim(8, -1, &limits).count, 8);
    assert_eq!((list.as_ref().encoding(), nodes_of(&list)), ("quicklist", vec![2, 1]));
    list.pop(End::Back, &limits, |_| ());
    assert_eq!(list.as_ref().encoding(), "listpack");
    // A limit on elements also includes one of 8 KB.
    push(&mut list, vec![b'x'; 8192], End::Back, &limits);
    assert_eq!((list.as_ref().encoding(), nodes_of(&list)), ("quicklist", vec![2, 1]));
}

#[test]
fn all_that_one_command_brings_is_counted_before_it_is_added() {
    let limits = limits(3);
    let mut list = List::new();
    list.push([b"a", b"b", b"c", b"d"].iter().map(|value| &value[..]), End::Front, &limits);
    assert_eq!((list.as_ref().encoding(), nodes_of(&list)), ("quicklist", vec![1, 3]));
    // An insertion that finds no pivot still converts the list.
    let mut list = List::new();
    list.push([b"a", b"b", b"c"].iter().map(|value| &value[..]), End::Back, &limits);
    assert!(!list.insert(b"nothing", b"d", End::Back, &limits));
    assert_eq!(list.as_ref().encoding(), "quicklist");
}

#[test]
fn a_list_of_values_is_judged_by_what_it_takes() {
    let texts: Vec<String> = (0..1000).map(|i| format!("x{i:03}")).collect();
    let of = |count: usize, size| {
        let limits = Limits { listpack_size: size, ..Limits::default() };
        let list = List::of(texts[..count].iter().map(|text| text.as_bytes()), &limits);
        assert_eq!(list.as_ref().len(), count);
        matches!(list, List::Listpack(_))
    };
    // The texts alone have less than 4 KB, but not with the bytes around them.
    assert!(!of(1000, -1));
    assert!(of(1000, -2));
    assert!(of(3, 3));
    assert!(!of(4, 3));
    assert!(of(0, 1));
}

#[test]
fn a_built_list_is_judged_by_the_whole_limit() {
    let mut list = Quicklist::new();
    let mut bytes = listpack::create();
    (0..10).for_each(|number| listpack::push_back_int(&mut bytes, number));
    list.push_packed_node(bytes.clone());
    list.push_packed_node(listpack::create());
    let mut list = List::Large(Box::new(list));
    list.choose_encoding(&limits(9));
    assert_eq!(list.as_ref().encoding(), "quicklist");
    list.choose_encoding(&limits(10));
    assert_eq!(list.as_ref().encoding(), "listpack");
    let List::Listpack(compact) = &list else { unreachable!() };
    assert_eq!(*compact, bytes);
    list.choose_encoding(&limits(9));
    assert_eq!(list.as_ref().encoding(), "quicklist");
}

/// Redis 7.0 shows these sequences of nodes in DUMP, with list-max-listpack-size 4.
#[test]
fn elements_go_to_the_nodes_that_redis_puts_them_in() {
    let limits = limits(4);
    let mut list = List::new();
    for number in 0..12 {
        push(&mut list, number.to_string(), End::Back, &limits);
    }
    assert_eq!(nodes_of(&list), [4, 4, 4]);
    assert!(list.insert(b"5", b"x", End::Back, &limits));
    assert_eq!(nodes_of(&list), [4, 2, 3, 4]);
    assert!(list.insert(b"4", b"y", End::Front, &limits));
    assert_eq!(nodes_of(&list), [4, 3, 3, 4]);
    assert!(list.insert(b"3", b"z", End::Back, &limits));
    assert_eq!(nodes_of(&list), [4, 4, 3, 4]);
    assert!(list.insert(b"y", b"v", End::Front, &limits));
    assert_eq!(nodes_of(&list), [4, 2, 3, 3, 4]);
}

/// Redis 7.0 does the same with its debug option for the threshold of such nodes.
#[test]
fn huge_elements_are_nodes_of_their_own() {
    let limits = Limits { listpack_size: 4, unpacked_from: 60 };
    let huge = [b'h'; 60];
    let mut list = List::new();
    for number in 0..6 {
        push(&mut list, number.to_string(), End::Back, &limits);
    }
    assert!(list.insert(b"1", &huge, End::Back, &limits));
    let kinds = |list: &List| -> Vec<usize> {
        let List::Large(list) = list else { panic!("not large") };
        list.nodes_from(0)
            .map(|node| if let NodeRef::Packed(part) = node.get() { part.len() } else { 0 })
            .collect()
    };
    assert_eq!(kinds(&list), [2, 0, 2, 2]);
    // The element that replaces it is added to the next node.
    assert!(list.as_ref().get(2).unwrap().item().is(&huge));
    assert!(list.set(2, b"x", &limits));
    assert_eq!(kinds(&list), [2, 3, 2]);
    assert!(list.set(3, &huge, &limits));
    assert_eq!(kinds(&list), [2, 1, 0, 1, 2]);
    assert_eq!(list.as_ref().positions(&huge, End::Front, 10).collect::<Vec<_>>(), [3]);
    assert_eq!(list.remove_equal(&huge, -1, &limits), 1);
    assert_eq!(kinds(&list), [2, 1, 1, 2]);
    // A huge element is no listpack, even if it is the only element.
    assert!(list.set(0, &huge, &limits));
    assert_eq!(list.trim(0, 0, &limits).count, 5);
    assert_eq!(kinds(&list), [0]);
    assert_eq!(list.trim(1, 0, &limits).count, 1);
    assert_eq!((list.as_ref().encoding(), list.as_ref().len()), ("listpack", 0));
}

#[test]
fn a_list_of_many_nodes_is_sought_and_freed_in_steps() {
    let limits = limits(1);
    let mut list = Quicklist::new();
    for number in 0..200_000 {
        list.push(number.to_string().as_bytes(), End::Back, &limits);
    }
    assert_eq!(list.node_count(), 200_000);
    for index in (0..200_000).step_by(997) {
        assert!(ListRef::Large(&list).get(index).unwrap().item().is(index.to_string().as_bytes()));
    }
    for _ in 0..1000 {
        list.insert_at(b"100", b"x", End::Front, &limits);
    }
    list.check_invariants();
    // This is the memory of the element, the node, and its share of the blocks.
    assert!(list.memory() < 200_000 * 60, "{}", list.memory());
    assert!(!list.dismantle(1000));
    assert_eq!(list.node_count(), 200_000);
    assert!(list.dismantle(200_000));
    assert!(list.is_empty() && list.dismantle(1));
}

#[test]
fn what_is_trimmed_off_a_large_list_is_left_to_be_dismantled() {
    for (size, elements) in [(-2, 100_000), (7, 50_000), (1, 30_000)] {
        let limits = limits(size);
        let mut list = List::new();
        for number in 0..elements {
            push(&mut list, number.to_string(), End::Back, &limits);
        }
        let before = memory_of(&list);
        let trimmed = list.trim(10_003, elements - 10_011, &limits);
        assert_eq!((trimmed.count, trimmed.parts.len()), (20_013, 2));
        let mut numbers: Vec<_> = list.as_ref().iter().map(|item| item.item().as_i64().unwrap()).collect();
        assert!(numbers.iter().copied().eq(10_003..elements - 10_010));
        let mut parts = trimmed.parts;
        numbers.extend(
            parts
                .iter()
                .flat_map(|part| ListRef::Large(part).iter().map(|item| item.item().as_i64().unwrap())),
        );
        numbers.sort_unstable();
        assert!(numbers.iter().copied().eq(0..elements));
        let List::Large(large) = &list else { panic!("not large") };
        large.check_invariants();
        parts.iter().for_each(|part| part.check_invariants());
        // The blocks and nodes along the cuts are split into halves.
        let after = memory_of(&list) + parts.iter().map(|part| part.memory()).sum::<usize>();
        assert!(after.abs_diff(before) < 30_000, "{before} {after}");
        assert!(parts.iter_mut().all(|part| part.dismantle(usize::MAX)));
        assert_eq!(list.trim(5, 4, &limits).count as i64, elements - 20_013);
        assert_eq!((list.as_ref().len(), list.as_ref().encoding()), (0, "listpack"));
    }
}

fn memory_of(list: &List) -> usize {
    let List::Large(list) = list else { panic!("not large") };
    list.memory()
}

#[test]
fn replacing_placeholders_makes_no_huge_node() {
    let (limits, value) = (Limits::default(), |index: i64| vec![index as u8; 20_000]);
    for step in [1, 77, 199] {
        let mut list = List::new();
        (0..200).for_each(|_| push(&mut list, "", End::Back, &limits));
        (0..200)
            .map(|nth| nth * step % 200)
            .for_each(|index| assert!(list.set(index, &value(index), &limits)));
        list.as_ref().check_invariants();
        assert!((0..200).all(|index| list.as_ref().get(index).unwrap().item().is(&value(index))));
        let List::Large(large) = &list else { panic!("not large") };
        assert!(large.nodes_from(0).all(|node| node.bytes.len() < 150_000));
    }
}

#[test]
fn a_node_takes_and_gives_up_more_at_its_front_than_there_is_room() {
    let (limits, long) = (limits(4), vec![b'x'; 70_000]);
    let mut list = List::new();
    ["a", "b", "c", "d", "e"].iter().for_each(|value| push(&mut list, value, End::Back, &limits));
    assert!(list.insert(b"b", &long, End::Back, &limits));
    assert_eq!(nodes_of(&list), [2, 3, 1]);
    for expected in [&b"a"[..], b"b", &long, b"c", b"d", b"e"] {
        list.as_ref().check_invariants();
        assert_eq!(list.pop(End::Front, &limits, |item| item.is(expected)), Some(true));
    }
}
