//! Follows the lasting tables of a library through the registers of one function, and checks that they are only read.
//!
//! A function may copy such a table to a local variable, index it, take its length, compare it and test it. It may pass the table to
//! the functions of [`Builtin`]. Any other use counts as a change: whoever gets the table could change it.
//!
//! The registers before each instruction are joined over all ways that lead there, until nothing changes any more.

use super::{Budget, Checked, require};
use crate::byte_code::{Code, Op};
use std::collections::{BTreeSet, HashMap};

/// An operand from this number on is a constant, and no register.
const FIRST_CONSTANT: usize = 256;

/// The fields of a lasting table that have a string as their key and a table as their value.
pub(super) type Fields = HashMap<Vec<u8>, Value>;

/// What is known of a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// It holds no lasting table.
    Ordinary,
    /// It may hold a lasting table. One with a single level contains no table. `number` tells which table it is, if that is known.
    Table { levels: u8, number: Option<u16> },
    /// It holds this global.
    Builtin(Builtin),
    /// An inner function can read and assign it, so it must hold no lasting table.
    Captured,
}

/// A global that changes no argument, or a library with such a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Builtin {
    /// `pairs` and `ipairs` return a function like `next`, and their argument.
    Pairs,
    /// `next` returns a key and a value of its argument.
    Next,
    /// `unpack` returns values of its argument.
    Unpack,
    /// `type`, `table.concat` and `cjson.encode` return a string.
    ToString,
    TableLibrary,
    JsonLibrary,
}

impl Value {
    pub fn is_table(self) -> bool {
        matches!(self, Value::Table { .. })
    }

    fn of_global(name: Option<&[u8]>) -> Value {
        Value::Builtin(match name {
            Some(b"pairs" | b"ipairs") => Builtin::Pairs,
            Some(b"next") => Builtin::Next,
            Some(b"unpack") => Builtin::Unpack,
            Some(b"type") => Builtin::ToString,
            Some(b"table") => Builtin::TableLibrary,
            Some(b"cjson") => Builtin::JsonLibrary,
            _ => return Value::Ordinary,
        })
    }

    /// Returns the value of any key.
    fn element(self) -> Value {
        match self {
            Value::Table { levels: levels @ 2.., .. } => Value::Table { levels: levels - 1, number: None },
            _ => Value::Ordinary,
        }
    }

    /// Returns the value of a key that is a string.
    fn field(self, name: &[u8], tables: &[Fields]) -> Value {
        match (self, name) {
            (Value::Table { number: Some(number), .. }, _) => {
                tables[usize::from(number)].get(name).copied().unwrap_or(Value::Ordinary)
            }
            (Value::Builtin(Builtin::TableLibrary), b"concat")
            | (Value::Builtin(Builtin::JsonLibrary), b"encode") => Value::Builtin(Builtin::ToString),
            _ => self.element(),
        }
    }

    /// Returns what is known of a register that holds one of two values.
    fn join(self, other: Value) -> Checked<Value> {
        Ok(match (self, other) {
            _ if self == other => self,
            (Value::Captured, value) | (value, Value::Captured) => {
                require(!value.is_table()).map(|()| Value::Captured)?
            }
            (Value::Table { levels: a, .. }, Value::Table { levels: b, .. }) => {
                Value::Table { levels: a.max(b), number: None }
            }
            (table @ Value::Table { .. }, _) | (_, table @ Value::Table { .. }) => table,
            _ => Value::Ordinary,
        })
    }
}

/// Fails unless a function only reads the tables among its upvalues.
pub(super) fn check(
    code: &Code<'_>,
    upvalues: &[Option<Value>],
    tables: &[Fields],
    budget: &mut Budget,
) -> Checked {
    let mut before: Vec<Option<Registers>> = vec![None; code.instructions.len()];
    before[0] = Some(Registers(vec![Value::Ordinary; code.registers]));
    let mut changed = BTreeSet::from([0]);
    while let Some(at) = changed.pop_first() {
        budget.spend(code.registers)?;
        let mut registers = before[at].clone().expect("a way leads here");
        for next in registers.step(code, at, upvalues, tables)?.into_iter().flatten() {
            if next == at + 1 && code.instructions[at].op() == Some(Op::TestSet) {
                // The register is assigned only on this way, which comes last.
                let [a, b, _] = code.instructions[at].operands();
                registers.set(a, registers.get(b))?;
            }
            let is_new = before[next].is_none();
            if before[next].get_or_insert_with(|| registers.clone()).join(&registers)? || is_new {
                changed.insert(next);
            }
        }
    }
    Ok(())
}

#[derive(Clone)]
struct Registers(Vec<Value>);

impl Registers {
    /// Adds what the registers hold on another way. Returns whether that is news.
    fn join(&mut self, other: &Registers) -> Checked<bool> {
        let mut has_changed = false;
        for (value, &other) in self.0.iter_mut().zip(&other.0) {
            let joined = value.join(other)?;
            has_changed |= std::mem::replace(value, joined) != joined;
        }
        Ok(has_changed)
    }

    /// Runs the instruction at a position, and returns the positions that can be next.
    fn step(
        &mut self,
        code: &Code<'_>,
        at: usize,
        upvalues: &[Option<Value>],
        tables: &[Fields],
    ) -> Checked<[Option<usize>; 2]> {
        let instruction = code.instructions[at];
        let [a, b, c] = instruction.operands();
        let (op, target) =
            (instruction.op().expect("it was checked"), (at + 1).checked_add_signed(instruction.jump()));
        match op {
            Op::Move => self.set(a, self.get(b))?,
            Op::GetUpvalue => self.set(a, upvalues[b].unwrap_or(Value::Ordinary))?,
            Op::GetGlobal => self.set(a, Value::of_global(code.string(instruction.wide())))?,
            Op::GetTable => {
                self.give_away([c])?;
                let name = c.checked_sub(FIRST_CONSTANT).and_then(|constant| code.string(constant));
                self.set(a, name.map_or(self.get(b).element(), |name| self.get(b).field(name, tables)))?
            }
            Op::LoadConstant | Op::LoadBool | Op::NewTable | Op::Not | Op::Length => {
                self.set(a, Value::Ordinary)?
            }
            Op::LoadNil => (a..=b).try_for_each(|register| self.set(register, Value::Ordinary))?,
            Op::SetGlobal | Op::SetUpvalue => self.give_away([a])?,
            Op::SetTable => self.give_away([a, b, c])?,
            Op::SetList => self.give_away(self.list(a + 1, (b != 0).then_some(b)))?,
            Op::Return => self.give_away(self.list(a, b.checked_sub(1)))?,
            Op::Less => self.give_away([b, c])?,
            Op::Negate => self.compute(a, [b])?,
            Op::Arithmetic => self.compute(a, [b, c])?,
            Op::Concatenate => self.compute(a, b..=c)?,
            Op::Method => self.compute(a, [b, c]).and_then(|()| self.set(a + 1, Value::Ordinary))?,
            Op::ForPrepare | Op::ForLoop => self.compute(a + 3, a..a + 3)?,
            Op::Call => self.call(a, b.checked_sub(1))?,
            Op::IteratorLoop => self.iterate(a)?,
            Op::Vararg => {
                self.list(a, b.checked_sub(1)).try_for_each(|register| self.set(register, Value::Ordinary))?
            }
            Op::Close => self.forget_from(a),
            Op::Closure => {
                self.set(a, Value::Ordinary)?;
                let captures = &code.instructions[at + 1..][..code.inner[instruction.wide()].upvalues];
                for capture in captures.iter().filter(|capture| capture.op() == Some(Op::Move)) {
                    let register = capture.operands()[1];
                    self.0[register] = self.0[register].join(Value::Captured)?;
                }
                return Ok([Some(at + 1 + captures.len()), None]);
            }
            Op::Jump | Op::Equal | Op::Test | Op::TestSet => {}
        }
        Ok(match op {
            Op::Return => [None, None],
            Op::Jump | Op::ForPrepare => [target, None],
            Op::ForLoop => [target, Some(at + 1)],
            Op::Equal | Op::Less | Op::Test | Op::TestSet | Op::IteratorLoop => [Some(at + 2), Some(at + 1)],
            Op::LoadBool if c != 0 => [Some(at + 2), None],
            Op::SetList if c == 0 => [Some(at + 2), None],
            _ => [Some(at + 1), None],
        })
    }

    /// Calls the function in a register with the arguments behind it, whose place its results take.
    fn call(&mut self, function: usize, arguments: Option<usize>) -> Checked {
        let (called, first) = (self.get(function), self.get(function + 1));
        match called {
            Value::Builtin(Builtin::Pairs | Builtin::ToString) => {}
            Value::Builtin(Builtin::Next | Builtin::Unpack) => require(!first.element().is_table())?,
            _ => self.give_away(self.list(function, arguments.map(|count| 1 + count)))?,
        }
        self.forget_from(function);
        if called == Value::Builtin(Builtin::Pairs) {
            self.set(function, Value::Builtin(Builtin::Next))?;
            self.set(function + 1, first)?;
        }
        Ok(())
    }

    /// Begins a round of `for key, value in function, table, last`. These five have the registers from `function` on.
    fn iterate(&mut self, function: usize) -> Checked {
        if self.get(function) != Value::Builtin(Builtin::Next) {
            self.give_away(function..function + 3)?;
        }
        self.forget_from(function + 3);
        self.set(function + 4, self.get(function + 1).element())
    }

    /// Returns the value of an operand.
    fn get(&self, operand: usize) -> Value {
        self.0.get(operand).copied().filter(|value| *value != Value::Captured).unwrap_or(Value::Ordinary)
    }

    fn set(&mut self, register: usize, value: Value) -> Checked {
        match self.0.get_mut(register) {
            Some(Value::Captured) => require(!value.is_table())?,
            Some(held) => *held = value,
            // The function has no use for this result of a call.
            None => {}
        }
        Ok(())
    }

    /// Returns so many registers. Without a count, the list ends with the results of the call before.
    fn list(&self, first: usize, count: Option<usize>) -> std::ops::Range<usize> {
        first..count.map_or(self.0.len(), |count| first + count)
    }

    /// Fails if one of these operands, which other code may get, is a lasting table.
    fn give_away(&self, operands: impl IntoIterator<Item = usize>) -> Checked {
        operands.into_iter().try_for_each(|operand| require(!self.get(operand).is_table()))
    }

    /// Runs an operation whose operands a metamethod may get.
    fn compute(&mut self, result: usize, operands: impl IntoIterator<Item = usize>) -> Checked {
        self.give_away(operands)?;
        self.set(result, Value::Ordinary)
    }

    /// Notes that no variable has the registers from this one on.
    fn forget_from(&mut self, first: usize) {
        self.0.iter_mut().skip(first).for_each(|value| *value = Value::Ordinary);
    }
}
