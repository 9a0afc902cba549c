//! One side of a connection: the handshake, and then the records. The top of `lib.rs` has the format.

use crate::{Error, Key, MARK, handshake};
use snow::{HandshakeState, TransportState};

/// Bytes of an authentication tag.
const TAG: usize = 16;
/// Bytes of a hello or an answer: the mark, an ephemeral key and a tag.
const GREETING: usize = MARK.len() + 32 + TAG;
/// Bytes of the length before a record.
const LENGTH: usize = 2;
/// The most cleartext in one record. Noise allows messages of 65535 bytes.
const MOST_CLEARTEXT: usize = u16::MAX as usize - TAG;

/// One side of a connection.
pub struct Session {
    state: State,
    /// The key of the handshake, as soon as it is known.
    key: Option<Key>,
    /// The beginning of the next message.
    input: Vec<u8>,
    /// Bytes for the other side.
    output: Vec<u8>,
}

enum State {
    AwaitsHello { keys: Vec<Key>, random: [u8; 32] },
    AwaitsAnswer(Box<HandshakeState>),
    AwaitsProof(TransportState),
    Established(TransportState),
    Failed,
}

impl Session {
    /// Begins the side that connects. `random` is its ephemeral key: bytes that nobody can guess, new for each session.
    pub fn connect(key: &Key, random: [u8; 32]) -> Session {
        let mut handshake = handshake::begin(key, random, true);
        let mut output = Vec::new();
        greet(&mut handshake, &mut output).expect("a hello depends on nothing from outside");
        let state = State::AwaitsAnswer(Box::new(handshake));
        Session { state, key: Some(key.clone()), input: Vec::new(), output }
    }

    /// Begins the side that accepts holders of any of these keys. `random` is as for [`Session::connect`].
    pub fn accept(keys: &[Key], random: [u8; 32]) -> Session {
        let state = State::AwaitsHello { keys: keys.to_vec(), random };
        Session { state, key: None, input: Vec::new(), output: Vec::new() }
    }

    /// Returns the key that the other side has proved to have, or `None` if the session is not established.
    pub fn proven_key(&self) -> Option<&Key> {
        self.key.as_ref().filter(|_| matches!(self.state, State::Established(_)))
    }

    /// Returns what it means if the other side closes the connection now, or `None` if that is an ordinary end.
    pub fn error_at_end(&self) -> Option<Error> {
        match self.state {
            State::AwaitsAnswer(_) if self.input == MARK => Some(Error::OtherSecret),
            State::AwaitsAnswer(_) => Some(Error::NoAnswer),
            State::AwaitsProof(_) => Some(Error::NoProof),
            _ => None,
        }
    }

    /// Takes bytes of the other side, and appends the cleartext of all records that they complete to `cleartext`. After an
    /// error the session is of no use, but its output may have a refusal for the other side.
    pub fn handle_bytes(&mut self, mut bytes: &[u8], cleartext: &mut Vec<u8>) -> Result<(), Error> {
        while !bytes.is_empty() {
            let (more, rest) = bytes.split_at(bytes.len().min(self.wanted() - self.input.len()));
            self.input.extend_from_slice(more);
            bytes = rest;
            let state = std::mem::replace(&mut self.state, State::Failed);
            self.state = self.advance(state, cleartext)?;
        }
        Ok(())
    }

    /// Encrypts cleartext into the output. Fails unless the session is established.
    pub fn send(&mut self, cleartext: &[u8]) -> Result<(), Error> {
        let State::Established(transport) = &mut self.state else { return Err(Error::NotEstablished) };
        cleartext.chunks(MOST_CLEARTEXT).try_for_each(|piece| seal(transport, piece, &mut self.output))
    }

    /// Returns the bytes that have to be sent to the other side.
    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    /// Returns how long the input has to be for the next step. That is always more than it has.
    fn wanted(&self) -> usize {
        match (&self.state, &self.input[..]) {
            (State::AwaitsHello { .. } | State::AwaitsAnswer(_), _) => GREETING,
            (State::AwaitsProof(_), _) => LENGTH + TAG,
            (State::Established(_), [high, low, ..]) => {
                LENGTH + usize::from(u16::from_be_bytes([*high, *low]))
            }
            (State::Established(_), _) => LENGTH,
            (State::Failed, input) => input.len() + 1,
        }
    }

    /// Handles the input if it is a whole message, and returns the next state.
    fn advance(&mut self, state: State, cleartext: &mut Vec<u8>) -> Result<State, Error> {
        let has_mark = self.input.iter().zip(MARK).all(|(&byte, expected)| byte == expected);
        let next = match state {
            State::Failed => {
                self.input.clear();
                return Err(Error::NotEstablished);
            }
            State::AwaitsHello { .. } if !has_mark => return Err(self.refuse(Error::NoSecret)),
            State::AwaitsAnswer(_) if !has_mark => return Err(Error::NoSecret),
            State::AwaitsHello { keys, random } if self.input.len() == GREETING => {
                self.answer(keys, random)?
            }
            State::AwaitsAnswer(handshake) if self.input.len() == GREETING => self.prove(*handshake)?,
            State::AwaitsProof(mut transport) if self.input.len() == LENGTH + TAG => {
                let record = whole_record(&self.input).ok_or(Error::NoProof)?;
                open(&mut transport, record, cleartext).map_err(|_| Error::NoProof)?;
                State::Established(transport)
            }
            State::Established(mut transport) => {
                let Some(record) = whole_record(&self.input) else {
                    return Ok(State::Established(transport));
                };
                open(&mut transport, record, cleartext)?;
                State::Established(transport)
            }
            waiting => return Ok(waiting),
        };
        self.input.clear();
        Ok(next)
    }

    /// Finds the key of a hello, and answers it. Only one handshake gets as far as to use `random`.
    fn answer(&mut self, keys: Vec<Key>, random: [u8; 32]) -> Result<State, Error> {
        for key in keys {
            let mut handshake = handshake::begin(&key, random, false);
            if handshake.read_message(&self.input[MARK.len()..], &mut []).is_ok() {
                greet(&mut handshake, &mut self.output).map_err(|_| Error::NoProof)?;
                self.key = Some(key);
                return handshake.into_transport_mode().map(State::AwaitsProof).map_err(|_| Error::NoProof);
            }
        }
        Err(self.refuse(Error::OtherSecret))
    }

    /// Checks an answer, and sends the proof.
    fn prove(&mut self, mut handshake: HandshakeState) -> Result<State, Error> {
        handshake.read_message(&self.input[MARK.len()..], &mut []).map_err(|_| Error::OtherSecret)?;
        let mut transport = handshake.into_transport_mode().map_err(|_| Error::OtherSecret)?;
        seal(&mut transport, &[], &mut self.output)?;
        Ok(State::Established(transport))
    }

    /// Tells the other side that a secret is needed here, so that its log can name the reason.
    fn refuse(&mut self, why: Error) -> Error {
        self.output.extend_from_slice(&MARK);
        why
    }
}

/// Appends a hello or an answer to `output`.
fn greet(handshake: &mut HandshakeState, output: &mut Vec<u8>) -> Result<(), snow::Error> {
    let mut message = [0; GREETING + TAG];
    let length = handshake.write_message(&[], &mut message)?;
    output.extend_from_slice(&MARK);
    output.extend_from_slice(&message[..length]);
    Ok(())
}

/// Returns a record without its length, if `input` is exactly one.
fn whole_record(input: &[u8]) -> Option<&[u8]> {
    let (length, record) = input.split_first_chunk()?;
    (usize::from(u16::from_be_bytes(*length)) == record.len()).then_some(record)
}

/// Appends a record to `output`. Fails only when all 2^64 numbers of records are used.
fn seal(transport: &mut TransportState, cleartext: &[u8], output: &mut Vec<u8>) -> Result<(), Error> {
    let (start, length) = (output.len(), cleartext.len() + TAG);
    output.extend_from_slice(&(length as u16).to_be_bytes());
    output.resize(start + LENGTH + length, 0);
    transport.write_message(cleartext, &mut output[start + LENGTH..]).map(drop).map_err(|_| {
        output.truncate(start);
        Error::NotEstablished
    })
}

/// Appends the cleartext of a record to `cleartext`. Appends nothing if the record is not genuine.
fn open(transport: &mut TransportState, record: &[u8], cleartext: &mut Vec<u8>) -> Result<(), Error> {
    let start = cleartext.len();
    cleartext.resize(start + record.len(), 0);
    let length = transport.read_message(record, &mut cleartext[start..]);
    cleartext.truncate(start + length.as_ref().map_or(0, |length| *length));
    length.map(drop).map_err(|_| Error::Forged)
}

#[cfg(test)]
mod tests;
