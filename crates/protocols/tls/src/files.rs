//! Reads the files that settings name. The calls block, so they are not for a data core.

use crate::trust::Trust;
use crate::{KeyPair, LoadError, Settings};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The size of the largest file. A system's bundle of all public CAs has some 200 KiB.
const MOST_BYTES: u64 = 16 << 20;
/// Where distributions keep that bundle.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
/// Where they keep single CAs.
const SYSTEM_DIR: &str = "/etc/ssl/certs";

/// The contents of a node's files. Two values are equal if no file has changed between the reads.
#[derive(PartialEq, Eq)]
pub struct Files {
    pub(crate) own: PairFiles,
    pub(crate) as_client: Option<PairFiles>,
    pub(crate) cas: Vec<File>,
}

#[derive(PartialEq, Eq)]
pub(crate) struct PairFiles {
    pub cert: File,
    pub key: File,
    pub passphrase: Option<Vec<u8>>,
}

#[derive(PartialEq, Eq)]
pub(crate) struct File {
    pub path: PathBuf,
    pub bytes: Vec<u8>,
    /// Whether it is of a directory of CAs, where it counts only under the hash of its subject.
    pub is_of_dir: bool,
}

impl Files {
    /// Reads all files. Fails if one cannot be read.
    pub fn read(settings: &Settings) -> Result<Files, LoadError> {
        Ok(Files {
            own: read_pair(&settings.own)?,
            as_client: settings.as_client.as_ref().map(read_pair).transpose()?,
            cas: read_cas(settings.ca_file.as_deref(), settings.ca_dir.as_deref())?,
        })
    }
}

pub(crate) fn read_pair(pair: &KeyPair) -> Result<PairFiles, LoadError> {
    Ok(PairFiles {
        cert: read(&pair.cert_file)?,
        key: read(&pair.key_file)?,
        passphrase: pair.passphrase.clone(),
    })
}

/// Of a directory, this reads only the files that OpenSSL might look at. `Trust::new` compares their names with their contents.
pub(crate) fn read_cas(file: Option<&Path>, dir: Option<&Path>) -> Result<Vec<File>, LoadError> {
    let mut paths = Vec::new();
    if let Some(dir) = dir {
        paths = hashed_files(dir).map_err(|error| LoadError::Read { file: dir.into(), error })?;
        if paths.is_empty() && file.is_none() {
            return Err(LoadError::NotHashed(dir.into()));
        }
    }
    // Of two CAs with one name, OpenSSL finds that of the file first.
    let of_dir = paths.iter().map(|path| read(path).map(|file| File { is_of_dir: true, ..file }));
    file.into_iter().map(read).chain(of_dir).collect()
}

/// Reads the CAs that OpenSSL trusts by default: a bundle, and directories. Unlike there, `SSL_CERT_FILE` alone replaces both.
pub(crate) fn read_system_cas() -> Result<Vec<File>, LoadError> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let named = variable("SSL_CERT_FILE").map(PathBuf::from);
    let dirs = variable("SSL_CERT_DIR").or_else(|| named.is_none().then(|| SYSTEM_DIR.into()));
    let bundle = named.or_else(|| SYSTEM_BUNDLES.iter().map(PathBuf::from).find(|path| path.exists()));
    let mut files = Vec::from_iter(bundle.as_deref().map(read).transpose()?);
    // OpenSSL opens only the file that it needs, so a missing directory or another CA's broken file does no harm.
    let paths =
        dirs.iter().flat_map(std::env::split_paths).flat_map(|dir| hashed_files(&dir).unwrap_or_default());
    let usable =
        paths.filter_map(|path| read(&path).ok()).filter(|it| Trust::new(std::slice::from_ref(it)).is_ok());
    files.extend(usable.map(|file| File { is_of_dir: true, ..file }));
    if files.is_empty() {
        return Err(LoadError::NoSystemCas);
    }
    Ok(files)
}

fn hashed_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = dir.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.retain(|path| has_hashed_name(path) && path.exists());
    paths.sort();
    Ok(paths)
}

fn has_hashed_name(path: &Path) -> bool {
    let parts = path.file_name().and_then(|name| name.to_str()?.split_once('.'));
    parts.is_some_and(|(hash, number)| {
        hash.len() == 8 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) && number.parse::<u32>().is_ok()
    })
}

fn read(path: &Path) -> Result<File, LoadError> {
    let read = || {
        // A pipe would block for ever.
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let mut bytes = Vec::new();
        match std::fs::File::open(path)?.take(MOST_BYTES + 1).read_to_end(&mut bytes)? as u64 {
            0..=MOST_BYTES => Ok(bytes),
            _ => Err(io::ErrorKind::FileTooLarge.into()),
        }
    };
    let bytes = read().map_err(|error| LoadError::Read { file: path.into(), error })?;
    Ok(File { path: path.into(), bytes, is_of_dir: false })
}
