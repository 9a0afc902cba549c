//! Bytes of a connection to the admin port: no panic, and the same requests however they are cut.

use http::{Reader, Status, guard};

/// Returns all that the admin port reads of each request, and whether the connection ends with a refusal.
fn read(input: &[u8], piece: usize) -> (Vec<String>, Option<Status>) {
    let (mut reader, mut found) = (Reader::default(), Vec::new());
    for bytes in input.chunks(piece) {
        reader.handle_bytes(bytes);
        loop {
            match reader.poll_request() {
                Ok(Some(request)) => {
                    let passes = guard(&request, [&b"*.example"[..], b"node"].into_iter()).is_ok();
                    let login = request.login().ok().flatten().map(|login| (login.user, login.password));
                    found.push(format!("{request:?} {passes} {login:?} {:?}", request.query("key")));
                }
                Ok(None) => break,
                Err(refusal) => return (found, Some(refusal.status())),
            }
        }
    }
    (found, None)
}

pub fn check(input: &[u8]) {
    let (whole, _) = read(input, input.len().max(1));
    for piece in [1, 7] {
        match read(input, piece) {
            // Only in small pieces can a request take too many tries.
            (cut, Some(Status::HeadersTooLarge)) => assert!(whole.starts_with(&cut)),
            (cut, _) => assert_eq!(cut, whole),
        }
    }
}
