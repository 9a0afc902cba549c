//! Runs small programs as users write them: a queue of jobs, a lock, a rate limiter, and transfers between accounts.
//!
//! The programs are in `clients/`. They stand on transactions and Lua scripts, mostly through the packages bullmq,
//! redlock and redis-py. Each program runs on a single node with two cores, and on a local cluster of three nodes.
//! Further programs search, through redisvl, LangGraph and redis-om.

use std::process::Command;

use ringslot_tests::launcher::Launcher;
use ringslot_tests::scripts::{ioredis, redis_py, run_checks, search_library};
use ringslot_tests::server::{Server, Setup, TempDir};

/// Runs a program on `count` single nodes that do not know each other.
#[track_caller]
fn on_nodes(count: usize, least: u64, mut program: Command) {
    let nodes: Vec<Server> = (0..count).map(|_| Setup::subject(2).start()).collect();
    let ports = nodes.iter().map(|node| node.port().to_string());
    run_checks(least, program.arg("node").args(ports));
}

/// Runs a program on a local cluster.
#[track_caller]
fn on_cluster(least: u64, mut program: Command) {
    let dir = TempDir::new("programs");
    let cluster = Launcher::start(dir.path(), 3, 2);
    run_checks(least, program.args(["cluster", &cluster.ports()[0].to_string()]));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn bullmq_runs_each_job_once_or_retries_it_on_a_node() {
    on_nodes(1, 290, ioredis("bullmq_queue.mjs"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn bullmq_runs_each_job_once_or_retries_it_with_keys_on_both_cores() {
    let mut program = ioredis("bullmq_queue.mjs");
    // Without a hash tag, the scripts of BullMQ use keys of both cores, and name only some of them.
    program.env("PREFIX", "shop");
    on_nodes(1, 290, program);
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn bullmq_runs_each_job_once_or_retries_it_on_a_cluster() {
    on_cluster(290, ioredis("bullmq_queue.mjs"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn redlock_lets_one_client_count_at_a_time_on_a_node() {
    on_nodes(1, 120, ioredis("redlock_counter.mjs"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn redlock_lets_one_client_count_at_a_time_by_the_majority_of_three_nodes() {
    on_nodes(3, 120, ioredis("redlock_counter.mjs"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn redlock_lets_one_client_count_at_a_time_on_a_cluster() {
    on_cluster(120, ioredis("redlock_counter.mjs"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn a_rate_limiter_in_lua_allows_no_call_too_many_on_a_node() {
    on_nodes(1, 200, redis_py("redis_py_limiter.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn a_rate_limiter_in_lua_allows_no_call_too_many_on_a_cluster() {
    on_cluster(200, redis_py("redis_py_limiter.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn transactions_of_redis_py_lose_no_money_on_a_node() {
    on_nodes(1, 900, redis_py("redis_py_transfers.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn transactions_of_redis_py_lose_no_money_on_a_cluster() {
    on_cluster(900, redis_py("redis_py_transfers.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn the_semantic_cache_of_redisvl_finds_similar_prompts_on_a_node() {
    on_nodes(1, 56, search_library("redisvl_cache.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn the_semantic_cache_of_redisvl_finds_similar_prompts_on_a_cluster() {
    on_cluster(56, search_library("redisvl_cache.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn langgraph_resumes_threads_and_finds_memories_on_a_node() {
    on_nodes(1, 50, search_library("langgraph_agent.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn langgraph_resumes_threads_and_finds_memories_on_a_cluster() {
    on_cluster(50, search_library("langgraph_agent.py"));
}

#[test]
#[ignore = "needs Python: make test-all"]
fn redis_om_finds_hashes_and_documents_on_a_node() {
    on_nodes(1, 50, search_library("redis_om_models.py"));
}
