//! A client that looks only for errors in its replies. It keeps no reply, so gigabytes of them cost the test little.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::TcpStream;
use std::time::Duration;

const BUFFER_BYTES: usize = 128 << 10;

pub struct Skimmer(BufReader<TcpStream>);

impl Skimmer {
    /// Connects to a port of the loopback address. Each read and each write may take so long.
    pub fn connect(port: u16, patience: Duration) -> io::Result<Skimmer> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(patience))?;
        stream.set_write_timeout(Some(patience))?;
        Ok(Skimmer(BufReader::with_capacity(BUFFER_BYTES, stream)))
    }

    /// Sends commands, and then reads so many replies. Returns the first error in these, at any depth.
    pub fn exchange(&mut self, bytes: &[u8], replies: usize) -> io::Result<Option<String>> {
        self.0.get_mut().write_all(bytes)?;
        skim(&mut self.0, replies)
    }
}

fn skim(input: &mut impl BufRead, mut pending: usize) -> io::Result<Option<String>> {
    let (mut line, mut error) = (Vec::new(), None);
    while pending > 0 {
        line.clear();
        input.read_until(b'\n', &mut line)?;
        let [kind, text @ .., b'\r', b'\n'] = &line[..] else { return Err(ErrorKind::UnexpectedEof.into()) };
        pending -= 1;
        match (kind, text) {
            (b'-', _) => error = error.or_else(|| Some(String::from_utf8_lossy(text).into_owned())),
            (_, [b'-', ..]) => {}
            (b'$' | b'=', _) => skip(input, number(text) + 2)?,
            (b'*' | b'~' | b'>', _) => pending += number(text),
            (b'%', _) => pending += 2 * number(text),
            _ => {}
        }
    }
    Ok(error)
}

fn number(digits: &[u8]) -> usize {
    digits.iter().fold(0, |number, digit| 10 * number + (digit & 15) as usize)
}

fn skip(input: &mut impl BufRead, mut bytes: usize) -> io::Result<()> {
    while bytes > 0 {
        let taken = input.fill_buf()?.len().min(bytes);
        if taken == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        input.consume(taken);
        bytes -= taken;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_nested_error_and_the_end_of_the_replies() {
        let bytes = b"$5\r\n-a\r\nb\r\n*3\r\n$-1\r\n%1\r\n:-1\r\n-OOM no\r\n-ERR later\r\n+NEXT\r\n$9\r\ncut";
        let mut input = BufReader::with_capacity(3, &bytes[..]);
        assert_eq!(skim(&mut input, 2).expect("two replies").as_deref(), Some("OOM no"));
        assert_eq!(skim(&mut input, 1).expect("a reply"), None);
        assert!(skim(&mut input, 1).is_err());
    }
}
