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

include!("../../../../tests/releases/rust-api.txt");

#[test]
fn the_list_of_each_release_is_compiled() {
    let compiled = include_str!("../../../../tests/releases/rust-api.txt");
    let releases =
        include_str!("../../../../tests/releases/releases.txt").lines().filter(|l| !l.starts_with('#'));

    // The first release had no such crates.
    for number in releases.skip(1).filter_map(|line| line.split(' ').next()) {
        assert!(compiled.contains(&format!("\"{number}/rust-api.txt\"")), "{number} is not compiled");
    }
}
