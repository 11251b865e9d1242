//! Bytes for secrets and ids, from the system's generator.

use runtime::System;

pub fn random() -> [u8; 32] {
    let mut bytes = [0; 32];
    System::random(&mut bytes);
    bytes
}
