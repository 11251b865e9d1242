//! The codes against stock's bytes, and against every kind of loss.

use ec::{Code, Profile, ProfileError, combine, mul_add};
use rng::Rng;

fn parse(text: &str) -> Result<Profile, ProfileError> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    Profile::parse(&pairs.map(|(key, value)| (key.into(), value.into())).collect())
}

/// Each code of `golden/parity.txt`, with stock's parity in hex.
fn recorded() -> impl Iterator<Item = (Code, &'static str)> {
    let lines = include_str!("golden/parity.txt").lines().map(|line| line.split_once(' ').unwrap());
    lines.map(|(profile, parity)| (Code::new(parse(profile).unwrap()), parity))
}

fn encode(code: &Code, data: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let rows: Vec<&[u8]> = (0..code.profile().m).map(|parity| code.parity_row(parity)).collect();
    combine(&data.iter().map(Vec::as_slice).collect::<Vec<_>>(), &rows, data[0].len())
}

fn random_shards(rng: &mut Rng, count: usize) -> Vec<Vec<u8>> {
    let mut shards = vec![vec![0; 150]; count];
    shards.iter_mut().for_each(|shard| rng.fill(shard));
    shards
}

#[test]
fn parity_equals_stocks() {
    assert_eq!(recorded().count(), 45);
    for (code, expected) in recorded() {
        let k = code.profile().k;
        let shard = |i: usize| {
            let pattern = (0..16).map(|at| (37 * i + 101 * at + 200) as u8);
            (0..k).map(|at| u8::from(at == i)).chain(pattern).collect()
        };
        let hex = |shard: &Vec<u8>| shard.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let parity = encode(&code, &(0..k).map(shard).collect::<Vec<_>>());
        assert_eq!(parity.iter().map(hex).collect::<Vec<_>>().join(" "), expected, "{:?}", code.profile());
    }
}

#[test]
fn any_m_losses_decode() {
    let rng = &mut Rng::stream(1, 0);
    for (code, _) in recorded() {
        let Profile { k, m, .. } = code.profile();
        let mut shards = random_shards(rng, k);
        shards.extend(encode(&code, &shards));

        // All choices of k survivors if there are few; otherwise some, in any order.
        let choices: Vec<Vec<usize>> = if k + m <= 12 {
            let masks = (0u32..1 << (k + m)).filter(|mask| mask.count_ones() as usize == k);
            masks.map(|mask| (0..k + m).filter(|at| mask >> at & 1 == 1).collect()).collect()
        } else {
            let mut choose = || {
                let mut left: Vec<usize> = (0..k + m).collect();
                (0..k).map(|_| left.swap_remove(rng.index(left.len()))).collect()
            };
            (0..500 / k).map(|_| choose()).collect()
        };

        for sources in choices {
            let inputs: Vec<&[u8]> = sources.iter().map(|at| &shards[*at][..]).collect();
            for target in (0..k + m).filter(|at| !sources[1..].contains(at)) {
                let rebuilt = combine(&inputs, &[code.weights(target, &sources)], 150);
                assert!(rebuilt[0] == shards[target], "{:?}: {target} from {sources:?}", code.profile());
            }
        }
    }
}

#[test]
fn a_delta_updates_parity() {
    let rng = &mut Rng::stream(2, 0);
    for (code, _) in recorded() {
        let mut data = random_shards(rng, code.profile().k);
        let mut parity = encode(&code, &data);
        let changed = rng.index(data.len());
        let delta = random_shards(rng, 1).remove(0);
        mul_add(&mut data[changed], &delta, 1);
        for (row, shard) in parity.iter_mut().enumerate() {
            mul_add(shard, &delta, code.parity_row(row)[changed]);
        }
        assert!(parity == encode(&code, &data), "{:?}", code.profile());
    }
}

#[test]
fn other_codes_are_refused_by_name() {
    for (change, cause) in [
        ("plugin=clay", "plugin=clay"),
        ("technique=cauchy", "technique=cauchy"),
        ("technique=cauchy_good", "technique=cauchy_good"),
        ("w=16", "w=16"),
        ("mapping=_DD_DD", "mapping=_DD_DD"),
        ("k=1", "k=1"),
        ("m=-1", "m=-1"),
        ("k=126", "k+m=128"),
        ("k=18446744073709551615", "k+m="),
        ("plugin=isa,k=33", "up to 32"),
        ("plugin=isa,k=22,m=4", "up to 21"),
        ("plugin=isa,m=5", "up to 3"),
    ] {
        let error = parse(&format!("plugin=jerasure,k=4,m=2,{change}")).unwrap_err().to_string();
        assert!(error.contains(cause), "{change}: {error}");
    }
}
