//! Hosts that are network namespaces on one bridge, and cuts between them.
//!
//! ```text
//!     the test and its clients --- bridge ---+--- veth --- host 0
//!                                            '--- veth --- host 1 ...
//! ```
//!
//! A cut gives the sender a wrong hardware address for the receiver. So packets vanish in one direction, and nobody gets an
//! error. The test reaches every host at all times. It has to run [in a network of its own](crate::namespaces::in_own_network).

use crate::server::Setup;
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};

/// The hosts. Each is kept by a process that does nothing, and ends with the test.
pub struct Network {
    keepers: Vec<Child>,
    /// The cuts, each from a host to others.
    cuts: Vec<(usize, Vec<usize>)>,
}

/// Returns the address of a host.
pub fn ip_of(host: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, host as u8 + 1)
}

/// Returns the hardware address of a host, or one that nobody has.
fn hardware_address(host: usize, is_right: bool) -> String {
    format!("02:00:00:00:{:02x}:{host:02x}", u8::from(is_right))
}

/// Runs `ip` with these lines of arguments.
fn run_batch(mut ip: Command, lines: &str) {
    let ip = ip.args(["-batch", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut child = ip.spawn().expect("iproute2 and util-linux are installed");
    child.stdin.take().expect("it is piped").write_all(lines.as_bytes()).expect("ip reads its input");
    let output = child.wait_with_output().expect("it was started");
    let why = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "this test needs a kernel with bridge and veth devices:\n{lines}\n{why}"
    );
}

fn start_keeper() -> Child {
    let mut unshare = Command::new("unshare");
    unshare.args(["--net", "sh", "-c", "echo && exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut keeper = unshare.spawn().expect("util-linux is installed");
    let is_there = keeper.stdout.take().expect("it is piped").read_exact(&mut [0]);
    is_there.expect("this test needs the right to make network namespaces");
    keeper
}

impl Network {
    /// Makes so many hosts.
    pub fn new(hosts: usize) -> Network {
        let network = Network { keepers: (0..hosts).map(|_| start_keeper()).collect(), cuts: Vec::new() };
        run_batch(
            Command::new("ip"),
            "link add name hub up type bridge\naddress add 10.0.0.254/24 dev hub\n",
        );
        for (host, keeper) in network.keepers.iter().enumerate() {
            let (address, pid) = (hardware_address(host, true), keeper.id());
            let pair = format!(
                "link add name host{host} up master hub type veth peer name eth0 address {address} netns {pid}\n"
            );
            run_batch(Command::new("ip"), &pair);
            let up = format!("link set lo up\nlink set eth0 up\naddress add {}/24 dev eth0\n", ip_of(host));
            run_batch(network.on(host, "ip"), &up);
        }
        network
    }

    /// Returns the settings of a server that runs on a host, and listens at its address.
    pub fn place(&self, host: usize, setup: Setup) -> Setup {
        setup.with("bind", &ip_of(host).to_string()).under(&format!("nsenter {}", self.namespace(host)))
    }

    /// Returns a command that runs a program on a host, in the same process.
    fn on(&self, host: usize, program: &str) -> Command {
        let mut nsenter = Command::new("nsenter");
        nsenter.args([&self.namespace(host), program]);
        nsenter
    }

    /// Returns the option with which nsenter enters a host.
    fn namespace(&self, host: usize) -> String {
        format!("--net=/proc/{}/ns/net", self.keepers[host].id())
    }

    /// Lets nothing pass from these hosts to those. The way back stays.
    pub fn cut(&mut self, from: &[usize], to: &[usize]) {
        for &host in from {
            self.set_ways(host, to, false);
            self.cuts.push((host, to.to_vec()));
        }
    }

    /// Has a host's firewall answer all packets of other hosts with a reset while `during` runs.
    pub fn reset_packets_to(&self, host: usize, during: impl FnOnce()) {
        let others = (0..self.keepers.len()).filter(|&other| other != host);
        let sources = others.map(|other| ip_of(other).to_string()).collect::<Vec<_>>().join(",");
        let change = |verb: &str| {
            let mut iptables = self.on(host, "/usr/sbin/iptables");
            iptables.args([
                verb,
                "INPUT",
                "-s",
                &sources,
                "-p",
                "tcp",
                "-j",
                "REJECT",
                "--reject-with",
                "tcp-reset",
            ]);
            let output = iptables.output().expect("util-linux is installed");
            assert!(output.status.success(), "this test needs iptables: {output:?}");
        };
        change("-A");
        during();
        change("-D");
    }

    /// Ends all cuts.
    pub fn mend(&mut self) {
        for (from, to) in std::mem::take(&mut self.cuts) {
            self.set_ways(from, &to, true);
        }
    }

    fn set_ways(&self, from: usize, to: &[usize], are_open: bool) {
        let line = |&host: &usize| {
            let address = hardware_address(host, are_open);
            format!("neighbour replace {} lladdr {address} dev eth0 nud permanent\n", ip_of(host))
        };
        run_batch(self.on(from, "ip"), &to.iter().map(line).collect::<String>());
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for keeper in &mut self.keepers {
            // This closes its input first, and so it ends.
            let _ = keeper.wait();
        }
    }
}
