//! What paths select and compute, and which are refused.

use super::*;

fn evaluate(document: &Extension, path: &str) -> Result<String, Error> {
    let (path, mut budget) = (Path::parse(path.as_bytes())?, Budget::limited());
    budget.allow(root(document).text_len());
    let found = path.evaluate(root(document), &mut budget)?;
    Ok(joined(found.len(), |at| text_of(found[at].json())))
}

#[track_caller]
fn check(text: &str, cases: &[(&str, &str)]) {
    for (path, expected) in cases {
        assert_eq!(evaluate(&document(text), path).as_deref(), Ok(*expected), "{path}");
    }
}

#[test]
fn queries_select() {
    check(
        r#"{"a":[0,1,2,3,4],"b":{"a":"x","c-d":{"a":null}},"é \"":5,"$x":6}"#,
        &[
            ("$.a[1]", "1"),
            ("$.a[-1]", "4"),
            ("$.a[5]", ""),
            ("$.a[-9223372036854775808]", ""),
            ("$.a[ 0 , 2,0]", "0,2,0"),
            ("$.a[1:3]", "1,2"),
            ("$.a[-2:]", "3,4"),
            ("$.a[::2]", "0,2,4"),
            ("$.a[::-2]", "4,2,0"),
            ("$.a[3:0:-1]", "3,2,1"),
            ("$.a[::0]", ""),
            ("$.a[9223372036854775807::-9223372036854775808]", "4"),
            ("$.a.[0]", "0"),
            ("$..a", r#"[0,1,2,3,4],"x",null"#),
            ("$.b.*", r#""x",{"a":null}"#),
            ("$.b.c-d.a", "null"),
            ("$.b[0]", ""),
            (r#"$['\u00e9 "',"é \""]"#, "5,5"),
            (".b.a", r#""x""#),
            ("b[\"a\"]", r#""x""#),
            ("['a'][2]", "2"),
            (".*.a", r#""x""#),
            ("$x", "6"),
        ],
    );
}

#[test]
fn filters_test_members_and_elements() {
    check(
        r#"{"min":2,"l":[{"n":1,"s":"Ab","t":[1,2]},{"n":2.0,"s":"b\n","t":[]},{"n":"3"},{"o":{"x":1,"y":2}}]}"#,
        &[
            ("$.l[?(@.n==2)].n", "2.0"),
            ("$.l[?@.n != 2].n", r#"1,"3""#),
            ("$.l[?(@.n<$.min)].n", "1"),
            ("$.l[?(@.n>=1&&@.s>'B'||@.n=='3')].n", r#"2.0,"3""#),
            ("$.l[?!@.n].o.x", "1"),
            ("$.l[?!(@.n==1) && @.s].n", "2.0"),
            ("$.l[?@.o == {'y':2,\"x\":1.0}].o.y", "2"),
            ("$.l[?@.t.* == 2].n", "1"),
            ("$.l[3].o[?@ > 1]", "2"),
            ("$.l[?@.s =~ '(?i)^a'].n", "1"),
            (r"$.l[?@.s =~ '\s'].n", "2.0"),
            ("$.l[?@.s =~ '('].n", ""),
            ("$.l[?match(@.s, 'A')].n", ""),
            ("$.l[?match(@.s, 'A|A.')].n", "1"),
            ("$.l[?search(@.s, 'b')].n", "1,2.0"),
            ("$.l[?@.n + 1 * 2 == 3].n", "1"),
            ("$.l[?(@.n + 1) / 0 != 3].n", ""),
            ("$.l[?-@.n % 2 == -1].n", "1"),
            ("$.l[?@.n in [2,'3']].n", r#"2.0,"3""#),
            ("$.l[?@.n nin $.l[0].t].n", r#""3""#),
            ("$.l[?@.t subsetof [1]].n", "2.0"),
            ("$.l[?@.t anyof [1]].n", "1"),
            ("$.l[?@.t noneof [1]].n", "2.0"),
            ("$.l[?@.s sizeof 2].n", "1,2.0"),
            ("$.l[?@.t empty true].n", "2.0"),
            ("$.l[?length(@) == 1 && count(@..*) == 1].n", r#""3""#),
            ("$.l[?value(@..x) == 1].o.y", "2"),
            ("$.l[?length(@.t, 1) == 2].n", ""),
        ],
    );
}

#[test]
fn projections_compute() {
    check(
        r#"{"a":2,"b":-4.5,"l":[1,2,6],"o":{"x":"é","y":"z"}}"#,
        &[
            ("$.a + 1", "3"),
            ("($.a + 4) / 2", "3.0"),
            ("-$.a", "-2"),
            ("($.a)", "2"),
            ("$.a / 0", ""),
            ("$.o~", r#""x","y""#),
            ("$.o.keys().count()", "2"),
            ("$.o.keys().last()", r#""y""#),
            ("length($.o.x)", "1"),
            ("concat($.o.x, '-', $.o.y)", r#""é-z""#),
            ("$.b.abs().floor()", "4.0"),
            ("$.b.ceiling()", "-4.0"),
            ("$.l.first() + index($.l, -1)", "7"),
            ("$.l.sum()", "9"),
            ("$.l[1:].avg()", "4.0"),
            ("$.l[1:].stddev()", "2.0"),
            ("$.l.max() - $.l.min()", "5"),
            ("$.a.sum()", ""),
            ("$.l.append(9, $.l[:2])", "1,2,6,9,[1,2]"),
        ],
    );
    assert_eq!(
        write(&mut document("[1]"), "$.length()", &Write::Delete, Origin::Ringslot),
        Err(Error::Projection)
    );
}

#[test]
fn wrong_paths_are_refused() {
    for path in [
        "",
        "$.",
        "$...",
        "$[",
        "$[]",
        "$[a]",
        "$['a]",
        "$[1 2]",
        "$.a b",
        "a b",
        "...",
        "$[?]",
        "$[?(@.a]",
        "$[?@.a==]",
        "$[?f(@)]",
        "$.a~b",
        "$.a~~",
        "$['\\ud800']",
        "$[99999999999999999999]",
        "$[?@==1e999]",
        "$[?@=={1:2}]",
    ] {
        assert!(matches!(Path::parse(path.as_bytes()), Err(Error::Path(_))), "{path}");
    }
    assert!(Path::parse(b"$.\xff").is_err());
}

#[test]
fn paths_have_limits() {
    let small = document(&format!("{}\"{}\"{}", "[".repeat(100), "a".repeat(10_000), "]".repeat(100)));
    for (path, error) in [
        (format!("${}", ".a".repeat(40_000)), Error::PathTooLong),
        (format!("$[?{}", "(".repeat(1000)), Error::PathTooDeep),
        (format!("$[?{}", "!".repeat(1000)), Error::PathTooDeep),
        (format!("$[?{}", "-".repeat(1000)), Error::PathTooDeep),
        (format!("$[?@=={}", "[".repeat(1000)), Error::PathTooDeep),
        (format!("${}", "[?@".repeat(1000)), Error::PathTooDeep),
        (format!("${}", ".abs()".repeat(1000)), Error::PathTooDeep),
        ("$..*..*..*..*".to_string(), Error::TooMuchWork),
        ("$..[?$..[?$..[?$..x]]]".to_string(), Error::TooMuchWork),
        ("$..[?@ =~ '(a?){900}b']".to_string(), Error::TooMuchWork),
        (format!("$..[?@ =~ '(?i){}']", r"\p{Any}".repeat(100)), Error::TooMuchWork),
        (r"$..[?@ =~ '(\w{100}){100}']".to_string(), Error::PatternTooLarge),
        (format!("$..[?@ =~ '{}']", "a".repeat(2000)), Error::PatternTooLarge),
    ] {
        assert_eq!(evaluate(&small, &path), Err(error), "{path:.40}");
    }
    let many = document(&format!("[{}0]", "0,".repeat(limits::MATCHES)));
    assert_eq!(evaluate(&many, "$[*]"), Err(Error::TooManyMatches));
    assert_eq!(
        evaluate(&many, "$[?@>0]").as_deref(),
        Ok(""),
        "one pass over a document is not too much work"
    );
    assert_eq!(evaluate(&small, &format!("$[?{}1]", "1 + ".repeat(10_000))).map(|_| ()), Ok(()));
}

#[test]
fn a_change_at_one_place_takes_the_same_work_in_any_document() {
    let mut large = document(&format!(
        r#"{{"list":[{}],"names":{{{}}}}}"#,
        joined(100_000, |index| index.to_string()),
        joined(100_000, |index| format!("\"k{index}\":{{\"n\":1}}"))
    ));
    for (path, write) in [
        ("$.list", Write::Pop(50_000)),
        ("$.list", Write::Insert(None, fragment("1"))),
        ("$.names.k70000.n", Write::Compute(Arithmetic::Add, Number::Integer(1))),
        ("$.names.k500", Write::Delete),
        ("$", Write::Merge(fragment(r#"{"names":{"k7":null,"new":1}}"#))),
    ] {
        let mut budget = Budget::limited();
        budget.spend(limits::WORK - 50).expect("it has them");
        let path = Path::parse(path.as_bytes()).expect("valid");
        write
            .plan(root(&large), &path, Origin::Ringslot, &mut budget)
            .expect("few steps")
            .edits
            .apply(&mut large);
    }
    assert_eq!(evaluate(&large, "$.names['k7','k500','k70000','new']").as_deref(), Ok(r#"{"n":2},1"#));
}
