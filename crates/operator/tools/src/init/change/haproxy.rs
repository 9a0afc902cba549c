//! Edits the file of HAProxy. The section of an instance is the one whose servers are its plain ports, whatever its name is.

use super::directory::Directory;
use super::set_up::{Instance, Node};
use crate::init::host::{Endpoint, Host};
use std::fmt;
use std::ops::Range;

pub const FILE: &str = "balancer/haproxy.cfg";
const SECTIONS: [&str; 12] = [
    "global",
    "defaults",
    "listen",
    "frontend",
    "backend",
    "resolvers",
    "peers",
    "userlist",
    "mailers",
    "cache",
    "program",
    "ring",
];
/// Turns a section off. The address follows, because the line `bind` does not have a name.
const DISABLED: &str = "disabled # `ringslot init one-address on` serves again at ";

#[derive(Clone)]
pub struct Haproxy {
    lines: Vec<String>,
}

impl Haproxy {
    /// Reads the file, if the set-up has one.
    pub fn read(files: &Directory) -> Result<Option<Haproxy>, String> {
        let text = files.has(FILE).then(|| files.text(FILE)).transpose()?;
        Ok(text.map(|text| Haproxy { lines: text.lines().map(String::from).collect() }))
    }

    /// Puts the file into the directory, unless it has these lines already. Returns whether it has changed.
    pub fn save(&self, files: &mut Directory) -> bool {
        let is_new = !files.text(FILE).is_ok_and(|old| old.lines().eq(&self.lines));
        if is_new {
            files.put(FILE, self.to_string());
        }
        is_new
    }

    fn section(&self, instance: &Instance) -> Result<Range<usize>, String> {
        let is_start = |line: &String| SECTIONS.contains(&word(line, 0));
        let server = self.lines.iter().position(|line| instance.nodes.iter().any(|node| serves(line, node)));
        let start = server.and_then(|at| self.lines[..at].iter().rposition(is_start));
        let start = start.ok_or_else(|| {
            format!("{FILE} has no line `server` with a plain port of {}.", instance.title())
        })?;
        let length =
            self.lines[start + 1..].iter().position(is_start).unwrap_or(self.lines.len() - start - 1);
        let blank =
            self.lines[..=start + length].iter().rev().take_while(|line| line.trim().is_empty()).count();
        Ok(start..start + 1 + length - blank)
    }

    /// Returns the address at which applications reach an instance, or did while its section was on.
    pub fn address(&self, instance: &Instance, files: &Directory) -> Result<Endpoint, String> {
        let noted = self.lines[self.section(instance)?].iter().find_map(|line| noted_address(line));
        match noted {
            Some(address) => {
                address.trim().parse().map_err(|why| format!("The line `disabled` in {FILE} is wrong: {why}"))
            }
            None => super::services::url_address(instance, files),
        }
    }

    /// Returns the ports of all lines `bind`.
    pub fn ports(&self) -> impl Iterator<Item = u16> {
        self.lines.iter().filter_map(|line| bound(line)).map(|(_, port)| port)
    }

    /// Gives a node the lines that another node of the instance has.
    pub fn add(&mut self, instance: &Instance, new: &Node) -> Result<(), String> {
        let section = self.section(instance)?;
        let lines = &self.lines[section.clone()];
        let Some(place) = plain_place(new).filter(|_| !lines.iter().any(|line| serves(line, new))) else {
            return Ok(());
        };
        let like = instance.nodes.iter().rfind(|node| lines.iter().any(|line| serves(line, node)));
        let number_of =
            |line: &String| word(line, 1).strip_prefix("node")?.split('-').next()?.parse::<u32>().ok();
        let number = u64::from(lines.iter().filter_map(number_of).max().unwrap_or(0)) + 1;
        let copy = |line: &String| {
            let ending = if word(line, 1).ends_with("-dns") { "-dns" } else { "" };
            with_word(&with_word(line, 1, &format!("node{number}{ending}")), 2, &place)
        };
        let copies: Vec<String> =
            lines.iter().filter(|line| like.is_some_and(|it| serves(line, it))).map(copy).collect();
        let at =
            section.start + lines.iter().rposition(|line| word(line, 0) == "server").map_or(0, |at| at + 1);
        self.lines.splice(at..at, copies);
        Ok(())
    }

    pub fn remove(&mut self, node: &Node) {
        self.lines.retain(|line| !serves(line, node));
    }

    /// Lets the lines of a node name another one.
    pub fn replace(&mut self, old: &Node, new: &Node) {
        let Some(place) = plain_place(new) else { return };
        self.lines
            .iter_mut()
            .filter(|line| serves(line, old))
            .for_each(|line| *line = with_word(line, 2, &place));
    }

    /// Turns the section of an instance off, or on.
    pub fn turn(&mut self, instance: &Instance, address: &Endpoint, is_on: bool) -> Result<(), String> {
        let section = self.section(instance)?;
        let mut lines = self.lines[section.clone()].to_vec();
        lines.retain(|line| noted_address(line).is_none());
        if !is_on {
            lines.insert(1, format!("    {DISABLED}{}", address.host.at(address.port)));
        }
        self.lines.splice(section, lines);
        Ok(())
    }

    /// Lets the section of an instance listen on another machine.
    pub fn rebind(&mut self, instance: &Instance, host: &Host) -> Result<(), String> {
        let section = self.section(instance)?;
        for line in &mut self.lines[section] {
            // An address such as `*` suits any machine.
            let Some((_, port)) = bound(line).filter(|(old, _)| old.parse::<Host>().is_ok()) else {
                continue;
            };
            let address = if matches!(host, Host::Ip(_)) { host.at(port) } else { format!(":{port}") };
            *line = with_word(line, 1, &address);
        }
        Ok(())
    }

    /// Adds a section for a new instance: a copy of that of the first one, with all ports higher by an offset.
    pub fn add_section(&mut self, first: &Instance, new: &Instance, offset: u16) -> Result<(), String> {
        let section = self.section(first)?;
        let old = &self.lines[section.clone()];
        if word(&old[0], 0) != "listen" {
            return Err(format!(
                "{FILE} has no section `listen` for the first instance, which could be copied."
            ));
        }
        let mut lines = vec![String::new(), format!("listen {}", new.own("ringslot"))];
        for line in old[1..].iter().filter(|line| noted_address(line).is_none()) {
            lines.push(match bound(line) {
                Some((host, port)) => with_word(line, 1, &format!("{host}:{}", port.saturating_add(offset))),
                None => line.clone(),
            });
        }
        let mut copy = Haproxy { lines };
        for node in &new.nodes {
            let Some(beside) = first.nodes.iter().find(|it| it.host == node.host) else { continue };
            copy.add(first, beside)?;
        }
        for node in &new.nodes {
            first
                .nodes
                .iter()
                .filter(|it| it.host == node.host)
                .for_each(|beside| copy.replace(beside, node));
        }
        copy.lines
            .retain(|line| word(line, 0) != "server" || new.nodes.iter().any(|node| serves(line, node)));
        self.lines.splice(section.end..section.end, copy.lines);
        Ok(())
    }
}

impl fmt::Display for Haproxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

/// Returns the address in the line that turns a section off, however that line is indented.
fn noted_address(line: &str) -> Option<&str> {
    line.trim_start().strip_prefix(DISABLED)
}

fn plain_place(node: &Node) -> Option<String> {
    node.plain_port().map(|port| node.host.at(port))
}

fn serves(line: &str, node: &Node) -> bool {
    word(line, 0) == "server"
        && word(line, 2)
            .parse()
            .is_ok_and(|it: Endpoint| it.host == node.host && Some(it.port) == node.plain_port())
}

/// Returns the address and the port of a line `bind`.
fn bound(line: &str) -> Option<(&str, u16)> {
    let (host, port) = word(line, 1).rsplit_once(':').filter(|_| word(line, 0) == "bind")?;
    Some((host, port.parse().ok()?))
}

fn word(line: &str, index: usize) -> &str {
    line.split_whitespace().nth(index).unwrap_or_default()
}

fn with_word(line: &str, index: usize, new: &str) -> String {
    let words = line.split_whitespace().enumerate().map(|(at, old)| if at == index { new } else { old });
    format!("{}{}", &line[..line.len() - line.trim_start().len()], words.collect::<Vec<_>>().join(" "))
}
