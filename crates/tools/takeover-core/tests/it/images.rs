//! The order in which images move, and the objects that their migration leaves.

use takeover_core::images::{self, ImageId, Parents};

fn id(name: &str) -> ImageId {
    ImageId { id: name.into(), ..ImageId::default() }
}

fn family() -> Parents {
    [("child", "base"), ("sibling", "base"), ("grandchild", "child")].map(|(a, b)| (id(a), id(b))).into()
}

#[test]
fn parents_come_before_their_clones() {
    let all = ["grandchild", "sibling", "alone", "child", "base"].map(id).into();
    let expected = [vec![id("alone"), id("base")], vec![id("sibling"), id("child")], vec![id("grandchild")]];
    assert_eq!(images::generations(all, &family(), |image| image), expected);
}

#[test]
fn a_clone_is_stale_if_any_ancestor_was_copied_late() {
    let family = family();
    assert_eq!(images::clones_of_uncopied(&family, &[id("base")].into()), [&id("grandchild")]);
    assert_eq!(images::clones_of_uncopied(&family, &[id("child")].into()).len(), 3);
}

#[test]
fn a_circle_of_parents_ends() {
    let circle: Parents = [(id("a"), id("b")), (id("b"), id("a"))].into();
    assert_eq!(images::ancestors(&circle, &id("a")).count(), 2);
}

#[test]
fn only_rbds_own_objects_are_left_to_the_migration() {
    assert!(images::is_plain_object(b"rbd_info"));
    assert!(images::is_plain_object(b"rbd_directory.bak"));
    assert!(!images::is_plain_object(b"rbd_data.5.1234.0000000000000000"));
    assert!(!images::is_plain_object(b"rbd_trash"));
}
