//! The file for HAProxy: deploy/haproxy.cfg with the addresses of a set-up.

use super::host::{Endpoint, Host};
use super::Options;

const EXAMPLE: &str = include_str!("../../../../deploy/haproxy.cfg");
/// The example's addresses follow this text.
const ADDRESSES: &str = "    # These addresses";
/// The name of the CA's certificate in /etc/haproxy.
pub const CA_FILE: &str = "ringslot-ca.crt";

/// Returns the text of the file.
pub fn text(options: &Options, address: &Endpoint) -> String {
    let (common, _) = EXAMPLE.split_once(ADDRESSES).expect("the example has this comment");
    let mut text = common.to_owned();
    if options.tls {
        text += "    # The TLS of clients passes through to the nodes. Only the checks need the CA.\n";
        text += &format!("    default-server check-ssl verify required ca-file /etc/haproxy/{CA_FILE}\n");
    }
    text += &match address.host {
        Host::Ip(_) => format!("    bind {}\n", address.host.at(address.port)),
        Host::Name(_) => format!("    bind :{}\n", address.port),
    };
    for (number, host) in (1..).zip(&options.hosts) {
        text += &format!("    server node{number} {}\n", host.at(options.plain_port));
    }
    text
}
