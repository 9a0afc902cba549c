use super::*;
use crate::random::Random;

const JSON: &str = r#"{"o":{"a":["}"]},"n":5,"s":"abc","t":true,"nul":null,"list":[1,"x",[2]],"q":"a\"b","u":"\u00e9\ud83d\ude00"}"#;

fn accepts(expression: &str) -> bool {
    Filter::parse(expression.as_bytes()).expect(expression).accepts(JSON.as_bytes())
}

#[test]
fn expressions_have_their_values() {
    for holds in [
        ".n == '5' and .t",
        ".n -1 == 4",
        "2**3**2 == 512 && -2**2 == 4",
        "1 or 0 and 0",
        "not 0 + 1 == 2",
        "(1 + 2) * 3 % 5 == 4",
        ".nul == null and .nul != 0",
        "'x' in .list and 'b' in .s and .n in [-1, 5,]",
        r#".q == 'a"b'"#,
        r#".u == "é😀" and .u == "\u00e9\ud83d\ude00""#,
    ] {
        assert!(accepts(holds), "{holds}");
    }
    for fails in ["1 or .missing", "not .o", "not 1 == 2", "3 > 2 > 1", "2 in .list", ".s > 'abb'", ".a"] {
        assert!(!accepts(fails), "{fails}");
    }
}

#[test]
fn wrong_and_large_expressions_are_refused() {
    for wrong in ["", "()", "(1", "1)", "1 1", "1 +", "'a", "[1", "-.n", "true", "1 not 1"] {
        assert!(matches!(Filter::parse(wrong.as_bytes()), Err(BadFilter::Syntax(_))), "{wrong}");
    }
    for large in ["(".repeat(2000), "1+".repeat(2000), " ".repeat(LENGTH_MAX + 1)] {
        assert_eq!(Filter::parse(large.as_bytes()).unwrap_err(), BadFilter::TooLarge);
    }
}

#[test]
fn damaged_text_never_panics() {
    let mut random = Random(1);
    let mut damaged = |text: &str| {
        let mut text = text.as_bytes().to_vec();
        let [to, from, end] = [1, 1, 4].map(|times| random.next() as usize % (text.len() * times));
        text[to] = text[from];
        text.truncate(end);
        text
    };
    for _ in 0..20_000 {
        let expression = damaged(r#"!(.u in ["\u00e9", -1]) or 1 in .list and .n ** 2 >= .q"#);
        _ = Filter::parse(&expression).map(|filter| filter.accepts(&damaged(JSON)));
    }
}
