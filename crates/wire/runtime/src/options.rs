//! The options that loligo honours, with stock's names, types and defaults.
//!
//! An option that is not here is kept when a file or a monitor sets it, but nothing reads it. `debug_*` is
//! open: one per subsystem.

#[cfg(test)]
mod page;

use types::Fsid;

/// What a value must look like.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Anything.
    Str,
    /// `true`, `false`, `yes`, `no`, or a number.
    Bool,
    /// Signed.
    Int,
    /// Unsigned.
    Uint,
    /// Decimal.
    Float,
    /// Bytes, with K, M, G, T, P (powers of 1024), optionally followed by `i` and `B`.
    Size,
    /// Seconds, or with s, m, h, d, w behind.
    Secs,
    Uuid,
    /// An address or list of them; checked where it is used.
    Addr,
}

impl Kind {
    /// Stock's name for it (`config help`).
    pub fn name(self) -> &'static str {
        match self {
            Kind::Str => "str",
            Kind::Bool => "bool",
            Kind::Int => "int",
            Kind::Uint => "uint",
            Kind::Float => "float",
            Kind::Size => "size",
            Kind::Secs => "secs",
            Kind::Uuid => "uuid",
            Kind::Addr => "addr",
        }
    }

    /// True when `text` is a value of this kind.
    pub fn admits(self, text: &str) -> bool {
        match self {
            Kind::Str | Kind::Addr => true,
            Kind::Bool => parse_bool(text).is_some(),
            Kind::Int => text.trim().parse::<i64>().is_ok() || parse_size(text).is_some(),
            Kind::Uint => parse_size(text).is_some(),
            Kind::Float => text.trim().parse::<f64>().is_ok_and(f64::is_finite),
            Kind::Size => parse_size(text).is_some(),
            Kind::Secs => parse_secs(text).is_some(),
            Kind::Uuid => text.is_empty() || text.parse::<Fsid>().is_ok(),
        }
    }
}

/// As `Option::TYPE_BOOL` reads it.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Some(true),
        "false" | "no" | "off" => Some(false),
        n => n.parse::<i64>().ok().map(|n| n != 0),
    }
}

/// As `strict_iec_cast` reads it: also plain numbers.
pub fn parse_size(text: &str) -> Option<u64> {
    let t = text.trim();
    let digits = t.find(|c: char| !c.is_ascii_digit()).unwrap_or(t.len());
    let n: u64 = t[..digits].parse().ok()?;
    let unit = t[digits..].trim();
    let unit = unit.strip_suffix("iB").or(unit.strip_suffix('i')).or(unit.strip_suffix('B')).unwrap_or(unit);
    let shift = match unit {
        "" => 0,
        "K" | "k" => 10,
        "M" => 20,
        "G" => 30,
        "T" => 40,
        "P" => 50,
        "E" => 60,
        _ => return None,
    };
    n.checked_mul(1 << shift)
}

/// Seconds, with an optional unit.
pub fn parse_secs(text: &str) -> Option<f64> {
    let t = text.trim();
    let digits = t.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(t.len());
    let n: f64 = t[..digits].parse().ok()?;
    let unit = match t[digits..].trim() {
        "" | "s" | "sec" | "second" | "seconds" => 1.0,
        "m" | "min" | "minute" | "minutes" => 60.0,
        "h" | "hr" | "hour" | "hours" => 3600.0,
        "d" | "day" | "days" => 86_400.0,
        "w" | "wk" | "week" | "weeks" => 604_800.0,
        _ => return None,
    };
    Some(n * unit)
}

#[derive(Clone, Copy, Debug)]
pub struct OptionDef {
    /// Name with underscores.
    pub name: &'static str,
    /// Type.
    pub kind: Kind,
    /// Default, before metavariables.
    pub default: &'static str,
    /// One line.
    pub about: &'static str,
    /// A change takes effect while running.
    pub runtime: bool,
    /// False for an option that is only accepted.
    pub is_read: bool,
}

/// The option of this (normalized) name.
pub fn find(name: &str) -> Option<&'static OptionDef> {
    OPTIONS.iter().find(|o| o.name == name)
}

macro_rules! options {
    ($($name:literal $kind:ident $default:literal $rt:ident $about:literal;)*) => {
        pub const OPTIONS: &[OptionDef] = &[$(OptionDef {
            name: $name, kind: Kind::$kind, default: $default, about: $about, runtime: options!(@ $rt),
            is_read: options!(@read $rt),
        }),*];
    };
    (@ live) => { true };
    (@ start) => { false };
    // Known to stock, and kept for who asks; nothing here reads it (`xtask tidy` compares).
    (@ kept) => { false };
    (@read kept) => { false };
    (@read $other:ident) => { true };
}

options! {
    // who and where
    "fsid" Uuid "" start "Identity of the cluster";
    "host" Str "" start "What `$host` stands for; when empty, the short name of this machine";
    "cluster" Str "ceph" start "Name of the cluster in paths";
    "keyring" Str "/etc/ceph/$cluster.$name.keyring,/etc/ceph/$cluster.keyring,/etc/ceph/keyring,/etc/ceph/keyring.bin" start "Keyring files, first that exists";
    "key" Str "" start "The key of an OSD, an MDS or a client; it goes before `keyfile` and `keyring`";
    "keyfile" Str "" start "File with that key; it goes before `keyring`";
    "mon_host" Str "" start "Addresses of monitors";
    "mon_host_override" Str "" start "Addresses of the monitors to contact first, in place of all others";
    "monmap" Str "" start "File with a monitor map, in place of `mon_host`";
    "mon_initial_members" Str "" start "Names of the first monitors";
    "public_addr" Addr "" start "Address to bind for clients";
    "public_network" Str "" start "Networks to find the public address in";
    "cluster_addr" Addr "" start "Address to bind for OSDs among themselves";
    "cluster_network" Str "" start "Networks to find the cluster address in";
    "public_bind_addr" Addr "" kept "Address to bind, where it differs from the public one";
    "run_dir" Str "/var/run/ceph" start "Folder of pid files and admin sockets";
    "pid_file" Str "" start "File for the process id";
    "admin_socket" Str "$run_dir/$cluster-$name.asok" start "Admin socket; empty for none";
    "admin_socket_mode" Str "" start "Rights of the admin socket's file, as chmod has them";
    "daemonize" Bool "false" start "Go to the background";
    "setuser" Str "" start "User to become";
    "setgroup" Str "" start "Group to become";
    "setuser_match_path" Str "" kept "Become its owner only if setuser names it";
    "crash_dir" Str "/var/lib/ceph/crash" kept "Folder of crash reports";
    // log
    "log_file" Str "/var/log/ceph/$cluster-$name.log" live "Log file; empty for none";
    "log_to_stderr" Bool "false" live "Log to stderr";
    "err_to_stderr" Bool "true" live "Clients log errors to stderr";
    "log_to_file" Bool "true" live "Log to the file";
    "clog_to_monitors" Str "default=true" kept "Send cluster log entries to the monitors";
    "mon_cluster_log_file" Str "default=/var/log/ceph/$cluster.$channel.log cluster=/var/log/ceph/$cluster.log" kept "Cluster log files";
    "mon_cluster_log_to_file" Bool "true" kept "Write the cluster log to files";
    "heartbeat_file" Str "" kept "File touched while healthy";
    // authentication
    "auth_cluster_required" Str "cephx" start "Methods that monitors allow to daemons; OSDs and MDSs always use cephx";
    "auth_service_required" Str "cephx" start "Methods that monitors allow to clients; OSDs and MDSs always demand cephx";
    "auth_client_required" Str "cephx, none" start "Methods that clients insist on";
    "auth_supported" Str "" start "All three of them (old)";
    "auth_mon_ticket_ttl" Float "259200" start "Seconds that an AUTH ticket holds";
    "auth_service_ticket_ttl" Float "3600" start "Seconds that a service ticket holds";
    "auth_allow_insecure_global_id_reclaim" Bool "false" live "Not obeyed when true: reclaim is never insecure here";
    "mon_warn_on_insecure_global_id_reclaim" Bool "true" kept "Health warning about clients that reclaim insecurely";
    "mon_warn_on_insecure_global_id_reclaim_allowed" Bool "true" kept "Health warning when it is allowed";
    "cephx_sign_messages" Bool "true" kept "Sign messages of v1 sessions";
    "cephx_require_signatures" Bool "false" kept "Refuse v1 peers that do not sign";
    "cephx_require_version" Int "2" kept "Oldest authorizer version";
    // messenger
    "ms_bind_ipv4" Bool "true" start "An OSD may take its address from an IPv4 network";
    "ms_bind_ipv6" Bool "false" start "IPv6 networks count in their order, not only after all IPv4 networks";
    "ms_bind_msgr1" Bool "true" start "Daemons serve protocol v1, which never encrypts";
    "ms_bind_msgr2" Bool "true" kept "Serve protocol v2";
    "ms_bind_port_min" Int "6800" start "First port for daemons";
    "ms_bind_port_max" Int "7300" start "Last port for daemons";
    "ms_cluster_mode" Str "crc secure" start "Modes between daemons";
    "ms_service_mode" Str "crc secure" start "Modes that daemons allow to clients";
    "ms_client_mode" Str "crc secure" start "Modes that clients offer to daemons";
    "ms_mon_cluster_mode" Str "secure crc" start "Modes between monitors";
    "ms_mon_service_mode" Str "secure crc" start "Modes that monitors allow";
    "ms_mon_client_mode" Str "secure crc" start "Modes offered to monitors";
    "ms_crc_data" Bool "true" kept "Checksum message data";
    "ms_crc_header" Bool "true" kept "Checksum message headers";
    "ms_tcp_nodelay" Bool "true" kept "No Nagle";
    "ms_tcp_rcvbuf" Size "0" kept "Receive buffer of sockets; 0 for the system's";
    "ms_initial_backoff" Float "0.2" kept "First pause before reconnecting";
    "ms_max_backoff" Float "15" kept "Longest pause before reconnecting";
    "ms_connection_idle_timeout" Uint "900" kept "Seconds until an idle connection is closed";
    "ms_connection_ready_timeout" Uint "10" kept "Seconds that a handshake may take";
    "ms_dispatch_throttle_bytes" Size "104857600" kept "Bytes of messages waiting for dispatch";
    "ms_inject_socket_failures" Uint "0" kept "Break a socket every so many operations (tests)";
    // monitor
    "mon_data" Str "/var/lib/ceph/mon/$cluster-$id" start "Folder of the monitor";
    "mon_allow_pool_delete" Bool "false" live "Pools may be deleted";
    "mon_allow_pool_size_one" Bool "false" live "Pools may have one copy";
    "mon_fake_pool_delete" Bool "false" live "Deleting a pool only renames it to `NAME.ID.DELETED`";
    "mon_max_pg_per_osd" Uint "250" live "Limit of PGs per OSD when pools are made or grow";
    "mon_target_pg_per_osd" Uint "100" live "PGs per OSD that the autoscaler aims at";
    "mgr_max_pg_num_change" Int "128" live "PGs of a pool that are split off, or placed anew, in one step";
    "target_max_misplaced_ratio" Float "0.05" live "Share of copies that the balancer and a change of pgp_num may leave misplaced";
    "mon_max_pool_pg_num" Uint "65536" live "Limit of PGs of a pool";
    "mon_tick_interval" Int "5" kept "Seconds between ticks";
    "mon_lease" Float "5" kept "Seconds that the leader's lease holds";
    "mon_election_timeout" Float "5" kept "Seconds to wait for votes";
    "mon_osd_full_ratio" Float "0.95" start "Fullness at which writes stop, for a new cluster";
    "mon_osd_backfillfull_ratio" Float "0.90" start "Fullness at which backfill stops, for a new cluster";
    "mon_osd_nearfull_ratio" Float "0.85" start "Fullness that warns, for a new cluster";
    "mon_osd_down_out_interval" Int "600" live "Seconds until a down OSD is out";
    "mon_osd_min_down_reporters" Uint "2" live "Reporters that it takes to mark an OSD down";
    "mon_osd_reporter_subtree_level" Str "host" live "Level at which reporters are counted once";
    "mon_osd_report_timeout" Int "900" live "Seconds without reports until an OSD is down";
    "mon_osd_min_up_ratio" Float "0.3" live "OSDs are not marked down below this";
    "mon_osd_min_in_ratio" Float "0.75" live "OSDs are not marked out below this";
    "mon_osd_limp_grace" Float "15" live "Seconds for which an OSD must be far slower than its peers to count as limping; 0 finds none";
    "mon_osd_limp_ratio" Float "10" live "A limping OSD takes so many times as long as its peers";
    "mon_osd_limp_min_latency_ssd" Float "0.05" live "Seconds that a write or read of a limping disk takes at least";
    "mon_osd_limp_min_latency_hdd" Float "0.25" live "Seconds that a write or read of a limping hard disk takes at least";
    "mon_osd_limp_probation" Float "300" live "Seconds for which a limping OSD must be well to return; four times as long after each relapse";
    "mon_osd_limp_demote" Bool "true" live "A limping OSD stops being a primary";
    "mon_osd_limp_mark_out" Bool "true" live "A limping OSD is marked down and out if that is safe";
    "mon_osd_auto_mark_in" Bool "false" live "Every booting OSD is marked in";
    "mon_osd_auto_mark_new_in" Bool "true" live "New OSDs are marked in";
    "mon_osd_auto_mark_auto_out_in" Bool "true" live "OSDs marked out by themselves are marked in at boot";
    "mon_osd_adjust_heartbeat_grace" Bool "true" kept "Scale grace by an OSD's history";
    "mon_osd_adjust_down_out_interval" Bool "true" kept "Scale the interval by an OSD's history";
    "mon_osd_laggy_halflife" Int "3600" kept "Half life of that history";
    "mon_osd_laggy_weight" Float "0.3" kept "Weight of a new sample";
    "mon_osd_down_out_subtree_limit" Str "rack" live "Larger failures do not mark out";
    "mon_osd_blocklist_default_expire" Float "3600" live "Seconds that a blocklist entry holds";
    "mon_osd_cache_size" Int "500" kept "Maps held in memory";
    "mon_min_osdmap_epochs" Int "500" live "OSDMaps that the monitors keep at least";
    "paxos_service_trim_max" Uint "500" live "OSDMaps that the monitors remove in one step; 0 for no limit";
    "mon_max_osd" Int "10000" live "Largest OSD id plus one";
    "mon_data_avail_warn" Int "30" live "Per cent of free space that warns";
    "mon_data_avail_crit" Int "5" live "Per cent of free space at which a monitor stops";
    "mon_data_size_warn" Size "16106127360" live "Size of the store that warns";
    "mon_scrub_interval" Secs "86400" live "Seconds between scrubs of the monitors' stores; 0 for none";
    "mon_clock_drift_allowed" Float "0.05" live "Seconds that clocks may differ";
    "mon_timecheck_interval" Float "300" live "Seconds between comparisons of the monitors' clocks";
    "mon_timecheck_skew_interval" Float "30" live "The same while one is off";
    "mon_op_complaint_time" Secs "30" live "Seconds that make an operation slow";
    "mon_client_hunt_interval" Float "3" kept "Seconds between monitors tried";
    "mon_client_ping_interval" Float "10" kept "Seconds between keepalives to a monitor";
    "mon_client_ping_timeout" Float "30" kept "Seconds until a silent monitor is given up";
    "mon_subscribe_interval" Float "86400" kept "Seconds that a subscription holds (old)";
    "mon_pg_warn_min_per_osd" Uint "0" kept "Fewer PGs per OSD warn";
    "mon_osd_warn_num_repaired" Uint "10" live "An OSD with more repairs than this warns";
    "mon_warn_pg_not_scrubbed_ratio" Float "0.5" live "A scrub that is late by this part of its interval warns; 0 for never";
    "mon_warn_pg_not_deep_scrubbed_ratio" Float "0.75" live "A deep scrub that is late by this part of its interval warns; 0 for never";
    "mon_warn_on_pool_no_app" Bool "true" live "Pools without an application warn";
    "mon_warn_on_pool_no_redundancy" Bool "true" live "Pools with one copy warn";
    "mon_warn_on_osd_down_out_interval_zero" Bool "true" live "An interval of 0 warns";
    "mon_health_to_clog" Bool "true" kept "Health changes go to the cluster log";
    "mon_log_max" Uint "10000" kept "Cluster log entries kept";
    "mon_compact_on_start" Bool "false" kept "Compact the store at start";
    "mon_mgr_beacon_grace" Secs "30" live "Seconds until a silent mgr fails";
    // pools
    "osd_pool_default_size" Uint "3" live "Copies";
    "osd_pool_default_min_size" Uint "0" live "Copies needed for I/O; 0 for size - size/2";
    "osd_pool_default_pg_num" Uint "32" live "PGs of a new pool";
    "osd_pool_default_pgp_num" Uint "0" kept "The same for placement; 0 for pg_num";
    "osd_pool_default_crush_rule" Int "-1" live "Rule of a new pool; -1 for the first";
    "osd_pool_default_flag_hashpspool" Bool "true" kept "New pools mix the pool id into placement";
    "osd_pool_default_pg_autoscale_mode" Str "on" live "Autoscaling of a new pool: on, warn or off";
    "osd_pool_default_flag_bulk" Bool "false" live "The autoscaler expects new pools to be large";
    "osd_pool_default_flag_nodelete" Bool "false" live "New pools cannot be deleted until their flag `nodelete` is cleared";
    "osd_pool_default_flag_nopgchange" Bool "false" live "New pools keep their number of PGs until their flag `nopgchange` is cleared";
    "osd_pool_default_flag_nosizechange" Bool "false" live "New pools keep their size until their flag `nosizechange` is cleared";
    "osd_pool_default_type" Str "replicated" live "Type of a new pool: replicated or erasure";
    "osd_pool_erasure_code_stripe_unit" Size "4096" live "Chunk of a new erasure coded pool whose profile has no stripe_unit";
    "osd_pool_default_erasure_code_profile" Str "plugin=jerasure technique=reed_sol_van k=2 m=2" live "Profile of an erasure coded pool";
    "osd_crush_chooseleaf_type" Int "1" start "Failure domain of the first rule";
    "osd_crush_update_on_start" Bool "true" start "An OSD puts itself into the CRUSH map";
    "osd_crush_initial_weight" Float "-1" start "Weight of a new OSD; negative for its size in TiB";
    "osd_class_update_on_start" Bool "true" start "An OSD sets its device class";
    "crush_location" Str "" start "Place in the CRUSH map";
    "crush_location_hook" Str "" kept "Program that prints the CRUSH location";
    // OSD
    "osd_data" Str "/var/lib/ceph/osd/$cluster-$id" start "Folder of the OSD";
    "osd_journal" Str "/var/lib/ceph/osd/$cluster-$id/journal" start "Journal";
    "osd_journal_size" Size "5120" start "MiB of a new journal. Unless it is set, a file gets 256 and a partition 1024";
    "osd_uuid" Uuid "" start "Identity of a new OSD";
    "osd_objectstore" Str "bluestore" start "Read and not obeyed: there is one store";
    "osd_max_object_size" Size "134217728" live "Largest object";
    "osd_max_write_size" Size "90" live "Largest write, MiB";
    "osd_max_object_name_len" Uint "2048" live "Longest object name";
    "osd_max_object_namespace_len" Uint "256" live "Longest namespace";
    "osd_max_attr_name_len" Uint "100" live "Longest xattr name";
    "osd_max_attr_size" Uint "0" live "Largest xattr; 0 for no limit";
    "osd_max_omap_entries_per_request" Uint "1024" live "Omap entries that one operation returns";
    "osd_max_omap_bytes_per_request" Size "1073741824" live "Omap bytes that one operation returns";
    "osd_max_write_op_reply_len" Size "64" live "Bytes that an operation of a writing request may return";
    "osd_max_pgls" Uint "1024" live "Objects that one listing of a PG returns";
    "osd_bench_duration" Uint "30" live "Seconds that `bench` may be expected to take";
    "osd_bench_large_size_max_throughput" Size "104857600" live "Bytes a second that `bench` expects of blocks from 1 MiB on";
    "osd_bench_max_block_size" Size "67108864" live "Largest block of `bench`";
    "osd_bench_small_size_max_iops" Uint "100" live "Writes a second that `bench` expects of blocks below 1 MiB";
    "osd_client_queue_delay" Float "0.02" live "Seconds of work that clients with deep queues may have in flight at an OSD while others are active, at most 1; five times as much on a hard disk; 0 for no limit";
    "osd_client_watch_timeout" Int "30" live "Seconds that a watch outlives its client";
    "osd_heartbeat_interval" Int "6" live "Seconds between heartbeats";
    "osd_heartbeat_grace" Int "20" live "Seconds until a silent peer is reported";
    "osd_heartbeat_host_grace" Float "2" live "Seconds until the OSDs of a host that nobody reaches are marked down; 0 for no such shortcut";
    "osd_max_markdown_count" Int "5" live "An OSD whose host is found silent more than half as often within the period is held down";
    "osd_max_markdown_period" Int "600" live "Seconds in which the failures of a host that flaps are counted";
    "osd_heartbeat_stale" Int "600" live "Seconds beyond the grace until the monitors forget a failure report that is not repeated";
    "osd_heartbeat_min_peers" Int "10" kept "Peers to ping at least";
    "osd_mon_heartbeat_interval" Int "30" kept "Seconds between keepalives to the monitor";
    "osd_beacon_report_interval" Int "300" live "Seconds between beacons";
    "osd_mon_report_interval" Int "5" kept "Seconds between reports to the monitor";
    "osd_mgr_report_interval" Int "5" kept "Seconds between reports to the mgr";
    "mgr_stats_period" Int "5" kept "Seconds between statistics";
    "osd_map_cache_size" Int "50" start "Maps held in memory";
    "osd_map_message_max" Int "40" live "Maps in one message";
    "osd_map_message_max_bytes" Size "10485760" live "Bytes of maps in one message";
    "osd_max_backfills" Uint "1" live "PGs that an OSD recovers or backfills at once, and as many that it receives";
    "osd_recovery_max_active" Uint "0" live "Objects in recovery at once; 0 for the device's default";
    "osd_recovery_max_active_hdd" Uint "3" live "Its default for disks";
    "osd_recovery_max_active_ssd" Uint "10" live "Its default for flash";
    "osd_recovery_max_chunk" Size "8388608" live "Bytes of one recovery push, at most";
    "osd_recovery_sleep" Float "0" live "Seconds between objects of recovery or backfill; 0 for the device's default";
    "osd_recovery_sleep_hdd" Float "0" live "Its default for disks";
    "osd_recovery_sleep_ssd" Float "0" live "Its default for flash";
    "osd_snap_trim_sleep" Float "0" live "Seconds between trimmed clones; 0 for the device's default";
    "osd_snap_trim_sleep_hdd" Float "0" live "Its default for disks";
    "osd_snap_trim_sleep_ssd" Float "0" live "Its default for flash";
    "osd_delete_sleep" Float "0" live "Seconds between steps of the removal of a PG's copy; 0 for the device's default";
    "osd_delete_sleep_hdd" Float "0" live "Its default for disks";
    "osd_delete_sleep_ssd" Float "0" live "Its default for flash";
    "osd_min_pg_log_entries" Uint "250" live "Log entries that a clean PG keeps";
    "osd_max_pg_log_entries" Uint "10000" live "Log entries that any other PG keeps";
    "osd_pg_log_dups_tracked" Uint "3000" live "Requests that a PG remembers, to apply a resent one once";
    "osd_client_message_cap" Uint "256" kept "Client messages in flight";
    "osd_client_message_size_cap" Size "524288000" start "Bytes of client messages in flight";
    "osd_op_complaint_time" Float "30" live "Seconds that make an operation slow";
    "osd_op_history_size" Uint "20" live "Finished operations remembered";
    "osd_op_history_duration" Uint "600" live "Seconds that finished operations are remembered";
    "osd_memory_target" Size "4294967296" live "Memory to stay within";
    "osd_default_notify_timeout" Uint "30" live "Seconds that a notify waits";
    "osd_max_scrubs" Int "1" live "Scrubs that an OSD takes part in at once";
    "osd_scrub_min_interval" Float "86400" live "Seconds after a scrub until the next may start";
    "osd_scrub_max_interval" Float "604800" live "Seconds after which it starts whatever the hour and the load";
    "osd_deep_scrub_interval" Float "604800" live "Seconds between deep scrubs";
    "osd_scrub_interval_randomize_ratio" Float "0.5" live "A scrub is put off at random by up to this part of its interval";
    "osd_deep_scrub_randomize_ratio" Float "0.15" live "Part of the scheduled scrubs that are deep before their time";
    "osd_scrub_begin_hour" Int "0" live "Scheduled scrubs start from this local hour";
    "osd_scrub_end_hour" Int "0" live "And before this one; equal hours allow all day";
    "osd_scrub_begin_week_day" Int "0" live "Scheduled scrubs start from this day; 0 is Sunday";
    "osd_scrub_end_week_day" Int "0" live "And before this one; equal days allow all week";
    "osd_scrub_load_threshold" Float "0.5" live "Load average per CPU below which scheduled scrubs start";
    "osd_scrub_during_recovery" Bool "false" live "Scheduled scrubs start on an OSD that recovers";
    "osd_scrub_invalid_stats" Bool "true" live "A PG is scrubbed soon after a split or merge, to count its objects";
    "osd_scrub_sleep" Float "0" live "Seconds between the chunks of a scrub";
    "osd_scrub_extended_sleep" Float "0" live "Seconds between the chunks of a scheduled scrub outside the allowed hours";
    "osd_scrub_chunk_min" Int "5" live "Objects in a chunk after one that met writes";
    "osd_scrub_chunk_max" Int "25" live "Objects in a chunk";
    "osd_scrub_max_preemptions" Uint "5" live "Times that writes make a scrub read an object again, before they wait";
    "osd_deep_scrub_stride" Size "524288" live "Bytes of one read of a deep scrub";
    "osd_deep_scrub_keys" Int "1024" live "Omap keys of one read of a deep scrub";
    "osd_deep_scrub_large_omap_object_key_threshold" Uint "200000" live "Omap keys above which an object is reported";
    "osd_deep_scrub_large_omap_object_value_sum_threshold" Size "1073741824" live "The same for bytes of omap values";
    "osd_scrub_auto_repair" Bool "true" live "A scheduled scrub repairs copies that are damaged beyond doubt";
    "osd_scrub_auto_repair_num_errors" Uint "5" live "Objects that one scheduled scrub repairs at most";
    "osd_class_load_list" Str "cephfs hello journal lock log numops otp rbd refcount rgw rgw_gc timeindex user version cas cmpomap queue 2pc_queue fifo" kept "Classes that may be loaded";
    "osd_class_default_list" Str "cephfs hello journal lock log numops otp rbd refcount rgw rgw_gc timeindex user version cas cmpomap queue 2pc_queue fifo" kept "Classes that class-read and class-write cover";
    "osd_failsafe_full_ratio" Float "0.97" live "Health reports a full ratio above this. OSDs do not read it: they reserve space before each write";
    "osd_backoff_on_down" Bool "true" kept "Tell clients to hold operations on down PGs";
    "osd_backoff_on_peering" Bool "false" kept "Tell clients to hold operations on peering PGs";
    "osd_op_history_slow_op_size" Uint "20" live "Slow operations remembered";
    "osd_op_history_slow_op_threshold" Float "10" live "Seconds that make a finished operation worth remembering there";
    "osd_op_thread_timeout" Int "15" live "Seconds that an operation on an OSD's device may take before the OSD is marked down; 0 for no limit";
    "osd_idle_poll_us" Uint "0" live "Microseconds of polling before an OSD sleeps, while writes come one by one; at most 10000";
    "osd_journal_inject_delay" Float "0" live "Seconds that each write of the journal is held up (tests); at most 600";
    "bdev_enable_discard" Bool "true" live "Freed space goes back to the file system or the disk";
    "bdev_ioring" Bool "true" start "Use io_uring where the kernel allows it; else a pool of threads";
    "bluestore_block_db_create" Bool "false" start "A new store gets the file block.db for its index";
    "bluestore_block_db_path" Str "" start "Device or file for the index of a new store";
    "bluestore_block_db_size" Uint "0" start "Size of a new file or partition for the index";
    "bluestore_block_size" Size "107374182400" start "Size of a new data file";
    "bluestore_compression_algorithm" Str "snappy" live "Algorithm for pools without `compression_algorithm`: snappy, lz4, zstd or zlib";
    "bluestore_compression_max_blob_size" Size "0" live "Most bytes that are compressed as one blob, up to 256 KiB; 0 for the value of the kind of device";
    "bluestore_compression_max_blob_size_hdd" Size "65536" live "Most bytes that are compressed as one blob on a hard disk";
    "bluestore_compression_max_blob_size_ssd" Size "65536" live "Most bytes that are compressed as one blob on flash";
    "bluestore_compression_min_blob_size" Size "0" live "Shorter writes are not compressed; 0 for the value of the kind of device";
    "bluestore_compression_min_blob_size_hdd" Size "8192" live "Shorter writes to a hard disk are not compressed";
    "bluestore_compression_min_blob_size_ssd" Size "8192" live "Shorter writes to flash are not compressed";
    "bluestore_compression_mode" Str "none" live "Mode for pools without `compression_mode`: none, passive, aggressive or force";
    "bluestore_compression_required_ratio" Float "0.875" live "A blob is stored compressed only if it shrinks to this share of its size";
    "compressor_zlib_level" Int "5" live "Level of zlib in compressed pools, from 1 to 9";
    "compressor_zstd_level" Int "1" live "Level of zstd in compressed pools, up to 22";
    // clients
    "rbd_cache" Bool "true" live "Writes to an image may be answered before they are durable";
    "rbd_cache_policy" Str "writearound" live "`writethrough` is as without the cache";
    "rbd_cache_max_dirty" Size "25165824" live "So many bytes of an image at most";
    "rbd_cache_writethrough_until_flush" Bool "true" live "The cache holds writes back only after the first flush";
    "rbd_compression_hint" Str "none" live "Tells the OSDs that an image's data is `compressible` or `incompressible`";
    "rbd_discard_granularity_bytes" Uint "65536" live "Smaller parts of a discard stay as they are";
    "rbd_skip_partial_discard" Bool "true" live "Discards leave parts below `rbd_discard_granularity_bytes` as they are";
    "rbd_blocklist_on_break_lock" Bool "true" live "Whoever loses an image's lock by force is blocklisted";
    "rbd_blocklist_expire_seconds" Uint "0" live "Seconds that a client is blocklisted after its lock is broken; 0 means a year";
    "rbd_move_to_trash_on_remove" Bool "false" live "Removed images go to the trash";
    "rbd_move_to_trash_on_remove_expire_seconds" Uint "0" live "They stay there for so long at least";
    "rbd_default_clone_format" Str "auto" live "Version of a clone's bond with its parent";
    "rbd_default_data_pool" Str "" live "Pool for the data of new images";
    "rbd_default_features" Str "layering,exclusive-lock,object-map,fast-diff,deep-flatten" live "Features of new images";
    "rbd_default_order" Uint "22" live "Size of their objects, as a power of two";
    "rbd_default_stripe_count" Uint "0" live "Objects that a stripe goes over";
    "rbd_default_stripe_unit" Size "0" live "Bytes of a stripe in one object";
    "rados_osd_op_timeout" Secs "0" start "Seconds until an operation fails; 0 for never";
    "rados_mon_op_timeout" Secs "0" start "Seconds until a command to the monitors fails; 0 for never";
    "client_mount_timeout" Secs "300" start "Seconds to reach the cluster";
    "objecter_tick_interval" Float "5" kept "Seconds between ticks";
    "objecter_timeout" Float "10" kept "Seconds until a request counts as late";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_is_a_value_of_its_kind_and_no_name_is_there_twice() {
        let mut names = std::collections::BTreeSet::new();
        for o in OPTIONS {
            assert!(o.kind.admits(o.default), "{}", o.name);
            assert!(names.insert(o.name), "{}", o.name);
            assert_eq!(crate::conf::normalize_key(o.name), o.name);
        }
    }

    #[test]
    fn the_monitors_know_each_option_that_is_read_and_our_own_change_while_running() {
        // The cluster's name is a flag, and no option of stock's.
        for o in OPTIONS.iter().filter(|o| o.is_read && o.name != "cluster") {
            let known = types::options::find(o.name).unwrap_or_else(|| panic!("{}", o.name));
            // A daemon hears from the monitors only after its start.
            assert!(!known.is_own() || (o.runtime && known.default == o.default), "{}", o.name);
        }
    }

    #[test]
    fn the_monitors_call_an_option_ignored_exactly_if_nothing_reads_it() {
        for option in OPTIONS {
            if let Some(known) = types::options::find(option.name) {
                assert_eq!(known.is_ignored(), !option.is_read, "{}: see options_text.tsv", option.name);
            }
        }
    }

    #[test]
    fn values_read_as_stock_reads_them() {
        assert_eq!(parse_size("4K"), Some(4096));
        assert_eq!(parse_size("2GiB"), Some(2 << 30));
        assert_eq!(parse_size("1X"), None);
        assert_eq!(parse_size("-1"), None);
        assert_eq!(parse_secs("1h"), Some(3600.0));
        assert_eq!(parse_secs("2.5"), Some(2.5));
        assert_eq!(parse_bool("Yes"), Some(true));
        assert_eq!(parse_bool("0"), Some(false));
        assert_eq!(parse_bool("maybe"), None);
    }
}
