//! The fields of an index that a request reads. After FT.ALTER, only a request that reads a new field waits for it.

use crate::definition::Kind;
use crate::query::{Fields, Node};
use crate::request::{Origin, Request};

impl Request {
    /// Returns how many fields of the schema, from the first on, have to be indexed for this request.
    pub fn fields_needed(&self) -> usize {
        let last_text = |searched: Fields| {
            let is_searched =
                |kind: &Kind| matches!(kind, Kind::Text { nth, .. } if searched >> nth & 1 == 1);
            self.definition.fields.iter().rposition(|field| is_searched(&field.kind))
        };
        let (mut texts, mut last) = (0, None);
        for node in &self.query.nodes {
            match node {
                Node::Word { fields, .. } | Node::Words { fields, .. } => texts |= fields,
                Node::Tags { field, .. }
                | Node::TagPattern { field, .. }
                | Node::Range { field, .. }
                | Node::Circle { field, .. }
                | Node::Missing(field) => last = last.max(Some(*field)),
                Node::All | Node::Nothing | Node::Near { .. } | Node::Keys(_) => {}
                Node::And(..) | Node::Or(_) | Node::Not(_) | Node::Optional(_) | Node::Weighted(..) => {}
            }
        }
        let origins = self.origins.iter().chain(self.returned.listed.iter().map(|(_, origin)| origin));
        let numbers =
            origins.filter_map(|origin| if let Origin::Number(field) = origin { Some(*field) } else { None });
        let vectors = self.query.probes.iter().map(|probe| probe.field);
        numbers.chain(vectors).chain(last).chain(last_text(texts)).max().map_or(0, |field| field + 1)
    }
}
