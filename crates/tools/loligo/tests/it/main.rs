//! The tests of the program's command line, and the generators of its references. None needs a cluster.

mod conventions;
mod deploy_check;
mod help;
mod program;
mod reference_cluster_toml;
mod reference_commands;
