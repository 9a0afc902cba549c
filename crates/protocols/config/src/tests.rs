mod access;

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

struct NoFiles;

impl Sources for NoFiles {
    fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
        Err("No such file or directory".to_string())
    }
    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        Ok(Vec::new())
    }
}

#[derive(Default)]
struct Files(BTreeMap<&'static str, &'static str>);

impl Sources for Files {
    fn read_file(&mut self, name: &[u8]) -> Result<Vec<u8>, String> {
        let text = std::str::from_utf8(name).ok().and_then(|name| self.0.get(name));
        text.map(|text| text.as_bytes().to_vec()).ok_or("No such file or directory".to_string())
    }
    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        self.read_file(b"-")
    }
}

fn load(text: &str) -> Result<Config, String> {
    let mut loader = Loader::default();
    loader.load(text.as_bytes(), &mut NoFiles).map_err(|error| error.to_string())?;
    loader.finish().map(|(config, _)| config).map_err(|error| error.to_string())
}

fn launch(args: &[&str]) -> Config {
    from_command_line(args, &mut NoFiles).expect("a good command line").config
}

/// Returns the requested value, even if it is not in force.
fn show(config: &Config, name: &str) -> String {
    let id = Id::find(name.as_bytes()).expect("a known name");
    String::from_utf8(config.requested(id).show(id.directive())).expect("UTF-8")
}

fn set(config: &mut Config, pairs: &[(&str, &str)]) -> Result<Changed, String> {
    config.set(pairs, SetContext::default()).map_err(|error| error.to_string())
}

/// Returns the text after "possibly related to argument '...') - ", or whatever else the result was.
fn refusal(name: &str, value: &str) -> String {
    let refused = set(&mut Config::default(), &[(name, value)]);
    let prefix = format!("CONFIG SET failed (possibly related to argument '{name}') - ");
    match refused {
        Ok(_) => "accepted".to_string(),
        Err(error) => error.strip_prefix(&prefix).unwrap_or(&error).to_string(),
    }
}

#[test]
fn numbers_stay_within_their_types() {
    Config::assert_numbers_fit();
}

#[test]
fn names_are_found_once_and_in_lower_case() {
    let mut names = std::collections::HashSet::new();
    for directive in TABLE {
        for name in [Some(directive.name), directive.alias].into_iter().flatten() {
            assert!(names.insert(name), "{name} twice");
            assert_eq!(name, name.to_ascii_lowercase());
            assert!(Id::find(name.to_ascii_uppercase().as_bytes()).is_some(), "{name}");
        }
    }
}

#[test]
fn names_and_defaults_are_those_of_redis() {
    // Directives that 7.2 or Ringslot has, and 7.0 does not have.
    const NEW: &str = "acl-cluster no\nannounce-server default\nauth-timeout 60\nmax-unauthenticated-clients 1000\ncluster-join\ncluster-shards 0\ncluster-replicas 1\n\
                       cluster-allow-cross-slot no\ncluster-announce-core-base-port 0\ncluster-announce-human-nodename\n\
                       cluster-core-base-port 0\ncluster-core-ports no\ncluster-secret\ncluster-secret-also\ncores 0\n\
                       hotkeys-sampling-percentage 1\nhotkeys-top-k 16\nhotkeys-window-seconds 1\nio-engine auto\n\
                       locale-collate\nset-max-listpack-entries 128\nset-max-listpack-value 64\nsnapshot-format rdb\n\
                       rdb-unknown-types refuse\nreplay-errors stop\naof-write-before-reply yes\nscript-memory-limit 1073741824\n\
                       shutdown-redirect-time 3\nrepl-aside-ttl 604800\naof-keep-hours 0\npromotion-closes-dotnet-clients yes\nrepl-throttling-enabled no\n\
                       cluster-replicas-vote auto\ncluster-witness no\ncluster-fast-failover yes\nplain-port 0\ntls-plain-port 0\n\
                       admin-show-values no\ncluster-replace-lost-shards no\ncluster-spread yes\ncluster-stale-failover yes\n\
                       config-cluster no\nmin-active-cores 1\nshutdown-keeps-last-copy no\n\
                       sync-commit no\nsync-commit-lease -1\nmin-sync-replicas 0\nvalue-compression no\n\
                       bf-error-rate 0.01\nbf-expansion-factor 2\nbf-initial-size 100\n\
                       bf.bloom-capacity 100\nbf.bloom-expansion 2\nbf.bloom-fp-rate 0.01\n\
                       cf-bucket-size 2\ncf-expansion-factor 1\ncf-initial-size 1024\n\
                       cf-max-expansions 32\ncf-max-iterations 20\nsearch-timeout 30000\n\
                       ts-chunk-size-bytes 4096\nts-compaction-policy\nts-duplicate-policy block\nts-encoding compressed\n\
                       ts-ignore-max-time-diff 0\nts-ignore-max-val-diff 0\nts-retention-policy 0\n\
                       admin-port 0\nadmin-bind 127.0.0.1 -::1\nadmin-hosts\nadmin-tls auto\nstandby no\nstandby-user\n";
    // Directives that 7.0 shows and later versions hide.
    const HIDDEN_SINCE: [&str; 1] = ["aof-disable-auto-gc"];
    // Directives with another value here. That server had them on its command line, or the shell sets them, or Ringslot
    // differs on purpose: it saves nothing, and a primary hands over before it ends.
    const OTHER_VALUE: [&str; 5] = ["dir", "port", "save", "shutdown-on-sigint", "shutdown-on-sigterm"];
    let table = |text: &str| -> BTreeMap<String, String> {
        text.lines()
            .filter(|line| !line.starts_with('#'))
            .map(|line| line.split_once(' ').unwrap_or((line, "")))
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .collect()
    };
    let expected = table(include_str!("../tests/data/redis-7.0.15-config-get"));
    let mut ours: BTreeMap<String, String> = Config::default()
        .get(&["*"])
        .into_iter()
        .map(|(name, value)| (name, String::from_utf8(value).expect("UTF-8")))
        .collect();
    let newer =
        [NEW, include_str!("../tests/data/valkey-9.1-own"), include_str!("../tests/data/redis-8.8-own")];
    for (name, value) in newer.into_iter().flat_map(table) {
        let id = Id::find(name.as_bytes()).unwrap_or_else(|| panic!("{name} is missing"));
        assert_eq!(Config::default().show(id), value.as_bytes(), "{name}");
        ours.remove(&name);
    }
    for (name, value) in expected.iter().filter(|(name, _)| !HIDDEN_SINCE.contains(&name.as_str())) {
        let our_value = ours.remove(name).unwrap_or_else(|| panic!("{name} is missing"));
        assert!(our_value == *value || OTHER_VALUE.contains(&name.as_str()), "{name}: {our_value} {value}");
    }
    assert!(ours.is_empty(), "not in Redis: {ours:?}");
}

#[test]
fn what_is_shown_reads_back_as_itself() {
    let default = Config::default();
    for id in Id::ALL.iter().copied() {
        let mut config = Config::default();
        let shown = config.show(id);
        match config.parse_for_set(id, &shown) {
            Ok(value) => config.values[id as usize] = value,
            // An empty text cannot say "not replicated".
            Err(_) => assert_eq!(id, Id::Replicaof),
        }
        assert_eq!(config, default, "{}", id.name());
    }
}

#[test]
fn get_takes_patterns_and_names_in_any_case() {
    let config = Config::default();
    let names = |patterns: &[&str]| -> Vec<String> {
        config.get(patterns).into_iter().map(|(name, _)| name).collect()
    };
    assert_eq!(names(&["PORT"]), ["PORT"]);
    assert_eq!(names(&["por[t]"]), ["port"]);
    assert_eq!(names(&["MAXMEMORY*"]).len(), 5);
    assert_eq!(
        names(&["*ziplist-entries", "save", "s?ve"]).as_slice(),
        ["hash-max-ziplist-entries", "save", "zset-max-ziplist-entries"]
    );
    assert_eq!(names(&["replicaof", "slaveof"]), ["replicaof", "slaveof"]);
    assert_eq!(names(&["no-such", "\\port"]), [""; 0]);
    // Hidden directives are found by their full name only.
    assert_eq!(names(&["cluster-ping*"]), [""; 0]);
    assert_eq!(names(&["cluster-ping-interval"]), ["cluster-ping-interval"]);
    let all = config.get(&["*"]);
    assert!(all.is_sorted());
}

#[test]
fn set_words_its_refusals_as_redis_does() {
    let integer = "argument couldn't be parsed into an integer";
    let cases = [
        ("appendonly", "maybe", "argument must be 'yes' or 'no'"),
        ("port", "65536", "argument must be between 0 and 65535 inclusive"),
        ("port", "-1", "argument must be between 0 and 65535 inclusive"),
        ("maxclients", "0", "argument must be between 1 and 4294967295 inclusive"),
        ("timeout", "1x", integer),
        ("timeout", "", integer),
        ("timeout", "+1", integer),
        ("timeout", "01", integer),
        ("timeout", "99999999999999999999", integer),
        ("maxmemory", "1tb", "argument must be a memory value"),
        ("maxmemory", "-1", "argument must be a memory value"),
        ("maxmemory-clients", "x%", "argument must be a memory or percent value"),
        ("maxmemory-clients", "101%", "percentage argument must be less or equal to 100"),
        ("proto-max-bulk-len", "1000", "argument must be between 1048576 and 9223372036854775807 inclusive"),
        (
            "loglevel",
            "loud",
            "argument(s) must be one of the following: debug, verbose, notice, warning, nothing",
        ),
        (
            "shutdown-on-sigterm",
            "save now please",
            "argument(s) must be one of the following: default, save, nosave, now, force, failover",
        ),
        (
            "shutdown-on-sigterm",
            "save nosave",
            "shutdown options SAVE and NOSAVE can't be used simultaneously",
        ),
        ("databases", "4", "can't set immutable config"),
        ("daemonize", "nonsense", "can't set immutable config"),
        ("dir", "/", "can't set protected config"),
        ("save", "900", "Invalid save parameters"),
        ("save", "0 1", "Invalid save parameters"),
        ("save", "1 -1", "Invalid save parameters"),
        ("save", "900 1 ", "Invalid save parameters"),
        ("oom-score-adj-values", "1 2", "wrong number of arguments"),
        (
            "oom-score-adj-values",
            "1 2 3000",
            "Invalid oom-score-adj-values, elements must be between -2000 and 2000.",
        ),
        ("notify-keyspace-events", "KEq", "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."),
        (
            "client-output-buffer-limit",
            "normal 0 0",
            "Wrong number of arguments in buffer limit configuration.",
        ),
        (
            "client-output-buffer-limit",
            "master 0 0 0",
            "Invalid client class specified in buffer limit configuration.",
        ),
        (
            "client-output-buffer-limit",
            "normal 1tb 0 0",
            "Error in hard, soft or soft_seconds setting in buffer limit configuration.",
        ),
        ("bind", "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17", "Too many bind addresses specified."),
        (
            "latency-tracking-info-percentiles",
            "50 101",
            "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]",
        ),
        (
            "latency-tracking-info-percentiles",
            "50 nan",
            "Invalid latency-tracking-info-percentiles parameters",
        ),
        (
            "cluster-announce-hostname",
            "a_b",
            "Hostnames may only contain alphanumeric characters, hyphens or dots",
        ),
        ("cluster-announce-human-nodename", "a b", "Announced human node name contained invalid character"),
        ("cluster-announce-human-nodename", "a!", "Announced human node name contained invalid character"),
        ("cluster-announce-ip", "a,b", "Hostnames may only contain alphanumeric characters, hyphens or dots"),
        ("availability-zone", "a\nb", "a zone is up to 255 bytes of UTF-8 without control characters"),
        ("proc-title-template", "{nothing}", "template format is invalid or contains unknown variables"),
        ("proc-title-template", " {title} ", "template format is invalid or contains unknown variables"),
        ("no-such", "1", "Unknown option or number of arguments for CONFIG SET - 'no-such'"),
    ];
    for (name, value, expected) in cases {
        assert_eq!(refusal(name, value), expected, "{name} {value}");
    }
}

#[test]
fn an_octal_number_is_judged_in_octal() {
    let directive = Id::Unixsocketperm.directive();
    let parse = |text: &str| Value::parse(directive, &[text], &Value::Number(0), false);
    assert_eq!(parse("700"), Ok(Value::Number(0o700)));
    assert_eq!(parse("1000"), Err(BadValue("argument must be between 0 and 777 inclusive".into())));
    assert_eq!(parse("8"), Err(BadValue("argument couldn't be parsed as an octal number".into())));
    assert_eq!(show(&load("unixsocketperm 0755").expect("good"), "unixsocketperm"), "755");
}

#[test]
fn set_takes_the_units_and_spellings_of_redis() {
    let cases = [
        ("maxmemory", "1k", "1000"),
        ("maxmemory", "1KB", "1024"),
        ("maxmemory", "2gb", "2147483648"),
        ("maxmemory", "7b", "7"),
        ("maxmemory", "", "0"),
        ("maxmemory-clients", "5%", "5%"),
        ("maxmemory-clients", "10mb", "10485760"),
        ("hz", "0", "1"),
        ("hz", "9999", "500"),
        ("loglevel", "VERBOSE", "verbose"),
        ("oom-score-adj", "relative", "yes"),
        ("shutdown-on-sigint", "now force", "now force"),
        ("shutdown-on-sigint", "force save default", "save force"),
        ("shutdown-on-sigterm", "Failover nosave", "nosave failover"),
        ("shutdown-on-sigterm", "default", "default"),
        ("cluster-slot-stats-enabled", "net CPU", "cpu net"),
        ("cluster-slot-stats-enabled", "cpu net mem", "yes"),
        ("save", "", ""),
        ("save", "900 1 300 10", "900 1 300 10"),
        ("bind", "", ""),
        ("bind", "127.0.0.1 -::1", "127.0.0.1 -::1"),
        ("notify-keyspace-events", "g$lszhxetdaKEm", "AKEm"),
        ("notify-keyspace-events", "Eg$", "g$E"),
        (
            "client-output-buffer-limit",
            "replica 1mb 512kb 5",
            "normal 0 0 0 slave 1048576 524288 5 pubsub 33554432 8388608 60",
        ),
        ("latency-tracking-info-percentiles", "0 12.50 100", "0 12.5 100"),
        ("list-max-ziplist-size", "-5", "-5"),
        ("slowlog-log-slower-than", "-1", "-1"),
    ];
    for (name, value, expected) in cases {
        let mut config = Config::default();
        set(&mut config, &[(name, value)]).unwrap_or_else(|error| panic!("{name} {value}: {error}"));
        assert_eq!(show(&config, name), expected, "{name} {value}");
    }
}

#[test]
fn set_changes_all_or_nothing() {
    let mut config = Config::default();
    let error = set(&mut config, &[("timeout", "7"), ("maxclients", "x")]).expect_err("no number");
    assert!(error.starts_with("CONFIG SET failed (possibly related to argument 'maxclients')"), "{error}");
    assert_eq!(config, Config::default());

    let changed = set(&mut config, &[("timeout", "7"), ("port", "6379"), ("hz", "20")]).expect("good");
    assert_eq!(changed.iter().collect::<Vec<_>>(), [Id::Timeout, Id::Hz]);
    assert_eq!((config.timeout(), config.hz()), (7, 20));
}

#[test]
fn set_reports_the_error_that_redis_reports_of_several() {
    let error = |pairs: &[(&str, &str)]| set(&mut Config::default(), pairs).expect_err("refused");
    assert_eq!(
        error(&[("timeout", "1"), ("TIMEOUT", "2")]),
        "CONFIG SET failed (possibly related to argument 'TIMEOUT') - duplicate parameter"
    );
    assert_eq!(
        error(&[("timeout", "x"), ("nope", "2")]),
        "Unknown option or number of arguments for CONFIG SET - 'nope'"
    );
    assert_eq!(
        error(&[("databases", "1"), ("nope", "2")]),
        "CONFIG SET failed (possibly related to argument 'databases') - can't set immutable config"
    );
}

#[test]
fn protected_and_loading_directives_ask_who_and_when() {
    let local = SetContext { client_is_local: true, ..SetContext::default() };
    let mut config = load("enable-protected-configs local").expect("good");
    assert!(config.set(&[("dbfilename", "x.rdb")], SetContext::default()).is_err());
    assert!(config.set(&[("dbfilename", "x.rdb")], local).is_ok());
    let loading = SetContext { loading: true, ..SetContext::default() };
    assert_eq!(config.set(&[("appendonly", "yes")], loading), Err(SetError::Loading));
    assert!(config.set(&[("timeout", "9")], loading).is_ok());
}

#[test]
fn what_would_be_dangerous_to_ignore_is_refused() {
    assert!(load("loadmodule x.so").expect_err("no modules").contains("Ringslot does not have"));
    assert!(load("cluster-enabled yes\nreplicaof db 1").is_err());
    for line in ["tls-port 0", "tls-cluster no", "aclfile \"\"", "replicaof no one"] {
        assert_eq!(load(line), Ok(Config::default()), "{line}");
    }
}

#[test]
fn the_primary_is_written_back_as_it_is_now() {
    let mut config = load("replicaof db 6379").expect("a good file");
    assert_eq!(config.replicaof(), Some((&b"db"[..], 6379)));
    assert!(config.set(&[("replicaof", "other 1")], SetContext::default()).is_err(), "REPLICAOF does that");
    config.set_replicaof(Some(("other", 6380)));
    assert_eq!(config.get(&["slaveof"]), [("slaveof".to_string(), b"other 6380".to_vec())]);
    assert!(config.rewrite(b"replicaof db 6379\n").starts_with(b"replicaof other 6380\n"));
    config.set_replicaof(None);
    assert_eq!(config, Config::default());
}

#[test]
fn a_file_is_read_as_redis_reads_it() {
    let config = load(
        "# a comment\r\n  \t\nPORT 7000\r\nrequirepass \"a b\\x00\\n\" \nbind 127.0.0.1 ::1\n\
         save 900 1\nsave 300 10\nclient-output-buffer-limit pubsub 1mb 0 0\nslave-lazy-flush yes\n\
         lua-replicate-commands yes\nport 7001\nshutdown-on-sigterm 'now force'",
    )
    .expect("good");
    assert_eq!(config.port(), 7001);
    assert_eq!(config.requirepass(), Some(&b"a b\0\n"[..]));
    assert_eq!(config.bind(), [b"127.0.0.1".to_vec(), b"::1".to_vec()]);
    assert!(!config.bind_is_default());
    assert_eq!(show(&config, "save"), "900 1 300 10");
    assert_eq!(config.client_output_buffer_limit().pubsub.hard_bytes, 1 << 20);
    assert_eq!(show(&config, "replica-lazy-flush"), "yes");
    assert_eq!(show(&config, "shutdown-on-sigterm"), "now force");
    assert_eq!(show(&load("save \"\"\nsave 5 5\nsave 6 6").expect("good"), "save"), "5 5 6 6");
    assert_eq!(show(&load("save 5 5\nsave \"\"").expect("good"), "save"), "");
}

#[test]
fn errors_at_start_name_the_line() {
    let version = env!("CARGO_PKG_VERSION");
    let head = format!(
        "\n*** FATAL CONFIG FILE ERROR (Ringslot {version}) ***\nReading the configuration file, at line "
    );
    let cases = [
        ("\nport abc\n", "2\n>>> 'port abc'\nargument couldn't be parsed into an integer"),
        ("port 1 2", "1\n>>> 'port 1 2'\nwrong number of arguments"),
        ("  port", "1\n>>> 'port'\nwrong number of arguments"),
        ("requirepass \"abc", "1\n>>> 'requirepass (redacted)'\nUnbalanced quotes in configuration line"),
        (
            "maxmemmory 1gb",
            "1\n>>> 'maxmemmory 1gb'\nBad directive or wrong number of arguments\nDid you mean 'maxmemory'?",
        ),
        ("xyzzyplugh 1", "1\n>>> 'xyzzyplugh (redacted)'\nBad directive or wrong number of arguments"),
        ("sentinel monitor", "1\n>>> 'sentinel (redacted)'\nsentinel directive while not in sentinel mode"),
    ];
    for (text, expected) in cases {
        assert_eq!(load(text), Err(format!("{head}{expected}")), "{text}");
    }
}

#[test]
fn the_command_line_is_read_as_redis_server_reads_it() {
    assert_eq!(launch(&[]), Config::default());
    let config =
        launch(&["--port", "7000", "--cluster-enabled", "yes", "--save", "", "--bind", "::1", "-::2"]);
    assert_eq!((config.port(), config.cluster_enabled(), config.databases()), (7000, true, 1));
    assert!(config.save().is_empty());
    assert_eq!(config.bind(), [b"::1".to_vec(), b"-::2".to_vec()]);
    assert_eq!(launch(&["--port 7001"]).port(), 7001);
    assert_eq!(launch(&["--port", "1", "--port", "2"]).port(), 2);
    assert!(launch(&["--save", "--port", "3"]).save().is_empty());
    assert!(launch(&["--port", "3", "--save"]).save().is_empty());
    assert_eq!(show(&launch(&["--save", "900 1 10 5"]), "save"), "900 1 10 5");
    assert_eq!(show(&launch(&["--save", "900", "1", "--save", "10", "5"]), "save"), "900 1 10 5");
    assert_eq!(launch(&["--requirepass", "--x y"]).requirepass(), Some(&b"--x y"[..]));
    assert!(from_command_line(&["--port=7000"], &mut NoFiles).is_err());
    assert!(from_command_line(&["--port"], &mut NoFiles).is_err());
}

#[test]
fn file_then_stdin_then_options() {
    let mut files = Files(BTreeMap::from([
        ("a.conf", "port 1\ntimeout 1\nhz 11\ninclude b.conf"),
        ("b.conf", "maxclients 77"),
        ("-", "timeout 2\nhz 12"),
        ("loop.conf", "include loop.conf"),
    ]));
    let launched = from_command_line(&["a.conf", "--hz", "13", "-"], &mut files).expect("good");
    let config = &launched.config;
    assert_eq!((config.port(), config.timeout(), config.hz(), config.maxclients()), (1, 2, 13, 77));
    assert_eq!(launched.config_file.as_deref(), Some(&b"a.conf"[..]));
    assert_eq!(from_command_line(&["-"], &mut files).expect("good").config.timeout(), 2);

    let error = from_command_line(&["none.conf"], &mut files).expect_err("missing").to_string();
    assert_eq!(error, "Fatal error, can't open config file 'none.conf': No such file or directory");
    let error = from_command_line(&["loop.conf"], &mut files).expect_err("a loop").to_string();
    assert!(error.ends_with("Files include each other too deeply"), "{error}");
}

#[test]
fn what_is_set_and_unused_is_told() {
    let config =
        load("repl-disable-tcp-nodelay yes\nmaxmemory 1gb\nport 7000\nactiverehashing yes").expect("good");
    assert_eq!(config.accepted_but_unused(), ["repl-disable-tcp-nodelay"]);
    assert!(Config::default().accepted_but_unused().is_empty());
}

/// For each directive with a missing feature, a value that needs the feature.
const PROMISES: [(&str, &str); 12] = [
    ("aof-disable-auto-gc", "yes"),
    ("aof-load-corrupt-tail-max-size", "100"),
    ("bind-source-addr", "10.0.0.1"),
    ("cluster-announce-client-port", "7000"),
    ("cluster-announce-client-tls-port", "7000"),
    ("cluster-compatibility-sample-ratio", "100"),
    ("hash-seed", "seed"),
    ("oom-score-adj", "yes"),
    ("rdma-port", "6379"),
    ("socket-mark-id", "1"),
    ("syslog-enabled", "yes"),
    ("unixsocketgroup", "web"),
];

#[test]
fn what_is_not_built_is_refused_and_in_a_file_told() {
    let is_missing = |id: &&Id| matches!(id.directive().effect, Effect::Missing(_));
    for id in Id::ALL.iter().filter(is_missing) {
        assert!(PROMISES.iter().any(|(name, _)| *name == id.name()), "no case for {}", id.name());
    }
    let by_client = SetContext { refuse_missing: true, ..SetContext::default() };
    for (name, value) in PROMISES {
        let id = Id::find(name.as_bytes()).expect("a known name");
        let default = Config::default().show(id);
        let mut config = Config::default();
        let error = config.set(&[(name, value)], by_client).expect_err(name).to_string();
        assert!(id.directive().immutable || error.contains("Ringslot does not have"), "{error}");
        assert_eq!(config, Config::default(), "{name}");
        if !id.directive().immutable {
            assert!(config.set(&[(name.as_bytes(), &default[..])], by_client).expect(name).is_empty());
        }

        // In a file, the node starts, logs a warning, and keeps the line.
        let line = format!("{name} {value}");
        let mut loader = Loader::default();
        loader.load(line.as_bytes(), &mut NoFiles).expect(name);
        let (mut config, notes) = loader.finish().expect(name);
        assert!(notes.len() == 1 && notes[0].contains(&line) && notes[0].contains("NOT"), "{notes:?}");
        assert_eq!(config.show(id), default, "{name}");
        let text = config.rewrite(line.as_bytes());
        assert_eq!(load(&String::from_utf8(text).expect("UTF-8")).as_ref(), Ok(&config), "{name}");
        // Setting the default removes the requested value.
        if !id.directive().immutable {
            let changed = config.set(&[(name.as_bytes(), &default[..])], by_client).expect(name);
            assert!(changed.contains(id) && config == Config::default(), "{name}");
        }
    }
}

#[test]
fn a_value_that_is_not_built_is_refused_and_in_a_file_replaced_by_the_nearest() {
    let by_client = SetContext { refuse_missing: true, ..SetContext::default() };
    for (name, value, instead) in
        [("notify-keyspace-events", "AocKESTIV", "AocKE"), ("notify-keyspace-events", "xEV", "xE")]
    {
        let error = Config::default().set(&[(name, value)], by_client).expect_err(name).to_string();
        assert!(error.contains("Ringslot does not have"), "{error}");

        let mut loader = Loader::default();
        loader.load(format!("{name} {value}").as_bytes(), &mut NoFiles).expect(name);
        let (config, notes) = loader.finish().expect(name);
        assert!(notes.len() == 1 && notes[0].ends_with(&format!("runs with '{instead}'.")), "{notes:?}");
        assert_eq!(config.get(&[name])[0].1, instead.as_bytes());
        let rewritten = String::from_utf8(config.rewrite(b"")).expect("UTF-8");
        assert_eq!(show(&load(&rewritten).expect(name), name), value, "CONFIG REWRITE keeps the value");
    }
}

#[test]
fn newer_values_without_effect_are_stored_and_told() {
    for (name, value) in [("repl-mptcp", "yes"), ("io-threads", "256")] {
        let config = load(&format!("{name} {value}")).expect(name);
        assert_eq!((show(&config, name), config.accepted_but_unused()), (value.to_string(), vec![name]));
    }
}

#[test]
fn the_sample_files_of_redis_and_valkey_load() {
    for line in include_str!("../tests/data/stock-lines").lines() {
        let config = load(line).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(config.not_in_force.len(), 0, "{line}");
    }
}

#[test]
fn a_byte_order_mark_is_skipped_and_utf16_is_named() {
    struct OneFile(Vec<u8>);
    impl Sources for OneFile {
        fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
            Ok(self.0.clone())
        }
        fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
            Ok(self.0.clone())
        }
    }
    let marked = "\u{feff}port 7000\r\ntimeout 5\r\n";
    for args in [&["x.conf"][..], &["-"], &["--include", "x.conf"]] {
        let launched = from_command_line(args, &mut OneFile(marked.into())).expect("good");
        assert_eq!((launched.config.port(), launched.config.timeout()), (7000, 5), "{args:?}");
        assert!(launched.config.rewrite(marked.as_bytes()).starts_with(b"port 7000\ntimeout 5\n"));
        let with_cr = b"# mine\rport 7000\rtimeout 5\r";
        assert_eq!(from_command_line(args, &mut OneFile(with_cr.into())).expect("good").config.timeout(), 5);
        assert!(launched.config.rewrite(with_cr).starts_with(b"# mine\nport 7000\ntimeout 5\n"));
        assert!(launched.config.checked_rewrite(b"\xff\xfe#\0").expect_err("UTF-16").contains("UTF-16"));
        for with_mark in [true, false] {
            for big_endian in [true, false] {
                let bytes =
                    marked.encode_utf16().skip(usize::from(!with_mark)).flat_map(|unit| match big_endian {
                        true => unit.to_be_bytes(),
                        false => unit.to_le_bytes(),
                    });
                let error =
                    from_command_line(args, &mut OneFile(bytes.collect())).expect_err("UTF-16").to_string();
                assert!(error.contains("UTF-16"), "{error}");
            }
        }
    }
}

#[test]
fn rewrite_keeps_what_people_wrote() {
    let old = "# mine\nport 1\n\n\n\ntimeout 5\nsave 1 1\nsave 2 2\nsave 3 3\nbind 127.0.0.1\n\
               what is this\ninclude other.conf\nslave-read-only no\n";
    let mut config =
        load("port 7000\nsave 10 20\nhash-max-listpack-entries 7\nrequirepass \"a\\\"b\"").expect("good");
    config.set_working_directory(b"/data");
    let new = String::from_utf8(config.rewrite(old.as_bytes())).expect("UTF-8");
    assert_eq!(
        new,
        "# mine\nport 7000\n\ntimeout 0\nsave 10 20\n\n# ??? what is this\ninclude other.conf\n\
         replica-read-only yes\n# Generated by CONFIG REWRITE\nrequirepass \"a\\\"b\"\n\
         hash-max-listpack-entries 7\ndir \"/data\"\nlatency-tracking-info-percentiles 50 99 99.9\n"
    );
    assert_eq!(config.rewrite(new.as_bytes()), new.as_bytes(), "a second time changes nothing");
}

/// Fuzzing found this: when lines were used in their order, each rewrite exchanged the classes.
#[test]
fn rewrite_keeps_the_lines_of_client_classes_apart() {
    let old = "client-output-buffer-limit normal 0 0 0\nclient-output-buffer-limit SLAVE 1mb 0 0\n\
               client-output-buffer-limit pubsub 32mb 8mb 61\nclient-output-buffer-limit normal 1 1 1 pubsub 2 2 2\n";
    let config = load("client-output-buffer-limit pubsub 32mb 8mb 61").expect("good");
    let once = config.rewrite(&old.as_bytes()[..40]);
    assert_eq!(config.rewrite(&once), once);
    let new = String::from_utf8(config.rewrite(old.as_bytes())).expect("UTF-8");
    assert!(
        new.starts_with(
            "client-output-buffer-limit normal 0 0 0\nclient-output-buffer-limit replica 256mb 64mb 60\n\
             client-output-buffer-limit pubsub 32mb 8mb 61\n\n#"
        ),
        "{new}"
    );
}

#[test]
fn the_annotated_file_states_the_defaults() {
    let text = include_str!("../../../../config/ringslot.conf");
    assert_eq!(load(text).expect("a good file"), Config::default());
    // The file describes each directive that Ringslot follows. If the default is "not set" or similar, the directive is
    // in a comment of the form `# name value`.
    for id in Id::ALL.iter().filter(|id| id.directive().effect == Effect::Used && !id.directive().hidden) {
        let is_named = |line: &str| {
            let line = line.strip_prefix("# ").unwrap_or(line);
            line.split(' ').next() == Some(id.name())
        };
        assert!(text.lines().any(is_named), "{} is not described", id.name());
    }
}

/// The matcher of Redis, with its recursion, for comparison with ours.
fn slow_glob(mut p: &[u8], mut t: &[u8], nocase: bool, skip: &mut bool) -> bool {
    let fold = |byte: u8| if nocase { byte.to_ascii_lowercase() } else { byte };
    while !p.is_empty() && !t.is_empty() {
        match p[0] {
            b'*' => {
                while p.get(1) == Some(&b'*') {
                    p = &p[1..];
                }
                if p.len() == 1 {
                    return true;
                }
                while !t.is_empty() {
                    if slow_glob(&p[1..], t, nocase, skip) {
                        return true;
                    }
                    if *skip {
                        return false;
                    }
                    t = &t[1..];
                }
                *skip = true;
                return false;
            }
            b'?' => {}
            b'[' => {
                p = &p[1..];
                let negated = p.first() == Some(&b'^');
                p = &p[usize::from(negated)..];
                let mut found = false;
                let closed = loop {
                    match p {
                        [] => break false,
                        [b'\\', byte, ..] => {
                            found |= *byte == t[0];
                            p = &p[1..];
                        }
                        [b']', ..] => break true,
                        [a, b'-', b, ..] => {
                            let (mut a, mut b) = (*a as i8, *b as i8);
                            if a > b {
                                (a, b) = (b, a);
                            }
                            let (a, b, c) = (fold(a as u8) as i8, fold(b as u8) as i8, fold(t[0]) as i8);
                            found |= c >= a && c <= b;
                            p = &p[2..];
                        }
                        [byte, ..] => found |= fold(*byte) == fold(t[0]),
                    }
                    p = &p[1..];
                };
                if found == negated {
                    return false;
                }
                if !closed {
                    t = &t[1..];
                    break;
                }
            }
            literal => {
                let mut literal = literal;
                if literal == b'\\' && p.len() >= 2 {
                    p = &p[1..];
                    literal = p[0];
                }
                if fold(literal) != fold(t[0]) {
                    return false;
                }
            }
        }
        t = &t[1..];
        p = &p[1..];
        if t.is_empty() {
            while p.first() == Some(&b'*') {
                p = &p[1..];
            }
            break;
        }
    }
    p.is_empty() && t.is_empty()
}

#[test]
fn glob_knows_the_corners() {
    let cases = [
        ("*", "", false),
        ("", "", true),
        ("*", "a", true),
        ("a*", "a", true),
        ("a**", "ab", true),
        ("*a*?", "ba", false),
        ("h[^e]llo", "hallo", true),
        ("h[^e]llo", "hello", false),
        ("h[a-b]llo", "hbllo", true),
        ("h[b-a]llo", "hbllo", true),
        ("h[a-", "h-", true),
        ("h[", "h", false),
        ("[^", "x", true),
        ("[]", "x", false),
        ("[\\]]", "]", true),
        ("\\*", "*", true),
        ("\\", "\\", true),
        ("a\\", "a\\", true),
    ];
    for (pattern, text, expected) in cases {
        assert_eq!(glob::matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} {text}");
    }
    assert!(glob::matches_ignoring_case(b"MAX[A-Z]em*", b"maxmemory"));
    assert!(!glob::matches_ignoring_case(b"[\\M]", b"m"));
}

#[test]
fn glob_takes_its_time_from_no_pattern() {
    let pattern = b"a*".repeat(50_000);
    let text = [b"a".repeat(20_000), b"b".to_vec()].concat();
    assert!(!glob::matches(&pattern, &text));
    assert!(!glob::matches(b"a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*c", &b"a".repeat(5_000)));
    assert!(!glob::matches(&[b"a*".repeat(1_000), b"c".to_vec()].concat(), &text));
}

#[test]
fn glob_gives_up_behind_a_thousand_stars() {
    let text = b"a".repeat(2_000);
    assert!(glob::matches(&b"*?".repeat(1_000), &text));
    assert!(glob::matches(&[b"*?".repeat(1_000), b"**".to_vec()].concat(), &text));
    assert!(!glob::matches(&b"*?".repeat(1_001), &text));
    assert!(glob::matches(&[b"*".repeat(5_000), b"a".to_vec()].concat(), &text));
}

/// Without the line, the next start would have the default save points.
#[test]
fn a_rewritten_file_says_that_there_are_no_save_points() {
    let mut config = Config::default();
    config.set(&[("save", "")], SetContext::default()).expect("a valid value");
    assert!(String::from_utf8_lossy(&config.rewrite(b"")).contains("\nsave \"\"\n"));
}

#[test]
fn lines_fall_into_words() {
    let split = |line: &str| arguments::split(line.as_bytes());
    let words = |list: &[&str]| Some(list.iter().map(|word| word.as_bytes().to_vec()).collect::<Vec<_>>());
    assert_eq!(split("  a  b\t"), words(&["a", "b"]));
    assert_eq!(split("\"a b\" 'c d\\'' e"), words(&["a b", "c d'", "e"]));
    assert_eq!(split(r#""\x41\n\q\\" "#), words(&["A\nq\\"]));
    assert_eq!(split("ab\"c d\""), words(&["abc d"]));
    assert_eq!(split(""), words(&[]));
    for bad in ["\"a", "'a", "\"a\"b", "'a'b", "\"a\\"] {
        assert_eq!(split(bad), None, "{bad}");
    }
}

proptest! {
    #[test]
    fn glob_matches_as_its_twin(
        pattern in proptest::collection::vec(proptest::sample::select(b"*?[]^-\\abAB\xff".to_vec()), 0..12),
        text in proptest::collection::vec(proptest::sample::select(b"abAB]-^\\\xff".to_vec()), 0..10),
        nocase: bool,
    ) {
        let ours = if nocase { glob::matches_ignoring_case(&pattern, &text) } else { glob::matches(&pattern, &text) };
        prop_assert_eq!(ours, slow_glob(&pattern, &text, nocase, &mut false));
    }

    #[test]
    fn quoted_words_read_back(all in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..20), 0..5)) {
        let line = all.iter().map(|word| arguments::quote(word)).collect::<Vec<_>>().join(&b' ');
        prop_assert_eq!(arguments::split(&line), Some(all));
    }

    /// A text that loads is rewritten to a text that loads to the same configuration.
    #[test]
    fn rewriting_loses_nothing(
        settings in proptest::collection::vec((0..TABLE.len(), "[a-z0-9 \"'\\\\%\\-\t]{0,12}|[0-9]{1,5}(kb|mb|%)?|yes|no|normal 5 6 7|([0-9]{1,2} ){1,3}[0-9]"), 0..6),
        old: Vec<u8>,
    ) {
        let mut config = Config::default();
        let mut loader = Loader::default();
        for (index, value) in &settings {
            let line = [TABLE[*index].name.as_bytes(), b" ", value.as_bytes()].concat();
            let _ = loader.load(&line, &mut NoFiles);
            let _ = config.set(&[(TABLE[*index].name, value)], SetContext::default());
        }
        // A replica in a cluster is not a valid combination.
        let Ok((loaded, _)) = loader.finish() else { return Ok(()) };
        for config in [config, loaded] {
            // Lines that stay unchanged may name files that do not exist.
            let old: Vec<u8> = old.iter().copied().filter(|byte| byte.is_ascii_digit() || *byte == b'\n').collect();
            let text = config.rewrite(&old);
            let mut again = Loader::default();
            prop_assert!(again.load(&text, &mut NoFiles).is_ok(), "{}", String::from_utf8_lossy(&text));
            prop_assert_eq!(again.finish().expect("consistent").0, config);
        }
    }

    #[test]
    fn no_text_makes_it_panic(text: Vec<u8>, index in 0..TABLE.len(), value: Vec<u8>) {
        let line = [TABLE[index].name.as_bytes(), b" ", &value].concat();
        for text in [text, line] {
            let mut loader = Loader::default();
            let _ = loader.load(&text, &mut NoFiles);
            // A directive may need another one, as `cluster-join` does.
            let Ok((mut config, _)) = loader.finish() else { continue };
            let _ = config.set(&[(TABLE[index].name.as_bytes(), &value)], SetContext::default());
            let _ = config.get(&[&text]);
            let rewritten = config.rewrite(&text);
            prop_assert_eq!(config.rewrite(&rewritten), rewritten);
        }
    }
}
