//! Two sessions talk to each other in memory, with files as OpenSSL makes them (`data/make`).

use std::path::PathBuf;
use tls::{
    Connector, Contexts, Error, Files, KeyPair, LoadError, NameField, Session, Settings, ToolSettings,
};

const VERSIONS: [&str; 2] = ["TLSv1.2", "TLSv1.3"];

fn file(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests/data", name].iter().collect()
}

fn settings(certificate: &str, ca: &str, version: &str) -> Settings {
    Settings {
        own: KeyPair { cert_file: file(certificate), key_file: file("own.key"), passphrase: None },
        ca_file: Some(file(ca)),
        protocols: Some(version.into()),
        ..Settings::default()
    }
}

fn load(settings: &Settings) -> Result<Contexts, LoadError> {
    Contexts::new(settings, &Files::read(settings)?)
}

fn contexts(certificate: &str, ca: &str, version: &str) -> Contexts {
    load(&settings(certificate, ca, version)).expect(certificate)
}

/// Sends a text from one session to the other, in pieces that cut records. Returns what arrives.
fn carry(from: &mut Session, text: &[u8], to: &mut Session) -> Result<Vec<u8>, Error> {
    let (mut cipher, mut cleartext) = (Vec::new(), Vec::new());
    from.send(text, &mut cipher);
    cipher.chunks(777).try_for_each(|piece| to.receive(piece, &mut cleartext)).map(|()| cleartext)
}

/// Does the handshake. Returns the client's session and the server's, or the first error of either.
fn connect(client: &Connector, server: &tls::Acceptor) -> Result<(Session, Session), Error> {
    let (mut client, mut server) = (client.connect("node.example")?, server.accept()?);
    while client.has_output() || server.has_output() {
        carry(&mut client, b"", &mut server)?;
        carry(&mut server, b"", &mut client)?;
    }
    assert!(!client.is_handshaking() && !server.is_handshaking());
    Ok((client, server))
}

#[test]
fn certificates_of_version_1_and_self_signed_ones_are_trusted_in_both_directions() {
    for version in VERSIONS {
        for (name, ca) in [("version-1", "ca.crt"), ("self-signed", "self-signed.crt")] {
            let node = contexts(&format!("{name}.crt"), ca, version);
            let (mut client, mut server) = connect(&node.outgoing, &node.clients).expect(name);
            assert_eq!(server.peer_names(NameField::CommonName), [name]);
            let text: Vec<u8> = (0..100_000_u32).map(|at| (at % 251) as u8).collect();
            assert_eq!(carry(&mut client, &text, &mut server).as_ref(), Ok(&text));
            assert_eq!(carry(&mut server, &text, &mut client), Ok(text));
            let mut last = Vec::new();
            client.close(&mut last);
            assert_eq!(server.receive(&last, &mut Vec::new()), Ok(()));
            assert!(server.is_peer_closed() && !client.is_peer_closed());
        }
    }
}

#[test]
fn such_certificates_are_refused_if_they_are_expired_forged_or_not_listed() {
    for version in VERSIONS {
        let good = contexts("version-1.crt", "ca.crt", version);
        for (certificate, why) in [
            ("version-1-expired.crt", "has expired"),
            ("version-1-forged.crt", "unknown CA"),
            ("self-signed.crt", "not itself among the trusted ones"),
        ] {
            let bad = contexts(certificate, "ca.crt", version);
            for result in [connect(&bad.outgoing, &good.clients), connect(&good.outgoing, &bad.clients)] {
                let error = result.err().expect(certificate).to_string();
                assert!(error.contains(why), "{certificate}, {version}: {error}");
            }
        }
    }
}

#[test]
fn a_trusted_certificate_that_is_not_one_of_a_ca_makes_nobody_trusted() {
    let node = contexts("version-1.crt", "version-1.crt", "TLSv1.3");
    assert_eq!(connect(&node.outgoing, &node.clients).err(), Some(Error::UnknownCa));
}

#[test]
fn the_bus_demands_a_certificate_where_clients_need_none() {
    let open =
        Settings { auth_clients: tls::ClientAuth::No, ..settings("version-1.crt", "ca.crt", "TLSv1.3") };
    let node = load(&open).expect("good files");
    let tool = Connector::for_tool(&ToolSettings { insecure: true, ..Default::default() }).expect("no files");
    let (_, server) = connect(&tool, &node.clients).expect("no certificate is needed");
    assert!(server.peer_names(NameField::CommonName).is_empty());
    assert_eq!(connect(&tool, &node.bus).err(), Some(Error::NoCertificate));
}

#[test]
fn an_encrypted_key_needs_its_passphrase() {
    let with = |key: &str, passphrase: Option<&str>| {
        let mut settings = settings("version-1.crt", "ca.crt", "TLSv1.3");
        (settings.own.key_file, settings.own.passphrase) = (file(key), passphrase.map(Vec::from));
        load(&settings)
    };
    assert_eq!(with("encrypted.key", Some("secret")).expect("the passphrase is right").own.serial, "0A");
    assert!(matches!(with("encrypted.key", Some("wrong")), Err(LoadError::WrongPassphrase(_))));
    assert!(matches!(with("encrypted.key", None), Err(LoadError::NoPassphrase(_))));
    assert!(matches!(with("old-encrypted.key", Some("secret")), Err(LoadError::OldEncryption(_))));
    assert!(matches!(with("ca.crt", None), Err(LoadError::NoKey(_))));
}

#[test]
fn a_changed_byte_ends_the_session() {
    let node = contexts("version-1.crt", "ca.crt", "TLSv1.3");
    let (mut client, mut server) = connect(&node.outgoing, &node.clients).expect("good certificates");
    let (mut cipher, mut cleartext) = (Vec::new(), Vec::new());
    client.send(b"PING\r\n", &mut cipher);
    cipher[7] ^= 1;
    assert!(server.receive(&cipher, &mut cleartext).is_err());
    assert!(carry(&mut client, b"PING\r\n", &mut server).is_err());
    assert_eq!(cleartext, b"");
}

#[test]
fn a_handshake_cannot_go_on_without_end() {
    let node = contexts("version-1.crt", "ca.crt", "TLSv1.3");
    let mut server = node.clients.accept().expect("a session");
    // A ClientHello of 65,000 bytes, in records of one byte each.
    let mut hello = [1, 0, 0xfd, 0xe8].into_iter().chain(std::iter::repeat(0)).take(12_000);
    assert!(hello.any(|byte| server.receive(&[22, 3, 1, 0, 1, byte], &mut Vec::new()).is_err()));
}

#[test]
fn sessions_follow_the_cas_also_from_within_their_handshakes() {
    let load = |ca| contexts("version-1.crt", ca, "TLSv1.3");
    let [first, same, other] = ["ca.crt", "ca.crt", "self-signed.crt"].map(load);
    let (mut client, mut server) = connect(&first.outgoing, &first.clients).expect("good certificates");
    first.give_way_to(&same);
    assert_eq!(carry(&mut client, b"PING", &mut server), Ok(b"PING".into()));
    same.give_way_to(&other);
    assert_eq!(carry(&mut client, b"PING", &mut server), Err(Error::Revoked));
    assert_eq!(client.check_trust(), Err(Error::Revoked));
    assert_eq!(connect(&load("ca.crt").outgoing, &first.clients).err(), Some(Error::Revoked));
}
