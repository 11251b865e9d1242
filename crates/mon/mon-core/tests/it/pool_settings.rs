//! Each setting that `osd pool set` or `config set` takes has an effect, is refused, or is called ignored by
//! both the answer and the manual.

use crate::pg_model::Model;
use messages::mon::pool_op;
use messages::{MPoolOp, MPoolOpReply};
use mon_core::Role;
use mon_core::testing::FSID;
use osd_core::view::MapView;
use serde_json::json;
use std::collections::BTreeMap;
use types::PgId;

const SIGNATURES: &str = include_str!("../../src/signatures.tsv");
const POOL_PAGE: &str = include_str!("../../../../../docs/reference/pool-settings.md");
const OPTIONS_PAGE: &str = include_str!("../../../../../docs/reference/options.md");

const POOL: &str = "p";
const PG_NUM: u32 = 8;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verdict {
    Works,
    Ignored,
    Refused,
}

/// The names in the first column of a text's tables.
fn first_column(text: &str) -> impl Iterator<Item = &str> {
    let cells = text.lines().filter_map(|line| line.strip_prefix('|')?.split('|').next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2))
}

fn documented_verdicts() -> BTreeMap<&'static str, Verdict> {
    let sections = POOL_PAGE.split("\n## ").skip(1);
    let verdicts = [Verdict::Works, Verdict::Ignored, Verdict::Refused];
    sections
        .zip(verdicts)
        .flat_map(|(text, verdict)| first_column(text).map(move |name| (name, verdict)))
        .collect()
}

fn offered_settings() -> Vec<&'static str> {
    let signature = SIGNATURES.lines().find(|line| line.starts_with("osd pool set\t")).unwrap();
    let (_, choices) = signature.split_once("name=var,strings=").unwrap();
    choices.split(',').next().unwrap().split('|').collect()
}

/// A valid value that a new pool does not have.
fn sample_value(setting: &str) -> &'static str {
    match setting {
        "size" | "pgp_num" | "pgp_num_actual" => "4",
        "min_size" => "3",
        "pg_num" => "16",
        "pg_num_min" | "pg_num_max" => "8",
        "pg_autoscale_mode" => "warn",
        "pg_autoscale_bias" => "2",
        "crush_rule" => "other",
        "hashpspool" => "0",
        "compression_mode" => "force",
        "compression_algorithm" => "zstd",
        "csum_type" => "xxhash64",
        _ => "1",
    }
}

/// A cluster with one pool, and a second rule `other` that suits it.
fn cluster(is_erasure: bool) -> Model {
    let mut model = Model::new(0, 6);
    model.configure("mon", "mon_allow_pool_delete", true);

    if is_erasure {
        let profile = ["k=2", "m=1", "crush-failure-domain=osd"];
        model.run(json!({"prefix": "osd erasure-code-profile set", "name": "e", "profile": profile}));
        model.run(json!({
            "prefix": "osd pool create", "pool": POOL, "pg_num": PG_NUM, "pool_type": "erasure",
            "erasure_code_profile": "e",
        }));
        model.set(POOL, "min_size", 2);
    } else {
        model.run(json!({"prefix": "osd pool create", "pool": POOL, "pg_num": PG_NUM}));
    }
    model.objects.insert(model.id(POOL), 1000);
    model.round();

    // The rule starts at an empty root, so that it places otherwise.
    model.run(json!({"prefix": "osd crush add-bucket", "name": "spare", "type": "root"}));
    model.run(json!({
        "prefix": "osd crush rule create-simple", "name": "other", "root": "spare", "type": "osd",
        "mode": if is_erasure { "indep" } else { "firstn" },
    }));
    model
}

/// What the pool's settings lead to: in an OSD, in the manager, and in the answers to later commands.
fn behaviour(mut model: Model) -> String {
    let id = model.id(POOL);
    let map = MapView::shared(&model.world.core.osdmap().clone().into());
    let mut in_osd = map.pool(id).unwrap();
    // The raw flags would show a change that nothing reads.
    in_osd.flags = 0;
    let placements: Vec<_> = (0..PG_NUM).map(|seed| map.placement(PgId { pool: id, seed })).collect();
    let scrubs = map.scrub_policy(id);
    let compression = osd_core::compression::policy(model.world.core.osdmap()).pools;

    let advice = model.json(Role::Mgr, "osd pool autoscale-status");
    let pool = model.pool(POOL);
    let targets = [pool.pg_num_target, pool.pgp_num_target];

    let changes = [("pg_num", 4), ("pg_num", 32), ("min_size", 2)];
    let change_codes = changes.map(|(setting, value)| model.try_set(POOL, setting, value).0);
    let (delete_code, _) = model.try_run(json!({
        "prefix": "osd pool rm", "pool": POOL, "pool2": POOL, "yes_i_really_really_mean_it": true,
    }));

    let of_osd = format!("{in_osd:?} {placements:?} {scrubs:?} {compression:?}");
    format!("{of_osd} {advice} {targets:?} {change_codes:?} {delete_code}")
}

#[test]
fn each_pool_setting_does_what_the_manual_says() {
    let documented = documented_verdicts();
    let mut offered = offered_settings();
    offered.sort_unstable();
    assert_eq!(offered, documented.keys().copied().collect::<Vec<_>>());

    for is_erasure in [false, true] {
        let untouched = behaviour(cluster(is_erasure));
        let only_for_the_other_kind = if is_erasure { "size" } else { "allow_ec_overwrites" };

        for (&setting, &verdict) in &documented {
            let mut model = cluster(is_erasure);
            let (code, answer) = model.try_run(json!({
                "prefix": "osd pool set", "pool": POOL, "var": setting, "val": sample_value(setting),
                "yes_i_really_mean_it": true,
            }));
            let has_effect = behaviour(model) != untouched;

            let output = match (code, has_effect, answer.contains("ignore")) {
                (0, true, false) => Verdict::Works,
                (0, false, true) => Verdict::Ignored,
                (..0, false, _) => Verdict::Refused,
                _ => panic!("{setting}, erasure {is_erasure}: effect {has_effect}, answer {code} {answer}"),
            };
            let expected = if setting == only_for_the_other_kind { Verdict::Refused } else { verdict };
            assert_eq!(output, expected, "{setting}, erasure {is_erasure}: {answer}");
        }
    }
}

#[test]
fn a_value_that_its_reader_would_drop_is_refused() {
    let mut model = cluster(false);
    let values = [
        ("scrub_max_interval", "-1"),
        ("deep_scrub_interval", "nan"),
        ("target_size_ratio", "inf"),
        ("scrub_priority", "-1"),
        ("pg_num_min", "-1"),
        ("compression_min_blob_size", "-1"),
        ("compression_max_blob_size", "-1"),
    ];
    for (setting, value) in values {
        assert_eq!(model.try_set(POOL, setting, value).0, -22, "{setting} {value}");
    }

    let (code, answer) = model.try_run(json!({"prefix": "osd pool create", "pool": "wide", "size": 11}));
    assert_eq!((code, answer.as_str()), (-22, "pool size must be between 1 and 10"));
}

#[test]
fn the_defaults_of_new_pools_hold_for_the_command_and_for_librados() {
    let mut model = cluster(false);
    let rule = model.world.core.osdmap().crush.rule_id("other").unwrap();
    model.configure("mon", "osd_pool_default_crush_rule", rule);
    for flag in ["nodelete", "nopgchange", "nosizechange"] {
        model.configure("mon", &format!("osd_pool_default_flag_{flag}"), true);
    }

    model.run(json!({"prefix": "osd pool create", "pool": "by-command", "pg_num": 1}));
    let session = model.world.open(Role::Mon, "client.admin", 9000, "allow *");
    let request = MPoolOp {
        fsid: FSID,
        name: "by-library".to_owned(),
        op: pool_op::CREATE,
        crush_rule: -1,
        ..MPoolOp::default()
    };
    model.world.send(session, &request);
    assert_eq!(model.world.take::<MPoolOpReply>(session).len(), 1);

    for name in ["by-command", "by-library"] {
        let pool = model.pool(name);
        assert_eq!(i32::from(pool.crush_rule), rule, "{name}");
        assert!(types::pool::flag::names(pool.flags).contains("nodelete,nopgchange,nosizechange"), "{name}");
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn config_set_calls_each_option_ignored_that_the_manual_does_not_describe() {
    let described: Vec<&str> = first_column(OPTIONS_PAGE).collect();
    let mut model = Model::new(0, 0);
    let mut accepted = 0;

    for option in types::options::all().filter(|option| option.kind != "debug") {
        let (code, answer) = model.try_run(json!({
            "prefix": "config set", "who": "client.nobody", "name": option.name, "value": option.default,
        }));
        if code != 0 {
            continue;
        }
        accepted += 1;
        let is_called_ignored = answer.starts_with("loligo ignores");
        assert_eq!(is_called_ignored, !described.contains(&option.name), "{}: {answer}", option.name);

        model.run(json!({"prefix": "config rm", "who": "client.nobody", "name": option.name}));
    }

    assert!(accepted > 1500, "only {accepted} options take their default");
}

#[test]
fn config_set_calls_a_managers_option_ignored_that_stocks_table_lacks() {
    let mut model = Model::new(0, 0);
    for name in ["mgr/dashboard/ssl", "mgr/balancer/activ", "mgr/prometheus/x/server_port"] {
        let (code, answer) =
            model.try_run(json!({"prefix": "config set", "who": "mgr", "name": name, "value": "1"}));
        assert_eq!(code, 0, "{name}");
        assert!(answer.starts_with(&format!("loligo ignores {name}")), "{name}: {answer}");
    }
}

#[test]
fn a_faked_deletion_renames_the_pool() {
    let mut model = cluster(false);
    model.configure("mon", "mon_fake_pool_delete", true);
    let delete =
        |name: &str, flag: &str| json!({"prefix": "osd pool rm", "pool": name, "pool2": name, flag: true});

    model.run(delete(POOL, "yes_i_really_really_mean_it"));
    let renamed = format!("{POOL}.1.DELETED");
    assert_eq!(model.json(Role::Mon, "osd pool ls")[0]["pool_name"], renamed);

    model.run(delete(&renamed, "yes_i_really_really_mean_it_not_faking"));
    assert_eq!(model.json(Role::Mon, "osd pool ls"), json!([]));
}
