//! XADD and XTRIM: entries are added at the end and removed at the front.
//!
//! ```text
//!     XADD key [NOMKSTREAM] [MAXLEN | MINID [= | ~] threshold [LIMIT count]] * | id field value [field value ...]
//!     XTRIM key              MAXLEN | MINID [= | ~] threshold [LIMIT count]
//!
//!     both     [KEEPREF | DELREF | ACKED]                          `trim.rs`
//!     XADD     [IDMP producer message | IDMPAUTO producer]         `producers.rs`
//! ```
//!
//! 1. XADD's options stand before the id, in any order. The first argument that is no option is the id.
//! 2. An entry is logged with the id that it got. A duplicate neither adds nor trims.

use super::delete::References;
use super::producers::{self, Sender};
use super::trim::{exact_arguments, trim_with};
use super::{Outcome, free_later, id_of, id_text, write_id};
use crate::framework::patch::{Call, Changes};
use crate::framework::{Event, Exec};
use datatypes::stream::{AddError, Counters, NewId, Stream, StreamId, Trim, Trimmed, Trimming};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// The options of XADD and XTRIM.
struct Options<'a> {
    trim: Option<Trimming>,
    references: Option<References>,
    sender: Option<Sender<'a>>,
    no_mkstream: bool,
    /// The index of the first argument after the options: XADD's id.
    end: usize,
}

impl<'a> Options<'a> {
    fn keeps_references(&self) -> bool {
        matches!(self.references, None | Some(References::Kept))
    }

    fn read(cx: &Exec, args: Args<'a>, is_add: bool) -> Result<Options<'a>, CommandError> {
        Options::parse(args, is_add, cx.session.stream.is_some(), cx.limits.stream.trim_limit())
    }

    /// `is_copy` says that the command comes from a primary or the AOF. `usual_limit` is that of an approximate trim without LIMIT.
    fn parse(
        args: Args<'a>,
        is_add: bool,
        is_copy: bool,
        usual_limit: u64,
    ) -> Result<Options<'a>, CommandError> {
        let mut options =
            Options { trim: None, references: None, sender: None, no_mkstream: false, end: args.len() };
        let mut limit: Option<u64> = None;
        let mut i = 2;
        while let Some(option) = args.try_get(i) {
            let is = |name: &str| option.eq_ignore_ascii_case(name.as_bytes());
            let more = args.len() - 1 - i;
            if is_add && option == b"*" {
                options.end = i;
                break;
            } else if (is("maxlen") || is("minid")) && more > 0 {
                if options.trim.is_some() {
                    return Err(CommandError::maxlen_and_minid());
                }
                let operator = args.get(i + 1);
                let approximate = more > 1 && operator == b"~";
                i += 1 + usize::from(approximate || (more > 1 && operator == b"="));
                let to = match is("maxlen") {
                    true => Trim::MaxLen(not_negative(args.get(i), CommandError::maxlen_negative)?),
                    false => Trim::MinId(id_of(args.get(i))?),
                };
                options.trim = Some(Trimming { to, approximate, limit: 0 });
            } else if is("limit") && more > 0 {
                i += 1;
                limit = Some(not_negative(args.get(i), CommandError::trim_limit_negative)?);
            } else if is_add && is("nomkstream") {
                options.no_mkstream = true;
            } else if let (None, Some(references)) = (options.references, References::named(option)) {
                options.references = Some(references);
            } else if is_add && (is("idmp") && more > 1 || is("idmpauto") && more > 0) {
                if options.sender.is_some() {
                    return Err(CommandError::idmp_twice());
                }
                let message = is("idmp").then(|| args.get(i + 2));
                options.sender = Some(Sender::new(args.get(i + 1), message)?);
                i += 1 + usize::from(message.is_some());
            } else if is_add {
                options.end = i;
                NewId::parse(option).ok_or_else(CommandError::invalid_stream_id)?;
                if options.sender.is_some() && !is_copy {
                    return Err(CommandError::idmp_with_id());
                }
                break;
            } else {
                return Err(CommandError::Syntax);
            }
            i += 1;
        }
        match (&mut options.trim, limit) {
            // In the primary's stream, LIMIT may stand beside an exact threshold: Redis logs an approximate trim
            // in that way.
            (Some(_), _) if is_copy => {}
            (None, Some(1..)) => return Err(CommandError::limit_without_trimming()),
            (None, _) if !is_add => return Err(CommandError::trim_without_strategy()),
            // LIMIT 0 without a threshold is refused only here, as in Redis.
            (None, Some(0)) => return Err(CommandError::limit_without_approximation()),
            (None, None) => {}
            (Some(trim), Some(_)) if !trim.approximate => {
                return Err(CommandError::limit_without_approximation());
            }
            (Some(trim), Some(limit)) => trim.limit = limit,
            (Some(trim), None) if trim.approximate => trim.limit = usual_limit,
            (Some(_), None) => {}
        }
        Ok(options)
    }
}

/// What XADD may change.
pub(super) const ADDS: Changes = Changes::StreamEnds(|call| simple_trim(call, true));
/// What XTRIM may change.
pub(super) const TRIMS: Changes = Changes::StreamEnds(|call| simple_trim(call, false));

/// Returns the trim of a command that changes neither groups nor producers.
fn simple_trim(call: &Call<'_>, is_add: bool) -> Option<Option<Trimming>> {
    let options = Options::parse(call.args, is_add, call.is_copy, call.limits.stream.trim_limit()).ok()?;
    (options.keeps_references() && options.sender.is_none()).then_some(options.trim)
}

fn not_negative(argument: &[u8], refusal: fn() -> CommandError) -> Result<u64, CommandError> {
    let number = parse_integer(argument).ok_or(CommandError::NotInteger)?;
    u64::try_from(number).map_err(|_| refusal())
}

/// XADD. The reply is the id of the new entry, or of the one that was added for the same message before.
pub(super) fn xadd(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let limits = cx.limits.stream;
    let options = Options::read(cx, args, true)?;
    let first_field = options.end + 1;
    if args.len() < first_field + 2 || (args.len() - first_field) % 2 == 1 {
        return Err(CommandError::WrongArity("xadd"));
    }
    let wanted = NewId::parse(args.get(options.end)).ok_or_else(CommandError::invalid_stream_id)?;
    if wanted == NewId::Given(StreamId::MIN) {
        return Err(CommandError::zero_id());
    }
    let now_ms = cx.now.unix_ms();
    let key = cx.key(args, 1);
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    if options.no_mkstream && !stream.was_there() {
        reply.null();
        return Ok(());
    }
    let fields = args.from(first_field);
    let pairs = (0..fields.len() / 2).map(|i| (fields.get(2 * i), fields.get(2 * i + 1)));
    let sent = options.sender.map(|sender| (sender.producer, sender.message(pairs.clone())));
    if let Some((producer, message)) = sent.as_ref().filter(|_| wanted == NewId::Auto) {
        let known = stream.producers().and_then(|producers| producers.find(producer, message, now_ms));
        if known.is_some() || cx.session.stream.is_some() {
            stream.quietly().count_duplicate();
            match known {
                Some(id) => write_id(reply, id),
                None => reply.null(),
            }
            return Ok(());
        }
    }
    check_id(stream.counters(), wanted)?;
    let id = stream.add(wanted, pairs, limits, now_ms).map_err(refused)?;
    if let Some((producer, message)) = &sent {
        producers::record(&mut stream, producers::default_window(cx.config), [producer, message], id, now_ms);
    }
    let trim = options.trim.filter(|trim| !trim.has_no_effect(stream.counters()));
    let (simple, with_references) = match options.references {
        None | Some(References::Kept) => (trim, None),
        Some(references) => (None, trim.map(|trim| (trim, references))),
    };
    let mut trimmed = simple.map(|trim| trim.run(&mut stream));
    let is_rewritten = options.trim.is_some_and(|trim| trim.approximate)
        || options.references.is_some()
        || !matches!(wanted, NewId::Given(_));
    if cx.effects.wanted && is_rewritten {
        let text = id_text(id);
        let trim =
            options.trim.filter(|_| options.keeps_references()).map(|trim| exact_arguments(trim, &stream));
        let mut command: Vec<&[u8]> = vec![b"XADD", key.bytes];
        if options.no_mkstream {
            command.push(b"NOMKSTREAM");
        }
        command.extend(options.sender.into_iter().flat_map(Sender::arguments));
        command.extend(trim.iter().flatten().map(|arg| &arg[..]));
        command.push(&text);
        command.extend(fields.iter());
        cx.effects.log(&command);
    }
    if let Some((trim, references)) = with_references {
        let is_copy = cx.session.stream.is_some();
        trimmed = Some(trim_with(trim, references, &mut stream, key.bytes, is_copy, cx.effects));
    }
    drop(stream);
    cx.changed(key, Event::XADD, 1);
    if let Some(Trimmed { removed: 1.., rest }) = trimmed {
        free_later(cx, rest);
        cx.happened(key, Event::XTRIM);
    }
    write_id(reply, id);
    Ok(())
}

/// Refuses an impossible id before the stream is touched.
fn check_id(counters: &Counters, wanted: NewId) -> Result<(), CommandError> {
    let last = counters.last_id;
    if last == StreamId::MAX {
        return Err(CommandError::stream_exhausted());
    }
    let is_above = match wanted {
        NewId::Auto => true,
        NewId::AutoSeq(ms) => ms > last.ms || (ms == last.ms && last.seq < u64::MAX),
        NewId::Given(id) => id > last,
    };
    is_above.then_some(()).ok_or_else(CommandError::id_not_above)
}

fn refused(refusal: AddError) -> CommandError {
    match refusal {
        AddError::Exhausted => CommandError::stream_exhausted(),
        AddError::NotAbove => CommandError::id_not_above(),
        AddError::TooLarge => CommandError::entry_too_large(),
    }
}

/// XTRIM. The reply is the number of removed entries.
pub(super) fn xtrim(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let options = Options::read(cx, args, false)?;
    let trim = options.trim.expect("XTRIM is refused without");
    let key = cx.key(args, 1);
    let mut stream = cx.keys.edit::<Stream>(&key)?;
    if !stream.was_there() || trim.has_no_effect(stream.counters()) {
        reply.integer(0);
        return Ok(());
    }
    let Trimmed { removed, rest } = match options.references {
        None | Some(References::Kept) => {
            let trimmed = trim.run(&mut stream);
            if trimmed.removed > 0 && (trim.approximate || options.references.is_some()) && cx.effects.wanted
            {
                let [strategy, operator, threshold] = exact_arguments(trim, &stream);
                cx.effects.log(&[b"XTRIM", key.bytes, &strategy, &operator, &threshold]);
            }
            trimmed
        }
        Some(references) => {
            let is_copy = cx.session.stream.is_some();
            let trimmed = trim_with(trim, references, stream.quietly(), key.bytes, is_copy, cx.effects);
            // ACKED often removes nothing, and then the stream is not touched.
            stream.change_if(|_| trimmed.removed > 0);
            trimmed
        }
    };
    drop(stream);
    free_later(cx, rest);
    cx.changed(key, Event::XTRIM, removed);
    reply.integer(removed as i64);
    Ok(())
}
