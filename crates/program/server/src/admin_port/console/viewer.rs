//! What the console knows for one login, and when it asks the nodes again.
//!
//! The requests of a login take turns, so that several open pages cost no more questions than one. Costly figures are asked
//! for only when a page wants them, and last longer. In a large cluster all figures last longer.

use super::peers::{Peers, ask_here};
use super::recorder::Records;
use super::rights::{Identity, KeyRights};
use crate::admin_port::turns::Turns;
use crate::admin_port::{Client, Node};
use console::advice::{Adviser, Finding};
use console::browser::value::Lookup;
use console::browser::{Owners, Search};
use console::clients::{self, Clients};
use console::directives::{self, Directives};
use console::history::{Archive, History};
use console::keys::{self, Keys};
use console::rates::RateMeter;
use console::service::Service;
use console::slots::{self, SlotMeter};
use console::timeline::Event;
use console::{Answer, Call, Command, call, nodes};
use futures_lite::future::zip;
use runtime::clock;
use serde::Serialize;
use std::cell::RefCell;
use std::collections::HashMap;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

/// For how long figures last, in milliseconds.
const NODES_LAST: u64 = 1000;
const HISTORY_LASTS: u64 = 3500;
const KEYS_LAST: u64 = 3500;
const SLOTS_LAST: u64 = 9500;
const CLIENTS_LAST: u64 = 3500;
const DIRECTIVES_LAST: u64 = 9500;
const FAILURE_LASTS: u64 = 5500;
/// Figures last at least so long for each node, and a list of clients for each client, in milliseconds.
const FOR_EACH_NODE: u64 = 40;
const FOR_EACH_CLIENT: u64 = 3;
/// The time for the answers about the nodes, and for those about another subject. A request may need both.
const NODES_WITHIN: Duration = Duration::from_millis(1500);
const OTHERS_WITHIN: Duration = Duration::from_secs(3);
/// A page of a search begins no step after this time, and waits so long for the answer to a step.
const SEARCH_FOR: Duration = Duration::from_millis(500);
const STEP_WITHIN: Duration = Duration::from_secs(2);
/// How many events come with the nodes.
const LATEST_EVENTS: usize = 5;

/// What a page asks for. Some subjects may name a node by its id.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Subject {
    Nodes,
    Timeline,
    History(Option<String>),
    Slots,
    Keys,
    Clients(Option<String>),
}

/// The console of one login.
pub struct Viewer {
    pub identity: Rc<Identity>,
    node: Rc<Node>,
    peers: Rc<Peers>,
    turns: Turns,
    known: RefCell<Known>,
}

#[derive(Default)]
struct Known {
    nodes: Rc<[nodes::Node]>,
    findings: Vec<Finding>,
    adviser: Adviser,
    rates: RateMeter,
    directives: Directives,
    /// Until when the directives last, on the monotonic clock.
    directives_until_ms: u64,
    history: History,
    slots: SlotMeter,
    /// Until when the figures of a subject last, on the monotonic clock, and the result if it is kept.
    fresh: HashMap<Subject, (u64, Json)>,
}

#[derive(Serialize)]
struct Overview<'a> {
    is_cluster: bool,
    nodes: &'a [nodes::Node],
    findings: &'a [Finding],
    /// A standalone node has none.
    service: Option<Service>,
    directives: &'a Directives,
    events: Vec<&'a Event>,
}

impl Viewer {
    pub fn new(identity: Identity, node: Rc<Node>, peers: Rc<Peers>) -> Viewer {
        Viewer { identity: Rc::new(identity), node, peers, turns: Turns::new(1), known: RefCell::default() }
    }

    /// Returns the JSON of a subject. Fails with a sentence if the user may not see the nodes, or if there is no answer.
    pub async fn json(&self, subject: Subject, client: &Client, records: &Records) -> Json {
        let Records { timeline, archive } = records;
        let _turn = self.turns.take().await;
        let nodes = self.nodes(client).await?;
        match &subject {
            Subject::Nodes => {
                let (known, timeline) = (self.known.borrow(), timeline.borrow());
                let events = timeline.events().take(LATEST_EVENTS).collect();
                let is_cluster = self.node.config().cluster_enabled();
                Ok(to_json(&Overview {
                    is_cluster,
                    nodes: &nodes,
                    findings: &known.findings,
                    service: is_cluster.then(|| Service::of(&nodes)),
                    directives: &known.directives,
                    events,
                }))
            }
            Subject::Timeline => Ok(to_json(&timeline.borrow().events().collect::<Vec<_>>())),
            Subject::History(only) => Ok(self.history(client, &nodes, only.as_deref(), archive).await),
            Subject::Slots => self.kept(&subject, self.slots(client, &nodes)).await,
            Subject::Keys => self.kept(&subject, self.keys(client, &nodes)).await,
            Subject::Clients(id) => {
                let is_meant = |node: &&nodes::Node| {
                    id.as_ref().map_or(node.way == nodes::Way::Here, |id| node.id == *id)
                };
                let node = nodes.iter().find(is_meant).ok_or("There is no such node.")?;
                self.kept(&subject, self.clients(client, node)).await
            }
        }
    }

    /// Returns the JSON of a page of a search. Nothing of it is kept.
    pub async fn search(&self, mut search: Search, client: &Client) -> Json {
        let _turn = self.turns.take().await;
        if search.needs_new_nodes() {
            self.known.borrow_mut().fresh.remove(&Subject::Nodes);
        }
        let (nodes, config) = (self.nodes(client).await?, self.node.config());
        let (owners, rights) =
            (Owners::new(config.cluster_enabled(), &nodes), KeyRights::of(client, &config)?);
        let until_us = clock::mono_us() + SEARCH_FOR.as_micros() as u64;
        while let Some((node, question)) = search.poll_question(&owners, &rights)? {
            search.handle_answer(node, &self.ask_one(client, node, question).await, &rights);
            if clock::mono_us() >= until_us {
                break;
            }
        }
        Ok(to_json(&search.finish()))
    }

    /// Returns the JSON of a key with the beginning of its value. Nothing of it is kept.
    pub async fn value(&self, lookup: Lookup, client: &Client) -> Json {
        let _turn = self.turns.take().await;
        let (nodes, config) = (self.nodes(client).await?, self.node.config());
        let rights = KeyRights::of(client, &config)?;
        let (node, question) = lookup.question(&Owners::new(config.cluster_enabled(), &nodes), &rights)?;
        Ok(to_json(&lookup.read(node, &self.ask_one(client, node, question).await, &rights)?))
    }

    /// Forgets the figures whose time is over, and returns the nodes.
    async fn nodes(&self, client: &Client) -> Result<Rc<[nodes::Node]>, String> {
        let now_ms = clock::mono_us() / 1000;
        self.known.borrow_mut().fresh.retain(|_, (until_ms, _)| *until_ms > now_ms);
        if !self.is_fresh(&Subject::Nodes) {
            let is_cluster = self.node.config().cluster_enabled();
            let listing = ask_here(client, &[call(nodes::first_question(is_cluster))]).await;
            let mut nodes = nodes::list(is_cluster, &listing).map_err(|reason| {
                let advice = Finding::of_refusal("", &reason).map(|it| format!(" {}", it.advice()));
                format!(
                    "The node does not tell which nodes there are: {}.{}",
                    reason.trim_end_matches('.'),
                    advice.unwrap_or_default()
                )
            })?;
            let questions = |node: &nodes::Node| node.questions(is_cluster).into_iter().map(call).collect();
            let asking = self.peers.ask_all((client, &self.identity), &nodes, NODES_WITHIN, questions);
            let (answers, ()) = zip(asking, self.compare_directives(client, &nodes)).await;
            nodes::handle_answers(&mut nodes, &answers);
            let (known, now_ms) = (&mut *self.known.borrow_mut(), clock::mono_us() / 1000);
            known.rates.handle_nodes(now_ms, &mut nodes);
            known.findings = known.adviser.handle_nodes(now_ms, is_cluster, &nodes, &known.directives);
            known.nodes = nodes.into();
            known.note(Subject::Nodes, NODES_LAST, Ok(Vec::new()));
        }
        Ok(Rc::clone(&self.known.borrow().nodes))
    }

    /// Compares the directives of the nodes of a cluster, if the last comparison is old.
    async fn compare_directives(&self, client: &Client, nodes: &[nodes::Node]) {
        let now_ms = clock::mono_us() / 1000;
        if !self.node.config().cluster_enabled() || now_ms < self.known.borrow().directives_until_ms {
            return;
        }
        let names: Vec<&str> = config::TABLE.iter().filter(|it| it.is_shared()).map(|it| it.name).collect();
        let question = |_: &nodes::Node| vec![directives::question(&names)];
        let answers = self.peers.ask_all((client, &self.identity), nodes, NODES_WITHIN, question).await;
        let mut known = self.known.borrow_mut();
        known.directives = Directives::compare(&names, nodes, &answers);
        known.directives_until_ms = now_ms + DIRECTIVES_LAST.max(10 * nodes.len() as u64 * FOR_EACH_NODE);
    }

    async fn history(
        &self,
        client: &Client,
        nodes: &[nodes::Node],
        only: Option<&str>,
        archive: &RefCell<Archive>,
    ) -> Vec<u8> {
        if !self.is_fresh(&Subject::History(None)) {
            let now_ms = clock::unix_ms();
            let answers =
                self.ask(client, nodes, |node| self.known.borrow().history.questions(now_ms, node)).await;
            let mut known = self.known.borrow_mut();
            if client.may(&[b"STATSHISTORY"]) {
                known.history.complete(&archive.borrow());
            }
            known.history.handle_answers(now_ms, nodes, &answers);
            known.note(Subject::History(None), HISTORY_LASTS, Ok(Vec::new()));
        }
        to_json(&self.known.borrow().history.series(clock::unix_ms(), nodes, only))
    }

    async fn slots(&self, client: &Client, nodes: &[nodes::Node]) -> Renewed {
        let answers = self.ask(client, nodes, slots::questions).await;
        let slots = self.known.borrow_mut().slots.handle_answers(clock::mono_us() / 1000, nodes, &answers);
        // The load needs a second look.
        Ok((to_json(&slots), if slots.load.is_some() { SLOTS_LAST } else { NODES_LAST }))
    }

    async fn keys(&self, client: &Client, nodes: &[nodes::Node]) -> Renewed {
        let answers = self.ask(client, nodes, keys::questions).await;
        let config = self.node.config();
        let keys = Keys::read(nodes, &answers, &KeyRights::of(client, &config)?, self.identity.sees_values);
        Ok((to_json(&keys), KEYS_LAST))
    }

    async fn clients(&self, client: &Client, node: &nodes::Node) -> Renewed {
        let refusal = |reason| format!("The clients of {} are not listed: {reason}.", node.address);
        let question = clients::question(node).map_err(refusal)?;
        let answers = self.ask(client, std::slice::from_ref(node), |_| vec![question]).await;
        let clients = Clients::read(&answers[0]).map_err(refusal)?;
        Ok((to_json(&clients), CLIENTS_LAST.max(clients.count as u64 * FOR_EACH_CLIENT)))
    }

    /// Returns the JSON of a subject while it lasts. After that, `renew` makes a new one.
    async fn kept(&self, subject: &Subject, renew: impl Future<Output = Renewed>) -> Json {
        if !self.is_fresh(subject) {
            let (json, lasts_ms) = match renew.await {
                Ok((json, lasts_ms)) => (Ok(json), lasts_ms),
                Err(reason) => (Err(reason), FAILURE_LASTS),
            };
            self.known.borrow_mut().note(subject.clone(), lasts_ms, json);
        }
        self.known.borrow().fresh[subject].1.clone()
    }

    async fn ask(
        &self,
        client: &Client,
        nodes: &[nodes::Node],
        questions: impl Fn(&nodes::Node) -> Vec<Command>,
    ) -> Vec<Answer> {
        let calls = |node: &nodes::Node| questions(node).into_iter().map(call).collect();
        self.peers.ask_all((client, &self.identity), nodes, OTHERS_WITHIN, calls).await
    }

    async fn ask_one(&self, client: &Client, node: &nodes::Node, question: Call) -> Answer {
        let (nodes, calls) = (std::slice::from_ref(node), |_: &nodes::Node| vec![question.clone()]);
        self.peers.ask_all((client, &self.identity), nodes, STEP_WITHIN, calls).await.remove(0)
    }

    fn is_fresh(&self, subject: &Subject) -> bool {
        self.known.borrow().fresh.contains_key(subject)
    }
}

/// JSON, or a sentence that says why there is none.
pub type Json = Result<Vec<u8>, String>;
/// New JSON with the milliseconds for which it lasts, or why there is none.
type Renewed = Result<(Vec<u8>, u64), String>;

impl Known {
    fn note(&mut self, subject: Subject, lasts_ms: u64, json: Json) {
        let lasts_ms = lasts_ms.max(self.nodes.len() as u64 * FOR_EACH_NODE);
        self.fresh.insert(subject, (clock::mono_us() / 1000 + lasts_ms, json));
    }
}

fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("JSON can hold all figures")
}
