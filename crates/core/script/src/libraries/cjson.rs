//! The library `cjson`: JSON texts from values and back. It follows Lua CJSON 2.1.0 as Redis has it.
//!
//! `encode.rs` writes, `decode.rs` reads, `number.rs` formats and parses numbers. Here are the settings and the
//! functions that change them. `cjson.new` makes another library with settings of its own.

mod decode;
mod encode;
mod number;

use std::cell::{Cell, OnceCell};
use std::ffi::CStr;
use std::rc::Rc;

use super::cast::to_i64;
use super::stack::{Failure, Function, Index, Lent, Line, Outcome, Stack, Value};
use super::until_zero;

/// The field of a metatable that makes a table an array, as in Redis 8.
const ARRAY_MARK: &CStr = c"__is_cjson_array";

/// What the functions of one library share.
#[derive(Default)]
struct State {
    own: Settings,
    /// The settings of the global `cjson`, which the host reads and writes, too.
    global: OnceCell<Rc<Settings>>,
    encoder: Lent<encode::Buffers>,
    decoder: Lent<decode::Buffers>,
}

impl State {
    fn settings(&self) -> &Settings {
        self.global.get().map_or(&self.own, Rc::as_ref)
    }
}

/// The settings of `cjson` for the host. Each number has the bits in which a setting differs from its default.
pub type JsonSettings = [i32; 10];

/// The settings. Those with names are numbers too: 0 is the first name.
#[derive(Debug)]
pub struct Settings {
    /// Whether arrays that are mostly holes become objects. Otherwise they are errors.
    sparse_convert: Cell<i32>,
    /// An array is too sparse if it is longer than this many times its elements. 0 allows any.
    sparse_ratio: Cell<i32>,
    /// An array up to this length is never too sparse.
    sparse_safe: Cell<i32>,
    encode_max_depth: Cell<i32>,
    decode_max_depth: Cell<i32>,
    /// Whether infinity and NaN are errors (0), are written (1), or become null (2).
    encode_invalid_numbers: Cell<i32>,
    /// Whether numbers that are not JSON are read.
    decode_invalid_numbers: Cell<i32>,
    /// Whether each array that is read gets a metatable with [`ARRAY_MARK`].
    decode_array_with_array_mt: Cell<i32>,
    /// How many digits a number has at most.
    encode_number_precision: Cell<i32>,
    /// Whether the buffer of `encode` is kept for the next call.
    encode_keep_buffer: Cell<i32>,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            sparse_convert: Cell::new(0),
            sparse_ratio: Cell::new(2),
            sparse_safe: Cell::new(10),
            encode_max_depth: Cell::new(1000),
            decode_max_depth: Cell::new(1000),
            encode_invalid_numbers: Cell::new(0),
            decode_invalid_numbers: Cell::new(1),
            decode_array_with_array_mt: Cell::new(0),
            encode_number_precision: Cell::new(14),
            encode_keep_buffer: Cell::new(1),
        }
    }
}

impl Settings {
    /// Returns all settings.
    #[inline]
    pub fn get(&self) -> JsonSettings {
        let (all, defaults) = (self.all(), Settings::default().all().map(Cell::get));
        std::array::from_fn(|at| all[at].get() ^ defaults[at])
    }

    /// Changes all settings.
    #[inline]
    pub fn set(&self, settings: JsonSettings) {
        for ((setting, default), bits) in self.all().into_iter().zip(Settings::default().all()).zip(settings)
        {
            setting.set(default.get() ^ bits);
        }
    }

    #[inline]
    fn all(&self) -> [&Cell<i32>; 10] {
        [
            &self.sparse_convert,
            &self.sparse_ratio,
            &self.sparse_safe,
            &self.encode_max_depth,
            &self.decode_max_depth,
            &self.encode_invalid_numbers,
            &self.decode_invalid_numbers,
            &self.decode_array_with_array_mt,
            &self.encode_number_precision,
            &self.encode_keep_buffer,
        ]
    }
}

/// Pushes the library. Unless it gets the `global` settings, it has its own, with their defaults.
pub(super) fn push(stack: &mut Stack<'_>, global: Option<&Rc<Settings>>) {
    let functions = [
        Function::new("encode", encode::encode),
        Function::new("decode", decode::decode),
        Function::new("encode_sparse_array", encode_sparse_array),
        Function::new("encode_max_depth", |stack, state: &State| {
            one_integer(stack, &state.settings().encode_max_depth, 1, i32::MAX)
        }),
        Function::new("decode_max_depth", |stack, state: &State| {
            one_integer(stack, &state.settings().decode_max_depth, 1, i32::MAX)
        }),
        Function::new("encode_number_precision", |stack, state: &State| {
            one_integer(stack, &state.settings().encode_number_precision, 1, 14)
        }),
        Function::new("encode_keep_buffer", |stack, state: &State| {
            one_choice(stack, &state.settings().encode_keep_buffer, &[b"off", b"on"])
        }),
        Function::new("encode_invalid_numbers", |stack, state: &State| {
            one_choice(stack, &state.settings().encode_invalid_numbers, &[b"off", b"on", b"null"])
        }),
        Function::new("decode_invalid_numbers", |stack, state: &State| {
            one_choice(stack, &state.settings().decode_invalid_numbers, &[b"off", b"on"])
        }),
        Function::new("decode_array_with_array_mt", |stack, state: &State| {
            one_choice(stack, &state.settings().decode_array_with_array_mt, &[b"off", b"on"])
        }),
        Function::new("new", |stack, _: &State| {
            push(stack, None);
            Ok(1)
        }),
    ];
    let state = stack.push_library(&functions, 0);
    if let Some(global) = global {
        state.global.get_or_init(|| Rc::clone(global));
    }
    let library = stack.height();
    stack.push_string(b"null");
    stack.push_null();
    stack.set_entry(library);
    for (name, text) in [("_NAME", "cjson"), ("_VERSION", "2.1.0")] {
        stack.push_string(name.as_bytes());
        stack.push_string(text.as_bytes());
        stack.set_entry(library);
    }
}

/// cjson.encode_sparse_array([convert [, ratio [, safe]]]): the three settings.
fn encode_sparse_array(stack: &mut Stack<'_>, state: &State) -> Outcome {
    let settings = state.settings();
    complete_arguments(stack, 3)?;
    choose(stack, 1, &settings.sparse_convert, &[b"off", b"on"])?;
    set_integer(stack, 2, &settings.sparse_ratio, 0, i32::MAX)?;
    set_integer(stack, 3, &settings.sparse_safe, 0, i32::MAX)?;
    Ok(3)
}

/// Runs a library function whose only argument is an integer setting.
fn one_integer(stack: &mut Stack<'_>, setting: &Cell<i32>, least: i32, most: i32) -> Outcome {
    complete_arguments(stack, 1)?;
    set_integer(stack, 1, setting, least, most)?;
    Ok(1)
}

/// Runs a library function whose only argument is a setting with names.
fn one_choice(stack: &mut Stack<'_>, setting: &Cell<i32>, names: &[&[u8]]) -> Outcome {
    complete_arguments(stack, 1)?;
    choose(stack, 1, setting, names)?;
    Ok(1)
}

/// Adds nil for each missing argument. Fails if there are too many.
fn complete_arguments(stack: &mut Stack<'_>, count: Index) -> Result<(), Failure> {
    if stack.height() > count {
        return Err(stack.fail_argument(count + 1, &[b"found too many arguments"]));
    }
    while stack.height() < count {
        stack.push_nil();
    }
    Ok(())
}

/// Changes an integer setting if the argument is not nil, and pushes the setting.
fn set_integer(
    stack: &mut Stack<'_>,
    index: Index,
    setting: &Cell<i32>,
    least: i32,
    most: i32,
) -> Result<(), Failure> {
    if !matches!(stack.value(index), Value::Nil) {
        // C cuts off the upper half of the integer.
        let value = to_i64(stack.number_argument(index)?) as i32;
        if value < least || value > most {
            let message = Line::of(format_args!("expected integer between {least} and {most}"));
            // Whichever argument is out of range, the first one is blamed.
            return Err(stack.fail_argument(1, &[message.bytes()]));
        }
        setting.set(value);
    }
    stack.push_number(setting.get().into());
    Ok(())
}

/// Changes a setting with names if the argument is not nil, and pushes the setting. The first two names stand for false
/// and true.
fn choose(stack: &mut Stack<'_>, index: Index, setting: &Cell<i32>, names: &[&[u8]]) -> Result<(), Failure> {
    match stack.value(index) {
        Value::Nil => {}
        Value::Boolean(on) => setting.set(on.into()),
        _ => {
            let given = until_zero(stack.text_argument(index)?);
            let Some(choice) = names.iter().position(|name| *name == given) else {
                return Err(stack.fail_argument(index, &[b"invalid option '", given, b"'"]));
            };
            setting.set(choice as i32);
        }
    }
    match setting.get() {
        choice @ (0 | 1) => stack.push_boolean(choice == 1),
        choice => stack.push_string(names[choice as usize]),
    }
    Ok(())
}

/// Returns how many bytes there are before the first that `ends` finds.
#[inline]
fn run_length(bytes: &[u8], ends: impl Fn(u8) -> bool) -> usize {
    let mut length = 0;
    // The compiler turns this into a few instructions for each block.
    for block in bytes.as_chunks::<16>().0 {
        if block.iter().fold(false, |found, &byte| found | ends(byte)) {
            break;
        }
        length += block.len();
    }
    let rest = &bytes[length..];
    length + rest.iter().position(|&byte| ends(byte)).unwrap_or(rest.len())
}
