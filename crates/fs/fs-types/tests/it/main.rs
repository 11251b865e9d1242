//! Tests of `fs-types`.

mod corpus;
mod golden;
mod models;
mod releases;
