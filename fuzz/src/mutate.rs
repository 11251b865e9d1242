//! Mutations of bytes. The same seed and samples make the same inputs.

use rng::Rng;

/// No input gets longer than this.
pub const INPUT_MAX: usize = 64 << 10;

/// Numbers at which code tends to break.
const EDGES: &[u64] = &[
    0,
    1,
    2,
    0x7f,
    0x80,
    0xff,
    0x100,
    0x7fff,
    0x8000,
    0xffff,
    0x1_0000,
    0x10_0000,
    0x7fff_ffff,
    0x8000_0000,
    0xffff_fffe,
    0xffff_ffff,
    0x1_0000_0000,
    0x7fff_ffff_ffff_ffff,
    0x8000_0000_0000_0000,
    0xffff_ffff_ffff_fffe,
    0xffff_ffff_ffff_ffff,
];

fn put(data: &mut [u8], at: usize, width: usize, value: u64) {
    let bytes = value.to_le_bytes();
    for (i, b) in bytes.iter().take(width).enumerate() {
        if let Some(x) = data.get_mut(at + i) {
            *x = *b;
        }
    }
}

fn get(data: &[u8], at: usize, width: usize) -> u64 {
    (0..width).map(|i| u64::from(data.get(at + i).copied().unwrap_or(0)) << (8 * i)).sum()
}

/// Changes `data` in one to eight places; `other` is a second sample to take pieces from.
pub fn mutate(data: &mut Vec<u8>, other: &[u8], rng: &mut Rng) {
    for _ in 0..1 + rng.index(4) * rng.index(3) {
        step(data, other, rng);
    }
    data.truncate(INPUT_MAX);
}

fn step(data: &mut Vec<u8>, other: &[u8], rng: &mut Rng) {
    let width = [1, 2, 4, 4, 8][rng.index(5)];
    let kind = rng.index(12);
    if data.is_empty() && kind < 9 {
        data.extend((0..1 + rng.index(64)).map(|_| 0u8));
    }

    let at = rng.index(data.len());
    match kind {
        0 | 1 => data[at] ^= 1 << rng.index(8),
        2 => put(data, at, 1, rng.next_u64()),
        3 | 4 => put(data, at, width, EDGES[rng.index(EDGES.len())]),
        // Lengths and counts: a little more or less than they were.
        5 | 6 => {
            let near = get(data, at, width).wrapping_add(rng.index(9) as u64).wrapping_sub(4);
            put(data, at, width, near);
        }
        // A length that is about what remains.
        7 => {
            let rest = (data.len() - at) as u64;
            put(data, at, width, rest.wrapping_sub(rng.index(12) as u64));
        }
        8 => data.truncate(at),
        9 => {
            let end = (at + 1 + rng.index(16)).min(data.len());
            data.drain(at.min(end)..end);
        }
        10 => {
            let fill = [0u8, 0xff, rng.next_u64() as u8][rng.index(3)];
            let many = if rng.index(16) == 0 { 4096 } else { 16 };
            let piece = vec![fill; 1 + rng.index(many)];
            data.splice(at..at, piece);
        }
        _ => {
            let from = rng.index(other.len());
            let end = (from + 1 + rng.index(64)).min(other.len());
            let piece = other[from.min(end)..end].to_vec();
            if rng.index(2) == 0 {
                data.splice(at..at, piece);
            } else {
                data.truncate(at);
                data.extend(piece);
                data.extend(&other[end..]);
            }
        }
    }
}

/// An input as text, in which each byte beyond ASCII stands for one of `words`. So one changed byte can make
/// a keyword.
pub fn with_words(data: &[u8], words: &[&str]) -> String {
    let mut text = String::new();
    for &byte in data {
        match byte.is_ascii() {
            true => text.push(byte.into()),
            false => text.push_str(words[usize::from(byte) % words.len()]),
        }
    }

    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_makes_the_same_inputs_and_none_is_too_long() {
        let run = |seed| {
            let mut rng = Rng::new(seed);
            let mut data = vec![1, 2, 3, 4, 5, 6, 7, 8];
            for _ in 0..5_000 {
                mutate(&mut data, b"another sample", &mut rng);
                assert!(data.len() <= INPUT_MAX);
            }
            data
        };
        assert_eq!(run(7), run(7));
        assert_ne!(run(7), run(8));
    }
}
