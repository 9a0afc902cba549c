//! The replies of HELP subcommands: a heading, the lines of the other subcommands, and HELP itself.

use resp::Reply;

/// Writes the help of `container`, a command in capitals.
pub(crate) fn write(reply: &mut Reply, container: &str, lines: &[&str]) {
    reply.array(lines.len() + 3);
    reply.simple(&format!("{container} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    for line in lines {
        reply.simple(line);
    }
    // Clients and tests look for "HELP" as the first string of the last pair.
    reply.simple("HELP");
    reply.simple("    Print this help.");
}
