//! The configuration as the cluster's state machine needs it.

use cluster::{ClientAddresses, CorePorts, EndpointType, Seed, Settings};
use config::Config;

/// Returns what the AOF outlasts without losing an acknowledged write: a power cut, or a crash while this kernel goes on.
fn aof_outlasts(config: &Config) -> Option<String> {
    match config.appendfsync() {
        _ if !config.appendonly() => None,
        config::AppendFsync::Always => Some("power-cut".to_owned()),
        _ => Some(runtime::machine_id().replace(' ', "-"))
            .filter(|boot| !boot.is_empty() && config.yes(config::Id::AofWriteBeforeReply)),
    }
}

/// Returns the settings of the state machine. The bus listens on `bus_port` while the node runs, even if `port`
/// changes. The cores listen on `core_ports` while the node has an ordinary port of their kind.
pub(super) fn settings(config: &Config, bus_port: u16, core_ports: CorePorts) -> Settings {
    let text = |value: Option<&[u8]>| value.map(|value| String::from_utf8_lossy(value).into_owned());
    let seed = |(host, port): (&str, Option<u16>)| Seed {
        host: host.to_owned(),
        bus_port: port.unwrap_or(bus_port),
    };
    let ordinary_port = if core_ports.have_tls() { config.tls_port() } else { config.port() };
    Settings {
        node_timeout_ms: config.cluster_node_timeout(),
        ping_interval_ms: config.cluster_ping_interval(),
        require_full_coverage: config.cluster_require_full_coverage(),
        allow_reads_when_down: config.cluster_allow_reads_when_down(),
        allow_pubsubshard_when_down: config.cluster_allow_pubsubshard_when_down(),
        allow_replica_migration: config.cluster_allow_replica_migration(),
        migration_barrier: config.cluster_migration_barrier(),
        replica_validity_factor: config.cluster_replica_validity_factor(),
        ping_replica_period_ms: u64::from(config.repl_ping_replica_period()) * 1000,
        no_failover: config.cluster_replica_no_failover(),
        shutdown_timeout_ms: u64::from(config.shutdown_timeout()) * 1000,
        blacklist_ttl_s: config.cluster_blacklist_ttl(),
        client_port: config.port(),
        tls_port: config.tls_port(),
        tls_cluster: config.tls_cluster(),
        tls_replication: config.tls_replication(),
        bus_port,
        announce_ip: text(config.cluster_announce_ip()),
        announce_port: config.cluster_announce_port(),
        announce_tls_port: config.cluster_announce_tls_port(),
        announce_bus_port: config.cluster_announce_bus_port(),
        core_ports: match ordinary_port {
            0 => CorePorts::default(),
            _ => core_ports.announced_from(config.cluster_announce_core_base_port()),
        },
        announce_client_addresses: ClientAddresses {
            ipv4: text(config.cluster_announce_client_ipv4()).unwrap_or_default(),
            ipv6: text(config.cluster_announce_client_ipv6()).unwrap_or_default(),
        },
        announce_hostname: text(config.cluster_announce_hostname()),
        announce_human_nodename: text(config.cluster_announce_human_nodename()),
        preferred_endpoint_type: match config.cluster_preferred_endpoint_type() {
            config::EndpointType::Ip => EndpointType::Ip,
            config::EndpointType::Hostname => EndpointType::Hostname,
            config::EndpointType::UnknownEndpoint => EndpointType::UnknownEndpoint,
        },
        link_sendbuf_limit: config.cluster_link_sendbuf_limit(),
        join: config.cluster_join().map(seed).collect(),
        shards: config.cluster_shards(),
        replicas: config.cluster_replicas(),
        replicas_vote: config.cluster_replicas_vote(),
        is_witness: config.cluster_witness(),
        notices_crashes: config.cluster_fast_failover(),
        has_plain_port: config.has_plain_port(),
        zone: text(config.availability_zone()).unwrap_or_default(),
        machine: runtime::machine_id(),
        aof_outlasts: aof_outlasts(config),
        spreads: config.cluster_spread(),
        allows_stale_failover: config.cluster_stale_failover(),
        replaces_lost_shards: config.cluster_replace_lost_shards(),
        keeps_last_copy: config.shutdown_keeps_last_copy(),
        min_replicas_to_write: config.min_replicas_to_write() as usize,
        sync_commit: config.sync_commit(),
        min_sync_replicas: config.min_sync_replicas().into(),
        sync_commit_lease_ms: config.sync_commit_lease_ms(),
        ..Settings::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bus_keeps_its_port_when_clients_get_another() {
        let config = Config::default();
        assert_eq!(crate::listening::bus_port(&config), Ok(16379));
        // The node started with port 7000, and clients have moved to 6379 since.
        let settings = settings(&config, 17000, CorePorts::default());
        assert_eq!((settings.announced_port(), settings.announced_bus_port()), (6379, 17000));
    }

    #[test]
    fn a_node_is_asked_by_tls_exactly_if_the_cluster_chooses_its_tls_port() {
        for (cluster, replication) in [("no", "no"), ("no", "yes"), ("yes", "no"), ("yes", "yes")] {
            let (mut config, context) = (Config::default(), config::SetContext::default());
            config
                .set(&[("tls-cluster", cluster), ("tls-replication", replication)], context)
                .expect("good values");
            let has_tls_port = settings(&config, 17000, CorePorts::default()).asks_by_tls();
            assert_eq!(peer_client::Purpose::Ask.uses_tls(&config), has_tls_port, "{cluster} {replication}");
        }
    }

    #[test]
    fn the_ports_of_cores_are_announced_as_clients_reach_them() {
        let ports = CorePorts::new(18000, 2);
        for (name, value, announced) in [
            ("cluster-announce-core-base-port", "0", ports),
            ("cluster-announce-core-base-port", "7100", CorePorts::new(7100, 2)),
            ("cluster-announce-core-base-port", "65535", CorePorts::default()),
            ("port", "0", CorePorts::default()),
        ] {
            let mut config = Config::default();
            let context = config::SetContext { client_is_local: true, ..Default::default() };
            config.set(&[(name, value)], context).expect("a good value");
            assert_eq!(settings(&config, 17000, ports).core_ports, announced, "{name} {value}");
        }
    }
}
