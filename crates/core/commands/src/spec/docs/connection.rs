//! Descriptions of the connection commands. See `docs.rs`.

use super::*;

/// A filter that CLIENT LIST and CLIENT KILL have since Valkey 9.
const fn newer(value: Argument, token: &'static str) -> Argument {
    value.token(token).since("9.0.0").optional()
}

const NAME: Argument = newer(string("name"), "NAME");
const IDLE: Argument = newer(integer("idle"), "IDLE");
const FLAGS: Argument = newer(string("flags"), "FLAGS");
const LIB_NAME: Argument = newer(string("lib-name"), "LIB-NAME");
const LIB_VER: Argument = newer(string("lib-ver"), "LIB-VER");
const DB: Argument = newer(integer("db"), "DB");
const CAPA: Argument = newer(string("capa"), "CAPA");
const IP: Argument = newer(string("ip"), "IP");
const NOT_ID: Argument = newer(integer("not-client-id"), "NOT-ID").multiple();
const NOT_USER: Argument = newer(string("not-username"), "NOT-USER");
const NOT_ADDR: Argument = newer(string("not-addr"), "NOT-ADDR").shown_as("ip:port");
const NOT_LADDR: Argument = newer(string("not-laddr"), "NOT-LADDR").shown_as("ip:port");
const NOT_NAME: Argument = newer(string("not-name"), "NOT-NAME");
const NOT_FLAGS: Argument = newer(string("not-flags"), "NOT-FLAGS");
const NOT_LIB_NAME: Argument = newer(string("not-lib-name"), "NOT-LIB-NAME");
const NOT_LIB_VER: Argument = newer(string("not-lib-ver"), "NOT-LIB-VER");
const NOT_DB: Argument = newer(integer("not-db"), "NOT-DB");
const NOT_CAPA: Argument = newer(string("not-capa"), "NOT-CAPA");
const NOT_IP: Argument = newer(string("not-ip"), "NOT-IP");

pub(super) const DOCS: &[Doc] = &[
    doc("auth", "1.0.0", "O(N), N: the passwords of the user", "Identifies the client by a password.")
        .args(&[string("username").since("6.0.0").optional(), string("password")]),
    doc("client", "2.4.0", "By subcommand.", "Groups the commands about client connections."),
    doc("client|caching", "6.0.0", "O(1)", "Says whether the keys of the next command are tracked.")
        .args(&[one_of("mode", &[token("yes", "YES"), token("no", "NO")])]),
    doc("client|capa", "8.0.0", "O(1)", "Tells the server what this client understands.")
        .args(&[string("capability").multiple()]),
    doc("client|getname", "2.6.9", "O(1)", "Tells the name of this connection."),
    doc("client|getredir", "6.0.0", "O(1)", "Tells which client gets the invalidations of this connection."),
    doc("client|help", "5.0.0", "O(1)", "Lists the subcommands."),
    doc("client|id", "5.0.0", "O(1)", "Tells the id of this connection."),
    doc("client|import-source", "8.1.0", "O(1)", "Lets this connection see expired keys during an import.")
        .args(&[one_of("enabled", &[token("on", "ON"), token("off", "OFF")])]),
    doc("client|info", "6.2.0", "O(1)", "Describes this connection."),
    doc("client|kill", "2.4.0", "O(N), N: connected clients", "Closes connections.").args(&[one_of(
        "filter",
        &[
            string("old-format").shown_as("ip:port").deprecated("2.8.12"),
            one_of(
                "new-format",
                &[
                    integer("client-id").token("ID").since("2.8.12").optional().multiple(),
                    one_of(
                        "client-type",
                        &[
                            token("normal", "NORMAL"),
                            token("master", "MASTER").since("3.2.0"),
                            token("primary", "PRIMARY").since("8.0.0"),
                            token("slave", "SLAVE"),
                            token("replica", "REPLICA").since("5.0.0"),
                            token("pubsub", "PUBSUB"),
                        ],
                    )
                    .token("TYPE")
                    .since("2.8.12")
                    .optional(),
                    string("username").token("USER").optional(),
                    string("addr").token("ADDR").shown_as("ip:port").optional(),
                    string("laddr").token("LADDR").shown_as("ip:port").since("6.2.0").optional(),
                    one_of("skipme", &[token("yes", "YES"), token("no", "NO")]).token("SKIPME").optional(),
                    integer("maxage").token("MAXAGE").since("8.0.0").optional(),
                    NAME,
                    IDLE,
                    FLAGS,
                    LIB_NAME,
                    LIB_VER,
                    DB,
                    CAPA,
                    IP,
                    newer(
                        one_of(
                            "not-client-type",
                            &[
                                token("normal", "NORMAL"),
                                token("master", "MASTER"),
                                token("primary", "PRIMARY"),
                                token("slave", "SLAVE"),
                                token("replica", "REPLICA"),
                                token("pubsub", "PUBSUB"),
                            ],
                        ),
                        "NOT-TYPE",
                    ),
                    NOT_ID,
                    NOT_USER,
                    NOT_ADDR,
                    NOT_LADDR,
                    NOT_NAME,
                    NOT_FLAGS,
                    NOT_LIB_NAME,
                    NOT_LIB_VER,
                    NOT_DB,
                    NOT_CAPA,
                    NOT_IP,
                ],
            )
            .multiple(),
        ],
    )]),
    doc("client|list", "2.4.0", "O(N), N: connected clients", "Describes connections, a line each.").args(&[
        one_of(
            "client-type",
            &[
                token("normal", "NORMAL"),
                token("master", "MASTER"),
                token("replica", "REPLICA"),
                token("pubsub", "PUBSUB"),
            ],
        )
        .token("TYPE")
        .since("5.0.0")
        .optional(),
        integer("client-id").token("ID").since("6.2.0").optional().multiple(),
        string("username").token("USER").since("8.1.0").optional(),
        string("addr").token("ADDR").shown_as("ip:port").since("8.1.0").optional(),
        string("laddr").token("LADDR").shown_as("ip:port").since("8.1.0").optional(),
        one_of("skipme", &[token("yes", "YES"), token("no", "NO")]).token("SKIPME").since("8.1.0").optional(),
        integer("maxage").token("MAXAGE").since("8.1.0").optional(),
        NAME,
        IDLE,
        FLAGS,
        LIB_NAME,
        LIB_VER,
        DB,
        CAPA,
        IP,
        newer(
            one_of(
                "not-client-type",
                &[
                    token("normal", "NORMAL"),
                    token("master", "MASTER"),
                    token("replica", "REPLICA"),
                    token("pubsub", "PUBSUB"),
                ],
            ),
            "NOT-TYPE",
        ),
        NOT_ID,
        NOT_USER,
        NOT_ADDR,
        NOT_LADDR,
        NOT_NAME,
        NOT_FLAGS,
        NOT_LIB_NAME,
        NOT_LIB_VER,
        NOT_DB,
        NOT_CAPA,
        NOT_IP,
    ]),
    doc(
        "client|maint_notifications",
        "7.2.0",
        "O(1)",
        "Lets this connection hear of slots that move to other nodes.",
    )
    .args(&[
        one_of("enabled", &[token("on", "ON"), token("off", "OFF")]),
        string("type").token("MOVING-ENDPOINT-TYPE").optional(),
    ]),
    doc("client|no-evict", "7.0.0", "O(1)", "Exempts this connection from eviction of clients.")
        .args(&[one_of("enabled", &[token("on", "ON"), token("off", "OFF")])]),
    doc("client|no-touch", "7.2.0", "O(1)", "Lets the commands of this connection leave access times alone.")
        .args(&[one_of("enabled", &[token("on", "ON"), token("off", "OFF")])]),
    doc("client|pause", "3.0.0", "O(1)", "Postpones the commands of all clients for a while.").args(&[
        integer("timeout"),
        one_of("mode", &[token("write", "WRITE"), token("all", "ALL")]).since("6.2.0").optional(),
    ]),
    doc("client|reply", "3.2.0", "O(1)", "Turns the replies of this connection off and on.")
        .args(&[one_of("action", &[token("on", "ON"), token("off", "OFF"), token("skip", "SKIP")])]),
    doc("client|setinfo", "7.2.0", "O(1)", "Tells the server about the library of this client.")
        .args(&[one_of("attr", &[string("libname").token("LIB-NAME"), string("libver").token("LIB-VER")])]),
    doc("client|setname", "2.6.9", "O(1)", "Names this connection.").args(&[string("connection-name")]),
    doc(
        "client|tracking",
        "6.0.0",
        "O(1)",
        "Lets this connection hear of changes of the keys that it reads.",
    )
    .args(&[
        one_of("status", &[token("on", "ON"), token("off", "OFF")]),
        integer("client-id").token("REDIRECT").optional(),
        string("prefix").token("PREFIX").optional().multiple().multiple_token(),
        token("BCAST", "BCAST").optional(),
        token("OPTIN", "OPTIN").optional(),
        token("OPTOUT", "OPTOUT").optional(),
        token("NOLOOP", "NOLOOP").optional(),
    ]),
    doc("client|trackinginfo", "6.2.0", "O(1)", "Tells how this connection tracks keys."),
    doc("client|unblock", "5.0.0", "O(log N), N: connected clients", "Ends the wait of a blocked client.")
        .args(&[
            integer("client-id"),
            one_of("unblock-type", &[token("timeout", "TIMEOUT"), token("error", "ERROR")]).optional(),
        ]),
    doc("client|unpause", "6.2.0", "O(N), N: paused clients", "Ends a pause."),
    doc("echo", "1.0.0", "O(1)", "Answers what was sent.").args(&[string("message")]),
    doc("hello", "6.0.0", "O(1)", "Chooses the protocol version and describes the server.").args(&[block(
        "arguments",
        &[
            integer("protover"),
            block("auth", &[string("username"), string("password")]).token("AUTH").optional(),
            string("clientname").token("SETNAME").optional(),
        ],
    )
    .optional()]),
    doc("ping", "1.0.0", "O(1)", "Answers, to show that the server is there.")
        .args(&[string("message").optional()]),
    doc("quit", "1.0.0", "O(1)", "Closes the connection.").deprecated("7.2.0", "just closing the connection"),
    doc("reset", "6.2.0", "O(1)", "Brings the connection back to the state in which it began."),
    doc("select", "1.0.0", "O(1)", "Chooses the database of this connection.").args(&[integer("index")]),
];
