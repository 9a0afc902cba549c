//! `rename-command`: translates the names that clients and scripts use into those of the command table.
//!
//! A command is translated once, where it enters the node. All that follows knows only the original names.

use crate::Engine;
use acl::Name;
use resp::{Args, OwnedBatch};

impl Engine {
    /// Returns these commands under their original names, or `None` if they have them.
    #[inline]
    pub fn translate<'a>(&self, commands: impl Iterator<Item = Args<'a>> + Clone) -> Option<OwnedBatch> {
        let renames = self.settings.renames.as_deref()?;
        commands.clone().find(|args| renames.meaning(args.get(0)) != Name::Ordinary)?;
        let mut translated = OwnedBatch::new();
        for args in commands {
            match renames.meaning(args.get(0)) {
                Name::Ordinary => translated.push(args),
                Name::Of(original) => translated.push_as(original.as_bytes(), args),
                // No command has a zero byte in its name, and the error quotes a name up to that byte.
                Name::Hidden => translated.push_as(&[args.get(0), b"\0"].concat(), args),
            }
        }
        Some(translated)
    }

    /// Appends a translated command as a client would send it.
    pub fn write_untranslated(&self, into: &mut Vec<u8>, args: Args<'_>) {
        let name =
            self.settings.renames.as_deref().map_or(args.get(0), |renames| renames.new_name(args.get(0)));
        resp::write_command(into, (0..args.len()).map(|at| if at == 0 { name } else { args.get(at) }));
    }
}
