//! Opens the sockets to which clients and other nodes connect, by `bind` and the ports: at the start, and
//! after CONFIG SET.
//!
//! Every core listens on the same addresses. With `cluster-core-ports`, each core also listens on a port of its own, at
//! the same IPs. These ports have TLS if the node starts with a `tls-port`.
//!
//! 1. The node checks that an address is free before it makes any socket. The sockets of the cores share their
//!    addresses, so the kernel would let another node of the same user share them, too.
//! 2. As in Redis, an address with `-` before it may be missing on this machine, and an address is skipped if the
//!    kernel lacks its protocol. Any other problem with an address is an error that names the address.
//! 3. The sockets of an address are opened in the order of their cores. `Io::steer_connections` relies on that.

use config::Config;
use runtime::data::{Listener, ListenerChange, TcpOptions, check_free, overlap};
use state::clients::core_ports::CorePorts;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};

/// How long a starting node waits for a port that is still taken. The kernel closes the sockets of a process that used
/// io_uring some time after its end: usually after some milliseconds, later on a busy machine.
pub const AT_START: Duration = Duration::from_secs(5);

/// How long a change waits for an address on which this process has listened until lately. Each core closes its sockets in
/// a turn of its own.
const UNTIL_CLOSED: Duration = Duration::from_secs(1);

/// The distance from `port` to the first core's own port, unless `cluster-core-base-port` is set.
const CORE_PORT_OFFSET: u16 = 11_000;

/// The addresses on which all cores listen.
#[derive(Clone, Debug, Default)]
pub struct Addresses {
    /// Those with `port`.
    pub unencrypted: Vec<SocketAddr>,
    /// Those with `tls-port`.
    pub tls: Vec<SocketAddr>,
    /// Those with `plain-port` or `tls-plain-port`.
    pub standalone: Vec<SocketAddr>,
}

impl Addresses {
    /// Returns the addresses that a configuration asks for. The other arguments are those of [`addresses`]. Fails with the
    /// kind and the number of the port that cannot be used, and the reason.
    pub fn find(
        config: &Config,
        ours: &[SocketAddr],
        patience: Duration,
    ) -> Result<Addresses, (&'static str, u16, String)> {
        let find = |name: &'static str, port: u16| match port {
            0 => Ok(Vec::new()),
            _ if config.port() == config.tls_port() => {
                Err((name, port, "port and tls-port are the same".into()))
            }
            _ => addresses(config.bind(), port, ours, patience).map_err(|why| (name, port, why)),
        };
        let (unencrypted, tls) = (find("tcp", config.port())?, find("tls", config.tls_port())?);
        let standalone =
            [find("plain", config.plain_port())?, find("tls-plain", config.tls_plain_port())?].concat();
        Ok(Addresses { unencrypted, tls, standalone })
    }

    /// Returns all of them.
    pub fn all(&self) -> Vec<SocketAddr> {
        [&self.unencrypted[..], &self.tls, &self.standalone].concat()
    }

    /// Returns the addresses with a core's own port: that port at all IPs of the shared port of its kind.
    fn of_core(&self, ports: &CorePorts, core: u8) -> Vec<SocketAddr> {
        let Some(port) = ports.of(core) else { return Vec::new() };
        let shared = if ports.have_tls() { &self.tls } else { &self.unencrypted };
        shared.iter().map(|address| SocketAddr::new(address.ip(), port)).collect()
    }
}

/// Tells a core which clients come without TLS. Once the node has had a TLS port, these are the clients of the listed ports only.
/// So a connection that a TLS listener has accepted just before it was closed still needs its handshake.
#[derive(Clone, Debug)]
pub struct ClearPorts {
    ports: Vec<u16>,
    has_had_tls: bool,
}

impl ClearPorts {
    /// Returns the ports without TLS of a configuration.
    pub fn of(config: &Config, core_ports: &CorePorts) -> ClearPorts {
        let of_cores = (0..=u8::MAX).map_while(|core| core_ports.of(core)).filter(|_| !core_ports.have_tls());
        let ports = of_cores
            .chain([config.port(), config.plain_port()])
            .filter(|&port| port != config.tls_port())
            .collect();
        ClearPorts { ports, has_had_tls: config.tls_port() != 0 || config.tls_plain_port() != 0 }
    }

    /// Takes the ports of the next configuration.
    pub fn change_to(&mut self, next: ClearPorts) {
        self.ports = next.ports;
        self.has_had_tls |= next.has_had_tls;
    }

    /// Whether clients of this port come without TLS.
    pub fn has(&self, port: u16) -> bool {
        !self.has_had_tls || self.ports.contains(&port)
    }
}

/// Returns the addresses of `bind` with this port. This process already listens on those in `ours`. If another address
/// is taken, waits for it as long as `patience`, and then fails.
pub fn addresses(
    bind: &[Vec<u8>],
    port: u16,
    ours: &[SocketAddr],
    patience: Duration,
) -> Result<Vec<SocketAddr>, String> {
    let mut found: Vec<SocketAddr> = Vec::new();
    for entry in bind {
        let entry = String::from_utf8_lossy(entry);
        let (name, optional) = match entry.strip_prefix('-') {
            Some(name) => (name, true),
            None => (&*entry, false),
        };
        let free = resolve(name, port).and_then(|address| {
            if found.iter().any(|&other| overlap(other, address)) {
                return Err(io::Error::from_raw_os_error(rustix::io::Errno::ADDRINUSE.raw_os_error()));
            }
            wait_until_free(address, ours, patience).map(|()| address)
        });
        match free {
            Ok(address) => found.push(address),
            Err(error) => {
                let why =
                    format!("Could not create server TCP listening socket {name}:{port}: {}", reason(&error));
                tracing::warn!("Warning: {why}");
                let is_missing = optional && error.kind() == io::ErrorKind::AddrNotAvailable;
                if !is_missing && !is_unsupported(&error) {
                    return Err(why);
                }
            }
        }
    }
    Ok(found)
}

/// Returns the port of the cluster bus: `cluster-port`, or the clients' port + 10000. With `tls-cluster`, that is the TLS
/// port. Fails if there is none, or if the result is above 65535.
pub fn bus_port(config: &Config) -> Result<u16, &'static str> {
    let clients = match (config.tls_cluster(), config.tls_port()) {
        (true, 0) => {
            return Err("tls-cluster needs tls-port: the nodes of such a cluster know each other by it.");
        }
        (true, tls_port) => tls_port,
        (false, _) => config.port(),
    };
    match config.cluster_port() {
        0 => clients.checked_add(10_000).ok_or(
            "Redis port number too high for cluster mode: the bus port would be above 65535. Set cluster-port.",
        ),
        port => Ok(port),
    }
}

/// Returns the addresses on which the cluster bus listens. Fails if one of them cannot be used.
pub fn bus_addresses(config: &Config) -> Result<Vec<SocketAddr>, String> {
    let port = bus_port(config)?;
    addresses(config.bind(), port, &[], AT_START)
        .map_err(|why| format!("Failed listening on port {port} (cluster), aborting. {why}"))
}

/// Returns the ports on which single cores listen. There are none unless the node is in a cluster, has a TCP port, and
/// has `cluster-core-ports yes`. Fails if these ports include another port of the node or end above 65535.
pub fn core_ports(config: &Config, cores: u8) -> Result<CorePorts, String> {
    let have_tls = config.tls_port() != 0;
    let shared = if have_tls { config.tls_port() } else { config.port() };
    if !config.cluster_enabled() || !config.cluster_core_ports() || shared == 0 {
        return Ok(CorePorts::default());
    }
    let first = match config.cluster_core_base_port() {
        0 => u32::from(shared) + u32::from(CORE_PORT_OFFSET),
        port => port.into(),
    };
    let last = first + u32::from(cores) - 1;
    let others = [
        ("port", config.port()),
        ("tls-port", config.tls_port()),
        ("cluster-port", bus_port(config)?),
        ("plain-port", config.plain_port()),
        ("tls-plain-port", config.tls_plain_port()),
    ];
    let clash = others.iter().find(|(_, port)| (first..=last).contains(&(*port).into()));
    let why = match (u16::try_from(last), clash) {
        (Err(_), _) => "end above 65535".to_owned(),
        (_, Some((name, port))) => format!("include {port}, which is this node's {name}"),
        _ => return Ok(CorePorts::new(first as u16, cores).with_tls(have_tls)),
    };
    Err(format!("The ports of the cores, {first} to {last}, {why}. Set cluster-core-base-port."))
}

/// Opens the listeners of each core at the start: one for each address, and those of the core's own port.
pub fn open(
    config: &Config,
    addresses: &Addresses,
    ports: &CorePorts,
    cores: u8,
) -> Result<Vec<Vec<Listener>>, String> {
    let open = |core: u8| {
        let shared = addresses.all().into_iter().map(|address| listen(config, address, Listener::tcp));
        let own = addresses.of_core(ports, core).into_iter().map(|address| {
            wait_until_free(address, &[], AT_START)
                .map_err(|error| not_created(address, &error))
                .and_then(|()| listen(config, address, Listener::tcp_alone))
                .map_err(|why| {
                    let port = address.port();
                    format!("Failed listening on port {port} (core {core}), aborting. {why}. Set cluster-core-base-port.")
                })
        });
        shared.chain(own).collect()
    };
    (0..cores).map(open).collect()
}

/// Opens the listeners that a new configuration asks for, while the cores listen on the addresses in `before`, and close
/// those in `former`. Returns the new addresses, and for each core the change that it has to make. Each core keeps its own
/// port, at the new IPs. Fails if an address cannot be used.
pub fn change(
    config: &Config,
    before: &Addresses,
    former: &[SocketAddr],
    ports: &CorePorts,
    cores: u8,
) -> Result<(Addresses, Vec<ListenerChange>), String> {
    let is_former = former.iter().any(|address| [config.port(), config.tls_port()].contains(&address.port()));
    let patience = if is_former { UNTIL_CLOSED } else { Duration::ZERO };
    let ours = &before.all();
    let next = Addresses::find(config, ours, patience).map_err(|(.., why)| why)?;
    let wanted = next.all();
    let change = |core: u8| {
        let (own, own_wanted) = (before.of_core(ports, core), next.of_core(ports, core));
        let own_opened = missing_in(&own, &own_wanted);
        for &address in &own_opened {
            wait_until_free(address, &own, patience).map_err(|error| not_created(address, &error))?;
        }
        let opened = [missing_in(ours, &wanted), own_opened].concat();
        let opened = opened.into_iter().map(|address| listen(config, address, Listener::tcp));
        Ok(ListenerChange {
            closed: [missing_in(&wanted, ours), missing_in(&own_wanted, &own)].concat(),
            opened: opened.collect::<Result<_, String>>()?,
            keepalive_s: config.tcp_keepalive(),
        })
    };
    let changes = (0..cores).map(change).collect::<Result<_, String>>()?;
    Ok((next, changes))
}

fn missing_in(there: &[SocketAddr], from: &[SocketAddr]) -> Vec<SocketAddr> {
    from.iter().filter(|address| !there.contains(address)).copied().collect()
}

fn listen(
    config: &Config,
    address: SocketAddr,
    listen: fn(SocketAddr, TcpOptions) -> io::Result<Listener>,
) -> Result<Listener, String> {
    let options =
        TcpOptions { backlog: config.tcp_backlog().max(1) as u32, keepalive_s: config.tcp_keepalive() };
    listen(address, options).map_err(|error| not_created(address, &error))
}

fn not_created(address: SocketAddr, error: &io::Error) -> String {
    format!("Could not create server TCP listening socket {address}: {}", reason(error))
}

/// Returns the address that an entry of `bind` stands for. An entry with a colon is an IPv6 address. A host name stands
/// for its first IPv4 address.
fn resolve(name: &str, port: u16) -> io::Result<SocketAddr> {
    match name {
        "*" => return Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), port)),
        "::*" => return Ok(SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), port)),
        _ => {}
    }
    let mut found = (name, port).to_socket_addrs()?;
    found
        .find(|address| address.is_ipv6() == name.contains(':'))
        .ok_or_else(|| io::Error::other("No address of IPv4"))
}

fn wait_until_free(address: SocketAddr, ours: &[SocketAddr], patience: Duration) -> io::Result<()> {
    let begin = Instant::now();
    let mut is_told = false;
    loop {
        match check_free(address, ours) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && begin.elapsed() < patience => {
                if !std::mem::replace(&mut is_told, true) {
                    tracing::info!("Port {} is still taken: waiting for it", address.port());
                }
                std::thread::sleep(Duration::from_millis(10));
            }
            result => return result,
        }
    }
}

/// Returns whether the kernel lacks the protocol of an address.
fn is_unsupported(error: &io::Error) -> bool {
    use rustix::io::Errno;
    let unsupported = [
        Errno::NOPROTOOPT,
        Errno::PROTONOSUPPORT,
        Errno::SOCKTNOSUPPORT,
        Errno::PFNOSUPPORT,
        Errno::AFNOSUPPORT,
    ];
    error.raw_os_error().is_some_and(|errno| unsupported.iter().any(|other| other.raw_os_error() == errno))
}

/// Returns the text that Redis has for an error.
fn reason(error: &io::Error) -> String {
    let text = state::error::reason(error);
    match error.raw_os_error() {
        Some(_) => format!("bind: {text}"),
        None => text.replace("failed to lookup address information: ", ""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(bind: &str) -> Config {
        let mut config = Config::default();
        let context = config::SetContext { client_is_local: true, ..Default::default() };
        config.set(&[("bind", bind)], context).expect("a good value");
        config
    }

    /// Port 0 is free on every address.
    fn found(bind: &str) -> Result<Vec<String>, String> {
        let found = addresses(config(bind).bind(), 0, &[], Duration::ZERO)?;
        Ok(found.iter().map(|address| address.ip().to_string()).collect())
    }

    #[test]
    fn bind_takes_names_stars_and_addresses_that_may_be_missing() {
        for (bind, wanted) in [
            ("", &[][..]),
            ("*", &["0.0.0.0"]),
            ("127.0.0.1 127.0.0.2", &["127.0.0.1", "127.0.0.2"]),
            ("localhost", &["127.0.0.1"]),
            ("127.0.0.1 -192.0.2.1", &["127.0.0.1"]),
            ("-192.0.2.1", &[]),
        ] {
            assert_eq!(found(bind).expect(bind), wanted, "{bind}");
        }
        // These are skipped on a machine without IPv6.
        for bind in ["* -::*", "* ::*"] {
            let found = found(bind).expect(bind).join(" ");
            assert!(found == "0.0.0.0 ::" || found == "0.0.0.0", "{bind}: {found}");
        }
    }

    #[test]
    fn an_error_names_its_address() {
        for (bind, wanted) in [
            ("127.0.0.1 192.0.2.1", "192.0.2.1:0: bind: Cannot assign requested address"),
            ("127.0.0.1 -127.0.0.1", "127.0.0.1:0: bind: Address already in use"),
            ("* 127.0.0.1", "127.0.0.1:0: bind: Address already in use"),
        ] {
            let error = found(bind).expect_err(bind);
            assert!(error.ends_with(wanted), "{error}");
        }
    }
}
