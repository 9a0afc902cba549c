//! An S3 server on the loopback address, which is SeaweedFS, and the environment with which rclone reaches it.

use std::env;
use std::fs::{self, File};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use crate::program::installed_program;
use crate::server::{TempDir, free_port};
use crate::wait;

const KEY: &str = "test-key";
const SECRET: &str = "test-secret";
const START_DEADLINE: Duration = Duration::from_secs(120);

/// A running server that has the empty bucket `s3://backups`. The server ends when this value is dropped.
pub struct S3 {
    child: Child,
    port: u16,
    dir: TempDir,
    /// The unix sockets that the server leaves outside of its directory.
    sockets: Vec<String>,
}

impl S3 {
    /// Starts the server in the network of the test, and waits until it stores objects.
    pub fn start() -> S3 {
        let (dir, port) = (TempDir::new("s3"), free_port());
        let log = File::create(dir.path().join("log")).expect("a temporary file");
        let mut weed = Command::new(installed_program("seaweedfs", "weed"));
        weed.args(["-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"])
            .args(["-master.peers=none", "-master.telemetry=false", "-master.volumeSizeLimitMB=64"])
            .args(["-volume.max=100", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"])
            .args(["-s3", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]);
        let mut sockets = Vec::new();
        for (part, port) in
            [("s3", port), ("master", free_port()), ("volume", free_port()), ("filer", free_port())]
        {
            // The port for gRPC is 10,000 above, where `free_port` leaves room.
            weed.arg(format!("-{part}.port={port}"));
            sockets.push(format!("/tmp/seaweedfs-{part}-grpc-{}.sock", port + 10_000));
        }
        weed.env_clear().envs([("AWS_ACCESS_KEY_ID", KEY), ("AWS_SECRET_ACCESS_KEY", SECRET)]);
        weed.current_dir(dir.path()).stdout(log.try_clone().expect("a file descriptor")).stderr(log);
        let s3 = S3 { child: weed.spawn().expect("SeaweedFS starts"), port, dir, sockets };
        wait::until_ok("the S3 server stores an object", START_DEADLINE, || {
            let log = |_| fs::read_to_string(s3.dir.path().join("log")).unwrap_or_default();
            TcpStream::connect(("127.0.0.1", port)).map_err(log)?;
            fs::write(s3.dir.path().join("probe"), "probe").expect("a temporary file");
            s3.try_rclone(&["copy", "probe", "s3://backups"])
        });
        s3.rclone(&["deletefile", "s3://backups/probe"]);
        s3
    }

    /// Returns the variables that define the remote `s3` of rclone, and a PATH that has rclone.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        let path = format!("{}:{}", rclone_folder().display(), env::var("PATH").unwrap_or_default());
        vec![
            ("PATH", path),
            ("RCLONE_CONFIG", "/dev/null".into()),
            ("RCLONE_CONFIG_S3_TYPE", "s3".into()),
            ("RCLONE_CONFIG_S3_PROVIDER", "Other".into()),
            ("RCLONE_CONFIG_S3_ENDPOINT", format!("http://127.0.0.1:{}", self.port)),
            ("RCLONE_CONFIG_S3_ACCESS_KEY_ID", KEY.into()),
            ("RCLONE_CONFIG_S3_SECRET_ACCESS_KEY", SECRET.into()),
            ("AWS_EC2_METADATA_DISABLED", "true".into()),
        ]
    }

    /// Runs rclone, and returns its standard output. Panics if it fails.
    #[track_caller]
    pub fn rclone(&self, args: &[&str]) -> String {
        self.try_rclone(args).unwrap_or_else(|why| panic!("rclone {args:?}: {why}"))
    }

    fn try_rclone(&self, args: &[&str]) -> Result<String, String> {
        let mut rclone = Command::new("rclone");
        rclone.args(args).env_clear().envs(self.environment()).current_dir(self.dir.path());
        let output = rclone.output().expect("rclone starts");
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        self.sockets.iter().for_each(|socket| drop(fs::remove_file(socket)));
    }
}

/// Returns the folder that has the program `rclone`, for a PATH.
pub fn rclone_folder() -> PathBuf {
    let mut path = installed_program("rclone", "rclone");
    path.pop();
    path
}
