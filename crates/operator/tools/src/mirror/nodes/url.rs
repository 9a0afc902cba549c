//! The URL of one side. Libraries for URLs refuse its list of hosts. No error repeats a part that may be a password.

use crate::client::{Address, Login, read_password};
use crate::transport::TlsOptions;
use percent_encoding::percent_decode_str;
use std::error::Error;
use std::path::Path;

const FORM: &str = "a URL is like redis://host:6379, rediss://user:password@host:6379 or redis+sentinel://host:26379/name. \
                    In a password, write / ? % as %2F %3F %25";

#[derive(Clone)]
pub struct Url {
    /// The nodes to ask first, or the Sentinels.
    pub seeds: Vec<Address>,
    pub login: Login,
    /// With Sentinels, the name of their primary and their own login.
    pub sentinel: Option<(String, Login)>,
}

impl Url {
    /// Reads a URL and the files that it names.
    pub fn parse(text: &str) -> Result<Url, Box<dyn Error>> {
        let (scheme, rest) = text.split_once("://").ok_or(FORM)?;
        let (scheme, has_sentinels) =
            scheme.strip_suffix("+sentinel").map_or((scheme, false), |bare| (bare, true));
        let mut tls = match scheme {
            "redis" | "valkey" => TlsOptions::default(),
            "rediss" | "valkeys" => TlsOptions { tls: true, ..TlsOptions::default() },
            _ => return Err(FORM.into()),
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (account, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let default_port = if has_sentinels { 26379 } else { 6379 };
        let seeds =
            hosts.split(',').map(|host| address(host, default_port)).collect::<Option<_>>().ok_or(FORM)?;
        match (has_sentinels, path) {
            (false, "") => {}
            (false, _) if path.parse::<u64>().is_ok() => {
                return Err(
                    "the mirror copies all databases, so leave the number out of the URL. --db chooses some"
                        .into(),
                );
            }
            (true, _) if !path.is_empty() && !path.contains(['/', '@']) => {}
            _ => return Err(FORM.into()),
        }
        let (user, password) = account.split_once(':').unwrap_or((account, ""));
        let (user, mut password) = (decode(user), percent_decode_str(password).collect());
        let (mut sentinel_user, mut sentinel_password) = (String::new(), Vec::new());
        for option in query.split('&').filter(|option| !option.is_empty()) {
            let (name, value) =
                option.split_once('=').map(|(name, value)| (name, decode(value))).ok_or(FORM)?;
            match name {
                "password-file" => password = read_password(Path::new(&value))?,
                "sentinel-user" => sentinel_user = value,
                "sentinel-password-file" => sentinel_password = read_password(Path::new(&value))?,
                "cacert" | "cert" | "key" | "sni" | "insecure" if !tls.tls => {
                    return Err(format!("{name} needs a URL that begins with rediss").into());
                }
                "cacert" => tls.cacert = Some(value.into()),
                "cert" => tls.cert = Some(value.into()),
                "key" => tls.key = Some(value.into()),
                "sni" => tls.sni = Some(value),
                "insecure" if value == "yes" || value == "no" => tls.insecure = value == "yes",
                _ => {
                    return Err(
                        "the URL has an unknown option. `ringslot mirror --help` lists the options".into()
                    );
                }
            }
        }
        if tls.cert.is_some() != tls.key.is_some() {
            return Err("the options cert and key need each other".into());
        }
        let transport = tls.transport()?;
        let login = |user: String, password: Vec<u8>| match (user.is_empty(), password.is_empty()) {
            (false, true) => {
                Err("a user needs a password. A password without a user is written redis://:password@host")
            }
            (no_user, no_password) => Ok(Login::new(
                (!no_user).then_some(user),
                (!no_password).then_some(password),
                transport.clone(),
            )),
        };
        let sentinel = has_sentinels.then_some((decode(path), login(sentinel_user, sentinel_password)?));
        Ok(Url { seeds, login: login(user, password)?, sentinel })
    }

    /// Returns the hosts, and the name that Sentinels know, without anything secret.
    pub fn name(&self) -> String {
        let mut hosts: Vec<String> = self.seeds.iter().map(Address::to_string).collect();
        hosts.sort();
        hosts.join(",") + &self.sentinel.as_ref().map(|(name, _)| format!("/{name}")).unwrap_or_default()
    }
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn address(text: &str, default_port: u16) -> Option<Address> {
    let has_port = text.contains(':') && !text.ends_with(']');
    let address = if has_port { text.parse() } else { format!("{text}:{default_port}").parse() };
    address.ok().filter(|address: &Address| !address.host.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(url: &str) -> Result<String, String> {
        Url::parse(url).map(|url| url.name()).map_err(|error| error.to_string())
    }

    #[test]
    fn hosts_get_the_usual_ports() {
        assert_eq!(name("redis://me:p@ss@b,[::1],a:7000/"), Ok("[::1]:6379,a:7000,b:6379".into()));
        assert_eq!(name("redis+sentinel://:x@a/my%20set"), Ok("a:26379/my set".into()));
    }

    #[test]
    fn a_refusal_shows_no_password() {
        for url in [
            "secret@a:1",
            "http://:secret@a",
            "redis://secret@a",
            "redis://:secret@",
            "redis://me:secret/x@a",
            "redis://me:1?secret=@a",
            "redis://:secret@a/0",
            "redis://:secret@a?cacert=x",
            "rediss://:secret@a?cert=x",
            "redis+sentinel://:secret@a",
        ] {
            assert!(name(url).is_err_and(|why| !why.contains("secret")), "{url}");
        }
    }
}
