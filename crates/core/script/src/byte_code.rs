//! Reads compiled code.
//!
//! This is the format in which Lua 5.1 saves functions (`ldump.c`). Numbers have the size and byte order of this machine:
//!
//! ```text
//!     header (12 bytes), function
//!     function = source, 2 ints, 4 bytes, code, constants, functions, lines, local variables, names of upvalues
//! ```
//!
//! Each list begins with an int, its length. `lopcodes.h` explains the instructions.

/// The instructions, in the order of their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    Move,
    LoadConstant,
    LoadBool,
    LoadNil,
    GetUpvalue,
    GetGlobal,
    GetTable,
    SetGlobal,
    SetUpvalue,
    SetTable,
    NewTable,
    Method,
    /// One of the six operations on two numbers.
    Arithmetic,
    Negate,
    Not,
    Length,
    Concatenate,
    Jump,
    Equal,
    /// `<` or `<=`.
    Less,
    Test,
    TestSet,
    /// A call, also at the end of a function.
    Call,
    Return,
    ForLoop,
    ForPrepare,
    IteratorLoop,
    SetList,
    Close,
    Closure,
    Vararg,
}

/// An instruction, or the data of the one before it.
#[derive(Clone, Copy, Debug)]
pub struct Instruction(u32);

impl Instruction {
    /// Returns what the instruction does, or `None` if Lua has no such instruction.
    pub fn op(self) -> Option<Op> {
        use Op::*;
        #[rustfmt::skip]
        const OPS: [Op; 38] = [
            Move, LoadConstant, LoadBool, LoadNil, GetUpvalue, GetGlobal, GetTable, SetGlobal, SetUpvalue, SetTable, NewTable,
            Method, Arithmetic, Arithmetic, Arithmetic, Arithmetic, Arithmetic, Arithmetic, Negate, Not, Length, Concatenate,
            Jump, Equal, Less, Less, Test, TestSet, Call, Call, Return, ForLoop, ForPrepare, IteratorLoop, SetList, Close,
            Closure, Vararg,
        ];
        OPS.get(self.0 as usize & 0x3F).copied()
    }

    /// Returns the operands A, B and C.
    pub fn operands(self) -> [usize; 3] {
        [self.0 >> 6 & 0xFF, self.0 >> 23, self.0 >> 14 & 0x1FF].map(|operand| operand as usize)
    }

    /// Returns B and C as one operand: the number of a constant or of an inner function.
    pub fn wide(self) -> usize {
        (self.0 >> 14) as usize
    }

    /// Returns how far the instruction jumps, counted from the next one.
    pub fn jump(self) -> isize {
        self.wide() as isize - 0x1_FFFF
    }
}

/// A compiled function.
pub struct Code<'a> {
    pub upvalues: usize,
    pub registers: usize,
    pub instructions: Vec<Instruction>,
    /// Each constant that is a string.
    constants: Vec<Option<&'a [u8]>>,
    /// The functions that are written inside this one.
    pub inner: Vec<Code<'a>>,
}

impl<'a> Code<'a> {
    /// Reads a function as Lua saves it. Returns `None` if the bytes do not look so.
    pub fn read(saved: &'a [u8]) -> Option<Code<'a>> {
        const HEADER: usize = 12;
        let mut reader = Reader(saved);
        reader.take(HEADER)?;
        reader.function()
    }

    /// Returns a constant if it is a string.
    pub fn string(&self, constant: usize) -> Option<&'a [u8]> {
        *self.constants.get(constant)?
    }

    fn assigns_globals(&self) -> bool {
        self.instructions.iter().any(|instruction| instruction.op() == Some(Op::SetGlobal))
            || self.inner.iter().any(Code::assigns_globals)
    }
}

/// Returns whether a function, or one inside it, may assign a global variable. `saved` is that function as Lua saves it.
pub fn assigns_globals(saved: &[u8]) -> bool {
    Code::read(saved).is_none_or(|code| code.assigns_globals())
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(taken)
    }

    fn int(&mut self) -> Option<usize> {
        let bytes = self.take(4)?.try_into().ok()?;
        usize::try_from(i32::from_ne_bytes(bytes)).ok()
    }

    fn string(&mut self) -> Option<&'a [u8]> {
        let len = self.take(size_of::<usize>())?.try_into().ok()?;
        self.take(usize::from_ne_bytes(len))
    }

    fn function(&mut self) -> Option<Code<'a>> {
        self.string()?;
        self.take(2 * 4)?;
        let &[upvalues, _, _, registers] = self.take(4)? else { return None };
        let count = self.int()?;
        let instruction = |bytes: &[u8; 4]| Instruction(u32::from_ne_bytes(*bytes));
        let instructions =
            self.take(count.checked_mul(4)?)?.as_chunks::<4>().0.iter().map(instruction).collect();
        let constants = (0..self.int()?).map(|_| self.constant()).collect::<Option<_>>()?;
        let inner = (0..self.int()?).map(|_| self.function()).collect::<Option<_>>()?;
        let lines = self.int()?;
        self.take(lines.checked_mul(4)?)?;
        for _ in 0..self.int()? {
            // The name of a local variable, and where it begins and ends.
            self.string()?;
            self.take(2 * 4)?;
        }
        for _ in 0..self.int()? {
            self.string()?;
        }
        Some(Code { upvalues: upvalues.into(), registers: registers.into(), instructions, constants, inner })
    }

    /// Reads a constant, and returns it if it is a string.
    fn constant(&mut self) -> Option<Option<&'a [u8]>> {
        match self.take(1)? {
            [0] => Some(None),
            [1] => self.take(1).map(|_| None),
            [3] => self.take(8).map(|_| None),
            [4] => Some(self.string()?.strip_suffix(b"\0")),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assignments_are_found_at_any_depth() {
        let lua = mlua::Lua::new();
        let assigns = |code: &str| assigns_globals(&lua.load(code).into_function().unwrap().dump(false));
        for code in [
            "x = 1",
            "local y y, x = 1, 2",
            "function x() end",
            "return function() return function() x = nil end end",
            "for i = 1, 3 do if i then x = 'text' end end",
            "local a, b = true, 2.5, 'text', nil return function() return {1, 'a'} end, function() x = 1 end",
        ] {
            assert!(assigns(code), "{code}");
        }
        for code in [
            "",
            "return x",
            "local x x = 1 return function() x = 2 end",
            "local t = {} t.x = 1 return t, true, nil, 2.5, 'text'",
            "return redis.call('get', KEYS[1])",
            "local function f(a, ...) return function() return a, f end end return f",
        ] {
            assert!(!assigns(code), "{code}");
        }
        let whole = lua.load("return 1").into_function().unwrap().dump(false);
        for end in 0..whole.len() {
            assert!(assigns_globals(&whole[..end]));
        }
    }
}
