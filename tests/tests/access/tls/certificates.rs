//! The node's certificates and the other `tls-*` directives: at the start, and while it runs.

use super::{CORES, lines_with, served};
use ringslot_tests::certificates::{Authority, Certificate};
use ringslot_tests::client::Client;
use ringslot_tests::replicas::{count, info};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir, free_port, refusal};
use ringslot_tests::wait;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, HandshakeKind};
use std::fs;
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// Whether a new connection is shown this certificate.
fn shows(server: &Server, certificate: &Certificate) -> bool {
    let wanted = CertificateDer::from_pem_file(&certificate.cert_file).expect("a certificate");
    server.client().tls().conn.peer_certificates().expect("a chain")[0] == wanted
}

fn copy(from: &str, to: &str) {
    fs::copy(from, to).expect("our own files");
}

#[test]
fn config_set_reads_the_files_again_and_changes_all_or_nothing() {
    let ca = Authority::new("ca");
    for cores in CORES {
        let (live, second) = (ca.issue("first"), ca.issue("second"));
        let third = ca.issue_with("third", |it| it.serial_number = Some(0xABCD.into()));
        let server = Setup::subject(cores).tls(&ca).certified(&ca, &live).start();
        let mut old = server.client();

        copy(&second.cert_file, &live.cert_file);
        copy(&second.key_file, &live.key_file);
        assert!(!shows(&server, &second));
        old.call(&["CONFIG", "SET", "tls-cert-file", &live.cert_file]).ok();
        assert!((0..12).all(|_| shows(&server, &second)));

        let refused = old.call(&["CONFIG", "SET", "timeout", "99", "tls-cert-file", &third.cert_file]);
        let wanted = "ERR CONFIG SET failed (possibly related to argument 'tls-cert-file') - Unable to update TLS \
                      configuration. Check server logs.";
        assert_eq!(refused, Value::Error(wanted.into()));
        server.await_log("does not belong to the certificate");
        assert_eq!(old.call(&["CONFIG", "GET", "timeout"]).items()[1].text(), "0");

        let both = ["CONFIG", "SET", "tls-cert-file", &third.cert_file, "tls-key-file", &third.key_file];
        let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = taken.local_addr().expect("an address").port().to_string();
        assert!(old.call(&[&both[..], &["tls-port", &port]].concat()).is_error());
        assert!(shows(&server, &second));

        old.call(&both).ok();
        assert!(shows(&server, &third));
        assert_eq!(info(&mut old, "tls", "tls_server_cert_serial"), "ABCD");
        assert_eq!(info(&mut old, "tls", "tls_client_cert_serial"), "none");
        assert!(count(&mut old, "tls", "tls_ca_cert_expires_in_seconds") > 86_400);
    }
}

#[test]
fn changed_files_are_reloaded_when_they_fit_together() {
    let ca = Authority::new("ca");
    let (live, next) = (ca.issue("first"), ca.issue("next"));
    let server =
        Setup::subject(4).tls(&ca).certified(&ca, &live).with("tls-auto-reload-interval", "1").start();
    copy(&next.cert_file, &live.cert_file);
    server.await_log("the old certificates stay: the key in");
    assert!(!shows(&server, &next));
    copy(&next.key_file, &live.key_file);
    server.await_log("TLS files have changed, and are reloaded");
    assert!(shows(&server, &next));
}

#[test]
fn sessions_are_resumed_until_the_files_are_read_again() {
    let (ca, other) = (Authority::new("ca"), Authority::new("other"));
    for version in [&TLS12, &TLS13] {
        let server = Setup::subject(4).tls(&ca).start();
        let mut admin = server.client();
        let config = Arc::new(ca.trusted_by(Some(&ca.issue("client"))).config(&[version]));
        let resumes = || {
            let mut client = Client::connect_tls(server.port(), config.clone()).ok()?;
            client.try_call(&["PING"]).ok()?;
            Some(client.tls().conn.handshake_kind() == Some(HandshakeKind::Resumed))
        };
        assert_eq!([resumes(), resumes(), resumes()], [Some(false), Some(true), Some(true)]);
        for (name, off, on) in
            [("tls-session-caching", "no", "yes"), ("tls-session-cache-timeout", "0", "300")]
        {
            admin.call(&["CONFIG", "SET", name, off]).ok();
            assert_eq!([resumes(), resumes()], [Some(false); 2], "{name}");
            admin.call(&["CONFIG", "SET", name, on]).ok();
            assert_eq!([resumes(), resumes()], [Some(false), Some(true)], "{name}");
        }
        admin.call(&["CONFIG", "SET", "tls-ca-cert-file", &other.cert_file]).ok();
        assert_eq!(resumes(), None, "its CA is not trusted any more");
    }
}

#[test]
fn versions_and_ciphers_follow_their_directives() {
    let ca = Authority::new("ca");
    let server = Setup::subject(1).tls(&ca).start();
    let (mut admin, credentials) = (server.client(), ca.trusted_by(Some(&ca.issue("client"))));
    let suite = |version| {
        let mut client = Client::connect_tls(server.port(), Arc::new(credentials.config(&[version]))).ok()?;
        client.tls().conn.negotiated_cipher_suite().map(|suite| suite.suite())
    };
    admin
        .call(&["CONFIG", "SET", "tls-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384"])
        .ok();
    assert_eq!(suite(&TLS13), Some(CipherSuite::TLS13_AES_256_GCM_SHA384));
    admin
        .call(&["CONFIG", "SET", "tls-prefer-server-ciphers", "yes", "tls-ciphers", "HIGH:!AES256:!CHACHA20"])
        .ok();
    assert_eq!(suite(&TLS13), Some(CipherSuite::TLS13_CHACHA20_POLY1305_SHA256));
    assert_eq!(suite(&TLS12), Some(CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256));
    admin.call(&["CONFIG", "SET", "tls-protocols", "TLSv1.1 TLSv1.3"]).ok();
    assert_eq!(suite(&TLS12), None);
    server.await_log("TLSv1 and TLSv1.1 are not supported");
    server.await_log("no version of TLS in common");
}

#[test]
fn a_directory_of_cas_counts_with_its_hashed_names_only() {
    let (ca, listed, beside) = (Authority::new("ca"), Authority::new("listed"), Authority::new("beside"));
    let dir = TempDir::new("cas");
    let path = dir.path().to_str().expect("a plain name");
    // This is what `openssl x509 -hash` prints for `CN=listed`.
    copy(&listed.cert_file, &format!("{path}/b521c339.0"));
    copy(&beside.cert_file, &format!("{path}/0123abcd.0"));
    copy(&beside.cert_file, &format!("{path}/beside.crt"));
    let server = Setup::subject(1).tls(&ca).with("tls-ca-cert-dir", path).start();
    let is_served = |by: &Authority| served(server.port(), &ca.trusted_by(Some(&by.issue("client")))).is_ok();
    assert_eq!([&ca, &listed, &beside].map(is_served), [true, true, false]);
    server.await_log("0123abcd.0 is not trusted under this name");
}

#[test]
fn a_node_that_cannot_do_what_its_directives_say_does_not_start() {
    let ca = Authority::new("ca");
    let (garbage, other_key) = (ca.write("garbage", "nothing"), ca.issue("other").key_file);
    for (directive, value, why) in [
        ("tls-cert-file", "", "No tls-cert-file configured!"),
        ("tls-key-file", "", "No tls-key-file configured!"),
        (
            "tls-ca-cert-file",
            "",
            "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster",
        ),
        ("tls-cert-file", "missing.crt", "missing.crt cannot be read: No such file"),
        ("tls-cert-file", &garbage, "has no certificate in PEM format"),
        ("tls-key-file", &garbage, "has no private key in PEM format"),
        ("tls-key-file", &other_key, "does not belong to the certificate"),
        ("tls-protocols", "TLSv1.1", "older versions are not supported"),
        ("tls-ciphers", "RC4", "tls-ciphers leaves none of the supported ciphers"),
    ] {
        let (setup, dir) = (Setup::subject(1).tls(&ca).with(directive, value), TempDir::new("refused"));
        let said = refusal(why, &setup, free_port(), dir.path());
        assert!(said.contains("Failed to configure TLS: ") && said.contains(why), "{why}: {said}");
    }
}

#[test]
fn the_directives_of_helm_charts_start_and_an_expired_certificate_is_warned_of() {
    let ca = Authority::new("ca");
    let server = Setup::subject(1)
        .certified(&ca, &ca.issue_expired("old"))
        .with("tls-port", &free_port().to_string())
        .with("tls-replication", "yes")
        .with("tls-auth-clients", "optional")
        .with("tls-dh-params-file", "dhparam.pem")
        .with("tls-protocols", "TLSv1.2 TLSv1.3")
        .with("tls-key-file-pass", "not-for-the-log")
        .start();
    server.await_log("Ready to accept connections tls");
    assert_eq!(lines_with(&server, "The certificate in tls-cert-file has expired"), 1);
    assert_eq!(lines_with(&server, "without effect in this version: tls-dh-params-file"), 1);
    assert_eq!(lines_with(&server, "not-for-the-log"), 0);
    assert_eq!(count(&mut server.client(), "tls", "tls_server_cert_expires_in_seconds"), 0);
}

#[test]
fn a_session_is_not_resumed_when_its_certificate_has_expired() {
    let ca = Authority::new("ca");
    let server = Setup::subject(1).tls(&ca).start();
    let now = Duration::from_millis(server.client().server_time_ms() as u64);
    let end = rcgen::date_time_ymd(1970, 1, 1) + now + Duration::from_secs(2);
    let config =
        Arc::new(ca.trusted_by(Some(&ca.issue_with("brief", |it| it.not_after = end))).config(&[&TLS13]));
    wait::until_ok("the client is refused", PATIENCE, || {
        let mut client =
            Client::connect_tls(server.port(), config.clone()).expect("the client's part is good");
        client.try_call(&["PING"]).map_or(Ok(()), |_| Err("it is served".into()))
    });
    server.await_log("the peer's certificate has expired");
}

#[test]
fn a_session_of_clients_is_not_resumed_on_the_bus() {
    let ca = Authority::new("ca");
    let setup = Setup::subject(1).cluster().tls(&ca).with("tls-cluster", "yes");
    let server = setup.with("tls-auth-clients", "no").start();
    let config = Arc::new(ca.trusted_by(None).config(&[&TLS12]));
    let connect = |port: u16| Client::connect_tls(port, config.clone());
    connect(server.port()).expect("clients need no certificate").call(&["PING"]);
    let kind = connect(server.port()).expect("again").tls().conn.handshake_kind();
    assert_eq!(kind, Some(HandshakeKind::Resumed));
    let refusal = connect(server.port() + 10_000).expect_err("the bus demands a certificate").to_string();
    assert!(refusal.contains("CertificateRequired"), "{refusal}");
}

#[test]
fn a_certificate_logs_its_client_in_as_the_user_that_it_names() {
    let ca = Authority::new("ca");
    let uri = |text: &str| rcgen::SanType::URI(text.try_into().expect("ASCII"));
    let alice = ca.issue_with("alice", |it| it.subject_alt_names = vec![uri("urn:nobody"), uri("urn:app")]);
    let certificates = [alice, ca.issue("locked"), ca.issue("unknown")];
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        let mut admin = server.client();
        for (user, state) in [("alice", "on"), ("urn:app", "on"), ("locked", "off")] {
            admin.call(&["ACL", "SETUSER", user, state, "+@all"]).ok();
        }
        admin.call(&["CONFIG", "SET", "requirepass", "secret"]).ok();
        let who = |own: &Certificate| {
            let config = Arc::new(ca.trusted_by(Some(own)).config(&[&TLS13]));
            let mut client = Client::connect_tls(server.port(), config).expect("a good certificate");
            match client.call(&["ACL", "WHOAMI"]) {
                Value::Error(error) => error[..6].to_owned(),
                user => user.text(),
            }
        };
        for (field, first) in [("off", "NOAUTH"), ("CN", "alice"), ("URI", "urn:app")] {
            admin.call(&["CONFIG", "SET", "tls-auth-clients-user", field]).ok();
            assert_eq!(certificates.each_ref().map(who), [first, "NOAUTH", "NOAUTH"], "{field}");
        }
    }
}
