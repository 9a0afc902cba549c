//! Loaded settings, from which sessions begin. All types here are cheap to clone, and threads may share them.

use crate::cache::Cache;
use crate::identity::Identity;
use crate::standing::Term;
use crate::trust::{Side, Trust};
use crate::verifiers::{OfClients, OfServers, Scrutiny};
use crate::{ClientAuth, Error, Files, LoadError, Session, Settings, Summary, ToolSettings, files, suites};
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::ServerName;
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection, SupportedProtocolVersion};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The contexts of a node.
#[derive(Clone)]
pub struct Contexts {
    /// For the ports of clients.
    pub clients: Acceptor,
    /// For the port of the cluster bus. It always demands a certificate.
    pub bus: Acceptor,
    /// For the admin port. It demands no certificate, because probes have none; the port itself asks for one.
    pub admin_port: Acceptor,
    /// For connections to other nodes.
    pub outgoing: Connector,
    /// The node's certificate.
    pub own: Summary,
    /// The certificate for connections to other nodes, if there is a separate one.
    pub as_client: Option<Summary>,
    /// The trusted certificate that expires first.
    pub ca: Option<Summary>,
    /// Why a node with the same CAs would refuse this one as a server, if it would.
    pub fault_as_server: Option<Error>,
    /// Why such a node would refuse this one as a client, if it would.
    pub fault_as_client: Option<Error>,
    /// Whether the settings ask for TLS 1.0 or 1.1 as well, which are not offered.
    pub lacks_old_versions: bool,
}

/// Begins the sessions of a listener.
#[derive(Clone)]
pub struct Acceptor {
    config: Arc<ServerConfig>,
    term: Arc<Term>,
}

/// Begins the sessions of outgoing connections.
#[derive(Clone)]
pub struct Connector {
    config: Arc<ClientConfig>,
    sni: Option<ServerName<'static>>,
    scrutiny: Scrutiny,
    term: Arc<Term>,
}

/// What all contexts of one set of settings have in common.
struct Basis {
    provider: Arc<CryptoProvider>,
    versions: Vec<&'static SupportedProtocolVersion>,
    trust: Arc<Trust>,
    term: Arc<Term>,
}

impl Contexts {
    /// Makes the contexts from the files that were read for these settings. Without a CA, no peer's certificate is trusted.
    pub fn new(settings: &Settings, files: &Files) -> Result<Contexts, LoadError> {
        let offer = suites::offer(settings)?;
        let provider = CryptoProvider { cipher_suites: offer.suites, ..aws_lc_rs::default_provider() };
        let basis = Basis::new(provider, offer.versions, &files.cas)?;
        let own = Identity::new(&files.own, &basis.trust)?;
        let as_client =
            files.as_client.as_ref().map(|files| Identity::new(files, &basis.trust)).transpose()?;
        let optional =
            if settings.auth_clients == ClientAuth::No { ClientAuth::No } else { ClientAuth::Optional };
        Ok(Contexts {
            clients: basis.acceptor(settings, &own, settings.auth_clients)?,
            bus: basis.acceptor(settings, &own, ClientAuth::Required)?,
            admin_port: basis.acceptor(settings, &own, optional)?,
            outgoing: basis.connector(Some(as_client.as_ref().unwrap_or(&own)), Scrutiny::Chain)?,
            fault_as_server: own.fault(&basis.trust, Side::Server),
            fault_as_client: as_client.as_ref().unwrap_or(&own).fault(&basis.trust, Side::Client),
            own: own.summary,
            as_client: as_client.map(|identity| identity.summary),
            ca: basis.trust.first_to_expire(),
            lacks_old_versions: offer.lacks_old_versions,
        })
    }

    /// Returns lines for the log about the certificates in the files of CAs that do not count.
    pub fn warnings(&self) -> &[String] {
        self.clients.term.trust.warnings()
    }

    /// Holds the sessions that these contexts have begun, or will begin, to the CAs of the next ones.
    pub fn give_way_to(&self, next: &Contexts) {
        self.clients.term.end(&next.clients.term);
    }
}

impl Acceptor {
    /// Begins the session of a connection that has come in.
    pub fn accept(&self) -> Result<Session, Error> {
        Ok(Session::new(ServerConnection::new(Arc::clone(&self.config))?.into(), &self.term))
    }
}

impl Connector {
    /// Reads the files of a command-line tool, and makes its connector. If no CA is named, those of the system are trusted.
    /// These sign for anybody, so the server's certificate must then have the name of the host, or that of `--sni`.
    pub fn for_tool(settings: &ToolSettings) -> Result<Connector, LoadError> {
        let (cas, scrutiny) = match (settings.ca_file.as_deref(), settings.ca_dir.as_deref()) {
            _ if settings.insecure => (Vec::new(), Scrutiny::Nothing),
            (None, None) => (files::read_system_cas()?, Scrutiny::ChainAndName),
            (file, dir) if settings.checks_name => (files::read_cas(file, dir)?, Scrutiny::ChainAndName),
            (file, dir) => (files::read_cas(file, dir)?, Scrutiny::Chain),
        };
        let basis = Basis::new(aws_lc_rs::default_provider(), rustls::ALL_VERSIONS.to_vec(), &cas)?;
        let own = settings
            .own
            .as_ref()
            .map(|pair| Identity::new(&files::read_pair(pair)?, &basis.trust))
            .transpose()?;
        let name =
            |name: &String| name.clone().try_into().map_err(|_| LoadError::BadServerName(name.clone()));
        let sni = settings.sni.as_ref().map(name).transpose()?;
        Ok(Connector { sni, ..basis.connector(own.as_ref(), scrutiny)? })
    }

    /// Begins the session of a connection to a host, which is a name or an IP address. A name is told to the server (SNI).
    /// The session has output at once.
    pub fn connect(&self, host: &str) -> Result<Session, Error> {
        let name = self.sni.clone().or_else(|| host.to_owned().try_into().ok());
        let name = name.unwrap_or_else(|| Ipv4Addr::UNSPECIFIED.into());
        Ok(Session::new(ClientConnection::new(Arc::clone(&self.config), name)?.into(), &self.term))
    }

    /// Does the same for a host with several names. The first is told to the server. If its certificate needs a name, any of them
    /// will do. `--sni` replaces them all.
    pub fn connect_to_any(&self, names: &[String]) -> Result<Session, Error> {
        let (host, others) = names.split_first().map_or(("", names), |(host, others)| (host, others));
        if others.is_empty() || self.sni.is_some() {
            return self.connect(host);
        }
        let other_names = others.iter().filter_map(|name| name.clone().try_into().ok()).collect();
        let verifier =
            OfServers { trust: Arc::clone(&self.term.trust), scrutiny: self.scrutiny, other_names };
        let mut config = ClientConfig::clone(&self.config);
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        Connector { config: Arc::new(config), ..self.clone() }.connect(host)
    }
}

impl Basis {
    fn new(
        provider: CryptoProvider,
        versions: Vec<&'static SupportedProtocolVersion>,
        cas: &[files::File],
    ) -> Result<Basis, LoadError> {
        // The first random number of a process takes tens of milliseconds, which no data core should spend.
        provider
            .secure_random
            .fill(&mut [0])
            .map_err(|_| LoadError::Other("there are no random numbers".into()))?;
        let trust = Arc::new(Trust::new(cas)?);
        Ok(Basis { provider: Arc::new(provider), versions, term: Term::new(Arc::clone(&trust)), trust })
    }

    fn acceptor(&self, settings: &Settings, own: &Identity, auth: ClientAuth) -> Result<Acceptor, LoadError> {
        let builder = ServerConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(&self.versions)
            .map_err(|error| LoadError::Other(error.to_string()))?;
        let verifier =
            OfClients { trust: Arc::clone(&self.trust), is_required: auth == ClientAuth::Required };
        let builder = match auth {
            ClientAuth::No => builder.with_no_client_auth(),
            _ => builder.with_client_cert_verifier(Arc::new(verifier)),
        };
        let mut config = builder.with_cert_resolver(own.resolver.clone());
        config.ignore_client_order = settings.prefer_server_ciphers;
        config.send_tls13_tickets = usize::from(settings.caching.is_some());
        config.session_storage = match settings.caching {
            Some(caching) => Arc::new(Cache::new(caching)),
            None => Arc::new(NoServerSessionStorage {}),
        };
        Ok(Acceptor { config: Arc::new(config), term: Arc::clone(&self.term) })
    }

    fn connector(&self, own: Option<&Identity>, scrutiny: Scrutiny) -> Result<Connector, LoadError> {
        let builder = ClientConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(&self.versions)
            .map_err(|error| LoadError::Other(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(OfServers {
                trust: Arc::clone(&self.trust),
                scrutiny,
                other_names: Vec::new(),
            }));
        let mut config = match own {
            Some(own) => builder.with_client_cert_resolver(own.resolver.clone()),
            None => builder.with_no_client_auth(),
        };
        // rustls keeps sessions by host, and the nodes on one host differ by their ports.
        config.resumption = Resumption::disabled();
        Ok(Connector { config: Arc::new(config), sni: None, scrutiny, term: Arc::clone(&self.term) })
    }
}
