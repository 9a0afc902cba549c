//! The functions that `lua/budget.c` adds to Lua.

use mlua::ffi::lua_State;

unsafe extern "C-unwind" {
    /// Counts work as instructions. The script may pause here, and this raises an error if it is killed.
    pub fn budget_work(state: *mut lua_State, instructions: usize);
    /// Sets the limit of memory in bytes. 0 is none.
    pub fn budget_set_memory_limit(state: *mut lua_State, limit: usize);
    /// Returns the limit of memory. Without a limit this is the largest size of a block.
    pub fn budget_memory_limit(state: *mut lua_State) -> usize;
    /// Raises Lua's error `not enough memory`.
    pub fn budget_out_of_memory(state: *mut lua_State) -> !;
    /// Gives the garbage collector its default settings.
    pub fn budget_reset_collector(state: *mut lua_State);
}
