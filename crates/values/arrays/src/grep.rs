//! The predicates of ARGREP.
//!
//! A regular expression runs as a lazy DFA, which takes one step for each byte, and builds its states as it needs them. The
//! expressions of a command share fixed limits for their size and for that building. Beyond them, the command fails.

use crate::ere;
use memchr::memmem::Finder;
use regex_automata::Input;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{Compiler, Config, WhichCaptures};
use syntax::glob;

/// The most predicates of a command, as in Redis.
pub const PREDICATES_MAX: usize = 250;
/// The most bytes of a regular expression, as in Redis.
pub const EXPRESSION_MAX: usize = 2048;
/// The bytes of all compiled expressions of a command.
const COMPILED_BYTES: usize = 1 << 20;
/// The bytes of the states of all DFAs, and how often each DFA may drop its states to build others.
const STATE_BYTES: usize = 2 << 20;
const RESTARTS: usize = 16;

/// How a predicate compares an element with its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Test {
    /// The element is the text.
    Exact,
    /// The element contains the text.
    Contains,
    /// The element matches a glob pattern.
    Glob,
    /// A part of the element matches an extended regular expression.
    Expression,
}

/// Why a regular expression cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadExpression {
    /// The expression has no bytes.
    Empty,
    /// The expression refers to a group.
    BackReference,
    /// The syntax is wrong. The text is that of Redis.
    Invalid(&'static str),
    /// The expression exceeds a limit of size or work.
    TooComplex,
}

enum Predicate<'a> {
    Exact(&'a [u8]),
    Contains(Box<Finder<'static>>),
    Glob(&'a [u8]),
    Expression(Box<(DFA, Cache)>),
}

/// Predicates that are ready for use.
pub struct Grep<'a> {
    predicates: Vec<Predicate<'a>>,
    needs_all: bool,
    ignores_case: bool,
    /// An element in lower case.
    folded: Vec<u8>,
}

impl<'a> Grep<'a> {
    /// Compiles predicates, of which an element has to pass all or any. Only ASCII letters have two cases.
    pub fn new(
        tests: &[(Test, &'a [u8])],
        needs_all: bool,
        ignores_case: bool,
    ) -> Result<Grep<'a>, BadExpression> {
        let expressions = tests.iter().filter(|(test, _)| *test == Test::Expression).count();
        let mut room = COMPILED_BYTES;
        let compile = |&(test, text): &(Test, &'a [u8])| {
            Ok(match test {
                Test::Exact => Predicate::Exact(text),
                Test::Glob => Predicate::Glob(text),
                Test::Contains => {
                    let needle = if ignores_case { &text.to_ascii_lowercase() } else { text };
                    Predicate::Contains(Box::new(Finder::new(needle).into_owned()))
                }
                Test::Expression => {
                    let dfa = automaton(text, ignores_case, &mut room, STATE_BYTES / expressions)?;
                    let cache = dfa.create_cache();
                    Predicate::Expression(Box::new((dfa, cache)))
                }
            })
        };
        let predicates = tests.iter().map(compile).collect::<Result<_, _>>()?;
        Ok(Grep { predicates, needs_all, ignores_case, folded: Vec::new() })
    }

    /// Returns whether an element passes. Fails if an expression has used up its share of work.
    pub fn passes(&mut self, element: &[u8]) -> Result<bool, BadExpression> {
        self.folded.clear();
        for predicate in &mut self.predicates {
            let passes = match (predicate, self.ignores_case) {
                (Predicate::Exact(text), false) => *text == element,
                (Predicate::Exact(text), true) => text.eq_ignore_ascii_case(element),
                (Predicate::Glob(pattern), false) => glob::matches(pattern, element),
                (Predicate::Glob(pattern), true) => glob::matches_ignoring_case(pattern, element),
                (Predicate::Contains(finder), false) => finder.find(element).is_some(),
                (Predicate::Contains(finder), true) => {
                    if self.folded.is_empty() {
                        self.folded.extend(element.iter().map(u8::to_ascii_lowercase));
                    }
                    finder.find(&self.folded).is_some()
                }
                (Predicate::Expression(compiled), _) => {
                    let (dfa, cache) = &mut **compiled;
                    let found = dfa.try_search_fwd(cache, &Input::new(element).earliest(true));
                    found.map_err(|_| BadExpression::TooComplex)?.is_some()
                }
            };
            if passes != self.needs_all {
                return Ok(passes);
            }
        }
        Ok(self.needs_all)
    }
}

/// Compiles an expression, and takes its size from `room`.
fn automaton(
    text: &[u8],
    ignores_case: bool,
    room: &mut usize,
    state_bytes: usize,
) -> Result<DFA, BadExpression> {
    let tree = ere::parse(text, ignores_case)?;
    let config = Config::new().utf8(false).nfa_size_limit(Some(*room)).which_captures(WhichCaptures::None);
    let nfa =
        Compiler::new().configure(config).build_from_hir(&tree).map_err(|_| BadExpression::TooComplex)?;
    *room = room.saturating_sub(nfa.memory_usage());
    let config = DFA::config()
        .cache_capacity(state_bytes)
        .skip_cache_capacity_check(true)
        .minimum_cache_clear_count(Some(RESTARTS));
    DFA::builder().configure(config).build_from_nfa(nfa).map_err(|_| BadExpression::TooComplex)
}
