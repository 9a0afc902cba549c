#!/usr/bin/env bash
# Runs the compiler for cargo, and leaves test programs unoptimised: most of them take longer to optimise than to run.
# The crates that they link stay optimised. A profile of cargo cannot tell the two apart. The Makefile names this wrapper.
case "${CARGO_PKG_NAME:-}/${CARGO_CRATE_NAME:-}" in
    # These compute more than the optimiser would.
    */suites | */model | ringslot-runtime/main | ringslot-datatypes/* | ringslot-keyspace/* | ringslot-script/* | ringslot-apply/* | ringslot-structures/*) ;;
    *) [[ " $* " != *" --test "* ]] || set -- "$@" -C opt-level=0 ;;
esac
exec "$@"
