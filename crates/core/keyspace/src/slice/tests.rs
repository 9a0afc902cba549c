use crate::tests::{Cores, insert, many};
use crate::{Change, Key, Keyspace, Mark};
use slot::{home_of, slot_of};

/// Returns names of keys that share a slot of slice 1 of 2.
fn names(count: u64) -> Vec<Vec<u8>> {
    let tag = (0..).map(|n| format!("{{{n}}}")).find(|tag| home_of(slot_of(tag.as_bytes()), 2) == 1).unwrap();
    (0..count).map(|n| format!("{tag}{n}").into_bytes()).collect()
}

#[test]
fn a_slice_takes_along_its_memory_and_all_interest_in_its_keys() {
    let (mut cores, names, mark) = (Cores::new(2), names(3), Mark::default());
    let [to, from] = &mut cores.0[..] else { unreachable!() };
    let key = Key { bytes: &names[0], place: from.locate(&names[0]) };
    insert(from, 0, &names[2], &[0; 30_000], None);
    from.drop_slot_for_naming(key.place.slot);
    insert(from, 1, &names[1], &[0; 600], None);
    from.flush_db(1);
    from.observe(vec![Vec::new()]);
    insert(from, 0, key.bytes, &[0; 20_000], None);
    from.watch_key(0, &key, 0, &mark);
    let pin = from.pin(0, &key).unwrap();
    assert!(!from.may_give_slice(1) && !from.may_give_slice(0));
    from.unpin(pin);

    let memory = from.memory();
    to.take_slice(from.give_slice(1));
    assert_eq!((to.slices(), from.slices()), (0b11, 0));
    assert_eq!((to.memory(), from.memory()), (memory, Default::default()));
    assert!(!from.background(1) && !from.has_unnamed() && !from.has_changes());
    assert_eq!(to.take_changes(), [Change::Key(key.place.slot, key.bytes.into())]);
    assert_eq!(to.biggest().map(|big| big.key).collect::<Vec<_>>(), [key.bytes]);
    assert!(to.has_unnamed() && !mark.is_set());
    assert!(to.remove(0, key.place, key.bytes) && mark.is_set());
    assert!(to.dismantle().is_empty(), "all frees are local");
    assert_eq!(to.used_memory(), 0);
}

#[test]
fn a_core_without_a_slice_keeps_nothing_of_what_it_has_borrowed() {
    let (mut cores, names) = (Cores::new(2), names(3));
    cores.move_slice(1, 0);
    let [home, parked] = &mut cores.0[..] else { unreachable!() };
    let hull = parked.borrow_all(home.lend_all());
    insert(parked, 1, &names[0], &[0; 600], None);
    parked.flush_db(1);
    insert(parked, 0, &names[1], b"small", None);
    home.take_back_all(parked.return_all(hull));
    parked.attach(home.detach(slot_of(&names[2])));
    insert(parked, 0, &names[2], &[0; 20_000], None);
    home.attach(parked.detach(slot_of(&names[2])));
    assert_eq!((parked.memory(), parked.waiting_to_be_freed()), (Default::default(), 0));
    assert_eq!((parked.moved_memory(), -home.moved_memory()), (home.used_memory(), home.used_memory()));

    let hull = home.borrow_all(parked.lend_all());
    parked.take_back_all(home.return_all(hull));
    assert_eq!(home.len(0), 2);
    assert!(home.dismantle().is_empty(), "nothing goes back to the parked core");
    assert_eq!(home.used_memory(), 0);
}

#[test]
fn expiry_reaches_the_end_of_a_table_that_moves_after_each_step() {
    let (mut cores, count) = (Cores::new(2), many(2_000, 200));
    for (n, name) in names(count).iter().enumerate() {
        insert(&mut cores.0[1], 0, name, b"v", Some(if n % 10 == 0 { 5 } else { 500 }));
    }
    for core in [0, 1].repeat(count as usize / 40) {
        cores.move_slice(1, core);
        cores.0[core].active_expire(10, 40, |_| true, |_, _, _| ());
    }
    let left = count as usize / 10 * 9;
    let counts = [0, 1].map(|slice| cores.0[1].count_keys_in(0, cores.0[1].slots_of(1 << slice)));
    assert_eq!(counts.map(|it| (it.keys as usize, it.expires as usize)), [(0, 0), (left, left)]);
}

#[test]
#[cfg_attr(miri, ignore = "it fills megabytes")]
fn small_slices_with_all_sizes_waste_little_although_they_move_during_defragmentation() {
    const MOVING: u8 = 3;
    let mut cores = Cores::new(64);
    (1..MOVING).for_each(|slice| cores.move_slice(slice, 0));
    let tags = (0..5_000).map(|n| format!("{{{n}}}"));
    let tags: Vec<_> = tags.filter(|tag| home_of(slot_of(tag.as_bytes()), 64) < MOVING).collect();
    let name = |n: usize| format!("{}{n}", tags[n % tags.len()]).into_bytes();
    let keys = &mut cores.0[0];
    (0..20_000).for_each(|n| insert(keys, 0, &name(n), &vec![0; n % 487], None));
    let full = keys.memory();
    assert!(full.unused < full.used / 10 && !keys.poll_chunk_request(), "{full:?}");
    assert_eq!(keys.defragment(1, |_| true).steps, 0, "partly used pages are no reason for a round");

    for n in (0..20_000).filter(|n| n % 11 != 0) {
        assert!(keys.remove(0, keys.locate(&name(n)), &name(n)));
    }
    for core in [1, 0].repeat(100) {
        (0..MOVING).for_each(|slice| cores.move_slice(slice, core));
        cores.0[core].defragment(500, |_| true);
    }
    let dense = cores.0[0].memory();
    assert!(dense.mapped < full.mapped / 4, "{full:?} {dense:?}");
    assert!(!cores.0.iter().any(Keyspace::is_defragmenting));
    let keys = &cores.0[0];
    assert!((0..20_000).step_by(11).all(|n| keys.find(0, keys.locate(&name(n)), &name(n)).is_some()));
}
