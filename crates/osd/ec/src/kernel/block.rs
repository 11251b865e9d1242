//! The loop over blocks that all kernels share.

/// The bytes of each input that a kernel takes at a time.
pub(super) const BLOCK: usize = 64;

/// Defines `accumulate` from a module's `Block`, `load`, `store`, `xor` and `multiply`.
///
/// It adds to `outs[r]` the whole blocks of each `inputs[i][start..]`, times `weights[r][i]`. All `outs` are
/// of one length.
macro_rules! accumulate {
    ($(#[$features:meta])?) => {
        $(#[$features])?
        pub(crate) fn accumulate<const ROWS: usize>(
            outs: [&mut [u8]; ROWS],
            weights: [&[u8]; ROWS],
            inputs: &[&[u8]],
            start: usize,
        ) {
            let blocks = outs[0].len() / BLOCK;
            let outs = outs.map(|out| &mut out.as_chunks_mut::<BLOCK>().0[..blocks]);
            let weights = weights.map(|row| &row[..inputs.len()]);
            for at in 0..blocks {
                let mut sums: [Block; ROWS] = [load(&[0; BLOCK]); ROWS];
                for row in 0..ROWS {
                    sums[row] = load(&outs[row][at]);
                }
                for (column, input) in inputs.iter().enumerate() {
                    let Some(block) = input.as_chunks().0.get(start / BLOCK + at) else { continue };
                    let block = load(block);
                    for row in 0..ROWS {
                        // The first parity row of a Vandermonde matrix is all ones.
                        let factor = weights[row][column];
                        sums[row] = xor(sums[row], if factor == 1 { block } else { multiply(block, factor) });
                    }
                }
                for row in 0..ROWS {
                    outs[row][at] = store(sums[row]);
                }
            }
        }
    };
}
