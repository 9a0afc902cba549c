//! The type of a row in the table of directives, and the functions that build rows.
//!
//! A `const` function for the kind (`yes_no`, `integer`, ...) makes a row, and methods add what is special about the
//! directive (`.immutable()`, `.alias(..)`). So the table reads like a list.

/// One directive of the configuration.
#[derive(Debug)]
pub struct Directive {
    /// The name, in lower case.
    pub name: &'static str,
    /// An older name of the same directive, which is accepted everywhere.
    pub alias: Option<&'static str>,
    /// The kind of value, with its bounds and default.
    pub kind: Kind,
    /// Whether the value takes effect at start-up only. CONFIG SET then refuses the directive.
    pub immutable: bool,
    /// Whether the value is a secret that must not be logged.
    pub sensitive: bool,
    /// Whether CONFIG GET shows the directive only when asked for its full name.
    pub hidden: bool,
    /// Whether CONFIG SET needs `enable-protected-configs`.
    pub protected: bool,
    /// Whether the value says something about one node, such as its address. See [`Directive::is_shared`].
    pub own: bool,
    /// Whether CONFIG SET is refused while data is being loaded.
    pub deny_loading: bool,
    /// The names of a choice that Redis 7.2 does not have. The error for a wrong name leaves them out, so that it is
    /// the text of Redis 7.2.
    pub newer: &'static [&'static str],
    /// A check in addition to those of the kind.
    pub check: Check,
    /// What the directive does in Ringslot.
    pub effect: Effect,
}

/// What a directive does in Ringslot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Ringslot follows the directive.
    Used,
    /// The value is stored and has no effect. No data, memory or safety depends on it.
    Accepted,
    /// Another value than the default needs a feature that Ringslot does not have, which the text names. CONFIG SET
    /// refuses such a value. If a file has one, the node starts with the default and logs a warning.
    Missing(&'static str),
}

/// The kind of a directive's value.
#[derive(Debug)]
pub enum Kind {
    /// `yes` or `no`.
    YesNo {
        /// The default.
        default: bool,
    },
    /// A number between two bounds, both included.
    Number {
        /// How the number is written.
        form: NumberForm,
        /// The lowest value; for [`NumberForm::MemoryOrPercent`] the highest percentage, negated.
        low: i128,
        /// The highest value.
        high: i128,
        /// The default.
        default: i128,
    },
    /// Any text. If there is no default, an empty text means "not set".
    Text {
        /// The default.
        default: Option<&'static str>,
    },
    /// One of several names, or with `several` any number of them. If names have the same value, they mean the same,
    /// and the first is shown.
    Choice {
        /// The names, each with its value. With `several`, each value is a bit.
        names: &'static [(&'static str, i32)],
        /// Whether several names may be given at once.
        several: bool,
        /// The default, which is one of the names.
        default: &'static str,
    },
    /// A value in a format of its own.
    Special(Special),
}

/// How a number is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberForm {
    /// Decimal digits.
    Integer,
    /// Octal digits, for file modes.
    Octal,
    /// Bytes, with an optional unit: k, kb, m, mb, g, gb.
    Memory,
    /// Bytes as above, or a percentage of `maxmemory`.
    MemoryOrPercent,
    /// Bytes as above, or a percentage of the memory that the node may use.
    MemoryOrShare,
}

/// The directives whose values have a format of their own.
#[allow(missing_docs, reason = "each is named as its directive")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Special {
    Dir,
    Save,
    ClientOutputBufferLimit,
    OomScoreAdjValues,
    NotifyKeyspaceEvents,
    Bind,
    AdminBind,
    AdminHosts,
    AnnounceServer,
    ClusterJoin,
    Replicaof,
    LatencyTrackingInfoPercentiles,
}

/// Checks for single directives.
#[allow(missing_docs, reason = "each is named as its directive")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    None,
    DumpName,
    AppendName,
    AppendDir,
    ShutdownFlags,
    NodeName,
    NodeAddress,
    Zone,
    ClusterSecret,
    HostName,
    Ipv4,
    Ipv6,
    TitleTemplate,
    ErrorRate,
    Difference,
    CompactionPolicy,
    ActiveCores,
}

impl Directive {
    const fn new(name: &'static str, kind: Kind) -> Directive {
        Directive {
            name,
            alias: None,
            kind,
            immutable: false,
            sensitive: false,
            hidden: false,
            protected: false,
            own: false,
            deny_loading: false,
            newer: &[],
            check: Check::None,
            effect: Effect::Accepted,
        }
    }

    /// Returns whether the value is a list of arguments and not a single one.
    pub const fn takes_several(&self) -> bool {
        match self.kind {
            Kind::Choice { several, .. } => several,
            Kind::Special(Special::Dir | Special::NotifyKeyspaceEvents) => false,
            Kind::Special(_) => true,
            _ => false,
        }
    }

    /// Returns whether all nodes of a cluster are meant to have the same value, so that `config-cluster` shares it. Secrets, paths
    /// and switches for tests are each node's own.
    pub const fn is_shared(&self) -> bool {
        !(self.own || self.immutable || self.sensitive || self.protected || self.hidden)
    }

    pub(crate) const fn own(mut self) -> Self {
        self.own = true;
        self
    }
    pub(crate) const fn alias(mut self, alias: &'static str) -> Self {
        self.alias = Some(alias);
        self
    }
    pub(crate) const fn immutable(mut self) -> Self {
        self.immutable = true;
        self
    }
    pub(crate) const fn sensitive(mut self) -> Self {
        self.sensitive = true;
        self
    }
    pub(crate) const fn hidden(mut self) -> Self {
        self.hidden = true;
        self
    }
    pub(crate) const fn protected(mut self) -> Self {
        self.protected = true;
        self
    }
    pub(crate) const fn deny_loading(mut self) -> Self {
        self.deny_loading = true;
        self
    }
    pub(crate) const fn newer(mut self, names: &'static [&'static str]) -> Self {
        self.newer = names;
        self
    }
    pub(crate) const fn check(mut self, check: Check) -> Self {
        self.check = check;
        self
    }
    pub(crate) const fn used(mut self) -> Self {
        self.effect = Effect::Used;
        self
    }
    pub(crate) const fn missing(mut self, missing: &'static str) -> Self {
        self.effect = Effect::Missing(missing);
        self
    }
}

pub(crate) const fn yes_no(name: &'static str, default: bool) -> Directive {
    Directive::new(name, Kind::YesNo { default })
}
pub(crate) const fn text(name: &'static str, default: &'static str) -> Directive {
    Directive::new(name, Kind::Text { default: Some(default) })
}
pub(crate) const fn text_or_unset(name: &'static str) -> Directive {
    Directive::new(name, Kind::Text { default: None })
}
pub(crate) const fn choice(
    name: &'static str,
    names: &'static [(&'static str, i32)],
    default: &'static str,
) -> Directive {
    Directive::new(name, Kind::Choice { names, several: false, default })
}
pub(crate) const fn flags(
    name: &'static str,
    names: &'static [(&'static str, i32)],
    default: &'static str,
) -> Directive {
    Directive::new(name, Kind::Choice { names, several: true, default })
}
pub(crate) const fn integer(name: &'static str, low: i128, high: i128, default: i128) -> Directive {
    Directive::new(name, Kind::Number { form: NumberForm::Integer, low, high, default })
}
pub(crate) const fn octal(name: &'static str, low: i128, high: i128, default: i128) -> Directive {
    Directive::new(name, Kind::Number { form: NumberForm::Octal, low, high, default })
}
pub(crate) const fn memory(name: &'static str, low: i128, high: i128, default: i128) -> Directive {
    Directive::new(name, Kind::Number { form: NumberForm::Memory, low, high, default })
}
pub(crate) const fn memory_or_percent(name: &'static str, low: i128, high: i128, default: i128) -> Directive {
    Directive::new(name, Kind::Number { form: NumberForm::MemoryOrPercent, low, high, default })
}
pub(crate) const fn memory_or_share(name: &'static str, high: i128) -> Directive {
    Directive::new(name, Kind::Number { form: NumberForm::MemoryOrShare, low: 0, high, default: 0 })
}
pub(crate) const fn special(name: &'static str, special: Special) -> Directive {
    Directive::new(name, Kind::Special(special))
}
