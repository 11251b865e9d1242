//! The fuzz targets over recorded handshakes: cut, changed and extended, from a fixed seed; and over noise.

use crate::common::*;
use msgr::fuzz;
use rng::Rng;
use std::time::Duration;
use types::{EntityName, EntityType};

fn mutate(seed: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut v = seed.to_vec();
    for _ in 0..rng.index(6) {
        match rng.index(4) {
            0 => v.truncate(rng.index(v.len() + 1)),
            1 if !v.is_empty() => {
                let at = rng.index(v.len());
                v[at] = rng.next_u64() as u8;
            }
            2 => {
                let at = rng.index(v.len() + 1);
                v.insert(at, rng.next_u64() as u8);
            }
            _ => v.extend((0..rng.index(60)).map(|i| i as u8)),
        }
    }

    v
}

#[test]
fn nothing_panics_on_mutated_handshakes_and_noise() {
    let mut seeds: Vec<Vec<u8>> = vec![Vec::new()];
    for kind in [EntityType::OSD, EntityType::CLIENT] {
        let mut p = Pair::new(EntityName::new(kind, 5), EntityName::new(EntityType::OSD, 1), AuthKind::None);
        let s = p.connect(0);
        (0..4).for_each(|n| p.send(0, s, msg(n)));
        p.settle(Duration::from_secs(1));
        seeds.extend(p.links.iter().flat_map(|l| l.all.clone()));
    }

    let mut v1 = vec![0];
    v1.extend_from_slice(b"ceph v027");
    v1.extend_from_slice(&[0; 136]);

    let mut connect = [0u8; 33];
    connect[..8].copy_from_slice(&types::features::SUPPORTED.to_le_bytes());
    connect[8] = 8;
    connect[20] = 15;
    v1.extend_from_slice(&connect);
    v1.extend_from_slice(&[0; 8]);
    v1.extend_from_slice(&[14, 1, 2, 3, 4, 5, 6, 7, 8]);
    seeds.push(v1);

    let mut rng = Rng::new(42);
    for _ in 0..4000 {
        let seed = &seeds[rng.index(seeds.len())];
        let bytes = mutate(seed, &mut rng);
        fuzz::fuzz_v2_server(&bytes);
        fuzz::fuzz_v2_client(&bytes);
        fuzz::fuzz_v1_server(&bytes);
        fuzz::fuzz_v1_client(&bytes);
        fuzz::fuzz_frames(&bytes);
    }
}
