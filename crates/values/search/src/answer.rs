//! The answer to a request, from its first round to its last reply. It says what the indexes are to do next, and works in steps.
//!
//! ```text
//!     a round ranks --> merge --> rows, some of them unread --> write those in front --> a reply
//!                                          '--- a round loads the next ones ---'
//! ```
//!
//! 1. Only the rows of the present reply are loaded. They are written and freed as they come.
//! 2. A loaded row shows one version of a document that matches.
//! 3. A command without a cursor begins again if a document has lost its place between ranking and loading. Further attempts read
//!    the documents around the page while they rank them. The last one reads all, which cannot fail in this way.
//! 4. A cursor skips a document that has gone or does not match any more, and fills its batch with the next ones. A document whose
//!    sort key has changed keeps its place.
//! 5. A cursor in the order of keys holds one page of them, and asks for those behind its last key. Any other holds all its rows.
//! 6. FT.HYBRID is three requests in turn: two searches whose rows go to the fusion, and a pipeline whose rows come from it.

mod fusion;
mod layout;
mod merge;

pub(crate) use layout::{Hits, Layout, Property, begin_pairs, has_maps};

use crate::BYTES_A_UNIT;
use crate::error::Result;
use crate::limits::{RESULT_BYTES, ROWS};
use crate::part::{Part, Round, Window};
use crate::pipeline::{Groups, Packed, Presence, Row, Stage};
use crate::request::{Deferred, Hybrid, Request};
use fusion::{Fusion, Then};
use merge::Merge;
use resp::{Protocol, Reply};
use std::collections::VecDeque;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// The usual number of keys in a page of a cursor.
pub const PAGE_ROWS: usize = 1024;
/// Pages are larger if there would be more of them, since each may cost a look at all matches.
const MOST_PAGES: u64 = 128;
/// How often a page is ranked before its last attempt (rule 3), which would hold all documents before the page, too.
const ATTEMPTS: u32 = 8;
/// The first window reaches so many rows beyond the page, and each further one twice as many.
const MARGIN: usize = 16;
/// The work for a row that is written or loaded, beside its bytes.
const ROW_COST: usize = 10;

/// What an answer needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Another step.
    Step,
    /// The parts for [`Answer::round`].
    Parts,
    /// Nothing: the reply can be written.
    Nothing,
}

/// The answer to a request.
#[derive(Debug)]
pub struct Answer {
    request: Arc<Request>,
    round: Arc<Round>,
    /// The work on the parts of that round.
    merge: Option<Box<Merge>>,
    loading: Option<Loading>,
    attempts: u32,
    /// What the next attempt would read.
    window: Window,
    total: u64,
    rows: Rows,
    /// The round for the next page of a cursor, and how many rows the limits leave for that and all later ones.
    next_page: Option<Round>,
    rows_allowed: usize,
    page_rows: usize,
    /// Whether a node has answered that knows no pages. It gives all its rows each time, so there is only one more page.
    lacks_pages: bool,
    /// The rows of the next reply, how many they are, and how many they shall be.
    text: Reply,
    written: usize,
    wanted: usize,
    has_replied: bool,
    /// Takes the rows in place of the reply, while the request is a search of FT.HYBRID.
    fusion: Option<Box<Fusion>>,
}

/// The rows that are not written yet.
#[derive(Debug, Default)]
struct Rows {
    all: VecDeque<Packed>,
    bytes: usize,
}

/// A round that loads.
#[derive(Debug)]
struct Loading {
    /// For each of its keys, the place of the row, and whether a part has named it.
    places: Vec<(usize, bool)>,
    parts: Vec<Part>,
}

impl Rows {
    fn push(&mut self, row: Packed) {
        self.bytes += row.memory();
        self.all.push_back(row);
    }

    /// Takes out the first row, unless it is unread.
    fn pop(&mut self) -> Option<Row> {
        let row = self.all.pop_front_if(|row| !matches!(row.presence(), Presence::Unread(_)))?;
        self.bytes -= row.memory();
        if self.all.len() < self.all.capacity() / 4 {
            self.all.shrink_to_fit();
        }
        Some(row.unpack())
    }

    fn change(&mut self, place: usize, change: impl FnOnce(&mut Row)) {
        let row = &mut self.all[place];
        self.bytes -= row.memory();
        row.change(change);
        self.bytes += row.memory();
    }
}

/// Returns a hash of what has decided the place of a row, as its index has given it.
fn stamp_of(request: &Request, row: &Row) -> u64 {
    if request.plan.deferred == Deferred::Row {
        return xxh3_64(&row.rank);
    }
    let mut bytes = row.rank.clone();
    row.values.iter().for_each(|value| value.rank(false, &mut bytes));
    xxh3_64(&bytes)
}

impl Answer {
    /// Returns an answer that needs the parts of its first round. A page of a cursor has `page_rows` keys at least.
    pub fn new(request: Arc<Request>, protocol: Protocol, page_rows: usize) -> Answer {
        let (plan, (skipped, rows_allowed)) = (&request.plan, request.page());
        let round = match plan.deferred {
            _ if plan.is_paged => Round::Rank { after: None, keep: plan.keep.min(skipped + page_rows) },
            Deferred::Nothing => Round::Whole,
            Deferred::Fields | Deferred::Row => Round::Rank { after: None, keep: plan.keep },
        };
        Answer {
            round: Arc::new(round),
            merge: None,
            loading: None,
            attempts: 1,
            window: Window::default(),
            total: 0,
            rows: Rows::default(),
            next_page: None,
            rows_allowed,
            page_rows,
            lacks_pages: false,
            text: Reply::new(protocol),
            written: 0,
            wanted: request.cursor().map_or(usize::MAX, |cursor| cursor.count),
            has_replied: false,
            fusion: None,
            request,
        }
    }

    /// Returns the answer to FT.HYBRID, which needs the parts of the first round of its text search.
    pub fn hybrid(hybrid: Hybrid, protocol: Protocol) -> Answer {
        let first = Answer::new(Arc::clone(&hybrid.text.request), protocol, PAGE_ROWS);
        Answer { fusion: Some(Box::new(Fusion::new(hybrid))), ..first }
    }

    /// Returns the command that stands for the present request, unless that is the command of the client.
    pub fn command(&self) -> Option<&[Vec<u8>]> {
        self.fusion.as_ref().map(|fusion| &fusion.search().command[..])
    }

    /// Returns the present request. Only the first request of an answer may need statistics.
    pub fn request(&self) -> &Arc<Request> {
        &self.request
    }

    /// Returns the round whose parts the answer needs.
    pub fn round(&self) -> &Arc<Round> {
        &self.round
    }

    /// Returns the bytes that the answer holds.
    pub fn memory(&self) -> usize {
        let parts = self.loading.iter().flat_map(|loading| &loading.parts).map(Part::memory).sum::<usize>();
        self.row_bytes() + self.text.len() + parts + self.merge.as_ref().map_or(0, |merge| merge.memory())
    }

    /// Returns whether the next reply of a cursor, with `count` rows or as many as before, needs no round.
    pub fn has_at_hand(&self, count: Option<usize>) -> bool {
        let (count, rows) = (count.unwrap_or(self.wanted), &self.rows.all);
        rows.iter().take(count).all(|row| row.presence() == Presence::Whole)
            && (rows.len() >= count || self.next_page.is_none())
    }

    /// Begins the next reply of a cursor, with `count` rows or as many as before.
    pub fn begin_batch(&mut self, count: Option<usize>, protocol: Protocol) {
        (self.text, self.wanted) = (Reply::new(protocol), count.unwrap_or(self.wanted));
    }

    /// Takes the parts of all indexes for the round.
    pub fn handle_parts(&mut self, parts: Vec<Part>) {
        match &mut self.loading {
            Some(loading) => loading.parts = parts,
            None => {
                self.lacks_pages |= parts.iter().any(|part| part.is_whole);
                let mut merge = Box::new(Merge::new(&self.request, &self.round, parts));
                match (self.request.cursor(), &*self.round) {
                    (None, Round::Rank { keep, .. } | Round::Around { keep, .. }) => {
                        merge.find_window(self.request.page().0.saturating_sub(self.margin()), *keep)
                    }
                    (Some(_), _) if !self.lacks_pages && self.request.plan.deferred != Deferred::Nothing => {
                        merge.keep_read(self.wanted - self.written)
                    }
                    _ => {}
                }
                self.merge = Some(merge);
            }
        }
    }

    /// Does a step of about this budget. Fails beyond a limit, and then the answer is of no further use.
    pub fn step(&mut self, budget: usize) -> Result<Need> {
        let need = match self.work_some(budget.max(1))? {
            Need::Nothing => self.fuse_some(budget.max(1)),
            need => need,
        };
        RESULT_BYTES.check(self.row_bytes().max(self.text.len())).map(|()| need)
    }

    /// Writes the reply. For a cursor, the caller adds the number of the cursor. Returns whether a further batch follows: clients
    /// expect one after a full batch, also if that has the last rows. FT.HYBRID shows `spent_ns`, the time of the work.
    pub fn write(&mut self, spent_ns: u64, reply: &mut Reply) -> bool {
        let (text, count) = (std::mem::take(&mut self.text), std::mem::take(&mut self.written));
        // A batch behind the last row counts nothing.
        let total = if std::mem::replace(&mut self.has_replied, true) && count == 0 { 0 } else { self.total };
        reply.append(self.request.layout.frame(
            self.request.family,
            text,
            count,
            total,
            self.request.cursor().is_some(),
            spent_ns,
        ));
        count == self.wanted
    }

    /// Returns the rows and groups of an answer that has failed, for [`Part::free_some`].
    pub fn abandon(self) -> Vec<Part> {
        let mut parts = self.merge.map_or_else(Vec::new, |merge| merge.abandon());
        parts.push(Part::litter(self.rows.all.into(), Groups::default()));
        parts.extend(self.fusion.into_iter().flat_map(|fusion| fusion.abandon()));
        parts
    }

    fn row_bytes(&self) -> usize {
        self.rows.bytes + self.fusion.as_ref().map_or(0, |fusion| fusion.memory())
    }

    /// Goes on with FT.HYBRID when the present request has given all its rows (rule 6).
    fn fuse_some(&mut self, budget: usize) -> Need {
        let Some(fusion) = &mut self.fusion else { return Need::Nothing };
        match fusion.step(budget) {
            Then::Step => Need::Step,
            Then::Search(request) => {
                self.begin_request(request);
                Need::Parts
            }
            Then::Pipeline(request, part) => {
                self.fusion = None;
                self.begin_request(request);
                self.handle_parts(vec![*part]);
                Need::Step
            }
        }
    }

    /// Begins a request, and keeps only the fusion.
    fn begin_request(&mut self, request: Arc<Request>) {
        *self = Answer {
            fusion: self.fusion.take(),
            ..Answer::new(request, self.text.protocol(), self.page_rows)
        };
    }

    fn work_some(&mut self, budget: usize) -> Result<Need> {
        let mut work = 0;
        if let Some(merge) = &mut self.merge {
            if !merge.step(&self.request, &self.round, &mut self.rows, &mut work, budget)? {
                return Ok(Need::Step);
            }
            self.end_merge();
        }
        while self.loading.is_some() {
            if work >= budget {
                return Ok(Need::Step);
            }
            if !self.load_next(&mut work)? {
                return Ok(self.begin_again());
            }
        }
        while self.written < self.wanted {
            if work >= budget {
                return Ok(Need::Step);
            }
            let Some(row) = self.rows.pop() else { return Ok(self.ask_for_more()) };
            if let Some(fusion) = &mut self.fusion {
                work += 2 * ROW_COST + row.values.len();
                fusion.add(row);
                continue;
            }
            let before = self.text.len();
            if row.presence == Presence::Whole {
                self.request.layout.write(self.request.family, &row, &mut self.text);
                self.written += 1;
            }
            work += ROW_COST + 4 * row.values.len() + (self.text.len() - before) / (BYTES_A_UNIT / 2);
        }
        Ok(Need::Nothing)
    }

    fn end_merge(&mut self) {
        let Some(merge) = self.merge.take() else { return };
        if self.round.after().is_none() {
            self.total = merge.total;
        }
        self.rows_allowed = self.rows_allowed.saturating_sub(self.rows.all.len());
        let page = if self.lacks_pages {
            usize::MAX
        } else {
            self.page_rows.max((self.total / MOST_PAGES) as usize)
        };
        let keep = page.min(self.rows_allowed);
        self.window = merge.window;
        self.next_page =
            merge.last_key.filter(|_| keep > 0).map(|key| Round::Rank { after: Some(key), keep });
    }

    /// Begins the round that the reply needs, when no row in front can be written.
    fn ask_for_more(&mut self) -> Need {
        if self.rows.all.is_empty() {
            let Some(round) = self.next_page.take() else { return Need::Nothing };
            self.round = Arc::new(round);
            return Need::Parts;
        }
        let next = self.rows.all.iter().take(Round::MOST_KEYS.min(self.wanted - self.written)).enumerate();
        let mut unread: Vec<_> =
            next.filter(|(_, row)| matches!(row.presence(), Presence::Unread(_))).collect();
        unread.sort_unstable_by(|a, b| a.1.key().cmp(b.1.key()));
        let keys = unread.iter().map(|(_, row)| (slot::slot_of(row.key()), row.key().to_vec()));
        self.round = Arc::new(Round::Load(keys.collect()));
        let places = unread.iter().map(|&(place, _)| (place, false)).collect();
        self.loading = Some(Loading { places, parts: Vec::new() });
        Need::Parts
    }

    /// Takes one loaded row, or ends the loading. Returns false if the command has to begin again (rule 3).
    fn load_next(&mut self, work: &mut usize) -> Result<bool> {
        let (Some(loading), Round::Load(keys)) = (&mut self.loading, &*self.round) else {
            unreachable!("the round loads")
        };
        let (request, is_cursor) = (&*self.request, self.request.cursor().is_some());
        *work += ROW_COST;
        let Some(part) = loading.parts.last_mut() else {
            let places = self.loading.take().into_iter().flat_map(|loading| loading.places);
            let gone = places.filter(|(_, is_named)| !is_named);
            let count =
                gone.map(|(place, _)| self.rows.change(place, |row| row.presence = Presence::Gone)).count();
            return Ok(count == 0 || is_cursor);
        };
        let Some(mut loaded) = part.pop_row()?.map(Packed::unpack) else {
            loading.parts.pop();
            return Ok(true);
        };
        *work += loaded.memory() / BYTES_A_UNIT;
        // A node that cannot load single keys gives all its rows.
        let Ok(at) = keys.binary_search_by(|(_, key)| key.cmp(&loaded.key)) else { return Ok(true) };
        loading.places[at].1 = true;
        let place = loading.places[at].0;
        let (Presence::Unread(stamp), Presence::Whole) = (self.rows.all[place].presence(), loaded.presence)
        else {
            return Ok(true);
        };
        if !is_cursor && stamp != stamp_of(request, &loaded) {
            return Ok(false);
        }
        let has_columns = request.plan.deferred != Deferred::Row;
        for stage in request.later_stages().iter().filter(|_| !has_columns) {
            *work += stage.cost();
            stage.run_on(&mut loaded.values)?;
        }
        self.rows.change(place, |row| {
            (row.fields, row.presence) = (loaded.fields, Presence::Whole);
            if !has_columns {
                row.values = loaded.values;
            }
        });
        Ok(true)
    }

    fn margin(&self) -> usize {
        MARGIN << (self.attempts - 1)
    }

    fn begin_again(&mut self) -> Need {
        let (attempts, window) = (self.attempts, std::mem::take(&mut self.window));
        self.begin_request(Arc::clone(&self.request));
        if let Some(fusion) = &mut self.fusion {
            fusion.restart_search();
        }
        self.attempts = attempts + 1;
        let ((skipped, most), keep) = (self.request.page(), self.request.plan.keep);
        let moves_rows = |stage: &Stage| matches!(stage, Stage::Sort(_) | Stage::Filter(_));
        let is_in_window = !self.request.later_stages().iter().any(moves_rows);
        self.round = Arc::new(match () {
            () if attempts >= ATTEMPTS => Round::Whole,
            () if is_in_window => {
                Round::Around { window, keep: keep.saturating_add(self.margin()).min(ROWS.most).max(keep) }
            }
            // The ranks of the indexes do not tell where the page is. An open window reads as many rows as there is room for.
            () if skipped <= most || attempts >= ATTEMPTS / 2 => {
                Round::Around { window: Window::default(), keep }
            }
            () => Round::Rank { after: None, keep },
        });
        Need::Parts
    }
}
