//! Search indexes and their aliases.

use ringslot_tests::mirror::Mirror;
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Server;
use ringslot_tests::with_peers;

use super::data::{finish_equal, shown};
use super::{by_psync_and_scan, pair, run, setup, setup_of};
use crate::commands::like_valkey::announce_valkey;

/// These have every option that has an effect, and fields that are named like options.
const CREATE: &str = "FT.CREATE books PREFIX 2 book: novel: FILTER @n>0 LANGUAGE german LANGUAGE_FIELD tongue SCORE 0.3 \
    SCORE_FIELD rank PAYLOAD_FIELD load MAXTEXTFIELDS NOOFFSETS NOFIELDS NOFREQS MINSTEMSIZE 6 PUNCTUATION ,.! STOPWORDS 2 der und SCHEMA \
    t AS title TEXT WEIGHT 2.5 NOSTEM WITHSUFFIXTRIE INDEXEMPTY INDEXMISSING SORTABLE UNF weight AS weight NUMERIC \
    shelf TAG SEPARATOR | CASESENSITIVE sortable AS sortable TAG SORTABLE n NUMERIC SORTABLE NOINDEX place GEO \
    v VECTOR HNSW 14 TYPE FLOAT16 DIM 4 DISTANCE_METRIC COSINE M 8 EF_CONSTRUCTION 50 EF_RUNTIME 70 EPSILON 0.2 INDEXMISSING; \
    FT.CREATE notes ON JSON NOHL STOPWORDS 0 SCHEMA $.a[*] AS a TAG $.b AS b TAG SEPARATOR , $.c TEXT \
    $.v AS v VECTOR FLAT 6 TYPE INT8 DIM 2 DISTANCE_METRIC IP; \
    FT.CREATE tuned SCHEMA a TAG; FT.CREATE old PREFIX 1 old: SCHEMA a TAG; FT.ALIASADD shop books; FT.ALIASADD latest old; FT.ALIASADD gone notes; \
    FT.SYNUPDATE books young kind baby; FT.SYNUPDATE books small baby; FT.SYNUPDATE notes g a b";

/// Returns the definition and the aliases of each index.
fn definitions(server: &Server) -> String {
    let mut parts = Vec::new();
    for name in run(server, "FT._LIST").items().iter().map(Value::text) {
        let info = run(server, &format!("FT.INFO {name}"));
        let names = [
            "index_name",
            "index_options",
            "index_definition",
            "attributes",
            "stopwords_list",
            "min_stem_size",
            "punctuation",
        ];
        let pairs = info.items().chunks(2).filter(|pair| names.contains(&pair[0].text().as_str()));
        parts.extend(pairs.map(|pair| shown(&pair[1])));
        parts.push(shown(&run(server, &format!("FT.ALIASLIST {name}"))));
        parts.push(shown(&run(server, &format!("FT.SYNDUMP {name}"))));
    }
    parts.join("\n")
}

by_psync_and_scan!(indexes_arrive_with_every_option_and_follow_changes);
fn indexes_arrive_with_every_option_and_follow_changes(flags: &[&str]) {
    let (source, target) = pair();
    run(&source, &format!("{CREATE}; HSET book:1 n 1 shelf A|b; HSET book:2 n 0 shelf A; HSET old:1 a 1"));
    let mut mirror = Mirror::between(&source, &target, flags).following();
    let wanted = definitions(&source);
    mirror.until(&wanted, |_| {
        let found = definitions(&target);
        (found == wanted).then_some(()).ok_or(found)
    });
    assert!(definitions(&target).contains("M 8 ef_construction 50 ef_runtime 70 epsilon 0.2"));
    run(
        &source,
        "FT.ALTER books SCHEMA ADD year NUMERIC; FT.CREATE new SCHEMA b TAG; FT.ALIASUPDATE latest new; FT.SYNUPDATE notes g c",
    );
    run(
        &source,
        "FT.DROPINDEX old DD; FT.ALIASDEL gone; FT.DROPINDEX tuned; FT.CREATE tuned SCHEMA a TAG SORTABLE",
    );
    finish_equal(mirror, &[&source], &[&target]);
    assert_eq!(definitions(&target), definitions(&source));
    assert_eq!(shown(&run(&target, "FT.SEARCH shop @shelf:{A} NOCONTENT")), "[1 book:1]");
}

by_psync_and_scan!(a_target_that_announces_valkey_gets_the_same_data);
fn a_target_that_announces_valkey_gets_the_same_data(flags: &[&str]) {
    let (source, target) = pair();
    announce_valkey(&mut target.client());
    run(&source, &format!(r#"{CREATE}; JSON.SET note $ {{"s":"x","l":[1,2]}}"#));
    let mirror = Mirror::between(&source, &target, flags).following();
    run(&source, "JSON.CLEAR note $.s; JSON.ARRTRIM note $.l -1 -1");
    finish_equal(mirror, &[&source], &[&target]);
    run(&target, "CONFIG SET announce-server default");
    assert_eq!(definitions(&target), definitions(&source));
}

with_peers!(a_user_who_comes_from_valkey_is_told_of_announce_server: valkey);
fn a_user_who_comes_from_valkey_is_told_of_announce_server(theirs: &Program) {
    for announces in [false, true] {
        let (source, target) = (setup_of(theirs).start(), setup().start());
        if announces {
            announce_valkey(&mut target.client());
        }
        let notes = Mirror::between(&source, &target, &[]).following().notes();
        assert_eq!(notes.contains("`announce-server valkey 9."), !announces, "{notes}");
    }
}

with_peers!(a_target_without_search_or_json_stops_the_tool: valkey);
fn a_target_without_search_or_json_stops_the_tool(theirs: &Program) {
    let (source, target) = (setup().start(), setup_of(theirs).start());
    run(&source, "FT.CREATE books SCHEMA a TAG; HSET book:1 a 1");
    Mirror::between(&source, &target, &[]).fails_with(&["books", "--skip-indexes"]);
    let mirror = Mirror::between(&source, &target, &["--skip-indexes"]).following();
    assert_eq!(run(&target, "HGET book:1 a").text(), "1");
    run(&source, "FT.ALIASADD shop books; JSON.SET note:1 $ 1");
    mirror.fails_with(&["note:1"]);
    Mirror::between(&source, &target, &["--skip-indexes"]).fails_with(&["note:1"]);
}
