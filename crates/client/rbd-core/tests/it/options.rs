//! Each option that `rbd config` accepts has an effect, or the manual says that it is ignored.

use crate::fake_cluster::FakeCluster;
use crate::mirror::Sites;
use rbd_core::mirror::ImageMode;
use rbd_core::{Create, Image, Open, Settings, directory, metadata, names, overrides, removal};
use types::options::{self, Opt};

const MANUAL: &str = include_str!("../../../../../docs/reference/rbd-options.md");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Level {
    Global,
    Pool,
    Image,
}

/// The cell "Effect at" of the one row of the manual that has an option, by its name or by a pattern.
fn row_of(name: &str) -> &'static str {
    let matches =
        |pattern: &str| pattern == name || pattern.strip_suffix('*').is_some_and(|p| name.starts_with(p));
    let rows: Vec<&str> = MANUAL
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split_once(" | "))
        .filter(|(names, _)| names.split('`').any(matches))
        .filter_map(|(_, rest)| rest.split(" | ").next())
        .collect();
    assert_eq!(rows.len(), 1, "rows for {name}");
    rows[0]
}

fn levels(option: &Opt) -> Vec<Level> {
    let is_accepted = |in_image| overrides::options(in_image).iter().any(|o| o.name == option.name);
    let all = [(Level::Global, true), (Level::Pool, is_accepted(false)), (Level::Image, is_accepted(true))];
    all.into_iter().filter_map(|(level, is_accepted)| is_accepted.then_some(level)).collect()
}

/// A value that is not the default.
fn other_value(option: &Opt) -> &'static str {
    match (option.name, option.default) {
        ("rbd_cache_policy", _) => "writethrough",
        ("rbd_compression_hint", _) => "compressible",
        ("rbd_mirroring_max_mirroring_snapshots", _) => "3",
        (_, "true") => "false",
        (_, "false") => "true",
        _ => "8192",
    }
}

/// Sets an option for the image `i`.
fn set(cluster: &FakeCluster, level: Level, name: &str, value: &str) {
    let pool = cluster.pool();
    let object = match level {
        Level::Global => return cluster.set_option(name, value),
        Level::Pool => names::INFO.to_owned(),
        Level::Image => names::header(&cluster.run(directory::id_of(&pool, "i")).unwrap()),
    };

    cluster
        .run(metadata::set(&pool, &object, &format!("{}{name}", overrides::PREFIX), value.as_bytes()))
        .unwrap();
}

/// What an image shows of its options during its life.
#[derive(Debug, PartialEq)]
struct Observed {
    settings: Settings,
    mirror_snapshots: usize,
    /// The seconds for which the trash protects the removed image, if it is there.
    protection: Option<u32>,
    protection_of_copy: Option<u32>,
}

fn protection(cluster: &FakeCluster) -> Option<u32> {
    let entry = cluster.run(directory::trash(&cluster.pool())).unwrap().into_values().next()?;
    Some(entry.deferment_end_time.sec - entry.deletion_time.sec)
}

fn observe(level: Level, changes: &[(&str, &str)]) -> Observed {
    let mut sites = Sites::new(1);
    sites.on(0, async |pool| directory::create(&pool, "i", 4096, &Create::default()).await.unwrap());
    sites.image(0, "i", async |image| image.mirror_enable(ImageMode::Snapshot).await.unwrap());
    sites.settle(1);
    for cluster in &sites.0 {
        changes.iter().for_each(|(name, value)| set(cluster, level, name, value));
    }

    let (settings, mirror_snapshots) = sites.on(0, async |pool| {
        let image = Image::open(&pool, "i", &Open::default()).await.unwrap();
        for _ in 0..5 {
            image.mirror_snapshot().await.unwrap();
        }
        let observed = (Settings::clone(&image.settings()), image.header().mirror_snaps().len());
        image.close().await.unwrap();
        observed
    });
    sites.on(0, async |pool| removal::remove(&pool, "i", |_, _| ()).await.unwrap());
    sites.settle(1);

    Observed {
        settings,
        mirror_snapshots,
        protection: protection(&sites.0[0]),
        protection_of_copy: protection(&sites.0[1]),
    }
}

fn all_options() -> impl Iterator<Item = Opt> {
    options::all().filter(|option| option.name.starts_with("rbd_"))
}

#[test]
fn each_option_has_an_effect_at_each_level_that_accepts_it() {
    for option in all_options() {
        // Commands and the daemon read the global ones. `tests/integration/rbd/test_options.py` has those
        // for new images.
        if ["ignored", "global"].contains(&row_of(option.name)) || option.name.starts_with("rbd_default_") {
            continue;
        }

        let mut changes = Vec::new();
        if option.name == "rbd_move_to_trash_on_remove_expire_seconds" {
            changes.push(("rbd_move_to_trash_on_remove", "true"));
        }
        let before = observe(Level::Global, &changes);

        changes.push((option.name, other_value(&option)));
        for level in levels(&option) {
            assert_ne!(observe(level, &changes), before, "{} at the level {level:?}", option.name);
        }
    }
}

#[test]
fn the_options_that_the_manual_calls_ignored_change_nothing() {
    let ignored = all_options().filter(|option| row_of(option.name) == "ignored");
    let changes: Vec<_> = ignored.map(|option| (option.name, other_value(&option))).collect();
    assert_eq!(observe(Level::Global, &changes), observe(Level::Global, &[]));
}
