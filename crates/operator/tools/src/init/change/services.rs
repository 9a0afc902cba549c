//! The files that name the nodes of an instance: the URL for applications, and the settings and units of services.

use super::directory::Directory;
use super::set_up::Instance;
use crate::init::host::Endpoint;

pub const BACKUP: &str = "ringslot-backup";

pub fn url_file(instance: &Instance) -> String {
    format!("{}/app.url", instance.secrets())
}

pub fn backup_file(instance: &Instance) -> String {
    format!("backup/{}", instance.own(BACKUP))
}

/// Returns what stands before the address in the URL of an instance, the address, and the rest.
pub fn url_parts<'f>(instance: &Instance, files: &'f Directory) -> Result<[&'f str; 3], String> {
    let path = url_file(instance);
    let url = files.text(&path)?;
    let (login, rest) =
        url.split_at(url.rfind('@').ok_or_else(|| format!("{path} has no URL with a password."))? + 1);
    let (address, rest) = rest.split_at(rest.find(['/', '?', '\r', '\n']).unwrap_or(rest.len()));
    Ok([login, address, rest])
}

pub fn url_address(instance: &Instance, files: &Directory) -> Result<Endpoint, String> {
    let [_, address, _] = url_parts(instance, files)?;
    address.trim().parse().map_err(|why| format!("The address in {} is wrong: {why}", url_file(instance)))
}

/// Returns the URL of an instance with another address.
pub fn url_at(instance: &Instance, files: &Directory, address: &str) -> Result<String, String> {
    url_parts(instance, files).map(|[login, _, rest]| format!("{login}{address}{rest}"))
}

/// Returns the value of an option in the settings of the backups.
pub fn backup_option<'t>(text: &'t str, option: &str) -> Option<&'t str> {
    let line = text.lines().rfind(|line| line.starts_with("BACKUP_OPTIONS="))?;
    line.split([' ', '"', '\'', '=']).skip_while(|&word| word != option).nth(1)
}

/// Returns a unit of deploy/ for an instance, so that it needs no file of a package. systemd searches the usual places for the program.
pub fn unit(text: &str, service: &str, instance: &Instance) -> String {
    let text = &text[text.find("[Unit]").expect("a unit has this section")..];
    text.replace(service, &instance.own(service))
        .replace(" ringslot.service", &format!(" {}.service", instance.nodes[0].unit()))
        .replace("/usr/local/bin/", "")
}
