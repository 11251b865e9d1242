//! The table of [`crate::requests`], compared with the answers of stock 16.2.15.

use crate::pgls::{PgOpEnv, execute_pg_ops, pg_bounds};
use crate::requests::{Request, shown, table};
use crate::testing::Harness;
use types::{HObject, PgId, PoolId};

fn run(h: &mut Harness, r: &Request) -> crate::OpOutcome {
    (h.snapc, h.flags) = (r.snapc.clone(), r.flags);
    if r.ops.iter().any(|op| op.code.is_pg()) {
        return on_pg(h, r);
    }

    let oid =
        HObject { name: r.object.clone(), key: r.key.clone(), nspace: r.nspace.clone(), ..Harness::oid("") };
    h.run_on(&oid.at(r.snapid), &r.ops)
}

fn on_pg(h: &Harness, r: &Request) -> crate::OpOutcome {
    if let Err(e) = crate::admit(&Harness::oid("x"), r.flags, &r.ops, &h.limits) {
        return crate::OpOutcome { result: e.negated(), ..Default::default() };
    }

    let (pg_begin, pg_end) = pg_bounds(PgId::new(1, 0), 1);
    let env = PgOpEnv {
        store: &h.store,
        coll: h.coll,
        pg_begin,
        pg_end,
        nspace: Default::default(),
        limits: &h.limits,
        missing_from: &|_| None,
        deleted: &|_| false,
        scrub: None,
    };
    let (result, ops) = execute_pg_ops(&env, &r.ops);
    crate::OpOutcome { result, ops, ..Default::default() }
}

/// Rows that differ, and why.
const OTHERWISE: &[(&str, &str)] = &[
    ("sparse-read-truncated", "Ceph 16 answers EINVAL; later releases read up to the truncation"),
    ("write+zero-snapc", "there is no snapshot 0: EINVAL"),
    ("write+zero-snapc+ordersnap", "there is no snapshot 0: EINVAL"),
    ("write,getxattr-none", "an op sees what the ops before it made: ENODATA, not ENOENT"),
];

#[test]
fn every_request_is_answered_as_by_stock() {
    let ours = table(PoolId(1), |row, state, cell| {
        let h = &mut Harness::new();
        h.version.version = 10;
        for r in &cell.setup {
            assert_eq!(run(h, r).result, 0, "{} {state:?}: the object is not made", row.name);
        }

        let o = run(h, &cell.request);
        if !o.copy_from.is_empty() {
            return "fetch".to_owned();
        }

        let probe = run(h, &cell.probe);
        let out = probe.ops.first().map(|r| r.out.clone()).unwrap_or_default();
        shown(o.result, probe.result, &out)
    });

    let stock = include_str!("../../tests/golden/requests.txt");
    let wrong: Vec<String> = ours
        .lines()
        .zip(stock.lines())
        .filter(|(ours, stock)| ours != stock)
        .filter(|(ours, _)| !OTHERWISE.iter().any(|(row, _)| ours.split(' ').next() == Some(row)))
        .map(|(ours, stock)| format!("ours  {ours}\nstock {stock}"))
        .collect();
    assert_eq!(ours.lines().count(), stock.lines().count(), "record the table again");
    assert!(wrong.is_empty(), "{} rows differ:\n{}", wrong.len(), wrong.join("\n"));
}
