//! Has no code. Its manifest asks for every feature that the workspace's crates and their tests ask for.
//!
//! Cargo chooses features by the packages that a command names, and builds a crate again for each other
//! choice. With this package among them, every choice is the whole workspace's, so the demo, the tests and
//! the edit loop share one build. Its dependencies are all for development, and it has no tests, so cargo
//! counts their features and builds none of them for it. `cargo xtask check` says what is missing here.
