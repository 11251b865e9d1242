//! Placement and new maps against stock: up and acting sets as `osdmaptool --test-map-pgs-dump-all` printed
//! them (golden), the same on random maps with the tool itself, and epoch 1 as `ceph-mon --mkfs` made it.
//!
//! `LOLIGO_OSDMAPS` may name a directory with more `full.N`.

use bytes::Bytes;
use denc::Features;
use rng::Rng;
use std::path::{Path, PathBuf};
use std::process::Command;
use types::osdmap::NewMap;
use types::{OsdId, OsdMap, OsdMapIncremental, PgId, PgPool, PoolId, Utime};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/osdmap");
const STOCK: Features = Features(types::features::PACIFIC);

fn load(path: &Path) -> OsdMap {
    denc::from_bytes_exact(&Bytes::from(std::fs::read(path).unwrap())).unwrap()
}

fn set(osds: &[OsdId], primary: Option<OsdId>) -> String {
    let list: Vec<String> = osds.iter().map(|o| o.0.to_string()).collect();
    format!("([{}], p{})", list.join(","), primary.map_or(-1, |p| p.0))
}

/// Checks every "PG raw (..) up (..) acting (..)" line; returns how many there are.
fn check_dump(map: &OsdMap, dump: &str, what: &str) -> usize {
    let mut n = 0;
    for line in dump.lines() {
        let Some((pg, rest)) = line.split_once([' ', '\t']) else { continue };
        let (Ok(pg), true) = (pg.parse::<PgId>(), rest.starts_with("raw (")) else { continue };
        let raw = map.pg_to_raw_osds(pg);
        let first = raw.iter().find(|o| **o != OsdId::NONE).copied();

        let u = map.pg_to_up_acting_osds(pg).unwrap();
        let got = format!(
            "raw {} up {} acting {}",
            set(&raw, first),
            set(&u.up, u.up_primary),
            set(&u.acting, u.acting_primary)
        );
        assert_eq!(got, rest, "{what} pg {pg}");
        n += 1;
    }

    n
}

fn dump_of(path: &Path) -> String {
    // The tool writes to its input.
    let copy = tempfile::NamedTempFile::new().unwrap();
    std::fs::copy(path, &copy).unwrap();
    let out = Command::new("osdmaptool").arg(copy.path()).arg("--test-map-pgs-dump-all").output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap()
}

#[test]
fn golden_placements_agree() {
    let map = load(&PathBuf::from(GOLDEN).join("full.65"));
    let dump =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/osdmap-65.placement"))
            .unwrap();
    assert!(check_dump(&map, &dump, "full.65") >= 16);
}

#[test]
#[ignore = "needs osdmaptool, and maps in LOLIGO_OSDMAPS"]
fn stored_maps_place_as_osdmaptool_does() {
    let dir = std::env::var_os("LOLIGO_OSDMAPS").expect("LOLIGO_OSDMAPS names the maps");

    let mut total = 0;
    for f in std::fs::read_dir(dir).unwrap().map(|f| f.unwrap()) {
        if f.file_name().to_str().unwrap().starts_with("full.") {
            total += check_dump(&load(&f.path()), &dump_of(&f.path()), &format!("{:?}", f.path()));
        }
    }

    println!("{total} placements agree");
}

fn random_map(seed: u64) -> OsdMap {
    let mut d = Rng::new(seed);
    let n = 6 + d.below(20) as i32;
    let mut map = NewMap::new(types::Fsid([7; 16]), Utime::from_secs(1_700_000_000)).build();
    let mut crush = (*map.crush).clone();
    let hosts = 3 + d.below(4);
    for osd in 0..n {
        let loc =
            [("host".to_owned(), format!("h{}", d.below(hosts))), ("root".to_owned(), "default".to_owned())];
        let weight = 0x4000 + d.below(0x30000) as u32;
        crush.insert_item(osd, weight, &format!("osd.{osd}"), &loc.into()).unwrap();
        crush.set_device_class(osd, if d.below(2) == 0 { "hdd" } else { "ssd" }).unwrap();
    }

    crush.add_simple_rule("ec", "default", "osd", None, crush::RuleMode::Indep).unwrap();
    let class = crush.class_name.values().next().unwrap().clone();
    crush.add_simple_rule("class", "default", "osd", Some(&class), crush::RuleMode::Firstn).unwrap();

    let mut inc = OsdMapIncremental::after(&map, Utime::from_secs(1_700_000_100));
    inc.new_max_osd = Some(n);
    inc.crush = denc::to_bytes(&crush, STOCK);

    for osd in (0..n).map(OsdId) {
        let state = if d.below(8) == 0 { 1 } else { 3 };
        inc.new_state.insert(osd, if d.below(12) == 0 { 2 } else { state });
        inc.new_weight.insert(osd, [0x10000, 0x10000, 0x9000, 0][d.below(4) as usize]);
        if d.below(3) == 0 {
            inc.new_primary_affinity.insert(osd, d.below(0x10001) as u32);
        }
    }

    for (id, rule) in [(1i64, 0u8), (2, 1), (3, 2)] {
        let pg_num = 1 + d.below(40) as u32;
        let pool = PgPool {
            kind: if rule == 1 { types::PoolType::Erasure } else { types::PoolType::Replicated },
            size: 3 + d.below(3) as u8,
            min_size: 2,
            crush_rule: rule,
            object_hash: 2,
            pg_num,
            pgp_num: pg_num - d.below(2) as u32 * (pg_num / 3),
            pg_num_target: pg_num,
            pgp_num_target: pg_num,
            pg_num_pending: pg_num,
            flags: types::pool::flag::HASHPSPOOL * d.below(2),
            ..PgPool::default()
        };
        inc.new_pools.insert(PoolId(id), pool);
        inc.new_pool_names.insert(PoolId(id), format!("p{id}"));

        let some = |d: &mut Rng| OsdId(d.below(n as u64) as i32);
        for seed in 0..pg_num.min(6) {
            let pg = PgId::new(id, seed);
            match d.below(5) {
                0 => drop(inc.new_pg_temp.insert(pg, vec![some(&mut d), some(&mut d)])),
                1 => drop(inc.new_primary_temp.insert(pg, some(&mut d))),
                2 => drop(inc.new_pg_upmap.insert(pg, vec![some(&mut d), some(&mut d), some(&mut d)])),
                3 => drop(
                    inc.new_pg_upmap_items
                        .insert(pg, vec![(some(&mut d), some(&mut d)), (some(&mut d), some(&mut d))]),
                ),
                _ => {}
            }
        }
    }

    inc.new_pool_max = Some(3);
    map = map.set_full_crc(&mut inc, STOCK).unwrap();
    map
}

#[test]
#[ignore = "needs stock's osdmaptool"]
fn random_maps_place_as_osdmaptool_does() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut total = 0;
    for seed in 0..40 {
        let map = random_map(seed);
        std::fs::write(&file, map.to_bytes(STOCK)).unwrap();
        total += check_dump(&map, &dump_of(file.path()), &format!("seed {seed}"));
    }

    println!("{total} placements agree");
    assert!(total > 500);
}

#[test]
fn required_features_are_what_stock_servers_ask_for() {
    let mut map = load(&PathBuf::from(GOLDEN).join("full.1"));
    // Without MSG_ADDR2 (the messenger's) and, until there is a pool, OSDHASHPSPOOL.
    assert_eq!(map.required_features(), 0x0401_0200_0204_0000);
    let pool = PgPool { flags: types::pool::flag::HASHPSPOOL, pg_num: 1, ..PgPool::default() };
    map.pools = std::sync::Arc::new([(PoolId(1), pool.into())].into());
    assert_eq!(map.required_features(), 0x0401_0200_4204_0000);
}

#[test]
fn a_new_cluster_starts_with_stocks_map() {
    let stock = load(&PathBuf::from(GOLDEN).join("full.1"));
    let mut new = NewMap::new(stock.fsid, stock.created);
    new.chooseleaf_type = 0;

    let ours = NewMap { ..new }.build();
    assert_eq!(
        format!("{:#?}", OsdMap { modified: stock.modified, crc: stock.crc, ..ours }),
        format!("{stock:#?}")
    );
}

#[test]
fn truncated_and_spoiled_maps_are_errors_not_panics() {
    let bytes = std::fs::read(PathBuf::from(GOLDEN).join("full.65")).unwrap();
    let inc = std::fs::read(PathBuf::from(GOLDEN).join("inc.65")).unwrap();
    for data in [&bytes, &inc] {
        for n in 0..data.len() {
            let cut = Bytes::copy_from_slice(&data[..n]);
            assert!(denc::from_bytes::<OsdMap>(&cut).is_err());
            assert!(denc::from_bytes::<OsdMapIncremental>(&cut).is_err());
        }

        let mut d = Rng::new(3);
        for _ in 0..2_000 {
            let mut bad = data.clone();
            for _ in 0..=d.below(3) {
                let at = d.below(bad.len() as u64) as usize;
                bad[at] = d.below(256) as u8;
            }
            types::osdmap::fuzz_osdmap(&bad);
            types::osdmap::fuzz_incremental(&bad);
        }
    }
}

#[test]
fn an_upmapped_primary_changes_places_with_the_first_osd() {
    let with_replicas = |map: OsdMap| {
        let pgs =
            map.pools.iter().filter(|(_, pool)| pool.can_shift_osds()).map(|(id, _)| PgId::new(id.0, 0));
        let (pg, osds) = pgs.map(|pg| (pg, map.pg_to_raw_upmap(pg))).find(|(_, osds)| osds.len() > 1)?;
        Some((map, pg, osds))
    };

    let (map, pg, mut osds) = (1..100).map(random_map).find_map(with_replicas).unwrap();
    let features = denc::Features(types::features::PACIFIC);
    let mut inc = OsdMapIncremental::after(&map, Utime::ZERO);
    inc.new_pg_upmap_primary.insert(pg, osds[1]);

    let next = map.with_incremental(&denc::from_bytes(&denc::to_bytes(&inc, features)).unwrap()).unwrap();
    let next: OsdMap = denc::from_bytes(&next.to_bytes(features)).unwrap();
    osds.swap(0, 1);
    assert_eq!(next.pg_to_raw_upmap(pg), osds);

    let mut inc = OsdMapIncremental::after(&next, Utime::ZERO);
    inc.old_pg_upmap_primary.insert(pg);
    assert_eq!(next.with_incremental(&inc).unwrap().pg_to_raw_upmap(pg), map.pg_to_raw_upmap(pg));
}
