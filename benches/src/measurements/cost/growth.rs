//! Does the cost of a command grow with what it does not touch, or with the square of what it does? `growth.txt` has the cases.

use crate::options::{decimal, positive};
use crate::programs::chosen;
use crate::servers::{connect, cpu_us_of, send_all, setup, wait_for};
use crate::table::{figure, head, thousands};
use crate::{Outcome, demand};
use ringslot_tests::client::Client;
use ringslot_tests::process::raise_open_files;
use ringslot_tests::server::Server;
use std::time::{Duration, Instant};

/// The cost of commands at N and 10 N arguments, elements, keys and clients
///
/// The growth is the CPU time of a call at 10 N over that at N. It should be 10 for arguments, and 1 for all else. The cases
/// that grow more than --most times as much are shown, and make this fail.
#[derive(clap::Args)]
pub struct Options {
    /// Measure redis-server, or the server that RINGSLOT_REFERENCE names
    #[arg(long)]
    reference: bool,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 4, value_parser = positive)]
    cores: usize,
    /// N for arguments, elements and keys. For clients it is a tenth of that
    #[arg(long, default_value_t = 5000, value_parser = positive)]
    size: usize,
    /// Only the cases that have this text in their preparation or their commands
    #[arg(long, default_value = "")]
    only: String,
    /// By which factor a growth may exceed what it should be
    #[arg(long, default_value_t = 3.0, value_parser = decimal)]
    most: f64,
    /// Show all cases
    #[arg(long)]
    all: bool,
}

/// For how long a call is repeated in each round.
const ROUND: Duration = Duration::from_millis(4);
const ROUNDS: usize = 3;
/// How many calls are sent together. The time of a single one would be mostly that of the kernel.
const DEPTH: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Grows {
    Arguments,
    Data,
    Clients { are_gone: bool },
}

/// A line with `=`, and the lines that are measured after its preparation.
struct Section<'a> {
    title: &'a str,
    grows: Grows,
    preparation: &'a str,
    calls: Vec<&'a str>,
}

fn sections(text: &str) -> Vec<Section<'_>> {
    let mut all = Vec::new();
    for paragraph in text.split("\n\n").filter(|paragraph| !paragraph.starts_with('#')) {
        let calls: Vec<&str> = paragraph.lines().filter(|line| !line.starts_with('=')).collect();
        for title in paragraph.lines().filter_map(|line| line.strip_prefix("= ")) {
            let (kind, preparation) = title.split_once(": ").expect("a title has a colon");
            let grows = match kind {
                "arguments" => Grows::Arguments,
                "elements" | "keys" => Grows::Data,
                "clients" | "gone" => Grows::Clients { are_gone: kind == "gone" },
                _ => panic!("{kind} cannot grow"),
            };
            all.push(Section { title, grows, preparation, calls: calls.clone() });
        }
    }
    all
}

/// Returns the commands of a line, in which what stands in brackets is repeated `times` times.
fn commands(line: &str, times: usize) -> Vec<Vec<String>> {
    let mut text = String::new();
    for (at, part) in line.split(['[', ']']).enumerate() {
        match at % 2 {
            0 => text.push_str(part),
            _ => {
                let end = if part.ends_with(',') { "" } else { " " };
                text.extend((1..=times).map(|number| part.replace('#', &number.to_string()) + end));
            }
        }
    }
    let words = |command: &str| {
        command
            .split_whitespace()
            .map(|word| word.replace('~', " ").replace('«', "[").replace('»', "]"))
            .collect()
    };
    text.split(';').map(words).collect()
}

fn send(client: &mut Client, commands: &[Vec<String>]) {
    send_all(client, 1000, commands.iter().map(|command| command.iter().collect()));
}

/// Returns whether a command of a preparation blocks its client.
fn blocks(command: &str) -> bool {
    command.starts_with("BLPOP") || command.contains(" BLOCK 0")
}

/// Connects clients that send the preparation. Returns those that stay.
fn bystanders(server: &Server, preparation: &str, count: usize, are_gone: bool) -> Vec<Client> {
    let bystander = |number: usize| {
        let mut client = connect(server);
        for command in commands(&preparation.replace('#', &number.to_string()), 0) {
            client.send(&command).expect("the server reads");
            if !blocks(preparation) {
                client.read_bytes().expect("a reply");
            }
        }
        client
    };
    let mut clients: Vec<Client> = (0..count).map(bystander).collect();
    if blocks(preparation) {
        wait_for(server, "INFO clients", &format!("blocked_clients:{count}\r"));
    }
    if are_gone {
        clients.clear();
        wait_for(server, "INFO clients", "connected_clients:2\r");
    }
    clients
}

/// Returns the least CPU time that each call of a section has taken in a round, in microseconds.
fn costs(server: &Server, section: &Section<'_>, size: usize) -> Vec<f64> {
    let mut client = connect(server);
    let mut _others = Vec::new();
    let (preparation, blocked) = section.preparation.split_once(" & ").unwrap_or((section.preparation, ""));
    let prepare = |client: &mut Client| send(client, &commands(&format!("FLUSHALL ; {preparation}"), size));
    match section.grows {
        Grows::Arguments => {}
        Grows::Data => {
            prepare(&mut client);
            _others = bystanders(server, blocked, usize::from(blocks(blocked)), false);
        }
        Grows::Clients { are_gone } => _others = bystanders(server, section.preparation, size / 10, are_gone),
    }
    let is_once = section.grows == Grows::Arguments;
    let depth = if is_once { 1 } else { DEPTH };
    let mut round = |pipeline: &[Vec<String>]| {
        if is_once {
            prepare(&mut client);
        }
        let (cpu_us, calls) = cpu_us_of(server, || {
            let (start, mut calls) = (Instant::now(), 0.0);
            while calls == 0.0 || !is_once && start.elapsed() < ROUND {
                send(&mut client, pipeline);
                calls += depth as f64;
            }
            calls
        });
        cpu_us / calls
    };
    let least = |line: &&str| {
        let pipeline = commands(&vec![*line; depth].join(";"), size);
        (0..ROUNDS).map(|_| round(&pipeline)).fold(f64::INFINITY, f64::min)
    };
    section.calls.iter().map(least).collect()
}

pub fn run(options: Options) -> Outcome {
    let program = chosen(options.reference)?;
    let _files = raise_open_files(options.size as u64 + 1000)?;
    println!("N is {}.\n", thousands(options.size as f64));
    println!("{}", head("what grows | commands", "µs at N | µs at 10 N | growth"));
    let (mut cases, mut above) = (0, 0);
    for mut section in sections(include_str!("growth.txt")) {
        section.calls.retain(|call| call.contains(&options.only) || section.title.contains(&options.only));
        if section.calls.is_empty() {
            continue;
        }
        let [small, large] = [options.size, 10 * options.size]
            .map(|size| costs(&setup(&program, options.cores).start(), &section, size));
        let allowed = options.most * if section.grows == Grows::Arguments { 10.0 } else { 1.0 };
        for ((call, small), large) in section.calls.iter().zip(small).zip(large) {
            let is_above = large > allowed * small;
            (cases, above) = (cases + 1, above + usize::from(is_above));
            if is_above || options.all {
                let [small, large, growth] = [small, large, large / small].map(figure);
                println!("| `{}` | `{call}` | {small} | {large} | {growth} |", section.title);
            }
        }
    }
    println!("\n{above} of {cases} cases grow too much.");
    demand(above == 0, "A cost grows more than it should.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stands_in_brackets_is_repeated() {
        assert_eq!(
            commands("MSET [k# a~b] ; DBSIZE", 2),
            [&["MSET", "k1", "a b", "k2", "a b"][..], &["DBSIZE"]]
        );
        assert_eq!(commands("A id=([#,]0)", 2), [["A", "id=(1,2,0)"]]);
    }

    #[test]
    fn every_command_on_series_and_arrays_is_measured() {
        let all = sections(include_str!("growth.txt"));
        let calls = all.iter().flat_map(|section| &section.calls).flat_map(|call| commands(call, 1));
        let measured = Vec::from_iter(calls.filter_map(|call| Some(call.first()?.to_lowercase())));
        // Only other nodes send TS._PART.
        let is_wanted =
            |name: &&str| (name.starts_with("ts.") || name.starts_with("ar")) && *name != "ts._part";
        let wanted = Vec::from_iter(::commands::TABLE.rows().map(|row| row.name).filter(is_wanted));
        let missing = Vec::from_iter(wanted.iter().filter(|name| !measured.iter().any(|it| it == *name)));
        assert!(wanted.len() > 30 && missing.is_empty(), "growth.txt lacks {missing:?}");
    }

    #[test]
    fn titles_in_a_row_have_the_same_calls() {
        let all = sections("# text\n\n= keys: A\n= gone: B\nC\n\n= arguments: D\nE\nF\n");
        let parts: Vec<_> = all.iter().map(|one| (one.grows, one.preparation, one.calls.join(" "))).collect();
        let gone = Grows::Clients { are_gone: true };
        assert_eq!(
            parts,
            [(Grows::Data, "A", "C".into()), (gone, "B", "C".into()), (Grows::Arguments, "D", "E F".into())]
        );
    }
}
