//! How the rows of an answer are written.

use crate::Family;
use crate::pipeline::Row;
use crate::value::Value;
use resp::{Reply, Segments};

/// How rows are written.
#[derive(Debug)]
pub(crate) enum Layout {
    Hits(Hits),
    Rows(Vec<Property>),
    /// FT.HYBRID, whose reply has the same shape in both protocols.
    Fused(Vec<Property>),
}

/// What FT.SEARCH writes behind each key, with the columns that have it.
#[derive(Debug)]
pub(crate) struct Hits {
    pub score: Option<usize>,
    pub payload: Option<usize>,
    pub sort_key: Option<usize>,
    /// Redis marks a number as a string if it returns the whole hash.
    pub sort_key_is_text: bool,
    pub has_content: bool,
    /// Each name that RETURN gives to a distance, with the name in the query. Valkey writes the latter.
    pub distance_names: Vec<(Vec<u8>, Vec<u8>)>,
}

/// A column that FT.AGGREGATE or FT.HYBRID writes.
#[derive(Debug)]
pub(crate) struct Property {
    pub name: Vec<u8>,
    pub column: usize,
    /// A field that a document lacks is left out, but a result that is null is written.
    pub shows_null: bool,
}

impl Layout {
    /// Returns the reply that has these `count` rows. The reply of a cursor is the first element of an array of two.
    pub fn frame(
        &self,
        family: Family,
        mut rows: Reply,
        count: usize,
        total: u64,
        is_batch: bool,
        spent_ns: u64,
    ) -> Segments {
        let (total, mut head) = (total.min(i64::MAX as u64) as i64, Reply::new(rows.protocol()));
        if is_batch {
            head.array(2);
        }
        if let Layout::Fused(_) = self {
            head.map(4);
            head.simple("total_results");
            head.integer(total);
            head.simple("results");
            head.array(count);
            rows.simple("warnings");
            rows.array(0);
            rows.simple("execution_time");
            rows.double_text((spent_ns as f64 / 1e6).to_string().as_bytes());
        } else if has_maps(family, &rows) {
            head.map(5);
            head.simple("attributes");
            head.array(0);
            head.simple("format");
            head.simple("STRING");
            head.simple("results");
            head.array(count);
            rows.simple("total_results");
            rows.integer(total);
            rows.simple("warning");
            rows.array(0);
        } else {
            head.array(1 + count * self.elements());
            head.integer(total);
        }
        let mut whole = rows.take_segments();
        whole.prepend(head.as_bytes().expect("nothing is spliced"));
        whole
    }

    /// Returns how many elements a row has.
    fn elements(&self) -> usize {
        match self {
            Layout::Hits(hits) => {
                1 + [hits.score, hits.payload, hits.sort_key].iter().flatten().count()
                    + usize::from(hits.has_content)
            }
            Layout::Rows(_) | Layout::Fused(_) => 1,
        }
    }

    /// Writes the elements of a row: for Redis in RESP3 as a map, and else one after the other.
    pub fn write(&self, family: Family, row: &Row, reply: &mut Reply) {
        let is_wrapped = has_maps(family, reply) && !matches!(self, Layout::Fused(_));
        if is_wrapped {
            reply.map(self.elements() + 1);
        }
        match self {
            Layout::Hits(hits) => hits.write(family, row, reply),
            Layout::Rows(properties) => write_content(family, properties, row, reply),
            Layout::Fused(properties) => write_pairs(family, properties, row, reply),
        }
        if is_wrapped {
            reply.simple("values");
            reply.array(0);
        }
    }
}

impl Hits {
    fn write(&self, family: Family, row: &Row, reply: &mut Reply) {
        label(family, "id", reply);
        reply.bulk(&row.key);
        if let Some(column) = self.score {
            label(family, "score", reply);
            let score = row.value(column).number().unwrap_or(0.0).to_string().to_lowercase();
            match family {
                Family::Redis => reply.double_text(score.as_bytes()),
                Family::Valkey => reply.bulk(score.as_bytes()),
            }
        }
        if let Some(column) = self.payload {
            label(family, "payload", reply);
            write_value(family, row.value(column), reply);
        }
        if let Some(column) = self.sort_key {
            label(family, "sortkey", reply);
            let is_text = self.sort_key_is_text && family == Family::Redis;
            let is_number = matches!(row.value(column), Value::Number(_)) && !is_text;
            match row.value(column).text() {
                Some(text) => reply.bulk(&[if is_number { b"#" } else { b"$" }, &text[..]].concat()),
                None => reply.null(),
            }
        }
        if self.has_content && family == Family::Valkey {
            reply.array(2 * row.fields.iter().count());
            for (name, value) in row.fields.iter() {
                let own_name = self.distance_names.iter().find(|(alias, _)| alias == name);
                reply.bulk(own_name.map_or(name, |(_, own_name)| own_name));
                reply.bulk(value);
            }
        } else if self.has_content {
            write_content(family, &[], row, reply);
        }
    }
}

pub(crate) fn has_maps(family: Family, reply: &Reply) -> bool {
    family == Family::Redis && reply.is_resp3()
}

/// Begins so many names with their values.
pub(crate) fn begin_pairs(family: Family, reply: &mut Reply, count: usize) {
    match family {
        Family::Redis => reply.map(count),
        Family::Valkey => reply.array(2 * count),
    }
}

fn label(family: Family, name: &str, reply: &mut Reply) {
    if has_maps(family, reply) {
        reply.simple(name);
    }
}

fn write_content(family: Family, properties: &[Property], row: &Row, reply: &mut Reply) {
    label(family, "extra_attributes", reply);
    write_pairs(family, properties, row, reply);
}

fn write_pairs(family: Family, properties: &[Property], row: &Row, reply: &mut Reply) {
    let shown = properties
        .iter()
        .filter(|property| property.shows_null || *row.value(property.column) != Value::Null);
    let fields =
        row.fields.iter().filter(|(name, _)| !properties.iter().any(|property| property.name == *name));
    begin_pairs(family, reply, shown.clone().count() + fields.clone().count());
    for property in shown {
        reply.bulk(&property.name);
        write_value(family, row.value(property.column), reply);
    }
    for (name, value) in fields {
        reply.bulk(name);
        reply.bulk(value);
    }
}

fn write_value(family: Family, value: &Value, reply: &mut Reply) {
    match value {
        Value::List(items) => {
            reply.array(items.len());
            items.iter().for_each(|item| write_value(family, item, reply));
        }
        Value::Map(items) => {
            begin_pairs(family, reply, items.len() / 2);
            items.as_chunks::<2>().0.iter().flatten().for_each(|item| write_value(family, item, reply));
        }
        _ => match value.text() {
            Some(text) => reply.bulk(&text),
            None => reply.null(),
        },
    }
}
