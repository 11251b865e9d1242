//! Ids as this service has them: UUIDs with dashes.

/// An id out of random bytes.
pub fn uuid(random: &[u8; 32]) -> String {
    let mut id: String = random[..16].iter().map(|b| format!("{b:02x}")).collect();
    id.replace_range(12..13, "4");
    id.replace_range(16..17, "8");
    for at in [20, 16, 12, 8] {
        id.insert(at, '-');
    }

    id
}
