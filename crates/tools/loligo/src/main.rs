//! The one binary, `loligo`: `up`, `down`, `status` for a cluster on this machine, `deploy` for several
//! hosts, the daemons themselves, and the clients `ceph`, `rados` and `rbd`.
//!
//! Called as `ceph-mon`, `ceph-osd`, `ceph-mds`, `ceph-deploy`, `ceph-volume`, `ceph-objectstore-tool`,
//! `radosgw-admin`, `ceph`, `rados` or `rbd` (a symlink) it is that program, with its flags.

mod help;
mod package;
mod shell;
mod tree;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use runtime::escaped;

/// Storage and a cloud that stock clients of Ceph and OpenStack use unchanged.
#[derive(Parser)]
#[command(name = "loligo", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create a cluster on this machine (with --fs, --s3 or --cloud), or start what is not running
    Up(up::UpArgs),
    /// Stop a cluster of `up`: its daemons, and the servers of its cloud
    Down(up::DirArgs),
    /// Show which of a cluster's daemons run; fails if one is stopped
    Status(up::DirArgs),
    /// End the upgrade of a cluster of `up`: new formats are written, and it cannot be rolled back
    Finalize(up::FinalizeArgs),
    /// Install, change and upgrade a cluster over ssh; also takes the commands of ceph-deploy
    Deploy(deploy::Args),
    /// Switch a running cloud to TLS, or give it your certificate
    Tls(deploy::tls_command::Args),
    /// Take over an OpenStack, or guests of Proxmox or VMware
    Import(import::Args),
    /// Turn a running Ceph cluster into loligo, in place
    Takeover(takeover::Args),
    /// Make OSDs on this host's disks (command line of ceph-volume, in part)
    Volume(deploy::volume::Args),
    /// Work on the store of a stopped OSD (command line of ceph-objectstore-tool, in part)
    ObjectstoreTool(osd::tool::Args),
    /// Serve images by iSCSI: run a gateway, and manage exports and logins
    Iscsi(iscsi::Args),
    /// Serve CephFS by NFS: run Ganesha, with failover between hosts
    Nfs(nfs::Args),
    /// Run the daemon that copies the peers' mirrored images to this site
    RbdMirror(rbd_mirror::Args),
    /// Serve buckets by S3: prepare pools, run a gateway, check the store
    S3(s3::Args),
    /// Manage the users, keys, quotas and buckets of S3 (command line of radosgw-admin, in part)
    #[command(disable_help_flag = true)]
    RadosgwAdmin {
        /// Command and options
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Get and renew certificates from Let's Encrypt, or another CA with ACME
    Acme(steward::cli::acme::Args),
    /// Choose where alerts are sent, and send a test alert
    Notify(steward::cli::notify::Args),
    /// Run backups, snapshots and their maintenance at set times
    Schedule(steward::cli::schedule::Args),
    /// Make, verify and restore backups in a folder or an S3 bucket
    Backup(steward::cli::backup::Args),
    /// Take snapshots of all disks of a server, and roll it back to one
    Snapshot(steward::cli::snapshot::Args),
    /// Show or change a server's firmware, chipset and other hardware
    Hardware(steward::cli::hardware::Args),
    /// Run the daemon that sends alerts and runs schedules
    Steward(steward::cli::steward::Args),
    /// Pack this host's logs and the cluster's state into an archive, without secrets
    SupportBundle(steward::bundle::Args),
    /// Run the daemon that serves the web page of a cluster without a cloud
    Dashboard(dashboard::Args),
    /// Make a Debian package of this program
    Package(package::PackageArgs),
    /// Print the script that completes loligo's commands in a shell
    Completions(shell::CompletionsArgs),
    /// Write the manual pages of all commands into a folder
    ManPages(shell::ManPagesArgs),
    /// Describe all commands and their flags as JSON
    #[command(hide = true)]
    Commands,
    /// List the program's daemons as JSON, with their units and health checks
    #[command(hide = true)]
    Daemons,
    /// List the routes of the cloud's APIs
    #[command(hide = true)]
    Routes,
    /// Run a monitor (flags of ceph-mon); `mon rebuild` and `mon import-keys` recover lost stores
    #[command(disable_help_flag = true)]
    Mon {
        /// Flags
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Run an OSD (flags of ceph-osd)
    #[command(disable_help_flag = true)]
    Osd {
        /// Flags
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Run a metadata server of CephFS (flags of ceph-mds)
    #[command(disable_help_flag = true)]
    Mds {
        /// Flags
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Manage the cloud's members, compute hosts, backends and records
    Cloud(cloud::Args),
    /// Run the daemon of a compute host, which runs the cloud's servers
    #[command(disable_help_flag = true)]
    Agent {
        /// Flags
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Apply a plan of networks to this host without an agent, or remove them
    #[command(disable_help_flag = true)]
    Hostnet {
        /// Flags
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Administer a cluster (command line of ceph)
    #[command(disable_help_flag = true)]
    Ceph {
        /// Options and command
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Work with objects (command line of rados)
    #[command(disable_help_flag = true)]
    Rados {
        /// Options and command
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
    /// Work with block images (command line of rbd)
    #[command(disable_help_flag = true)]
    Rbd {
        /// Options and command
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<String>,
    },
}

fn main() -> std::process::ExitCode {
    heap::set_up();
    match run() {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(e) => {
            runtime::say::aside(&format!("loligo: {e:#}"));
            std::process::ExitCode::FAILURE
        }
    }
}

fn run() -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args_os().map(escaped::from_os).collect();
    let called_as = words.first().cloned().unwrap_or_default();
    let rest = || words.iter().skip(1).cloned().collect();

    // Only the clients take arguments that are not UTF-8.
    let rest_as_text = || -> Result<Vec<String>, escaped::NotUtf8> {
        words.iter().skip(1).map(|word| escaped::require_utf8(word).map(str::to_owned)).collect()
    };

    // Before clap sees it: every word is the client's, `--` and `--help` too.
    match words.get(1).map(String::as_str) {
        Some("ceph") => std::process::exit(ceph_cli::run(words[2..].to_vec())),
        Some("rados") => std::process::exit(rados_cli::run(words[2..].to_vec())),
        Some("rbd") => std::process::exit(rbd_cli::run(words[2..].to_vec())),
        _ => {}
    }

    match called_as.rsplit('/').next() {
        Some("ceph") => std::process::exit(ceph_cli::run(rest())),
        Some("rados") => std::process::exit(rados_cli::run(rest())),
        Some("rbd") => std::process::exit(rbd_cli::run(rest())),
        Some("ceph-deploy") => std::process::exit(deploy::main(Parser::parse())),
        Some("ceph-volume") => return deploy::volume::main(Parser::parse()),
        Some("ceph-objectstore-tool") => return osd::tool::main(Parser::parse()),
        Some("radosgw-admin") => return s3::radosgw_admin(rest_as_text()?),
        Some("ceph-mon") => return mon_main(rest_as_text()?),
        Some("ceph-osd") => return osd_main(rest_as_text()?),
        Some("ceph-mds") => return mds_main(rest_as_text()?),
        _ => {}
    }

    if let Some(("cloud", args)) = words.get(1).map(|name| (name.as_str(), &words[2..]))
        && cloud::is_daemon(args)
    {
        heap::stay_small();
        return cloud::serve(rest_as_text()?.split_off(1), dashboard::open_s3);
    }

    match parse(&words) {
        Command::Up(args) => up::main(args),
        Command::Down(args) => up::down(args),
        Command::Status(args) => up::status(args),
        Command::Finalize(args) => up::finalize(args),
        Command::Deploy(args) => std::process::exit(deploy::main(args)),
        Command::Tls(args) => deploy::tls_command::main(args),
        Command::Import(args) => import::main(args),
        Command::Takeover(args) => takeover::main(args),
        Command::Volume(args) => deploy::volume::main(args),
        Command::ObjectstoreTool(args) => osd::tool::main(args),
        Command::Iscsi(args) => {
            heap::give_back_soon();
            iscsi::main(args)
        }
        Command::Nfs(args) => nfs::main(args),
        Command::RbdMirror(args) => {
            heap::give_back_soon();
            rbd_mirror::main(args)
        }
        Command::S3(args) => {
            heap::give_back_soon();
            s3::main(args)
        }
        Command::RadosgwAdmin { args } => s3::radosgw_admin(args),
        Command::Acme(args) => steward::cli::acme::main(args),
        Command::Notify(args) => steward::cli::notify::main(args),
        Command::Schedule(args) => steward::cli::schedule::main(args),
        Command::Backup(args) => steward::cli::backup::main(args),
        Command::Snapshot(args) => steward::cli::snapshot::main(args),
        Command::Hardware(args) => steward::cli::hardware::main(args),
        Command::Steward(args) => {
            heap::stay_small();
            steward::cli::steward::main(args)
        }
        Command::SupportBundle(args) => steward::bundle::main(args),
        Command::Dashboard(args) => {
            heap::stay_small();
            dashboard::main(args)
        }
        Command::Package(args) => package::run(&args, command_line()),
        Command::Completions(args) => shell::print_completions(&args, command_line()),
        Command::ManPages(args) => shell::write_man_pages(&args, command_line()),
        Command::Commands => tree::print(command_line()),
        Command::Daemons => Ok(runtime::say::line(&deploy::daemons::to_json())?),
        Command::Routes => Ok(runtime::say::line(&cloud::routes().join("\n"))?),
        Command::Mon { args } => mon_main(args),
        Command::Osd { args } => osd_main(args),
        Command::Mds { args } => mds_main(args),
        Command::Cloud(args) => cloud::main(args),
        Command::Agent { args } => agent::main(args),
        Command::Hostnet { args } => hostnet::run(&args).map_err(anyhow::Error::from_boxed),
        Command::Ceph { args } => std::process::exit(ceph_cli::run(args)),
        Command::Rados { args } => std::process::exit(rados_cli::run(args)),
        Command::Rbd { args } => std::process::exit(rbd_cli::run(args)),
    }
}

/// The whole command line, as it is parsed, shown and completed.
fn command_line() -> clap::Command {
    help::grouped(with_short_aliases(Cli::command()))
}

/// Lets `ls` stand for each `list`, and `rm` for each `remove`.
fn with_short_aliases(command: clap::Command) -> clap::Command {
    let command = match command.get_name() {
        "list" => command.visible_alias("ls"),
        "remove" => command.visible_alias("rm"),
        _ => command,
    };
    command.mut_subcommands(with_short_aliases)
}

/// Ends the process after a request for help, or wrong arguments.
fn parse(words: &[String]) -> Command {
    let all = command_line();
    let matches = match words {
        // Only such a command knows its flags.
        [program, help, path @ ..] if help == "help" && help::has_own_parser(&all, path) => {
            let line = [program].into_iter().chain(path).map(String::as_str);
            all.get_matches_from(line.chain(["--help"]))
        }
        _ => all.get_matches(),
    };
    Cli::from_arg_matches(&matches).unwrap_or_else(|e| e.exit()).command
}

fn osd_main(args: Vec<String>) -> anyhow::Result<()> {
    heap::keep_recent_blocks();
    osd::main(args)
}

fn mds_main(args: Vec<String>) -> anyhow::Result<()> {
    // Its cache's limit is meant to hold for the process.
    heap::give_back_soon();
    heap::avoid_huge_pages();
    mds::main(args)
}

/// The monitor, or one of its tools.
fn mon_main(mut args: Vec<String>) -> anyhow::Result<()> {
    if args.first().is_some_and(|a| a == "rebuild") {
        return up::rebuild::main(args.split_off(1));
    }
    if args.first().is_some_and(|a| a == "import-keys") {
        return up::rebuild::import_keys(args.split_off(1));
    }

    heap::give_back_soon();
    mon::main(args)
}
