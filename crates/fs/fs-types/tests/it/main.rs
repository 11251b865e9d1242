//! Tests of `fs-types`.

mod corpus;
mod models;
