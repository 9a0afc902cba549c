//! Why rules are refused. The texts are those of Redis and Valkey, where these have the same problem.

/// What is wrong with a rule.
#[allow(missing_docs, reason = "the text says it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("Syntax error")]
    Syntax,
    #[error("Unknown command or category name in ACL")]
    UnknownName,
    #[error(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try \
         'resetkeys' to start with an empty list of patterns"
    )]
    AfterAllKeys,
    #[error(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try \
         'resetchannels' to start with an empty list of channels"
    )]
    AfterAllChannels,
    #[error("The password you are trying to remove from the user does not exist")]
    NoSuchPassword,
    #[error(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
    )]
    BadHash,
    #[error("Allowing first-arg of a subcommand is not supported")]
    ArgumentOfSubcommand,
    #[error("The provided database ID is out of range")]
    DatabaseOutOfRange,
    #[error("Unmatched parenthesis in selector definition")]
    OpenSelector,
    #[error("Usernames can't contain spaces or null characters")]
    BadName,
    #[error("A user can have at most 10000 rules of together 1 MiB, and a name of 1024 bytes")]
    TooLarge,
    #[error("There can be at most 100000 users")]
    TooManyUsers,
}

/// A rule that is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRule {
    /// The rule, which may be a password or a mistyped one. It is empty if the problem is not that of one rule.
    pub rule: Vec<u8>,
    /// What is wrong with it.
    pub problem: Problem,
}

impl BadRule {
    /// Returns a text for a log. It quotes the rule only if that is the name of a command, and so no password.
    pub fn without_secrets(&self) -> String {
        match self.problem {
            Problem::UnknownName if !self.rule.contains(&b'>') => {
                format!("Error in applying operation '{}': {}", self.rule.escape_ascii(), self.problem)
            }
            problem => problem.to_string(),
        }
    }
}

impl From<Problem> for BadRule {
    fn from(problem: Problem) -> BadRule {
        BadRule { rule: Vec::new(), problem }
    }
}
