//! Which server has which PCI device. Its claims follow from its hosts and sizes, whenever [`Tables::save`]
//! stores it.

use super::pci::{PciClaim, PciOffer, PciOffersBy};
use super::rows::Tables;
use super::server::{Server, Size};
use host_state::pci::{PciAssignment, PciDevice};
use std::collections::{BTreeMap, BTreeSet};

impl Size {
    fn pci_count(&self, alias: &str) -> usize {
        self.pci.get(alias).map_or(0, |request| request.count)
    }
}

impl Server {
    /// True if it keeps data on drives of a host, or would have them again after a revert.
    pub fn has_pci_storage(&self) -> bool {
        let sizes = self.old_size.iter().chain([&self.size]);
        sizes.flat_map(|size| size.pci.values()).any(|request| request.is_storage)
    }
}

impl Tables {
    pub fn pci_offers_of(&self, host: &str) -> impl Iterator<Item = &PciOffer> + use<'_> {
        self.pci_offers.starting(&format!("{host}/"))
    }

    /// The device of an offer, unless it is gone or another one has taken its place.
    pub fn pci_device(&self, offer: &PciOffer) -> Option<&PciDevice> {
        let inventory = self.pci_inventories.get(&offer.host)?;
        inventory.devices.iter().find(|device| device.has_functions(&offer.functions))
    }

    /// True if a server can get it now.
    pub fn is_pci_free(&self, offer: &PciOffer) -> bool {
        let is_spare =
            |device: &PciDevice| device.obstacle.is_none() && (offer.allows_data || !device.has_data);
        offer.claim.is_none() && !offer.needs_cleaning && self.pci_device(offer).is_some_and(is_spare)
    }

    /// The devices of an alias that a server has on a host, the oldest first.
    pub fn pci_claims(&self, server: &str, host: &str, alias: &str) -> Vec<&PciOffer> {
        let claimed = self.pci_offers.by(PciOffersBy::Server(server));
        claimed.filter(|offer| offer.host == host && offer.alias == alias).collect()
    }

    /// The devices of an alias that a server can get on a host.
    pub fn free_pci_offers(&self, host: &str, alias: &str) -> Vec<&PciOffer> {
        self.pci_offers_of(host).filter(|offer| offer.alias == alias && self.is_pci_free(offer)).collect()
    }

    /// What a server's guest gets on its host.
    pub fn pci_assignments(&self, server: &Server) -> Vec<PciAssignment> {
        let host = server.host.as_deref().unwrap_or_default();
        let mut assignments = Vec::new();
        for (alias, request) in &server.size.pci {
            let claims = self.pci_claims(&server.id, host, alias);
            for index in 0..request.count {
                let functions = claims.get(index).map(|offer| offer.functions.clone()).unwrap_or_default();
                assignments.push(PciAssignment { alias: alias.clone(), functions });
            }
        }

        assignments
    }

    /// Makes the claims of a server follow its record, before that is stored.
    pub(super) fn follow_pci_needs(&mut self, server: &Server) {
        if self.pci_offers.is_empty() {
            return;
        }

        self.release_pci(server);
        if server.is_going() {
            return;
        }

        let stored = self.servers.get(&server.id);
        let is_new = |host: &&String| stored.is_none_or(|stored| stored.hosts().all(|old| old != *host));
        let is_resized = stored.is_some_and(|stored| stored.size.pci != server.size.pci);
        let has_moved =
            stored.is_some_and(|stored| stored.host != server.host && stored.host != server.next_host);

        // Drives are claimed only on a new host or for a new size, so no blank one stands in for a lost one.
        match (server.hosts().find(is_new), &server.host) {
            (Some(host), _) => self.claim_pci(server, host, true),
            (None, Some(host)) if is_resized || has_moved => {
                self.claim_pci(server, host, is_resized && server.old_size.is_some());
            }
            _ => {}
        }
    }

    /// How many devices of an alias a server needs on a host, beyond those that it has.
    pub fn lacking_pci(&self, server: &Server, host: &str, alias: &str) -> usize {
        server.size.pci_count(alias).saturating_sub(self.pci_claims(&server.id, host, alias).len())
    }

    pub fn new_pci_claim(&mut self, server: &str) -> PciClaim {
        PciClaim { server: server.to_owned(), number: self.number("pci-claim") }
    }

    fn claim_pci(&mut self, server: &Server, host: &str, with_storage: bool) {
        let mut wanted = Vec::new();
        for (alias, _) in server.size.pci.iter().filter(|(_, request)| with_storage || !request.is_storage) {
            let lacking = self.lacking_pci(server, host, alias);
            wanted.extend(self.free_pci_offers(host, alias).into_iter().take(lacking).cloned());
        }

        for offer in wanted {
            let claim = Some(self.new_pci_claim(&server.id));
            self.pci_offers.put(PciOffer { claim, ..offer });
            self.touch(host);
        }
    }

    /// The memory of a host's servers that have devices, but for one server. VFIO pins all of it.
    pub fn pinned_mib(&self, host: &str, except: Option<&str>) -> u64 {
        let claims = self.pci_offers_of(host).filter_map(|offer| offer.claim.as_ref());
        let ids: BTreeSet<&str> =
            claims.map(|claim| claim.server.as_str()).filter(|id| Some(*id) != except).collect();
        ids.into_iter().filter_map(|id| self.servers.get(id)).map(|server| server.used().ram_mib).sum()
    }

    /// Until a resize is confirmed, the server keeps the devices of both sizes.
    fn release_pci(&mut self, server: &Server) {
        let mut seen = BTreeMap::<(&str, &str), usize>::new();
        let mut surplus = Vec::new();
        for offer in self.pci_offers.by(PciOffersBy::Server(&server.id)) {
            let count = seen.entry((&offer.host, &offer.alias)).or_default();
            *count += 1;

            let is_on_host = server.ended.is_none() && server.hosts().any(|host| *host == offer.host);
            let mut sizes = server.old_size.iter().chain([&server.size]);
            if !is_on_host || sizes.all(|size| size.pci_count(&offer.alias) < *count) {
                surplus.push(offer.clone());
            }
        }

        for offer in surplus {
            self.touch(&offer.host);
            self.pci_offers.put(PciOffer { claim: None, needs_cleaning: offer.is_storage(), ..offer });
        }
    }
}
