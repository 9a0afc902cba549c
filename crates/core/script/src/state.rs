//! Tells whether a library may keep state: whether a call of its functions can change what a later call finds.
//!
//! ```text
//!     registered functions --upvalues--> numbers, strings, functions, tables --fields--> ..      all of this is *lasting*
//! ```
//!
//! The globals are read-only, so only the lasting values outlive a call. A library keeps no state if all of this holds:
//!
//! 1. No lasting function, and no function inside one, assigns a lasting upvalue.
//! 2. These functions only read the lasting tables (`state/flow.rs`).
//! 3. They name no global that leads to `setfenv`, which changes a function.
//! 4. No lasting function of C has variables, as the result of `string.gmatch` does.
//!
//! In doubt a library keeps state, which costs time and changes no result. The verdict depends only on the library's code.

mod flow;

use crate::byte_code::{Code, Op};
use crate::native;
use flow::{Fields, Value};
use mlua::{Function, Lua, Table};
use std::collections::HashMap;
use std::ffi::c_void;

/// The globals of rule 3.
const LEAD_TO_SETFENV: [&[u8]; 5] = [b"setfenv", b"getfenv", b"_G", b"load", b"loadstring"];
/// How deeply constant tables may be nested. A table that contains itself is deeper.
const DEEPEST: u8 = 16;
/// How many bytes of code and values of registers are looked at for one library. That takes some tens of milliseconds.
const MOST_WORK: usize = 1 << 23;

/// The library breaks a rule, or is too large to tell.
struct MayKeepState;

impl From<mlua::Error> for MayKeepState {
    fn from(_: mlua::Error) -> MayKeepState {
        MayKeepState
    }
}

type Checked<T = ()> = Result<T, MayKeepState>;

fn require(rule: bool) -> Checked {
    rule.then_some(()).ok_or(MayKeepState)
}

/// What is left of [`MOST_WORK`].
struct Budget(usize);

impl Budget {
    fn spend(&mut self, work: usize) -> Checked {
        self.0 = self.0.checked_sub(work).ok_or(MayKeepState)?;
        Ok(())
    }
}

/// Returns whether a library with these functions may keep state. Its code has just run. `log` is the `redis.log` that it has seen.
pub fn may_keep_state(
    lua: &Lua,
    functions: impl Iterator<Item = mlua::Result<Function>>,
    log: &Function,
) -> bool {
    let check = || {
        let mut lasting = Lasting {
            lua,
            known: HashMap::from([(log.to_pointer(), Value::Ordinary)]),
            tables: Vec::new(),
            unchecked: lua.create_table()?,
            budget: Budget(MOST_WORK),
        };
        for function in functions {
            lasting.add(mlua::Value::Function(function?), 0)?;
        }
        while let Some(function) = lasting.unchecked.raw_pop::<Option<Function>>()? {
            lasting.check_function(&function)?;
        }
        Checked::Ok(())
    };
    check().is_err()
}

/// The lasting values that were found so far.
struct Lasting<'a> {
    lua: &'a Lua,
    /// The tables and functions, by their addresses.
    known: HashMap<*const c_void, Value>,
    tables: Vec<Fields>,
    /// The functions whose code is still to be read. Rust can hold only some thousand of them.
    unchecked: Table,
    budget: Budget,
}

impl Lasting<'_> {
    /// Adds a value that lies within `depth` tables, with all that it contains.
    fn add(&mut self, value: mlua::Value, depth: u8) -> Checked<Value> {
        let address = value.to_pointer();
        let added = match value {
            _ if is_scalar(&value) => return Ok(Value::Ordinary),
            _ if self.known.contains_key(&address) => return Ok(self.known[&address]),
            mlua::Value::Function(function) => self.unchecked.raw_push(function).map(|()| Value::Ordinary)?,
            mlua::Value::Table(table) if depth < DEEPEST => self.add_table(&table, depth)?,
            _ => return Err(MayKeepState),
        };
        self.known.insert(address, added);
        Ok(added)
    }

    fn add_table(&mut self, table: &Table, depth: u8) -> Checked<Value> {
        let (mut fields, mut levels) = (Fields::new(), 1);
        for pair in table.pairs::<mlua::Value, mlua::Value>() {
            let (key, value) = pair?;
            require(is_scalar(&key))?;
            if let inner @ Value::Table { levels: below, .. } = self.add(value, depth + 1)? {
                levels = levels.max(below + 1);
                fields.extend(key.as_string().map(|name| (name.as_bytes().to_vec(), inner)));
            }
        }
        require(levels <= DEEPEST)?;
        let number = u16::try_from(self.tables.len()).ok();
        self.tables.extend(number.map(|_| fields));
        Ok(Value::Table { levels, number })
    }

    fn check_function(&mut self, function: &Function) -> Checked {
        let mut upvalues = Vec::new();
        while let Some(value) = native::upvalue(self.lua, function, upvalues.len())? {
            upvalues.push(Some(self.add(value, 0)?));
        }
        if function.info().what == "C" {
            return require(upvalues.is_empty());
        }
        let saved = function.dump(false);
        self.budget.spend(saved.len())?;
        self.check_code(&Code::read(&saved).ok_or(MayKeepState)?, &upvalues)
    }

    /// Checks a function and those inside it. An upvalue is `None` if it is a variable of the call.
    fn check_code(&mut self, code: &Code<'_>, upvalues: &[Option<Value>]) -> Checked {
        require(upvalues.len() == code.upvalues)?;
        let mut instructions = code.instructions.iter();
        while let Some(instruction) = instructions.next() {
            let [_, b, c] = instruction.operands();
            match instruction.op().ok_or(MayKeepState)? {
                Op::SetUpvalue => require(upvalues[b].is_none())?,
                Op::GetGlobal => require(
                    code.string(instruction.wide()).is_some_and(|name| !LEAD_TO_SETFENV.contains(&name)),
                )?,
                Op::Closure => {
                    let inner = &code.inner[instruction.wide()];
                    let captures = instructions.by_ref().take(inner.upvalues);
                    let captured = captures.map(|capture| match capture.op() {
                        Some(Op::GetUpvalue) => upvalues[capture.operands()[1]],
                        _ => None,
                    });
                    self.check_code(inner, &captured.collect::<Vec<_>>())?;
                }
                // The next word is a number.
                Op::SetList if c == 0 => _ = instructions.next(),
                _ => {}
            }
        }
        match upvalues.iter().flatten().any(|value| value.is_table()) {
            true => flow::check(code, upvalues, &self.tables, &mut self.budget),
            false => Ok(()),
        }
    }
}

fn is_scalar(value: &mlua::Value) -> bool {
    use mlua::Value::{Boolean, Integer, Nil, Number, String};
    matches!(value, Nil | Boolean(_) | Integer(_) | Number(_) | String(_))
}
