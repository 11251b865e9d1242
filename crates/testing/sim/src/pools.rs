//! The pools of a run: replicated, or erasure coded with a profile that the seed draws.

use crate::world::{Inject, Options, World};
use dice::Dice;
use ec::{Code, Matrix, Profile};

/// With 4+1 and 5+2, a small write changes parity by its delta.
const PROFILES: [(usize, usize); 6] = [(2, 1), (2, 2), (3, 2), (4, 1), (4, 2), (5, 2)];
const MATRICES: [(Matrix, &str); 2] = [
    (Matrix::JerasureVandermonde, r#""plugin=jerasure","technique=reed_sol_van""#),
    (Matrix::IsaCauchy, r#""plugin=isa","technique=cauchy""#),
];

/// What all pools of a run have in common.
#[derive(Clone, Copy)]
pub struct Redundancy {
    /// `None` for replicas.
    pub profile: Option<Profile>,
    /// Copies or shards.
    pub size: usize,
    /// The fewest that serve.
    pub min_size: usize,
}

impl Redundancy {
    /// Three replicas, unless the options ask for shards.
    pub fn new(seed: u64, opts: &Options) -> Redundancy {
        if !opts.erasure && !matches!(opts.inject, Some(Inject::Shards(_))) {
            return Redundancy { profile: None, size: 3, min_size: 2 };
        }
        let mut rng = Dice::stream(seed, 60);
        let (&(k, m), &(matrix, _)) = (rng.pick(&PROFILES), rng.pick(&MATRICES));
        let min_size = k + usize::from(m > 1 && rng.chance(800));
        Redundancy { profile: Some(Profile { k, m, matrix }), size: k + m, min_size }
    }
    /// The copies of an object that may be lost.
    pub fn spare(&self) -> usize {
        self.profile.map_or(self.size - 1, |profile| profile.m)
    }
    /// True when the parity among an object's shards fits their data.
    pub fn has_right_parity(&self, shards: &[&[u8]]) -> bool {
        let Some(profile) = self.profile else { return true };
        let (code, (data, parity)) = (Code::new(profile), shards.split_at(profile.k));
        let rows: Vec<&[u8]> = (0..profile.m).map(|row| code.parity_row(row)).collect();
        ec::combine(data, &rows, data[0].len()) == parity
    }
}

impl World {
    pub(crate) fn create_pool(&mut self, name: &str, pg_num: u32) {
        let create =
            format!(r#""prefix":"osd pool create","pool":"{name}","pg_num":{pg_num},"pgp_num":{pg_num}"#);
        let Redundancy { profile, size, min_size } = self.redundancy;
        if let Some(Profile { k, m, matrix }) = profile {
            let (_, plugin) = MATRICES.iter().find(|(known, _)| *known == matrix).expect("drawn from these");
            let profile = format!(r#""k={k}","m={m}",{plugin}"#);
            self.command(format!(
                r#"{{"prefix":"osd erasure-code-profile set","name":"p","profile":[{profile}]}}"#
            ));
            self.command(format!(r#"{{{create},"pool_type":"erasure","erasure_code_profile":"p"}}"#));
            self.set_pool(name, "allow_ec_overwrites", true);
        } else {
            self.command(format!("{{{create}}}"));
            self.set_pool(name, "size", size);
        }
        self.set_pool(name, "min_size", min_size);
    }

    pub(crate) fn set_pool(&mut self, name: &str, var: &str, value: impl std::fmt::Display) {
        self.command(format!(r#"{{"prefix":"osd pool set","pool":"{name}","var":"{var}","val":"{value}"}}"#));
    }
}
