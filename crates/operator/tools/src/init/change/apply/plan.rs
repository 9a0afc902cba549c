//! Decides the next step that brings a cluster in line with its files. This is a pure function of what the nodes have told.
//!
//! 1. Plain ports go before `cluster-shards` rises, and come back after the last other shard has gone.
//! 2. No node leaves before all new ones have their roles.
//! 3. A node is stopped or restarted only while all others run and are in sync, and the cluster has forgotten the one before.
//! 4. Before a node leaves, its shard has all its replicas among the nodes that stay.

/// A cluster, and what its files want.
pub struct Cluster<'a> {
    pub members: &'a [Member],
    pub shards: usize,
    pub replicas: usize,
    /// Whether the files have nodes that have not been started yet.
    pub has_absent: bool,
    /// Whether all running nodes have the directives of their files.
    pub is_configured: bool,
    pub has_gone_voter: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Member {
    pub id: String,
    pub place: String,
    pub host: String,
    pub is_leaving: bool,
    pub is_witness: bool,
    /// Why the node does not answer us.
    pub silence: Option<String>,
    /// Whether it does not answer the other nodes either.
    pub is_down: bool,
    /// The id of its primary.
    pub primary: Option<String>,
    pub slots: usize,
    pub is_in_sync: bool,
    pub has_plain_port: bool,
    pub wants_plain_port: bool,
}

/// A step. Nodes are named by their ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    Wait(String),
    Configure,
    Forget(String),
    Drain(String),
    Move { replica: String, to: String },
    Restart { id: String, with_plain_port: bool },
    Start,
    Stop(String),
    Done,
}

impl Next {
    /// Of the steps of several instances, the one with the lowest rank comes first. A host stops only when all instances are ready for that.
    pub fn rank(&self) -> u8 {
        match self {
            Next::Wait(_) => 0,
            Next::Configure | Next::Forget(_) | Next::Drain(_) | Next::Move { .. } => 1,
            Next::Restart { .. } => 2,
            Next::Start => 3,
            Next::Stop(_) => 4,
            Next::Done => 5,
        }
    }
}

pub fn next(cluster: &Cluster<'_>) -> Next {
    let members = cluster.members;
    let is_unexpectedly_silent = |it: &&Member| it.silence.is_some() && !(it.is_leaving && it.is_down);
    if let Some(Member { place, silence: Some(why), .. }) = members.iter().find(is_unexpectedly_silent) {
        return Next::Wait(format!("{place} does not answer: {why}"));
    }
    if let Some(step) = restart(cluster, false) {
        return step;
    } else if !cluster.is_configured {
        return Next::Configure;
    } else if cluster.has_absent {
        return Next::Start;
    }
    let (gone, primaries) = (members.iter().find(|it| it.is_down), primaries(members));
    if let Some(gone) = gone {
        let is_followed = members.iter().any(|it| !it.is_down && it.primary.as_ref() == Some(&gone.id));
        if is_followed || primaries.iter().any(|it| it.is_down) {
            return Next::Wait(format!("{} is down, and no replica has taken over.", gone.place));
        }
    }
    if primaries.len() > cluster.shards {
        return unrest(cluster).unwrap_or(Next::Drain(primaries[0].id.clone()));
    } else if let Some(gone) = gone {
        return Next::Forget(gone.id.clone());
    }
    let has_no_role = |it: &&Member| !it.is_witness && it.slots == 0 && it.primary.is_none();
    if let Some(member) = members.iter().find(has_no_role) {
        return Next::Wait(format!(
            "{} has neither slots nor a primary. Its log tells what it waits for.",
            member.place
        ));
    }
    let lacks_shard = (1..cluster.shards).contains(&primaries.len()).then(|| {
        Next::Wait(format!(
            "The cluster has {} of its {} shards. If the new nodes have become replicas, take their hosts out with `ringslot init remove-shard`, \
             and add them again.",
            primaries.len(),
            cluster.shards
        ))
    });
    leave(cluster).or_else(|| restart(cluster, true)).or(lacks_shard).unwrap_or(Next::Done)
}

/// Rule 3.
fn unrest(cluster: &Cluster<'_>) -> Option<Next> {
    let behind = cluster.members.iter().find(|it| it.primary.is_some() && !it.is_in_sync && !it.is_down);
    let behind = behind.map(|it| format!("{} is not in sync with its primary yet.", it.place));
    behind.or(cluster.has_gone_voter.then(|| "A node that has left is still a voter.".into())).map(Next::Wait)
}

/// Returns the next step for the nodes whose plain port has to come, or to go. Primaries are last.
fn restart(cluster: &Cluster<'_>, with_plain_port: bool) -> Option<Next> {
    // A node that leaves needs no plain port, but one that it has would keep the slots from moving.
    let wants = |it: &Member| {
        if it.is_leaving { it.has_plain_port && cluster.shards == 1 } else { it.wants_plain_port }
    };
    let is_due = |it: &&Member| {
        it.silence.is_none() && wants(it) == with_plain_port && it.has_plain_port != with_plain_port
    };
    let member = cluster.members.iter().filter(is_due).min_by_key(|it| (it.slots, &it.place))?;
    let step = unrest(cluster).unwrap_or(Next::Restart { id: member.id.clone(), with_plain_port });
    cluster.members.iter().all(|it| !it.is_down).then_some(step)
}

fn staying_replicas<'m>(members: &'m [Member], primary: &Member) -> Vec<&'m Member> {
    members.iter().filter(|it| !it.is_leaving && it.primary.as_ref() == Some(&primary.id)).collect()
}

/// Returns how many nodes of a shard stay.
fn staying(members: &[Member], primary: &Member) -> usize {
    usize::from(!primary.is_leaving) + staying_replicas(members, primary).len()
}

/// Returns the primaries with slots, first that of the shard which keeps the fewest nodes. Of two such shards, one whose drain was
/// interrupted comes first.
fn primaries(members: &[Member]) -> Vec<&Member> {
    let mut primaries: Vec<&Member> = members.iter().filter(|it| it.slots > 0).collect();
    primaries.sort_by_key(|it| (staying(members, it), it.slots, &it.place));
    primaries
}

/// Returns the next step for the nodes that leave.
fn leave(cluster: &Cluster<'_>) -> Option<Next> {
    let members = cluster.members;
    let first = members.iter().filter(|it| it.is_leaving).min_by_key(|it| (it.slots, &it.place))?;
    if let Some(wait) = unrest(cluster) {
        return Some(wait);
    }
    // Rule 4.
    if let [poorest, .., richest] = primaries(members)[..]
        && staying(members, poorest) <= cluster.replicas
        && staying(members, richest) > cluster.replicas + 1
    {
        let hosts: Vec<&String> =
            staying_replicas(members, poorest).into_iter().chain([poorest]).map(|it| &it.host).collect();
        let spare = staying_replicas(members, richest)
            .into_iter()
            .min_by_key(|it| (hosts.contains(&&it.host), &it.place))?;
        return Some(Next::Move { replica: spare.id.clone(), to: poorest.id.clone() });
    }
    Some(Next::Stop(first.id.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads members such as `a b>a`: the primary a, and its replica b. After a comma stand letters: the node is leaving (l),
    /// down (d), silent (s), behind (b), has a plain port (p), wants one (w), or has no role (n).
    fn members(text: &str) -> Vec<Member> {
        let member = |word: &str| {
            let (role, marks) = word.split_once(',').unwrap_or((word, ""));
            let (id, primary) =
                role.split_once('>').map_or((role, None), |(id, of)| (id, Some(of.to_owned())));
            Member {
                id: id.into(),
                place: id.into(),
                host: id.into(),
                is_leaving: marks.contains('l'),
                is_witness: false,
                silence: marks.contains(['d', 's']).then(String::new),
                is_down: marks.contains('d'),
                slots: usize::from(primary.is_none() && !marks.contains('n')),
                primary,
                is_in_sync: !marks.contains('b'),
                has_plain_port: marks.contains('p'),
                wants_plain_port: marks.contains('w'),
            }
        };
        text.split(' ').map(member).collect()
    }

    fn cluster(members: &[Member], shards: usize) -> Cluster<'_> {
        Cluster {
            members,
            shards,
            replicas: 1,
            has_absent: false,
            is_configured: true,
            has_gone_voter: false,
        }
    }

    #[test]
    fn each_state_has_its_step() {
        for (text, shards, wanted) in [
            ("a b>a c>a", 1, "Done"),
            ("a b>a c>a d>a", 2, "Wait(\"The cluster has 1 of its 2"),
            ("a b>a c>a,d", 1, "Wait(\"c does not answer"),
            ("a b>a c>a,ls", 1, "Wait(\"c does not answer"),
            ("a b>a c,n", 1, "Wait(\"c has neither"),
            ("a,l b>a c>a d>a,l", 1, "Stop(\"d"),
            ("a,l b>a c>a,b", 1, "Wait(\"c is not in sync"),
            ("a b>a c>a,l d>a,ld", 1, "Forget(\"d"),
            ("a,ld b>a c>a", 1, "Wait(\"a is down"),
            ("a,ldn b c>a", 1, "Wait(\"a is down"),
            ("a b>a c,l d>c,l", 1, "Drain(\"c"),
            ("a b>a c d>c,ld", 1, "Drain(\"c"),
            ("a b>a e>a c,l d>c", 2, "Move { replica: \"b\", to: \"c"),
            ("a,p b>a,p c>a", 2, "Restart { id: \"b\", with_plain_port: false"),
            ("a,p b>a,b c>a", 2, "Wait(\"b is not in sync"),
            ("a,w b>a,w c,l d>c,l", 1, "Drain"),
            ("a,w b>a,wp c>a,wp", 1, "Restart { id: \"a\", with_plain_port: true"),
            ("a,wp b>a,wp c>a,lp", 1, "Stop(\"c"),
        ] {
            let found = format!("{:?}", next(&cluster(&members(text), shards)));
            assert!(found.starts_with(wanted), "{text}: {found}");
        }
    }

    #[test]
    fn no_node_leaves_before_the_rest_is_done() {
        let members = members("a b>a c>a,l");
        assert_eq!(
            next(&Cluster { is_configured: false, has_absent: true, ..cluster(&members, 1) }),
            Next::Configure
        );
        assert_eq!(next(&Cluster { has_absent: true, ..cluster(&members, 1) }), Next::Start);
        assert!(matches!(next(&Cluster { has_gone_voter: true, ..cluster(&members, 1) }), Next::Wait(_)));
    }
}
