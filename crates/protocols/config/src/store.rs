//! The configuration itself: one valid value for each directive, and how CONFIG GET and CONFIG SET use it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::directive::Effect;
use crate::{BadValue, Id, TABLE, Value, glob};

/// One valid value for every directive.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// One value for each directive, in the order of [`Id::ALL`].
    pub(crate) values: Vec<Value>,
    /// Values for features that Ringslot does not have. They are not in force: `values` has what
    /// [`Id::instead_of`] gives. CONFIG REWRITE writes the requested value.
    pub(crate) not_in_force: BTreeMap<Id, Value>,
    pub(crate) users: Arc<acl::Users>,
    pub(crate) renames: Arc<acl::Renames>,
    pub(crate) included: Arc<crate::included::Included>,
    /// The bytes of which `maxmemory` may be a percentage.
    pub(crate) usable_memory: u64,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            values: TABLE.iter().map(Value::default_of).collect(),
            not_in_force: BTreeMap::new(),
            users: Arc::default(),
            renames: Arc::default(),
            included: Arc::default(),
            usable_memory: 0,
        }
    }
}

/// The directives whose value a [`Config::set`] has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed(Vec<Id>);

impl Changed {
    /// Returns whether this directive has changed.
    pub fn contains(&self, id: Id) -> bool {
        self.0.contains(&id)
    }

    /// Returns the changed directives, in the order in which they were given.
    pub fn iter(&self) -> impl Iterator<Item = Id> + '_ {
        self.0.iter().copied()
    }

    /// Returns whether no value has changed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// What [`Config::set`] has to know about the client and the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetContext {
    /// Whether the client is connected from this machine (`enable-protected-configs local`).
    pub client_is_local: bool,
    /// Whether data is being loaded.
    pub loading: bool,
    /// Whether to refuse a value that needs a feature which Ringslot does not have. Set this when a client waits for
    /// the answer. Otherwise the value is kept, as if a file had it.
    pub refuse_missing: bool,
}

/// Why CONFIG SET was refused. Displayed, it is Redis's text after `ERR `, or for [`SetError::Loading`] the whole error
/// line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetError {
    /// There is no such directive.
    Unknown(String),
    /// The directive cannot have this value, or not now.
    Failed {
        /// The directive.
        name: String,
        /// The reason.
        why: String,
    },
    /// Data is being loaded, and this directive has to wait for it.
    Loading,
}

impl fmt::Display for SetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SetError::Unknown(name) => {
                write!(f, "Unknown option or number of arguments for CONFIG SET - '{name}'")
            }
            SetError::Failed { name, why } => {
                write!(f, "CONFIG SET failed (possibly related to argument '{name}') - {why}")
            }
            SetError::Loading => f.write_str("LOADING Redis is loading the dataset in memory"),
        }
    }
}

impl std::error::Error for SetError {}

impl Config {
    /// Returns the value of a directive.
    pub fn value(&self, id: Id) -> &Value {
        &self.values[id as usize]
    }

    /// CONFIG GET. Returns the names that match any of the patterns, with their values, sorted by name. A name without
    /// wildcards is returned as the client spelled it; hidden directives are found only in this way.
    pub fn get<P: AsRef<[u8]>>(&self, patterns: &[P]) -> Vec<(String, Vec<u8>)> {
        let mut found: Vec<(String, Vec<u8>)> = Vec::new();
        for pattern in patterns {
            let pattern = pattern.as_ref();
            if pattern.iter().any(|byte| b"[*?".contains(byte)) {
                for id in Id::ALL {
                    let directive = id.directive();
                    let names = [Some(directive.name), directive.alias];
                    for name in names.into_iter().flatten().filter(|_| !directive.hidden) {
                        if glob::matches_ignoring_case(pattern, name.as_bytes()) {
                            found.push((name.to_string(), self.show(*id)));
                        }
                    }
                }
            } else if let Some(id) = Id::find(pattern) {
                found.push((String::from_utf8_lossy(pattern).into_owned(), self.show(id)));
            }
        }
        // The sort is stable: if a client asks for two spellings of one name, the first one stays.
        found.sort_by_key(|(name, _)| name.to_ascii_lowercase());
        found.dedup_by(|later, earlier| later.0.eq_ignore_ascii_case(&earlier.0));
        found
    }

    /// Returns the value of a directive as CONFIG GET shows it.
    pub fn show(&self, id: Id) -> Vec<u8> {
        match id {
            // Clients expect a number here.
            Id::Maxmemory => self.maxmemory().to_string().into_bytes(),
            _ => self.value(id).show(id.directive()),
        }
    }

    /// Returns the text with which CONFIG SET gives another node the same value.
    pub fn text_to_set(&self, id: Id) -> Vec<u8> {
        self.requested(id).show(id.directive())
    }

    /// CONFIG SET: gives all of the directives these values, or none of them.
    ///
    /// The caller must try whether the machine accepts the values (a port, a directory): call this on a copy, apply the
    /// directives in [`Changed`], and only then publish the copy.
    pub fn set<N: AsRef<[u8]>, V: AsRef<[u8]>>(
        &mut self,
        pairs: &[(N, V)],
        context: SetContext,
    ) -> Result<Changed, SetError> {
        let ids = self.find_settable(pairs, context)?;
        let mut next = self.clone();
        let mut changed = Changed::default();
        for (id, (_, text)) in ids.into_iter().zip(pairs) {
            let failed = |why| SetError::Failed { name: id.name().to_string(), why };
            let value =
                next.parse_for_set(id, text.as_ref()).map_err(|BadValue(why)| failed(why.into_owned()))?;
            if let Some((missing, _)) = id.instead_of(&value).filter(|_| context.refuse_missing) {
                return Err(failed(format!("Ringslot does not have {missing} yet")));
            }
            if next.store(id, value) {
                changed.0.push(id);
            }
        }
        if let Some((id, why)) = changed.iter().find_map(|id| Some((id, next.array_fault(id)?))) {
            return Err(SetError::Failed { name: id.name().to_string(), why: why.to_string() });
        }
        if let (Some(why), Some(id)) = (next.contradiction(), changed.iter().next()) {
            return Err(SetError::Failed { name: id.name().to_string(), why: why.to_string() });
        }
        *self = next;
        Ok(changed)
    }

    /// Returns why CONFIG SET of Redis refuses this directive of arrays. A file may have such values, since they do no harm here.
    fn array_fault(&self, id: Id) -> Option<&'static str> {
        let is_ordered = self.array_sparse_kmax() == 0 || self.array_sparse_kmin() < self.array_sparse_kmax();
        match id {
            Id::ArraySliceSize if !self.array_slice_size().is_power_of_two() => {
                Some("array-slice-size must be a power of two")
            }
            Id::ArraySparseKmin if !is_ordered => {
                Some("array-sparse-kmin must be less than array-sparse-kmax")
            }
            Id::ArraySparseKmax if !is_ordered => {
                Some("array-sparse-kmax must be greater than array-sparse-kmin when non-zero")
            }
            _ => None,
        }
    }

    /// Returns why the values cannot hold together, if they cannot.
    pub(crate) fn contradiction(&self) -> Option<&'static str> {
        match self.acl_cluster() {
            true if !self.cluster_enabled() => Some("acl-cluster needs cluster-enabled yes"),
            true if !self.has_private_bus() => Some(
                "acl-cluster needs an authenticated cluster bus: set tls-cluster yes or a cluster-secret",
            ),
            _ if self.config_cluster() && !self.cluster_enabled() => {
                Some("config-cluster needs cluster-enabled yes")
            }
            _ if self.config_cluster() && !self.has_private_bus() => Some(
                "config-cluster needs an authenticated cluster bus: set tls-cluster yes or a cluster-secret",
            ),
            _ if !self.cluster_enabled()
                && (self.cluster_shards() != 0 || self.cluster_join().next().is_some()) =>
            {
                Some("cluster-join and cluster-shards need cluster-enabled yes")
            }
            _ if !self.cluster_enabled() && self.sync_commit() => {
                Some("sync-commit needs cluster-enabled yes")
            }
            _ if self.has_plain_port() => self.contradiction_of_plain_port(),
            _ => None,
        }
    }

    fn contradiction_of_plain_port(&self) -> Option<&'static str> {
        let ports = [self.port(), self.tls_port(), self.plain_port(), self.tls_plain_port()];
        let is_twice = |port: &u16| *port != 0 && ports.iter().filter(|other| *other == port).count() > 1;
        match () {
            () if !self.cluster_enabled() => Some("plain-port needs cluster-enabled yes"),
            () if self.cluster_shards() > 1 => {
                Some("plain-port needs a cluster of one shard, because its clients use any keys together")
            }
            () if self.tls_plain_port() != 0 && !self.tls_replication() => {
                Some("tls-plain-port needs tls-replication yes, because other nodes relay its clients")
            }
            () if ports[2..].iter().any(is_twice) => {
                Some("plain-port and tls-plain-port need numbers of their own")
            }
            () => None,
        }
    }

    /// Looks up all names and checks that they may be set now. This is done before any value is read, because an
    /// unknown name is reported rather than a wrong value.
    fn find_settable<N: AsRef<[u8]>, V: AsRef<[u8]>>(
        &self,
        pairs: &[(N, V)],
        context: SetContext,
    ) -> Result<Vec<Id>, SetError> {
        let lossy = |name: &N| String::from_utf8_lossy(name.as_ref()).into_owned();
        let mut ids = Vec::with_capacity(pairs.len());
        let mut first_error = None;
        for (name, text) in pairs {
            let Some(id) = Id::find(name.as_ref()) else {
                // As in Redis, an earlier error hides an unknown name.
                return Err(first_error.unwrap_or_else(|| SetError::Unknown(lossy(name))));
            };
            let directive = id.directive();
            let failed = |why: &str| SetError::Failed { name: lossy(name), why: why.to_string() };
            // What CONFIG GET has shown can be sent back.
            let changes = || self.parse_for_set(id, text.as_ref()).ok().as_ref() != Some(self.value(id));
            let error = if directive.immutable && changes() {
                Some(failed("can't set immutable config"))
            } else if directive.protected && !self.enable_protected_configs().allows(context.client_is_local)
            {
                Some(failed("can't set protected config"))
            } else if context.loading && directive.deny_loading {
                Some(SetError::Loading)
            } else if ids.contains(&id) {
                Some(failed("duplicate parameter"))
            } else {
                None
            };
            first_error = first_error.or(error);
            ids.push(id);
        }
        first_error.map_or(Ok(ids), Err)
    }

    /// Reads a value given by CONFIG SET. The value is one text; if the directive takes several arguments, they are
    /// separated by single spaces.
    pub(crate) fn parse_for_set(&self, id: Id, text: &[u8]) -> Result<Value, BadValue> {
        let directive = id.directive();
        let args: Vec<&[u8]> = match directive.takes_several() {
            true if text.is_empty() => Vec::new(),
            true => text.split(|&byte| byte == b' ').collect(),
            false => vec![text],
        };
        Value::parse(directive, &args, self.value(id), false)
    }

    /// Gives a directive its value, or only notes the value if Ringslot does not have the feature. Returns whether
    /// anything has changed.
    pub(crate) fn store(&mut self, id: Id, value: Value) -> bool {
        let (value, requested) = match id.instead_of(&value) {
            Some((_, instead)) => (instead, Some(value)),
            None => (value, None),
        };
        let is_other_request = match requested {
            Some(requested) => self.not_in_force.insert(id, requested.clone()) != Some(requested),
            None => self.not_in_force.remove(&id).is_some(),
        };
        let before = std::mem::replace(&mut self.values[id as usize], value);
        let mut has_other_user = false;
        if id == Id::Requirepass {
            let user = self.users.default_user().clone();
            self.apply_requirepass();
            has_other_user = *self.users.default_user() != user;
        }
        has_other_user || is_other_request || before != self.values[id as usize]
    }

    /// Returns the value that was requested, whether it is in force or not.
    pub(crate) fn requested(&self, id: Id) -> &Value {
        self.not_in_force.get(&id).unwrap_or(self.value(id))
    }

    /// Returns a warning for the log for each requested value that is not in force.
    pub fn warnings(&self) -> Vec<String> {
        let warn = |(id, value): (&Id, &Value)| {
            let (missing, instead) = id.instead_of(value)?;
            let shown = |value: &Value| String::from_utf8_lossy(&value.show(id.directive())).into_owned();
            let runs = match id.directive().effect {
                Effect::Used => format!("with '{}'", shown(&instead)),
                _ => "without".to_string(),
            };
            Some(format!(
                "WARNING: '{} {}' is NOT in force: Ringslot does not have {missing} yet, and runs {runs}.",
                id.name(),
                shown(value)
            ))
        };
        self.not_in_force.iter().filter_map(warn).collect()
    }

    /// Returns the directives that have a value other than the default and no effect in Ringslot. The log names them at
    /// start-up.
    pub fn accepted_but_unused(&self) -> Vec<&'static str> {
        let is_told = |id: &Id| {
            let directive = id.directive();
            directive.effect == Effect::Accepted && *self.value(*id) != Value::default_of(directive)
        };
        Id::ALL.iter().filter(|id| is_told(id)).map(|id| id.name()).collect()
    }

    /// Sets `dir` to the absolute path of the working directory, which the shell has found out.
    pub fn set_working_directory(&mut self, path: &[u8]) {
        self.values[Id::Dir as usize] = Value::Text(Some(path.to_vec()));
    }

    /// Notes the primary that the node follows now, so that CONFIG GET and CONFIG REWRITE show it.
    pub fn set_replicaof(&mut self, primary: Option<(&str, u16)>) {
        let primary = primary.map(|(host, port)| (host.as_bytes().to_vec(), port));
        self.values[Id::Replicaof as usize] = Value::Primary(primary);
    }

    /// Notes how much memory the node may use, of which `maxmemory` may be a percentage.
    pub fn set_usable_memory(&mut self, bytes: u64) {
        self.usable_memory = bytes;
    }

    /// Lowers `maxclients` to what the limit on open files allows.
    pub fn lower_maxclients(&mut self, clients: u32) {
        let clients = clients.clamp(1, self.maxclients());
        self.values[Id::Maxclients as usize] = Value::Number(clients.into());
    }

    /// Returns the value of a yes/no directive, and `false` for any other kind.
    pub fn yes(&self, id: Id) -> bool {
        matches!(self.value(id), Value::YesNo(true))
    }

    /// Returns the value of a number, and zero for any other kind.
    pub fn number(&self, id: Id) -> i128 {
        match self.value(id) {
            Value::Number(number) => *number,
            _ => 0,
        }
    }

    /// Returns the value of a text, if it is set.
    pub fn text(&self, id: Id) -> Option<&[u8]> {
        match self.value(id) {
            Value::Text(text) => text.as_deref(),
            _ => None,
        }
    }

    pub(crate) fn choice(&self, id: Id) -> i32 {
        match self.value(id) {
            Value::Choice(value) => *value,
            _ => 0,
        }
    }
}
