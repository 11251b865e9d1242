//! [`LocalState`]: what one member knows for itself: its options, and its memory of logins. Nothing of it is
//! replicated, and a restart forgets the memory.

use crate::announced::Announced;
use crate::compute::{Hosts, LoadReports};
use crate::feed::Generations;
use crate::identity::{Logins, PasswordRules, Provider};
use crate::image::ImageOptions;
use crate::members::{MemberId, View};
use crate::network::{DesignateOptions, MtuOptions, PlanCache};
use crate::rights::RoleOptions;
use crate::secrets::Secrets;
use crate::storage::Health;
use host_state::cpu::CpuChoice;
use levels::CloudLevel;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

/// Options, with the names that they have in stock's `keystone.conf` and Neutron's files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// `[identity] password_hash_rounds`: a password is hashed two to the power of so many times.
    pub password_hash_rounds: u32,
    /// `[token] expiration`: a token's life, in seconds.
    pub expiration: u64,
    /// `[token] session_lifetime`: for how many seconds after its login a session's token can be renewed.
    pub session_lifetime: u64,
    /// `[fernet_tokens] max_active_keys`.
    pub max_active_keys: usize,
    /// `[security_compliance]`.
    pub passwords: PasswordRules,
    /// `[openid]`.
    pub openid: Option<Provider>,
    /// Where the role `admin` counts.
    pub roles: RoleOptions,
    /// Which files become images.
    pub images: ImageOptions,
    /// What bounds the MTU of networks.
    pub mtu: MtuOptions,
    /// `[designate]`.
    pub designate: Option<DesignateOptions>,
    /// `[credential] auth_ttl`: how far the time of a request that is signed with EC2 keys may be off.
    pub auth_ttl: Duration,
    /// `[host_failure]`.
    pub host_failure: HostFailure,
    /// `[api] rate_limit_per_user`: requests a second at each member; 0 for no limit.
    pub rate_limit_per_user: u32,
    /// `[libvirt] cpu_mode`, `cpu_models` and `cpu_model_extra_flags`. The leader makes it the cloud's.
    pub cpu: Option<CpuChoice>,
}

/// What the leader does about a silent host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostFailure {
    /// It fences the host, and moves its servers and routers.
    pub enabled: bool,
    /// After this much silence. Without one, the format level decides.
    pub timeout: Option<Duration>,
    /// When most hosts have booted, the others have so long to follow.
    pub boot_timeout: Duration,
}

impl HostFailure {
    /// A host that is cut off needs this long to notice it, and to stop its routers.
    pub const TIMEOUT_MIN: Duration = Duration::from_secs(15);

    /// The timeout in force. A cloud that may still be rolled back keeps that of release 0.5.
    pub fn timeout_at(&self, level: CloudLevel) -> Duration {
        let default = if level >= CloudLevel::V5 { Self::TIMEOUT_MIN } else { Duration::from_secs(20) };
        self.timeout.unwrap_or(default)
    }
}

impl Default for HostFailure {
    fn default() -> HostFailure {
        HostFailure { enabled: true, timeout: None, boot_timeout: Duration::from_secs(600) }
    }
}

impl Default for Options {
    fn default() -> Options {
        Options {
            password_hash_rounds: 12,
            expiration: 3600,
            session_lifetime: 12 * 3600,
            max_active_keys: 3,
            passwords: PasswordRules::default(),
            openid: None,
            roles: RoleOptions::default(),
            images: ImageOptions::default(),
            mtu: MtuOptions::default(),
            designate: None,
            auth_ttl: Duration::from_secs(15 * 60),
            host_failure: HostFailure::default(),
            rate_limit_per_user: 1000,
            cpu: None,
        }
    }
}

/// The cloud's own cluster, as this member sees it now. Whoever attaches a disk is told this, never a record:
/// monitors move.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ceph {
    /// Its id.
    pub fsid: String,
    /// Host and port of each monitor, as QEMU wants them: those of the older protocol.
    pub monitors: Vec<(String, u16)>,
}

#[derive(Debug)]
pub struct LocalState {
    pub options: Options,
    /// As its file had them, or as they are committed.
    pub secrets: Secrets,
    /// Passwords that were right, and users who give wrong ones.
    pub logins: Logins,
    /// Hosts' last heartbeats, and the pending queries to them.
    pub hosts: Hosts,
    /// At the leader: how busy guests and hosts are.
    pub loads: LoadReports,
    /// Those of the committed state.
    pub generations: Generations,
    /// Parts of hosts' plans.
    pub plans: PlanCache,
    /// The other members.
    pub members: View,
    /// The format levels that agents read.
    pub announced: Announced,
    /// Nothing before it was reached.
    pub ceph: Option<Ceph>,
    /// By backend; nothing before the first probe of it.
    pub backends: BTreeMap<String, Health>,
    /// At the leader, by domain: what is wrong with its LDAP directory.
    pub directory_faults: BTreeMap<String, String>,
    /// The id of an import's dry run, and the state as it would be so far.
    pub dry_run: RefCell<Option<(String, crate::State)>>,
}

impl LocalState {
    /// `key` is random for each start of the member.
    pub fn new(own: MemberId, secrets: Secrets, options: Options, key: [u8; 32]) -> LocalState {
        LocalState {
            options,
            secrets,
            logins: Logins::new(key),
            hosts: Hosts::default(),
            loads: LoadReports::default(),
            generations: Generations::default(),
            plans: PlanCache::default(),
            members: View::new(own),
            announced: Announced::default(),
            ceph: None,
            backends: BTreeMap::new(),
            directory_faults: BTreeMap::new(),
            dry_run: RefCell::default(),
        }
    }
}
