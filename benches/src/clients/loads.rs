//! The loads that redis-benchmark puts on a server: for the comparison, for the scaling, and for the training of a build.

/// One run of redis-benchmark, and what it needs of the server.
#[derive(Clone, Copy)]
pub struct Load {
    pub name: &'static str,
    pub title: &'static str,
    pub operations: usize,
    pub pipeline: usize,
    pub clients: usize,
    pub keys: usize,
    /// If this is not 0, all keys `key:#` hold strings of so many bytes before the run, and `-t set` writes such strings.
    pub size: usize,
    /// A command, in which `#` becomes a random number below `keys`. Or `-t` and a test of redis-benchmark.
    pub command: &'static str,
    /// If there is a script, `command` has its key and its arguments.
    pub script: Option<&'static str>,
    /// The load that writes the data for this one.
    pub prepare: Option<&'static Load>,
    pub appendfsync: Option<&'static str>,
    pub has_replica: bool,
    pub reconnects: bool,
}

const LIMITER: &str =
    "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 60000) end return n";
const BOARD: &str =
    "redis.call('zincrby', KEYS[1], 1, ARGV[1]) return redis.call('zrevrank', KEYS[1], ARGV[1])";
const JSON: &str =
    "local t = cjson.decode(ARGV[1]) t.n = t.n + 1 return redis.call('set', KEYS[1], cjson.encode(t))";
const JOB: &str =
    r#"job:# {"n":1,"name":"send-mail","args":[1,2,3,"four"],"opts":{"attempts":3,"delay":1000}}"#;
const VISIT: &str = "return redis.call('pfadd', KEYS[1], math.random(1e9) .. redis.call('time')[2])";
const MGET: &str = "mget key:# key:# key:# key:# key:# key:# key:# key:# key:# key:#";
const HSET: &str = "hset h:# field0 value-of-field-0 field1 value-of-field-1 field2 value-of-field-2 \
    field3 value-of-field-3 field4 value-of-field-4 field5 value-of-field-5 field6 value-of-field-6 \
    field7 value-of-field-7 field8 value-of-field-8 field9 value-of-field-9";
const HASHES: Load = Load::new(200_000, 32, 50_000, 0, HSET);
const VISITS: Load = Load::new(200_000, 32, 2, 0, "v:#").script(VISIT);
const BITS: Load = Load::new(1, 1, 300_000, 0, "setbit bits 8000000 1").clients(1);

/// The loads of `benches/run compare`.
#[rustfmt::skip]
pub const LOADS: [Load; 30] = [
    //                                                   operations, pipeline, keys,   size
    row("get-one-client",   "GET, one client",      Load::new(   30_000,  1,   300_000,      64, "-t get").clients(1)),
    row("get-p1",           "GET",                  Load::new(  150_000,  1,   300_000,      64, "-t get")),
    row("set-p1",           "SET",                  Load::new(  150_000,  1,   300_000,      64, "-t set")),
    row("get-p16",          "GET",                  Load::new(1_500_000, 16,   300_000,      64, "-t get")),
    row("set-p16",          "SET",                  Load::new(1_500_000, 16,   300_000,      64, "-t set")),
    row("get-p64",          "GET",                  Load::new(3_000_000, 64,   300_000,      64, "-t get")),
    row("get-1k",           "GET of 1 KB",          Load::new(  600_000, 16,   100_000,   1_024, "-t get")),
    row("set-1k",           "SET of 1 KB",          Load::new(  600_000, 16,   100_000,   1_024, "-t set")),
    row("get-20k",          "GET of 20 KB",         Load::new(   60_000,  1,     5_000,  20_000, "-t get")),
    row("set-20k",          "SET of 20 KB",         Load::new(   60_000,  1,     5_000,  20_000, "-t set")),
    row("get-500k",         "GET of 500 KB",        Load::new(    4_000,  1,       300, 500_000, "-t get")),
    row("set-500k",         "SET of 500 KB",        Load::new(    4_000,  1,       300, 500_000, "-t set")),
    row("set-replica-p1",   "SET with a replica",   Load::new(  120_000,  1,   300_000,      64, "-t set").replica()),
    row("set-replica-p16",  "SET with a replica",   Load::new(1_000_000, 16,   300_000,      64, "-t set").replica()),
    row("set-everysec-p1",  "SET, AOF everysec",    Load::new(  120_000,  1,   300_000,      64, "-t set").aof("everysec")),
    row("set-everysec-p16", "SET, AOF everysec",    Load::new(1_000_000, 16,   300_000,      64, "-t set").aof("everysec")),
    row("set-always-p1",    "SET, AOF always",      Load::new(   60_000,  1,    30_000,      64, "-t set").aof("always")),
    row("connect",          "connect, GET, close",  Load::new(   15_000,  1,   300_000,       0, "-t get").clients(20).reconnecting()),
    row("setex",            "SET with a TTL",       Load::new(1_000_000, 16,   300_000,       0, "set key:# value ex 600")),
    row("mget10",           "MGET of 10 keys",      Load::new(  300_000, 16,   300_000,      64, MGET)),
    row("hgetall",          "HGETALL of 10 fields", Load::new(  500_000, 16,    50_000,       0, "hgetall h:#").after(&HASHES)),
    row("zincrby",          "ZINCRBY",              Load::new(  500_000, 16,   100_000,       0, "zincrby board 1 player:#")),
    row("xadd",             "XADD with MAXLEN",     Load::new(  800_000, 16,   300_000,       0, "xadd events maxlen ~ 100000 * kind click user 12345")),
    row("pfadd",            "PFADD",                Load::new(1_000_000, 16, 1_000_000,       0, "pfadd visitors #")),
    row("pfcount2",         "PFCOUNT of 2 keys",    Load::new(   20_000, 16,   300_000,       0, "pfcount v:000000000000 v:000000000001").after(&VISITS)),
    row("bitcount",         "BITCOUNT of 1 MB",     Load::new(    8_000,  4,   300_000,       0, "bitcount bits").after(&BITS)),
    row("eval-limiter-p1",  "Lua rate limiter",     Load::new(  100_000,  1,   100_000,       0, "rate:#").script(LIMITER)),
    row("eval-limiter-p16", "Lua rate limiter",     Load::new(  400_000, 16,   100_000,       0, "rate:#").script(LIMITER)),
    row("eval-board",       "Lua leaderboard",      Load::new(  150_000, 16,     1_000,       0, "board player:#").script(BOARD)),
    row("eval-json",        "Lua with cjson",       Load::new(  150_000, 16,   100_000,       0, JOB).script(JSON)),
];

const fn row(name: &'static str, title: &'static str, load: Load) -> Load {
    Load { name, title, ..load }
}

/// Parses an option that is the name of one of [`LOADS`].
pub fn by_name(name: &str) -> Result<Load, String> {
    let names = || format!("there is no such load, but: {}", LOADS.map(|load| load.name).join(", "));
    LOADS.into_iter().find(|load| load.name == name).ok_or_else(names)
}

/// Returns the load of [`LOADS`] that has this name.
pub fn named(name: &str) -> Load {
    by_name(name).expect("the table has it")
}

impl Load {
    /// Returns a load of 50 clients.
    #[rustfmt::skip]
    pub const fn new(operations: usize, pipeline: usize, keys: usize, size: usize, command: &'static str) -> Load {
        Load {
            name: "", title: "", operations, pipeline, clients: 50, keys, size, command,
            script: None, prepare: None, appendfsync: None, has_replica: false, reconnects: false,
        }
    }

    pub const fn clients(self, clients: usize) -> Load {
        Load { clients, ..self }
    }

    pub const fn script(self, script: &'static str) -> Load {
        Load { script: Some(script), ..self }
    }

    const fn after(self, prepare: &'static Load) -> Load {
        Load { prepare: Some(prepare), ..self }
    }

    const fn aof(self, appendfsync: &'static str) -> Load {
        Load { appendfsync: Some(appendfsync), ..self }
    }

    const fn replica(self) -> Load {
        Load { has_replica: true, ..self }
    }

    const fn reconnecting(self) -> Load {
        Load { reconnects: true, ..self }
    }

    /// Returns the load with this part of the operations, on the same data. All clients send whole pipelines.
    pub fn scaled(self, part: f64) -> Load {
        let at_once = self.clients * self.pipeline;
        let times = (self.operations as f64 * part / at_once as f64).round_ties_even() as usize;
        Load { operations: times.max(1) * at_once, ..self }
    }

    /// Returns the name under which INFO commandstats counts the operations.
    pub fn name_of_command(&self) -> &'static str {
        let command = if self.script.is_some() { "eval" } else { self.command.trim_start_matches("-t ") };
        command.split(' ').next().unwrap_or_default()
    }

    /// Returns the arguments of redis-benchmark, apart from those that name the server.
    pub fn arguments(&self) -> Vec<String> {
        let Load { operations, clients, pipeline, keys, .. } = self;
        let (size, keeps_alive) = (if self.size == 0 { 3 } else { self.size }, u8::from(!self.reconnects));
        let options =
            format!("-n {operations} -c {clients} -P {pipeline} -r {keys} -d {size} -k {keeps_alive}");
        let (eval, command) =
            (self.script.map(|script| ["eval", script, "1"]), self.command.replace('#', "__rand_int__"));
        options
            .split(' ')
            .chain(eval.into_iter().flatten())
            .chain(command.split(' '))
            .map(String::from)
            .collect()
    }
}
