//! Runs a test with each *peer*: the releases of Valkey and Redis that people run today, and that Linux distributions do
//! not have. `make test-all` installs them, and `make test-peers` runs only these tests. The Makefile has their versions.
//!
//! A test for peers is a function that takes the other server's program. A macro makes the tests from it:
//!
//! ```text
//!     with_reference_and_peers!(we_follow);       we_follow::reference
//!     fn we_follow(theirs: &Program) { .. }       we_follow::peers::valkey
//!                                                 we_follow::peers::redis_8
//!                                                 we_follow::peers::redis_7
//! ```

/// Makes an ignored test of a function for the reference, and one for each peer.
#[macro_export]
macro_rules! with_reference_and_peers {
    ($test:ident) => {
        mod $test {
            #[test]
            #[ignore = "needs Redis: make test-all"]
            fn reference() {
                super::$test(&$crate::program::Program::reference());
            }

            $crate::with_peers!(@module $test: valkey, redis_8, redis_7);
        }
    };
}

/// Makes an ignored test of a function for each peer, or for the peers that are named after a colon.
#[macro_export]
macro_rules! with_peers {
    ($test:ident) => {
        $crate::with_peers!($test: valkey, redis_8, redis_7);
    };
    ($test:ident: $($peer:ident),+) => {
        mod $test {
            $crate::with_peers!(@module $test: $($peer),+);
        }
    };
    (@module $test:ident: $($peer:ident),+) => {
        mod peers {
            $(
                #[test]
                #[ignore = "needs Valkey or a newer Redis: make test-all"]
                fn $peer() {
                    super::super::$test(&$crate::program::Program::peer(stringify!($peer)));
                }
            )+
        }
    };
}

/// Makes a test of each function in which Ringslot is the other server, too. Their suites turn sync commit on in such a cluster.
#[macro_export]
macro_rules! with_sync_commit {
    ($($test:ident),+ $(,)?) => {
        mod with_sync_commit {
            $(
                #[test]
                #[ignore = "needs Redis: make test-all"]
                fn $test() {
                    super::$test(&$crate::program::Program::subject());
                }
            )+
        }
    };
}
