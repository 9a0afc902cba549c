//! MODULE: LIST names the modules of Redis that are built in. The subcommands that would load or unload one are refused.

use crate::framework::Exec;
use crate::framework::table::{Command, Flags, Run};
use crate::spec::help;
use config::modules::BUILT_IN;
use resp::{Args, Reply};
use state::error::CommandError;

type Result = std::result::Result<(), CommandError>;

const LOADS: &[Flags] = &[Flags::NO_ASYNC_LOADING, Flags::ADMIN, Flags::NOSCRIPT];

/// MODULE.
pub const TABLE: &[Command] = &[Command::container(
    "module",
    &[
        Command::running("module|help", Run::Here(module_help))
            .arity(2)
            .flags(&[Flags::LOADING, Flags::STALE]),
        Command::running("module|list", Run::Here(list))
            .arity(2)
            .flags(&[Flags::ADMIN, Flags::NOSCRIPT])
            .tips(&["nondeterministic_output_order"]),
        Command::running("module|load", Run::Here(refuse)).arity(-3).flags(LOADS),
        Command::running("module|loadex", Run::Here(refuse)).arity(-3).flags(LOADS),
        Command::running("module|unload", Run::Here(refuse)).arity(3).flags(LOADS),
    ],
)];

/// MODULE LIST
fn list(cx: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    reply.array(BUILT_IN.len());
    for module in BUILT_IN {
        reply.map(4);
        reply.bulk(b"name");
        reply.bulk(module.name_for(cx.config.announce_server()).as_bytes());
        reply.bulk(b"ver");
        reply.integer(module.version.into());
        reply.bulk(b"path");
        reply.bulk(b"");
        reply.bulk(b"args");
        reply.array(0);
    }
    Ok(())
}

/// MODULE LOAD path [arg ...], MODULE LOADEX path [CONFIG name value ...] [ARGS arg ...], MODULE UNLOAD name
fn refuse(_: &mut Exec<'_>, _: Args<'_>, _: &mut Reply) -> Result {
    Err(CommandError::no_modules())
}

/// MODULE HELP
fn module_help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    let lines = [
        "LIST",
        "    The modules of Redis whose commands are built in.",
        "LOAD <path> [<arg> ...]",
        "    Is refused.",
        "LOADEX <path> [[CONFIG NAME VALUE] [CONFIG NAME VALUE]] [ARGS ...]",
        "    Is refused.",
        "UNLOAD <name>",
        "    Is refused.",
    ];
    help::write(reply, "MODULE", &lines);
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;

    #[test]
    fn the_built_in_modules_are_listed_and_none_can_be_loaded() {
        let mut node = MiniNode::new(&[]);
        for (line, name) in
            [("MODULE LIST", "\"ReJSON\""), ("MODULE LIST", "\"bf\""), ("INFO", "module:name=bf,ver=80000,")]
        {
            assert!(node.run(line).contains(name), "{line}");
        }
        for line in ["MODULE LOAD x.so", "MODULE LOADEX x.so CONFIG a b", "MODULE UNLOAD x"] {
            assert_eq!(node.run(line), "-ERR MODULE command not allowed. This server cannot load modules.");
        }
    }
}
