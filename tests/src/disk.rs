//! Small file systems in memory, which a test can fill. They need [mounts of its own](crate::namespaces::with_own_mounts).

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::server::{Setup, TempDir};
use crate::wait;

/// How long the files of a process that has ended may stay open.
const PATIENCE: Duration = Duration::from_secs(60);
/// More bytes than any of the disks can hold.
const MORE_THAN_FITS: usize = 48_000_000;

/// A small file system. It is unmounted when it is dropped, so the server that uses it has to end before.
#[derive(Debug)]
pub struct Disk(TempDir);

impl Disk {
    /// Mounts a file system of this size.
    pub fn mount(mib: usize) -> Disk {
        let dir = TempDir::new("disk");
        let size = format!("size={mib}m");
        let status =
            Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(dir.path()).status();
        assert!(status.is_ok_and(|status| status.success()), "mount");
        Disk(dir)
    }

    /// Returns where it is mounted.
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Lets programs write to the file system, or only read.
    pub fn remount(&self, how: &str) {
        let options = format!("remount,{how}");
        // Otherwise mount repeats the present options, and with them a user id that the namespace does not know.
        let status = Command::new("mount")
            .args(["--options-mode", "ignore", "-o", &options])
            .arg(self.path())
            .status();
        assert!(status.is_ok_and(|status| status.success()), "remount {how}");
    }

    /// Takes space that [`Disk::free`] gives back.
    pub fn occupy(&self, bytes: usize) {
        fs::write(self.occupied(), vec![0; bytes]).expect("there is space");
    }

    /// Takes all space that is left, also while a node writes.
    pub fn fill(&self) {
        fs::write(self.occupied(), vec![0; MORE_THAN_FITS]).expect_err("the disk is smaller");
    }

    /// Takes all space that is left, but for so many bytes. These are free at every moment, because a node may be watching.
    pub fn fill_but_for(&self, bytes: usize) {
        let disk = rustix::fs::statvfs(self.path()).expect("it is mounted");
        self.occupy((disk.f_bavail * disk.f_frsize) as usize - bytes);
    }

    /// Gives back the space that was taken.
    pub fn free(&self) {
        fs::remove_file(self.occupied()).expect("it was written");
    }

    fn occupied(&self) -> PathBuf {
        self.path().join("occupied")
    }

    /// Returns the settings of a node whose files are here.
    pub fn setup(&self) -> Setup {
        Setup::subject(2).with("dir", &self.path().display().to_string())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // The kernel closes the files of a process that used io_uring some time after its end.
        let unmount =
            || Command::new("umount").arg(self.path()).output().is_ok_and(|output| output.status.success());
        if wait::until(PATIENCE, || unmount().then_some(())).is_none() {
            eprintln!("{} is still mounted", self.path().display());
        }
    }
}
