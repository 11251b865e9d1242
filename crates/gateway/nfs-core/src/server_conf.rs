//! The configuration that a daemon gives to Ganesha.
//!
//! Ganesha forgets a block when a second one has the same name. So the operator's blocks are merged into
//! ours.

use crate::export::client_words;
use crate::failure::{Result, invalid};
use crate::store::{KeyedExport, POOL, daemon_user};
use crate::syntax::{self, Block, Term};
use core::net::{Ipv4Addr, SocketAddr};

/// A client that is silent for so long loses its locks. An idle one notices a new server within this time.
const LEASE_SECONDS: u32 = 30;
/// The longest wait for clients to reclaim their locks. It ends as soon as all have done so. Linux may pause
/// for 80 seconds between two attempts on a connection whose server has died.
const GRACE_SECONDS: u32 = 90;

/// One process of Ganesha.
pub struct Server<'a> {
    pub cluster: &'a str,
    pub address: SocketAddr,
    /// The path of its `ceph.conf`.
    pub ceph_conf: &'a str,
}

impl Server<'_> {
    /// Failover depends on these. Each host gives the same names, so that clients and MDSs see one server
    /// that restarts.
    fn fixed(&self) -> [Block; 4] {
        let name = || Term::text(format!("nfs.{}", self.cluster));
        [
            Block::new("NFS_CORE_PARAM")
                .with("Bind_Addr", Term::word(self.address.ip()))
                .with("NFS_Port", Term::word(self.address.port()))
                .with("Protocols", Term::word(4))
                .with("Clustered", Term::word(true))
                .with("Enable_UDP", Term::word(false))
                .with("Enable_NLM", Term::word(false))
                .with("Enable_RQUOTA", Term::word(false)),
            Block::new("NFSv4")
                .with("RecoveryBackend", Term::word("rados_ng"))
                .with("Graceless", Term::word(false))
                .with("Server_Scope", name())
                .with("Server_Owner", name()),
            Block::new("RADOS_KV")
                .with("ceph_conf", Term::text(self.ceph_conf))
                .with("UserId", Term::text(daemon_user(self.cluster)))
                .with("pool", Term::text(POOL))
                .with("namespace", Term::text(self.cluster))
                .with("nodeid", name()),
            Block::new("CEPH").with("ceph_conf", Term::text(self.ceph_conf)),
        ]
    }

    /// All but the exports, with the text of `cluster config set`.
    pub fn text(&self, user_conf: &str) -> Result<String> {
        let fixed = self.fixed();
        let mut blocks = fixed.to_vec();
        defaults().into_iter().for_each(|block| merge(&mut blocks, block));

        for block in syntax::parse(user_conf)? {
            let ours = fixed.iter().find(|ours| ours.is(&block.name));
            let is_fixed = |key: &&String| ours.is_some_and(|ours| ours.get(key).is_some());
            if let Some(key) = block.values.iter().map(|(key, _)| key).find(is_fixed) {
                return invalid(format!("{key} in {} cannot be changed: failover depends on it", block.name));
            }
            if block.is("LOG") && hides_events(&block) {
                return invalid("LOG takes no FACILITY, and no level below EVENT: the daemon reads the log");
            }
            merge(&mut blocks, block);
        }
        Ok(blocks.iter().map(Block::to_string).collect())
    }
}

fn defaults() -> [Block; 4] {
    [
        // Without it, Ganesha 6 ends unless it has CAP_SYS_RESOURCE.
        Block::new("NFS_CORE_PARAM").with("Allow_Set_Io_Flusher_Fail", Term::word(true)),
        Block::new("NFSv4")
            .with("Lease_Lifetime", Term::word(LEASE_SECONDS))
            .with("Grace_Period", Term::word(GRACE_SECONDS))
            // Names would depend on the users of the host that happens to serve.
            .with("Only_Numeric_Owners", Term::word(true)),
        // libcephfs caches folders, and knows when they change.
        Block::new("MDCACHE").with("Dir_Chunk", Term::word(0)),
        Block::new("EXPORT_DEFAULTS")
            .with("Attr_Expiration_Time", Term::word(0))
            .with("SecType", Term::word("sys"))
            // From another port, any user of a permitted host could claim any uid.
            .with("PrivilegedPort", Term::word(true)),
    ]
}

fn hides_events(log: &Block) -> bool {
    let is_quiet = |term: &Term| {
        let level = term.as_str().to_ascii_uppercase();
        ["NULL", "FATAL", "MAJ", "CRIT", "WARN"].contains(&level.trim_start_matches("NIV_"))
    };
    log.is("FACILITY")
        || log.values.iter().flat_map(|(_, terms)| terms).any(is_quiet)
        || log.blocks.iter().any(hides_events)
}

fn merge(blocks: &mut Vec<Block>, new: Block) {
    let Some(old) = blocks.iter_mut().find(|old| old.is(&new.name) && !new.is("EXPORT")) else {
        return blocks.push(new);
    };

    old.blocks.extend(new.blocks);
    for (key, terms) in new.values {
        *old = std::mem::take(old).with_all(&key, terms);
    }
}

/// Refuses a text for `cluster config set` that no daemon could use, or that has exports.
pub fn check_user_conf(text: &str) -> Result<()> {
    // It would have a key, which all who may read the configuration would get.
    if syntax::parse(text)?.iter().any(|block| block.is("EXPORT")) {
        return invalid("the configuration takes no block EXPORT: give that to `ceph nfs export apply`");
    }

    Server { cluster: "", address: (Ipv4Addr::LOCALHOST, 0).into(), ceph_conf: "" }.text(text).map(drop)
}

/// The block of an export that has passed its check.
pub fn export_text(KeyedExport { export, key }: &KeyedExport) -> String {
    let mut export = export.clone();
    export.protocols = vec![4];
    export.transports = vec!["TCP".into()];
    for client in &mut export.clients {
        client.addresses = client.addresses.iter().flat_map(|text| client_words(text)).flatten().collect();
    }
    export.to_block(key).to_string()
}

/// True if a running Ganesha can change the one into the other. Else it must drop the export first.
pub fn is_updatable(old: &KeyedExport, new: &KeyedExport) -> bool {
    old.export.export_id == new.export.export_id
        && old.export.path == new.export.path
        && old.export.pseudo == new.export.pseudo
        && old.export.fsal == new.export.fsal
        && old.key == new.key
}
