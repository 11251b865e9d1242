//! The autoscaler: its advice, its modes, and that it makes no storm.

use crate::levels::upgrade_monitor;
use crate::pg_model::{Model, OBJECT_BYTES, OSD_BYTES};
use mon_core::Role;
use mon_core::testing::World;
use serde_json::json;

impl Model {
    /// One round of the autoscaler, on fresh reports.
    fn minute(&mut self) {
        self.round();
        self.world.advance(60);
    }

    /// Objects that fill this share of the space, in three copies.
    fn filling(&self, share: f64) -> u64 {
        (share * (self.sessions.len() as u64 * OSD_BYTES / OBJECT_BYTES / 3) as f64) as u64
    }

    fn target(&self, name: &str) -> u32 {
        self.pool(name).pg_num_target
    }

    fn warning(&mut self, code: &str) -> Option<String> {
        Some(self.json(Role::Mon, "health")["checks"][code]["detail"][0]["message"].as_str()?.to_owned())
    }
}

/// No OSD is marked down or out for its silence while minutes pass.
fn model(seed: u64, osds: i32) -> Model {
    let mut m = Model::new(seed, osds);
    m.configure("mon", "mon_osd_report_timeout", 1_000_000);
    m.run(json!({"prefix": "osd set", "key": "noout"}));
    m
}

#[test]
fn the_advice_is_stocks() {
    let mut m = model(0, 30);
    for (name, share) in
        [("used", 0.1), ("bytes", 0.0), ("ratio", 0.0), ("biased", 0.05), ("bulk", 0.0), ("tiny", 0.0)]
    {
        m.create(name, 4, m.filling(share));
    }

    m.set("bytes", "target_size_bytes", "7T");
    m.set("ratio", "target_size_ratio", 2);
    m.set("biased", "pg_autoscale_bias", 40);
    m.set("biased", "pg_num_max", 256);
    m.set("bulk", "bulk", true);
    m.set("tiny", "pg_num_min", 2);

    let status = m.json(Role::Mgr, "osd pool autoscale-status");
    let row =
        |r: &serde_json::Value| format!("{} {} {}", r["pool_name"], r["pg_num_final"], r["would_adjust"]);
    let rows: Vec<String> = status.as_array().expect("rows").iter().map(row).collect();

    // Of 3,000 copies: 10 % of all, 70 % of 2,700, 30 % of 810, 5 % of 567, and the last 539.
    let expected = [
        "used 128 true",
        "bytes 512 true",
        "ratio 64 true",
        "biased 256 true",
        "tiny 2 false",
        "bulk 128 true",
    ];
    assert_eq!(rows.join(",").replace('"', ""), expected.join(","));
}

#[test]
fn a_new_pool_is_scaled_and_the_other_modes_only_warn_or_keep_still() {
    let mut m = model(0, 4);
    for name in ["on", "warn", "off"] {
        m.create(name, 8, 0);
    }

    m.set("warn", "pg_autoscale_mode", "warn");
    m.set("off", "pg_autoscale_mode", "off");
    m.minute();
    assert_eq!(["on", "warn", "off"].map(|name| m.target(name)), [32, 8, 8]);
    assert_eq!(m.warning("POOL_TOO_FEW_PGS").unwrap(), "Pool warn has 8 placement groups, should have 32");

    let event = &m.json(Role::Mgr, "progress json")["events"][0];
    assert_eq!(event["message"], "PG autoscaler increasing pool 1 PGs from 8 to 32");
    m.set("off", "target_size_bytes", "2T");
    m.set("warn", "target_size_bytes", "1G");
    m.set("warn", "target_size_ratio", 1);
    m.minute();
    assert!(m.warning("POOL_TARGET_SIZE_BYTES_OVERCOMMITTED").unwrap().contains("by 1.500x due to"));
    assert!(m.warning("POOL_HAS_TARGET_SIZE_BYTES_AND_RATIO").unwrap().starts_with("Pool warn has"));
}

#[test]
fn noautoscale_holds_for_all_pools_and_new_ones() {
    let mut m = model(0, 3);
    let run = |m: &mut Model, verb: &str| {
        m.world.command(Role::Mgr, &json!({"prefix": format!("osd pool {verb} noautoscale")}).to_string()).1
    };
    m.create("old", 8, 0);
    assert_eq!(run(&mut m, "set"), "noautoscale is set, all pools now have autoscale off");

    m.create("new", 8, 0);
    m.minute();
    assert_eq!(
        (m.target("old"), m.target("new"), run(&mut m, "get")),
        (8, 8, "noautoscale is on".to_owned())
    );
    assert_eq!(run(&mut m, "unset"), "noautoscale is unset, all pools now have autoscale on");

    m.minute();
    assert_eq!((m.target("old"), m.target("new")), (32, 32));
}

#[test]
fn a_mode_on_from_before_finalizing_only_warns_until_it_is_set_again() {
    let mut m = model(0, 3);
    m.create("p", 8, 0);
    let mut disk = m.world.disk;
    let objects = m.objects;
    disk.remove(replica::level::KEY);

    let mut m = Model::on(World::open_disk(disk), 0, 3);
    m.objects = objects;
    m.minute();
    upgrade_monitor(&mut m.world);
    m.run(json!({"prefix": "format-level finalize"}));
    m.minute();
    assert_eq!((m.target("p"), m.pool("p").pg_autoscale_mode), (8, types::pool::autoscale::ON));
    assert!(m.warning("POOL_TOO_FEW_PGS").is_some());

    m.set("p", "pg_autoscale_mode", "on");
    m.minute();
    assert_eq!(m.target("p"), 32);
}

#[test]
fn a_pool_shrinks_only_on_advice_that_has_stood_for_ten_rounds() {
    let mut m = model(0, 6);
    let pool = m.create("p", 128, 0);
    for share in [0.0, 0.0, 0.0, 0.0, 0.0, 0.5, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0, 0.0] {
        m.objects.insert(pool, m.filling(share));
        m.minute();
        assert_eq!(m.target("p"), 128);
    }

    m.minute();
    assert_eq!(m.target("p"), 32);
}

#[test]
#[ignore = "slow: CI runs it"]
fn targets_never_flap_nor_pass_the_limit_nor_change_while_degraded() {
    let mut changes = 0;
    for seed in 0..24 {
        let mut m = model(seed, 4 + seed as i32 % 5);
        let limit = m.rng.range(70, 150);
        m.configure("global", "mon_max_pg_per_osd", limit);

        let pools = ["a", "b", "c"];
        let mut shares = Vec::new();
        for name in pools {
            let pg_num = *m.rng.pick(&[4, 8, 16]);
            let bias = m.rng.range(1, 4);
            let bulk = m.rng.one_in(3);
            m.create(name, pg_num, 0);
            m.set(name, "pg_autoscale_bias", bias);
            m.set(name, "bulk", bulk);
            shares.push(m.rng.range(0, 25) as f64 / 100.0);
        }

        let mut history = vec![pools.map(|name| m.target(name))];
        for minute in 0..16 {
            // Use wavers by a fifth around a level.
            for (name, share) in pools.iter().zip(&shares) {
                let share = share * m.rng.range(80, 120) as f64 / 100.0;
                m.objects.insert(m.id(name), m.filling(share));
            }

            let stopped = m.rng.one_in(if minute < 3 { 2 } else { 12 }).then(|| m.rng.index(4));
            stopped.inspect(|osd| m.stop(*osd));
            m.minute();

            let before = history[history.len() - 1];
            let now = pools.map(|name| m.target(name));
            assert!(stopped.is_none() || now == before, "seed {seed}: changed while degraded");
            assert!(before.iter().zip(&now).all(|(a, b)| a <= b), "seed {seed}: {history:?} to {now:?}");

            let copies = u64::from(now.iter().sum::<u32>()) * 3;
            assert!(copies <= limit * m.sessions.len() as u64, "seed {seed}: {now:?}");
            stopped.inspect(|osd| m.start(*osd));
            changes += usize::from(now != before);
            history.push(now);
        }

        assert_eq!(m.world.lines.iter().find(|line| line.contains("refused")), None, "seed {seed}");
    }

    assert!(changes >= 24, "only {changes} changes were checked");
}
