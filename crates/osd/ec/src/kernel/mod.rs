//! Weighted sums of byte strings, with the best instructions that the processor has.
//!
//! A kernel takes a block of each input once, and adds its products to several sums in registers. What an
//! input has after its last whole block is added byte by byte.

use crate::field::mul;
use block::BLOCK;
use std::sync::LazyLock;

/// The most sums that fit into registers together.
const ROWS_MAX: usize = 4;
/// Outputs are zeroed and summed in pieces of this size, which stay in the first cache meanwhile.
const TILE: usize = 4096;

#[macro_use]
mod block;
#[cfg(target_arch = "aarch64")]
mod neon;
mod scalar;
#[cfg(target_arch = "x86_64")]
mod x86;

/// A set of instructions that this processor has: only [`Kernel::available`] makes those that some lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kernel {
    Scalar,
    #[cfg(target_arch = "x86_64")]
    Avx2,
    #[cfg(target_arch = "x86_64")]
    Gfni,
    #[cfg(target_arch = "aarch64")]
    Neon,
}

/// The fastest kernel that multiplies correctly. Wrong parity would show only once a shard is lost, so a
/// kernel proves itself on each machine.
static BEST: LazyLock<Kernel> = LazyLock::new(|| {
    Kernel::available().into_iter().rfind(|kernel| kernel.multiplies_correctly()).unwrap_or(Kernel::Scalar)
});

impl Kernel {
    /// The slowest first.
    fn available() -> Vec<Kernel> {
        let kernels = [
            (Kernel::Scalar, true),
            #[cfg(target_arch = "x86_64")]
            (Kernel::Avx2, is_x86_feature_detected!("avx2")),
            #[cfg(target_arch = "x86_64")]
            (Kernel::Gfni, is_x86_feature_detected!("avx2") && is_x86_feature_detected!("gfni")),
            #[cfg(target_arch = "aarch64")]
            (Kernel::Neon, std::arch::is_aarch64_feature_detected!("neon")),
        ];
        kernels.into_iter().filter_map(|(kernel, is_available)| is_available.then_some(kernel)).collect()
    }

    fn multiplies_correctly(self) -> bool {
        let bytes: [u8; 256] = std::array::from_fn(|byte| byte as u8);
        bytes.iter().all(|&factor| {
            let mut out = bytes;
            self.accumulate([&mut out], [&[factor]], &[&bytes], 0);
            out == bytes.map(|byte| byte ^ mul(factor, byte))
        })
    }

    fn accumulate<const ROWS: usize>(
        self,
        outs: [&mut [u8]; ROWS],
        weights: [&[u8]; ROWS],
        inputs: &[&[u8]],
        start: usize,
    ) {
        match self {
            Kernel::Scalar => scalar::accumulate(outs, weights, inputs, start),
            // SAFETY: `available` has found AVX2.
            #[cfg(target_arch = "x86_64")]
            Kernel::Avx2 => unsafe { x86::avx2::accumulate(outs, weights, inputs, start) },
            // SAFETY: `available` has found AVX2 and GFNI.
            #[cfg(target_arch = "x86_64")]
            Kernel::Gfni => unsafe { x86::gfni::accumulate(outs, weights, inputs, start) },
            // SAFETY: `available` has found NEON.
            #[cfg(target_arch = "aarch64")]
            Kernel::Neon => unsafe { neon::accumulate(outs, weights, inputs, start) },
        }
    }

    /// Appends the sums of the inputs' whole blocks to `ROWS` outputs, until they are `end` bytes long.
    fn extend<const ROWS: usize>(
        self,
        outs: &mut [Vec<u8>],
        weights: &[impl AsRef<[u8]>],
        inputs: &[&[u8]],
        end: usize,
    ) {
        let outs: &mut [Vec<u8>; ROWS] = outs.try_into().expect("as many outputs as rows");
        let start = outs[0].len();
        let tiles = outs.each_mut().map(|out| {
            out.resize(end, 0);
            &mut out[start..]
        });
        self.accumulate(tiles, std::array::from_fn(|row| weights[row].as_ref()), inputs, start);
    }

    fn combine(self, inputs: &[&[u8]], weights: &[&[u8]], len: usize) -> Vec<Vec<u8>> {
        assert!(weights.iter().all(|row| row.len() == inputs.len()), "a weight for each input");
        let mut outs: Vec<Vec<u8>> = weights.iter().map(|_| Vec::with_capacity(len)).collect();
        for start in (0..len).step_by(TILE) {
            let end = len.min(start + TILE);
            for (outs, weights) in outs.chunks_mut(ROWS_MAX).zip(weights.chunks(ROWS_MAX)) {
                match outs.len() {
                    1 => self.extend::<1>(outs, weights, inputs, end),
                    2 => self.extend::<2>(outs, weights, inputs, end),
                    3 => self.extend::<3>(outs, weights, inputs, end),
                    _ => self.extend::<ROWS_MAX>(outs, weights, inputs, end),
                }
            }
        }

        for (out, row) in outs.iter_mut().zip(weights) {
            for (input, factor) in inputs.iter().zip(*row) {
                add_tail(out, &input[..input.len().min(len)], *factor);
            }
        }

        outs
    }

    fn mul_add(self, out: &mut [u8], input: &[u8], factor: u8) {
        self.accumulate([&mut out[..input.len()]], [&[factor]], &[input], 0);
        add_tail(out, input, factor);
    }
}

/// Adds what `input` has after its last whole block.
fn add_tail(out: &mut [u8], input: &[u8], factor: u8) {
    let start = input.len() / BLOCK * BLOCK;
    out[start..].iter_mut().zip(&input[start..]).for_each(|(sum, byte)| *sum ^= mul(factor, *byte));
}

/// For each row of `weights`, the weighted sum of `inputs`, `len` bytes long. A shorter input goes on with
/// zeros, and a longer one is cut.
///
/// # Panics
/// Unless each row has one weight for each input.
pub fn combine(inputs: &[&[u8]], weights: &[impl AsRef<[u8]>], len: usize) -> Vec<Vec<u8>> {
    // Not generic from here on, so that it is compiled with this crate's optimization.
    fn best(inputs: &[&[u8]], weights: &[&[u8]], len: usize) -> Vec<Vec<u8>> {
        BEST.combine(inputs, weights, len)
    }
    best(inputs, &weights.iter().map(AsRef::as_ref).collect::<Vec<_>>(), len)
}

/// Adds `input` times `factor` to the beginning of `out`.
///
/// # Panics
/// If `input` is longer than `out`.
pub fn mul_add(out: &mut [u8], input: &[u8], factor: u8) {
    BEST.mul_add(out, input, factor);
}

/// The instructions in use: `gfni`, `avx2`, `neon` or `scalar`.
pub fn kernel_name() -> String {
    format!("{:?}", *BEST).to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::field::mul_bitwise;
    use rng::Rng;

    fn random(rng: &mut Rng, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        rng.fill(&mut bytes);
        bytes
    }

    /// A length near the end of a block or of a tile.
    fn length(rng: &mut Rng) -> usize {
        (rng.pick(&[0, BLOCK, 3 * BLOCK, TILE, 2 * TILE + BLOCK]) + rng.pick(&[0, 1, 1, 2, 40])).max(1) - 1
    }

    #[test]
    fn the_fastest_kernel_is_chosen() {
        assert!(Kernel::available().iter().all(|kernel| kernel.multiplies_correctly()));
        assert_eq!(Kernel::available().last(), Some(&*BEST));
    }

    #[test]
    fn each_kernel_combines_by_the_definition() {
        for seed in 0..300 {
            let rng = &mut Rng::stream(seed, 0);
            let columns = rng.index(7);
            let rows = rng.index(10);
            let len = length(rng);
            let lengths: Vec<usize> = (0..columns).map(|_| length(rng)).collect();
            let buffers: Vec<Vec<u8>> = lengths.iter().map(|len| random(rng, len + 1)).collect();
            let unaligned: Vec<&[u8]> = buffers.iter().map(|buffer| &buffer[1..]).collect();

            let mut weight = || if rng.one_in(3) { rng.below(2) as u8 } else { rng.next_u64() as u8 };
            let weights: Vec<Vec<u8>> = (0..rows).map(|_| (0..columns).map(|_| weight()).collect()).collect();
            let weights: Vec<&[u8]> = weights.iter().map(Vec::as_slice).collect();
            let byte = |row: &[u8], at: usize| {
                let terms = unaligned.iter().zip(row);
                terms.fold(0, |sum, (input, w)| sum ^ mul_bitwise(*input.get(at).unwrap_or(&0), *w))
            };
            let expected: Vec<Vec<u8>> =
                weights.iter().map(|row| (0..len).map(|at| byte(row, at)).collect()).collect();
            for kernel in Kernel::available() {
                assert!(kernel.combine(&unaligned, &weights, len) == expected, "{kernel:?}, seed {seed}");
            }
        }
    }

    #[test]
    fn each_kernel_adds_to_the_beginning_only() {
        let rng = &mut Rng::stream(1, 0);
        for factor in 0..=255 {
            let len = length(rng);
            let rest = length(rng);
            let input = random(rng, len);
            let before = random(rng, len + rest);
            let mut expected = before.clone();
            expected.iter_mut().zip(&input).for_each(|(sum, byte)| *sum ^= mul_bitwise(*byte, factor));

            for kernel in Kernel::available() {
                let mut out = before.clone();
                kernel.mul_add(&mut out, &input, factor);
                assert!(out == expected, "{kernel:?}, factor {factor}");
            }
        }
    }
}
