//! Stock's own encoded maps: decode, encode again, equal bytes; and full(N-1) + inc(N) = full(N).
//!
//! Fixtures are in `tests/golden/osdmap` (from a 16.2.15 cluster: `full.N`, `inc.N`). `LOLIGO_CORPUS` may
//! name a directory with the `OSDMap` and `OSDMap::Incremental` corpora, and `LOLIGO_OSDMAPS` one with more
//! of `full.N`, `inc.N`.

use bytes::Bytes;
use denc::{DencError, Features};
use std::collections::BTreeMap;
use std::path::Path;
use types::shard_set::ShardSet;
use types::{OsdId, OsdMap, OsdMapIncremental, Release, features};

const STOCK: Features = Features(types::features::PACIFIC);

fn files(dir: &Path) -> Vec<(String, Bytes)> {
    let mut out: Vec<_> = std::fs::read_dir(dir)
        .unwrap_or_else(|e| panic!("{}: {e}", dir.display()))
        .map(|f| f.unwrap())
        .map(|f| (f.file_name().into_string().unwrap(), Bytes::from(std::fs::read(f.path()).unwrap())))
        .collect();
    out.sort();
    out
}

fn first_difference(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).position(|(a, b)| a != b).unwrap_or(a.len().min(b.len()))
}

fn check_chain(dir: &Path) {
    let all: BTreeMap<String, Bytes> = files(dir).into_iter().collect();
    let mut chained = 0;
    for (name, bytes) in &all {
        if let Some(n) = name.strip_prefix("full.") {
            let map: OsdMap = denc::from_bytes_exact(bytes).unwrap_or_else(|e| panic!("{name}: {e}"));
            let again = map.stored_bytes();
            assert!(again == *bytes, "{name}: differs at {}", first_difference(&again, bytes));
            assert_eq!(map.epoch.0.to_string(), n);
        }

        if let Some(n) = name.strip_prefix("inc.") {
            let inc: OsdMapIncremental =
                denc::from_bytes_exact(bytes).unwrap_or_else(|e| panic!("{name}: {e}"));
            let features = Features(inc.encode_features);
            let again = denc::to_bytes(&inc, features);
            assert!(again == *bytes, "{name}: differs at {}", first_difference(&again, bytes));

            let n: u32 = n.parse().unwrap();
            let Some(full) = all.get(&format!("full.{n}")) else { continue };
            let before = match all.get(&format!("full.{}", n - 1)) {
                Some(b) => denc::from_bytes_exact::<OsdMap>(b).unwrap(),
                None if n == 1 => OsdMap::default(),
                None => continue,
            };

            let next = before.with_incremental(&inc).unwrap_or_else(|e| panic!("{name}: {e}"));
            let bytes = next.to_bytes(features);
            if bytes != *full {
                let want: OsdMap = denc::from_bytes_exact(full).unwrap();
                let got = format!("{next:#?}");
                let want = format!("{want:#?}");
                let lines = got.lines().zip(want.lines()).filter(|(a, b)| a != b).take(12);
                lines.for_each(|(a, b)| println!("ours {a}\nwant {b}"));
                panic!("full({n}) differs at {}", first_difference(&bytes, full));
            }

            assert_eq!(next.crc_for(features), inc.full_crc, "full_crc of inc {n}");
            chained += 1;
        }
    }

    assert!(chained > 0, "no pair in {}", dir.display());
    println!("{}: {} files, {chained} steps", dir.display(), all.len());
}

#[test]
fn stock_maps_encode_to_their_own_bytes_and_increments_lead_to_them() {
    check_chain(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/osdmap")));
    if let Some(dir) = std::env::var_os("LOLIGO_OSDMAPS") {
        check_chain(Path::new(&dir));
    }
}

#[test]
#[ignore = "prints a report on the corpus in LOLIGO_CORPUS"]
fn the_object_corpus_encodes_to_its_own_bytes() {
    let dir = std::env::var_os("LOLIGO_CORPUS").expect("LOLIGO_CORPUS names the corpus");
    for (name, bytes) in files(&Path::new(&dir).join("OSDMap")) {
        match denc::from_bytes_exact::<OsdMap>(&bytes) {
            Ok(map) => {
                let again = map.to_bytes(Features::ALL);
                let at = first_difference(&again, &bytes);
                println!(
                    "OSDMap {name}: {}",
                    if again == bytes { "same".into() } else { format!("differs at {at}") }
                );
            }
            Err(e @ DencError::TooOld { .. }) => println!("OSDMap {name}: {e}"),
            Err(e) => println!("OSDMap {name}: FAILED {e}"),
        }
    }

    for (name, bytes) in files(&Path::new(&dir).join("OSDMap::Incremental")) {
        match denc::from_bytes_exact::<OsdMapIncremental>(&bytes) {
            Ok(inc) => {
                let again = denc::to_bytes(&inc, Features(inc.encode_features));
                let at = first_difference(&again, &bytes);
                println!(
                    "Incremental {name}: {}",
                    if again == bytes { "same".into() } else { format!("differs at {at}") }
                );
            }
            Err(e) => println!("Incremental {name}: FAILED {e}"),
        }
    }
}

/// Found by the fuzzer: a small incremental must not make a map of a hundred MiB.
#[test]
fn more_osds_than_a_cluster_can_have_are_refused() {
    let mut map = types::osdmap::OsdMap::default();
    let mut inc = types::osdmap::OsdMapIncremental::after(&map, types::Utime::ZERO);
    inc.new_max_osd = Some(types::osdmap::OSDS_MAX + 1);
    assert!(map.apply_incremental(&inc).is_err());
}

const TENTACLE_MAPS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/osdmap-tentacle");

fn last_tentacle_map() -> OsdMap {
    let full = files(Path::new(TENTACLE_MAPS)).into_iter().filter(|(name, _)| name.starts_with("full."));
    full.map(|(_, bytes)| denc::from_bytes::<OsdMap>(&bytes).unwrap()).max_by_key(|map| map.epoch).unwrap()
}

#[test]
fn maps_of_ceph_20_encode_to_their_own_bytes() {
    check_chain(Path::new(TENTACLE_MAPS));

    let required = Features(last_tentacle_map().required_features());
    assert!(required.has(features::UPMAP_PRIMARY | features::CRUSH_MSR));
}

#[test]
fn reused_bits_do_not_bring_an_old_peer_a_new_encoding() {
    const NAUTILUS: Features = Features(0x3ffd_dff8_ffec_ffff);
    const REEF: Features = Features(0x3f01_cfbf_fffd_ffff);
    const TENTACLE: Features = Features(0x3f07_cfff_fffd_ffff);
    assert_eq!(TENTACLE.0, features::SUPPORTED);

    let map = OsdMap { pg_upmap_primaries: Default::default(), ..last_tentacle_map() };
    for (peer, versions) in [(NAUTILUS, [9, 29]), (STOCK, [9, 29]), (REEF, [10, 29]), (TENTACLE, [10, 32])] {
        // The versions of the clients' part, and of the first pool.
        let bytes = map.bytes_for(peer);
        assert_eq!([bytes[6], bytes[60]], versions, "{peer:x?}");
    }

    for stored in [Features::ALL, Release::PACIFIC.map_features(&map)] {
        assert_eq!(map.to_bytes(stored), map.to_bytes(STOCK));
    }
}

#[test]
fn pg_temp_of_an_optimized_pool_lists_the_possible_primaries_first() {
    let mut map = last_tentacle_map();
    let pg = types::PgId::new(2, 0);
    map.pg_temp = BTreeMap::from([(pg, vec![OsdId::NONE, OsdId(2), OsdId(1)])]).into();

    let osds = map.pg_to_up_acting_osds(pg).unwrap();
    assert_eq!(osds.acting, [OsdId::NONE, OsdId(1), OsdId(2)]);
    assert_eq!(osds.acting_primary, Some(OsdId(2)));
    assert_eq!(map.pool(pg.pool).unwrap().pg_temp_of_acting(&osds.acting), map.pg_temp[&pg]);
}

proptest::proptest! {
    #[test]
    fn a_set_of_shards_survives_its_encoding(words: [u64; 2], shift in 0..64) {
        let set = ShardSet(words.map(|word| word >> shift));
        assert_eq!(denc::from_bytes_exact(&denc::to_bytes(&set, STOCK)), Ok(set));
    }
}
