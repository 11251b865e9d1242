//! Histories that the model allows.

use fs_sim::model::{Key, Model, ROOT};

const MODE: Key = Key::Mode(1);

#[test]
fn a_read_gets_no_value_that_was_overwritten_before_it_began() {
    let mut model = Model::default();
    model.set(vec![(MODE, 5)]);
    let change = model.begin(7, vec![(MODE, 6)]);
    let during = model.now();
    assert!(!model.is_free(8, &[(MODE, 9)]));

    model.complete(change);
    assert_eq!((model.allowed(MODE, during), model.allowed(MODE, model.now())), (vec![6, 5], vec![6]));
    model.doubt(7);
    assert_eq!(model.allowed(MODE, model.now()), [6, 5]);
}

#[test]
fn a_rename_in_doubt_happens_wholly_or_not_at_all() {
    let old = Key::Name(ROOT, 0);
    let new = Key::Name(ROOT, 1);
    for (tree, is_valid) in [([3, 0], true), ([0, 3], true), ([3, 3], false), ([0, 0], false)] {
        let mut model = Model::default();
        model.set(vec![(old, 3)]);
        model.begin(7, vec![(old, 0), (new, 3)]);
        model.doubt(7);
        assert_eq!(model.resolve(&[(old, tree[0]), (new, tree[1])].into()).is_ok(), is_valid, "{tree:?}");
    }
}

#[test]
fn a_write_behind_a_truncation_in_doubt_may_leave_the_former_size() {
    let size = Key::Size(1);
    let mut model = Model::default();
    model.set(vec![(size, 100)]);
    let truncation = model.begin(7, vec![(size, 10)]);
    model.mark_truncation(truncation);
    model.complete(truncation);

    let write = model.begin(8, vec![(size, 20)]);
    model.doubt(7);
    model.complete(write);
    model.make_safe(write);
    assert_eq!(model.allowed(size, model.now()), [20, 10, 100]);
}
