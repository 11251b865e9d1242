//! Reed-Solomon codes over GF(2^8), equal in bytes to those of Ceph's plugins `jerasure` and `isa`.
//!
//! Ring 1. Each byte of a shard is a weighted sum of the bytes at the same offset in any k other shards.
//! A [`Code`] gives the weights, and [`combine`] forms the sums. So one function encodes, decodes, and turns
//! a change of data into a change of parity.
//!
//! ```
//! use ec::{Code, Matrix, Profile, combine};
//!
//! let code = Code::new(Profile { k: 2, m: 1, matrix: Matrix::JerasureVandermonde });
//! let parity = combine(&[b"sq", b"uid"], &[code.parity_row(0)], 3);
//! let lost = combine(&[b"sq", &parity[0]], &[code.weights(1, &[0, 2])], 3);
//! assert_eq!(lost, [b"uid"]);
//! ```

mod code;
mod field;
mod kernel;
mod profile;

pub use code::Code;
pub use kernel::{combine, kernel_name, mul_add};
pub use profile::{Matrix, Profile, ProfileError, SHARDS_MAX};
