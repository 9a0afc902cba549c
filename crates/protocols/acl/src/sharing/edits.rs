//! What an edit of a node's configuration does to a shared user. The start finds the edits by its [`Record`].
//!
//! ```text
//!     start --> the edit on top of each entry of its user, on this node --> the ledgers agree --> a change for all nodes
//! ```
//!
//! 1. A user has three parts: its passwords, `on` or `off`, and its permissions. An edit changes only the parts that differ from the
//!    earlier line, so the outdated rest of a line undoes no command.
//! 2. If a command has changed the same part after the edit, the command holds. If it has left a password that the edit removes, the
//!    edit's removals and additions are made on top.
//! 3. No edit opens `default` to clients without a password, because one forgotten line would open the cluster.
//! 4. What may as well be an accident is a [`Conflict`], which stops the start.
//! 5. An edit waits for the other nodes, which may have changed its user while this node was down. The record waits, too, so that
//!    the next start finds the edit again.
//! 6. What another `acl-pubsub-default` makes of a line is no edit.

use super::entries::{USER, made_ms};
use crate::{Context, DEFAULT, User, Users};
use ledger::{Entry, Later, Ledger, Lines, Record, Span};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The kind of the record's lines, which have the rules of a user.
const RULES: &str = "rules";
/// The kind of the record's lists of passwords that a user's line has lost, or that the cluster has given it. The newest hash is the first.
const FORMER: &str = "former";
/// The kind of the record's line that has the `acl-pubsub-default` under which the lines were read.
const CHANNELS: &str = "channels";
/// The kinds of the record's lines that have the three parts of a shared user, each with the date of its last change.
/// That is 0 while the cluster has only had what the line says.
const PARTS: [&str; 3] = ["passwords", "state", "permissions"];
/// How many such passwords of a user are remembered.
const MOST_FORMER: usize = 16;

/// Why a line of a shared user can neither be followed nor ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflict {
    /// The line is gone, and the cluster has the user. A file may just be missing.
    Removed,
    /// The edit would bring back a password that the cluster has revoked. The file may be an old copy.
    Revoked,
    /// The cluster has changed the same part, and it is not known whether that was before the edit or after it.
    Unordered,
    /// There is no record, the file is newer than the last change, and the cluster takes a password that the line does not.
    Undated,
}

/// A line that differs from the record.
#[derive(Debug)]
struct Edit {
    before: Option<User>,
    after: Option<User>,
    /// Whether the user in force has something of the edit that the ledger lacks.
    is_ahead: bool,
    has_conflict: bool,
}

/// The edits that a start has found, until the cluster has them.
#[derive(Debug)]
pub struct Edits {
    record: Record,
    pending: BTreeMap<Arc<[u8]>, Edit>,
    /// When they were made, or `None` if there was no record.
    span: Option<Span>,
    /// The users of the lines, as the node has last read or written them.
    lines: Users,
    /// The digest of the ledger that [`Edits::forget_others`] has last seen.
    ledger_digest: u128,
}

impl Edits {
    /// Compares the configured users with the record. `changed_ms` is when their files were last changed, if they are all from files.
    pub fn find(
        record: Record,
        configured: &Users,
        changed_ms: Option<u64>,
        now_ms: u64,
        context: Context<'_>,
    ) -> Edits {
        let (span, earlier) = (record.span_of_edits(RULES, changed_ms, now_ms), record.clone());
        let mut edits =
            Edits { record, pending: BTreeMap::new(), span, lines: Users::default(), ledger_digest: 0 };
        let context = Context { keeps_unknown_names: true, ..context };
        let has_other_channels = edits.note_channels(context.all_channels);
        for name in edits.note_lines(configured, now_ms).into_iter().filter(|_| span.is_some()) {
            let rules = earlier.find(RULES, &name).and_then(Entry::words);
            let before =
                rules.and_then(|rules| User::new(&name, context).ok()?.with_rules(rules, context).ok());
            let after = configured.find(&name).map(|(_, user)| user.clone());
            let before = match (before, &after) {
                (Some(before), Some(after))
                    if has_other_channels && differ_only_in_channels(&before, after) =>
                {
                    Some(after.with_login_of(&before))
                }
                (before, _) => before,
            };
            edits.pending.insert(name.into(), Edit { before, after, is_ahead: false, has_conflict: false });
        }
        edits.note_unedited(now_ms);
        edits
    }

    /// Notes under which `acl-pubsub-default` the lines are read (rule 6). Returns whether that is another one than before.
    pub fn note_channels(&mut self, all_channels: bool) -> bool {
        let words = vec![all_channels.to_string().into_bytes()];
        let differs = self.record.find(CHANNELS, b"all").is_some_and(|line| line.words() != Some(&words[..]));
        self.record.add(CHANNELS, Lines::from([(b"all".to_vec(), words)]), 0);
        differs
    }

    /// Notes that the files were unchanged when the cluster had made these changes. So each edit that follows is later than they.
    pub fn note_unedited_after<'a>(&mut self, changes: impl Iterator<Item = &'a Arc<Entry>>, now_ms: u64) {
        self.note_unedited(changes.map(|entry| made_ms(entry)).fold(now_ms, u64::max));
    }

    fn note_unedited(&mut self, now_ms: u64) {
        self.record.note_unedited(RULES, now_ms);
    }

    /// Returns the record, when it may be stored (rule 5).
    pub fn record(&self) -> Option<&Record> {
        self.pending.is_empty().then_some(&self.record)
    }

    /// Returns whether a start without a record has a [`Conflict::Undated`] in this line. `users` follow the entry.
    pub fn doubts(&self, line: &User, changed_ms: Option<u64>, entry: &Entry, users: &Users) -> bool {
        let lets_more_in =
            |shared: &User| shared.is_on() && (!line.is_on() || shared.takes_more_passwords_than(line));
        self.span.is_none()
            && changed_ms.is_some_and(|ms| ms > made_ms(entry))
            && users.find(line.name()).is_some_and(|(_, shared)| lets_more_in(shared))
    }

    /// Lays an edit over the user that `users` have just got from this entry. Returns whether that changes the user. After a conflict
    /// this node has the cluster's user, but for what the edit takes away: passwords, or the whole line.
    pub fn lay_over(&mut self, entry: &Entry, users: &mut Users) -> Result<bool, Conflict> {
        let name = entry.name();
        self.note_shared(entry, users);
        let (Some(edit), Some(span)) = (self.pending.get_mut(name), self.span) else { return Ok(false) };
        let shared = users.find(name).map(|(_, user)| user.clone());
        let former = self.record.find(FORMER, name).and_then(Entry::words).unwrap_or_default();
        let changed_ms = |part| self.record.find(part, name).filter(|_| shared.is_some()).map(Entry::stamp);
        let later = PARTS.map(|part| span.against(changed_ms(part).unwrap_or(made_ms(entry))));
        let merged = edit.onto(shared.as_ref(), later, former);
        (edit.has_conflict, edit.is_ahead) = (merged.is_err(), false);
        if edit.has_conflict {
            users.remove(name);
            if let (Some(shared), Some(line)) = (&shared, &edit.after) {
                let _ =
                    users.put(shared.without_passwords_removed(edit.before.as_ref().unwrap_or(line), line));
            }
        }
        if let Some(user) = merged?.filter(|user| Some(user) != shared.as_ref()) {
            edit.is_ahead = users.put(user).is_ok();
        }
        Ok(edit.is_ahead)
    }

    /// Notes the passwords that `users` have just got from this entry. If the user has a line, notes which parts have changed, too.
    pub fn note_shared(&mut self, entry: &Entry, users: &Users) {
        let name = entry.name();
        let Some((_, user)) = users.find(name) else {
            return PARTS.iter().for_each(|part| self.record.forget(part, name));
        };
        let known = |kind| self.record.find(kind, name).and_then(Entry::words).unwrap_or_default();
        let present = Vec::from_iter(user.rules().into_iter().filter(|rule| rule.starts_with(b"#")));
        let older = known(FORMER).iter().filter(|word| !present.contains(word)).take(MOST_FORMER);
        let mut lines = vec![(FORMER, present.iter().chain(older).cloned().collect(), made_ms(entry))];
        if self.record.find(RULES, name).is_some() {
            let line = match self.pending.get(name) {
                Some(edit) => edit.before.as_ref(),
                None => self.lines.find(name).map(|(_, line)| line),
            };
            let of_line = line.map(parts_of).unwrap_or_default();
            for ((part, words), of_line) in PARTS.into_iter().zip(parts_of(user)).zip(of_line) {
                let is_unchanged = words == of_line && self.record.find(part, name).is_none();
                lines.push((part, words, if is_unchanged { 0 } else { made_ms(entry) }));
            }
        }
        lines.retain(|(kind, words, _)| known(kind) != &words[..]);
        for (kind, words, date) in lines {
            self.record.add(kind, Lines::from([(name.to_vec(), words)]), date);
        }
    }

    /// Forgets the passwords of users that neither the lines nor the ledger remember. Both keep only so many deletions.
    pub fn forget_others(&mut self, ledger: &Ledger) {
        if std::mem::replace(&mut self.ledger_digest, ledger.digest()) == ledger.digest() {
            return;
        }
        let earlier = self.record.clone();
        let is_known = |name: &[u8]| earlier.find(RULES, name).is_some() || ledger.find(USER, name).is_some();
        self.record.retain(FORMER, is_known);
    }

    /// A command on this node has shared these users as they are in force.
    pub fn handle_command(&mut self, names: &[Arc<[u8]>]) {
        names.iter().for_each(|name| drop(self.pending.remove(name)));
    }

    /// The node has all changes of its cluster. Returns the users that it has to share as they are in force.
    pub fn handle_agreement(&mut self) -> Vec<Arc<[u8]>> {
        let settled = self.pending.extract_if(.., |_, edit| !edit.has_conflict);
        settled.filter(|(_, edit)| edit.is_ahead).map(|(name, _)| name).collect()
    }

    /// Notes that the configuration has these users, as after CONFIG REWRITE, ACL SAVE or ACL LOAD. Returns the names that differ.
    pub fn note_lines(&mut self, configured: &Users, now_ms: u64) -> Vec<Vec<u8>> {
        let lines: Lines = configured.iter().map(|user| (user.name().to_vec(), user.rules())).collect();
        let earlier = self.record.clone();
        self.lines = configured.clone();
        let names = self.record.replace(RULES, &lines, now_ms, now_ms);
        let hashes = |kind, name: &[u8]| {
            let words = earlier.find(kind, name).and_then(Entry::words).unwrap_or_default();
            words.iter().filter(move |word| word.starts_with(b"#") || kind == FORMER)
        };
        let lost = names.iter().map(|name| {
            let is_kept = |hash| lines.get(name).is_some_and(|rules| rules.contains(hash));
            let lost = hashes(RULES, name).filter(|hash| !is_kept(*hash));
            (name.clone(), lost.chain(hashes(FORMER, name)).take(MOST_FORMER).cloned().collect())
        });
        self.record.add(FORMER, lost.collect(), now_ms);
        names
    }
}

impl Edit {
    /// Returns what the edit makes of the cluster's user, which is `None` if it is deleted. `later` compares it with the cluster's
    /// last change of each of the [`PARTS`].
    fn onto(
        &self,
        shared: Option<&User>,
        later: [Later; 3],
        former: &[Vec<u8>],
    ) -> Result<Option<User>, Conflict> {
        let Some(line) = &self.after else {
            return if shared.is_some_and(User::is_on) {
                Err(Conflict::Removed)
            } else {
                Ok(shared.cloned())
            };
        };
        // Rules 1 and 2, for the part in which two users are the `same`.
        let takes = |later: Later, same: fn(&User, &User) -> bool| {
            later != Later::Change && self.before.as_ref().is_none_or(|before| !same(before, line))
        };
        // The passwords of the earlier line that the cluster has revoked.
        let missing_in_shared =
            |user: &User| shared.map_or_else(|| user.password_hashes(), |it| lacking(user, it));
        let revoked = self.before.as_ref().map(missing_in_shared).unwrap_or_default();
        let user = match shared {
            None if takes(later[0], User::has_passwords_of) => line.clone(),
            None => return Ok(None),
            Some(shared) => {
                let removed = self.before.as_ref().map(|before| lacking(before, line)).unwrap_or_default();
                let is_left = lacking(shared, line).iter().any(|hash| removed.contains(hash));
                // Another node has shared the same edit, and a command has then revoked the rest of the line.
                let is_done = lacking(shared, line).is_empty()
                    && lacking(line, shared).iter().all(|hash| revoked.contains(hash))
                    && line.takes_any_password() == shared.takes_any_password();
                let [passwords, state, permissions] = [
                    takes(later[0], User::has_passwords_of) && !is_done,
                    takes(later[1], |one, other| one.is_on() == other.is_on()),
                    takes(later[2], |one, other| one.with_login_of(other) == *other),
                ]
                .map(|is_taken| if is_taken { line } else { shared });
                let user = permissions.with_login_of(state).with_passwords_of(passwords);
                match self.before.as_ref().filter(|_| is_left && later[0] == Later::Change) {
                    Some(before) => user.with_passwords_edited(before, line),
                    None => user,
                }
            }
        };
        let is_open = |user: &User| user.is_on() && user.takes_any_password();
        let opens = is_open(&user) && (*line == User::default_with(None) || !shared.is_some_and(is_open));
        if &line.name()[..] == DEFAULT && opens {
            return Ok(shared.cloned());
        }
        let was_known = |hash: &String| {
            revoked.contains(hash) || former.iter().any(|rule| rule.ends_with(hash.as_bytes()))
        };
        if missing_in_shared(&user).iter().any(was_known) {
            return Err(Conflict::Revoked);
        }
        let (parts, present) = (parts_of(&user), shared.map(parts_of).unwrap_or_default());
        match (0..PARTS.len()).any(|part| later[part] == Later::Unknown && parts[part] != present[part]) {
            true => Err(Conflict::Unordered),
            false => Ok(Some(user)),
        }
    }
}

/// Returns the rules of each of the [`PARTS`].
fn parts_of(user: &User) -> [Vec<Vec<u8>>; 3] {
    let blank = User::without_rights(Arc::clone(user.name()), false);
    let state = blank.with_login_of(user).with_passwords_of(&blank);
    [blank.with_passwords_of(user), state, user.with_login_of(&blank)].map(|part| part.rules())
}

/// Returns whether two users have the same permissions, but for the words that `acl-pubsub-default` gives them and their selectors.
fn differ_only_in_channels(one: &User, other: &User) -> bool {
    let words = |user: &User| {
        let [.., rules] = parts_of(user);
        let words = rules.iter().flat_map(|rule| rule.split(|byte| b" ()".contains(byte)));
        Vec::from_iter(
            words.filter(|word| !matches!(*word, b"" | b"&*" | b"resetchannels")).map(<[u8]>::to_vec),
        )
    };
    words(one) == words(other)
}

/// Returns the hashes of the passwords of a user that another one lacks.
fn lacking(user: &User, other: &User) -> Vec<String> {
    let theirs = other.password_hashes();
    user.password_hashes().into_iter().filter(|hash| !theirs.contains(hash)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sharing::apply;
    use crate::tests::{context, user};

    const READ_MS: u64 = 1_800_000_000_000;
    const EDIT_MS: u64 = READ_MS + 100;

    /// Returns the users of a text such as `app on >a`. It may be empty.
    fn users(line: &str) -> Users {
        let mut users = Users::default();
        if let [name, rules @ ..] = &line.split_whitespace().collect::<Vec<_>>()[..] {
            users.put(user(name, rules)).expect("room");
        }
        users
    }

    fn entry(name: &str, line: &str, stamp: u64) -> Arc<Entry> {
        Entry::new(USER, stamp, name.as_bytes(), users(line).find(name.as_bytes()).map(|(_, it)| it.rules()))
    }

    /// Starts with the last of these lines, after the node has had the others.
    fn start(lines: &[&str]) -> (Edits, Users) {
        start_unedited_until(lines, READ_MS)
    }

    fn start_unedited_until(lines: &[&str], unedited_ms: u64) -> (Edits, Users) {
        let (last, earlier) = lines.split_last().expect("a line");
        let mut first = Edits::find(Record::default(), &Users::default(), None, READ_MS, context());
        earlier.iter().for_each(|line| drop(first.note_lines(&users(line), READ_MS)));
        first.note_unedited(unedited_ms);
        (Edits::find(first.record, &users(last), Some(EDIT_MS), EDIT_MS + 100, context()), users(last))
    }

    #[track_caller]
    fn check(lines: &[&str], (shared, stamp): (&str, u64), expected: Result<&str, Conflict>) {
        let (mut edits, mut in_force) = start_unedited_until(lines, EDIT_MS - 1);
        let entry = entry(lines[0].split(' ').next().expect("a name"), shared, stamp);
        apply([&entry], &mut in_force, context());
        let result = edits.lay_over(&entry, &mut in_force).map(|_| in_force);
        assert_eq!(result, expected.map(users));
    }

    #[test]
    fn an_edit_changes_only_the_parts_that_were_edited() {
        for stamp in [EDIT_MS - 1, EDIT_MS + 1] {
            check(&["app on >a ~x", "app on >b ~x"], ("app on >a ~x ~y", stamp), Ok("app on >b ~x ~y"));
            check(&["app on >a ~x", "app on >a ~y"], ("app off >c ~x", stamp), Ok("app off >c ~y"));
            check(&["app on >a", "app off >a"], ("app on >c ~x", stamp), Ok("app off >c ~x"));
            check(&["app on >a", "app on >a"], ("app on >c", stamp), Ok("app on >c"));
            check(&["app on >a", "app on >a ~x"], ("", stamp), Ok(""));
        }
    }

    #[test]
    fn of_an_edit_and_a_command_for_one_part_the_later_holds() {
        let lines = ["app on >a ~x", "app on >b ~y"];
        for shared in ["app on >c ~z", ""] {
            check(&lines, (shared, EDIT_MS - 1), Ok(lines[1]));
            check(&lines, (shared, EDIT_MS + 1), Ok(shared));
        }
    }

    #[test]
    fn no_edit_opens_the_default_user() {
        for shared in ["default on >a +get", "default off", "default on nopass +get"] {
            check(&[shared, ""], (shared, READ_MS), Ok(shared));
        }
        check(&["default on >a", "default on >b"], ("default on >a", READ_MS), Ok("default on >b"));
    }

    #[test]
    fn what_may_be_an_accident_is_a_conflict() {
        check(&["app on >a", ""], ("app on >a", READ_MS), Err(Conflict::Removed));
        check(&["app on >a", ""], ("app off >a", READ_MS), Ok("app off >a"));
        check(&["app on >a", ""], ("", READ_MS), Ok(""));
        check(&["app on >a", "app on >b", "app on >a"], ("app on >b", READ_MS), Err(Conflict::Revoked));
        check(&["app on >a", "", "app on >a"], ("", READ_MS), Err(Conflict::Revoked));
        check(&["app on >a", "app on >b", "app on >a"], ("app on >a", READ_MS), Ok("app on >a"));
    }

    /// Lets the cluster make these changes, of which the last comes after the edit.
    fn after_changes(lines: &[&str], changes: &[&str]) -> Result<Users, Conflict> {
        let (mut edits, mut in_force) = start_unedited_until(lines, EDIT_MS);
        let mut result = Ok(false);
        for (stamp, change) in (EDIT_MS + 2 - changes.len() as u64..).zip(changes) {
            let entry = entry("app", change, stamp);
            apply([&entry], &mut in_force, context());
            result = edits.lay_over(&entry, &mut in_force);
        }
        result.map(|_| in_force)
    }

    #[test]
    fn no_edit_brings_back_a_password_that_a_command_has_revoked() {
        check(&["app on >a", "app on >a >c"], ("app on >b", READ_MS), Err(Conflict::Revoked));
        check(&["app on >a", "app on >a >b"], ("app on >b", READ_MS), Ok("app on >b"));
        let changes = ["app on >b", "app on >c", "app on >c ~x"];
        assert_eq!(after_changes(&["app on >a", "app on >b"], &changes), Err(Conflict::Revoked));
    }

    /// The files were changed before the second command, and again after it.
    #[test]
    fn no_line_that_repeats_an_earlier_command_undoes_a_later_one() {
        for (earlier, line, revoked, conflict) in [
            ("", "app on >a", "", Conflict::Revoked),
            ("", "app on >a", "app on >b", Conflict::Revoked),
            ("app off >a", "app on >a", "app off >a", Conflict::Unordered),
            ("", "app on nopass", "app on >a", Conflict::Unordered),
            ("", "app on nopass", "", Conflict::Unordered),
            ("app on >a ~x", "app on >a ~x ~y", "app on >a ~x", Conflict::Unordered),
        ] {
            let (mut edits, mut in_force) = start(&[earlier, line]);
            let results = [entry("app", line, READ_MS), entry("app", revoked, READ_MS + 1)].map(|entry| {
                apply([&entry], &mut in_force, context());
                edits.lay_over(&entry, &mut in_force)
            });
            assert_eq!(results, [Ok(false), Err(conflict)], "{line}, {revoked}");
        }
    }

    #[test]
    fn a_later_command_that_restores_the_earlier_line_holds() {
        let lines = ["app on >a ~x", "app on >a ~x ~y"];
        assert_eq!(after_changes(&lines, &[lines[1], lines[0]]), Ok(users(lines[0])));
    }

    #[test]
    fn another_default_for_channels_is_no_edit() {
        let (mut edits, _) = start(&["app on >a ~x ~y (~z)"]);
        edits.note_channels(true);
        let line = users("app on >b ~x ~y &* (~z &*)");
        let mut edits = Edits::find(edits.record, &line, None, EDIT_MS + 200, context());
        let mut in_force = users("app on >a ~x");
        assert_eq!(edits.lay_over(&entry("app", "app on >a ~x", READ_MS), &mut in_force), Ok(true));
        assert_eq!(in_force, users("app on >b ~x"));
    }

    #[test]
    fn a_later_command_keeps_its_password_beside_an_edit_that_replaces_another() {
        let lines = ["app on >a", "app on >b"];
        check(&lines, ("app on >a >c", EDIT_MS - 1), Ok("app on >b"));
        check(&lines, ("app on >a >c", EDIT_MS + 1), Ok("app on >c >b"));
    }

    #[test]
    fn after_a_conflict_the_user_is_as_shared_but_for_the_removed_password() {
        let ((mut edits, _), shared) = (start(&["app on >a ~x", "app on >b ~y"]), "app on >a >c ~z");
        let mut in_force = users(shared);
        assert_eq!(
            edits.lay_over(&entry("app", shared, READ_MS + 1), &mut in_force),
            Err(Conflict::Unordered)
        );
        assert_eq!(in_force, users("app on >c ~z"));
    }

    #[test]
    fn a_later_command_for_another_part_leaves_an_edit_in_force() {
        let lines = ["app on >a ~x ~y", "app on >a ~x"];
        let changes = ["app on >a ~x ~y ~z", "app on >a >b ~x ~y ~z"];
        assert_eq!(after_changes(&lines, &changes), Ok(users("app on >a >b ~x")));
    }

    #[test]
    fn an_edit_waits_for_what_the_cluster_has_done_meanwhile() {
        let (mut edits, mut in_force) = start(&["app on >a ~x", "app on >a ~y"]);
        for entry in [entry("app", "app on >a ~x", READ_MS), entry("app", "app on >c ~x", READ_MS + 1)] {
            apply([&entry], &mut in_force, context());
            assert_eq!(edits.lay_over(&entry, &mut in_force), Ok(true));
        }
        assert_eq!((in_force, edits.record()), (users("app on >c ~y"), None));
        assert_eq!(edits.handle_agreement(), [Arc::from(&b"app"[..])]);
        assert!(edits.record().is_some());
    }

    #[test]
    fn without_a_record_only_a_newer_file_with_fewer_passwords_is_doubted() {
        let doubts = |shared: &str, stamp| {
            let edits =
                Edits::find(Record::default(), &users("app on >a"), Some(EDIT_MS), EDIT_MS, context());
            edits.doubts(
                &user("app", &["on", ">a"]),
                Some(EDIT_MS),
                &entry("app", shared, stamp),
                &users(shared),
            )
        };
        assert!(doubts("app on >b", EDIT_MS - 1));
        assert!(
            !doubts("app on >b", EDIT_MS + 1) && !doubts("app on >a ~x", EDIT_MS - 1) && !doubts("", READ_MS)
        );
        let alone = super::super::entries::provisional_stamp;
        assert!(doubts("app on >b", alone(EDIT_MS - 50)) && !doubts("app on >b", alone(EDIT_MS + 50)));
    }
}
