//! [`Contents`]: which images of a volume have all its writes. A guest that runs is taken to write always.

use crate::marks::Marks;
use cloud_core::State;
use cloud_core::volume::moves::pivot_target;
use cloud_state::volume::Status;
use std::collections::BTreeMap;

/// The first image of a volume, and how many of its writes an image has.
type Content = (String, u64);

#[derive(Default)]
pub struct Contents {
    /// By pool and image. An image that QEMU has yet to fill has none.
    images: BTreeMap<String, Option<Content>>,
    /// The writes of each volume.
    writes: BTreeMap<String, u64>,
    /// What the cloud's copies have read, by their targets.
    reading: BTreeMap<String, Option<Content>>,
    /// A planted bug: a host resumes its guest right after the pivot, as Nova does.
    pub resumes_early: bool,
}

impl Contents {
    pub fn create(&mut self, image: String) {
        self.images.entry(image.clone()).or_insert(Some((image, 0)));
    }

    pub fn delete(&mut self, image: &str) {
        self.images.remove(image);
    }

    pub fn exists(&self, image: &str) -> bool {
        self.images.contains_key(image)
    }

    /// A copy may read all bytes at its very beginning.
    pub fn begin_copy(&mut self, from: &str, to: String) {
        self.reading.insert(to, self.images.get(from).cloned().flatten());
    }

    pub fn end_copy(&mut self, to: String) {
        let content = self.reading.get(&to).cloned().flatten();
        self.images.entry(to).or_insert(content);
    }

    pub fn pivot(&mut self, from: &str, to: &str) {
        let content = self.images.get(from).cloned().flatten();
        self.images.entry(to.to_owned()).and_modify(|target| *target = content);
    }

    /// The first image of the volume that an image is of.
    pub fn first_image(&self, image: &str) -> Option<&str> {
        self.images.get(image)?.as_ref().map(|(first, _)| first.as_str())
    }

    /// True if no other image has all writes of this one's volume.
    pub fn is_only_copy(&self, image: &str) -> bool {
        let is_copy =
            |other: &&String| self.is_current(other) && self.first_image(other) == self.first_image(image);
        self.images.keys().filter(is_copy).eq([image])
    }

    fn is_current(&self, image: &str) -> bool {
        let content = self.images.get(image).and_then(Option::as_ref);
        content.is_some_and(|(first, writes)| self.writes.get(first).unwrap_or(&0) == writes)
    }

    pub fn write(&mut self, image: &str) {
        if !image.contains("/volume-") {
            return;
        }
        assert!(self.is_current(image), "lost writes: a guest runs on {image}, which lacks some");

        if let Some(Some((first, writes))) = self.images.get_mut(image) {
            *writes += 1;
            self.writes.insert(first.clone(), *writes);
        }
    }

    /// The image that the cloud names for a volume has every write, or else the one that a mark names for its
    /// move.
    pub fn check(&self, state: &State, marks: &Marks) {
        let has_moved =
            |id| state.volume.moves.get(id).is_some() || state.volume.move_results.get(id).is_some();

        // One in error may have been deleted before its status was reset.
        let at_rest = state.volume.volumes.iter().filter(|v| v.task.is_none() && v.status != Status::Error);
        for v in at_rest.filter(|v| has_moved(&v.id)) {
            let marked = pivot_target(state, &v.id).filter(|to| marks.has_pivoted(&to.to_string()));
            let image =
                marked.or_else(|| state.volume.location(&v.id)).expect("it has a backend").to_string();
            assert!(self.is_current(&image), "lost writes: volume {} is {image}, which lacks some", v.id);
        }
    }
}
