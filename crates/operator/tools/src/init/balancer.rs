//! The file for HAProxy: deploy/haproxy.cfg with the addresses of a set-up.

use super::Options;
use super::host::{Endpoint, Host};

const EXAMPLE: &str = include_str!("../../../../../deploy/haproxy.cfg");
/// The example's addresses follow this text.
const ADDRESSES: &str = "    # These addresses";
/// The name of the CA's certificate in /etc/haproxy.
pub const CA_FILE: &str = "ringslot-ca.crt";
const FLOATING: &str =
    "    # HAProxy also starts while this address is on another machine, as a floating address may be.\n";
/// The resolver of HAProxy knows neither /etc/hosts nor search domains, and takes a server out whose name it cannot find.
const NAMES: &str = "    # Each host has two lines. The second follows changes in DNS. The first has the address that the name had at the\n    \
                     # start, also from /etc/hosts, and is used only while DNS leads to no node.\n    \
                     option allbackups\n";
const RESOLVERS: &str = "
resolvers ringslot
    parse-resolv-conf
    # A host keeps its last address while DNS fails. The health check tells whether it is still there.
    hold nx 7d
    hold other 7d
    hold refused 7d
    hold timeout 7d
";

/// Returns the text of the file.
pub fn text(options: &Options, address: &Endpoint) -> String {
    let (common, _) = EXAMPLE.split_once(ADDRESSES).expect("the example has this comment");
    let mut text = common.to_owned();
    if options.tls {
        text += "    # The TLS of clients passes through to the nodes. Only the checks need the CA.\n";
        text += &format!("    default-server check-ssl verify required ca-file /etc/haproxy/{CA_FILE}\n");
    }
    text += &match address.host {
        Host::Ip(ip) if ip.is_loopback() => format!("    bind {}\n", address.host.at(address.port)),
        Host::Ip(_) => format!("{FLOATING}    bind {} transparent\n", address.host.at(address.port)),
        Host::Name(_) => format!("    bind :{}\n", address.port),
    };
    let has_names = options.hosts.iter().any(|host| matches!(host, Host::Name(_)));
    text += if has_names { NAMES } else { "" };
    for (number, host) in (1..).zip(&options.hosts) {
        let place = host.at(options.plain_port);
        text += &match host {
            Host::Ip(_) => format!("    server node{number} {place}\n"),
            Host::Name(_) => format!(
                "    server node{number} {place} init-addr libc,none backup\n    server node{number}-dns {place} init-addr none resolvers ringslot resolve-prefer ipv4\n"
            ),
        };
    }
    text + if has_names { RESOLVERS } else { "" }
}
