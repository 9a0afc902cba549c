//! How a library function reads and makes Lua's values, and how it fails. This is the only file of the libraries with
//! `unsafe`.
//!
//! ```text
//!     a script calls cjson.encode(t)
//!        └─ enter                 finds the library's state, calls the function, raises its failure
//!             └─ encode
//!                  └─ with_buffer   lends the buffer of the library to a closure
//!                       └─ the closure: uses the stack and the buffer, owns nothing
//! ```
//!
//! 1. Lua raises an error by a jump that skips all functions up to the nearest `pcall`, and drops none of their values.
//!    Every method that says that it allocates may raise one: there may be no memory left, or a script's finalizer may
//!    fail. Therefore a function that calls such a method owns nothing that needs dropping. If it needs a buffer, the
//!    library owns the buffer, and [`Stack::with_buffer`] lends it.
//! 2. Indexes count from 1 at the bottom of the stack. Every method checks its indexes and the kinds of values that Lua
//!    itself would not check.
//! 3. A finalizer may call the same library while a function of it runs. Therefore the state that the functions of a
//!    library share is only given to them as a shared reference.
//! 4. A panic is a bug. It passes through Lua's C functions to the caller of the script, which must not use that Lua
//!    again.
//!
//! Two reasons speak for `unsafe` instead of mlua's safe functions. They raise errors as userdata, and a script that
//! looks at the error of a library expects a string with a position. And they make a reference for each value, so that
//! the libraries would take two to three times as long.

#![allow(unsafe_code)]

use std::cell::{Cell, UnsafeCell};
use std::ffi::{CStr, c_int, c_void};
use std::fmt::{self, Write};
use std::marker::PhantomData;
use std::ptr::{self, NonNull};
use std::slice;

use mlua::ffi::{self, lua_State};

use crate::bounded::Bounded;
use crate::native::budget::{budget_memory_limit, budget_out_of_memory, budget_work};

/// A position on the stack, or a number of values. The first value has index 1.
pub(super) type Index = c_int;

/// The largest buffer that a library keeps for its next call.
const KEPT_BYTES: usize = 1 << 20;

/// So many bytes are read or written in the time of one instruction, about.
const BYTES_IN_AN_INSTRUCTION: usize = 8;

/// How many values on top of the stack a function returns, or why it fails.
pub(super) type Outcome = Result<Index, Failure>;

/// The upvalues of each library function.
const SHARED_STATE: c_int = ffi::lua_upvalueindex(1);
const RUNNER: c_int = ffi::lua_upvalueindex(2);

/// Why a function fails. The text, or the error itself, is on top of the stack.
#[derive(Clone, Copy, Debug)]
pub(super) enum Failure {
    /// An error with a text of its own.
    Message,
    /// An argument is wrong.
    Argument(Index),
    /// Lua raised an error inside of [`Stack::protected`].
    Raised,
    /// There is not enough memory. No text belongs to this.
    Memory,
}

/// A value. Kinds that no library needs to tell apart are one variant.
#[derive(Clone, Copy, Debug)]
pub(super) enum Value<'a> {
    /// There is no value at this index.
    None,
    Nil,
    Boolean(bool),
    Number(f64),
    String(&'a [u8]),
    Table,
    /// The light userdata that stands for `null` in JSON.
    Null,
    /// Functions, threads and other userdata.
    Other,
}

/// The values of one call. Its arguments are at the bottom.
#[derive(Debug)]
pub(super) struct Stack<'call> {
    state: *mut lua_State,
    height: Index,
    /// How high the stack may become without another `reserve`.
    room: Index,
    /// The arguments up to this one stay where they are, because their bytes are in use.
    pinned: Index,
    /// How many bytes of output have counted as work.
    counted: usize,
    call: PhantomData<&'call ()>,
}

impl<'call> Stack<'call> {
    /// # Safety
    ///
    /// Lua has just called a function with `state`, and that function returns before `'call` ends.
    unsafe fn new(state: *mut lua_State) -> Self {
        // SAFETY: the caller vouches for the state.
        let height = unsafe { ffi::lua_gettop(state) };
        // Lua gives each function this much room above its arguments.
        Stack { state, height, room: height + ffi::LUA_MINSTACK, pinned: 0, counted: 0, call: PhantomData }
    }

    /// Returns how many values there are. At first these are the arguments.
    pub(super) fn height(&self) -> Index {
        self.height
    }

    /// Returns the value at an index.
    #[inline]
    pub(super) fn value(&self, index: Index) -> Value<'_> {
        if index > self.height {
            return Value::None;
        }
        self.check(index);
        // SAFETY: the index was checked. The bytes of a string stay while the string is on the stack, and the result
        // borrows the stack.
        unsafe {
            match ffi::lua_type(self.state, index) {
                ffi::LUA_TNIL => Value::Nil,
                ffi::LUA_TBOOLEAN => Value::Boolean(ffi::lua_toboolean(self.state, index) != 0),
                ffi::LUA_TNUMBER => Value::Number(ffi::lua_tonumber(self.state, index)),
                ffi::LUA_TSTRING => Value::String(self.bytes(index)),
                ffi::LUA_TTABLE => Value::Table,
                ffi::LUA_TLIGHTUSERDATA if ffi::lua_touserdata(self.state, index).is_null() => Value::Null,
                _ => Value::Other,
            }
        }
    }

    /// Returns the name that Lua gives the type of a value.
    pub(super) fn type_name(&self, index: Index) -> &'static str {
        match self.value(index) {
            Value::None => "no value",
            Value::Nil => "nil",
            Value::Boolean(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Table => "table",
            Value::Null => "userdata",
            // SAFETY: `value` has checked the index.
            Value::Other => match unsafe { ffi::lua_type(self.state, index) } {
                ffi::LUA_TFUNCTION => "function",
                ffi::LUA_TTHREAD => "thread",
                _ => "userdata",
            },
        }
    }

    /// Returns a value as a number, if it is a number or a string with one.
    #[inline]
    pub(super) fn number(&self, index: Index) -> Option<f64> {
        if index > self.height {
            return None;
        }
        self.check(index);
        // SAFETY: the index was checked.
        unsafe {
            let number = ffi::lua_tonumber(self.state, index);
            (number != 0.0 || ffi::lua_isnumber(self.state, index) != 0).then_some(number)
        }
    }

    /// Returns an argument as a number. Fails if the argument is no number.
    #[inline]
    pub(super) fn number_argument(&mut self, index: Index) -> Result<f64, Failure> {
        match self.number(index) {
            Some(number) => Ok(number),
            None => Err(self.wrong_type(index, "number")),
        }
    }

    /// Returns the bytes of an argument that is a string or a number. Fails if it is neither. The argument stays on
    /// the stack until the function returns. Allocates.
    pub(super) fn text_argument(&mut self, index: Index) -> Result<&'call [u8], Failure> {
        if !matches!(self.value(index), Value::String(_) | Value::Number(_)) {
            return Err(self.wrong_type(index, "string"));
        }
        self.pinned = self.pinned.max(index);
        // SAFETY: the index was checked, and the value is a string or becomes one in its place. No method removes or
        // replaces a pinned argument.
        Ok(unsafe { self.bytes(index) })
    }

    /// Makes room for that many values. Returns false if Lua allows no more values, or if there is no memory.
    #[inline]
    pub(super) fn reserve(&mut self, values: Index) -> bool {
        if self.height + values > self.room {
            // SAFETY: this function has no conditions.
            if unsafe { ffi::lua_checkstack(self.state, values) } == 0 {
                return false;
            }
            self.room = self.height + values;
        }
        true
    }

    /// Pushes nil.
    #[inline]
    pub(super) fn push_nil(&mut self) {
        self.grow();
        // SAFETY: there is room.
        unsafe { ffi::lua_pushnil(self.state) }
    }

    /// Pushes a boolean.
    #[inline]
    pub(super) fn push_boolean(&mut self, value: bool) {
        self.grow();
        // SAFETY: there is room.
        unsafe { ffi::lua_pushboolean(self.state, value.into()) }
    }

    /// Pushes a number.
    #[inline]
    pub(super) fn push_number(&mut self, number: f64) {
        self.grow();
        // SAFETY: there is room.
        unsafe { ffi::lua_pushnumber(self.state, number) }
    }

    /// Pushes what stands for `null` in JSON.
    #[inline]
    pub(super) fn push_null(&mut self) {
        self.grow();
        // SAFETY: there is room.
        unsafe { ffi::lua_pushlightuserdata(self.state, ptr::null_mut()) }
    }

    /// Pushes a string. Allocates.
    #[inline]
    pub(super) fn push_string(&mut self, bytes: &[u8]) {
        self.grow();
        // SAFETY: there is room, and Lua copies the bytes.
        unsafe { ffi::lua_pushlstring_(self.state, bytes.as_ptr().cast(), bytes.len()) }
    }

    /// Pushes an empty table. Allocates.
    ///
    /// Its size cannot be given in advance: the order in which a script sees the entries depends on how the table grew.
    #[inline]
    pub(super) fn push_table(&mut self) {
        self.grow();
        // SAFETY: there is room.
        unsafe { ffi::lua_createtable(self.state, 0, 0) }
    }

    /// Pushes `table[position]`, without metamethods.
    #[inline]
    pub(super) fn push_element(&mut self, table: Index, position: i32) {
        self.check_table(table);
        self.grow();
        // SAFETY: there is room, and the value is a table.
        unsafe { ffi::lua_rawgeti_(self.state, table, position) }
    }

    /// Replaces the key on top by the next key of a table and its value. After the last one removes the key and returns
    /// false. The first key comes after nil.
    #[inline]
    pub(super) fn next_entry(&mut self, table: Index) -> bool {
        self.check_table(table);
        self.shrink(1, table);
        assert!(self.height + 2 <= self.room, "no room was reserved");
        // SAFETY: there is a key above the table, and room for another and its value.
        let found = unsafe { ffi::lua_next(self.state, table) } != 0;
        if found {
            self.height += 2;
        }
        found
    }

    /// Takes the value on top, and sets `table[position]` to it. Allocates.
    #[inline]
    pub(super) fn set_element(&mut self, table: Index, position: i32) {
        self.check_table(table);
        self.shrink(1, table);
        // SAFETY: there is a value above the table.
        unsafe { ffi::lua_rawseti_(self.state, table, position) }
    }

    /// Takes the value on top and the key below, and sets `table[key]`. Allocates. Lua raises an error if the key is
    /// nil or NaN.
    #[inline]
    pub(super) fn set_entry(&mut self, table: Index) {
        self.check_table(table);
        self.shrink(2, table);
        // SAFETY: there are a key and a value above the table.
        unsafe { ffi::lua_rawset(self.state, table) }
    }

    /// Takes the table on top, and makes it the metatable of another one.
    pub(super) fn set_metatable(&mut self, table: Index) {
        self.check_table(table);
        self.check_table(self.height);
        self.shrink(1, table);
        // SAFETY: both values are tables.
        unsafe { ffi::lua_setmetatable(self.state, table) };
    }

    /// Returns whether a value has a metatable in which a field is neither nil nor false. Allocates, and may call the `__index` of that
    /// metatable's own metatable.
    #[inline]
    pub(super) fn has_metafield(&mut self, index: Index, name: &CStr) -> bool {
        self.check(index);
        assert!(self.height + 2 <= self.room, "no room was reserved");
        // SAFETY: the index was checked, and there is room for the two values, which are removed again.
        unsafe {
            if ffi::lua_getmetatable(self.state, index) == 0 {
                return false;
            }
            ffi::lua_getfield_(self.state, -1, name.as_ptr());
            let is_set = ffi::lua_toboolean(self.state, -1) != 0;
            ffi::lua_settop(self.state, self.height);
            is_set
        }
    }

    /// Returns `#table`.
    pub(super) fn length(&self, table: Index) -> i32 {
        self.check_table(table);
        // SAFETY: the value is a table.
        unsafe { ffi::lua_objlen(self.state, table) as i32 }
    }

    /// Removes values from the top.
    #[inline]
    pub(super) fn pop(&mut self, values: Index) {
        self.shrink(values, 0);
        // SAFETY: there are as many values.
        unsafe { ffi::lua_settop(self.state, self.height) }
    }

    /// Moves the value on top to an index, and those from there on up by one.
    pub(super) fn insert(&mut self, index: Index) {
        self.check(index);
        assert!(index > self.pinned, "this argument is in use");
        // SAFETY: the index was checked.
        unsafe { ffi::lua_insert(self.state, index) }
    }

    /// Returns the number that C's `strtod` reads in a text. Allocates.
    pub(super) fn parse_number(&mut self, text: &[u8]) -> f64 {
        self.push_string(text);
        let number = self.number(self.height).unwrap_or_default();
        self.pop(1);
        number
    }

    /// Fails with a message, which must not be longer than [`Line`].
    #[cold]
    pub(super) fn fail(&mut self, message: fmt::Arguments<'_>) -> Failure {
        let line = Line::of(message);
        self.pop(self.height - self.pinned);
        self.push_string(line.bytes());
        Failure::Message
    }

    /// Fails because of an argument. The message is in parts, because some quote a text of any length.
    #[cold]
    pub(super) fn fail_argument(&mut self, index: Index, message: &[&[u8]]) -> Failure {
        self.pop(self.height - self.pinned);
        for part in message {
            self.push_string(part);
        }
        let parts = Index::try_from(message.len()).expect("messages have few parts");
        // SAFETY: the parts are strings on top of the stack.
        unsafe { ffi::lua_concat(self.state, parts) }
        self.height -= parts - 1;
        Failure::Argument(index)
    }

    /// Fails because an argument has another type.
    #[cold]
    fn wrong_type(&mut self, index: Index, expected: &str) -> Failure {
        let found = self.type_name(index);
        self.fail_argument(index, &[expected.as_bytes(), b" expected, got ", found.as_bytes()])
    }

    /// Returns how many bytes a buffer may have.
    pub(super) fn memory_limit(&self) -> usize {
        // SAFETY: this only reads a field.
        unsafe { budget_memory_limit(self.state) }
    }

    /// Counts the work for one value or text of so many bytes, and lets the script pause. Allocates.
    #[inline]
    pub(super) fn count_work(&mut self, bytes: usize) {
        // SAFETY: the hook leaves the stack as it is, or raises an error.
        unsafe { budget_work(self.state, 1 + bytes / BYTES_IN_AN_INSTRUCTION) };
    }

    /// Is called for each value that is written. Fails if the output has become too large, and lets the script pause.
    /// Allocates.
    #[inline]
    pub(super) fn check_output(&mut self, output: &Bounded) -> Result<(), Failure> {
        let counted = std::mem::replace(&mut self.counted, output.bytes().len());
        self.count_work(output.bytes().len().saturating_sub(counted));
        if output.has_overflowed() {
            return Err(Failure::Memory);
        }
        Ok(())
    }

    /// Pushes what was written as a string. Fails if it has become too large. Allocates.
    pub(super) fn push_output(&mut self, output: &Bounded) -> Result<(), Failure> {
        self.check_output(output)?;
        self.push_string(output.bytes());
        Ok(())
    }

    /// Calls `body` with a buffer that is empty, and empties the buffer afterwards, also if Lua raises an error.
    ///
    /// A call by a finalizer that runs during `body` gets a new buffer.
    #[inline]
    pub(super) fn with_buffer<B: Buffer>(
        &mut self,
        shared: &Lent<B>,
        mut body: impl FnMut(&mut Stack<'_>, &mut B) -> Outcome,
    ) -> Outcome {
        if shared.is_lent.replace(true) {
            let mut buffer = B::default();
            return self.protected(|stack| body(stack, &mut buffer));
        }
        // SAFETY: nobody else uses the buffer, because `is_lent` was false.
        let buffer = unsafe { &mut *shared.buffer.get() };
        let outcome = self.protected(|stack| body(stack, buffer));
        buffer.empty();
        shared.is_lent.set(false);
        outcome
    }

    /// Calls `body` with all values of this stack as its arguments. An error that Lua raises in it, or that `body`
    /// returns, ends there, so that the caller can own values that need dropping. Returns how many values `body`
    /// returned. Afterwards, only those are on this stack.
    fn protected(&mut self, mut body: impl FnMut(&mut Stack<'_>) -> Outcome) -> Outcome {
        assert!(self.pinned == 0 && self.height + 2 <= self.room, "nothing was done yet with the arguments");
        let mut job = Job { body: &mut body, failure: None };
        // SAFETY: there is room for two values. The second upvalue of every function that gets a stack is `run`, which
        // takes the job from the top. The job lives until `lua_pcall` returns, and Lua raises no error before that.
        let status = unsafe {
            ffi::lua_pushvalue(self.state, RUNNER);
            ffi::lua_insert(self.state, 1);
            ffi::lua_pushlightuserdata(self.state, (&raw mut job).cast());
            ffi::lua_pcall(self.state, self.height + 1, ffi::LUA_MULTRET, 0)
        };
        // SAFETY: this function has no conditions.
        self.height = unsafe { ffi::lua_gettop(self.state) };
        match job.failure {
            _ if status == ffi::LUA_ERRMEM => Err(Failure::Memory),
            _ if status != ffi::LUA_OK => Err(Failure::Raised),
            Some(failure) => Err(failure),
            None => Ok(self.height),
        }
    }

    /// Pushes a table of functions that share a state. `size` is the number of entries for which the table has room.
    /// Returns the state. Allocates.
    pub(super) fn push_library<T: Default + 'static>(
        &mut self,
        functions: &[Function<T>],
        size: Index,
    ) -> &T {
        const { assert!(align_of::<T>() <= align_of::<f64>(), "Lua aligns userdata for a double") };
        assert!(self.reserve(7), "there is room at the start of a call");
        // SAFETY: there is room for all values. The userdata holds a `T` before anything can use it or fail, and
        // `drop_state` fits this type. Each function finds the upvalues that it expects. Lua frees nothing while the
        // result borrows the stack.
        unsafe {
            ffi::lua_createtable(self.state, 0, size);
            let state = ffi::lua_newuserdata(self.state, size_of::<T>());
            state.cast::<T>().write(T::default());
            ffi::lua_createtable(self.state, 0, 1);
            ffi::lua_pushcclosure(self.state, drop_state::<T>, 0);
            ffi::lua_setfield(self.state, -2, c"__gc".as_ptr());
            ffi::lua_setmetatable(self.state, -2);
            ffi::lua_pushcclosure(self.state, run, 0);
            for function in functions {
                ffi::lua_pushlstring_(self.state, function.name.as_ptr().cast(), function.name.len());
                ffi::lua_pushvalue(self.state, -3);
                ffi::lua_pushvalue(self.state, -3);
                ffi::lua_pushcclosure(self.state, function.call, 2);
                ffi::lua_rawset(self.state, -5);
            }
            ffi::lua_settop(self.state, -3);
            self.height += 1;
            &*state.cast::<T>()
        }
    }

    /// Returns the bytes of a string. A number becomes a string first, which allocates.
    ///
    /// # Safety
    ///
    /// The value is a string or a number, and it stays on the stack during `'a`.
    #[inline]
    unsafe fn bytes<'a>(&self, index: Index) -> &'a [u8] {
        let mut length = 0;
        // SAFETY: Lua returns a pointer to that many bytes of the string.
        unsafe {
            let start = ffi::lua_tolstring(self.state, index, &mut length);
            slice::from_raw_parts(start.cast(), length)
        }
    }

    #[inline]
    fn check(&self, index: Index) {
        assert!(0 < index && index <= self.height, "no value at index {index}");
    }

    #[inline]
    fn check_table(&self, index: Index) {
        self.check(index);
        // SAFETY: the index was checked.
        assert!(unsafe { ffi::lua_type(self.state, index) } == ffi::LUA_TTABLE, "no table at index {index}");
    }

    /// Counts one more value.
    #[inline]
    fn grow(&mut self) {
        assert!(self.height < self.room, "no room was reserved");
        self.height += 1;
    }

    /// Counts fewer values. The one at `kept` must remain, and so must the arguments in use.
    #[inline]
    fn shrink(&mut self, values: Index, kept: Index) {
        assert!(0 <= values && values <= self.height - kept.max(self.pinned), "too few values");
        self.height -= values;
    }
}

/// What a library function fills while it runs.
pub(super) trait Buffer: Default {
    /// Removes the contents, and keeps the memory for the next call if there is not too much of it.
    fn empty(&mut self);
}

impl Buffer for Vec<u8> {
    fn empty(&mut self) {
        if self.capacity() > KEPT_BYTES {
            *self = Vec::new();
        }
        self.clear();
    }
}

impl Buffer for Bounded {
    fn empty(&mut self) {
        self.clear(KEPT_BYTES);
    }
}

/// A buffer that a library lends to one call at a time.
#[derive(Debug, Default)]
pub(super) struct Lent<B> {
    buffer: UnsafeCell<B>,
    is_lent: Cell<bool>,
}

/// A library function. `T` is the state that it shares with the others of its library.
#[derive(Debug)]
pub(super) struct Function<T> {
    name: &'static str,
    call: ffi::lua_CFunction,
    state: PhantomData<fn(&T)>,
}

impl<T> Function<T> {
    /// Names a function. It must be an ordinary function, not a closure with values.
    pub(super) const fn new<F>(name: &'static str, _function: F) -> Self
    where
        F: Fn(&mut Stack<'_>, &T) -> Outcome + Copy + 'static,
    {
        const { assert!(size_of::<F>() == 0, "`enter` makes this value out of nothing") };
        Function { name, call: enter::<T, F>, state: PhantomData }
    }
}

/// Creates a table that `build` pushes.
pub(super) fn create(lua: &mlua::Lua, build: impl Fn(&mut Stack<'_>) + Copy) -> mlua::Result<mlua::Table> {
    // SAFETY: mlua calls the closure as a function of Lua, in protected mode. `build` cannot keep the stack.
    unsafe { lua.exec_raw((), |state| build(&mut Stack::new(state))) }
}

/// A short text without an allocation. Longer texts are cut.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line {
    bytes: [u8; 160],
    length: usize,
}

impl Line {
    /// Formats a text.
    pub(super) fn of(text: fmt::Arguments<'_>) -> Line {
        let mut line = Line { bytes: [0; 160], length: 0 };
        // The only error is that the line is full.
        let _ = line.write_fmt(text);
        line
    }

    /// Returns the text.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl Write for Line {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let free = &mut self.bytes[self.length..];
        let taken = text.len().min(free.len());
        free[..taken].copy_from_slice(&text.as_bytes()[..taken]);
        self.length += taken;
        if taken < text.len() { Err(fmt::Error) } else { Ok(()) }
    }
}

/// What [`Stack::protected`] hands to [`run`].
struct Job<'a> {
    body: &'a mut dyn FnMut(&mut Stack<'_>) -> Outcome,
    failure: Option<Failure>,
}

/// Runs the job on top of the stack. If the job fails, the only result is the message.
///
/// # Safety
///
/// Only [`Stack::protected`] may let Lua call this.
unsafe extern "C-unwind" fn run(state: *mut lua_State) -> c_int {
    // SAFETY: the value on top is a job that outlives this call, and nothing else uses it until then.
    let job = unsafe { &mut *ffi::lua_touserdata(state, -1).cast::<Job<'_>>() };
    // SAFETY: Lua has just called this function.
    let mut stack = unsafe {
        ffi::lua_settop(state, -2);
        Stack::new(state)
    };
    match (job.body)(&mut stack) {
        Ok(results) => results,
        Err(failure) => {
            job.failure = Some(failure);
            c_int::from(!matches!(failure, Failure::Memory))
        }
    }
}

/// Calls a library function for Lua, and raises its failure after all its values were dropped.
///
/// # Safety
///
/// Only Lua may call this, with the upvalues of [`Stack::push_library`].
unsafe extern "C-unwind" fn enter<T, F>(state: *mut lua_State) -> c_int
where
    F: Fn(&mut Stack<'_>, &T) -> Outcome + Copy + 'static,
{
    // SAFETY: the running function keeps its upvalues, the first of which is a `T`. `F` has no size and is `Copy`, and
    // `Function::new` had a value of it.
    let (shared, function, mut stack) = unsafe {
        let shared: *const c_void = ffi::lua_touserdata(state, SHARED_STATE);
        (&*shared.cast::<T>(), NonNull::<F>::dangling().as_ref(), Stack::new(state))
    };
    let failure = match function(&mut stack, shared) {
        Ok(results) => return results,
        Err(failure) => failure,
    };
    // SAFETY: the value on top is the message, which is a string, or the error itself. This function owns nothing that
    // needs dropping.
    unsafe {
        match failure {
            Failure::Message => {
                ffi::luaL_error(state, c"%s".as_ptr(), ffi::lua_tolstring(state, -1, ptr::null_mut()))
            }
            Failure::Argument(index) => {
                ffi::luaL_argerror(state, index, ffi::lua_tolstring(state, -1, ptr::null_mut()))
            }
            Failure::Raised => ffi::lua_error(state),
            Failure::Memory => budget_out_of_memory(state),
        }
    }
}

/// Frees what the state of a library owns. At the end of Lua a finalizer of a script may still call the library, so the
/// state stays usable.
///
/// # Safety
///
/// Only Lua's garbage collector may call this, with a userdata that holds a `T`.
unsafe extern "C-unwind" fn drop_state<T: Default>(state: *mut lua_State) -> c_int {
    // SAFETY: no function of the library runs, because it would keep the userdata alive.
    unsafe { *ffi::lua_touserdata(state, 1).cast::<T>() = T::default() };
    0
}
