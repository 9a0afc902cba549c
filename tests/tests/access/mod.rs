//! Users, passwords, TLS and the secret of the bus.

pub mod acl;
pub mod acl_cluster;
mod acl_links;
mod acl_passwords;
mod acl_rules;
mod cluster_secret;
mod tls;
mod tls_between_nodes;
