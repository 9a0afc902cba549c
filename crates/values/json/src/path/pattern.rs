//! Regular expressions: `=~`, `match()` and `search()`.
//!
//! A search takes at most the size of its pattern times the length of its text. That is paid for before it begins, and so is
//! compiling, once for all documents of a command. An invalid pattern matches nothing.

use crate::{Budget, Error, Json, limits};
use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::nfa::thompson::{Compiler, Config, WhichCaptures};
use regex_syntax::hir::{Hir, HirKind, Look};

/// How many compiled patterns one command keeps.
const KEPT: usize = 32;
/// The most groups and repetitions within each other. The compiler recurses over them.
const NESTING: u32 = 32;
/// What parsing costs for each byte: `\w` stands for hundreds of ranges.
const STEPS_A_BYTE: usize = 64;
/// What it may cost to add the other case to a class, which can have all of Unicode.
const STEPS_A_FOLDED_CLASS: usize = 200_000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mode {
    /// `=~`: a part of the string matches.
    Operator,
    /// The same, and a dot does not match a carriage return (RFC 9485).
    Search,
    /// The same for the whole string.
    Match,
}

#[derive(Debug)]
struct Compiled {
    engine: PikeVM,
    cache: Cache,
    size: usize,
}

/// The patterns that a command has compiled.
#[derive(Debug, Default)]
pub struct Patterns(Vec<(Mode, Vec<u8>, Option<Compiled>)>);

/// Returns whether both values are strings, and the first matches the second.
pub fn test(mode: Mode, string: Json<'_>, pattern: Json<'_>, budget: &mut Budget) -> Result<bool, Error> {
    budget.spend(1)?;
    let (Some(escaped), Some(pattern)) = (string.escaped(), pattern.escaped()) else { return Ok(false) };
    budget.read(pattern.len())?;
    let known = budget.patterns.0.iter().position(|known| known.0 == mode && known.1 == pattern);
    let index = match known {
        Some(index) => index,
        None => {
            let compiled = compile(mode, &crate::unescape(pattern), budget)?;
            let Patterns(kept) = &mut budget.patterns;
            kept.truncate(KEPT - 1);
            kept.push((mode, pattern.to_vec(), compiled));
            kept.len() - 1
        }
    };
    let size = budget.patterns.0[index].2.as_ref().map_or(0, |compiled| compiled.size);
    budget.spend(size.saturating_mul(escaped.len() + 1) / 4)?;
    let Some(Compiled { engine, cache, .. }) = &mut budget.patterns.0[index].2 else { return Ok(false) };
    Ok(engine.is_match(cache, &crate::unescape(escaped)[..]))
}

fn compile(mode: Mode, pattern: &[u8], budget: &mut Budget) -> Result<Option<Compiled>, Error> {
    if pattern.len() > limits::PATTERN_BYTES {
        return Err(Error::PatternTooLarge);
    }
    let pattern = String::from_utf8_lossy(pattern);
    budget.spend((pattern.len() + 4) * STEPS_A_BYTE + folded_classes(&pattern) * STEPS_A_FOLDED_CLASS)?;
    let mut parser =
        regex_syntax::ParserBuilder::new().nest_limit(NESTING).crlf(mode != Mode::Operator).build();
    let Ok(mut hir) = parser.parse(&pattern) else { return Ok(None) };
    if mode == Mode::Match {
        hir = Hir::concat(vec![Hir::look(Look::Start), hir, Hir::look(Look::End)]);
    }
    let config = Config::new()
        .nfa_size_limit(Some(limits::COMPILED_PATTERN_BYTES))
        .which_captures(WhichCaptures::Implicit);
    let nfa = Compiler::new().configure(config).build_from_hir(&hir).map_err(|_| Error::PatternTooLarge)?;
    budget.spend(nfa.memory_usage() / 2)?;
    let engine = PikeVM::new_from_nfa(nfa).map_err(|_| Error::PatternTooLarge)?;
    Ok(Some(Compiled { cache: engine.create_cache(), engine, size: size(&hir).saturating_add(4) }))
}

/// Returns at least the number of classes to which the other case is added.
fn folded_classes(pattern: &str) -> usize {
    let flags = |group: &str| group.split([':', ')']).next().is_some_and(|flags| flags.contains('i'));
    if !pattern.split("(?").skip(1).any(flags) {
        return 0;
    }
    ["[", "\\p", "\\P", "--", "&&", "~~"].iter().map(|sign| pattern.matches(sign).count()).sum()
}

/// Returns about how many states of a pattern can be active at once.
fn size(hir: &Hir) -> usize {
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(_) => 1,
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Capture(capture) => size(&capture.sub),
        HirKind::Repetition(repeated) => {
            let times = repeated.max.unwrap_or(repeated.min).max(1) as usize;
            size(&repeated.sub).saturating_add(1).saturating_mul(times)
        }
        HirKind::Concat(all) | HirKind::Alternation(all) => {
            all.iter().map(size).fold(1, usize::saturating_add)
        }
    }
}
