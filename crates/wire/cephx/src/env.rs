//! What cephx needs from outside: the time and random bytes. Ring 2 has neither of its own.

use types::Utime;

/// Clock and randomness. The programs give the system's; simulation gives its own, so that a seed repeats a
/// run.
pub trait Env {
    /// The wall clock.
    fn now(&self) -> Utime;

    /// Fills `buf` with random bytes that nobody can guess.
    fn random(&self, buf: &mut [u8]);
}

/// A random u64 from `env`.
pub fn random_u64(env: &dyn Env) -> u64 {
    let mut b = [0; 8];
    env.random(&mut b);
    u64::from_le_bytes(b)
}

/// A deterministic environment for tests and simulation: the bytes are *guessable*.
pub mod testing {
    use super::Env;
    use rng::Rng;
    use std::cell::{Cell, RefCell};
    use types::Utime;

    /// A clock that stands until it is moved, and a generator that repeats.
    #[derive(Debug)]
    pub struct TestEnv {
        rng: RefCell<Rng>,
        now: Cell<Utime>,
    }

    impl TestEnv {
        /// Starts at a fixed date with `seed`.
        pub fn new(seed: u64) -> TestEnv {
            TestEnv { rng: RefCell::new(Rng::new(seed)), now: Cell::new(Utime::from_secs(1_795_354_800)) }
        }

        /// Moves the clock on.
        pub fn advance(&self, secs: u32) {
            let t = self.now.get();
            self.now.set(Utime { sec: t.sec + secs, nsec: t.nsec });
        }

        /// Sets the clock back.
        pub fn set_back(&self, secs: u32) {
            let t = self.now.get();
            self.now.set(Utime { sec: t.sec - secs, nsec: t.nsec });
        }
    }

    impl Env for TestEnv {
        fn now(&self) -> Utime {
            self.now.get()
        }

        fn random(&self, buf: &mut [u8]) {
            self.rng.borrow_mut().fill(buf);
        }
    }
}
