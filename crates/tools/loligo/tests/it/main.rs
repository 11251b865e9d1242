//! The tests of the program: its command line, the generators of its references, and real daemons.

mod conventions;
mod deploy_check;
mod help;
mod mon_oracles;
mod program;
mod reference_cluster_toml;
mod reference_commands;
mod whole;
