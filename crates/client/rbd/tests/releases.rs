//! The public items of `rados` and `rbd` in each release are still there: a lost one fails to compile here.
//!
//! `tests/releases/record.py` writes the lists.

use rados::Local;

/// A value of the type that the compiler expects.
fn any<T>() -> T {
    unreachable!("the lists are compiled, not run")
}

macro_rules! item {
    ($($segment:ident)::+) => {
        const _: () = {
            #[allow(unused_imports)]
            use $($segment)::+ as _;
        };
    };
}

macro_rules! expr {
    ($expr:expr) => {
        #[allow(let_underscore_lock, clippy::all)]
        const _: fn() = || {
            let _ = $expr;
        };
    };
}

macro_rules! field {
    ($owner:ty, $field:ident) => {
        expr!(&any::<&$owner>().$field);
    };
}

macro_rules! releases {
    ($($commit:literal),*) => {
        const RELEASES: &[&str] = &[$($commit),*];
        $(include!(concat!("../../../../tests/releases/", $commit, "/rust-api.txt"));)*
    };
}

releases!("adac8ea");

#[test]
fn the_list_of_each_release_is_compiled() {
    let folders = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/releases")).unwrap();
    let with_list = folders.map(Result::unwrap).filter(|folder| folder.path().join("rust-api.txt").exists());
    let commits: Vec<_> = with_list.map(|folder| folder.file_name().into_string().unwrap()).collect();
    assert_eq!(commits.len(), RELEASES.len(), "{commits:?} have lists, and {RELEASES:?} are compiled");
}
