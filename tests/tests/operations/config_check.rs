//! `ringslot check` of configuration files.

use ringslot_tests::certificates::Authority;
use ringslot_tests::server::TempDir;
use ringslot_tests::tools::{self, Answer};

/// Checks a file with these lines, which semicolons separate. The check must leave no file behind.
fn check(name: &str, lines: &str) -> Answer {
    let dir = TempDir::new("check");
    let file = dir.path().join(name);
    let text = format!("# A comment.\ndir {}\n{}\n", dir.path().display(), lines.replace("; ", "\n"));
    std::fs::write(&file, text).expect("there is room");
    let answer = tools::run(&["check", &file.to_string_lossy()]);
    assert_eq!(dir.path().read_dir().expect("our own directory").count(), 1);
    answer
}

#[test]
fn a_file_that_a_node_would_refuse_is_invalid() {
    for (lines, reason) in [
        ("maxmemroy 1gb", "Did you mean 'maxmemory'?"),
        ("requirepas hunter2", "at line 3"),
        ("user app on >hunter2 +nothing", "Error in user declaration"),
        ("sync-commit yes", "needs cluster-enabled"),
        ("include missing.conf", "missing.conf"),
        ("aclfile missing.acl", "missing.acl"),
        ("dir missing", "Can't chdir"),
        ("port 0", "not listen anywhere"),
        ("tls-port 6379", "are the same"),
        ("admin-port 6379", "port and admin-port are the same"),
        ("cluster-enabled yes; cluster-port 6379", "port and cluster-port are the same"),
        ("cluster-enabled yes; port 60000", "too high"),
        ("bind 192.0.2.1", "port 6379 cannot be opened"),
        ("bind 127.0.0.1 127.0.0.1", "port 6379 cannot be opened"),
        ("admin-port 1; admin-bind 192.0.2.1", "admin-port 1 cannot be opened"),
        ("logfile missing/log", "logfile needs the directory missing"),
        ("unixsocket missing/socket", "unixsocket needs"),
        ("cluster-enabled yes; cluster-config-file missing/nodes.conf", "cluster-config-file needs"),
        ("tls-port 1; tls-auth-clients no; tls-cert-file missing.crt; tls-key-file missing.key", "missing."),
    ] {
        let Answer { code, text } = check("node.conf", lines);
        assert!(code == 1 && text.contains("INVALID") && text.contains(reason), "{lines}: {text}");
        assert!(!text.contains("hunter2"), "{text}");
    }
}

#[test]
fn a_check_outside_of_the_data_directory_says_that_it_lacks_the_shared_users() {
    let Answer { code, text } = check(
        "node.conf",
        "dir .; cluster-enabled yes; acl-cluster yes; cluster-secret 0123456789abcdef0123456789abcdef",
    );
    assert!(code == 0 && text.contains("check in the node's data directory"), "{text}");
}

#[test]
fn each_risk_of_a_valid_file_is_one_warning() {
    let ca = Authority::new("ca");
    let [good, expired] = [ca.issue("node"), ca.issue_expired("node")].map(|own| {
        format!(
            "tls-port 1; tls-cert-file {}; tls-key-file {}; tls-ca-cert-file {}",
            own.cert_file, own.key_file, ca.cert_file
        )
    });
    let users = ca.write("users.acl", "user default on >secret +@all\n");
    for (lines, warning) in [
        ("", None),
        ("logfile log; admin-port 6379; admin-bind 127.0.0.2", None),
        ("bind *; user default off", None),
        (&format!("bind *; aclfile {users}"), None),
        ("bind *", Some("Protected mode")),
        ("bind *; protected-mode no", Some("need no password")),
        ("bind *; cluster-enabled yes; requirepass a; masterauth a", Some("cluster-secret")),
        ("cluster-enabled yes; requirepass a", Some("masterauth")),
        ("cluster-enabled yes; requirepass a; masterauth b", Some("masterauth")),
        (&format!("{good}; cluster-enabled yes; tls-cluster yes"), Some("tls-replication")),
        (&expired, Some("has expired")),
        ("maxmemory 0", Some("no memory limit")),
        ("appendonly no", Some("appendonly yes")),
    ] {
        let Answer { code, text } =
            check("no-ending", &format!("bind 127.0.0.1 -::1; appendonly yes; maxmemory 50%; {lines}"));
        assert_eq!((code, text.matches("warning:").count()), (0, warning.iter().count()), "{lines}: {text}");
        assert!(text.contains(warning.unwrap_or("is valid")), "{lines}: {text}");
    }
}
