//! The generator matrix of a profile, and the weights that rebuild one shard from k others.

use crate::field::{inverse, mul, pow, solve};
use crate::profile::{Matrix, Profile};

/// A systematic code: shards `0..k` are the data, and `k..k + m` the parity.
#[derive(Clone, Debug)]
pub struct Code {
    profile: Profile,
    /// For each shard, its k factors of the data shards.
    generator: Vec<Vec<u8>>,
}

impl Code {
    /// The code of a profile that [`Profile::parse`] accepts.
    pub fn new(profile: Profile) -> Code {
        let Profile { k, m, matrix } = profile;
        let rows = |count: usize, factor: &dyn Fn(usize, usize) -> u8| -> Vec<Vec<u8>> {
            (0..count).map(|row| (0..k).map(|column| factor(row, column)).collect()).collect()
        };
        let mut generator = rows(k, &|row, column| u8::from(row == column));
        generator.extend(match matrix {
            Matrix::JerasureVandermonde => jerasure_parity(k, m),
            Matrix::IsaVandermonde => rows(m, &|row, column| pow(2, row * column)),
            // Ceph's plugin computes a single parity by XOR, whatever the technique.
            Matrix::IsaCauchy if m == 1 => rows(1, &|_, _| 1),
            Matrix::IsaCauchy => rows(m, &|row, column| inverse(((k + row) ^ column) as u8)),
        });

        Code { profile, generator }
    }

    /// What it was made from.
    pub fn profile(&self) -> Profile {
        self.profile
    }

    /// The k factors by which the data shards add up to the shard `k + parity`.
    pub fn parity_row(&self, parity: usize) -> &[u8] {
        &self.generator[self.profile.k + parity]
    }

    /// The factors by which the shards `sources` add up to the shard `target`.
    ///
    /// # Panics
    /// Unless `sources` are k distinct positions, and all positions are below k + m.
    pub fn weights(&self, target: usize, sources: &[usize]) -> Vec<u8> {
        assert_eq!(sources.len(), self.profile.k, "a shard is rebuilt from k others");
        let rows: Vec<&[u8]> = sources.iter().map(|source| &self.generator[*source][..]).collect();
        solve(&rows, &self.generator[target]).expect("any k distinct shards are independent")
    }
}

/// Jerasure's rows: the extended Vandermonde matrix in systematic form, scaled so that the first parity row
/// and the first column hold only ones.
fn jerasure_parity(k: usize, m: usize) -> Vec<Vec<u8>> {
    // Rows evaluate a polynomial at 0, 1, 2, ..., and the last one at infinity.
    let factor = |row: usize, column: usize| {
        if row == k + m - 1 { u8::from(column == k - 1) } else { pow(row as u8, column) }
    };
    let vandermonde: Vec<Vec<u8>> = (0..k + m).map(|row| (0..k).map(|c| factor(row, c)).collect()).collect();
    let top: Vec<&[u8]> = vandermonde[..k].iter().map(Vec::as_slice).collect();
    let systematic = |row: &Vec<u8>| solve(&top, row).expect("a Vandermonde matrix is regular");
    let mut parity: Vec<Vec<u8>> = vandermonde[k..].iter().map(systematic).collect();
    let column_scales: Vec<u8> = parity[0].iter().map(|x| inverse(*x)).collect();
    for row in &mut parity {
        let row_scale = inverse(mul(row[0], column_scales[0]));
        row.iter_mut().zip(&column_scales).for_each(|(x, scale)| *x = mul(mul(*x, *scale), row_scale));
    }

    parity
}
