//! How the pools of a run keep their data.

use ec::{Code, Matrix, Profile};
use rng::Rng;

/// With 4+1 and 5+2, a small write changes parity by its delta.
const PROFILES: [(usize, usize); 6] = [(2, 1), (2, 2), (3, 2), (4, 1), (4, 2), (5, 2)];
pub(crate) const MATRICES: [(Matrix, &str); 2] = [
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
    /// Three replicas, or a profile that the seed draws.
    pub fn new(seed: u64, is_erasure: bool) -> Redundancy {
        if !is_erasure {
            return Redundancy { profile: None, size: 3, min_size: 2 };
        }

        let mut rng = Rng::stream(seed, 60);
        let &(k, m) = rng.pick(&PROFILES);
        let &(matrix, _) = rng.pick(&MATRICES);
        let min_size = k + usize::from(m > 1 && rng.chance(800));
        Redundancy { profile: Some(Profile { k, m, matrix }), size: k + m, min_size }
    }

    /// For two storage hosts.
    pub const PAIR: Redundancy = Redundancy { profile: None, size: 2, min_size: 1 };

    /// The copies of an object that may be lost.
    pub fn spare(&self) -> usize {
        self.profile.map_or(self.size - 1, |profile| profile.m)
    }

    /// True when the parity among an object's shards fits their data.
    pub fn has_right_parity(&self, shards: &[&[u8]]) -> bool {
        let Some(profile) = self.profile else { return true };
        let code = Code::new(profile);
        let (data, parity) = shards.split_at(profile.k);
        let rows: Vec<&[u8]> = (0..profile.m).map(|row| code.parity_row(row)).collect();
        ec::combine(data, &rows, data[0].len()) == parity
    }
}
