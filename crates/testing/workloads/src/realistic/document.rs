//! Nested values, and the formats in which applications store them: JSON, PHP's `serialize` and Python's `pickle`.

/// A nested value. Its texts are printable ASCII.
#[derive(Clone)]
pub enum Document {
    Null,
    Flag(bool),
    Number(u64),
    Text(String),
    List(Vec<Document>),
    Object(Fields),
}

/// The named parts of an object.
pub type Fields = Vec<(&'static str, Document)>;

/// Makes [`Fields`] from pairs such as `"id": 7`.
macro_rules! fields {
    ($($name:literal: $value:expr),* $(,)?) => {
        vec![$(($name, $crate::realistic::document::Document::from($value))),*]
    };
}
pub(super) use fields;

impl Document {
    /// Returns JSON without blanks.
    pub fn json(&self) -> String {
        let joined = |parts: Vec<String>| parts.join(",");
        match self {
            Document::Null => "null".into(),
            Document::Flag(flag) => flag.to_string(),
            Document::Number(number) => number.to_string(),
            Document::Text(text) => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
            Document::List(items) => format!("[{}]", joined(items.iter().map(Document::json).collect())),
            Document::Object(fields) => {
                let pairs = fields.iter().map(|(name, value)| format!("\"{name}\":{}", value.json()));
                format!("{{{}}}", joined(pairs.collect()))
            }
        }
    }

    /// Returns what PHP's `serialize` writes.
    pub fn php(&self) -> String {
        let array = |pairs: Vec<String>| format!("a:{}:{{{}}}", pairs.len(), pairs.concat());
        match self {
            Document::Null => "N;".into(),
            Document::Flag(flag) => format!("b:{};", u8::from(*flag)),
            Document::Number(number) => format!("i:{number};"),
            Document::Text(text) => format!("s:{}:\"{text}\";", text.len()),
            Document::List(items) => {
                array(items.iter().enumerate().map(|(at, item)| format!("i:{at};{}", item.php())).collect())
            }
            Document::Object(fields) => {
                array(fields.iter().map(|(name, value)| Document::from(*name).php() + &value.php()).collect())
            }
        }
    }

    /// Returns a pickle of protocol 5. Numbers must be below 2^31.
    pub fn pickle(&self) -> Vec<u8> {
        let frame = [self.pickled(), b".".into()].concat();
        [&b"\x80\x05\x95"[..], &(frame.len() as u64).to_le_bytes(), &frame].concat()
    }

    fn pickled(&self) -> Vec<u8> {
        match self {
            Document::Null => b"N".into(),
            Document::Flag(flag) => vec![0x89 - u8::from(*flag)],
            Document::Number(number @ ..256) => vec![b'K', *number as u8],
            Document::Number(number) => [&b"J"[..], &(*number as u32).to_le_bytes()].concat(),
            Document::Text(text) => match u8::try_from(text.len()) {
                Ok(length) => [&[0x8c, length], text.as_bytes(), b"\x94"].concat(),
                Err(_) => [&b"X"[..], &(text.len() as u32).to_le_bytes(), text.as_bytes(), b"\x94"].concat(),
            },
            Document::List(items) => {
                [b"]\x94(".into(), items.iter().flat_map(Document::pickled).collect(), vec![b'e']].concat()
            }
            Document::Object(fields) => {
                let pairs = fields
                    .iter()
                    .flat_map(|(name, value)| [Document::from(*name).pickled(), value.pickled()]);
                [b"}\x94(".into(), pairs.flatten().collect(), vec![b'u']].concat()
            }
        }
    }
}

/// Returns names and values in turn, as HSET and XADD take them. A value that is no text becomes JSON.
pub fn flat(fields: Fields) -> impl Iterator<Item = String> {
    fields.into_iter().flat_map(|(name, value)| match value {
        Document::Text(text) => [name.into(), text],
        other => [name.into(), other.json()],
    })
}

/// Returns an object as JSON.
pub fn json(fields: Fields) -> String {
    Document::Object(fields).json()
}

impl From<bool> for Document {
    fn from(flag: bool) -> Document {
        Document::Flag(flag)
    }
}

impl From<u64> for Document {
    fn from(number: u64) -> Document {
        Document::Number(number)
    }
}

impl From<&str> for Document {
    fn from(text: &str) -> Document {
        Document::Text(text.into())
    }
}

impl From<String> for Document {
    fn from(text: String) -> Document {
        Document::Text(text)
    }
}

impl From<Fields> for Document {
    fn from(fields: Fields) -> Document {
        Document::Object(fields)
    }
}

impl<T: Into<Document>> FromIterator<T> for Document {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Document {
        Document::List(items.into_iter().map(Into::into).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_has_three_formats() {
        let document = Document::from(fields! {"a": Document::from_iter([7, 256]), "b": "\"", "c": true});
        assert_eq!(document.json(), r#"{"a":[7,256],"b":"\"","c":true}"#);
        assert_eq!(document.php(), r#"a:3:{s:1:"a";a:2:{i:0;i:7;i:1;i:256;}s:1:"b";s:1:""";s:1:"c";b:1;}"#);
        let pickle = b"\x80\x05\x95\x21\0\0\0\0\0\0\0}\x94(\x8c\x01a\x94]\x94(K\x07J\0\x01\0\0e\
            \x8c\x01b\x94\x8c\x01\"\x94\x8c\x01c\x94\x88u.";
        assert_eq!(document.pickle(), pickle);
    }
}
