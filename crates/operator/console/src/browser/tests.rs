use super::*;
use crate::testing::{Prefix, answering, text, words};
use resp::Response;

/// Returns a reply to BROWSE KEYS.
fn step(next: i64, position: &str, names: &[&str], migrating: &[i64]) -> Answer {
    let rows = names.iter().map(|name| words(&format!("{name} {} string -1 64 1", name.len()))).collect();
    let migrating = migrating.iter().copied().map(Response::Integer).collect();
    let parts =
        vec![Response::Integer(next), text(position), Response::Array(rows), Response::Array(migrating)];
    Ok(vec![Response::Array(parts)])
}

fn refusal(error: &str) -> Answer {
    Ok(vec![Response::Error(error.into())])
}

/// Makes a page of a user who may read `app:*`. Each question is given as the node and the arguments, with its answer.
fn page(nodes: &[Node], cursor: Option<&str>, talk: &[(&str, Answer)]) -> Page {
    let (owners, rights) = (Owners::new(true, nodes), Prefix("app:"));
    let mut search = Search::new("", cursor).expect("a search");
    for (expected, answer) in talk {
        let (node, question) = search.poll_question(&owners, &rights).expect("rights").expect(expected);
        assert_eq!(
            format!("{} {}", node.id, String::from_utf8_lossy(&question[2..6].join(&b' '))),
            *expected
        );
        search.handle_answer(node, answer, &rights);
    }
    assert_eq!(search.poll_question(&owners, &rights), Ok(None));
    search.finish()
}

fn reasons(page: &Page) -> Vec<String> {
    page.gaps.iter().map(|gap| format!("{}: {}", gap.node, gap.reason)).collect()
}

#[test]
fn a_search_goes_through_the_slots_of_each_database() {
    let mut nodes = answering(&["a master - 0-9 100-16383", "b master - 10-99"]);
    nodes[1].figures.as_mut().expect("figures").signs.databases = vec![3];
    let talk = [
        ("a 0 0 9 0", step(4, "p", &["app:1", "secret"], &[])),
        ("a 0 4 9 p", step(10, "0", &[], &[])),
        ("b 0 10 99 0", step(100, "0", &["app:2"], &[])),
        ("a 0 100 16383 0", step(16384, "0", &[], &[])),
        ("a 3 0 9 0", step(10, "0", &[], &[])),
        ("b 3 10 99 0", step(100, "0", &["app:3"], &[])),
        ("a 3 100 16383 0", step(16384, "0", &[], &[])),
    ];
    let page = page(&nodes, None, &talk);
    assert_eq!(page.rows.iter().map(|key| &key.name).collect::<Vec<_>>(), ["app:1", "app:2", "app:3"]);
    assert_eq!((page.gaps, page.cursor), (Vec::new(), None));
}

#[test]
fn every_slot_that_is_not_searched_gives_a_gap() {
    let nodes =
        answering(&["a master - 0-9", "b master,fail - 10-19", "c master - 30-39", "d master - 40-49"]);
    let talk = [
        ("a 0 0 9 0", step(10, "0", &[], &[7])),
        ("c 0 30 39 0", refusal("ERR unknown command 'BROWSE', with args")),
        ("d 0 40 49 0", step(5, "0", &[], &[])),
    ];
    let expected = [
        "h:1: slot 7 is being moved, and the keys that have left are missing",
        "h:2: it has failed",
        "the cluster: slots have no owner",
        "h:3: its version cannot show keys",
        "h:4: its reply has an unknown form",
    ];
    assert_eq!(reasons(&page(&nodes, None, &talk)), expected);
}

#[test]
fn a_slot_that_has_moved_is_tried_again_with_new_nodes() {
    let (old, denial) = (answering(&["a master - 0-16383"]), refusal("CLUSTERDOWN Hash slot not served"));
    let first =
        page(&old, None, &[("a 0 0 16383 0", step(5, "0", &[], &[])), ("a 0 5 16383 0", denial.clone())]);
    let cursor = first.cursor.as_deref();
    assert!(first.gaps.is_empty() && Search::new("", cursor).is_ok_and(|search| search.needs_new_nodes()));
    let new = answering(&["a master - 0-4", "b master - 5-16383"]);
    assert_eq!(page(&new, cursor, &[("b 0 5 16383 0", step(16384, "0", &["app:1"], &[]))]).rows.len(), 1);
    let again = page(&old, cursor, &[("a 0 5 16383 0", denial)]);
    assert_eq!(reasons(&again), ["h:1: slots are moving to another node, so try again"]);
}

#[test]
fn a_page_ends_after_its_steps_and_wrong_cursors_are_refused() {
    let talk = vec![("a 0 0 16383 0", step(0, "0", &[], &[])); MOST_STEPS];
    assert_eq!(page(&answering(&["a master - 0-16383"]), None, &talk).cursor.as_deref(), Some("0.0.0.0"));
    for cursor in ["", "0.16385.0.0", "0.0.a b.0", "18446744073709551615.0.0.0", "0.0.0.0.0"] {
        assert!(Search::new("*", Some(cursor)).is_err(), "{cursor}");
    }
}
