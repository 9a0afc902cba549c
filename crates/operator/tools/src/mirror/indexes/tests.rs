//! The replies have the shapes that the manuals of Redis and valkey-search describe. The suite `mirror` has those of Ringslot.

use super::*;

const SIMPLE: &str = "index_definition [ key_type HASH prefixes [ '' ] default_score 1 ]";
const TAG: &str = "attributes [ [ identifier a attribute a type TAG SEPARATOR , ] ]";
const UNKNOWN: &str = "-ERR unknown command 'FT.X', with args beginning with: ";

/// Parses `-error`, or the items of an array: `[ nested ]`, `:integer`, `''` and texts.
fn reply(text: &str) -> Response {
    fn array<'a>(words: &mut impl Iterator<Item = &'a str>) -> Response {
        let mut items = Vec::new();
        loop {
            items.push(match words.next() {
                None | Some("]") => return Response::Array(items),
                Some("[") => array(words),
                Some("''") => Response::Text(Vec::new()),
                Some(word) if word.starts_with(':') => Response::Integer(word[1..].parse().unwrap()),
                Some(word) => Response::Text(word.into()),
            });
        }
    }
    text.strip_prefix('-')
        .map_or_else(|| array(&mut text.split_whitespace()), |error| Response::Error(error.into()))
}

fn read_from(list: &str, info: &str, aliases: &str) -> Result<Vec<Index>, String> {
    let mut call = |command: &[&[u8]]| match command {
        [b"FT._LIST"] => reply(list),
        [b"FT.INFO", b"books"] => reply(info),
        [b"FT.ALIASLIST", b"books"] => reply(aliases),
        [b"FT.SYNDUMP", b"books"] => reply("-ERR unknown command"),
        _ => panic!("{command:?}"),
    };
    read(&mut call).map(|indexes| indexes.into_values().collect())
}

fn arguments(info: &str) -> String {
    String::from_utf8(read_from("books", info, "").unwrap()[0].arguments.join(&b' ')).unwrap()
}

#[test]
fn redis_tells_an_index_of_hashes() {
    let info = "index_name books index_options [ NOFREQS NOOFFSETS NOHL ]
        index_definition [ key_type HASH prefixes [ b: a: ] filter @n>1 default_language german language_field l
            default_score 0.30000001192092896 score_field s payload_field p indexes_all false ]
        attributes [
            [ identifier t attribute SORTABLE type TEXT WEIGHT 2.5 SORTABLE UNF NOSTEM INDEXEMPTY ]
            [ identifier g attribute g type TAG SEPARATOR 1 CASESENSITIVE SORTABLE UNF ]
            [ identifier n attribute n type NUMERIC SORTABLE UNF NOINDEX ]
            [ identifier v attribute v type VECTOR algorithm HNSW data_type FLOAT32 dim :128 distance_metric L2
                M :8 ef_construction :200 INDEXMISSING ] ]
        num_docs 10 gc_stats [ bytes_collected 0 ] stopwords_list [ und der ]";
    let expected = "ON HASH PREFIX 2 b: a: LANGUAGE german SCORE 0.3 FILTER @n>1 LANGUAGE_FIELD l SCORE_FIELD s \
        PAYLOAD_FIELD p NOFREQS NOOFFSETS STOPWORDS 2 der und SCHEMA \
        t AS SORTABLE TEXT WEIGHT 2.5 NOSTEM INDEXEMPTY SORTABLE UNF g AS g TAG SEPARATOR 1 CASESENSITIVE SORTABLE \
        n AS n NUMERIC SORTABLE NOINDEX v AS v VECTOR HNSW 8 TYPE FLOAT32 DIM 128 DISTANCE_METRIC L2 M 8 INDEXMISSING";
    assert_eq!(arguments(info), expected);
}

#[test]
fn redis_tells_an_index_of_documents() {
    let info = "index_options [ ] index_definition [ key_type JSON prefixes [ '' ] default_score 1 indexes_all true ]
        attributes [ [ identifier $.a attribute a type TAG SEPARATOR '' ] [ identifier $.b attribute b type TAG SEPARATOR , ]
            [ identifier $.c attribute c type GEOSHAPE coord_system FLAT ] ] stopwords_list [ ]";
    let expected = "ON JSON INDEXALL ENABLE STOPWORDS 0 SCHEMA $.a AS a TAG $.b AS b TAG SEPARATOR , $.c AS c GEOSHAPE FLAT";
    assert_eq!(arguments(info), expected);
}

#[test]
fn valkey_search_tells_flags_as_values_and_nests_vectors() {
    let info = r#"index_name books index_definition [ key_type HASH prefixes [ ] default_score 1 score_field '' ]
        attributes [
            [ identifier v attribute v type VECTOR index [ capacity :10240 dimensions :3 distance_metric COSINE size 0
                data_type FLOAT32 algorithm [ name HNSW m :16 ef_construction :200 ef_runtime :50 ] ] ]
            [ identifier w attribute w type VECTOR index [ capacity :10240 dimensions :2 distance_metric IP size 0
                data_type FLOAT32 algorithm [ name FLAT block_size :1024 ] ] ]
            [ identifier t attribute t user_indexed_memory :9 type TEXT WITH_SUFFIX_TRIE 0 NO_STEM 1 WEIGHT 1 SORTABLE 1 UNF 0 ]
            [ identifier g attribute g type TAG SEPARATOR , CASESENSITIVE 0 size 1 ] ]
        backfill_in_progress 0 punctuation ,.<>{}[]"':;!@#$%^&*()-+=~/\|? with_offsets 0 min_stem_size :4 language english"#;
    let expected = "ON HASH NOOFFSETS SCHEMA g AS g TAG t AS t TEXT NOSTEM SORTABLE \
        v AS v VECTOR HNSW 8 TYPE FLOAT32 DIM 3 DISTANCE_METRIC COSINE EF_RUNTIME 50 \
        w AS w VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP";
    assert_eq!(arguments(&format!("{info} stop_words [ {} ]", definition::STOP_WORDS)), expected);
}

#[test]
fn what_cannot_be_expressed_is_refused_with_index_and_reason() {
    let field = |rest: &str| format!("{SIMPLE} attributes [ [ identifier f attribute f type {rest} ] ]");
    for (info, reason) in [
        (field("VECTOR"), "in the field \"f\", FT.INFO of this server does not tell ALGORITHM"),
        (field("VECTOR algorithm SVS-VAMANA"), "SVS-VAMANA"),
        (field("TEXT WEIGHT 1 NOVEL"), "NOVEL"),
        (field("TEXT WEIGHT heavy"), "WEIGHT"),
        (field("COLOUR"), "COLOUR"),
        (format!("index_definition [ key_type HASH prefixes [ ] novel 1 ] {TAG}"), "NOVEL"),
        (format!("{SIMPLE} fields [ [ title type TEXT ] ]"), "ATTRIBUTES"),
    ] {
        let error = read_from("books", &info, "").unwrap_err();
        assert!(error.starts_with("the index \"books\"") && error.contains(reason), "{error}");
    }
}

#[test]
fn only_missing_commands_and_dropped_indexes_are_no_errors() {
    let info = &format!("{SIMPLE} {TAG}")[..];
    assert_eq!(read_from(UNKNOWN, "", ""), Ok(vec![]));
    assert_eq!(read_from("books", info, UNKNOWN).unwrap()[0].aliases, None);
    assert_eq!(read_from("books", info, "shop").unwrap()[0].aliases, Some([b"shop".to_vec()].into()));
    for gone in [
        "-Unknown Index name",
        "-books: no such index",
        "-SEARCH_INDEX_NOT_FOUND Index not found: books",
        "-Index with name 'books' not found in database 0",
    ] {
        assert_eq!([read_from("books", gone, ""), read_from("books", info, gone)], [Ok(vec![]), Ok(vec![])]);
    }
    for [list, info, aliases] in
        [["-NOPERM no", "", ""], ["books", "-NOPERM no", ""], ["books", info, "-NOPERM no"]]
    {
        assert_eq!(read_from(list, info, aliases), Err("NOPERM no".into()));
    }
}

#[test]
fn a_copy_may_differ_in_what_its_server_hides_or_adds() {
    let index = |text: &str| Index {
        arguments: text.split(' ').map(Vec::from).collect(),
        aliases: None,
        synonyms: Default::default(),
    };
    let original = index("ON JSON SCHEMA $.v AS v VECTOR HNSW 4 DIM 3 EF_RUNTIME 50 $.g AS g TAG SORTABLE");
    let copy = "ON JSON SCHEMA $.g AS g TAG SEPARATOR , SORTABLE UNF $.v AS v VECTOR HNSW 2 DIM 3";
    assert!(original.resembles(&index(copy)));
    for (from, to) in [("DIM 3", "DIM 4"), ("AS g", "AS h"), (",", ";"), ("SCHEMA", "PREFIX 1 a SCHEMA")] {
        assert!(!original.resembles(&index(&copy.replace(from, to))), "{to}");
    }
}

#[test]
fn the_options_for_words_of_valkey_search_are_carried() {
    let told = arguments(&format!("{SIMPLE} {TAG} backfill_in_progress 0 punctuation .,. min_stem_size :6"));
    assert!(told.contains("PUNCTUATION ,. MINSTEMSIZE 6 SCHEMA"), "{told}");
}
