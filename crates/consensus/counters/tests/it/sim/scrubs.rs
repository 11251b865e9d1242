//! Scrubs while clients add: a store that rots is replaced, and no other one.

use crate::sim::world::{Ev, SEC, World};
use bytes::Bytes;
use replica::Input;

const ROT: &str = "rotten";

fn scrub(w: &mut World) {
    for slot in 0..w.nodes.len() {
        w.input(slot, w.nodes[slot].incarnation, Input::Scrub);
    }

    let end = w.t + 2 * SEC;
    w.run(end);
}

/// Three members, of which so many have rotten stores after a scrub and its repairs.
fn rotten_after_scrub(seed: u64, rotting: usize) -> usize {
    let mut w = World::new(seed, 3, 2);
    w.healed = true;
    w.run(6 * SEC);

    for n in 0..rotting {
        let slot = (seed as usize + n) % 3;
        w.nodes[slot].disk.keys.insert(ROT.to_owned(), Bytes::from(vec![n as u8]));
    }
    scrub(&mut w);

    w.heal();
    assert_eq!(w.until_well(), Ok(()), "seed {seed}");
    w.nodes.iter().filter(|node| node.disk.keys.contains_key(ROT)).count()
}

#[test]
fn a_store_that_differs_is_replaced_whether_its_member_leads_or_follows() {
    for seed in testkit::seeds(0..3) {
        assert_eq!(rotten_after_scrub(seed, 1), 0, "seed {seed}");
    }
}

#[test]
fn no_store_is_replaced_without_a_majority_that_agrees() {
    assert_eq!(rotten_after_scrub(0, 2), 2);
}

impl World {
    /// The member has ended because its store is damaged, and starts with a blank one.
    pub fn replace_store(&mut self, slot: usize) {
        if !self.nodes[slot].disk.keys.contains_key(ROT) {
            self.fail(format!("the sound store in slot {slot} is replaced"));
        }

        self.wipe(slot);
        self.push(SEC / 10, Ev::Start(slot));
    }
}
