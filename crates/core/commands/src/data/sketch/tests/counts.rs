//! Count-Min, Top-K and t-digest.

use super::{check, payload};
use crate::testing::TestNode;

#[test]
fn count_min_counts_and_merges() {
    check(
        &mut TestNode::new(),
        "CMS.QUERY a x -> -CMS: key does not exist
        CMS.INCRBY a x 1 -> -CMS: key does not exist
        CMS.INITBYDIM a 0 1 -> -CMS: width..
        CMS.INITBYDIM a 1 257 -> -CMS: width..
        CMS.INITBYPROB a 0.1 1 -> -CMS: error..
        CMS.INITBYPROB a 0.1 1e-300 -> -CMS: width..
        CMS.INITBYPROB a 1e-300 0.1 -> -ERR the sketch would need..
        CMS.INITBYPROB a 0.01 0.01 -> +OK
        CMS.INITBYDIM a 200 7 -> -CMS: key already exists
        CMS.INCRBY a x 5 y 3 x 1 -> *3 :5 :3 :6
        CMS.INCRBY a x 1 y -1 -> -CMS: increment..
        CMS.INCRBY a x 1 y -> -ERR wrong number..
        CMS.INFO a -> *6 +width :200 +depth :7 +count :9
        CMS.MERGE b 1 a -> -CMS: key does not exist
        CMS.INITBYDIM b 200 7 -> +OK
        CMS.INCRBY b z 1 -> *1 :1
        CMS.MERGE b 2 a b WEIGHTS 2 3 -> +OK
        CMS.QUERY b x y z w -> *4 :12 :6 :3 :0
        CMS.MERGE b 1 a -> +OK
        CMS.MERGE b 1 none -> -CMS: key does not exist
        CMS.MERGE b 1 a WEIGHTS -1 -> -ERR a count of the sketch would overflow
        CMS.MERGE b 1 a WEIGHTS 1 2 -> -ERR syntax error
        CMS.MERGE b 2 a -> -ERR Number of keys..
        CMS.MERGE b 0 a -> -ERR numkeys..
        CMS.QUERY b x z -> *2 :6 :0
        CMS.INITBYDIM c 7 200 -> +OK
        CMS.MERGE c 1 a -> -CMS: width/depth is not equal
        CMS.INCRBY a x 4294967295 y 1 -> *2 -CMS: INCRBY overflow :4
        CMS.QUERY a x -> *1 :4294967295",
    );
}

#[test]
fn top_k_lists_the_most_frequent_items() {
    check(
        &mut TestNode::new(),
        "TOPK.ADD t a -> -TopK: key does not exist
        TOPK.RESERVE t 0 -> -TopK: k..
        TOPK.RESERVE t 100001 -> -TopK: k..
        TOPK.RESERVE t 3 10 -> -ERR wrong number..
        TOPK.RESERVE t 3 10 3 1.1 -> -TopK: decay..
        TOPK.RESERVE t 3 10 3 1 -> +OK
        TOPK.RESERVE t 3 -> -TopK: key already exists
        TOPK.LIST t -> *0
        TOPK.INCRBY t bar 3 baz 6 42 2 -> *3 $-1 $-1 $-1
        TOPK.INCRBY t bar 1 baz 100001 -> -TopK: increment..
        TOPK.INCRBY t 42 8 xyzzy 4 -> *2 $-1 $3 bar
        TOPK.COUNT t bar baz 42 xyzzy 4 -> *5 :3 :6 :10 :4 :0
        TOPK.QUERY t bar baz -> *2 :0 :1
        TOPK.LIST t -> *3 $2 42 $3 baz $5 xyzzy
        TOPK.ADD t bar -> *1 $5 xyzzy
        TOPK.LIST t withcount -> *6 $2 42 :10 $3 baz :6 $3 bar :4
        TOPK.LIST t other -> -ERR syntax error
        TOPK.RESERVE d 5 -> +OK
        TOPK.INFO d -> *8 +k :5 +width :8 +depth :7 +decay $3 0.9",
    );
}

#[test]
fn a_t_digest_estimates_and_no_read_changes_it() {
    let mut node = TestNode::new();
    check(
        &mut node,
        "TDIGEST.ADD t 1 -> -ERR T-Digest: key does not exist
        TDIGEST.CREATE t COMPRESSION 10001 -> -ERR T-Digest: compression..
        TDIGEST.CREATE t OTHER 1 -> -ERR syntax error
        TDIGEST.CREATE t -> +OK
        TDIGEST.CREATE t -> -ERR T-Digest: key already exists
        TDIGEST.MIN t -> $3 nan
        TDIGEST.BYREVRANK t 0 -> *1 $3 nan
        TDIGEST.TRIMMED_MEAN t 0 1 -> $3 nan
        TDIGEST.RANK t 1 -> *1 :-2
        TDIGEST.ADD t 1 inf -> -ERR T-Digest: error parsing val parameter
        TDIGEST.ADD t 10 20 30 40 50 60 70 80 90 100 -> +OK",
    );
    let before = payload(&mut node, "t");
    check(
        &mut node,
        "TDIGEST.MAX t -> $3 100
        TDIGEST.QUANTILE t 0 0.1 0.2 1 -> *4 $2 10 $2 20 $2 30 $3 100
        TDIGEST.QUANTILE t 0.5 2 -> -ERR T-Digest: quantile..
        TDIGEST.CDF t -inf 15 70 101 -> *4 $1 0 $3 0.1 $4 0.65 $1 1
        TDIGEST.RANK t 0 10 25 100 110 -> *5 :-1 :0 :2 :9 :10
        TDIGEST.REVRANK t 0 10 25 100 110 -> *5 :10 :9 :8 :0 :-1
        TDIGEST.BYRANK t 0 9 10 -> *3 $2 10 $3 100 $3 inf
        TDIGEST.BYREVRANK t 1 10 -> *2 $2 90 $4 -inf
        TDIGEST.BYRANK t -1 -> -ERR T-Digest: rank..
        TDIGEST.TRIMMED_MEAN t 0.1 0.6 -> $2 40
        TDIGEST.TRIMMED_MEAN t 0.6 0.6 -> -ERR T-Digest: the low cut..
        TDIGEST.INFO t -> *18 +Compression :100 +Capacity :610 +Merged nodes :0 +Unmerged nodes :10 +Merged weight :0 \
            +Unmerged weight :10 +Observations :10 +Total compressions :0 +Memory usage :9768",
    );
    assert_eq!(payload(&mut node, "t"), before);
    check(&mut node, "TDIGEST.RESET t -> +OK\nTDIGEST.MAX t -> $3 nan");
}

#[test]
fn t_digests_merge() {
    check(
        &mut TestNode::resp3(),
        "TDIGEST.CREATE a COMPRESSION 50 -> +OK
        TDIGEST.CREATE b COMPRESSION 200 -> +OK
        TDIGEST.ADD a 1 2 3 -> +OK
        TDIGEST.ADD b 4 5 -> +OK
        TDIGEST.MERGE m 2 a none -> -ERR T-Digest: key does not exist
        TDIGEST.MERGE m 1 a COMPRESSION -> -ERR syntax error
        TDIGEST.MERGE m 2 a b -> +OK
        TDIGEST.INFO m -> %9 +Compression :200 ..
        TDIGEST.MERGE a 1 b -> +OK
        TDIGEST.INFO a -> %9 +Compression :50 +Capacity :310 +Merged nodes :3 +Unmerged nodes :2 ..
        TDIGEST.MERGE m 1 b OVERRIDE COMPRESSION 7 -> +OK
        TDIGEST.INFO m -> %9 +Compression :7 ..
        TDIGEST.BYRANK m 0 1 2 -> *3 ,4 ,5 ,inf",
    );
}
