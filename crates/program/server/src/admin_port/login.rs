//! Finds the user of a request, by the rules for clients: protected mode, `tls-auth-clients`, certificates and passwords.
//!
//! Each request is checked against the users in force, so a change of a user holds for connections that are open.

use super::{Client, Node};
use crate::encryption::names_of_user;
use config::{Config, TlsAuthClients, TlsUserField};
use http::{Request, Response, Status};
use state::clients::Session;
use state::clients::acl_log::{Attempt, Refused};
use state::error::Way;
use std::net::SocketAddr;
use std::rc::Rc;

/// The name that ACL LOG shows for clients of the admin port.
const CLIENT_NAME: &[u8] = b"admin-port";

/// The other end of a connection.
pub struct Peer {
    pub remote: SocketAddr,
    local: SocketAddr,
    /// Whether it has shown a certificate; `None` without TLS.
    has_certificate: Option<bool>,
    /// The names in its certificate that may be those of users.
    names: Vec<String>,
    /// The field that has these names. They count while `tls-auth-clients-user` names it.
    field: TlsUserField,
}

impl Peer {
    pub fn new(remote: SocketAddr, local: SocketAddr) -> Peer {
        Peer { remote, local, has_certificate: None, names: Vec::new(), field: TlsUserField::Off }
    }

    /// The handshake of TLS is done.
    pub fn handle_handshake(&mut self, session: &tls::Session, config: &Config) {
        (self.has_certificate, self.names) =
            (Some(session.has_peer_certificate()), names_of_user(session, config));
        self.field = config.tls_auth_clients_user();
    }

    fn session(&self) -> Session {
        let is_local = self.remote.ip().to_canonical().is_loopback();
        let session =
            Session::new(0, self.remote.to_string().into(), self.local.to_string().into(), is_local);
        Session { name: Some(CLIENT_NAME.into()), ..session }
    }
}

/// Returns the client as which a request runs. Fails with the refusal.
pub fn log_in(node: &Rc<Node>, request: &Request, peer: &Peer) -> Result<Client, Response> {
    let (config, mut session) = (node.config(), peer.session());
    let users = config.users();
    if config.is_protected() && !session.is_local {
        let why = "The node is in protected mode: set a password for the user default, or protected-mode no.";
        return Err(Response::text(Status::Forbidden, why));
    }
    if peer.has_certificate == Some(false) && config.tls_auth_clients() == TlsAuthClients::Yes {
        return Err(Response::text(
            Status::Forbidden,
            "A client certificate is required (tls-auth-clients).",
        ));
    }
    let refuse = |refused: Refused, object: &[u8], user: &[u8]| {
        let attempt = Attempt { refused, object, user, way: Way::Sent };
        node.facts.acl_log.add(attempt, &session, runtime::clock::unix_ms(), config.acllog_max_len());
    };
    let mut login = request.login()?;
    let user = match &mut login {
        Some(login) => {
            if login.user.is_empty() {
                login.user = acl::DEFAULT.to_vec();
            }
            users.log_in(&login.user, &login.password).ok_or_else(|| {
                refuse(Refused::Password, b"AUTH", &login.user);
                Response::text(
                    Status::Unauthorized,
                    "The name or the password is wrong, or the user is disabled.",
                )
            })?
        }
        None => {
            let names = if peer.field == config.tls_auth_clients_user() { &peer.names[..] } else { &[] };
            let named = names.iter().find_map(|name| users.find(name.as_bytes()).filter(|it| it.1.is_on()));
            if let (None, Some(name)) = (named, names.first()) {
                refuse(Refused::Certificate, b"", name.as_bytes());
            }
            let user = named.map(|(id, _)| id).or((!users.need_login()).then_some(acl::UserId::DEFAULT));
            user.ok_or_else(|| {
                Response::text(Status::Unauthorized, "Log in with the name and password of an ACL user.")
            })?
        }
    };
    session.log_in(user, users);
    Ok(Client::new(node, session, login))
}
