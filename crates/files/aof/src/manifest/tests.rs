use super::*;
use proptest::prelude::*;

const PREFIX: &[u8] = b"appendonly.aof";

fn text(manifest: &Manifest) -> String {
    String::from_utf8(manifest.to_text()).expect("the names are text")
}

/// Returns the reason why a manifest is refused, and the line.
fn refused(text: &str) -> (usize, Reason) {
    let error = Manifest::parse(PREFIX, text.as_bytes()).expect_err(text);
    (error.line, error.reason)
}

#[test]
fn a_rewrite_replaces_what_was_before_it() {
    let mut manifest = Manifest::new(PREFIX);
    assert_eq!(manifest.complete_rewrite(BaseFormat::Rdb, 1).name, b"appendonly.aof.1.base.rdb");
    assert_eq!(manifest.begin_increment().name, b"appendonly.aof.1.incr.aof");
    let since = manifest.begin_increment().sequence;
    manifest.complete_rewrite(BaseFormat::Commands, since);
    assert_eq!(
        text(&manifest),
        "file appendonly.aof.2.base.aof seq 2 type b\n\
         file appendonly.aof.1.incr.aof seq 1 type h\n\
         file appendonly.aof.1.base.rdb seq 1 type h\n\
         file appendonly.aof.2.incr.aof seq 2 type i\n"
    );
    let deleted: Vec<Vec<u8>> = manifest.take_history().into_iter().map(|file| file.name).collect();
    assert_eq!(deleted, [&b"appendonly.aof.1.incr.aof"[..], b"appendonly.aof.1.base.rdb"]);
    assert_eq!(manifest.files().count(), 2);
}

#[test]
fn the_file_of_an_old_redis_becomes_the_base() {
    let mut manifest = Manifest::new(PREFIX);
    assert!(manifest.needs_upgrade(false));
    manifest.upgrade();
    assert_eq!(text(&manifest), "file appendonly.aof seq 1 type b\n");
    assert!(manifest.needs_upgrade(false), "a crash came before the file had moved");
    assert!(!manifest.needs_upgrade(true));
    manifest.begin_increment();
    assert!(!manifest.needs_upgrade(false));
    assert_eq!(manifest.complete_rewrite(BaseFormat::Rdb, 2).name, b"appendonly.aof.2.base.rdb");
}

#[test]
fn numbers_are_not_used_again_while_their_files_exist() {
    let old =
        b"file x.1.incr.aof seq 1 type h\nfile x.2.incr.aof seq 2 type h\nfile x.1.base.rdb seq 1 type h\n";
    let mut manifest = Manifest::parse(b"x", old).unwrap();
    assert_eq!(manifest.begin_increment().name, b"x.3.incr.aof");
    assert_eq!(manifest.complete_rewrite(BaseFormat::Rdb, 3).name, b"x.2.base.rdb");
}

#[test]
fn a_journal_can_end_with_a_damaged_file() {
    let all = "file a seq 1 type b\nfile b seq 1 type i\nfile c seq 2 type i\n";
    let mut manifest = Manifest::parse(PREFIX, all.as_bytes()).unwrap();
    manifest.end_with(b"b");
    assert_eq!(text(&manifest), "file a seq 1 type b\nfile c seq 2 type h\nfile b seq 1 type i\n");
    manifest.end_with(b"a");
    assert_eq!(manifest.increments(), []);
}

#[test]
fn names_are_quoted_where_it_is_needed() {
    let mut manifest = Manifest::new(b"my file\x01.aof");
    manifest.begin_increment();
    assert_eq!(text(&manifest), "file \"my file\\x01.aof.1.incr.aof\" seq 1 type i\n");
    assert_eq!(Manifest::parse(b"my file\x01.aof", &manifest.to_text()).as_ref(), Ok(&manifest));
}

#[test]
fn names_with_apostrophes_are_read_with_quotes_and_without() {
    for prefix in ["it's.aof", "a'b'", "'a'", "'"] {
        let unquoted = format!("file {prefix} seq 1 type b\nfile {prefix}.1.incr.aof seq 1 type i\n");
        let manifest = Manifest::parse(prefix.as_bytes(), unquoted.as_bytes()).expect(prefix);
        let names: Vec<_> = manifest.files().map(|file| String::from_utf8_lossy(&file.name)).collect();
        assert_eq!(names, [prefix, &format!("{prefix}.1.incr.aof")]);
        let quoted = format!("file \"{prefix}\" seq 1 type b\nfile \"{prefix}.1.incr.aof\" seq 1 type i\n");
        assert_eq!(text(&manifest), quoted);
        assert_eq!(Manifest::parse(prefix.as_bytes(), quoted.as_bytes()).as_ref(), Ok(&manifest));
    }
    let by_hand = Manifest::parse(b"it's.aof", b"file 'a b' seq 1 type b\n").unwrap();
    assert_eq!(by_hand.base().unwrap().name, b"a b");
}

#[test]
fn what_newer_versions_say_is_passed_over() {
    let text = "# made by hand\n SEQ 1 type incr file a startoffset 12 endoffset 90\t\r\n#end";
    let manifest = Manifest::parse(PREFIX, text.as_bytes()).unwrap();
    assert_eq!(manifest.increments(), [File { name: b"a".to_vec(), sequence: 1 }]);
}

#[test]
fn what_redis_refuses_is_refused_with_its_texts() {
    assert_eq!(refused(""), (0, Reason::Empty));
    assert_eq!(refused("file a seq 1 type b"), (1, Reason::LongLine));
    assert_eq!(refused(&format!("file {} seq 1 type b\n", "a".repeat(1010))), (1, Reason::LongLine));
    assert_eq!(refused("file a seq 1 type b\n\n"), (2, Reason::Format));
    assert_eq!(refused("file a seq 1\n"), (1, Reason::Format));
    assert_eq!(refused("file a seq 1 type b more\n"), (1, Reason::Format));
    assert_eq!(refused("file \"a seq 1 type b\n"), (1, Reason::Format));
    assert_eq!(refused("file a seq 0 type b\n"), (1, Reason::Format));
    assert_eq!(refused("file a seq 9223372036854775807 type b\n"), (1, Reason::Format));
    assert_eq!(refused("file a/b seq 1 type b\n"), (1, Reason::Path));
    assert_eq!(refused("file .. seq 1 type h\n"), (1, Reason::Path));
    assert_eq!(refused("file a seq 1 type b\nfile b seq 2 type b\n"), (2, Reason::SecondBase));
    assert_eq!(refused("file a seq 2 type i\nfile b seq 2 type i\n"), (2, Reason::Order));
    assert_eq!(refused("file a seq 2 type x\n"), (1, Reason::Type));
    assert_eq!(refused("file a seq 1 type b\nfile a seq 1 type h\n"), (0, Reason::UsedHistory));
    assert_eq!(Manifest::parse(PREFIX, b"").unwrap_err().to_string(), "Found an empty AOF manifest");
    let error = Manifest::parse(PREFIX, b"file a seq 2 type x\n").unwrap_err();
    let expected = "Reading the manifest file, at line 1: Unknown AOF file type >>> 'file a seq 2 type x'";
    assert_eq!(error.to_string(), expected);
}

proptest! {
    #[test]
    fn any_text_is_read_or_refused(text in any::<Vec<u8>>()) {
        let _ = Manifest::parse(PREFIX, &text);
    }

    #[test]
    fn what_is_written_reads_back(
        name in prop::collection::vec(any::<u8>(), 1..100),
        steps in prop::collection::vec(any::<bool>(), 0..10),
    ) {
        prop_assume!(file_name(&name).is_ok());
        let mut manifest = Manifest::new(&name);
        manifest.upgrade();
        for is_rewrite in steps {
            let sequence = manifest.begin_increment().sequence;
            if is_rewrite {
                manifest.complete_rewrite(BaseFormat::Rdb, sequence);
            }
        }
        let read = Manifest::parse(&name, &manifest.to_text()).unwrap();
        prop_assert_eq!(read.to_text(), manifest.to_text());
    }
}

#[test]
fn lines_that_redis_would_misread_are_refused() {
    assert_eq!(refused(&format!("#{}\n", "x".repeat(LONGEST_LINE))), (1, Reason::LongLine));
    assert_eq!(refused("file \"\" seq 1 type b\n"), (1, Reason::Format));
    assert!(Manifest::parse(b"it's", b"file it's\" seq 1 type b\n").is_err());
}

#[test]
fn a_name_that_the_manifest_lacks_changes_nothing() {
    let mut manifest = Manifest::parse(PREFIX, b"file a seq 1 type b\n").unwrap();
    assert!(!manifest.needs_upgrade(false), "its base is not the file of an old Redis");
    manifest.begin_increment();
    let before = text(&manifest);
    manifest.end_with(b"other");
    assert_eq!(text(&manifest), before);
}
