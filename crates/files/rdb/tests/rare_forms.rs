//! Forms of values and items of files that random values seldom or never have.

use crate::support::{self, bytes, check_sealed, contents, limits, newer};
use datatypes::extension::Format;
use datatypes::listpack::{create, push_back};
use rdb::dump::{COMMON_VERSION, seal};
use rdb::file::{
    EntryReader, EntryWriter, FileReader, FileWriter, INDEX_FACT, Origin, SlotImport, Usage, read_functions,
    write_function,
};
use rdb::write::length;
use rdb::{Corrupt, Dump, FIRST_VALKEY_VERSION, Lack, Limits, ModuleId, Value, kind, restore};

const JSON: Format = Format { name: "ReJSON-RL", version: 3 };
const ORIGIN: Origin =
    Origin { redis_version: "7.2.0", created_s: 1, used_memory: 1, replication: None, is_aof_base: false };

fn sealed(version: u16, parts: &[&[u8]]) -> Vec<u8> {
    let mut payload = parts.concat();
    seal(version, 0, &mut payload);
    payload
}

/// Returns a string that is not compressed.
fn string(text: &[u8]) -> Vec<u8> {
    let mut written = Vec::new();
    length(text.len() as u64, &mut written);
    [&written, text].concat()
}

fn listpack(elements: &[Vec<u8>]) -> Vec<u8> {
    let mut pack = create();
    elements.iter().for_each(|element| push_back(&mut pack, element));
    string(&pack)
}

fn of_module(format: Format, fields: &[u8]) -> Vec<u8> {
    sealed(COMMON_VERSION, &[&[kind::MODULE, 0x81], &ModuleId::of(format).0.to_be_bytes(), fields, &[0]])
}

/// Returns the value of a payload, which follows all rules for payloads.
#[track_caller]
fn checked(payload: &[u8]) -> Value {
    check_sealed(payload, &limits());
    restore(payload, &limits()).expect("a value")
}

fn dumped(mut dump: Dump, value: &Value) -> Vec<u8> {
    let mut payload = Vec::new();
    while !dump.step(value.as_ref(), 1000, &mut payload) {}
    assert!(dump.step(value.as_ref(), 1000, &mut payload), "a step after the end adds nothing");
    payload
}

fn has(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

/// Returns a text that has no repetitions.
fn long_text(bytes: usize) -> String {
    (0u32..)
        .flat_map(|number| number.wrapping_mul(2_654_435_761).to_string().into_bytes())
        .take(bytes)
        .map(char::from)
        .collect()
}

#[test]
fn documents_of_any_size_are_written_as_they_were_read() {
    for size in [1, 20_000, 40_000, 100_000] {
        let text = format!(r#"{{"a":"{}","b":[1,2.5]}}"#, long_text(size));
        let value = checked(&of_module(JSON, &[&[5], &string(text.as_bytes())[..]].concat()));
        assert!(has(&contents(value.as_ref()).1, text.as_bytes()), "{size}");
    }
}

#[test]
fn the_fields_of_a_module_have_to_be_those_of_its_type() {
    let with = |more: &[u8]| restore(&of_module(JSON, &[b"\x05\x011", more].concat()), &limits()).map(drop);
    assert_eq!(with(b""), Ok(()));
    for fields in [1, 1 << 21] {
        assert_eq!(
            with(&[2, 0].repeat(fields)),
            Err(Corrupt::Module(ModuleId::of(JSON), "it has too many fields"))
        );
    }
    assert_eq!(with(&[6]), Err(Corrupt::Container(6)));
    let cuckoo = restore(&of_module(Format { name: "MBbloomCF", version: 4 }, b""), &limits());
    assert!(matches!(cuckoo, Err(Corrupt::Lacking(Lack::Unconfirmed(_)))));
}

#[test]
fn a_number_of_a_module_may_have_four_bytes() {
    let series = |hex: &str| contents(checked(&sealed(COMMON_VERSION, &[&bytes(hex)])).as_ref());
    let short = crate::series::OF_REDIS.replace("040000000000000440", "03 00002040");
    assert_eq!(series(&short), series(crate::series::OF_REDIS));
}

#[test]
fn an_array_keeps_long_elements_and_takes_indexes_in_any_order() {
    let array =
        |elements: &[&[u8]]| sealed(14, &[&[kind::ARRAY, elements.len() as u8, 0], &elements.concat()]);
    for size in [40_000, 100_000] {
        let text = long_text(size);
        let value = checked(&array(&[&[&[3, 0], &string(text.as_bytes())[..]].concat(), b"\x09\x03\x01b"]));
        assert!(has(&contents(value.as_ref()).1, text.as_bytes()));
        // Valkey has no arrays, and gets the value of a module.
        let for_valkey = dumped(Dump::new(FIRST_VALKEY_VERSION), &value);
        assert_eq!(
            (for_valkey[0], contents(checked(&for_valkey).as_ref())),
            (kind::MODULE, contents(value.as_ref()))
        );
    }
    let (fourth, fifth, last) = (b"\x04\x03\x01a", b"\x05\x03\x01b", bytes("81 ffffffffffffffff 03 0161"));
    // The order does not matter, and the later of two elements with one index stays.
    let [ordered, mixed] =
        [array(&[fourth, fifth]), array(&[b"\x05\x03\x01c", fourth, fifth])].map(|payload| checked(&payload));
    assert_eq!(contents(mixed.as_ref()), contents(ordered.as_ref()));
    for elements in [&[&last[..]][..], &[fifth, &last]] {
        assert!(matches!(restore(&array(elements), &limits()), Err(Corrupt::Module(..))), "{elements:?}");
    }
}

#[test]
fn the_expiry_of_fields_is_written_for_valkey_or_left_out() {
    let (version, body) = newer::values().pop().expect("the hash of Valkey");
    let hash = restore(&sealed(version, &[&body]), &limits()).expect("a hash");
    let for_valkey = dumped(Dump::new(FIRST_VALKEY_VERSION), &hash);
    assert_eq!((for_valkey[0], rdb::dump::version(&for_valkey)), (body[0], Some(FIRST_VALKEY_VERSION)));
    assert_eq!(contents(checked(&for_valkey).as_ref()), contents(hash.as_ref()));
    let uncompressed = checked(&dumped(Dump::new(11).without_field_expiry(), &hash));
    let expected = checked(&sealed(11, &[&bytes("04 02 0161 0131 0162 0132")]));
    assert_eq!(contents(uncompressed.as_ref()), contents(expected.as_ref()));
}

#[test]
fn a_listpack_with_more_fields_than_the_limit_becomes_a_table() {
    let elements: Vec<Vec<u8>> =
        (0..1200).map(|number| (number * 100_000).to_string().into_bytes()).collect();
    let value = checked(&sealed(11, &[&[kind::HASH_LISTPACK], &listpack(&elements)]));
    let Value::Hash(hash) = &value else { panic!("another type") };
    assert_eq!((dumped(Dump::new(11), &value)[0], hash.len()), (kind::HASH, 600));
    for entry in hash.as_ref().entries() {
        let at = elements.iter().position(|field| *field == *entry.field.to_bytes()).expect("a field");
        assert_eq!(*entry.value.to_bytes(), elements[at + 1]);
    }
}

#[test]
fn lists_and_streams_are_the_same_if_they_are_compressed_while_they_load() {
    let node =
        |number: usize| [&[2], &listpack(&vec![format!("element {number}").into_bytes(); 100])[..]].concat();
    let list = sealed(11, &[&[kind::LIST_LISTPACKS, 20], &(0..20).flat_map(node).collect::<Vec<u8>>()]);
    let (version, stream) = newer::values().swap_remove(0);
    let compressing = Limits { compresses_lists: true, compresses_streams: true, ..limits() };
    for payload in [list, sealed(version, &[&stream])] {
        let [uncompressed, compressed] =
            [limits(), compressing].map(|limits| restore(&payload, &limits).expect("a value"));
        assert_eq!(dumped(Dump::new(11), &compressed), dumped(Dump::new(11), &uncompressed));
    }
}

#[test]
fn a_short_backlen_is_found_behind_integers_of_any_width() {
    let mut elements =
        ["1", "1000", "30000", "8000000", "2000000000", "9000000000000"].map(Vec::from).to_vec();
    elements.push(vec![b'x'; (1 << 14) - 6]);
    let mut narrow = create();
    elements.iter().for_each(|element| push_back(&mut narrow, element));
    let total = narrow.len() - 1;
    narrow.splice(total - 3..total - 1, [0x7f]);
    narrow[..4].copy_from_slice(&(total as u32).to_le_bytes());
    let list = |pack: &[u8]| contents(checked(&sealed(14, &[&[kind::LIST_LISTPACKS, 1, 2], pack])).as_ref());
    assert_eq!(list(&string(&narrow)), list(&listpack(&elements)));
}

#[test]
fn a_ziplist_may_leave_its_count_open_and_have_integers_of_four_bytes() {
    let value = checked(&sealed(
        9,
        &[&[kind::LIST_ZIPLIST], &string(&bytes("11000000 0a000000 ffff 00 d0 00000080 ff"))],
    ));
    assert_eq!(contents(value.as_ref()), (1, [&11u32.to_le_bytes()[..], b"-2147483648"].concat()));
}

#[test]
fn zeros_stand_for_a_checksum_only_where_that_is_allowed() {
    let optional = Limits { checksum_is_optional: true, ..limits() };
    for (checksum, is_taken) in [(0, true), (1, false)] {
        let payload = [&b"\x00\x01v\x0a\x00"[..], &u64::to_le_bytes(checksum)].concat();
        assert_eq!(restore(&payload, &limits()).err(), Some(Corrupt::Checksum));
        assert_eq!(restore(&payload, &optional).is_ok(), is_taken);
        assert_eq!(rdb::dump::open_with_optional_checksum(&payload).is_ok(), is_taken);
    }
    assert_eq!(
        restore(&sealed(FIRST_VALKEY_VERSION, &[&[kind::METADATA]]), &limits()).err(),
        Some(Corrupt::Type(kind::METADATA))
    );
}

#[test]
fn a_file_has_the_items_that_its_version_knows() {
    let import = SlotImport { name: "job".into(), ranges: vec![0..=5, 16383..=16383] };
    for (version, has_checksum) in [(10, true), (11, false), (12, true), (FIRST_VALKEY_VERSION, true)] {
        let (writer, mut file) = (FileWriter::new(version), Vec::new());
        let mut writer = if has_checksum { writer } else { writer.without_checksum() };
        writer.begin(&ORIGIN, &mut file);
        writer.repaired(&mut file);
        writer.index(b"definition", &mut file);
        writer.functions([&b"code"[..]].into_iter(), &mut file);
        writer.imports(std::slice::from_ref(&import), &mut file);
        writer.part(b"\x00\x01k\x01v");
        file.extend(b"\x00\x01k\x01v");
        writer.end(&mut file);
        assert_eq!(file.ends_with(&[0; 8]), !has_checksum);
        let read = support::file::read(file.chunks(7), 100).expect("a whole file");
        for (name, value) in [("repaired", "1"), (INDEX_FACT, "definition")] {
            assert!(read.aux.contains(&(name.into(), value.into())), "{name}");
        }
        let found = read.aux.iter().find_map(|(name, value)| SlotImport::of_fact(name, value));
        assert_eq!(found.as_ref(), (version >= 12).then_some(&import));
        assert_eq!((read.functions.len(), read.keys.len()), (1, 1));
    }
}

#[test]
fn items_that_cannot_be_read_are_refused() {
    let values = "0200".repeat(1001);
    for (magic, items, reason) in [
        // Imports: with a blank in the name, with too many ranges, and with a slot that does not exist.
        ("VALKEY080", "f3 03612062 00", Corrupt::Stray),
        ("VALKEY080", "f3 0161 8000004001", Corrupt::Stray),
        ("VALKEY080", "f3 0161 01 00 8000004000", Corrupt::Stray),
        ("VALKEY080", "f1", Corrupt::Type(0xf1)),
        // A module has attached too many values to a key.
        ("REDIS0013", &format!("f3 01 01020304 {values} 00"), Corrupt::Stray),
        // A set that is begun cannot be left out any more.
        ("REDIS0017", "23 0173 e803000000000000 02 00 0161 01 0162", Corrupt::Lacking(Lack::ExpiringMembers)),
    ] {
        let file = [magic.as_bytes(), &bytes(items), &bytes("ff 0000000000000000")].concat();
        let mut reader = FileReader::new(1000).leave_out(Default::default());
        let found = file.chunks(1).find_map(|byte| {
            reader.feed(byte);
            std::iter::from_fn(|| reader.next_piece().map(|piece| piece.map(drop)).transpose())
                .find_map(Result::err)
        });
        assert_eq!(found, Some(reason), "{magic}: {items:.30}");
    }
    let mut entries = EntryReader::new();
    entries.feed(bytes("fa 0161 0162"));
    assert_eq!(
        entries.next_entry(&limits(), &mut 1000).err(),
        Some(Corrupt::Stray),
        "a fact among the keys of a part"
    );
}

#[test]
fn empty_data_of_modules_is_no_reason_to_refuse_a_file() {
    let search = ModuleId::of(Format { name: "ft_index0", version: 25 }).0;
    let file = |indexes: u8| {
        let items =
            format!("f7 81{search:016x} 02 02 02 {indexes:02x} 00  f3 00  00 016b 0176  ff 0000000000000000");
        [&b"REDIS0013"[..], &bytes(&items)].concat()
    };
    let keys = |indexes| support::file::read(file(indexes).chunks(3), 100).map(|file| file.keys.len());
    assert_eq!([keys(0), keys(1)], [Ok(1), Err(Corrupt::Lacking(Lack::Module(ModuleId(search))))]);
}

#[test]
fn a_payload_of_functions_has_nothing_else() {
    let mut payload = Vec::new();
    [b"one", b"two"].into_iter().for_each(|code| write_function(code, &mut payload));
    assert_eq!(read_functions(&payload), Ok(vec![b"one".to_vec(), b"two".to_vec()]));
    payload.extend(b"\x00\x01k\x01v");
    assert!(read_functions(&payload).is_err());
}

#[test]
fn a_zipmap_with_a_long_value_becomes_a_table() {
    let zipmap = [&b"\x01\x01f\xc8\x00"[..], &[b'v'; 200], b"\xff"].concat();
    let value = checked(&sealed(9, &[&[kind::HASH_ZIPMAP], &string(&zipmap)]));
    let uncompressed = checked(&sealed(9, &[&[kind::HASH, 1], &string(b"f"), &string(&[b'v'; 200])]));
    assert_eq!(
        (dumped(Dump::new(11), &value)[0], contents(value.as_ref())),
        (kind::HASH, contents(uncompressed.as_ref()))
    );
}

#[test]
fn a_file_has_documents_and_from_version_13_on_the_producers_of_streams() {
    let (version, stream) = newer::values().swap_remove(0);
    let values =
        [sealed(version, &[&stream]), of_module(JSON, b"\x05\x011")].map(|payload| checked(&payload));
    for (version, kind) in [(12, kind::STREAM_3), (13, kind::STREAM_4)] {
        let (mut writer, mut entries) = (EntryWriter::new(version), Vec::new());
        for (key, value) in [b"s", b"j"].into_iter().zip(&values) {
            writer.begin(0, key, None, Usage::Unknown, value.as_ref(), &mut entries);
            while !writer.step(value.as_ref(), 100, &mut entries) {}
        }
        // The number of the database comes first.
        assert_eq!(entries[2], kind);
        let file = [rdb::file::header(version).as_bytes(), &entries, &bytes("ff 0000000000000000")].concat();
        let read = support::file::read(file.chunks(5), 100).expect("a whole file");
        assert!(
            read.keys
                .into_iter()
                .map(|key| key.contents)
                .eq(values.iter().map(|value| contents(value.as_ref())))
        );
    }
}

#[test]
fn a_value_that_its_type_refuses_is_damaged() {
    let array = Format { name: "RSlot-arr", version: 1 };
    // A document that is no JSON, and an array without the element that it has announced.
    for payload in [of_module(JSON, b"\x05\x01{"), of_module(array, b"\x02\x01\x02\x00")] {
        assert!(matches!(restore(&payload, &limits()), Err(Corrupt::Module(..))));
    }
}
