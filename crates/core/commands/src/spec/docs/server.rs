//! Descriptions of the server commands. See `docs.rs`.

use super::*;

/// The arguments of REPLICAOF.
const FOLLOWED: [Argument; 1] = [one_of(
    "args",
    &[
        block("host-port", &[string("host"), integer("port")]),
        block("no-one", &[token("no", "NO"), token("one", "ONE")]),
    ],
)];

/// The options of a SHUTDOWN that stops the server.
const STOP: &[Argument] = &[
    one_of("save-selector", &[token("nosave", "NOSAVE"), token("save", "SAVE")]).optional(),
    token("now", "NOW").since("7.0.0").optional(),
    token("force", "FORCE").since("7.0.0").optional(),
    token("safe", "SAFE").since("9.0.0").optional(),
    token("failover", "FAILOVER").since("9.0.0").optional(),
];

/// The log that COMMANDLOG is about.
const LOG: Argument = one_of(
    "type",
    &[token("slow", "SLOW"), token("large-request", "LARGE-REQUEST"), token("large-reply", "LARGE-REPLY")],
);

pub(super) const DOCS: &[Doc] = &[
    doc("acl", "6.0.0", "By subcommand.", "Groups the commands about users and their rights."),
    doc("acl|cat", "6.0.0", "O(N), N: all commands", "Lists the ACL categories, or the commands in one.")
        .args(&[string("category").optional()]),
    doc(
        "acl|deluser",
        "6.0.0",
        "O(N), N: the users and the clients",
        "Deletes users, and closes their connections.",
    )
    .args(&[string("username").multiple()]),
    doc("acl|dryrun", "7.0.0", "O(N), N: the rules of the user", "Tells whether a user may run a command.")
        .args(&[string("username"), string("command"), string("arg").optional().multiple()]),
    doc("acl|genpass", "6.0.0", "O(1)", "Makes a random password.").args(&[integer("bits").optional()]),
    doc("acl|getuser", "6.0.0", "O(N), N: the rules of the user", "Describes a user.")
        .args(&[string("username")]),
    doc("acl|help", "6.0.0", "O(1)", "Lists the subcommands."),
    doc("acl|list", "6.0.0", "O(N), N: the users", "Lists the rules of all users."),
    doc("acl|load", "6.0.0", "O(N), N: the users", "Replaces all users by those of the ACL file."),
    doc(
        "acl|log",
        "6.0.0",
        "O(N), N: the entries shown",
        "Lists the commands and logins that were refused last.",
    )
    .args(&[one_of("operation", &[integer("count"), token("reset", "RESET")]).optional()]),
    doc("acl|save", "6.0.0", "O(N), N: the users", "Writes all users to the ACL file."),
    doc(
        "acl|setuser",
        "6.0.0",
        "O(N), N: the users and the clients",
        "Creates a user, or changes its rules.",
    )
    .args(&[string("username"), string("rule").optional().multiple()]),
    doc("acl|users", "6.0.0", "O(N), N: the users", "Lists the names of all users."),
    doc("acl|whoami", "6.0.0", "O(1)", "Tells the user of the connection."),
    doc("bgrewriteaof", "1.0.0", "O(1)", "Rewrites the AOF in the background."),
    doc("bgsave", "1.0.0", "O(1)", "Writes a snapshot in the background.").args(&[one_of(
        "operation",
        &[token("schedule", "SCHEDULE").since("3.2.2"), token("cancel", "CANCEL").since("8.1.0")],
    )
    .optional()]),
    doc("bigkeys", "7.2.0", "By subcommand.", "Groups the commands about the keys that take most memory."),
    doc("bigkeys|get", "7.2.0", "O(N), N: the cores", "Lists the keys that take most memory.")
        .args(&[integer("count").optional()]),
    doc("bigkeys|help", "7.2.0", "O(1)", "Lists the subcommands."),
    doc("browse", "7.2.0", "By subcommand.", "Groups the commands by which the console shows keys."),
    doc("browse|help", "7.2.0", "O(1)", "Lists the subcommands."),
    doc("browse|keys", "7.2.0", "O(1) for each call", "Lists some keys of slots with their types and sizes.")
        .args(&[
            integer("db"),
            integer("first-slot"),
            integer("last-slot"),
            string("position"),
            pattern("pattern"),
        ]),
    doc("browse|value", "7.2.0", "O(1)", "Answers the beginning of a value of any type.")
        .args(&[integer("db"), key("key", 0)]),
    doc("command", "2.8.13", "O(N), N: all commands", "Describes all commands."),
    doc("command|count", "2.8.13", "O(1)", "Counts the commands."),
    doc("command|docs", "7.0.0", "O(N), N: the commands asked for", "Answers documentation of commands.")
        .args(&[string("command-name").optional().multiple()]),
    doc(
        "command|getkeys",
        "2.8.13",
        "O(N), N: the arguments",
        "Finds the keys in a command with its arguments.",
    )
    .args(&[string("command"), string("arg").optional().multiple()]),
    doc(
        "command|getkeysandflags",
        "7.0.0",
        "O(N), N: the arguments",
        "Finds the keys in a command with its arguments, and how each is accessed.",
    )
    .args(&[string("command"), string("arg").optional().multiple()]),
    doc("command|help", "5.0.0", "O(1)", "Lists the subcommands."),
    doc("command|info", "2.8.13", "O(N), N: the commands asked for", "Describes the given commands, or all.")
        .args(&[string("command-name").optional().multiple()]),
    doc("command|list", "7.0.0", "O(N), N: all commands", "Lists the names of commands.").args(&[one_of(
        "filterby",
        &[
            string("module-name").token("MODULE"),
            string("category").token("ACLCAT"),
            pattern("pattern").token("PATTERN"),
        ],
    )
    .token("FILTERBY")
    .optional()]),
    doc("commandlog", "8.1.0", "By subcommand.", "Tells which commands were slow or large."),
    doc("commandlog|get", "8.1.0", "O(N), N: the commands shown", "Lists the newest commands of a log.")
        .args(&[integer("count"), LOG]),
    doc("commandlog|help", "8.1.0", "O(1)", "Lists the subcommands."),
    doc("commandlog|len", "8.1.0", "O(1)", "Counts the commands in a log.").args(&[LOG]),
    doc("commandlog|reset", "8.1.0", "O(N), N: the commands in the log", "Empties a log.").args(&[LOG]),
    doc("config", "2.0.0", "By subcommand.", "Groups the commands about the configuration."),
    doc("config|get", "2.0.0", "O(N), N: the patterns", "Reads the directives that match the patterns.")
        .args(&[string("parameter").multiple()]),
    doc("config|help", "5.0.0", "O(1)", "Lists the subcommands."),
    doc("config|resetstat", "2.0.0", "O(1)", "Sets the counters of INFO to zero."),
    doc("config|rewrite", "2.8.0", "O(1)", "Writes the configuration in force to its file."),
    doc("config|set", "2.0.0", "O(N), N: the directives", "Changes directives while the server runs.")
        .args(&[block("data", &[string("parameter"), string("value")]).multiple()]),
    doc("dbsize", "1.0.0", "O(1)", "Counts the keys of the database."),
    doc("debug", "1.0.0", "By subcommand.", "Groups commands for tests and debugging.").system(),
    doc("failover", "6.2.0", "O(1)", "Hands over to a replica once it has everything.").args(&[
        block("target", &[string("host"), integer("port"), token("force", "FORCE").optional()])
            .token("TO")
            .optional(),
        token("abort", "ABORT").optional(),
        integer("milliseconds").token("TIMEOUT").optional(),
    ]),
    doc("flushall", "1.0.0", "O(N), N: all keys", "Deletes the keys of all databases.").args(&[one_of(
        "flush-type",
        &[token("async", "ASYNC").since("4.0.0"), token("sync", "SYNC").since("6.2.0")],
    )
    .optional()]),
    doc("flushdb", "1.0.0", "O(N), N: the keys of the database", "Deletes the keys of the database.").args(
        &[one_of(
            "flush-type",
            &[token("async", "ASYNC").since("4.0.0"), token("sync", "SYNC").since("6.2.0")],
        )
        .optional()],
    ),
    doc("hotkeys", "9.2.0", "By subcommand.", "Groups the commands about the keys that are accessed most."),
    doc(
        "hotkeys|get",
        "9.2.0",
        "O(N), N: the keys that are counted",
        "Lists the keys that were accessed most in the last window.",
    ),
    doc("hotkeys|help", "9.2.0", "O(1)", "Lists the subcommands."),
    doc("hotkeys|reset", "9.2.0", "O(1)", "Forgets all accesses."),
    doc("info", "1.0.0", "O(1)", "Tells the server's state and counters.")
        .args(&[string("section").optional().multiple()]),
    doc("lastsave", "1.0.0", "O(1)", "Tells when the last snapshot was written."),
    doc("latency", "2.8.13", "Depends on the subcommand.", "Tells how long commands and other work take."),
    doc("latency|doctor", "2.8.13", "O(1)", "Says what took long, and what may help."),
    doc("latency|graph", "2.8.13", "O(1)", "Draws the times that an event took.").args(&[string("event")]),
    doc("latency|help", "2.8.13", "O(1)", "Lists the subcommands."),
    doc(
        "latency|histogram",
        "7.0.0",
        "O(N), N: the commands with times",
        "Counts how many calls of commands took how long.",
    )
    .args(&[string("COMMAND").optional().multiple()]),
    doc("latency|history", "2.8.13", "O(1)", "Lists the times that an event took.").args(&[string("event")]),
    doc("latency|latest", "2.8.13", "O(1)", "Lists the latest and the longest time of each event."),
    doc("latency|reset", "2.8.13", "O(1)", "Forgets the times of events.")
        .args(&[string("event").optional().multiple()]),
    doc("lolwut", "5.0.0", "O(1)", "Draws a picture, and tells the version of the server.").args(&[integer(
        "version",
    )
    .token("VERSION")
    .optional()]),
    doc("memory", "4.0.0", "Depends on the subcommand.", "Tells about the use of memory."),
    doc("memory|doctor", "4.0.0", "O(1)", "Says what stands out in the use of memory, and what may help."),
    doc("memory|help", "4.0.0", "O(1)", "Lists the subcommands."),
    doc(
        "memory|malloc-stats",
        "4.0.0",
        "O(1)",
        "Shows the pages of each core, and what the allocator tells.",
    ),
    doc("memory|purge", "4.0.0", "O(1)", "Gives free pages back to the system."),
    doc("memory|stats", "4.0.0", "O(1)", "Tells what the memory is used for."),
    doc("memory|usage", "4.0.0", "O(1)", "Estimates the bytes that a key and its value take.")
        .args(&[key("key", 0), integer("count").token("SAMPLES").optional()]),
    doc("module", "4.0.0", "O(1)", "Groups the commands about modules. This server loads none."),
    doc("module|help", "5.0.0", "O(1)", "Lists the subcommands."),
    doc("module|list", "4.0.0", "O(1)", "Lists the modules of Redis that are built in."),
    doc("module|load", "4.0.0", "O(1)", "Is refused.")
        .args(&[string("path"), string("arg").optional().multiple()]),
    doc("module|loadex", "7.0.0", "O(1)", "Is refused.").args(&[
        string("path"),
        block("configs", &[string("name"), string("value")])
            .token("CONFIG")
            .optional()
            .multiple()
            .multiple_token(),
        string("args").token("ARGS").optional().multiple(),
    ]),
    doc("module|unload", "4.0.0", "O(1)", "Is refused.").args(&[string("name")]),
    doc(
        "psync",
        "2.8.0",
        "O(1), but for the data",
        "Makes the connection that of a replica, which goes on where it was.",
    )
    .args(&[string("replicationid"), integer("offset")]),
    doc("monitor", "1.0.0", "O(1)", "Shows every command that the server runs."),
    doc("replconf", "3.0.0", "O(1)", "Lets a replica tell of itself.").system(),
    doc("replicaof", "5.0.0", "O(1)", "Follows another server, or nobody.").args(&FOLLOWED),
    doc(
        "restore-asking",
        "3.0.0",
        "O(N), N: the size of the value",
        "Creates a key from what DUMP answered, in a slot that is being imported.",
    )
    .args(&[
        key("key", 0),
        integer("ttl"),
        string("serialized-value"),
        token("replace", "REPLACE").since("3.0.0").optional(),
        token("absttl", "ABSTTL").since("5.0.0").optional(),
        integer("seconds").token("IDLETIME").since("5.0.0").optional(),
        integer("frequency").token("FREQ").since("5.0.0").optional(),
    ])
    .system(),
    doc("role", "2.8.12", "O(1)", "Tells whom the server follows, or who follows it."),
    doc("save", "1.0.0", "O(N), N: all keys", "Writes a snapshot, and answers when it is complete."),
    doc(
        "shutdown",
        "1.0.0",
        "O(N), N: all keys, when saving; otherwise O(1)",
        "Saves what has to be saved and stops the server.",
    )
    .args(&[one_of(
        "abort-selector",
        &[block("save-selector-block", STOP), token("abort", "ABORT").since("7.0.0")],
    )
    .optional()]),
    doc("slaveof", "1.0.0", "O(1)", "Follows another server, or nobody.")
        .args(&FOLLOWED)
        .deprecated("5.0.0", "`REPLICAOF`"),
    doc("slowlog", "2.2.12", "Depends on the subcommand.", "Tells which commands took long."),
    doc("slowlog|get", "2.2.12", "O(N), N: the commands shown", "Lists the newest commands that took long.")
        .args(&[integer("count").optional()]),
    doc("slowlog|help", "6.2.0", "O(1)", "Lists the subcommands."),
    doc("slowlog|len", "2.2.12", "O(1)", "Counts the commands in the slow log."),
    doc("slowlog|reset", "2.2.12", "O(N), N: the commands in the slow log", "Empties the slow log."),
    doc(
        "relay",
        "7.2.0",
        "O(N), N: the state",
        "Gives the connection of a node to a client of its plain port.",
    )
    .args(&[
        integer("version"),
        string("state"),
        string("node").optional(),
        string("purpose").optional(),
    ]),
    doc("statshistory", "7.2.0", "O(N), N: the samples", "Lists the latest samples of the node's load.")
        .args(&[integer("count").optional()]),
    doc(
        "swapdb",
        "4.0.0",
        "O(N), N: the clients that watch or wait for keys of the two",
        "Exchanges two databases.",
    )
    .args(&[integer("index1"), integer("index2")]),
    doc("sync", "1.0.0", "O(1), but for the data", "Makes the connection that of a replica without data."),
    doc("time", "2.6.0", "O(1)", "Tells the time of the server."),
    doc(
        "trimslots",
        "8.4.0",
        "O(N), N: the keys of the slots",
        "Deletes all keys of slots that this node does not serve.",
    )
    .args(&[block(
        "ranges",
        &[integer("numranges"), block("slots", &[integer("startslot"), integer("endslot")]).multiple()],
    )
    .token("RANGES")]),
];
