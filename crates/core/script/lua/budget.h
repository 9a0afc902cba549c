/* The budget of a script: see budget.c. lua.h includes this file. */

void budget_charge(lua_State *L, size_t instructions);
void budget_work(lua_State *L, size_t instructions);
void budget_hand_over(lua_State *from, lua_State *to);

void budget_set_memory_limit(lua_State *L, size_t limit);
size_t budget_memory_limit(lua_State *L);
void budget_out_of_memory(lua_State *L);
void budget_allocate(lua_State *L, size_t old_size, size_t new_size);
void budget_collect(lua_State *L);
void budget_reset_collector(lua_State *L);
