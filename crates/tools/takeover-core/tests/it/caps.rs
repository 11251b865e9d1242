//! Users' caps on the pools that move.

use proptest::prelude::*;
use takeover_core::caps::{with_retired_pools, without_retired_pools};

const POOLS: [&str; 2] = ["vms", "a, b"];

#[test]
fn each_grant_on_a_moved_pool_is_repeated() {
    let cases = [
        ("profile rbd pool=vms", ", profile rbd pool=vms.ceph"),
        (
            "profile rbd-read-only pool = vms namespace=x",
            ", profile rbd-read-only pool = vms.ceph namespace=x",
        ),
        (
            "allow r pool other;allow rwx pool vms network 10.0.0.0/8",
            ", allow rwx pool vms.ceph network 10.0.0.0/8",
        ),
        (r#"allow rw pool="a, b""#, r#", allow rw pool="a, b.ceph""#),
        ("allow rw pool=vms2, allow * namespace=vms, allow rw tag cephfs data=vms", ""),
        ("allow *", ""),
    ];
    for (caps, added) in cases {
        let extended = with_retired_pools(caps, &POOLS);
        assert_eq!(extended, format!("{caps}{added}"));
        assert_eq!(with_retired_pools(&extended, &POOLS), extended);
        assert_eq!(without_retired_pools(&extended, &POOLS), caps);
    }
}

proptest! {
    #[test]
    fn any_text_is_read_without_a_panic(caps in "(pool|vms|\\.ceph|[ =,;\"'é]){0,12}") {
        without_retired_pools(&with_retired_pools(&caps, &POOLS), &POOLS);
    }

    #[test]
    fn the_operators_text_comes_back(
        caps in "allow r( pool[ =](vms|'vms'|x))?( ?[,;] ?allow w( pool=(vms|x))?){0,3}"
    ) {
        prop_assert_eq!(without_retired_pools(&with_retired_pools(&caps, &POOLS), &POOLS), caps);
    }
}
