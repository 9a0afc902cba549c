//! Makes contexts of the `tls-*` directives. This reads files, so no data core does it.

use crate::control::storage::places::path;
use config::{Config, TlsAuthClients};
use tls::{Caching, ClientAuth, Contexts, Error, Files, KeyPair, Settings};

/// Contexts, and what they were made of.
pub struct Loaded {
    /// The contexts.
    pub contexts: Contexts,
    settings: Settings,
    files: Files,
    /// Whether other nodes verify the certificates.
    has_links: bool,
}

/// Whether a node with this configuration needs contexts.
pub fn is_wanted(config: &Config) -> bool {
    let has_https = config.admin_port() != 0 && config.admin_tls();
    config.tls_port() != 0 || config.tls_cluster() || config.tls_replication() || has_https
}

impl Loaded {
    /// Reads the files that a configuration names. Fails if a directive is missing, or a file cannot be used.
    pub fn read(config: &Config) -> Result<Loaded, String> {
        let settings = settings(config)?;
        let files = Files::read(&settings).map_err(|error| error.to_string())?;
        let contexts = Contexts::new(&settings, &files).map_err(|error| error.to_string())?;
        Ok(Loaded { contexts, settings, files, has_links: config.tls_cluster() || config.tls_replication() })
    }

    /// Reads the files again. Returns new contexts if one of them has changed.
    pub fn read_if_changed(&self) -> Result<Option<Loaded>, tls::LoadError> {
        let files = Files::read(&self.settings)?;
        if files == self.files {
            return Ok(None);
        }
        let contexts = Contexts::new(&self.settings, &files)?;
        Ok(Some(Loaded { contexts, settings: self.settings.clone(), files, has_links: self.has_links }))
    }

    /// Returns what an operator should know of contexts that could be loaded.
    pub fn warnings(&self, now_ms: u64) -> Vec<String> {
        let Contexts { own, as_client, ca, lacks_old_versions, .. } = &self.contexts;
        let now_s = (now_ms / 1000) as i64;
        let mut warnings = Vec::new();
        for (certificate, name) in [
            (Some(own), "The certificate in tls-cert-file"),
            (as_client.as_ref(), "The certificate in tls-client-cert-file"),
            (ca.as_ref(), "The certificate of a trusted CA"),
        ] {
            match certificate {
                Some(it) if it.not_after_s < now_s => warnings.push(format!("{name} has expired")),
                Some(it) if it.not_before_s > now_s => warnings.push(format!("{name} is not valid yet")),
                _ => {}
            }
        }
        warnings.extend_from_slice(self.contexts.warnings());
        warnings.extend(self.refusals());
        if *lacks_old_versions {
            warnings.push("tls-protocols: TLSv1 and TLSv1.1 are not supported, and are left out".into());
        }
        warnings
    }

    /// Returns why peers will refuse the node's certificates, dates aside. These are only warnings: peers may have other CAs.
    fn refusals(&self) -> impl Iterator<Item = String> + '_ {
        let Contexts { as_client, fault_as_server, fault_as_client, .. } = &self.contexts;
        let client_file = if as_client.is_some() { "tls-client-cert-file" } else { "tls-cert-file" };
        let sides = [
            (fault_as_server, "tls-cert-file", "server", "serverAuth", true),
            (fault_as_client, client_file, "client", "clientAuth", self.has_links),
        ];
        sides.into_iter().filter_map(|(fault, file, side, usage, is_used)| match fault.as_ref()? {
            Error::WrongPurpose if is_used => Some(format!(
                "The certificate in {file} is not meant for a {side} ({usage}): its new links as a {side} will be refused"
            )),
            Error::Expired | Error::NotValidYet => None,
            why => self.has_links.then(|| {
                format!("Nodes with the same CAs will refuse the certificate in {file} as that of a {side}: {why}")
            }),
        })
    }
}

fn settings(config: &Config) -> Result<Settings, String> {
    // Relative names are those of the directory in which the node has started: the process stays there.
    let file = |name: Option<&[u8]>| name.map(|name| path(name).to_owned());
    let text = |text: Option<&[u8]>| text.map(|text| String::from_utf8_lossy(text).into_owned());
    let own = KeyPair {
        cert_file: file(config.tls_cert_file()).ok_or("No tls-cert-file configured!")?,
        key_file: file(config.tls_key_file()).ok_or("No tls-key-file configured!")?,
        passphrase: config.tls_key_file_pass().map(Vec::from),
    };
    // As in Redis, one of the two files alone has no effect. So CONFIG SET can name one after the other.
    let as_client = file(config.tls_client_cert_file()).zip(file(config.tls_client_key_file()));
    let passphrase = config.tls_client_key_file_pass().map(Vec::from);
    let settings = Settings {
        own,
        as_client: as_client.map(|(cert_file, key_file)| KeyPair { cert_file, key_file, passphrase }),
        ca_file: file(config.tls_ca_cert_file()),
        ca_dir: file(config.tls_ca_cert_dir()),
        protocols: text(config.tls_protocols()),
        ciphers: text(config.tls_ciphers()),
        ciphersuites: text(config.tls_ciphersuites()),
        prefer_server_ciphers: config.tls_prefer_server_ciphers(),
        auth_clients: match config.tls_auth_clients() {
            TlsAuthClients::No => ClientAuth::No,
            TlsAuthClients::Optional => ClientAuth::Optional,
            TlsAuthClients::Yes => ClientAuth::Required,
        },
        caching: config.tls_session_caching().then(|| Caching {
            sessions: config.tls_session_cache_size(),
            timeout_s: config.tls_session_cache_timeout(),
        }),
    };
    let verifies =
        settings.auth_clients != ClientAuth::No || config.tls_cluster() || config.tls_replication();
    if verifies && settings.ca_file.is_none() && settings.ca_dir.is_none() {
        return Err(
            "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication \
             or tls-auth-clients are enabled!"
                .into(),
        );
    }
    Ok(settings)
}
