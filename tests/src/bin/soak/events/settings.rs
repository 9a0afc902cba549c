//! A directive and a library that are changed on one node, and have to reach all others (`config-cluster`).

use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;

use super::any_shard;
use crate::soak::{Outcome, Soak};

pub fn change(soak: &Soak, random: &mut Random) -> Outcome {
    let (primary, number) = (any_shard(soak, random)?.primary, (100 + random.below(1000)).to_string());
    let code =
        format!("#!lua name=shared\nredis.register_function('shared', function() return {number} end)");
    random.pick(&soak.fleet.nodes).call(&["CONFIG", "SET", "slowlog-max-len", &number])?;
    primary.call(&["FUNCTION", "LOAD", "REPLACE", &code])?;
    let question = ["FUNCTION", "LIST", "LIBRARYNAME", "shared", "WITHCODE"];
    let library = primary.call(&question)?;
    soak.fleet.nodes.iter().try_for_each(|node| {
        soak.await_that(&format!("the settings of {node}"), || {
            let has_directive = node.call(&["CONFIG", "GET", "slowlog-max-len"])?.items()[1]
                == Value::Bulk(number.as_str().into());
            (has_directive && node.call(&question)? == library).then_some(()).ok_or("they are old".to_owned())
        })
    })
}
