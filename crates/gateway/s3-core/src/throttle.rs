//! [`Throttle`]: how much of a gateway one user, or one address without a user, may take.

use crate::error::{Code, Error, Result};
use core::net::IpAddr;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Beyond so many clients, those that have been idle for a second are forgotten.
const CLIENTS_MIN: usize = 10_000;

/// What one client may ask of one gateway.
#[derive(Clone, Copy, Debug)]
pub struct Rates {
    /// Requests of a user in a second.
    pub user: u64,
    /// Those of an address that are anonymous, or whose key is not known yet.
    pub anonymous: u64,
    /// Requests of either at a time.
    pub concurrent: u64,
}

impl Default for Rates {
    fn default() -> Rates {
        Rates { user: 50_000, anonymous: 500, concurrent: 256 }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    User(String),
    /// Whoever holds a user's signed URLs and forms. They must not use up that user's own share.
    Links(String),
    Address(IpAddr),
}

impl Client {
    /// One client of IPv6 has a whole network.
    pub fn at(address: IpAddr) -> Client {
        Client::Address(if let IpAddr::V6(v6) = address {
            IpAddr::V6((v6.to_bits() >> 64 << 64).into())
        } else {
            address
        })
    }
}

#[derive(Default)]
struct Account {
    /// Thousandths of requests that the rate has not paid off yet.
    debt: u64,
    at: u64,
    active: u64,
}

#[derive(Default)]
struct Accounts {
    all: BTreeMap<Client, Account>,
    cleaned: u64,
}

/// The threads of a gateway share one.
#[derive(Clone, Default)]
pub struct Throttle(Arc<Mutex<Accounts>>);

/// A request counts as active while this lives.
pub struct Permit(Throttle, Client);

impl Throttle {
    fn accounts(&self) -> MutexGuard<'_, Accounts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A client may spend one second's requests at once.
    pub fn admit(&self, client: Client, rates: Rates, now: u64) -> Result<Permit> {
        let rate =
            if matches!(client, Client::User(_) | Client::Links(_)) { rates.user } else { rates.anonymous };
        let mut accounts = self.accounts();
        if accounts.all.len() > CLIENTS_MIN && now.abs_diff(accounts.cleaned) > 1000 {
            accounts.all.retain(|_, account| account.active > 0 || now.abs_diff(account.at) < 1000);
            accounts.cleaned = now;
        }

        let account = accounts.all.entry(client.clone()).or_default();
        (account.debt, account.at) =
            (account.debt.saturating_sub(now.saturating_sub(account.at).saturating_mul(rate)), now);
        if account.debt / 1000 >= rate || account.active >= rates.concurrent {
            let message =
                format!("A client may send {rate} requests a second, and {} at a time.", rates.concurrent);
            return Err(Error::new(Code::SlowDown, message).with("retry-after", 1));
        }

        (account.debt, account.active) = (account.debt + 1000, account.active + 1);
        Ok(Permit(self.clone(), client))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(account) = self.0.accounts().all.get_mut(&self.1) {
            account.active -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_client_uses_up_only_its_own_share() {
        let throttle = Throttle::default();
        let rates = Rates { user: 10, anonymous: 1, concurrent: 2 };
        let admit = |name: &str, now| throttle.admit(Client::User(name.into()), rates, now);
        assert_eq!((0..20).filter(|_| admit("a", 0).is_ok()).count(), 10);
        assert_eq!((0..20).filter(|_| admit("a", 500).is_ok()).count(), 5);

        let held = [admit("b", 0), admit("b", 0), admit("b", 0)];
        assert_eq!(held.each_ref().map(Result::is_ok), [true, true, false]);
        drop(held);
        assert!(admit("b", 0).is_ok());

        let anonymous =
            |address: &str| throttle.admit(Client::at(address.parse().unwrap()), rates, 0).is_ok();
        assert_eq!(["fd00::1", "fd00::2", "fd01::1"].map(anonymous), [true, false, true]);
    }
}
