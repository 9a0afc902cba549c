//! The users of a new set-up, their passwords, and the secret of the cluster bus.

use crate::snapshot::hexadecimal;
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io::Read;

const RANDOMNESS: &str = "/dev/urandom";

/// An ACL user.
#[derive(Clone, Copy)]
pub enum User {
    Admin,
    App,
    Monitor,
    Backup,
    Node,
}

impl User {
    /// The users whose passwords people need.
    pub const OF_CLIENTS: [User; 4] = [User::Admin, User::App, User::Monitor, User::Backup];

    pub fn name(self) -> &'static str {
        match self {
            User::Admin => "admin",
            User::App => "app",
            User::Monitor => "monitor",
            User::Backup => "backup",
            User::Node => "node",
        }
    }

    fn rules(self) -> &'static str {
        match self {
            User::Admin => "~* &* +@all",
            // Libraries need much of @dangerous: INFO, KEYS, SORT, FLUSHDB to clear a cache, and CLIENT LIST to find workers.
            User::App => "~* &* +@all -@admin -flushall -swapdb -migrate -trimslots +client|list +role",
            // Without any key, SLOWLOG GET shows no arguments. The last four are for redis_exporter.
            User::Monitor => {
                "+ping +info +cluster|info +cluster|nodes +cluster|shards +cluster|slot-stats +client|list +client|setinfo \
                 +slowlog|len +latency|histogram +statshistory \
                 +slowlog|get +hotkeys|get +bigkeys|get +client|setname +command|info +commandlog|len +latency|latest"
            }
            User::Backup => "+ping +info +psync +replconf +cluster|nodes +client|setinfo",
            User::Node => {
                "~* +ping +psync +replconf +cluster|failover +cluster|nodes +cluster|syncslots +cluster|migrateslots \
                 +statshistory +client|setinfo"
            }
        }
    }
}

/// Secrets of 256 bits each, in hexadecimal, so that they need no escapes in URLs.
pub struct Secrets {
    passwords: [String; 5],
    pub of_bus: String,
}

impl Secrets {
    /// Draws new secrets from the kernel.
    pub fn draw() -> Result<Secrets, String> {
        let [of_bus, passwords @ ..] = draw::<6>()?;
        Ok(Secrets { passwords, of_bus })
    }

    pub fn password(&self, user: User) -> &str {
        &self.passwords[user as usize]
    }

    /// Returns the line that defines a user, with the hash of the password.
    pub fn line(&self, user: User) -> String {
        format!("user {} on #{} {}", user.name(), hash(self.password(user)), user.rules())
    }
}

/// Draws so many secrets from the kernel.
pub fn draw<const COUNT: usize>() -> Result<[String; COUNT], String> {
    let mut bytes = [[0; 32]; COUNT];
    let read = File::open(RANDOMNESS).and_then(|mut file| file.read_exact(bytes.as_flattened_mut()));
    read.map_err(|error| format!("cannot read {RANDOMNESS}: {error}"))?;
    Ok(bytes.map(|secret| hexadecimal(&secret)))
}

/// Returns the hash by which an ACL rule names a password.
pub fn hash(password: &str) -> String {
    hexadecimal(&Sha256::digest(password))
}
