use super::*;

fn library(stamp: u64, name: &str, code: Option<&[u8]>) -> Arc<Entry> {
    Entry::new("library", stamp, name.as_bytes(), code.map(|code| vec![code.to_vec()]))
}

fn nodes(count: usize) -> Vec<Exchange<usize>> {
    (0..count).map(|_| Exchange::new(Ledger::new(Book::Settings))).collect()
}

/// Lets a second pass, and delivers the messages that `arrives` lets through. Returns their bytes.
fn second(nodes: &mut [Exchange<usize>], mut arrives: impl FnMut() -> bool) -> usize {
    nodes.iter_mut().for_each(Exchange::handle_tick);
    let mut bytes = 0;
    for from in (0..nodes.len()).cycle().take(3 * nodes.len()) {
        for Message { to, text } in nodes[from].take_messages() {
            for to in to.unwrap_or_else(|| (0..nodes.len()).filter(|&to| to != from).collect()) {
                if arrives() {
                    bytes += text.len();
                    nodes[to].handle_message(from, Book::Settings.read(&text).expect("our own text"));
                }
            }
        }
    }
    bytes
}

#[test]
fn the_stored_sample_is_read_and_written_back() {
    let sample = include_bytes!("../samples/settings-1");
    let ledger = Ledger::from_text(Book::Settings, sample).expect("the sample");
    assert_eq!(ledger.to_text().escape_ascii().to_string(), sample.escape_ascii().to_string());
    assert_eq!(
        ledger.find("directive", b"maxmemory").and_then(|it| it.words()),
        Some(&[b"75%".to_vec()][..])
    );
    assert_eq!(ledger.find("library", b"old").map(|it| it.words()), Some(None));
    assert_eq!(Ledger::from_text(Book::Users, sample), Err(Damaged::Version(Book::Users)));
    assert_eq!(Ledger::from_text(Book::Settings, &sample[..sample.len() - 4]), Err(Damaged::CutShort));
}

#[test]
fn lines_that_do_not_belong_to_the_book_are_refused() {
    for line in
        ["user 1 a on", "gone 1 a", "gone-user 1 a", "gone- 1 a", "has 1 0 a b", "A 1 a", "a x a", "a 1", ""]
    {
        let text = format!("ringslot-settings 1\n{line}\nend\n");
        assert_eq!(Ledger::from_text(Book::Settings, text.as_bytes()), Err(Damaged::Line(2)), "{line}");
    }
    assert_eq!(
        Ledger::from_text(Book::Users, b"ringslot-users 1\nlibrary 1 a b\nend"),
        Err(Damaged::Line(2))
    );
}

#[test]
fn a_node_gets_only_what_it_lacks_and_from_one_node() {
    let mut nodes = nodes(5);
    let large = |stamp, name| library(stamp, name, Some(&[b'x'; 100_000]));
    nodes.iter_mut().for_each(|node| node.publish(&[large(1, "a"), large(2, "b")]));
    nodes[1..].iter_mut().for_each(|node| node.publish(&[large(3, "b")]));
    let bytes: usize = (0..10).map(|_| second(&mut nodes, || true)).sum();
    assert_eq!(nodes[0].ledger(), nodes[1].ledger());
    assert!((100_000..150_000).contains(&bytes), "{bytes}");
}

#[test]
fn ledgers_become_equal_although_messages_are_lost() {
    for seed in 0..100_u64 {
        let mut state = seed;
        let mut below = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % bound
        };
        let (mut nodes, mut all) = (nodes(2 + below(8) as usize), Ledger::new(Book::Settings));
        for now in 0..20 {
            let node = below(nodes.len() as u64) as usize;
            let code = [below(256) as u8];
            let stamp = nodes[node].ledger().next_stamp(now + below(5));
            let entry = library(stamp, &below(6).to_string(), (below(4) > 0).then_some(&code));
            nodes[node].publish(std::slice::from_ref(&entry));
            all.merge(vec![entry]);
            second(&mut nodes, || below(3) == 0);
        }
        (0..20).for_each(|_| _ = second(&mut nodes, || true));
        assert!(nodes.iter().all(|node| *node.ledger() == all), "seed {seed}");
    }
}
