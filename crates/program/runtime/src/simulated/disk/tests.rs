use super::*;

/// Returns the contents of a file, or the number of the error.
fn read(disk: &mut Disk, name: &str) -> Result<Vec<u8>, i32> {
    let inode = disk.open(Path::new(name)).map_err(|error| error.raw_os_error().unwrap_or(0))?;
    let bytes = inode.contents().bytes().to_vec();
    Ok(bytes)
}

fn synced_file(disk: &mut Disk, name: &str, bytes: &[u8]) -> Inode {
    let inode = disk.create(Path::new(name)).unwrap();
    disk.write(&inode, None, bytes).unwrap();
    disk.sync(&inode).unwrap();
    inode
}

/// Returns everything that a file can be after these calls and a power cut.
fn outcomes(name: &str, calls: impl Fn(&mut Disk)) -> Vec<Result<Vec<u8>, i32>> {
    let outcome = |seed| {
        let mut disk = Disk::new(seed);
        calls(&mut disk);
        disk.lose_power();
        read(&mut disk, name)
    };
    (0..200).map(outcome).collect::<BTreeSet<_>>().into_iter().collect()
}

fn fail_next(disk: &mut Disk, error: DiskError) {
    disk.set_fault(Some(DiskFault { error, after: 0, one_in: 1, times: 1 }));
}

#[test]
fn a_new_name_is_durable_only_when_its_directory_is_synced() {
    let create = |disk: &mut Disk| drop(synced_file(disk, "a", b"1"));
    assert_eq!(outcomes("a", create), [Ok(b"1".to_vec()), Err(libc::ENOENT)]);
    let create_and_sync = |disk: &mut Disk| {
        create(disk);
        disk.sync_directory(Path::new("")).unwrap();
    };
    assert_eq!(outcomes("a", create_and_sync), [Ok(b"1".to_vec())]);
}

#[test]
fn a_rename_is_durable_only_when_its_directory_is_synced() {
    let rename = |disk: &mut Disk| {
        synced_file(disk, "a", b"1");
        disk.sync_directory(Path::new("")).unwrap();
        synced_file(disk, "b", b"2");
        disk.rename(Path::new("b"), Path::new("./a")).unwrap();
    };
    assert_eq!(outcomes("a", rename), [Ok(b"1".to_vec()), Ok(b"2".to_vec())]);
    let rename_and_sync = |disk: &mut Disk| {
        rename(disk);
        disk.sync_directory(Path::new("")).unwrap();
    };
    assert_eq!(outcomes("a", rename_and_sync), [Ok(b"2".to_vec())]);
}

#[test]
fn a_file_is_lost_with_a_directory_whose_own_name_was_not_synced() {
    let create = |disk: &mut Disk| {
        disk.create_directory(Path::new("d")).unwrap();
        synced_file(disk, "d/a", b"1");
        disk.sync_directory(Path::new("d")).unwrap();
    };
    assert_eq!(outcomes("d/a", create), [Ok(b"1".to_vec()), Err(libc::ENOENT)]);
}

#[test]
fn unsynced_contents_may_be_there_or_missing_or_zeros() {
    let append = |disk: &mut Disk| {
        let inode = synced_file(disk, "a", b"1");
        disk.sync_directory(Path::new("")).unwrap();
        disk.write(&inode, None, b"2").unwrap();
    };
    assert_eq!(outcomes("a", append), [Ok(b"1".to_vec()), Ok(b"1\0".to_vec()), Ok(b"12".to_vec())]);
}

#[test]
fn the_fsync_after_a_failed_one_succeeds_without_the_pages() {
    let retry = |disk: &mut Disk| {
        let inode = synced_file(disk, "a", b"1");
        disk.sync_directory(Path::new("")).unwrap();
        disk.write(&inode, None, b"2").unwrap();
        fail_next(disk, DiskError::Io);
        assert_eq!(disk.sync(&inode).unwrap_err().raw_os_error(), Some(libc::EIO));
        disk.sync(&inode).unwrap();
    };
    assert_eq!(outcomes("a", retry), [Ok(b"1\0".to_vec()), Ok(b"12".to_vec())]);
}

#[test]
fn each_error_hits_the_calls_that_can_have_it() {
    let mut disk = Disk::new(0);
    let inode = synced_file(&mut disk, "a", b"1");
    fail_next(&mut disk, DiskError::TooManyFiles);
    disk.write(&inode, None, b"2").unwrap();
    assert_eq!(read(&mut disk, "a"), Err(libc::EMFILE));
    fail_next(&mut disk, DiskError::NoSpace);
    assert_eq!(read(&mut disk, "a"), Ok(b"12".to_vec()));
    assert_eq!(disk.write(&inode, None, b"3").unwrap_err().raw_os_error(), Some(libc::ENOSPC));
    fail_next(&mut disk, DiskError::Exists);
    assert_eq!(disk.create(Path::new("b")).unwrap_err().raw_os_error(), Some(libc::EEXIST));
    assert_eq!(disk.failed_calls(), 3);
}

#[test]
fn a_process_that_has_died_in_a_call_changes_nothing_more() {
    let mut disk = Disk::new(0);
    let inode = synced_file(&mut disk, "a", b"1");
    fail_next(&mut disk, DiskError::Crash);
    assert!(disk.unlink(Path::new("a")).is_err() && disk.is_abandoned());
    assert!(disk.write(&inode, None, b"many bytes").is_err());
    disk.end_process();
    assert_eq!(read(&mut disk, "a"), Ok(b"1".to_vec()));
}

#[test]
fn a_copy_of_a_disk_has_files_of_its_own() {
    let mut disk = Disk::new(0);
    let inode = synced_file(&mut disk, "a", b"1");
    let mut copy = disk.copy(1);
    disk.write(&inode, None, b"2").unwrap();
    assert_eq!(read(&mut copy, "a"), Ok(b"1".to_vec()));
}
