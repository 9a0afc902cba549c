//! Reads the blocks of commands of a page, and remembers which of them were taken.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// A page of the manual.
pub struct Page {
    name: &'static str,
    blocks: BTreeMap<String, String>,
    taken: RefCell<BTreeSet<String>>,
}

/// The commands of one block.
#[derive(Clone)]
pub struct Block(pub String);

impl Page {
    /// Reads a page, such as `start` of docs/manual or `reference/by-hand`. Panics if it has a block without a comment for
    /// this test.
    pub fn read(name: &'static str) -> Page {
        let folder = if name.contains('/') { "../docs" } else { "../docs/manual" };
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("{folder}/{name}.md"));
        let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let (mut lines, mut above, mut blocks) = (text.lines(), "", BTreeMap::new());
        while let Some(line) = lines.next() {
            assert!(!line.starts_with("    "), "{name}.md: commands belong between fences: {line}");
            if line.trim_start().starts_with("```") {
                let commands: Vec<&str> = lines.by_ref().take_while(|line| line.trim() != "```").collect();
                let comment = above.trim().strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->"));
                match comment.and_then(|comment| comment.split_once(": ")) {
                    Some(("test", block)) => {
                        let earlier = blocks.insert(block.to_owned(), commands.join("\n") + "\n");
                        assert!(earlier.is_none(), "{name}.md has two blocks '{block}'");
                    }
                    Some(("not tested", _why)) => {}
                    _ => panic!(
                        "{name}.md: put <!-- test: NAME --> or <!-- not tested: WHY --> above {commands:?}"
                    ),
                }
            }
            above = line;
        }
        Page { name, blocks, taken: RefCell::default() }
    }

    /// Returns the block with this name.
    #[track_caller]
    pub fn block(&self, name: &str) -> Block {
        self.taken.borrow_mut().insert(name.to_owned());
        Block(
            self.blocks.get(name).unwrap_or_else(|| panic!("{}.md has no block '{name}'", self.name)).clone(),
        )
    }

    /// Panics if a block with a name was never taken.
    pub fn assert_all_were_run(&self) {
        let left: Vec<_> = self.blocks.keys().filter(|name| !self.taken.borrow().contains(*name)).collect();
        assert!(left.is_empty(), "{}.md: the test does not run {left:?}", self.name);
    }
}

impl Block {
    /// Gives a variable another value, as the reader of the page does. Panics if the block does not set it.
    #[track_caller]
    pub fn with(self, variable: &str, value: &str) -> Block {
        let start = format!("{variable}=");
        let line = self.0.lines().find(|line| line.starts_with(&start));
        let line = line.unwrap_or_else(|| panic!("no {start} in\n{}", self.0));
        Block(self.0.replacen(line, &format!("{start}{value}"), 1))
    }
}
