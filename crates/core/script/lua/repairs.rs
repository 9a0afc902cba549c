//! What we change in the sources of Lua 5.1.5. `docs/internals/transactions.md` compares this with the advisories of Redis.
//!
//! A repair is a line or two. Longer code is in `budget.c`.

/// A change of one place in a file.
pub struct Repair {
    pub file: &'static str,
    /// A text that the file has exactly once.
    pub find: &'static str,
    /// What takes its place. `$0` stands for the text that was found.
    pub put: &'static str,
}

const fn repair(file: &'static str, find: &'static str, put: &'static str) -> Repair {
    Repair { file, find, put }
}

/// All repairs, in the order in which they are applied.
pub const REPAIRS: &[Repair] = &[
    repair("lua.h", "typedef struct lua_State lua_State;", "$0\n#include \"budget.h\""),
    //
    // Memory safety.
    //
    // Byte code is not verified and could do anything, so all code is read as text.
    repair("ldo.c", "(c == LUA_SIGNATURE[0]) ? luaU_undump : luaY_parser", "luaY_parser"),
    // The number of results of `unpack` may not fit an int (CVE-2025-46817).
    repair("lbaselib.c", "n = e - i + 1;", "n = ((long long)e - i < INT_MAX) ? e - i + 1 : 0;"),
    // The name of a chunk stays on the stack while the chunk is parsed, because the reader of `load` may collect
    // garbage (CVE-2025-49844).
    repair(
        "lparser.c",
        "luaX_setinput(L, &lexstate, z, luaS_new(L, name));",
        "TString *source = luaS_new(L, name);
        setsvalue2s(L, L->top, source);
        incr_top(L);
        luaX_setinput(L, &lexstate, z, source);",
    ),
    repair("lparser.c", "return funcstate.f;", "L->top--; $0"),
    // The lexer computes with twice the number of equal signs in `[==[`, as an int (CVE-2025-46819).
    repair(
        "llex.c",
        "count++;",
        "if (++count > MAX_INT / 4) luaX_lexerror(ls, \"lexical element too long\", 0);",
    ),
    // Pattern matching calls itself for each repetition in the pattern, and the stack has an end. A call takes less than
    // 200 bytes. Only this function counts the depth: an error ends the whole search.
    repair("lstrlib.c", "} MatchState;", "int depth; $0"),
    repair(
        "lstrlib.c",
        "static const char *match (MatchState *ms, const char *s, const char *p) {",
        "static const char *match_here (MatchState *ms, const char *s, const char *p);
        $0
          if (++ms->depth > 20000) luaL_error(ms->L, \"pattern too complex\");
          budget_work(ms->L, 1);
          s = match_here(ms, s, p);
          ms->depth--;
          return s;
        }
        static const char *match_here (MatchState *ms, const char *s, const char *p) {",
    ),
    repair("lstrlib.c", "const char *s1=s+init;", "$0 ms.depth = 0;"),
    repair("lstrlib.c", "ms.src_end = s+ls;", "$0 ms.depth = 0;"),
    repair("lstrlib.c", "ms.src_end = src+srcl;", "$0 ms.depth = 0;"),
    //
    // The limit of memory.
    //
    repair("lstate.h", "} global_State;", "lu_mem memlimit, collectat; $0"),
    repair("lstate.c", "g->frealloc = f;", "$0 budget_set_memory_limit(L, 0);"),
    repair(
        "lmem.c",
        "block = (*g->frealloc)(",
        "if (g->totalbytes + nsize > g->collectat) budget_allocate(L, osize, nsize); $0",
    ),
    repair(
        "lgc.c",
        "g->gcdept += g->totalbytes - g->GCthreshold;",
        "if (g->totalbytes > g->collectat) { budget_collect(L); return; } $0",
    ),
    //
    // Time.
    //
    // All bytes of a string are hashed, or strings that differ in few places collide. The hash decides the order of
    // `pairs`, and this one is that of Redis 7.2.
    repair("lstring.c", "size_t step = (l>>5)+1;", "size_t step = 1; budget_charge(L, l / 8);"),
    // Loops that a script can make very long let it pause, so that it can be killed.
    repair("lstrlib.c", "const char *ep = classend(ms, p);", "$0 budget_charge(ms->L, 1 + (ep - p) / 8);"),
    repair("lstrlib.c", "while (++s < ms->src_end) {", "$0 budget_charge(ms->L, 1);"),
    repair(
        "lstrlib.c",
        "len = ms->capture[l].len;\n  if (",
        "len = ms->capture[l].len; budget_charge(ms->L, len / 64);\n  if (",
    ),
    repair("lstrlib.c", "*lmemfind (", "$0lua_State *L, "),
    repair("lstrlib.c", "= lmemfind(", "$0L, "),
    repair("lstrlib.c", "if (memcmp(init, s2+1, l2) == 0)", "budget_work(L, 1 + l2 / 64); $0"),
    repair("lstrlib.c", "while (n-- > 0)", "while (l > 0 && n-- > 0)"),
    repair("lauxlib.c", "*luaL_prepbuffer (luaL_Buffer *B) {", "$0 budget_work(B->L, LUAL_BUFFERSIZE / 8);"),
    repair("ltablib.c", "for (i = e; i > pos; i--) {", "$0 budget_work(L, 1);"),
    repair("ltablib.c", "sort_comp (lua_State *L, int a, int b) {", "$0 budget_work(L, 1);"),
    // Work that grows with the size of the data counts as instructions, so that the next pause comes in time.
    repair("lapi.c", "lua_rawgeti (lua_State *L, int idx, int n) {", "$0 budget_charge(L, 1);"),
    repair("lapi.c", "lua_next (lua_State *L, int idx) {", "$0 budget_charge(L, 1);"),
    repair("lgc.c", "luaC_fullgc (lua_State *L) {", "$0 budget_charge(L, G(L)->totalbytes / 64);"),
    repair("lzio.c", "z->n = size - 1;", "$0 budget_charge(L, size / 2);"),
    repair(
        "lvm.c",
        "l_strcmp(rawtsvalue(l), rawtsvalue(r)) < 0;",
        "budget_charge(L, tsvalue(l)->len / 64), $0",
    ),
    repair(
        "lvm.c",
        "l_strcmp(rawtsvalue(l), rawtsvalue(r)) <= 0;",
        "budget_charge(L, tsvalue(l)->len / 64), $0",
    ),
    // Coroutines share one count of instructions. Otherwise a script that starts many short ones never pauses.
    repair(
        "lbaselib.c",
        "status = lua_resume(co, narg);",
        "budget_hand_over(L, co); $0 budget_hand_over(co, L);",
    ),
];
