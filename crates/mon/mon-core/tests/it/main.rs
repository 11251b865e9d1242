//! All tests of the whole core from outside, in one program: each program more would link the whole core once
//! more. `cargo test -p mon-core --test it authz` runs those of one file.

mod adopt;
mod answers;
mod authz;
mod bad_caps;
mod boot;
mod bounds;
mod central;
mod config_help;
mod crush_flags;
mod crush_names;
mod daemon_reports;
mod dead_epoch;
mod df_bounds;
mod down_out;
mod external_mgr;
mod fullness;
mod keys;
mod leader;
mod levels;
mod looks;
mod map_sharing;
mod mds;
mod mixed;
mod pg_creates;
mod progress;
mod rebuild;
mod services;
mod store_alerts;
mod temps;
mod tiers;
mod too_large;
mod waiting;
mod worker;
