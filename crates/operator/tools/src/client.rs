//! A connection to a node: it sends commands and waits for their replies.

use crate::names::{CONNECT_WITHIN, Names};
use crate::transport::{Stream, TlsOptions, Transport};
use resp::{Response, read_response, write_command};
use std::error::Error;
use std::ffi::OsString;
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

/// How long a node may be silent. A node that makes a snapshot sends a line feed each second.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// The longest password file that is read.
const LONGEST_PASSWORD: u64 = 64 << 10;
/// The environment variable that has the password for redis-cli, too.
const PASSWORD_VARIABLE: &str = "REDISCLI_AUTH";

/// The address of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl FromStr for Address {
    type Err = String;

    /// Reads `host:port`. An IPv6 address may stand in brackets.
    fn from_str(text: &str) -> Result<Address, String> {
        let parts = text.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.ok_or("an address is like 127.0.0.1:6379")?;
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        Ok(Address { host: host.to_owned(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// Options that say how to log in. A password is no option, because other users see the arguments of a process.
#[derive(Debug, clap::Args)]
pub struct Access {
    /// The user name, if it is not that of the default user
    #[arg(long)]
    user: Option<String>,
    /// A file whose first line is the password [default: the environment variable REDISCLI_AUTH]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsOptions,
}

/// A user name and a password, and the way to the nodes.
#[derive(Clone)]
pub struct Login {
    user: Option<String>,
    password: Option<Vec<u8>>,
    transport: Transport,
    names: Names,
}

impl Login {
    /// Returns a login. Without a password, nothing is sent.
    pub fn new(user: Option<String>, password: Option<Vec<u8>>, transport: Transport) -> Login {
        Login { user, password, transport, names: Names::default() }
    }

    /// Returns the same way to the nodes, without a user and a password.
    pub fn anonymous(&self) -> Login {
        Login { user: None, password: None, ..self.clone() }
    }

    /// Returns what is known of the names of the nodes.
    pub fn names(&self) -> &Names {
        &self.names
    }
}

/// Returns a field of a reply to INFO. A missing field is empty.
pub fn info_field<'i>(info: &'i str, name: &str) -> &'i str {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default()
}

/// Returns the names in a reply to SCAN, and moves the cursor on. Returns `None` for any other reply.
pub fn scanned(reply: Response, cursor: &mut Vec<u8>) -> Option<Vec<Vec<u8>>> {
    let Response::Array(parts) = reply else { return None };
    let Ok([Response::Text(next), Response::Array(names)]) = <[_; 2]>::try_from(parts) else { return None };
    *cursor = next;
    Some(
        names
            .into_iter()
            .filter_map(|name| if let Response::Text(name) = name { Some(name) } else { None })
            .collect(),
    )
}

/// Returns the first line of a file.
pub fn read_password(path: &Path) -> Result<Vec<u8>, String> {
    let in_file = |error| format!("cannot read the password in {}: {error}", path.display());
    let mut line = Vec::new();
    let file = File::open(path).map_err(in_file)?;
    BufReader::new(file.take(LONGEST_PASSWORD)).read_until(b'\n', &mut line).map_err(in_file)?;
    config::lines::check(&line).map_err(|why| in_file(io::Error::other(why)))?;
    let password = config::lines::split(&line).next().unwrap_or_default();
    Ok(password.to_vec())
}

impl Access {
    /// Returns the login that the options describe. Fails if one of their files cannot be used, or if a user has no password.
    pub fn login(&self) -> Result<Login, Box<dyn Error>> {
        let password = match &self.password_file {
            Some(path) => Some(read_password(path)?),
            None => std::env::var_os(PASSWORD_VARIABLE).map(OsString::into_vec),
        };
        let password = password.filter(|password| !password.is_empty());
        if let (Some(user), None) = (&self.user, &password) {
            return Err(format!(
                "The user {user} needs a password: set {PASSWORD_VARIABLE}, or name a file with --password-file."
            )
            .into());
        }
        Ok(Login::new(self.user.clone(), password, self.tls.transport()?))
    }
}

/// A connection to a node.
pub struct Client {
    address: Address,
    stream: BufReader<Stream>,
    /// How long the node may be silent.
    patience: Duration,
    names: Names,
}

impl Client {
    /// Connects and logs in.
    pub fn connect(address: &Address, login: &Login) -> Result<Client, Box<dyn Error>> {
        Client::connect_within(address, login, ANSWER_WITHIN)
    }

    /// Does the same for a connection that waits only so long for a reply.
    pub fn connect_within(
        address: &Address,
        login: &Login,
        patience: Duration,
    ) -> Result<Client, Box<dyn Error>> {
        let stream = open(address, login).map_err(|error| format!("cannot connect to {address}: {error}"))?;
        let (stream, names) = (BufReader::new(stream), login.names.clone());
        let mut client = Client { address: address.clone(), stream, patience, names };
        client.set_patience(patience)?;
        if let Some(password) = &login.password {
            let mut args = vec![&b"AUTH"[..]];
            args.extend(login.user.as_ref().map(String::as_bytes));
            args.push(password);
            if let Response::Error(error) = client.try_call(&args)? {
                return Err(format!("{address} answers AUTH with: {}", resp::refusal_of_login(&error)).into());
            }
        }
        Ok(client)
    }

    /// Returns the address of the node.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Returns the names of the login with which the connection was made.
    pub fn names(&self) -> &Names {
        &self.names
    }

    /// Sends a command, and returns its reply. Fails if the reply is an error.
    pub fn call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Result<Response, Box<dyn Error>> {
        match self.try_call(args)? {
            Response::Error(error) => {
                // A password must not come into a message.
                let command = args.first().map(|name| String::from_utf8_lossy(name.as_ref()).into_owned());
                Err(format!("{} answers {} with: {error}", self.address, command.unwrap_or_default()).into())
            }
            reply => Ok(reply),
        }
    }

    /// Sends a command, and returns its reply, which may be an error.
    pub fn try_call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Result<Response, Box<dyn Error>> {
        let mut command = Vec::new();
        write_command(&mut command, args);
        self.send(&command)?;
        self.read()
    }

    /// Sends a command whose reply is a text. Fails if it is anything else.
    pub fn text(&mut self, args: &[&str]) -> Result<String, Box<dyn Error>> {
        match self.call(args)? {
            Response::Text(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
            other => Err(format!("{} answers {} with {other:?}", self.address, args.join(" ")).into()),
        }
    }

    /// Sends commands.
    pub fn send(&mut self, commands: &[u8]) -> Result<(), Box<dyn Error>> {
        let sent = self.stream.get_mut().write_all(commands);
        sent.map_err(|error| self.lost(&error))
    }

    /// Returns the next reply, which may be an error.
    pub fn read(&mut self) -> Result<Response, Box<dyn Error>> {
        read_response(&mut self.stream).map_err(|error| self.lost(&error))
    }

    /// Does the same, and takes a string of any length, such as the reply to DUMP.
    pub fn read_any_length(&mut self) -> Result<Response, Box<dyn Error>> {
        read_any_length(&mut self.stream).map_err(|error| self.lost(&error))
    }

    /// Waits until a reply begins, and sends an empty line each second. After a pause of its clients, Valkey 9.1 may leave the rest of a
    /// pipeline waiting until more bytes come.
    pub fn nudge(&mut self) -> Result<(), Box<dyn Error>> {
        if !self.stream.buffer().is_empty() {
            return Ok(());
        }
        let patience = self.patience;
        self.set_patience(Duration::from_secs(1))?;
        for _ in 0..patience.as_secs() {
            match self.stream.fill_buf() {
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) =>
                {
                    self.send(b"\r\n")?
                }
                Err(error) => return Err(self.lost(&error)),
                Ok(_) => return self.set_patience(patience),
            }
        }
        self.set_patience(patience)?;
        Err(self.lost(&io::ErrorKind::WouldBlock.into()))
    }

    /// Reads the bytes that come within the patience, and returns how many they are.
    pub fn receive(&mut self, into: &mut [u8]) -> Result<usize, Box<dyn Error>> {
        match self.stream.read(into) {
            Ok(0) => Err(self.lost(&io::ErrorKind::UnexpectedEof.into())),
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {
                Ok(0)
            }
            read => read.map_err(|error| self.lost(&error)),
        }
    }

    /// Sets how long the node may be silent.
    pub fn set_patience(&mut self, patience: Duration) -> Result<(), Box<dyn Error>> {
        self.patience = patience;
        Ok(self.stream.get_ref().socket().set_read_timeout(Some(patience))?)
    }

    fn lost(&self, error: &io::Error) -> Box<dyn Error> {
        let why = match error.kind() {
            io::ErrorKind::WouldBlock => format!("no answer within {} s", self.patience.as_secs()),
            _ => error.to_string(),
        };
        format!("the connection to {} is lost: {why}", self.address).into()
    }

    /// Returns the connection. All replies have been read.
    pub fn into_stream(self) -> Stream {
        self.stream.into_inner()
    }
}

fn read_any_length(stream: &mut impl BufRead) -> io::Result<Response> {
    match stream.fill_buf() {
        Ok([b'$', ..]) => {}
        Ok(_) => return read_response(stream),
        Err(error) if error.kind() == io::ErrorKind::Interrupted => return read_any_length(stream),
        Err(error) => return Err(error),
    }
    let mut text = Vec::new();
    stream.take(32).read_until(b'\n', &mut text)?;
    let length =
        text[1..].strip_suffix(b"\r\n").and_then(resp::parse_integer).ok_or(resp::BadResponse::NoNumber)?;
    let Ok(length) = u64::try_from(length) else { return Ok(Response::Null) };
    text.clear();
    stream.take(length).read_to_end(&mut text)?;
    stream.read_exact(&mut [0; 2])?;
    Ok(Response::Text(text))
}

fn open(address: &Address, login: &Login) -> io::Result<Stream> {
    let socket = login.names.connect(address)?;
    socket.set_nodelay(true)?;
    socket.set_write_timeout(Some(ANSWER_WITHIN))?;
    // A plain port may take a handshake for the beginning of a command, and wait for its end.
    socket.set_read_timeout(Some(CONNECT_WITHIN))?;
    login.transport.begin_with_any(socket, &login.names.of_certificate(address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        let address = |host: &str, port| Ok(Address { host: host.into(), port });
        assert_eq!("localhost:6379".parse(), address("localhost", 6379));
        assert_eq!("[::1]:6379".parse(), address("::1", 6379));
        assert_eq!("::1:6379".parse(), address("::1", 6379));
        assert_eq!(
            "[::1]:6379".parse::<Address>().map(|address| address.to_string()),
            Ok("[::1]:6379".into())
        );
        assert!("localhost".parse::<Address>().is_err() && "a:99999".parse::<Address>().is_err());
    }
}
