//! Stores and loads values, as `rdb` does.

use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Kind, Loaded, ReadField, Value};

/// A room that has every size.
pub fn any(_: usize) -> bool {
    true
}

/// Returns the fields of a value.
pub fn fields(value: &dyn Value) -> Vec<ReadField> {
    let read = |index| {
        Some(match value.field(index)? {
            Field::Integer(number) => ReadField::Integer(number),
            Field::Double(number) => ReadField::Double(number),
            Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
            Field::Printed(len) => {
                let (mut place, mut bytes) = (Vec::new(), Vec::new());
                while bytes.len() < len {
                    value.print(index, &mut place, 50, &mut bytes);
                }
                assert_eq!(bytes.len(), len);
                ReadField::Bytes(bytes)
            }
        })
    };
    (0..).map_while(read).collect()
}

/// Makes a value from fields.
pub fn load(kind: &Kind, format: Format, fields: Vec<ReadField>) -> Result<Extension, Invalid> {
    let mut fields = Fields::from(fields);
    match (kind.load)(format, &mut fields)? {
        Loaded::Value(value) if fields.left() == 0 => Ok(value),
        _ => Err(Invalid::Broken("fields are left")),
    }
}

/// Returns a value after it was stored and loaded.
pub fn reloaded<T: Value + Clone>(value: &T) -> T {
    let loaded = load(value.kind(), value.format(), fields(value)).expect("what was stored can be loaded");
    let loaded: &T = loaded.downcast().expect("the type stays");
    assert_eq!((loaded.format(), fields(loaded)), (value.format(), fields(value)));
    loaded.clone()
}

/// Returns the name of an item.
pub fn item(number: impl std::fmt::Display) -> Vec<u8> {
    format!("item{number}").into_bytes()
}

/// Returns numbers from 0 to below 1 that look random.
pub fn uniform() -> impl Iterator<Item = f64> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(Some(1 << 63), next).map(|state| (state >> 11) as f64 / (1u64 << 53) as f64)
}
