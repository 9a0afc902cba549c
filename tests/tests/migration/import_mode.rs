//! Tests `import-mode`: the source of an import decides when keys go, and replicas keep the same data.

use std::time::Duration;

use ringslot_tests::program::Program;
use ringslot_tests::replicas::{differences, follow, server, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::wait;

#[test]
fn expired_keys_stay_for_the_source_until_the_mode_ends() {
    for cores in [1, 4] {
        let primary = server(Program::subject(), cores, &[("import-mode", "yes")]);
        let replica = server(Program::subject(), 1, &[]);
        let [mut source, mut other] = [(); 2].map(|()| primary.client());
        follow(&mut replica.client(), primary.port());
        wait_in_sync(&mut other, &mut replica.client());
        source.call(&["CLIENT", "IMPORT-SOURCE", "ON"]).ok();
        let keys = ["a", "b", "c", "d", "e", "f"];
        source.pipeline(&keys.map(|key| vec!["SET", key, "1", "PXAT", "1"]));
        assert!(other.pipeline(&keys.map(|key| vec!["GET", key])).iter().all(|reply| *reply == Value::Null));
        assert_eq!(other.call(&["KEYS", "*"]).items(), []);
        assert_eq!(source.pipeline(&keys.map(|key| vec!["INCR", key])), keys.map(|_| Value::Integer(2)));
        assert_eq!(source.call(&["EVAL", "return redis.call('get', KEYS[1])", "1", "a"]).text(), "2");
        assert!(keys.contains(&source.call(&["RANDOMKEY"]).text().as_str()));
        assert_eq!(source.call(&["KEYS", "*"]).items().len(), keys.len());
        assert_eq!(source.call(&["PERSIST", "a"]).integer(), 1);
        assert_eq!(other.call(&["INCR", "b"]).integer(), 1, "another client's write begins anew");

        other.call(&["CONFIG", "SET", "maxmemory", "1", "maxmemory-policy", "allkeys-lru"]).ok();
        wait::until_ok("writes are refused", Duration::from_secs(60), || {
            match source.call(&["SET", "b", "1"]).text() {
                reply if reply.starts_with("OOM") => Ok(()),
                reply => Err(reply),
            }
        });
        assert_eq!(other.call(&["DBSIZE"]).integer(), keys.len() as i64);

        other.call(&["CONFIG", "SET", "maxmemory", "0", "import-mode", "no"]).ok();
        wait::until_ok("the keys expire", Duration::from_secs(60), || {
            match other.call(&["DBSIZE"]).integer() {
                2 => Ok(()),
                keys => Err(keys.to_string()),
            }
        });
        wait_in_sync(&mut other, &mut replica.client());
        assert_eq!(replica.client().call(&["GET", "a"]).text(), "2");
        assert!(differences(&mut other, &mut replica.client()).is_empty());
    }
}
