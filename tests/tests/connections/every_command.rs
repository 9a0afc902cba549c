//! Checks that the test of every command's memory has every command. `make test-memory` runs that test.

use ringslot_tests::memory::commands_without_a_call;

#[test]
fn each_command_has_a_call_that_is_accepted_or_an_excuse() {
    let gaps = commands_without_a_call();
    assert!(gaps.is_empty(), "\n{}", gaps.join("\n"));
}
