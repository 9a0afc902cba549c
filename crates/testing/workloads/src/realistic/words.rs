//! A made-up language with the statistics of English: the most common words are English, and the others are built from syllables.

use super::source::Source;
use crate::Zipf;
use std::sync::LazyLock;

const WORDS: usize = 40_000;
/// The most frequent word is the first.
const COMMON: &str = "the of and to a in is that for it with as on be by this are or not you from at an can which \
    have will has was if but all one we its more when also other use they their each new only than into some any \
    these may no so such time there your our been first would two how most same like make about used then what up \
    out over after many must where between does should both through well before because work way now just under";
// A part that stands several times is drawn more often.
const ONSETS: &str = "b c c d d f g h l l m m n n p p r r r s s s t t t v w ch sh th st pr tr cl gr sp qu";
const VOWELS: &str = "a a a a e e e e e i i i i o o o u u ea ou ai io";
const CODAS: &str = "n n n r r s t l l m d c nt st ng ct";
const ENDINGS: &str = "s s s ed ed ing ing er ly tion ment able al ity e e y";

static VOCABULARY: LazyLock<Vec<String>> = LazyLock::new(|| {
    let (mut source, common) = (Source::new(0), COMMON.split(' ').map(String::from));
    let made_up = (0..).map(move |rank| made_up(&mut source, rank));
    common.chain(made_up).take(WORDS).collect()
});
static FREQUENCIES: LazyLock<Zipf> = LazyLock::new(|| Zipf::new(1.05, WORDS));

/// Returns a new word. Rare words are longer.
fn made_up(source: &mut Source, rank: usize) -> String {
    let mut word = String::new();
    for _ in 0..1 + u64::from(rank > 200) + source.below(2) {
        word.extend([source.one_of(ONSETS), source.one_of(VOWELS)]);
        word.extend(source.percent(35).then(|| source.one_of(CODAS)));
    }
    word.extend(source.percent(45).then(|| source.one_of(ENDINGS)));
    word
}

impl Source {
    /// Returns a word of running text.
    fn word(&mut self) -> &'static str {
        &VOCABULARY[FREQUENCIES.rank(self.bits())]
    }

    /// Returns a word that carries meaning, as tags and paths have them.
    pub fn term(&mut self) -> &'static str {
        loop {
            let word = self.word();
            if word.len() > 4 {
                return word;
            }
        }
    }

    /// Returns the name of a person, a firm or a place.
    pub fn name(&mut self) -> String {
        capitalized(&VOCABULARY[100 + self.below(5000) as usize])
    }

    /// Returns a few terms with hyphens between them.
    pub fn slug(&mut self) -> String {
        (0..1 + self.below(3)).map(|_| self.term()).collect::<Vec<_>>().join("-")
    }

    /// Returns a headline.
    pub fn title(&mut self) -> String {
        let first = capitalized(self.term());
        (0..2 + self.below(8)).fold(first, |title, _| title + " " + self.word())
    }

    /// Returns sentences whose length has about this median.
    pub fn prose(&mut self, median: u64) -> String {
        let (length, mut text) = (self.log_normal(median, 4000) as usize, capitalized(self.word()));
        while text.len() < length {
            match self.below(16) {
                0 => text.extend([". ", &capitalized(self.word())]),
                1 => text.extend([", ", self.word()]),
                _ => text.extend([" ", self.word()]),
            }
        }
        text + "."
    }
}

fn capitalized(word: &str) -> String {
    word[..1].to_uppercase() + &word[1..]
}
