//! Release 0.9 could put a sorted set out of order, and then hold a member twice. It has written these files of such a set.

use ringslot_tests::server::Setup;
use ringslot_tests::values::args;

#[test]
fn a_stored_sorted_set_is_put_in_order_and_a_repeated_member_gets_its_higher_score() {
    let files: [&[u8]; 2] = [
        include_bytes!("../../../crates/files/native-snapshot/tests/data/disordered_set.ringslot"),
        include_bytes!("../../../crates/files/rdb/tests/data/disordered_set.rdb"),
    ];
    for file in files {
        let stopped = Setup::subject(1).start().stop();
        std::fs::write(stopped.dir().join("dump.rdb"), file).expect("the folder is ours");
        let server = stopped.start_again();
        let mut client = server.client();
        let all = client.call(&args("ZRANGE z 0 -1 WITHSCORES"));
        let element =
            |pair: &[ringslot_tests::reply::Value]| (pair[1].text().parse().unwrap(), pair[0].text());
        let elements: Vec<(f64, String)> = all.items().chunks(2).map(element).collect();
        assert!(elements.len() == 208 && elements.is_sorted());
        assert!(
            elements.contains(&(1142.0, format!("{:.<89}", 142))),
            "the file also has it with the score 142"
        );
        assert_eq!(elements.iter().map(|element| element.0).sum::<f64>(), 36174.0);
    }
}
