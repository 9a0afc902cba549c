//! Why a node connects to the client port of another one, and what it needs for that. Tests compare the manual with this table.

use config::Config;
use resp::Login;

/// Why a node connects to another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A replica follows its primary.
    Replication,
    /// The source of an atomic slot migration sends slots to the target.
    Export,
    /// A node sends a command as an operator would, because the cluster bus has no message for it.
    Ask,
    /// A node relays a client of its plain port to the primary.
    Relay,
    /// A node asks another shard for its part of a query.
    Search,
    /// MIGRATE sends keys.
    Migrate,
    /// The console collects figures.
    Console,
}

/// What a connection needs.
pub struct Needs {
    /// When the connection uses TLS.
    pub tls: TlsRule,
    /// The ACL rules for the commands that it sends.
    pub rights: &'static str,
}

/// The directive that turns TLS on.
#[derive(Clone, Copy)]
pub enum TlsRule {
    /// `tls-replication`.
    Replication,
    /// `tls-cluster`.
    Cluster,
    /// Each of the two.
    Either,
}

impl Purpose {
    /// Returns the row of this purpose.
    pub fn needs(self) -> Needs {
        let (tls, rights) = match self {
            // These log in as `masteruser`.
            Purpose::Replication => (TlsRule::Replication, "+psync +replconf +ping"),
            Purpose::Export => (TlsRule::Replication, "+cluster|syncslots"),
            Purpose::Relay => (TlsRule::Replication, "+relay"),
            Purpose::Ask => (TlsRule::Either, "+cluster|failover +cluster|nodes +cluster|migrateslots"),
            Purpose::Search => (TlsRule::Either, "+cluster|syncslots ~*"),
            // This logs in as the user that the command names. As in Redis, the rule also holds outside of a cluster.
            Purpose::Migrate => (TlsRule::Cluster, "+select +restore +restore-asking"),
            // This logs in as the user who looks at the console, or as `masteruser` for the copies of histories. It leaves out
            // what that user may not run.
            Purpose::Console => (TlsRule::Cluster, ""),
        };
        Needs { tls, rights }
    }

    /// Returns whether a node with this configuration connects by TLS.
    pub fn uses_tls(self, config: &Config) -> bool {
        match self.needs().tls {
            TlsRule::Replication => config.tls_replication(),
            TlsRule::Cluster => config.tls_cluster(),
            TlsRule::Either => config.tls_replication() || config.tls_cluster(),
        }
    }
}

/// Returns the login of `masteruser` and `masterauth`. A node without that password does not log in.
pub fn login_of_node(config: &Config) -> Option<Login> {
    config.masterauth().map(|password| Login::new(config.masteruser(), password))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Purpose::*;
    use std::collections::BTreeSet;

    const PAGE: &str = include_str!("../../../../docs/reference/access.md");

    fn config(directives: &[(&str, &str)]) -> Config {
        let mut config = Config::default();
        let context = config::SetContext { client_is_local: true, ..Default::default() };
        config.set(directives, context).expect("good values");
        config
    }

    /// Returns the last cell of the row that has this first cell.
    fn last_cell(page: &str, first: &str) -> String {
        let row = page.lines().find(|line| line.starts_with(&format!("| {first} | "))).expect(first);
        row.trim_end_matches(" |").rsplit(" | ").next().expect("a cell").replace("\\|", "|")
    }

    #[test]
    fn the_manual_names_the_rights_of_each_purpose() {
        for (who, purposes) in [
            ("a replica (`masteruser`)", &[Replication][..]),
            ("a node of a cluster (`masteruser`)", &[Replication, Export, Ask]),
            ("a node with a plain port, beyond that", &[Relay]),
            ("a node that asks others for its indexes", &[Search]),
            ("the user in MIGRATE, at the target", &[Migrate]),
        ] {
            let cell = last_cell(PAGE, who);
            let named: BTreeSet<&str> = cell.split('`').nth(1).expect("rules").split(' ').collect();
            let needed = purposes.iter().flat_map(|purpose| purpose.needs().rights.split(' ')).collect();
            assert_eq!(named, needed, "{who}: the manual (left), the table (right)");
        }
    }

    #[test]
    fn the_manual_names_the_directives_that_turn_tls_on_for_each_purpose() {
        for (connection, purpose) in [
            ("replication", Replication),
            ("atomic slot migration", Export),
            ("a node's CLUSTER FAILOVER, NODES or MIGRATESLOTS to another", Ask),
            ("relayed clients of a plain port", Relay),
            ("queries of indexes to other shards", Search),
            ("MIGRATE", Migrate),
            ("the console's commands to other nodes", Console),
        ] {
            assert!(!purpose.uses_tls(&Config::default()), "{connection}");
            for directive in ["tls-cluster", "tls-replication"] {
                let is_named = last_cell(PAGE, connection).contains(&format!("`{directive} yes`"));
                assert_eq!(
                    purpose.uses_tls(&config(&[(directive, "yes")])),
                    is_named,
                    "{connection}: {directive}"
                );
            }
        }
    }

    #[test]
    fn a_node_logs_in_only_if_it_has_a_password() {
        let login =
            |user, password| login_of_node(&config(&[("masteruser", user), ("masterauth", password)]));
        assert_eq!(login("node", ""), None);
        assert_eq!(login("", "pw"), Some(Login::new(None, b"pw")));
        assert_eq!(login("node", "pw"), Some(Login::new(Some(b"node"), b"pw")));
    }
}
