//! A user: its name, its passwords and its selectors, and the rules that change them.

use crate::password::Hash;
use crate::selector::has_spaces;
use crate::{BadRule, Call, Catalog, Problem, Refusal, Selector};
use std::sync::Arc;
use syntax::arguments;

/// Rules that one user may have. A check looks at each pattern, and a change compares each with the others.
const MOST_RULES: usize = 10_000;
/// Bytes that the rules of one user may have together.
const MOST_BYTES: usize = 1 << 20;
/// Bytes of a name.
const LONGEST_NAME: usize = 1024;

/// What gives rules their meaning.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The commands and categories.
    pub catalog: &'a Catalog,
    /// Whether new users and selectors have all channels (`acl-pubsub-default`).
    pub all_channels: bool,
    /// Whether a rule about an unknown command is kept without effect, and not refused. A newer node may know the command.
    pub keeps_unknown_names: bool,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    name: Arc<[u8]>,
    is_on: bool,
    takes_any_password: bool,
    /// Only shown: payloads of RESTORE are checked for all users.
    skips_sanitizing: bool,
    passwords: Vec<Hash>,
    root: Selector,
    selectors: Vec<Selector>,
}

impl User {
    /// Returns a user who is off and may do nothing. Fails if the name could not stand in an ACL file.
    pub fn new(name: &[u8], context: Context<'_>) -> Result<User, Problem> {
        match name.len() {
            _ if has_spaces(name) => Err(Problem::BadName),
            0..=LONGEST_NAME => Ok(User::without_rights(name.into(), context.all_channels)),
            _ => Err(Problem::TooLarge),
        }
    }

    pub(crate) fn without_rights(name: Arc<[u8]>, all_channels: bool) -> User {
        User {
            name,
            is_on: false,
            takes_any_password: false,
            skips_sanitizing: false,
            passwords: Vec::new(),
            root: Selector::new(all_channels),
            selectors: Vec::new(),
        }
    }

    /// Returns the user `default` of a node that has no rules for it: it may do everything, with this password or with any.
    pub fn default_with(password: Option<&[u8]>) -> User {
        let context = Context { catalog: &Catalog::empty(), all_channels: true, keeps_unknown_names: false };
        let user =
            User::without_rights(crate::DEFAULT.into(), true).with_rules(&["on", "~*", "+@all"], context);
        user.expect("these rules are valid").with_only_password(password)
    }

    /// Returns this user with one password, or with `nopass`.
    pub fn with_only_password(&self, password: Option<&[u8]>) -> User {
        let passwords = password.map(Hash::of).into_iter().collect();
        User { takes_any_password: password.is_none(), passwords, ..self.clone() }
    }

    /// Returns this user with the passwords of another one, or with its `nopass`.
    pub fn with_passwords_of(&self, other: &User) -> User {
        User {
            takes_any_password: other.takes_any_password,
            passwords: other.passwords.clone(),
            ..self.clone()
        }
    }

    /// Returns this user without the passwords that `before` has and `after` lacks.
    pub(crate) fn without_passwords_removed(&self, before: &User, after: &User) -> User {
        let mut user = self.clone();
        user.passwords.retain(|hash| !before.passwords.contains(hash) || after.passwords.contains(hash));
        user
    }

    /// Does the same, and adds those that only `after` has.
    pub(crate) fn with_passwords_edited(&self, before: &User, after: &User) -> User {
        let mut user = self.without_passwords_removed(before, after);
        let is_new = |hash: &&Hash| !before.passwords.contains(hash) && !self.passwords.contains(hash);
        user.passwords.extend(after.passwords.iter().filter(is_new));
        user
    }

    /// Returns this user with the passwords of another one, and on or off as that one is.
    pub(crate) fn with_login_of(&self, other: &User) -> User {
        User { is_on: other.is_on, ..self.with_passwords_of(other) }
    }

    pub(crate) fn turned_off(self) -> User {
        User { is_on: false, ..self }
    }

    /// Returns this user as the rules change it. A selector may be one argument or several.
    pub fn with_rules<R: AsRef<[u8]>>(&self, rules: &[R], context: Context<'_>) -> Result<User, BadRule> {
        check_size(rules, 4)?;
        let mut user = self.clone();
        for rule in join_selectors(rules)? {
            user.apply(&rule, context).map_err(|problem| BadRule { rule, problem })?;
        }
        check_size(&user.rules(), 1)?;
        Ok(user)
    }

    fn apply(&mut self, rule: &[u8], context: Context<'_>) -> Result<(), Problem> {
        match rule.to_ascii_lowercase().as_slice() {
            b"" => {}
            b"on" => self.is_on = true,
            b"off" => self.is_on = false,
            b"sanitize-payload" => self.skips_sanitizing = false,
            b"skip-sanitize-payload" => self.skips_sanitizing = true,
            b"nopass" => (self.takes_any_password, self.passwords) = (true, Vec::new()),
            b"resetpass" => (self.takes_any_password, self.passwords) = (false, Vec::new()),
            b"clearselectors" => self.selectors.clear(),
            b"reset" => *self = User::without_rights(Arc::clone(&self.name), context.all_channels),
            [b'>', ..] => self.add_password(Hash::of(&rule[1..])),
            [b'#', ..] => self.add_password(Hash::parse(&rule[1..])?),
            [b'<', ..] => self.remove_password(Hash::of(&rule[1..]))?,
            [b'!', ..] => self.remove_password(Hash::parse(&rule[1..])?)?,
            [b'(', .., b')'] => {
                let mut selector = Selector::new(context.all_channels);
                let rules = arguments::split(&rule[1..rule.len() - 1]).ok_or(Problem::Syntax)?;
                rules.iter().try_for_each(|rule| selector.apply(rule, context))?;
                self.selectors.push(selector);
            }
            _ => self.root.apply(rule, context)?,
        }
        Ok(())
    }

    fn add_password(&mut self, hash: Hash) {
        self.takes_any_password = false;
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: Hash) -> Result<(), Problem> {
        let at = self.passwords.iter().position(|known| *known == hash).ok_or(Problem::NoSuchPassword)?;
        self.passwords.remove(at);
        Ok(())
    }

    /// Returns the name.
    pub fn name(&self) -> &Arc<[u8]> {
        &self.name
    }

    /// Whether clients may log in as this user. Those that have done so stay.
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// Whether the user has the rule `nopass`.
    pub fn takes_any_password(&self) -> bool {
        self.takes_any_password
    }

    /// Whether the user has a password. With `nopass` or `resetpass` it has none.
    pub fn has_password(&self) -> bool {
        !self.passwords.is_empty()
    }

    /// Whether the user takes this password, if it is on.
    pub fn takes(&self, password: &[u8]) -> bool {
        self.takes_any_password || Hash::of(password).is_among(&self.passwords)
    }

    /// Whether this user takes a password that the other one does not take.
    pub fn takes_more_passwords_than(&self, other: &User) -> bool {
        !other.takes_any_password
            && (self.takes_any_password || self.passwords.iter().any(|hash| !other.passwords.contains(hash)))
    }

    /// Whether both users take the same passwords.
    pub fn has_passwords_of(&self, other: &User) -> bool {
        !self.takes_more_passwords_than(other) && !other.takes_more_passwords_than(self)
    }

    /// Whether a selector allows the command with this index, with some arguments, and has the first `databases` databases.
    pub fn has_command(&self, index: usize, databases: u32) -> bool {
        self.all_selectors().any(|selector| {
            selector.may_have_command(index) && (0..databases).all(|db| selector.has_database(db))
        })
    }

    /// Whether a selector that allows some command has this database. The rules outside of parentheses may be empty.
    pub fn has_database(&self, db: u32) -> bool {
        self.all_selectors().any(|selector| selector.has_some_command() && selector.has_database(db))
    }

    /// Whether a client may log in with the password that has this hash.
    pub(crate) fn admits(&self, hash: Hash) -> bool {
        (hash.is_among(&self.passwords) | self.takes_any_password) & self.is_on
    }

    /// Checks a command.
    #[inline]
    pub fn check(&self, call: &impl Call) -> Result<(), Refusal> {
        let Err(mut refusal) = self.root.check(call) else { return Ok(()) };
        for selector in &self.selectors {
            let Err(other) = selector.check(call) else { return Ok(()) };
            refusal = refusal.max(other);
        }
        Err(refusal)
    }

    /// Whether the command is allowed by a selector that may read every key. SORT needs that for its patterns.
    pub fn reads_all_keys_in(&self, call: &impl Call) -> bool {
        self.all_selectors().any(|selector| selector.reads_all_keys() && selector.check(call).is_ok())
    }

    /// Whether no selector may read any key, as with a user for monitoring.
    pub fn reads_no_key(&self) -> bool {
        !self.all_selectors().any(Selector::reads_any_key)
    }

    /// Whether the command is allowed by a selector that has this access to every key with one of these prefixes.
    pub fn has_prefixes_in(&self, call: &impl Call, prefixes: &[Vec<u8>], wanted: crate::Access) -> bool {
        let has_all =
            |selector: &&Selector| prefixes.iter().all(|prefix| selector.has_prefix(prefix, wanted));
        self.all_selectors().filter(has_all).any(|selector| selector.check(call).is_ok())
    }

    /// Whether the user may subscribe to a channel or a pattern.
    pub fn has_channel(&self, name: &[u8], is_pattern: bool) -> bool {
        self.all_selectors().any(|selector| selector.has_channel(name, is_pattern))
    }

    /// Whether the user may subscribe to everything.
    pub fn has_all_channels(&self) -> bool {
        self.all_selectors().any(Selector::has_all_channels)
    }

    /// Whether no command can be refused.
    pub fn may_do_everything(&self) -> bool {
        self.all_selectors().any(Selector::allows_everything)
    }

    fn all_selectors(&self) -> impl Iterator<Item = &Selector> {
        [&self.root].into_iter().chain(&self.selectors)
    }

    /// Returns the rights that stand outside of parentheses.
    pub fn root(&self) -> &Selector {
        &self.root
    }

    /// Returns the selectors in parentheses.
    pub fn selectors(&self) -> &[Selector] {
        &self.selectors
    }

    /// Returns the flags, as ACL GETUSER shows them.
    pub fn flags(&self) -> Vec<&'static str> {
        let state = if self.is_on { "on" } else { "off" };
        let payloads = if self.skips_sanitizing { "skip-sanitize-payload" } else { "sanitize-payload" };
        [state].into_iter().chain(self.takes_any_password.then_some("nopass")).chain([payloads]).collect()
    }

    /// Returns the hashes of the passwords, in hexadecimal digits.
    pub fn password_hashes(&self) -> Vec<String> {
        self.passwords.iter().map(|hash| hash.to_hex()).collect()
    }

    /// Returns rules that make this user of a new one. A selector is one rule, and only such a rule has spaces.
    pub fn rules(&self) -> Vec<Vec<u8>> {
        let flags = self.flags().into_iter().map(Vec::from);
        let passwords = self.password_hashes().into_iter().map(|hash| format!("#{hash}").into_bytes());
        let selectors = self.selectors.iter().map(|selector| {
            let rules: Vec<Vec<u8>> = selector.rules().into_iter().map(for_parentheses).collect();
            [b"(", &rules.join(&b' ')[..], b")"].concat()
        });
        flags.chain(passwords).chain(self.root.rules()).chain(selectors).collect()
    }

    /// Returns the rules for a file. The passwords of `default` follow a `resetpass`, which has no effect on a new user, but tells
    /// the line from an [unmarked](crate::is_unmarked) one.
    pub fn stored_rules(&self) -> Vec<Vec<u8>> {
        let mut rules = self.rules();
        if &self.name[..] == crate::DEFAULT && self.has_password() {
            rules.insert(self.flags().len(), b"resetpass".to_vec());
        }
        rules
    }

    /// Returns the line of ACL LIST.
    pub fn line(&self) -> Vec<u8> {
        [b"user ", &self.name[..], b" ", &self.rules().join(&b' ')].concat()
    }
}

/// Quotes a rule that would be read as another one between parentheses, or that would close them.
fn for_parentheses(rule: Vec<u8>) -> Vec<u8> {
    match rule.ends_with(b")") || rule.iter().any(|byte| b"\"'".contains(byte)) {
        true => arguments::quote(&rule),
        false => rule,
    }
}

/// Refuses rules that are above so many times the limits of a user. Those of a selector count one by one.
fn check_size<R: AsRef<[u8]>>(rules: &[R], times: usize) -> Result<(), Problem> {
    let bytes: usize = rules.iter().map(|rule| rule.as_ref().len()).sum();
    let count =
        || rules.iter().map(|rule| rule.as_ref().split(u8::is_ascii_whitespace).count()).sum::<usize>();
    match bytes <= times * MOST_BYTES && count() <= times * MOST_RULES {
        true => Ok(()),
        false => Err(Problem::TooLarge),
    }
}

/// Makes one rule of the arguments from an opening parenthesis to the closing one.
fn join_selectors<R: AsRef<[u8]>>(rules: &[R]) -> Result<Vec<Vec<u8>>, BadRule> {
    let mut joined = Vec::new();
    let mut rest = rules.iter().map(AsRef::as_ref);
    while let Some(first) = rest.next() {
        let mut rule = first.to_vec();
        while rule.starts_with(b"(") && !rule.ends_with(b")") {
            let next = rest
                .next()
                .ok_or_else(|| BadRule { rule: first.to_vec(), problem: Problem::OpenSelector })?;
            rule.push(b' ');
            rule.extend_from_slice(next);
        }
        joined.push(rule);
    }
    Ok(joined)
}
