//! Finds the programs of a measurement: Ringslot, and the servers beside which it is measured.

use crate::{demand, servers};
use ringslot_tests::program::{Kind, Program};
use ringslot_tests::server::Setup;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The top folder of the source.
pub const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
/// The folders in which `make peers` installs servers. The first two have the newest ones.
const PEERS: [&str; 3] = ["valkey", "redis_8", "redis_7"];

/// A server that is measured.
pub struct Side {
    /// The name in tables, such as `Valkey 9.1`.
    pub name: String,
    pub program: Program,
}

/// A server with the directives that only Ringslot has.
pub struct WithCores<'a> {
    /// The name in tables, such as `Ringslot, 4 cores`.
    pub name: String,
    program: &'a Program,
    cores: usize,
    io_engine: Option<&'a str>,
}

impl WithCores<'_> {
    /// Sets up such a server.
    pub fn setup(&self) -> Setup {
        let setup = servers::setup(self.program, self.cores);
        self.io_engine.iter().fold(setup, |setup, engine| setup.with("io-engine", engine))
    }
}

/// Returns Ringslot once for each number of cores, and each other server once.
pub fn with_cores<'a>(sides: &'a [Side], cores: &[usize], io_engine: &'a str) -> Vec<WithCores<'a>> {
    let mut all = Vec::new();
    for Side { name, program } in sides {
        match program.kind {
            Kind::Ringslot => all.extend(cores.iter().map(|&cores| {
                let name = match cores {
                    0 => format!("{name}, default"),
                    1 => format!("{name}, 1 core"),
                    _ => format!("{name}, {cores} cores"),
                };
                WithCores { name, program, cores, io_engine: Some(io_engine) }
            })),
            _ => all.push(WithCores { name: name.clone(), program, cores: 1, io_engine: None }),
        }
    }
    all
}

// The options that choose the servers.
#[derive(clap::Args)]
pub struct Choice {
    /// The program to measure; by default that of `make bench`
    #[arg(long, value_name = "PATH")]
    ringslot: Option<PathBuf>,
    /// Compare only with Valkey and Redis 8 of `make peers`
    #[arg(long)]
    peers: bool,
}

impl Choice {
    /// Returns Ringslot, and then the other servers. Of two with the same name, the first counts.
    pub fn sides(&self) -> Result<Vec<Side>, String> {
        let folder =
            env::var_os("RINGSLOT_PEERS").map_or(Path::new(ROOT).join("target/peers"), PathBuf::from);
        // Valkey has this name, too.
        let peers = PEERS.iter().map(|peer| find(&folder.join(peer).join("bin/redis-server"), "make peers"));
        let others: Vec<Program> = if self.peers {
            peers.take(2).collect::<Result<_, _>>()?
        } else if env::var_os("RINGSLOT_REFERENCE").is_some() {
            vec![reference()?]
        } else {
            peers.chain([find(Path::new("valkey-server"), ""), reference()]).flatten().collect()
        };
        let mut sides =
            vec![Side { name: "Ringslot".into(), program: ringslot_at(self.ringslot.as_deref())? }];
        for program in others {
            let (major, minor) = program.version;
            let name = format!("{} {major}.{minor}", banner(&program).split(' ').next().unwrap_or_default());
            if sides.iter().all(|side| side.name != name) {
                sides.push(Side { name, program });
            }
        }
        demand(sides.len() > 1, "There is no server to compare with: `make peers` installs some.")?;
        Ok(sides)
    }
}

// The options that choose the servers, with a second Ringslot that compresses.
#[derive(clap::Args)]
pub struct WithCompression {
    #[command(flatten)]
    servers: Choice,
    /// The directive that the compressing Ringslot gets. Another one shows what that one changes
    #[arg(long, value_name = "NAME=VALUE", default_value = "value-compression=yes", value_parser = directive)]
    directive: (String, String),
}

fn directive(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.into(), value.into())).ok_or("it is no NAME=VALUE")
}

impl WithCompression {
    /// Prints the setting. Returns the names and the default settings of Ringslot, of Ringslot with compression, and of at most so
    /// many other servers, of which Valkey is the first.
    pub fn announce(&self, others: usize) -> Result<Vec<(String, Setup)>, String> {
        let (mut sides, (directive, value)) = (self.servers.sides()?, &self.directive);
        sides.truncate(others.saturating_add(1));
        let compressing = "Ringslot, compressed";
        println!("{}\n- {compressing}: `{directive} {value}`\n", setting(&sides));
        let mut all: Vec<_> =
            sides.into_iter().map(|side| (side.name, servers::setup(&side.program, 0))).collect();
        all.insert(1, (compressing.into(), all[0].1.clone().with(directive, value)));
        Ok(all)
    }
}

/// Returns the program that RINGSLOT_BIN names, or else one that cargo has built.
pub fn ringslot() -> Result<Program, String> {
    let target = Path::new(ROOT).join(env::var_os("CARGO_TARGET_DIR").unwrap_or("target".into()));
    let built = |profile: &str| find(&target.join(profile).join("ringslot"), "make bench");
    match env::var_os("RINGSLOT_BIN") {
        Some(path) => ringslot_at(Some(Path::new(&path))),
        None => built("release").or_else(|why| built("fast").or(Err(why))),
    }
}

/// Returns the program at this path if there is one, or else [`ringslot`].
pub fn ringslot_at(path: Option<&Path>) -> Result<Program, String> {
    path.map_or_else(ringslot, |path| find(path, "make bench"))
}

/// Returns the program that RINGSLOT_REFERENCE names, or else redis-server.
pub fn reference() -> Result<Program, String> {
    find(Path::new(&env::var_os("RINGSLOT_REFERENCE").unwrap_or("redis-server".into())), "make peers")
}

/// Returns the server that the option `--reference` chooses.
pub fn chosen(is_reference: bool) -> Result<Program, String> {
    is_reference.then(reference).unwrap_or_else(ringslot)
}

/// Finds a program by its path, or by its name in this folder or on the PATH. `maker` is the command that would make one.
fn find(name: &Path, maker: &str) -> Result<Program, String> {
    let folders = env::var_os("PATH").unwrap_or_default();
    let mut places =
        [name.to_owned()].into_iter().chain(env::split_paths(&folders).map(|dir| dir.join(name)));
    // The servers start in other directories.
    let path = places.find(|path| path.is_file()).and_then(|path| std::path::absolute(path).ok());
    path.map(|path| Program::at(&path)).ok_or(format!("There is no {}: `{maker}` makes one.", name.display()))
}

/// Returns the line that a server prints for `-v`.
fn banner(program: &Program) -> String {
    let output = Command::new(&program.path).arg("-v").output().expect("it has run before");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Returns the lines that tell the machine and the servers.
pub fn setting(sides: &[Side]) -> String {
    let versions: String =
        sides.iter().map(|side| format!("\n- {}: {}", side.name, banner(&side.program))).collect();
    format!("- machine: {}{versions}", crate::machine::description())
}
