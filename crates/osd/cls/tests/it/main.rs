//! The object classes against what stock has answered and stored.

mod common;
mod fuzz;
mod golden;
mod golden_osd;
mod methods;
mod s3;
