//! The object classes against what stock has answered and stored.

mod cas;
mod common;
mod fuzz;
mod golden;
mod golden_osd;
mod lock;
mod map_seal;
mod methods;
mod otp;
mod rbd_tentacle;
mod s3;
