//! Prints how many GB of data one core encodes and decodes in a second.
//!
//! `cargo run --release -p ec --example ec_speed`

use ec::{Code, Matrix, Profile, combine};
use std::hint::black_box;
use std::time::{Duration, Instant};

fn gb_per_second(shards: &[&[u8]], weights: &[Vec<u8>]) -> f64 {
    let start = Instant::now();
    let mut bytes = 0;
    while start.elapsed() < Duration::from_millis(300) {
        for _ in 0..32 {
            black_box(combine(black_box(shards), weights, shards[0].len()));
            bytes += shards.len() * shards[0].len();
        }
    }

    bytes as f64 / start.elapsed().as_secs_f64() / 1e9
}

fn main() {
    println!("kernel: {}\ncode  shard bytes  encode GB/s  decode GB/s", ec::kernel_name());
    for (k, m) in [(2, 1), (4, 2), (8, 3)] {
        let code = Code::new(Profile { k, m, matrix: Matrix::IsaVandermonde });
        let encode: Vec<Vec<u8>> = (0..m).map(|parity| code.parity_row(parity).to_vec()).collect();
        let survivors: Vec<usize> = (m..k + m).collect();
        let decode: Vec<Vec<u8>> = (0..m).map(|lost| code.weights(lost, &survivors)).collect();
        for len in [512, 4096, 65536, 1 << 20] {
            let mut data = vec![0; k * len];
            rng::Rng::stream(1, 0).fill(&mut data);
            let shards: Vec<&[u8]> = data.chunks(len).collect();
            let [encode, decode] = [&encode, &decode].map(|weights| gb_per_second(&shards, weights));
            println!("{k}+{m} {len:>13} {encode:>12.1} {decode:>12.1}");
        }
    }
}
