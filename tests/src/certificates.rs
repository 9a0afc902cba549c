//! Certificate authorities of tests, the certificates that they issue, and what a client needs to connect by TLS.
//!
//! ```text
//!     let ca = Authority::new("ca");
//!     let server = Setup::subject(4).tls(&ca).start();      // port 0, and TLS at the server's port
//!     server.client();                                      // has a certificate of this CA
//!     Client::connect(&Address::Tls(server.port(), ca.trusted_by(Some(&ca.issue_expired("old")))));
//! ```
//!
//! The files are removed when their authority is dropped.

use crate::server::TempDir;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    KeyUsagePurpose, date_time_ymd,
};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// A certificate authority.
pub struct Authority {
    dir: TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
    files: AtomicU32,
    /// The file with the authority's own certificate.
    pub cert_file: String,
}

/// The files of a certificate and its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The certificate.
    pub cert_file: String,
    /// The private key.
    pub key_file: String,
}

/// Whom a client trusts, and what it shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// The file of trusted CAs.
    pub ca_file: String,
    /// The client's certificate, if it has one.
    pub own: Option<Certificate>,
}

impl Authority {
    /// Makes an authority with this common name.
    pub fn new(name: &str) -> Authority {
        Authority::with(name, None, |_| {})
    }

    /// Makes a root, or an intermediate authority below another one, that `change` makes different from an ordinary one.
    pub fn with(
        name: &str,
        above: Option<&Authority>,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Authority {
        let mut params = named(name, Vec::new());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        change(&mut params);
        let issuer = match above {
            Some(above) => CertifiedIssuer::signed_by(params, new_key(), &above.issuer),
            None => CertifiedIssuer::self_signed(params, new_key()),
        };
        let issuer = issuer.expect("good parameters");
        let mut authority =
            Authority { dir: TempDir::new("ca"), issuer, files: AtomicU32::new(0), cert_file: String::new() };
        authority.cert_file = authority.write("ca.crt", &authority.issuer.pem());
        authority
    }

    /// Issues a valid certificate with this common name, for clients and for servers at `localhost` and `127.0.0.1`.
    pub fn issue(&self, name: &str) -> Certificate {
        self.issue_with(name, |_| {})
    }

    /// Issues a certificate that has expired.
    pub fn issue_expired(&self, name: &str) -> Certificate {
        self.issue_with(name, |params| params.not_after = date_time_ymd(2020, 1, 1))
    }

    /// Issues a certificate that `change` makes different from a valid one.
    pub fn issue_with(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Certificate {
        let (mut params, key) = (named(name, vec!["localhost".into(), "127.0.0.1".into()]), new_key());
        params.use_authority_key_identifier_extension = true;
        change(&mut params);
        let certificate = params.signed_by(&key, &self.issuer).expect("good parameters");
        Certificate {
            cert_file: self.write("own.crt", &certificate.pem()),
            key_file: self.write("own.key", &key.serialize_pem()),
        }
    }

    /// Returns the credentials of a client that trusts this authority.
    pub fn trusted_by(&self, own: Option<&Certificate>) -> Credentials {
        Credentials { ca_file: self.cert_file.clone(), own: own.cloned() }
    }

    /// Writes a new file into the authority's directory, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> String {
        let path = self.dir.path().join(format!("{}-{name}", self.files.fetch_add(1, Ordering::Relaxed)));
        fs::write(&path, text).expect("a file in our own directory");
        path.display().to_string()
    }
}

impl Credentials {
    /// Returns the options that give these credentials to `redis-cli`, and to tools like it.
    pub fn options(&self) -> Vec<&str> {
        let mut options = vec!["--tls", "--cacert", &self.ca_file];
        options.extend(self.own.iter().flat_map(|own| ["--cert", &own.cert_file, "--key", &own.key_file]));
        options
    }

    /// Reads the files. Connections that share the result resume each other's sessions.
    pub fn config(&self, versions: &[&'static SupportedProtocolVersion]) -> ClientConfig {
        let all_in = |file: &str| -> Vec<CertificateDer> {
            CertificateDer::pem_file_iter(file).and_then(Iterator::collect).expect(file)
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(all_in(&self.ca_file));
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder =
            builder.with_protocol_versions(versions).expect("known versions").with_root_certificates(roots);
        let Some(own) = &self.own else { return builder.with_no_client_auth() };
        let key = PrivateKeyDer::from_pem_file(&own.key_file).expect(&own.key_file);
        let key = builder.crypto_provider().key_provider.load_private_key(key).expect(&own.key_file);
        // Nothing checks that the key is that of the certificate: tests show wrong ones, too.
        let shown = rustls::sign::CertifiedKey::new(all_in(&own.cert_file), key);
        builder.with_client_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(shown)))
    }
}

fn named(name: &str, hosts: Vec<String>) -> CertificateParams {
    let mut params = CertificateParams::new(hosts).expect("good host names");
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("the system has random numbers")
}
