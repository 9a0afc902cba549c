//! Runs a cluster with `config-cluster`, and changes directives and libraries on any node while hosts crash, are cut off, and have
//! wrong clocks and failing disks.
//!
//! 1. In the end, all nodes have the same directives and the same libraries.
//! 2. A library whose load was confirmed is there, also if its node has crashed right after the reply. One whose deletion was is not.
//! 3. A load without a reply may have reached only its own shard. So it is repeated in the end, as a client would.

use super::{Fleet, SECOND_US};
use crate::model::Answer;
use std::collections::BTreeMap;

/// How long the nodes may take to agree when the cluster is healthy again, microseconds.
const AGREEMENT_US: u64 = 15 * SECOND_US;

fn library(name: &str, version: u64) -> String {
    format!(
        "#!lua name={name}\nredis.register_function{{function_name='{name}', callback=function() return {version} end, flags={{'no-writes'}}}}"
    )
}

impl Fleet {
    /// Runs the cluster with faults and with changes of directives and libraries.
    pub(super) fn live_with_shared_settings(&mut self, seconds: u64) -> Result<(), String> {
        (self.settings.secret, self.settings.others) = (self.new_secret(), &[("config-cluster", "yes")]);
        self.start_all();
        self.form()?;
        self.start_writers(160_000);
        // Whether each library has to exist, with the host that has loaded it.
        let (mut promised, mut unanswered) = (BTreeMap::new(), Vec::new());
        let end = self.world.now_us() + seconds * SECOND_US;
        while self.world.now_us() < end {
            self.some_fault()?;
            (0..4).for_each(|_| unanswered.extend(self.change_settings(&mut promised)));
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        let primary = self.owner_of(0).ok_or("nobody serves the first slot")?;
        for name in unanswered {
            self.text(primary, &["FUNCTION", "LOAD", "REPLACE", &library(&name, 0)])?;
        }
        self.pass(AGREEMENT_US)?;
        self.check_settings(&promised)?;
        self.final_checks()
    }

    /// On a random node: changes a directive and a library that all nodes change, and loads or deletes another library. Returns the
    /// name of that if its load gets no reply.
    fn change_settings(&mut self, promised: &mut BTreeMap<String, (bool, usize)>) -> Option<String> {
        let (host, number) = (self.any_host(), self.random(1 << 30));
        if !self.hosts[host].is_up() {
            return None;
        }
        let _ = self.ask(host, &["CONFIG", "SET", "slowlog-max-len", &number.to_string()]);
        let _ = self.ask(host, &["FUNCTION", "LOAD", "REPLACE", &library("contested", number)]);
        // Another node may not have heard of the library yet, and its clock may be behind.
        let own =
            promised.iter().find(|(_, promise)| **promise == (true, host)).map(|(name, _)| name.clone());
        let old = own.filter(|_| self.random(3) == 0);
        let name = old.clone().unwrap_or_else(|| format!("l{number}"));
        let answer = match old {
            Some(_) => self.ask(host, &["FUNCTION", "DELETE", &name]),
            None => self.ask(host, &["FUNCTION", "LOAD", &library(&name, 0)]),
        };
        let is_in_doubt = answer.is_err() || self.hosts[host].has_met_disk_fault(&self.world);
        let unanswered = (is_in_doubt && old.is_none()).then(|| name.clone());
        match answer {
            Ok(Answer::Error(_)) => {}
            Ok(_) if !is_in_doubt => _ = promised.insert(name, (old.is_none(), host)),
            _ => _ = promised.remove(&name),
        }
        if self.hosts[host].is_up() && self.random(16) == 0 {
            self.crash(host, self.any_crash());
        }
        unanswered
    }

    fn check_settings(&mut self, promised: &BTreeMap<String, (bool, usize)>) -> Result<(), String> {
        for question in [&["CONFIG", "GET", "slowlog-max-len"], &["FUNCTION", "LIST", "WITHCODE"]] {
            let first = self.ask(0, question)?;
            for host in 1..self.hosts.len() {
                let other = self.ask(host, question)?;
                if other != first {
                    return Err(format!(
                        "hosts 0 and {host} answer {question:?} with {first:?} and {other:?}"
                    ));
                }
            }
        }
        for (name, &(exists, _)) in promised {
            if (self.ask(0, &["FCALL_RO", name, "0"])? == Answer::Integer(0)) != exists {
                return Err(format!(
                    "the confirmed {} of {name} is lost",
                    if exists { "load" } else { "deletion" }
                ));
            }
            self.summary.promises_checked += 1;
        }
        Ok(())
    }
}
