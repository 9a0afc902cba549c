//! Descriptions of the cluster commands. See `docs.rs`.

use super::*;

const TASK: Argument = string("task-id").token("ID");
const ALL_TASKS: Argument = token("all", "ALL");

pub(super) const DOCS: &[Doc] = &[
    doc("asking", "3.0.0", "O(1)", "Lets the next command reach a slot that is being imported."),
    doc("cluster", "3.0.0", "By subcommand.", "Groups the commands about the cluster."),
    doc("cluster|addslots", "3.0.0", "O(N), N: the slots", "Takes slots that nobody owns.")
        .args(&[integer("slot").multiple()]),
    doc("cluster|addslotsrange", "7.0.0", "O(N), N: the slots", "Takes ranges of slots that nobody owns.")
        .args(&[block("range", &[integer("start-slot"), integer("end-slot")]).multiple()]),
    doc("cluster|bumpepoch", "3.0.0", "O(1)", "Raises the configuration epoch of this node."),
    doc(
        "cluster|cancelslotmigrations",
        "9.0.0",
        "O(N), N: the jobs",
        "Ends all atomic migrations of which this node is the source.",
    ),
    doc(
        "cluster|count-failure-reports",
        "3.0.0",
        "O(N), N: the reports",
        "Counts the nodes that report a node as failing.",
    )
    .args(&[string("node-id")]),
    doc("cluster|countkeysinslot", "3.0.0", "O(1)", "Counts the keys of a slot.").args(&[integer("slot")]),
    doc(
        "cluster|delslots",
        "3.0.0",
        "O(N), N: the slots",
        "Makes this node regard slots as owned by nobody.",
    )
    .args(&[integer("slot").multiple()]),
    doc(
        "cluster|delslotsrange",
        "7.0.0",
        "O(N), N: the slots",
        "Makes this node regard ranges of slots as owned by nobody.",
    )
    .args(&[block("range", &[integer("start-slot"), integer("end-slot")]).multiple()]),
    doc("cluster|failover", "3.0.0", "O(1)", "Has this replica take its primary's place.").args(&[one_of(
        "options",
        &[token("force", "FORCE"), token("takeover", "TAKEOVER")],
    )
    .optional()]),
    doc("cluster|flushslot", "9.0.0", "O(N), N: the keys of the slot", "Deletes all keys of a slot.").args(
        &[
            integer("slot"),
            one_of("flush-type", &[token("async", "ASYNC"), token("sync", "SYNC")]).optional(),
        ],
    ),
    doc("cluster|flushslots", "3.0.0", "O(1)", "Gives up all slots of this node."),
    doc("cluster|forget", "3.0.0", "O(1)", "Removes a node from the table of nodes.")
        .args(&[string("node-id")]),
    doc("cluster|getkeysinslot", "3.0.0", "O(N), N: the keys asked for", "Lists keys of a slot.")
        .args(&[integer("slot"), integer("count")]),
    doc(
        "cluster|getslotmigrations",
        "9.0.0",
        "O(N), N: the jobs",
        "Lists the atomic migrations of this node.",
    ),
    doc("cluster|help", "5.0.0", "O(1)", "Lists the subcommands."),
    doc("cluster|info", "3.0.0", "O(1)", "Tells the state of the cluster as this node sees it."),
    doc("cluster|keyslot", "3.0.0", "O(N), N: the bytes of the key", "Tells the slot of a key.")
        .args(&[string("key")]),
    doc("cluster|links", "7.0.0", "O(N), N: the nodes", "Describes the bus links to and from other nodes."),
    doc("cluster|meet", "3.0.0", "O(1)", "Joins this node with another.").args(&[
        string("ip"),
        integer("port"),
        integer("cluster-bus-port").since("4.0.0").optional(),
    ]),
    doc("cluster|migrateslots", "9.0.0", "O(N), N: the slots", "Moves slots to other nodes, atomically.")
        .args(&[block(
            "migration-group",
            &[
                token("slotsrange-token", "SLOTSRANGE"),
                block("range", &[integer("start-slot"), integer("end-slot")]).multiple(),
                token("node-token", "NODE"),
                string("node-id"),
            ],
        )
        .multiple()]),
    doc("cluster|migration", "8.4.0", "O(N), N: the slots", "Begins, shows or ends atomic migrations.").args(
        &[one_of(
            "subcommand",
            &[
                block("import", &[integer("start-slot"), integer("end-slot")]).token("IMPORT").multiple(),
                one_of("cancel", &[TASK, ALL_TASKS]).token("CANCEL"),
                one_of("status", &[TASK.optional(), ALL_TASKS.optional()]).token("STATUS"),
            ],
        )],
    ),
    doc("cluster|myid", "3.0.0", "O(1)", "Tells the id of this node."),
    doc("cluster|myshardid", "7.2.0", "O(1)", "Tells the id of the shard of this node."),
    doc("cluster|nodes", "3.0.0", "O(N), N: the nodes", "Describes all nodes, a line each."),
    doc(
        "cluster|replicas",
        "5.0.0",
        "O(N), N: the replicas",
        "Describes the replicas of a primary, a line each.",
    )
    .args(&[string("node-id")]),
    doc("cluster|replicate", "3.0.0", "O(1)", "Makes this node a replica of a primary, or of no one.").args(
        &[one_of(
            "args",
            &[string("node-id"), block("no-one", &[token("no", "NO"), token("one", "ONE")]).since("9.0.0")],
        )],
    ),
    doc("cluster|reset", "3.0.0", "O(N), N: the known nodes", "Makes this node forget the cluster.")
        .args(&[one_of("reset-type", &[token("hard", "HARD"), token("soft", "SOFT")]).optional()]),
    doc("cluster|saveconfig", "3.0.0", "O(1)", "Writes the cluster configuration file."),
    doc("cluster|set-config-epoch", "3.0.0", "O(1)", "Gives a new node its first configuration epoch.")
        .args(&[integer("config-epoch")]),
    doc("cluster|setslot", "3.0.0", "O(1)", "Begins or ends the move of a slot, or calls it off.").args(&[
        integer("slot"),
        one_of(
            "subcommand",
            &[
                string("importing").token("IMPORTING").shown_as("node-id"),
                string("migrating").token("MIGRATING").shown_as("node-id"),
                string("node").token("NODE").shown_as("node-id"),
                token("stable", "STABLE"),
            ],
        ),
        integer("timeout").token("TIMEOUT").since("8.0.0").optional(),
    ]),
    doc("cluster|shards", "7.0.0", "O(N), N: the nodes", "Describes the shards: their slots and nodes."),
    doc(
        "cluster|slaves",
        "3.0.0",
        "O(N), N: the replicas",
        "Describes the replicas of a primary, a line each.",
    )
    .deprecated("5.0.0", "`CLUSTER REPLICAS`")
    .args(&[string("node-id")]),
    doc(
        "cluster|slot-stats",
        "8.0.0",
        "O(N log N), N: all slots",
        "Tells what the keys and the commands of slots use.",
    )
    .args(&[one_of(
        "filter",
        &[
            block("slotsrange", &[integer("start-slot"), integer("end-slot")]).token("SLOTSRANGE"),
            block(
                "orderby",
                &[
                    string("metric"),
                    integer("limit").token("LIMIT").optional(),
                    one_of("order", &[token("asc", "ASC"), token("desc", "DESC")]).optional(),
                ],
            )
            .token("ORDERBY"),
        ],
    )]),
    doc("cluster|slots", "3.0.0", "O(N), N: the nodes", "Tells which nodes serve which slots.")
        .deprecated("7.0.0", "`CLUSTER SHARDS`"),
    doc(
        "clusterscan",
        "9.1.0",
        "O(N), N: the keys that a step looks at",
        "Iterates over the keys of the whole cluster.",
    )
    .args(&[
        string("cursor"),
        pattern("match-pattern").token("MATCH").optional(),
        integer("count").token("COUNT").optional(),
        string("type").token("TYPE").optional(),
        integer("slot").token("SLOT").optional(),
    ]),
    doc(
        "cluster|sync",
        "7.2.0",
        "O(1)",
        "Ends sync commit in a shard, or accepts the loss of its in-sync set.",
    )
    .args(&[one_of(
        "subcommand",
        &[
            token("accept-loss", "ACCEPT-LOSS"),
            block("off", &[token("off", "OFF"), token("force", "FORCE").optional()]),
        ],
    )]),
    doc(
        "cluster|syncslots",
        "9.0.0",
        "O(N), N: the slots",
        "Opens the link of an atomic migration. Only nodes use it.",
    ),
    doc("readonly", "3.0.0", "O(1)", "Lets this connection read from a replica."),
    doc("readwrite", "3.0.0", "O(1)", "Ends what READONLY began."),
];
