//! Parsed commands: where each argument lies.
//!
//! Arguments are not copied. An [`Arg`] says in eight bytes where one is:
//!
//! ```text
//!     top bits of `len`   the bytes are
//!     00                  in the buffer that was parsed, at `start`
//!     01                  in `unescaped` of the batch, at `start`: a quoted argument of an inline command
//!     10                  in `bigs` of the batch, number `start`: a value that was received into its own buffer
//! ```
//!
//! 1. The commands of a batch are in the order in which they arrived. Their arguments are in `args`, one after the
//!    other, in the same order.
//! 2. A batch can only be used with the buffer that it was parsed from, and the buffer must not have changed.
//! 3. A big value is in an `Arc`, so that a handler can store it and a reply can send it without a copy.

use std::fmt;
use std::ops::{Index, Range};
use std::sync::Arc;

/// Where one argument lies; the table at the top of this file explains it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Arg {
    start: u32,
    len: u32,
}

const KIND: u32 = 0b11 << 30;
const UNESCAPED: u32 = 0b01 << 30;
const BIG: u32 = 0b10 << 30;

impl Arg {
    /// Both numbers are below 2^30, which `MAX_OFFSET` ensures.
    #[inline]
    pub(crate) fn in_buffer(start: usize, len: usize) -> Arg {
        debug_assert!(start < 1 << 30 && len < 1 << 30);
        Arg { start: start as u32, len: len as u32 }
    }

    pub(crate) fn unescaped(start: usize, len: usize) -> Arg {
        Arg { start: start as u32, len: len as u32 | UNESCAPED }
    }

    pub(crate) fn big(number: usize) -> Arg {
        Arg { start: number as u32, len: BIG }
    }

    #[inline]
    fn kind(self) -> u32 {
        self.len & KIND
    }

    #[inline]
    fn range(self) -> Range<usize> {
        let start = self.start as usize;
        start..start + (self.len & !KIND) as usize
    }

    /// Returns the bytes of an argument that needed no unescaping.
    pub(crate) fn bytes<'a>(self, buffer: &'a [u8], bigs: &'a [Arc<Vec<u8>>]) -> &'a [u8] {
        match self.kind() {
            BIG => &bigs[self.start as usize],
            _ => &buffer[self.range()],
        }
    }

    /// Returns the same argument for a buffer that has lost `bytes` at its front.
    pub(crate) fn moved_down(self, bytes: usize) -> Arg {
        match self.kind() {
            0 => Arg { start: self.start - bytes as u32, ..self },
            _ => self,
        }
    }
}

/// Returns whether an argument is not in the buffer. The batch does not tell: an empty quoted one adds nothing to `unescaped`.
#[inline]
fn any_lies_apart(args: &[Arg]) -> bool {
    args.iter().fold(0, |bits, arg| bits | arg.len) & KIND != 0
}

impl fmt::Debug for Arg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind() {
            0 => write!(f, "{:?}", self.range()),
            UNESCAPED => write!(f, "unescaped {:?}", self.range()),
            _ => write!(f, "big {}", self.start),
        }
    }
}

/// The place of one command in a batch and in the buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandFrame {
    /// The offset of the command's first byte. If `buffer[start]` is not `*`, the command is an inline command.
    pub start: u32,
    /// The offset after the command's last byte.
    pub end: u32,
    /// The index in `args` of the first argument, which is the command's name.
    pub first_arg: u32,
    /// The number of arguments with the name, so at least one.
    pub argc: u32,
}

/// The commands that were parsed from a buffer. [`parse`](crate::parse) uses the same vectors again in its next call.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    pub(crate) args: Vec<Arg>,
    pub(crate) frames: Vec<CommandFrame>,
    pub(crate) unescaped: Vec<u8>,
    pub(crate) bigs: Vec<Arc<Vec<u8>>>,
}

impl Batch {
    /// Returns an empty batch.
    pub fn new() -> Batch {
        Batch::default()
    }

    /// Returns how many commands there are.
    #[inline]
    pub fn len(&self) -> usize {
        self.frames.len()
    }

    /// Returns whether there is no command.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// Returns how many arguments all commands have together, with their names.
    #[inline]
    pub fn argument_count(&self) -> usize {
        self.args.len()
    }

    /// Returns the commands, in the order in which they arrived.
    #[inline]
    pub fn commands(&self) -> &[CommandFrame] {
        &self.frames
    }

    /// Returns the arguments of a command. `buffer` is the one that the batch was parsed from.
    #[inline]
    pub fn args<'a>(&'a self, buffer: &'a [u8], command: usize) -> Args<'a> {
        let frame = self.frames[command];
        let first = frame.first_arg as usize;
        Args { buffer, args: &self.args[first..first + frame.argc as usize], batch: self }
    }

    /// Removes the commands and drops the big values. Call this after the commands have run, so that only the code that
    /// has stored a big value owns it. Memory that one huge command has needed is freed.
    pub fn clear(&mut self) {
        self.args.clear();
        self.frames.clear();
        self.unescaped.clear();
        self.bigs.clear();
        const KEPT: usize = 64 * 1024;
        self.args.shrink_to(KEPT / size_of::<Arg>());
        self.frames.shrink_to(KEPT / size_of::<CommandFrame>());
        self.unescaped.shrink_to(KEPT);
    }

    /// Returns the commands from number `first` on with a copy of their bytes, for another core.
    pub fn to_owned(&self, buffer: &[u8], first: usize) -> OwnedBatch {
        let Some(&head) = self.frames.get(first) else { return OwnedBatch::default() };
        let (from, first_arg) = (head.start as usize, head.first_arg);
        let to = self.frames[self.frames.len() - 1].end as usize;
        let frames = self.frames[first..].iter().map(|frame| CommandFrame {
            start: frame.start - head.start,
            end: frame.end - head.start,
            first_arg: frame.first_arg - first_arg,
            argc: frame.argc,
        });
        OwnedBatch {
            bytes: buffer[from..to].to_vec(),
            batch: Batch {
                args: self.args[first_arg as usize..].iter().map(|arg| arg.moved_down(from)).collect(),
                frames: frames.collect(),
                unescaped: self.unescaped.clone(),
                bigs: self.bigs.clone(),
            },
        }
    }
}

/// Commands with their bytes: they are sent to another core, wait in a MULTI queue, or were put together by a script.
#[derive(Clone, Debug, Default)]
pub struct OwnedBatch {
    bytes: Vec<u8>,
    batch: Batch,
}

impl OwnedBatch {
    /// Returns a batch without commands.
    pub fn new() -> OwnedBatch {
        OwnedBatch::default()
    }

    /// Returns a batch with one command, which has these arguments.
    pub fn of<A: AsRef<[u8]>>(args: &[A]) -> OwnedBatch {
        let mut owned = OwnedBatch::default();
        owned.push_args(args.iter().map(|arg| (arg.as_ref(), None)));
        owned
    }

    /// Returns how many commands there are.
    pub fn len(&self) -> usize {
        self.batch.len()
    }

    /// Returns whether there is no command.
    pub fn is_empty(&self) -> bool {
        self.batch.is_empty()
    }

    /// Makes room for so many more bytes of arguments.
    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Appends a command. Big values are shared, and everything else is copied: in one piece, if all arguments are in their buffer.
    #[inline(always)]
    pub fn push(&mut self, args: Args<'_>) {
        let Args { buffer, args: all, .. } = args;
        let (from, to, at) = (all[0].range().start, all[all.len() - 1].range().end, self.bytes.len());
        if any_lies_apart(all) || at + to - from > crate::MAX_OFFSET {
            return self.push_apart(args);
        }
        self.bytes.extend_from_slice(&buffer[from..to]);
        let (first_arg, argc, shift) =
            (self.batch.args.len() as u32, all.len() as u32, at.wrapping_sub(from) as u32);
        for arg in all {
            self.batch.args.push(Arg { start: arg.start.wrapping_add(shift), len: arg.len });
        }
        self.batch.frames.push(CommandFrame {
            start: at as u32,
            end: self.bytes.len() as u32,
            first_arg,
            argc,
        });
    }

    /// Appends neighbouring commands of a batch that was parsed from this buffer. There has to be one at least.
    pub fn push_all(&mut self, batch: &Batch, buffer: &[u8], commands: Range<usize>) {
        let frames = &batch.frames[commands.clone()];
        let (head, last) = (frames[0], frames[frames.len() - 1]);
        let (bytes, at) = (&buffer[head.start as usize..last.end as usize], self.bytes.len());
        let args = &batch.args[head.first_arg as usize..(last.first_arg + last.argc) as usize];
        if any_lies_apart(args) || at + bytes.len() > crate::MAX_OFFSET {
            return commands.for_each(|command| self.push(batch.args(buffer, command)));
        }
        let shift = (at as u32).wrapping_sub(head.start);
        let args_shift = (self.batch.args.len() as u32).wrapping_sub(head.first_arg);
        self.bytes.extend_from_slice(bytes);
        self.batch.args.extend(args.iter().map(|arg| Arg { start: arg.start.wrapping_add(shift), ..*arg }));
        self.batch.frames.extend(frames.iter().map(|frame| CommandFrame {
            start: frame.start.wrapping_add(shift),
            end: frame.end.wrapping_add(shift),
            first_arg: frame.first_arg.wrapping_add(args_shift),
            argc: frame.argc,
        }));
    }

    #[inline(never)]
    fn push_apart(&mut self, args: Args<'_>) {
        self.push_some(args, 0..args.len());
    }

    /// Appends a command under another name.
    pub fn push_as(&mut self, name: &[u8], args: Args<'_>) {
        self.push_args(
            [(name, None)].into_iter().chain((1..args.len()).map(|i| (args.get(i), args.shared(i)))),
        );
    }

    /// Appends a command that has some of these arguments, in the order of `which`.
    pub fn push_some(&mut self, args: Args<'_>, which: impl Iterator<Item = usize>) {
        self.push_args(which.map(|i| (args.get(i), args.shared(i))));
    }

    /// Returns the arguments of a command.
    #[inline]
    pub fn args(&self, command: usize) -> Args<'_> {
        self.batch.args(&self.bytes, command)
    }

    /// Removes the commands, and keeps the memory for others unless it is a lot.
    pub fn clear(&mut self) {
        const KEPT: usize = 64 * 1024;
        self.clear_for_reuse();
        self.bytes.shrink_to(KEPT);
    }

    /// Removes the commands, and keeps all memory for others.
    pub fn clear_for_reuse(&mut self) {
        self.batch.clear();
        self.bytes.clear();
    }

    /// Returns the address and the length of each block of memory that [`OwnedBatch::args`] reads, for prefetching.
    pub fn blocks(&self) -> [(*const u8, usize); 3] {
        fn block<T>(list: &[T]) -> (*const u8, usize) {
            (list.as_ptr().cast(), size_of_val(list))
        }
        [block(&self.batch.frames), block(&self.batch.args), block(&self.bytes)]
    }

    /// Returns the bytes and the commands that refer to them.
    pub fn into_parts(self) -> (Vec<u8>, Batch) {
        (self.bytes, self.batch)
    }

    /// Takes out the big values when no command needs them any more, so that the caller can free huge ones in steps.
    pub fn take_bigs(&mut self) -> Vec<Arc<Vec<u8>>> {
        self.batch.frames.clear();
        std::mem::take(&mut self.batch.bigs)
    }

    /// Returns how many bytes of memory the batch uses, with big values.
    pub fn memory(&self) -> usize {
        self.bytes.capacity()
            + self.batch.args.capacity() * size_of::<Arg>()
            + self.batch.frames.capacity() * size_of::<CommandFrame>()
            + self.batch.unescaped.capacity()
            + self.batch.bigs.iter().map(|big| big.len()).sum::<usize>()
    }

    fn push_args<'a>(&mut self, args: impl Iterator<Item = (&'a [u8], Option<Arc<Vec<u8>>>)>) {
        let (start, first_arg) = (self.bytes.len(), self.batch.args.len());
        for (bytes, shared) in args {
            // A transaction of the primary's stream can have more bytes than an offset can name.
            let is_beyond = self.bytes.len() + bytes.len() > crate::MAX_OFFSET;
            let arg = match shared.or_else(|| is_beyond.then(|| Arc::new(bytes.to_vec()))) {
                Some(value) => {
                    self.batch.bigs.push(value);
                    Arg::big(self.batch.bigs.len() - 1)
                }
                None => {
                    let at = self.bytes.len();
                    self.bytes.extend_from_slice(bytes);
                    Arg::in_buffer(at, bytes.len())
                }
            };
            self.batch.args.push(arg);
        }
        let argc = self.batch.args.len() - first_arg;
        assert!(argc > 0, "a command has a name");
        self.batch.frames.push(CommandFrame {
            start: start as u32,
            end: self.bytes.len() as u32,
            first_arg: first_arg as u32,
            argc: argc as u32,
        });
    }
}

/// The arguments of one command, as its handler gets them. `args[0]` is the command's name.
///
/// This struct is copied at every step of a command, so it has only the fields that all commands need.
#[derive(Clone, Copy)]
pub struct Args<'a> {
    buffer: &'a [u8],
    args: &'a [Arg],
    /// The batch, for arguments that are not in the buffer.
    batch: &'a Batch,
}

impl<'a> Args<'a> {
    /// Returns the number of arguments, with the name.
    #[inline]
    #[allow(clippy::len_without_is_empty)] // a command has a name
    pub fn len(&self) -> usize {
        self.args.len()
    }

    /// Returns an argument. Panics if there is none with this number: the arity was checked before the handler ran.
    #[inline]
    pub fn get(&self, i: usize) -> &'a [u8] {
        self.bytes(self.args[i])
    }

    /// Returns an argument, or `None` if there is none with this number.
    #[inline]
    pub fn try_get(&self, i: usize) -> Option<&'a [u8]> {
        self.args.get(i).map(|&arg| self.bytes(arg))
    }

    /// Returns an argument without a copy, if it was big enough to be received into its own buffer. A handler that
    /// stores a value calls this first, and copies the argument if it gets `None`.
    #[inline]
    pub fn shared(&self, i: usize) -> Option<Arc<Vec<u8>>> {
        let arg = self.args[i];
        (arg.kind() == BIG).then(|| Arc::clone(&self.batch.bigs[arg.start as usize]))
    }

    /// Returns all arguments in order, with the name.
    #[inline]
    pub fn iter(&self) -> ArgsIter<'a> {
        ArgsIter { rest: *self }
    }

    /// Returns how many bytes the command takes as an array of strings, as nearly all clients send commands.
    pub fn sent_len(&self) -> usize {
        let digits = |number: usize| number.checked_ilog10().unwrap_or(0) as usize + 1;
        let argument = |argument: &[u8]| digits(argument.len()) + argument.len() + 5;
        digits(self.len()) + 3 + self.iter().map(argument).sum::<usize>()
    }

    /// Returns an upper bound for [`Args::sent_len`] of all commands of the batch together, without a look at the arguments.
    #[inline]
    pub fn sent_len_bound(&self) -> usize {
        // The line before an argument and its end, and the line before a command.
        const FRAMING: usize = 32;
        let Batch { args, unescaped, bigs, .. } = self.batch;
        match bigs.is_empty() {
            true => self.buffer.len() + unescaped.len() + args.len() * FRAMING,
            false => usize::MAX,
        }
    }

    /// Returns the arguments from number `first` on.
    #[inline]
    pub fn from(&self, first: usize) -> Args<'a> {
        Args { args: &self.args[first..], ..*self }
    }

    #[inline]
    fn bytes(&self, arg: Arg) -> &'a [u8] {
        if arg.kind() == 0 {
            return &self.buffer[arg.range()];
        }
        self.bytes_elsewhere(arg)
    }

    #[cold]
    fn bytes_elsewhere(&self, arg: Arg) -> &'a [u8] {
        match arg.kind() {
            UNESCAPED => &self.batch.unescaped[arg.range()],
            _ => &self.batch.bigs[arg.start as usize],
        }
    }
}

impl Index<usize> for Args<'_> {
    type Output = [u8];

    #[inline]
    fn index(&self, i: usize) -> &[u8] {
        self.get(i)
    }
}

impl<'a> IntoIterator for Args<'a> {
    type Item = &'a [u8];
    type IntoIter = ArgsIter<'a>;

    fn into_iter(self) -> ArgsIter<'a> {
        self.iter()
    }
}

impl fmt::Debug for Args<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(|arg| String::from_utf8_lossy(arg))).finish()
    }
}

/// The arguments of a command in order.
#[derive(Clone)]
pub struct ArgsIter<'a> {
    rest: Args<'a>,
}

impl<'a> Iterator for ArgsIter<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        let (&next, rest) = self.rest.args.split_first()?;
        self.rest.args = rest;
        Some(self.rest.bytes(next))
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.rest.len(), Some(self.rest.len()))
    }
}

impl ExactSizeIterator for ArgsIter<'_> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Limits, Partial, parse};

    #[test]
    fn a_place_takes_eight_bytes() {
        assert_eq!(size_of::<Arg>(), 8);
        assert_eq!(size_of::<CommandFrame>(), 16);
    }

    #[test]
    fn the_rest_of_a_batch_travels_with_its_bytes() {
        let buffer = b"PING\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\nSET \"b \\x41\" c\r\n";
        let mut batch = Batch::new();
        parse(buffer, &mut Partial::default(), &Limits::default(), 64, &mut batch).unwrap();
        let words = |args: Args<'_>| args.iter().map(<[u8]>::to_vec).collect::<Vec<_>>();
        for first in 0..=3 {
            let owned = batch.to_owned(buffer, first);
            assert_eq!(owned.len(), 3 - first);
            for i in 0..owned.len() {
                assert_eq!(words(owned.args(i)), words(batch.args(buffer, first + i)));
            }
        }
        assert_eq!(words(batch.args(buffer, 2)), [b"SET".to_vec(), b"b A".to_vec(), b"c".to_vec()]);
    }

    #[test]
    fn neighbouring_commands_are_appended_together() {
        let arrays = "*1\r\n$4\r\nPING\r\n*2\r\n$3\r\nGET\r\n$1\r\na\r\n\r\nDEL b c\r\n";
        for buffer in [arrays.to_owned(), format!("{arrays}SET \"\\x41\" d\r\n")].map(String::into_bytes) {
            let mut batch = Batch::new();
            parse(&buffer, &mut Partial::default(), &Limits::default(), 64, &mut batch).unwrap();
            let mut owned = OwnedBatch::of(&["ECHO", "first"]);
            owned.push_all(&batch, &buffer, 1..batch.len());
            owned.push_all(&batch, &buffer, 0..1);
            assert_eq!(owned.len(), batch.len() + 1);
            for (at, command) in (1..).zip((1..batch.len()).chain([0])) {
                assert!(owned.args(at).iter().eq(batch.args(&buffer, command)), "{:?}", owned.args(at));
            }
        }
    }

    #[test]
    fn empty_quoted_arguments_are_appended() {
        let (buffer, mut batch, mut owned) =
            (b"\r\nSET \"\" ''\r\n", Batch::new(), OwnedBatch::of(&["PING"]));
        parse(buffer, &mut Partial::default(), &Limits::default(), 64, &mut batch).unwrap();
        owned.push(batch.args(buffer, 0));
        owned.push_all(&batch, buffer, 0..1);
        assert!((1..3).all(|at| owned.args(at).iter().eq([&b"SET"[..], b"", b""])), "{owned:?}");
    }

    #[test]
    fn commands_are_collected_from_several_batches() {
        let mut queue = OwnedBatch::of(&["GET", "a"]);
        let big = Arc::new(vec![7; 10]);
        let mut with_big = OwnedBatch::new();
        with_big.push_args([(&b"SET"[..], None), (b"k", None), (&[], Some(Arc::clone(&big)))].into_iter());
        queue.push(with_big.args(0));
        queue.push(OwnedBatch::of(&["", ""]).args(0));
        assert_eq!(queue.len(), 3);
        assert_eq!(format!("{:?}", queue.args(0)), r#"["GET", "a"]"#);
        assert_eq!(queue.args(1).get(2), &big[..]);
        assert!(Arc::ptr_eq(&queue.args(1).shared(2).unwrap(), &big));
        assert_eq!(queue.args(1).shared(1), None);
        assert_eq!(queue.args(2).iter().len(), 2);
        assert_eq!(queue.args(1).from(1).try_get(2), None);
    }
}
