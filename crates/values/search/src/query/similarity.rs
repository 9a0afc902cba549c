//! What stands behind `=>`: KNN, and the attributes of a clause.

use super::scanner::Parser;
use super::{Id, Nearest, Node, Probe};
use crate::arguments::{keyword, parse_count};
use crate::definition::{Field, Kind, parse_epsilon};
use crate::error::{Error, Result, shown};
use crate::limits::ROWS;
use crate::value::parse_number;
use vectors::BadVector;

fn parse_truth(text: &[u8]) -> Option<bool> {
    ["FALSE", "TRUE"].iter().position(|word| *word == keyword(text)).map(|at| at == 1)
}

fn invalid(name: &str) -> Error {
    Error::new(format_args!("Invalid attribute {}", shown(name.as_bytes())))
}

impl Parser<'_> {
    /// Takes the parameter that has a vector. Returns the number of its probe.
    pub(super) fn probe(&mut self, number: usize, field: &Field) -> Result<usize> {
        let Kind::Vector { space, .. } = &field.kind else { return Err(self.wrong_type(field, "VECTOR")) };
        self.expect("$")?;
        let blob = self.parameter()?;
        let vector = space.from_blob(blob).map_err(|bad| {
            let why = match bad {
                BadVector::Length => {
                    format!(
                        "blob size ({}) does not match index's expected size ({})",
                        blob.len(),
                        space.blob_len()
                    )
                }
                BadVector::NotFinite | BadVector::OutOfRange => "has a number out of range".into(),
            };
            Error::new(format_args!("Error parsing vector similarity query: query vector {why}"))
        })?;
        self.query.probes.push(Probe { field: number, vector, name: None, epsilon: None });
        Ok(self.query.probes.len() - 1)
    }

    /// Parses `[KNN k @field $vector ..]`, and the attributes behind it.
    pub(super) fn nearest(&mut self) -> Result<()> {
        self.expect("[")?;
        self.expect("KNN")?;
        let k = self.parsed(parse_count)?;
        ROWS.check(k)?;
        let (number, field) = self.known_field()?;
        let probe = self.probe(number, field)?;
        self.query.probes[probe].name = Some([b"__", &field.name[..], b"_score"].concat());
        let ef = match field.kind {
            Kind::Vector { graph: Some(graph), .. } => Some(graph.ef_runtime),
            _ => None,
        };
        let mut nearest = Nearest { probe, k, ef };
        while !self.take("]") {
            let name = keyword(&self.word()?);
            self.nearest_option(&name, &mut nearest)?;
        }
        if self.take("=>") {
            self.expect("{")?;
            while let Some(name) = self.attribute_name()? {
                self.nearest_option(&name, &mut nearest)?;
            }
        }
        self.query.nearest = Some(nearest);
        Ok(())
    }

    fn nearest_option(&mut self, name: &str, nearest: &mut Nearest) -> Result<()> {
        match name {
            "AS" | "YIELD_DISTANCE_AS" => {
                self.query.probes[nearest.probe].name = Some(self.value()?.to_vec())
            }
            "EF_RUNTIME" => nearest.ef = nearest.ef.and(Some(self.parsed(parse_count)?)),
            "HYBRID_POLICY" => match keyword(self.value()?).as_str() {
                "ADHOC_BF" => nearest.ef = None,
                "BATCHES" => {}
                _ => return Err(Error::new("invalid hybrid policy was given")),
            },
            // These trade exactness for speed in Redis. Here the answer is that of their most exact setting.
            "BATCH_SIZE" | "EPSILON" | "SHARD_K_RATIO" => _ = self.parsed(parse_number)?,
            _ => return Err(invalid(name)),
        }
        Ok(())
    }

    /// Takes `$name:`, or the `}` behind the last attribute.
    fn attribute_name(&mut self) -> Result<Option<String>> {
        self.take(";");
        if self.take("}") {
            return Ok(None);
        }
        self.expect("$")?;
        let name = keyword(&self.word()?);
        self.expect(":")?;
        Ok(Some(name))
    }

    /// Parses what follows `=>{`, and returns the clause with these attributes.
    pub(super) fn attributes(&mut self, clause: Option<Id>) -> Result<Option<Id>> {
        let mut weight = None;
        let target = clause.map(|id| self.split_parameters.get(&id).copied().unwrap_or(id));
        while let Some(name) = self.attribute_name()? {
            let value = self.value()?;
            let bad = || Error::bad_value(&name, value);
            match (name.as_str(), target.map(|id| &mut self.query.nodes[id])) {
                ("WEIGHT", _) => {
                    weight =
                        Some(parse_number(value).filter(|n| n.is_finite() && *n >= 0.0).ok_or_else(bad)?);
                }
                ("SLOP", node) => {
                    let slop = if value == b"-1" { None } else { Some(parse_count(value).ok_or_else(bad)?) };
                    if let Some(Node::And(_, proximity)) = node {
                        proximity.slop = slop;
                    }
                }
                ("INORDER", node) => {
                    let in_order = parse_truth(value).ok_or_else(bad)?;
                    if let Some(Node::And(_, proximity)) = node {
                        proximity.in_order = in_order;
                    }
                }
                ("PHONETIC", _) if parse_truth(value).ok_or_else(bad)? => {
                    return Err(Error::unsupported("$phonetic"));
                }
                ("PHONETIC", _) => {}
                ("YIELD_DISTANCE_AS", Some(Node::Near { probe, .. })) => {
                    self.query.probes[*probe].name = Some(value.to_vec());
                }
                ("EPSILON", Some(Node::Near { probe, .. })) => {
                    self.query.probes[*probe].epsilon = Some(parse_epsilon(value).ok_or_else(bad)?);
                }
                _ => return Err(invalid(&name)),
            }
        }
        match (clause, weight) {
            (Some(clause), Some(weight)) => self.add(Node::Weighted(clause, weight)).map(Some),
            _ => Ok(clause),
        }
    }
}
