//! HIGHLIGHT, SUMMARIZE, synonyms, and the options of valkey-search for words.

use crate::commands::{check, finds, node, shop};
use crate::support::{slices, split};
use search::Definition;

#[test]
fn highlight_marks_the_words_that_the_query_has_found() {
    let node = &mut shop();
    for (query, expected) in [
        ("run RETURN 1 body HIGHLIGHT INKEYS 1 a", "[1 a [body the apples are <b>running</b> low]]"),
        (
            "'app* %lov%' RETURN 2 title body HIGHLIGHT FIELDS 1 body TAGS < >",
            "[1 a [title Red apples body the <apples> are running <low>]]",
        ),
        (
            "@title:apples RETURN 2 title body HIGHLIGHT",
            "[1 a [title Red <b>apples</b> body the apples are running low]]",
        ),
        ("'pear -(red wine)' RETURN 1 body HIGHLIGHT", "[1 b [body low on red <b>pears</b> today]]"),
        ("äpfel RETURN 3 title AS t HIGHLIGHT", "[1 c [t <b>Äpfel</b>]]"),
        (
            "'a\\-b wine' HIGHLIGHT HIGHLIGHT FIELDS 1 title TAGS ( )",
            "[1 d [title red (wine) body <b>a\\-b</b> run price 20]]",
        ),
        ("green RETURN 2 title tags HIGHLIGHT", "[1 b [title <b>green</b> pear tags fruit,green]]"),
        ("red HIGHLIGHT FIELDS 1 nothing", "ERR Property `nothing`"),
        ("red HIGHLIGHT TAGS <", "ERR Bad arguments for TAGS"),
        (&format!("red HIGHLIGHT TAGS {} >", "<".repeat(1025)), "ERR Limit exceeded"),
    ] {
        check(node, &format!("FT.SEARCH i {query}"), expected);
    }
    check(node, "FT.AGGREGATE i red HIGHLIGHT", "ERR Unknown argument");
}

#[test]
fn highlight_serves_json_and_chinese_unless_the_index_forbids_it() {
    let json =
        &mut node("i ON JSON SCHEMA $.t AS t TEXT $.l AS l TEXT", &[r#"a {"t":"red fox","l":["fox"]}"#]);
    check(json, "FT.SEARCH i fox RETURN 2 t l HIGHLIGHT", r#"[1 a [t red <b>fox</b> l ["fox"]]]"#);
    check(json, "FT.SEARCH i fox HIGHLIGHT", "ERR HIGHLIGHT and SUMMARIZE on JSON need RETURN");
    let chinese = &mut node("i LANGUAGE chinese SCHEMA t TEXT", &["a t 我用Redis编程。"]);
    check(chinese, "FT.SEARCH i 'redis 程' HIGHLIGHT TAGS ( )", "[1 a [t 我用(Redis)编(程)。]]");
    check(&mut node("i NOHL SCHEMA t TEXT", &[]), "FT.SEARCH i fox SUMMARIZE", "ERR Cannot use");
}

#[test]
fn summarize_keeps_the_best_fragments_in_their_order() {
    let text = "a t 'one fox two three four five six seven\n red  fox eight nine ten eleven twelve red.' u 'just some other words'";
    let node = &mut node("i SCHEMA t TEXT u TEXT", &[text]);
    for (options, expected) in [
        (
            "FIELDS 1 t LEN 4",
            "t one fox two... seven red fox eight... twelve red....  u just some other words",
        ),
        ("LEN 2 FRAGS 1 SEPARATOR | HIGHLIGHT TAGS ( )", "t (red) (fox)| u just some"),
        ("LEN 0 FRAGS 2 SEPARATOR |", "t fox|red| u "),
        ("LEN 9223372036854775807 FIELDS 1 t", "ERR Unknown argument"),
        (
            "FIELDS 1 t LEN 9223372036854775807 SEPARATOR |",
            "t one fox two three four five six seven red fox eight nine ten eleven twelve red.| u just some other words",
        ),
    ] {
        let expected =
            if expected.starts_with("ERR") { expected.into() } else { format!("[1 a [{expected}]]") };
        check(node, &format!("FT.SEARCH i 'red fox' SUMMARIZE {options}"), &expected);
    }
}

#[test]
fn a_word_finds_the_terms_of_its_groups() {
    let schema = "i SYNONYMS young 3 Boy child 'little one' SYNONYMS small 2 child baby SCHEMA t TEXT u TEXT";
    let node = &mut node(
        schema,
        &["a t boy", "b t 'a child'", "c u baby", "d t 'little one'", "e t 'one little'", "f t boys"],
    );
    finds(
        node,
        "",
        &[
            ("BOY", "a b d f"),
            ("child", "a b c d"),
            ("@t:child", "a b d"),
            ("-baby", "a d e f"),
            ("\"child\"", "b"),
            ("chil*", "b"),
        ],
    );
    finds(node, "VERBATIM", &[("boy", "a")]);
    finds(node, "EXPANDER SYNONYM", &[("boy", "a b d")]);
    finds(node, "PARAMS 2 w baby", &[("$w", "b c")]);
    check(node, "FT.SEARCH i baby INKEYS 1 b HIGHLIGHT", "[1 b [t a <b>child</b>]]");
}

#[test]
fn a_definition_is_part_of_an_equal_one_that_has_its_synonyms() {
    let parse = |text: &str| Definition::parse(slices(&split(text))).unwrap();
    let is_part = |fields: &str, terms: &[&'static [u8]]| {
        let groups = [(&b"g"[..], terms.to_vec())].into_iter();
        parse("i SKIPINITIALSCAN SYNONYMS g 2 a b SCHEMA t TEXT")
            .is_part_of(parse(&format!("i SCHEMA {fields}")), groups)
    };
    assert!(is_part("t TEXT", &[b"a", b"b"]) && is_part("t TEXT", &[b"a", b"b", b"c"]));
    assert!(!is_part("t TEXT", &[b"a"]) && !is_part("t TAG", &[b"a", b"b"]));
}

#[test]
fn synonyms_count_for_the_size_of_a_definition() {
    let simple = Definition::parse(slices(&split("i SCHEMA t TEXT"))).unwrap();
    let add = |to: &Definition, terms: &str| to.with_synonyms(slices(&split(&format!("i g {terms}"))));
    let some = add(&simple, &format!("SKIPINITIALSCAN a {}", "b".repeat(200_000))).unwrap();
    assert!(some != simple && some.indexes_like(&simple));
    assert_eq!(Definition::parse(slices(&some.arguments())).as_ref(), Ok(&some));
    assert!(add(&some, &"c".repeat(100_000)).unwrap_err().text().contains("Limit exceeded"));
    assert!(add(&simple, "SKIPINITIALSCAN").is_err());
    let repeated = format!(" {}", "d".repeat(1_024)).repeat(255);
    for name in ["i".to_owned(), "i".repeat(2_000)] {
        assert!(simple.with_synonyms(slices(&split(&format!("{name} g{repeated}")))).is_ok());
    }
}

#[test]
fn an_index_may_have_the_options_of_valkey_for_words() {
    let documents = ["a t 'the running'", "b t plays", "c t wi-fi,x_y", "d t wi"];
    let schema = "i MINSTEMSIZE 6 NOSTOPWORDS WITHOFFSETS PUNCTUATION .,_ SCHEMA t TEXT NOSUFFIXTRIE";
    let cases = [
        ("run", "a"),
        ("play", ""),
        ("the", "a"),
        ("wi-fi", "c"),
        ("wi", "d"),
        ("@t:(y) -wi", "c"),
        ("wi-*", "c"),
        ("\"wi-fi x\"", "c"),
    ];
    finds(&mut node(schema, &documents), "SOMESHARDS INCONSISTENT", &cases);
    let parse = |line: &str| Definition::parse(slices(&split(line)));
    assert_eq!(
        parse(r#"i PUNCTUATION ,.<>{}[]"':;!@#$%^&*()-+=~/\|? MINSTEMSIZE 4 SCHEMA t TEXT"#),
        parse("i SCHEMA t TEXT")
    );
    assert!(parse("i PUNCTUATION a SCHEMA t TEXT").is_err());
}

#[test]
fn a_query_that_only_dialect_2_can_read_needs_no_dialect() {
    let cases = [
        ("*=>[KNN 1 @v $v]", "b"),
        ("@price>5", "b d"),
        ("@price:[3]", "a"),
        ("@title:$w", "d"),
        ("*=>[KNN 1 @v $x]", "ERR No such parameter"),
    ];
    finds(&mut shop(), "PARAMS 4 v c w wine", &cases);
    finds(&mut shop(), "DIALECT 1", &[("@price>5", "ERR Syntax error")]);
}
