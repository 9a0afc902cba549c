//! The memory of Lua: its allocator, and its limit. `lua/budget.c` explains how the limit is kept.

use super::budget;
use mlua::Lua;
use mlua::ffi::{self, lua_State};
use std::alloc::{self, Layout};
use std::ffi::c_void;
use std::ptr;

/// Controls the memory of a Lua state.
pub struct Memory {
    /// Keeps `state` alive.
    _lua: Lua,
    state: *mut lua_State,
    /// The allocator of `mlua` with its data, which `mlua` frees only if it finds them in the state.
    original: (ffi::lua_Alloc, *mut c_void),
}

impl Memory {
    /// Replaces the allocator of `mlua`, which ends the process if the system has no memory.
    pub fn new(lua: &Lua) -> mlua::Result<Memory> {
        // Without a limit of its own, mlua calls Lua as if no allocation could fail.
        lua.set_memory_limit(usize::MAX)?;
        let (mut state, mut data) = (ptr::null_mut(), ptr::null_mut());
        // SAFETY: no coroutine runs, so this is the main state, which lives as long as `lua`. Both allocators use Rust's
        // global one with the same alignment, so each can free the blocks of the other.
        let original = unsafe {
            lua.exec_raw::<()>((), |main| state = main)?;
            let original = ffi::lua_getallocf(state, &mut data);
            ffi::lua_setallocf(state, allocate, ptr::null_mut());
            original
        };
        Ok(Memory { _lua: lua.clone(), state, original: (original, data) })
    }

    /// Sets how many bytes Lua may use, or removes the limit.
    pub fn set_limit(&self, limit: Option<usize>) {
        // SAFETY: the state lives, and this only sets fields.
        unsafe { budget::budget_set_memory_limit(self.state, limit.unwrap_or(0)) }
    }

    /// Takes back what a script has set with `collectgarbage`.
    pub fn reset_collector(&self) {
        // SAFETY: the state lives, and this only sets fields.
        unsafe { budget::budget_reset_collector(self.state) }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        // SAFETY: the state lives, and the original can free all blocks.
        unsafe { ffi::lua_setallocf(self.state, self.original.0, self.original.1) }
    }
}

/// Allocates, resizes or frees a block of Lua. Returns null if there is no memory.
unsafe extern "C" fn allocate(_: *mut c_void, block: *mut c_void, old: usize, new: usize) -> *mut c_void {
    const ALIGN: usize = ffi::SYS_MIN_ALIGN;
    let (Ok(old_layout), Ok(layout)) =
        (Layout::from_size_align(old, ALIGN), Layout::from_size_align(new, ALIGN))
    else {
        return ptr::null_mut();
    };
    // SAFETY: Lua names the size with which a block was allocated, and no block has the size zero.
    unsafe {
        match (block.is_null(), new) {
            (true, 0) => ptr::null_mut(),
            (true, _) => alloc::alloc(layout).cast(),
            (false, 0) => {
                alloc::dealloc(block.cast(), old_layout);
                ptr::null_mut()
            }
            (false, _) => alloc::realloc(block.cast(), old_layout, new).cast(),
        }
    }
}
