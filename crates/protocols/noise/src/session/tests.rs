use super::*;

/// What the two sides of version 1 send, with the keys of [`pair`]. The texts are "ping" and "pong".
const FROM_INITIATOR: &[u8] =
    include_bytes!("../../../../../tests/fuzz/seeds/bus_secret/version_1_initiator");
const FROM_RESPONDER: &[u8] =
    include_bytes!("../../../../../tests/fuzz/seeds/bus_secret/version_1_responder");

fn key() -> Key {
    Key::from_secret(b"0123456789abcdef0123456789abcdef")
}

fn other_key() -> Key {
    Key::from_secret(b"another secret of the same cluster")
}

fn pair() -> (Session, Session) {
    (Session::connect(&key(), [1; 32]), Session::accept(&[other_key(), key()], [2; 32]))
}

fn receive(session: &mut Session, bytes: &[u8]) -> Result<Vec<u8>, Error> {
    let mut cleartext = Vec::new();
    session.handle_bytes(bytes, &mut cleartext).map(|()| cleartext)
}

fn pass(from: &mut Session, to: &mut Session) -> Result<Vec<u8>, Error> {
    receive(to, &from.take_output())
}

fn established() -> (Session, Session) {
    let (mut initiator, mut responder) = pair();
    assert_eq!(pass(&mut initiator, &mut responder), Ok(Vec::new()));
    assert_eq!(pass(&mut responder, &mut initiator), Ok(Vec::new()));
    assert_eq!(pass(&mut initiator, &mut responder), Ok(Vec::new()));
    assert_eq!((initiator.proven_key(), responder.proven_key()), (Some(&key()), Some(&key())));
    (initiator, responder)
}

fn record(session: &mut Session, cleartext: &[u8]) -> Vec<u8> {
    session.send(cleartext).expect("it is established");
    session.take_output()
}

#[test]
fn the_stored_sample_is_read_and_written() {
    let (mut initiator, mut responder) = pair();
    assert_eq!(receive(&mut initiator, FROM_RESPONDER), Ok(b"pong".to_vec()));
    assert_eq!(receive(&mut responder, FROM_INITIATOR), Ok(b"ping".to_vec()));
    assert_eq!(record(&mut initiator, b"ping"), FROM_INITIATOR);
    assert_eq!(record(&mut responder, b"pong"), FROM_RESPONDER);
}

#[test]
fn long_texts_arrive_however_the_bytes_are_cut() {
    let text: Vec<u8> = (0..2 * MOST_CLEARTEXT + 1).map(|at| at as u8).collect();
    for piece in [1, 17, 65_537, usize::MAX] {
        let (mut initiator, mut responder) = established();
        let mut cleartext = Vec::new();
        for bytes in record(&mut initiator, &text).chunks(piece) {
            assert_eq!(responder.handle_bytes(bytes, &mut cleartext), Ok(()));
        }
        assert!(cleartext == text, "pieces of {piece}");
    }
}

#[test]
fn both_sides_learn_that_their_secrets_differ() {
    let (mut initiator, mut responder) = (pair().0, Session::accept(&[other_key()], [2; 32]));
    assert_eq!(initiator.error_at_end(), Some(Error::NoAnswer));
    assert_eq!(pass(&mut initiator, &mut responder), Err(Error::OtherSecret));
    assert_eq!(pass(&mut responder, &mut initiator), Ok(Vec::new()));
    assert_eq!(initiator.error_at_end(), Some(Error::OtherSecret));
}

#[test]
fn a_message_of_the_cleartext_bus_is_refused_with_the_mark() {
    let (mut initiator, mut responder) = pair();
    assert_eq!(receive(&mut responder, b"RCmb"), Err(Error::NoSecret));
    assert_eq!(responder.take_output(), MARK);
    assert_eq!(receive(&mut initiator, b"RCmb"), Err(Error::NoSecret));
}

#[test]
fn a_replayed_connection_is_never_established() {
    let mut responder = Session::accept(&[key()], [3; 32]);
    let (hello, rest) = FROM_INITIATOR.split_at(GREETING);
    assert_eq!(receive(&mut responder, hello), Ok(Vec::new()));
    assert_eq!((responder.send(b"x"), responder.proven_key()), (Err(Error::NotEstablished), None));
    assert_eq!(responder.error_at_end(), Some(Error::NoProof));
    assert_eq!(receive(&mut responder, rest), Err(Error::NoProof));
    assert_eq!(receive(&mut Session::connect(&key(), [3; 32]), FROM_RESPONDER), Err(Error::OtherSecret));
}

#[test]
fn nothing_that_is_sent_back_is_accepted() {
    let mut initiator = pair().0;
    let hello = initiator.take_output();
    assert_eq!(receive(&mut initiator, &hello), Err(Error::OtherSecret));
    let (_, mut responder) = established();
    // The second record has the number that the responder expects next.
    let second = [b"1", b"2"].map(|text| record(&mut responder, text))[1].clone();
    assert_eq!(receive(&mut responder, &second), Err(Error::Forged));
}

#[test]
fn a_record_that_is_repeated_or_left_out_ends_the_session() {
    let (mut initiator, mut responder) = established();
    let [first, second] = [b"1", b"2"].map(|text| record(&mut initiator, text));
    assert_eq!(receive(&mut responder, &first), Ok(b"1".to_vec()));
    assert_eq!(receive(&mut responder, &first), Err(Error::Forged));
    assert_eq!(receive(&mut responder, &second), Err(Error::NotEstablished));
    assert_eq!(receive(&mut established().1, &second), Err(Error::Forged));
}

#[test]
fn a_record_that_is_shorter_than_a_tag_ends_the_session() {
    for bytes in [&[0, 0][..], &[0, 1, 7]] {
        assert_eq!(receive(&mut established().1, bytes), Err(Error::Forged));
    }
}

#[test]
fn no_changed_byte_gives_cleartext_text() {
    for at in 0..FROM_INITIATOR.len() {
        let (mut bytes, mut cleartext) = (FROM_INITIATOR.to_vec(), Vec::new());
        bytes[at] ^= 1;
        let _ = pair().1.handle_bytes(&bytes, &mut cleartext);
        assert_eq!(cleartext, b"", "byte {at}");
    }
}
