/*
** The budget of a script: the instructions until its next pause, and its memory. repairs.rs lets Lua call these functions.
**
** Lua calls its hook after so many instructions of byte code, and a function of C counts as one, however long it takes.
** Here such functions count their work. An instruction stands for about 10 nanoseconds.
**
** The limit of memory is for what a script uses, not for its garbage. But Lua 5.1 can collect garbage only at safe points,
** and not while it allocates. So an allocation may pass the limit, and the next safe point decides:
**
**     above `collectat`   the next safe point collects all garbage, and fails if more than the limit is left
**     above `hardlimit`   the allocation fails at once
*/

#define LUA_CORE

#include "lua.h"

#include "ldebug.h"
#include "ldo.h"
#include "lgc.h"
#include "lmem.h"
#include "lstate.h"

/* Counts work. If a pause is due, it comes with the next instruction or budget_work. */
void budget_charge(lua_State *L, size_t instructions) {
  L->hookcount = instructions < (size_t)L->hookcount ? L->hookcount - (int)instructions : 1;
}

/* Counts work, and calls the hook if a pause is due. The hook may raise an error. */
void budget_work(lua_State *L, size_t instructions) {
  if (instructions < (size_t)L->hookcount) {
    L->hookcount -= (int)instructions;
  } else if (L->hookmask & LUA_MASKCOUNT) {
    resethookcount(L);
    luaD_callhook(L, LUA_HOOKCOUNT, -1);
  }
}

/* Gives the instructions that are left to the coroutine that runs next. */
void budget_hand_over(lua_State *from, lua_State *to) {
  to->hookcount = from->hookcount;
}

/* A script near its limit may make this much garbage between two collections. Otherwise it would do little but collect. */
#define slack(g) ((g)->memlimit / 8)
/* Between two safe points there is room for one more block as large as the limit. */
#define hardlimit(g) (2 * (g)->memlimit + slack(g))

/* Sets the limit in bytes. 0 is none. */
void budget_set_memory_limit(lua_State *L, size_t limit) {
  global_State *g = G(L);
  g->memlimit = limit == 0 || limit > MAX_LUMEM / 4 ? MAX_LUMEM / 4 : limit;
  g->collectat = g->memlimit;
}

size_t budget_memory_limit(lua_State *L) {
  return G(L)->memlimit;
}

void budget_out_of_memory(lua_State *L) {
  luaD_throw(L, LUA_ERRMEM);
}

/* Is called before an allocation that may lead above `collectat`. Raises an error if it is refused. */
void budget_allocate(lua_State *L, size_t old_size, size_t new_size) {
  global_State *g = G(L);
  lu_mem total = g->totalbytes - old_size + new_size;
  if (new_size <= old_size || total <= g->collectat) return;
  /* An error that nobody catches would end the process. */
  if (L->errorJmp && (new_size > g->memlimit || total > hardlimit(g))) budget_out_of_memory(L);
  if (g->GCthreshold > g->totalbytes) g->GCthreshold = g->totalbytes;
}

/* Is called at a safe point above `collectat`. Raises an error if the script uses more than the limit. */
void budget_collect(lua_State *L) {
  global_State *g = G(L);
  /* The collector and finalizers allocate a little, which must not start another collection. */
  g->collectat = g->totalbytes + slack(g);
  /* This buffer is as large as the longest concatenation was. */
  luaZ_resizebuffer(L, &g->buff, LUA_MINBUFFER);
  luaC_fullgc(L);
  g->collectat = (g->totalbytes < g->memlimit ? g->totalbytes : g->memlimit) + slack(g);
  if (g->collectat < g->memlimit) g->collectat = g->memlimit;
  if (L->errorJmp && g->totalbytes > g->memlimit) budget_out_of_memory(L);
}

/* Takes back what a script has set with `collectgarbage`. With the defaults, the threshold is never this far away. */
void budget_reset_collector(lua_State *L) {
  global_State *g = G(L);
  g->gcpause = LUAI_GCPAUSE;
  g->gcstepmul = LUAI_GCMUL;
  if (g->GCthreshold / 4 > g->totalbytes) g->GCthreshold = g->totalbytes;
}
