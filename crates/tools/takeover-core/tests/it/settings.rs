//! Each setting of a pool reaches its successor, or is named.

use serde_json::Value;
use takeover_core::{PoolKind, settings};
use types::PgPool;
use types::pool::{PoolOpt, autoscale, flag, opt};

fn blank() -> PgPool {
    PgPool { pg_autoscale_mode: autoscale::OFF, ..PgPool::default() }
}

/// All that is done or said about a pool whose successor is blank.
fn mentions(old: &PgPool) -> String {
    let commands = [
        settings::copy("p", PoolKind::Objects, old, &blank()),
        settings::overwrites("p", old, &blank()).into_iter().collect(),
        settings::limits("p", old, &blank()),
    ];
    let note = settings::left_behind("p", old).map(|note| note.text).unwrap_or_default();
    format!("{} {note}", Value::from(commands.concat()))
}

#[test]
fn each_option_is_carried_or_named() {
    let unknown = ["option number 24"];
    for (key, name) in (0..).zip(opt::NAMES.iter().chain(&unknown)) {
        let mut old = blank();
        old.opts.0.insert(key, PoolOpt::Int(7));
        assert!(mentions(&old).contains(name), "{name}");
    }
}

#[test]
fn each_flag_that_an_operator_sets_is_carried_or_named() {
    let states = flag::FULL | flag::FULL_QUOTA | flag::NEARFULL | flag::BACKFILLFULL | flag::CREATING;
    let of_the_data = flag::SELFMANAGED_SNAPS | flag::POOL_SNAPS | flag::INCOMPLETE_CLONES | flag::HASHPSPOOL;
    let refused = flag::EIO | flag::CRIMSON;
    for (bit, name) in flag::NAMES.iter().enumerate() {
        let flags = (1 << bit) & !(states | of_the_data | refused);
        assert_eq!(mentions(&PgPool { flags, ..blank() }).contains(name), flags != 0, "{name}");
    }
}

#[test]
fn nothing_is_done_to_a_successor_that_is_equal() {
    let mut pool = PgPool { size: 2, min_size: 1, quota_max_bytes: 5, flags: flag::BULK, ..blank() };
    pool.opts.0.insert(opt::COMPRESSION_MODE, PoolOpt::Str("force".into()));
    pool.application_metadata.insert("own".into(), [("key".into(), "value".into())].into());
    assert_eq!(settings::copy("p", PoolKind::Objects, &pool, &blank()).len(), 6);

    assert_eq!(settings::copy("p", PoolKind::Objects, &pool, &pool), [Value::Null; 0]);
    assert_eq!(settings::limits("p", &pool, &pool), [Value::Null; 0]);
}

#[test]
fn a_small_metadata_pool_is_not_given_a_minimum_that_the_monitors_refuse() {
    let new = PgPool { pg_num: 4, ..blank() };
    let mut old = new.clone();
    old.opts.0.insert(opt::PG_NUM_MIN, PoolOpt::Int(16));
    assert_eq!(settings::copy("p", PoolKind::FileSystem, &old, &new), [Value::Null; 0]);
}

#[test]
fn a_roll_back_names_what_was_set_on_the_successor() {
    let old = PgPool { size: 3, min_size: 2, quota_max_bytes: 5, ..blank() };
    let unlimited = PgPool { quota_max_bytes: 0, ..old.clone() };
    assert_eq!(settings::lost_by_roll_back("p", &old, &unlimited), None);

    let changed = PgPool { min_size: 1, quota_max_objects: 9, ..old.clone() };
    let text = settings::lost_by_roll_back("p", &old, &changed).unwrap().text;
    assert!(text.ends_with(": min_size, max_objects."), "{text}");
}
