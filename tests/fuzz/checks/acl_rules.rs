//! Tests ACL rules with any text: as the rules of one user, a line each; as an ACL file; and as a message of `acl-cluster`.
//! What is accepted is written in each of these forms, and must be read back as the same user.

use acl::sharing::{self, Book, Change, Ledger, Sharing};
use acl::{Context, User, Users};
use commands::rights::{self, Call};
use commands::{Table, acl_catalog};
use resp::OwnedBatch;
use state::clients::Session;
use state::error::Way;

/// Checks one text.
pub fn check(text: &[u8]) {
    let context = Context { catalog: acl_catalog(), all_channels: false, keeps_unknown_names: false };
    let lines: Vec<&[u8]> = text.split(|&byte| byte == b'\n').collect();
    let mut users = acl::read_file("file", text, context).unwrap_or_default().users;
    if let Ok(user) = User::new(b"user", context).expect("a name").with_rules(&lines, context) {
        ask_about_commands(&user, &lines);
        users.put(user).expect("there is room");
    }
    let elsewhere = Context { all_channels: true, ..context };
    let read = acl::read_file("file", &acl::write_file(&users), elsewhere);
    assert_eq!(read.map(|filed| filed.users).as_ref(), Ok(&users));

    let names: Vec<_> = users.iter().map(|user| user.name().clone()).collect();
    let mut node = Sharing::new(Ledger::new(Book::Users));
    node.publish(
        &names,
        Change {
            now_ms: 1,
            before: &users,
            after: &users,
            is_alone: false,
            knows_others: true,
            is_load: false,
        },
    );
    let (sent, mut received) =
        (Ledger::from_text(Book::Users, &node.ledger().to_text()).expect("our own text"), Users::default());
    assert_eq!(sharing::apply(sent.entries(), &mut received, elsewhere), Vec::<String>::new());
    assert_eq!(received, users);

    if let Ok(changes) = node.handle_message(1, 1, text, &users) {
        sharing::apply(&changes, &mut received, context);
    }
    if let Ok(ledger) =
        Ledger::from_text(Book::Settings, &[b"ringslot-settings 1\n", text, b"\nend"].concat())
    {
        assert_eq!(Ledger::from_text(Book::Settings, &ledger.to_text()), Ok(ledger));
    }
}

/// Checks every command against the user, with the lines as its arguments.
fn ask_about_commands(user: &User, lines: &[&[u8]]) {
    let (config, session) = (config::Config::default(), Session::nobody());
    for (index, row) in (0..).zip(Table::standard().rows()) {
        let words = row.name.split('|').map(str::as_bytes).chain(lines.iter().copied().cycle());
        let count = usize::from(row.arity.unsigned_abs()) + if row.arity < 0 { lines.len() % 8 } else { 0 };
        let command = OwnedBatch::of(&words.take(count).collect::<Vec<_>>());
        let result =
            rights::check(user, &Call::new((index, row), command.args(0), &session, &config), Way::Sent, 100);
        assert!(result.is_ok() || !user.may_do_everything(), "{} is refused", row.name);
    }
}
