//! Shows generated chains of certificates to Ringslot and to Valkey, as those of a client and of a server, and compares the
//! verdicts. The `openssl` that comes with Valkey makes the certificates and shows them.
//!
//! Each variation is tried on the root, the intermediate CA and the leaf of a chain, and on a self-signed certificate.

use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::server::{Server, Setup, free_port};
use ringslot_tests::with_peers;
use std::collections::HashMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Lines of OpenSSL's configuration, with `|` between them. `key:` chooses the key, `name:` the subject, and `-` begins options
/// of `openssl req`. `bare` leaves the basic constraints out.
const VARIATIONS: &[&str] = &[
    "",
    "bare",
    "bare|-x509v1",
    "bare|keyUsage=keyCertSign",
    "bare|nsCertType=sslCA",
    "bare|nsCertType=emailCA",
    "basicConstraints=CA:TRUE",
    "basicConstraints=CA:FALSE",
    "basicConstraints=CA:FALSE,pathlen:0",
    "basicConstraints=critical,CA:TRUE,pathlen:0",
    "basicConstraints=critical,CA:TRUE,pathlen:1",
    "keyUsage=critical,digitalSignature",
    "keyUsage=critical,digitalSignature,keyCertSign",
    "keyUsage=keyEncipherment|key:rsa",
    "keyUsage=nonRepudiation",
    "extendedKeyUsage=serverAuth",
    "extendedKeyUsage=critical,clientAuth",
    "extendedKeyUsage=anyExtendedKeyUsage",
    "nsCertType=server",
    "nsCertType=critical,client",
    "nsCertType=email",
    "1.2.3.4=critical,ASN1:NULL",
    "1.2.3.4=ASN1:NULL",
    "subjectAltName=DER:0500",
    "certificatePolicies=critical,1.2.3.4",
    "policyConstraints=critical,requireExplicitPolicy:0",
    "crlDistributionPoints=critical,URI:http://ca.example/crl",
    "authorityInfoAccess=critical,OCSP;URI:http://ca.example",
    "proxyCertInfo=language:id-ppl-anyLanguage",
    "nameConstraints=critical,permitted;DNS:shop.example",
    "nameConstraints=critical,permitted;DNS:other.example",
    "nameConstraints=excluded;DNS:app.shop.example",
    "nameConstraints=critical,permitted;email:shop.example",
    "nameConstraints=critical,permitted;email:other.example",
    "nameConstraints=critical,permitted;URI:shop.example",
    "nameConstraints=critical,permitted;URI:other.example",
    "nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0",
    "nameConstraints=critical,excluded;IP:10.0.0.0/255.0.0.0",
    "nameConstraints=critical,permitted;dirName:part|[part]|O=shop",
    "nameConstraints=critical,permitted;dirName:part|[part]|O=other",
    "-not_before 20200101000000Z -not_after 20210101000000Z",
    "-not_before 21000101000000Z -not_after 21010101000000Z",
    "-sha1",
    "-sha224",
    "-sha512",
    "key:rsa",
    "key:rsa-1024",
    "key:rsa-pss",
    "key:p-192",
    "key:p-384",
    "key:ed25519",
];

/// Further chains, from the root down. `listed` puts a certificate into the file of CAs, `unlisted` keeps a root out of it, `shown`
/// lets the peer send it in any case, `aside` lets it sign nothing, and `mark:` gives options to `openssl x509`.
const CHAINS: &[&[&str]] = &[
    &["unlisted", ""],
    &["unlisted|shown", "", ""],
    &["shown", "", ""],
    &["unlisted", "listed"],
    &["key:explicit-curve", ""],
    &["", "key:explicit-curve"],
    &["", "sbgp-autonomousSysNum=AS:7"],
    &["key:rsa", "-md5"],
    &["key:rsa", "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max"],
    &["key:rsa", "-sigopt rsa_padding_mode:pss -sigopt rsa_mgf1_md:sha512"],
    &["key:rsa", "-sigopt rsa_padding_mode:pss -sha1"],
    &["nameConstraints=permitted;DNS:shop.example", "name:app.shop.example|subjectAltName=email:a@b.example"],
    &[
        "nameConstraints=permitted;DNS:shop.example",
        "name:app.other.example|subjectAltName=email:a@b.example",
    ],
    &["nameConstraints=permitted;DNS:shop.example", "name:Jane Q. Public|subjectAltName=email:a@b.example"],
    &[
        "nameConstraints=permitted;email:shop.example",
        "subjectAltName=otherName:1.3.6.1.5.5.7.8.9;UTF8:a@other.example",
    ],
    &["nameConstraints=permitted;DNS:shop.example", "subjectAltName=DNS:app.shop.example."],
    &["nameConstraints=permitted;DNS:shop.example.", ""],
    &["nameConstraints=permitted;DNS:shop.example.", "subjectAltName=DNS:app.shop.example."],
    &["nameConstraints=permitted;email:shop.example", "subjectAltName=email:app@shop.example."],
    &["nameConstraints=permitted;URI:shop.example", "subjectAltName=URI:spiffe://shop.example./app"],
    &["name:same", "name:same"],
    &["name:same|basicConstraints=CA:TRUE,pathlen:0", "name:same", ""],
    &["name:same", "name:same|basicConstraints=CA:TRUE,pathlen:0", "", ""],
    &["name:same", "name:same|bare|-x509v1"],
    &["name:same", "name:same|bare|-x509v1|key:rsa"],
    &["name:same", "name:same|authorityKeyIdentifier=none|keyUsage=digitalSignature"],
    &["aside|name:twin|key:p-384", "listed|name:twin", ""],
    &["aside|name:twin|key:p-384", "listed|name:twin", "bare|-x509v1"],
    &["aside|name:twin|key:rsa", "listed|name:twin", "bare|-x509v1"],
    &["aside|name:renewed|-not_before 20200101000000Z -not_after 20210101000000Z", "listed|name:renewed", ""],
    &["basicConstraints=CA:TRUE,pathlen:1", "listed", "listed", ""],
    &["mark:-addtrust serverAuth", ""],
    &["mark:-addtrust anyExtendedKeyUsage", ""],
    &["mark:-addreject clientAuth", ""],
    &["mark:-addreject emailProtection", ""],
    &["", "listed|mark:-addreject anyExtendedKeyUsage", ""],
];

const NAMES: &str =
    "subjectAltName=DNS:app.shop.example,email:app@shop.example,URI:spiffe://shop.example/app,IP:10.0.0.7";
/// Lets `openssl` show weak certificates, and spares it the reading of all public CAs.
const SHOWING: [&str; 5] = ["-cipher", "DEFAULT@SECLEVEL=0", "-no-CAfile", "-no-CApath", "-no-CAstore"];

/// The files of a certificate, and what its children know of it.
#[derive(Clone)]
struct Made {
    certificate: String,
    key: String,
    identity: String,
}

/// Makes files with `openssl`, each of them once.
struct Workshop {
    openssl: PathBuf,
    /// It has the files, and signs for the judges.
    authority: Authority,
    made: HashMap<String, String>,
}

/// What a judge trusts, and the options with which `openssl` shows it a chain.
struct Trial {
    ca_file: String,
    options: Vec<String>,
}

impl Workshop {
    /// Returns the file that a command writes. Commands with the same `identity` share one.
    fn file(&mut self, identity: String, command: impl FnOnce(&Authority) -> Vec<String>) -> String {
        let make = || {
            let (args, file) = (command(&self.authority), self.authority.write("made.pem", ""));
            let output =
                Command::new(&self.openssl).args(&args).args(["-out", &file]).output().expect("openssl");
            assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
            file
        };
        self.made.entry(identity).or_insert_with(make).clone()
    }

    fn key(&mut self, kind: &str, owner: &str) -> String {
        let options = match kind {
            "rsa" => "RSA",
            "rsa-1024" => "RSA -pkeyopt rsa_keygen_bits:1024",
            "rsa-pss" => "RSA-PSS",
            "p-192" => "EC -pkeyopt ec_paramgen_curve:P-192",
            "p-256" => "EC -pkeyopt ec_paramgen_curve:P-256",
            "p-384" => "EC -pkeyopt ec_paramgen_curve:P-384",
            "explicit-curve" => "EC -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:explicit",
            other => other,
        };
        self.file(format!("{kind} of {owner}"), |_| words(&format!("genpkey -algorithm {options}")))
    }

    fn certificate(&mut self, lines: &[&str], role: &str, issuer: Option<&Made>) -> Made {
        let value = |start: &str| lines.iter().find_map(|line| line.strip_prefix(start));
        let name = format!("/O=shop/CN={}", value("name:").unwrap_or(role));
        let key = self.key(value("key:").unwrap_or("p-256"), role);
        let options = lines.iter().filter(|line| line.starts_with('-')).flat_map(|line| words(line));
        let mut extensions = vec!["[req]", "[extensions]"];
        if !lines.contains(&"bare") {
            extensions.push(if role == "leaf" {
                "basicConstraints=CA:FALSE"
            } else {
                "basicConstraints=CA:TRUE"
            });
        }
        extensions.extend((role == "leaf").then_some(NAMES));
        extensions.extend(lines.iter().filter(|line| line.contains('=') || line.starts_with('[')));
        let mut args = words("req -x509 -days 30");
        args.extend(["-subj", &name, "-key", &key].map(String::from).into_iter().chain(options));
        let identity = format!("{args:?} {extensions:?} {:?}", issuer.map(|issuer| &issuer.identity));
        let certificate = self.file(identity, |authority| {
            args.extend(["-config".into(), authority.write("config", &(extensions.join("\n") + "\n"))]);
            args.extend(words(if lines.contains(&"-x509v1") { "" } else { "-extensions extensions" }));
            args.extend(
                issuer.iter().flat_map(|it| ["-CA", &it.certificate, "-CAkey", &it.key]).map(String::from),
            );
            args
        });
        let certificate = match value("mark:") {
            Some(marks) => self.file(format!("{certificate} {marks}"), |_| {
                [words(&format!("x509 {marks} -in")), vec![certificate.clone()]].concat()
            }),
            None => certificate,
        };
        Made { certificate, identity: format!("{name} {key} {}", lines.contains(&"-x509v1")), key }
    }

    fn trial(&mut self, chain: &[String]) -> Trial {
        let read = |file: &str| fs::read_to_string(file).expect("our own file");
        let (mut listed, mut shown, mut issuer) = (read(&self.authority.cert_file), String::new(), None);
        for (level, spec) in chain.iter().enumerate() {
            let (lines, is_leaf) = (Vec::from_iter(spec.split('|')), level + 1 == chain.len());
            let role = if is_leaf { "leaf".into() } else { format!("ca-{level}") };
            let made = self.certificate(&lines, &role, issuer.as_ref());
            let is_listed = lines.contains(&"listed") || (level == 0 && !lines.contains(&"unlisted"));
            if is_listed {
                listed += &read(&made.certificate);
            }
            if lines.contains(&"shown") || !(is_leaf || is_listed || level == 0) {
                shown.insert_str(0, &read(&made.certificate));
            }
            issuer = (!lines.contains(&"aside")).then_some(made);
        }
        let leaf = issuer.expect("a chain has a leaf");
        let mut options = vec!["-cert".into(), leaf.certificate, "-key".into(), leaf.key];
        if !shown.is_empty() {
            options.extend(["-cert_chain".into(), self.authority.write("shown.crt", &shown)]);
        }
        Trial { ca_file: self.authority.write("listed.crt", &listed), options }
    }
}

/// A server that decides on chains, and a plain connection to it.
struct Judge {
    _server: Server,
    client: Client,
    tls_port: u16,
}

impl Judge {
    fn new(program: &Program, authority: &Authority) -> Judge {
        let tls_port = free_port();
        let setup = Setup::of(program).certified(authority, &authority.issue("judge"));
        let server = setup.with("tls-port", &tls_port.to_string()).with("tls-cluster", "yes").start();
        let mut client = server.client();
        client.call(&["SET", "key", "value"]).ok();
        Judge { _server: server, client, tls_port }
    }

    /// Returns whether the chain is accepted as that of a client, and as that of a server.
    fn verdicts(&mut self, openssl: &Path, trial: &Trial) -> [bool; 2] {
        if self.client.call(&["CONFIG", "SET", "tls-ca-cert-file", &trial.ca_file]).is_error() {
            return [false; 2];
        }
        let start = |options: String, input: &str| {
            let mut command = Command::new(openssl);
            command.args(words(&options)).args(SHOWING).args(&trial.options);
            let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
            let mut child = command.spawn().expect("openssl");
            // It has ended already if it does not take its certificate.
            let _ = child.stdin.as_mut().expect("a pipe").write_all(input.as_bytes());
            child
        };
        let client =
            start(format!("s_client -quiet -connect 127.0.0.1:{}", self.tls_port), "PING\r\nQUIT\r\n");
        let as_client = client.wait_with_output().expect("our child").stdout.starts_with(b"+PONG");

        // The answers are those to SELECT and RESTORE.
        let mut server = start("s_server -naccept 1 -accept 127.0.0.1:0".into(), "+OK\r\n+OK\r\n");
        let mut lines = BufReader::new(server.stdout.as_mut().expect("a pipe")).lines().map_while(Result::ok);
        let port = lines.find_map(|line| Some(line.strip_prefix("ACCEPT 127.0.0.1:")?.to_owned()));
        let migrate =
            |port: String| self.client.call(&["MIGRATE", "127.0.0.1", &port, "key", "0", "30000", "COPY"]);
        let as_server = port.map(migrate).is_some_and(|reply| !reply.is_error());
        server.kill().and_then(|()| server.wait()).expect("our child");
        [as_client, as_server]
    }
}

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(String::from).collect()
}

fn all_chains() -> Vec<Vec<String>> {
    let shapes: [&[&str]; 5] = [&["*", "", ""], &["*", "listed", ""], &["", "*", ""], &["", "", "*"], &["*"]];
    let fill =
        |shape: &[&str], variation: &str| shape.iter().map(|spec| spec.replace('*', variation)).collect();
    let varied = VARIATIONS.iter().flat_map(|variation| shapes.map(|shape| fill(shape, variation)));
    varied.chain(CHAINS.iter().map(|chain| fill(chain, ""))).collect()
}

with_peers!(chains_get_the_verdicts_of_openssl: valkey);
fn chains_get_the_verdicts_of_openssl(theirs: &Program) {
    let (openssl, authority) = (theirs.path.with_file_name("openssl"), Authority::new("judges"));
    let mut judges = [&Program::subject(), theirs].map(|program| Judge::new(program, &authority));
    let mut workshop = Workshop { openssl, authority, made: HashMap::new() };
    let (mut differences, mut counts) = (Vec::new(), HashMap::<[bool; 2], usize>::new());
    for chain in all_chains() {
        let trial = workshop.trial(&chain);
        let [ours, theirs] = judges.each_mut().map(|judge| judge.verdicts(&workshop.openssl, &trial));
        *counts.entry(theirs).or_default() += 1;
        if ours != theirs {
            differences
                .push(format!("{chain:?}: as client and server, we accept {ours:?} and Valkey {theirs:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(counts.len() == 4 && counts[&[true; 2]] > 100 && counts[&[false; 2]] > 50, "{counts:?}");
}
