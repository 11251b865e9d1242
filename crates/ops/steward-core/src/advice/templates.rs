//! What to do about each health check. Text between backticks is a command, and its capitals stand for names.
//! Alerts fill those in ([`super::Advice`]).

const SEE_DETAIL: &str = "This check has no advice here. Its details, and the log, say what it is about.";

/// The advice for a check's code.
pub fn for_check(code: &str) -> &'static str {
    match code {
        "MON_DOWN" => {
            "Start the monitor, and check that its ports can be reached. Without a majority of monitors the \
             cluster stops. Replace one that is lost for good."
        }
        "MON_CLOCK_SKEW" => {
            "Synchronize the monitors' clocks. `ceph time-sync-status` shows the differences."
        }
        "MON_DISK_LOW" | "MON_DISK_CRIT" => "Free space on the monitor's file system. A full one stops it.",
        "MON_DISK_BIG" => {
            "Monitors keep old maps while PGs are not clean. Mend those, and the store shrinks."
        }
        "MON_CHANGE_TOO_LARGE" => {
            "One of the monitors' regular jobs has stopped. `ceph health detail` names it, and the manual's \
             page on troubleshooting has the remedy."
        }
        "MON_SLOW" => "Check the monitor's disk and network. Give it a disk that no OSD keeps busy.",
        "MON_STORE_DAMAGED" => {
            "Do not restart the monitor. Save the keys with `ceph config-key dump` and `ceph auth export` now, \
             then follow the manual's page on recovery."
        }
        "MON_STORE_REPLACED" => {
            "The monitor is well again. Check its disk, then remove `store.db.damaged-*` from its folder."
        }
        "MGR_DOWN" => "Start a manager. Data is served without one, but statistics stand still.",
        "AUTH_BAD_CAPS" => "Give the named user valid caps by `ceph auth caps USER CAPS`.",
        "OSD_DOWN" => {
            "Read the OSD's log, and start it again. If its disk has failed: `loligo deploy osd replace ID \
             HOST:DISK`. An OSD that stays down is marked out, and its data is copied to others if they can \
             take it."
        }
        "PG_LOG_HOLE" => {
            "The OSD has mended this by itself. Check the named PG with `ceph pg deep-scrub PG`, keep the \
             OSD's log for a report, and restart the OSD to end the warning."
        }
        "OSD_FULL" | "POOL_FULL" => {
            "Writes wait. Delete data, or add OSDs. If a pool has reached its quota: `ceph osd pool \
             set-quota POOL max_bytes BYTES`. A little more room for the moment: `ceph osd set-full-ratio 0.97`."
        }
        "OSD_NEARFULL" | "POOL_NEARFULL" | "POOL_NEAR_FULL" | "OSD_BACKFILLFULL" | "POOL_BACKFILLFULL"
        | "PG_BACKFILL_FULL" | "PG_RECOVERY_FULL" => {
            "Add OSDs or delete data, before writes and recovery stop. If only some OSDs are full: `ceph \
             balancer on`."
        }
        "OSD_OUT_OF_ORDER_FULL" => "Set the ratios in rising order: nearfull, backfillfull, full.",
        "OSDMAP_FLAGS" => "When the maintenance is over: `ceph osd unset FLAG`.",
        "OSD_FLAGS" => "When the maintenance is over: `ceph osd unset-group FLAG NAME`.",
        "OSD_NO_DOWN_OUT_INTERVAL" => {
            "No failed OSD is marked out. To change that: `ceph config rm mon mon_osd_down_out_interval`."
        }
        "OSD_DISK_STALLED" => {
            "Read the kernel's log on the OSD's host, and check the disk, its controller and its paths. The OSD \
             comes back when the disk answers. If it never does: `loligo deploy osd replace ID HOST:DISK`."
        }
        "OSD_LIMPING" => {
            "Read the kernel's log on the OSD's host, and check the disk. To replace it: `loligo deploy osd \
             replace ID HOST:DISK`. The OSD returns by itself when it is well, or at once with `ceph osd in ID`."
        }
        "OSD_NETWORK_FAULT" => {
            "Check the cables, switch ports and firewalls between the hosts that are named. If only large pings \
             are lost, give all ports the same MTU. The OSDs come back when they reach their peers."
        }
        "OSD_HOST_FLAPPING" => {
            "Read the host's kernel log for links that go down, and for lack of memory. To end the hold, restart \
             its OSDs there: `systemctl restart ceph-osd.target`."
        }
        "OSD_SLOW_DISK" | "SLOW_OPS" => {
            "Compare the OSDs' latencies, and read the kernel's log on the slow one's host. To move its \
             data away: `ceph osd out ID`."
        }
        "OSD_TOO_MANY_REPAIRS" | "BLUESTORE_SPURIOUS_READ_ERRORS" => {
            "The disk returns bad data. Replace it: `loligo deploy osd replace ID HOST:DISK`."
        }
        "TOO_FEW_OSDS" => "Add OSDs: pools cannot get all their copies.",
        "PG_AVAILABILITY" => {
            "Clients of these PGs wait. Start the OSDs that are down. `ceph pg PG query` names those that a \
             PG waits for."
        }
        "PG_DEGRADED" => {
            "Data is served, with fewer copies. Start the OSDs that are down, or let recovery finish. Stop \
             no other OSD meanwhile."
        }
        "PG_DAMAGED" | "OSD_SCRUB_ERRORS" => {
            "`rados list-inconsistent-obj PG` shows the bad copies, and `ceph pg repair PG` replaces them. \
             Then check their disks."
        }
        "OBJECT_UNFOUND" => {
            "Start the OSDs that `ceph pg PG list_unfound` names. Only if they are lost for good: `ceph pg \
             PG mark_unfound_lost revert`, which gives data up."
        }
        "PG_NOT_SCRUBBED" | "PG_NOT_DEEP_SCRUBBED" => {
            "Check that no flag forbids scrubs, and that the PGs are clean. To begin one: `ceph pg \
             deep-scrub PG`."
        }
        "POOL_SCRUB_FLAGS" => {
            "To scrub the pool again: `ceph osd pool set POOL noscrub false`, and `nodeep-scrub`."
        }
        "LARGE_OMAP_OBJECTS" => {
            "The log names the objects. Have their application spread its keys, then `ceph pg deep-scrub \
             PG`."
        }
        "POOL_APP_NOT_ENABLED" => "Say what the pool is for: `ceph osd pool application enable POOL rbd`.",
        "POOL_NO_REDUNDANCY" => {
            "One failed disk loses this pool. Give it copies: `ceph osd pool set POOL size 3`."
        }
        "POOL_REPLICAS_SHARE_HOST" => {
            "One failed host can lose this pool. Run `ceph osd crush rule create-replicated by-host default \
             host`, and then `ceph osd pool set POOL crush_rule by-host`. For an erasure coded pool, \
             make the rule by `ceph osd crush rule create-erasure`."
        }
        "POOL_MIXED_OSDS" => "Give the pool a CRUSH rule that reaches only stock's OSDs, or only loligo's.",
        "POOL_TOO_FEW_PGS" | "POOL_TOO_MANY_PGS" | "TOO_FEW_PGS" | "TOO_MANY_PGS" => {
            "`ceph osd pool autoscale-status` has better numbers. To follow them: `ceph osd pool set POOL \
             pg_autoscale_mode on`."
        }
        "SMALLER_PGP_NUM" => "Set the pool's `pgp_num` to its `pg_num`, so that its data is spread.",
        "POOL_TARGET_SIZE_BYTES_OVERCOMMITTED" | "POOL_HAS_TARGET_SIZE_BYTES_AND_RATIO" => {
            "Lower or remove the pool's expected size: `ceph osd pool set POOL target_size_bytes 0`."
        }
        "RECENT_CRASH" => "Read `ceph crash ls-new` and `ceph crash info ID`. Then `ceph crash archive-all`.",
        "FS_DEGRADED" | "FS_WITH_FAILED_MDS" | "MDS_ALL_DOWN" | "MDS_UP_LESS_THAN_MAX" => {
            "Clients of the file system may wait. Start an MDS, or let the one that takes over finish. \
             `ceph fs status` shows it."
        }
        "MDS_INSUFFICIENT_STANDBY" => "Start another MDS, which can take over.",
        "MDS_DAMAGE" | "MDS_READ_ONLY" => {
            "Read the MDS's log and `ceph tell mds.NAME damage ls`. Save the metadata pool before any \
             repair."
        }
        "MDS_CACHE_OVERSIZED" => {
            "Raise `mds_cache_memory_limit`, or find the clients that keep too many caps."
        }
        "MDS_SLOW_METADATA_IO" | "MDS_SLOW_REQUEST" | "MDS_TRIM" => {
            "Check the PGs and OSDs of the metadata pool. `ceph tell mds.NAME ops` shows what waits."
        }
        "MON_QUORUM_LOST" => {
            "All I/O stops soon. Start the monitors that are down, and check the network between them. If most \
             are lost for good, follow the manual's page on recovery."
        }
        "DEVICE_HEALTH" | "DEVICE_WEAR" => {
            "`ceph device get-health-metrics DEVICE` has the details. Replace the disk: `loligo deploy osd replace \
             ID HOST:DISK`. Behind a RAID controller, first find the volume that lies on the disk with that \
             serial number."
        }
        "DEVICE_UNWATCHED" => {
            "Nobody would be told if this disk began to fail. Check `loligo-smart.timer` and smartmontools on its \
             host. If smartctl cannot reach it, watch it with its controller's tool, and mute this check."
        }
        "CLOUD_DOWN" => {
            "Guests run on, but nothing can be changed. Start the cloud's nodes: more than half must be up. If it \
             refuses the steward's login, run `loligo deploy apply cluster.toml` again."
        }
        "CLOUD_MEMBER_DOWN" => {
            "The API works only while more than half of them are up. Start the member again, or, if it is lost \
             for good, run `loligo cloud member remove NAME` and add a new one."
        }
        "CLOUD_STORE_DAMAGED" => {
            "Do not restart the node, which may not start again. Follow the manual's page on the cloud's \
             high availability."
        }
        "CLOUD_HOST_DOWN" => {
            "Check the host, and its unit `loligo-agent`. For maintenance: `loligo cloud host drain NAME`."
        }
        "CLOUD_FAILOVER_NO_ROOM" => {
            "See how full the hosts are: `loligo cloud rebalance plan`. Add a host, or delete or shelve servers. \
             Exempt a server that may stay down: `openstack server set --property HA_Enabled=false SERVER`."
        }
        "CLOUD_HOST_MEMORY_LOW" => {
            "Its kernel may soon kill a guest. Move a server away: `openstack server migrate --live-migration \
             SERVER`. Then lower its ratio: `loligo cloud host overcommit NAME --ram-allocation-ratio 1`."
        }
        "CLOUD_BACKEND_DOWN" => "Check the backend's cluster and pool: `loligo cloud backend check`.",
        "CLOUD_DIRECTORY_DOWN" => {
            "While no server answers, its users cannot log in, and those who are disabled there keep their access \
             here. Check the servers, and try them: `loligo cloud directory sync NAME`."
        }
        "CLOUD_ADMIN_UNSCOPED" => {
            "See who has it: `openstack role assignment list --role admin --names`. To confine them to their \
             projects, set `enforce_new_defaults = true` under `[oslo_policy]` in each node's `cloud.conf`, and \
             restart the nodes. With `false` they keep their rights, and this warning ends."
        }
        "CLOUD_DNS_FAILED" => {
            "Check Designate, and `[designate]` in `cloud.conf`. The cloud tries again every minute."
        }
        "CLOUD_DNS_REFUSED" => {
            "The address's project must create the zone, or delete the record that is in the way."
        }
        "CLOUD_AGENT_UNKNOWN" => {
            "Its servers cannot be changed. In the working folder of `deploy`, remove the host's secret: `rm \
             agent.NAME.secret`. Then admit it again: `loligo deploy apply cluster.toml`."
        }
        "CLOUD_SERVER_CRASHED" => {
            "Look for a panic in the guest's console: `openstack console log show SERVER`. On its host, look for \
             the OOM killer: `journalctl --dmesg --priority warning`. The warning ends an hour after the last crash."
        }
        "CLOUD_ROUTER_FAILED" => {
            "Its floating IPs do not work. The host tries again every 15 s. There, read the agent's log as root: \
             `journalctl --lines 50 --unit loligo-agent`."
        }
        "CLOUD_NETWORK_FAILED" => {
            "The servers of those ports are cut off. For a physical network, check that the host has the device \
             that its `bridges` name. For private networks, check its `tunnel_address`. The host tries again every 15 s."
        }
        "CLOUD_CERTIFICATE_EXPIRING" | "CLOUD_CERTIFICATE_EXPIRED" => {
            "Its project must store a new one, and give it to the listener or pool: `openstack loadbalancer \
             listener set --default-tls-container-ref SECRET LISTENER`."
        }
        "GATEWAY_DOWN" => "Check its host, and start it again. `loligo deploy status` shows all daemons.",
        "NFS_EXPORT_FAILED" => {
            "Its clients get errors. Remove the export: `ceph nfs export rm CLUSTER PSEUDO`. If it is still needed, \
             create it again when its folder is there, and have the clients mount it again."
        }
        "S3_WEBHOOK_BACKLOG" => {
            "Once the topic's queue is full, its buckets refuse changes. `loligo radosgw-admin topic list` shows \
             the webhook's last error. Have its owner fix the webhook, or delete the topic."
        }
        "CERTIFICATE_EXPIRING" => {
            "Renew it. The cloud's own is replaced by `loligo tls certificate --cert FILE --key FILE`, and a \
             gateway's in its file."
        }
        "ACME_FAILED" | "ACME_EXPIRING" => {
            "The former certificate is served until it ends. `loligo acme status` shows the cause. Remove that, and \
             try again at once: `loligo acme renew NAME`."
        }
        "BACKUP_FAILED" | "SNAPSHOT_FAILED" => {
            "The steward's log has each item's error. Remove the cause, and run the schedule again: `loligo \
             schedule run NAME`."
        }
        "BACKUP_INCOMPLETE" => {
            "All else is saved. Repair or delete what is named, or save it in another way. Then run the schedule \
             again: `loligo schedule run NAME`."
        }
        "RESTORE_INCOMPLETE" => {
            "Remove the causes, and repeat `loligo backup restore-all`. To do without what is named: `ceph \
             config-key rm steward/incomplete-restore`."
        }
        "STEWARD_PAUSED" => {
            "No backup runs, and no alert is sent. Leave a trial like that. If the original cluster is gone for \
             good: `loligo steward resume`."
        }
        "DRILL_FAILED" => {
            "A server may not come back from its newest backup. Restore that as a new server, and look at its \
             console. Then run the drill again: `loligo schedule run NAME`."
        }
        "STEWARD_SETTINGS_LOST" => {
            "No backup runs, and no alert is sent. Bring the schedules and alert targets back, as the manual's \
             page on recovery says. If there were none: `ceph config-key rm steward/rebuilt`."
        }
        "SCHEDULE_EMPTY" => {
            "The run has done nothing. Correct what the schedule selects, or tag the servers. For a drill, back \
             them up into its store. Then run it again: `loligo schedule run NAME`."
        }
        "VERIFY_OVERDUE" => {
            "Nobody knows whether its backups can be restored. Check that the store can be reached, and verify \
             it: `loligo schedule run NAME`."
        }
        "BACKUP_STORE_DAMAGED" => {
            "Make new backups, which store the lost data again, and forget those that stay hurt. This names \
             them, and ends the warning when there are none: `loligo backup verify --store NAME`."
        }
        "SCHEDULE_STALLED" => {
            "Look for inactive PGs and unfound objects: `ceph health detail`. Backups and snapshots soon go on \
             without the disks that wait."
        }
        "SCHEDULE_OVERDUE" => "Read the steward's log. If the job is only slow, run it less often.",
        "SCHEDULE_MISSED" => {
            "No steward ran, the clock was set, or a run took too long. The next run in time ends this."
        }
        "NOTIFY_FAILED" => "Messages wait for this target. Mend it, and try it by `loligo notify test NAME`.",
        "HEARTBEAT_FAILED" => {
            "The service takes the cluster for dead, or watches it no more. Check the URL, and try it: `loligo \
             notify test NAME`."
        }
        "STEWARD_DOWN" => {
            "No message is sent, and no schedule runs. Start `loligo-steward@` on a monitor's host."
        }
        "STEWARD_STANDBY_DOWN" => {
            "It could neither take over nor report a lost quorum. Start `loligo-steward@` on that monitor's host."
        }
        "DISK_SERVICE_DOWN" => "Orders for that host's disks wait. Start `loligo-disks` there.",
        "RBD_MIRROR_DOWN" => {
            "Without a mirror daemon, copies at this site fall behind. Start `loligo-mirror@` on its host. If it \
             is gone for good, remove its user: `ceph auth rm client.rbd-mirror.NAME`."
        }
        "RBD_MIRROR_FAILING" => {
            "Copies at this site fall behind. See `rbd mirror pool status --verbose POOL`. After a split \
             brain, demote the image at the site whose writes you give up, and resync it there."
        }
        "STEWARD_SETTINGS" => "Set the named entry again, or remove it by `ceph config-key rm KEY`.",
        "FS_INLINE_DATA_DEPRECATED" => "Turn it off: `ceph fs set FS inline_data false`.",
        code if code.starts_with("MDS_CLIENT") => {
            "Check the named client's host and network. If it is dead: `ceph tell mds.NAME client evict \
             id=ID`."
        }
        code if code.starts_with("OSD_") && code.ends_with("_DOWN") => {
            "All OSDs of this part of the CRUSH tree are down. Check its power and its network."
        }
        code if code.starts_with("BLUE") => {
            "This is about the store of a stock OSD. Make the OSD anew to end it."
        }
        _ => SEE_DETAIL,
    }
}
