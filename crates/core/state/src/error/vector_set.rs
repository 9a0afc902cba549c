//! The errors of the commands on vector sets. The texts are those of Redis 8.8, except for those about limits.

use super::{CommandError, first_bytes, fixed};
use std::borrow::Cow;
use vectors::filter::{BadFilter, LENGTH_MAX, STEPS_MAX};

/// Why a command on a vector set is refused.
pub enum VectorError {
    /// The vector is malformed, or has a number that is not finite.
    Vector,
    /// The value of this option is no number, or out of range.
    Invalid(&'static str),
    /// VADD has an unknown option.
    AddOption,
    /// VSIM has an unknown option.
    SimilarOption,
    /// VADD asks for another quantization or M than the set has.
    Mismatch(&'static str),
    /// The vector has these dimensions, and the set has those.
    Dimensions(usize, usize),
    /// The vector has these dimensions, and the projection takes those.
    InputDimensions(usize, usize),
    /// VADD has REDUCE, and the set has no projection.
    NoProjection,
    /// The matrix of a projection would have more numbers than this.
    LargeProjection(usize),
    /// The reply would have more elements than this.
    LargeCount(usize),
    /// VDIM of a missing key.
    NoKey,
    /// VSIM ELE of a missing element.
    NoElement,
    /// The count of VRANDMEMBER is no integer.
    CountNotInteger,
    /// VRANGE begins at `+` or ends at `-`.
    ReversedRange,
}

impl From<VectorError> for CommandError {
    fn from(error: VectorError) -> CommandError {
        use VectorError::*;
        CommandError::Text(Cow::Owned(match error {
            Vector => return fixed("ERR invalid vector specification"),
            Invalid(what) => format!("ERR invalid {what}"),
            AddOption => return fixed("ERR invalid option after element"),
            SimilarOption => return fixed("ERR syntax error in VSIM command"),
            Mismatch(what) => format!("ERR asked {what} mismatch with existing vector set"),
            Dimensions(got, has) => format!("ERR Vector dimension mismatch - got {got} but set has {has}"),
            InputDimensions(got, takes) => {
                format!(
                    "ERR Input dimension mismatch for projection - got {got} but projection expects {takes}"
                )
            }
            NoProjection => return fixed("ERR cannot add projection to existing set without projection"),
            LargeProjection(most) => format!("ERR REDUCE times the input dimension must be at most {most}"),
            LargeCount(most) => format!("ERR COUNT asks for more than {most} elements"),
            NoKey => return fixed("ERR key does not exist"),
            NoElement => return fixed("ERR element not found in set"),
            CountNotInteger => return fixed("ERR COUNT value is not an integer"),
            ReversedRange => return fixed("ERR '-' can only be used as first argument, '+' only as second"),
        }))
    }
}

impl CommandError {
    /// The expression of VSIM's FILTER is wrong or too large.
    pub fn bad_vector_filter(expression: &[u8], why: BadFilter) -> CommandError {
        match why {
            BadFilter::Syntax(at) => {
                let near = first_bytes(&expression[if at < expression.len() { at } else { 0 }..], 256);
                CommandError::Bytes([b"ERR syntax error in FILTER expression near: ", near].concat())
            }
            BadFilter::TooLarge => CommandError::Text(Cow::Owned(format!(
                "ERR FILTER expression has more than {LENGTH_MAX} bytes or {STEPS_MAX} values and operators"
            ))),
        }
    }
}
