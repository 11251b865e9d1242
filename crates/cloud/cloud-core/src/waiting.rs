//! [`InFlightRequest`]: a request in the machine's hands. [`Checks`]: those that wait for work on a password.

use cloud_state::identity::client_of;
use cloud_state::{Work, WorkResult};
use core::net::IpAddr;
use http_core::Request;
use replica::{SessionId, Waits};
use std::cell::Cell;
use std::collections::BTreeMap;
use types::Utime;

/// The receiver of the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestOrigin {
    /// A client of this member, by the number that its server gave the request.
    Local(u64),
    /// Another member's client: the session that stands for that member, and the message's number.
    Member(SessionId, u64),
}

#[derive(Clone, Debug)]
pub struct InFlightRequest {
    pub origin: RequestOrigin,
    pub request: Request,
    /// Since when it is here.
    pub since: Utime,
    /// Work that was done for it.
    pub done: Vec<(Work, WorkResult)>,
    /// It has made a change, and waits for a job.
    pub is_pending: bool,
    /// It has passed its user's rate limit, and does not count again.
    pub is_admitted: Cell<bool>,
}

impl InFlightRequest {
    pub fn new(origin: RequestOrigin, request: Request, since: Utime) -> InFlightRequest {
        InFlightRequest {
            origin,
            request,
            since,
            done: Vec::new(),
            is_pending: false,
            is_admitted: Cell::new(false),
        }
    }
}

impl Waits for InFlightRequest {
    fn request_bytes(&self) -> Option<usize> {
        Some(self.request.len_bytes())
    }
}

/// Requests that wait behind one piece of an owner's work.
const OF_ONE_MAX: usize = 32;
/// Requests that wait for any password.
const ALL_MAX: usize = 200;
/// Logins that wait for one LDAP directory. They do not count above, so one that hangs hinders nobody else.
const OF_DIRECTORY_MAX: usize = 64;
/// When one of the last two is reached, as many again are taken from addresses with fewer requests than this.
const RESERVE_OF_CLIENT: usize = 4;
/// The passwords of one address that the workers have. They take work in order, so the login of another
/// address waits for no more of them.
const HASHES_OF_CLIENT_MAX: usize = 8;

type Client = Option<IpAddr>;

/// The user whose work is done one piece at a time, so that nobody keeps the workers from others' logins.
fn owner(work: &Work) -> Option<String> {
    match work {
        Work::Check { who, .. } | Work::Tls(tls_core::work::Work::KeyPair { user: who, .. }) => {
            Some(who.clone())
        }
        Work::Tls(tls_core::work::Work::Convert { user, .. }) => Some(format!("certificates of {user}")),
        // Anybody can ask each of these, so a flood of one kind must leave the others alone.
        Work::OpenId(provider, question) => {
            Some(format!("{} {:?}", provider.issuer, std::mem::discriminant(question)))
        }
        _ => None,
    }
}

/// See the module's documentation. One password of a user and address is compared at a time: when it was the
/// right one, the others that wait need no work any more.
#[derive(Debug, Default)]
pub struct Checks {
    next: u64,
    working: BTreeMap<u64, (InFlightRequest, Work)>,
    behind: BTreeMap<String, Vec<InFlightRequest>>,
    /// Those whose address has all the hashes that it may have.
    held: BTreeMap<Client, Vec<InFlightRequest>>,
    count: usize,
}

impl Checks {
    fn requests_of(&self, client: Client) -> usize {
        let working = self.working.values().map(|(in_flight, _)| in_flight);
        let all = working.chain(self.behind.values().flatten());
        let held = self.held.get(&client).map_or(0, Vec::len);
        held + all.filter(|in_flight| client_of(&in_flight.request) == client).count()
    }

    fn hashes_of(&self, client: Client) -> usize {
        let checks = self.working.values().filter(|(_, work)| matches!(work, Work::Check { .. }));
        checks.filter(|(in_flight, _)| client_of(&in_flight.request) == client).count()
    }

    fn has_room_for(&self, work: &Work, client: Client) -> bool {
        let domains = self.working.values().filter_map(|(_, work)| match work {
            Work::Ldap(login) => Some(&login.domain),
            _ => None,
        });

        let (count, max) = match work {
            Work::Ldap(login) => {
                (domains.filter(|domain| **domain == login.domain).count(), OF_DIRECTORY_MAX)
            }
            _ => (self.count - domains.count(), ALL_MAX),
        };
        count < max || count < 2 * max && self.requests_of(client) < RESERVE_OF_CLIENT
    }

    /// Takes a request that needs this work. Gives the work's number, if it has to begin now; gives the
    /// request back, when too many wait.
    pub fn add(
        &mut self,
        in_flight: InFlightRequest,
        work: &Work,
    ) -> Result<Option<u64>, Box<InFlightRequest>> {
        let client = client_of(&in_flight.request);
        if !self.has_room_for(work, client) {
            return Err(Box::new(in_flight));
        }

        let owner = owner(work);
        if let Some(others) = owner.as_ref().and_then(|owner| self.behind.get_mut(owner)) {
            if others.len() >= OF_ONE_MAX {
                return Err(Box::new(in_flight));
            }
            others.push(in_flight);
            self.count += 1;
            return Ok(None);
        }

        if matches!(work, Work::Check { .. }) && self.hashes_of(client) >= HASHES_OF_CLIENT_MAX {
            self.held.entry(client).or_default().push(in_flight);
            self.count += 1;
            return Ok(None);
        }

        self.behind.extend(owner.map(|owner| (owner, Vec::new())));
        self.next += 1;
        self.count += 1;
        self.working.insert(self.next, (in_flight, work.clone()));
        Ok(Some(self.next))
    }

    /// The work with this number is done: what it was, and all that can go on, its own request first.
    pub fn done(&mut self, number: u64, done: WorkResult) -> Option<(Work, Vec<InFlightRequest>)> {
        let (mut in_flight, work) = self.working.remove(&number)?;
        in_flight.done.push((work.clone(), done));

        let client = client_of(&in_flight.request);
        let mut all = vec![in_flight];
        if matches!(work, Work::Check { .. }) {
            all.append(&mut self.held.remove(&client).unwrap_or_default());
        }
        if let Some(who) = owner(&work) {
            all.append(&mut self.behind.remove(&who).unwrap_or_default());
        }
        self.count -= all.len();
        Some((work, all))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cloud_state::Password;
    use cloud_state::identity::Question;
    use http_core::Method;

    fn new_request(n: u64) -> InFlightRequest {
        let request = Request::new(Method::Post, "/");
        InFlightRequest::new(RequestOrigin::Local(n), request, Utime::ZERO)
    }

    fn check(who: &str) -> Work {
        Work::Check { who: who.into(), password: Password::new("p"), hash: "h".into() }
    }

    #[test]
    fn one_password_of_a_user_is_compared_at_a_time() {
        let mut c = Checks::default();
        assert_eq!(c.add(new_request(1), &check("a")).unwrap(), Some(1));
        assert_eq!(c.add(new_request(2), &check("b")).unwrap(), Some(2));

        for n in 0..OF_ONE_MAX as u64 {
            assert_eq!(c.add(new_request(10 + n), &check("a")).unwrap(), None);
        }
        assert!(c.add(new_request(99), &check("a")).is_err(), "a flood for one user ends");
        assert!(c.add(new_request(3), &check("c")).is_ok(), "and hinders nobody else");

        let (_, all) = c.done(1, WorkResult::Check(true)).unwrap();
        assert_eq!((all.len(), all[0].done.len(), all[1].done.len()), (OF_ONE_MAX + 1, 1, 0));
        assert!(c.done(1, WorkResult::Check(true)).is_none());
        assert_eq!((c.count, c.behind.len()), (2, 2));

        c.done(2, WorkResult::Check(false)).unwrap();
        c.done(35, WorkResult::Check(false));
        assert!(c.count <= 1);
    }

    #[test]
    fn a_flood_of_names_holds_up_only_its_own_address() {
        let from = |address: &str, n: u64| {
            let mut in_flight = new_request(n);
            in_flight.request.headers.push((http_core::CLIENT_HEADER.into(), address.into()));
            in_flight
        };

        let mut checks = Checks::default();
        let mut begun = Vec::new();
        for n in 0..ALL_MAX as u64 {
            begun.extend(checks.add(from(&format!("2001:db8::{n}"), n), &check(&n.to_string())).unwrap());
        }
        assert_eq!(begun.len(), HASHES_OF_CLIENT_MAX);
        assert!(checks.add(from("2001:db8::ffff", 900), &check("more")).is_err());
        assert!(matches!(checks.add(from("192.0.2.1", 901), &check("ann")), Ok(Some(_))));

        let (_, freed) = checks.done(begun[0], WorkResult::Check(false)).unwrap();
        assert_eq!(freed.len(), 1 + ALL_MAX - HASHES_OF_CLIENT_MAX, "those that were held go on");
        assert_eq!(checks.count, HASHES_OF_CLIENT_MAX);
    }

    #[test]
    fn a_flood_of_access_tokens_does_not_hold_up_a_browsers_sign_on() {
        let work = |question| Work::OpenId(Box::default(), question);
        let introspect = |n: u64| work(Question::Introspect(Password::new(&n.to_string())));
        let redeem = Question::Redeem {
            code: Password::new("code"),
            verifier: Password::new("verifier"),
            redirect_uri: "https://cloud/back".into(),
        };

        let mut checks = Checks::default();
        for n in 0..=OF_ONE_MAX as u64 {
            checks.add(new_request(n), &introspect(n)).unwrap();
        }
        assert!(checks.add(new_request(97), &introspect(97)).is_err(), "different tokens share one queue");

        assert!(matches!(checks.add(new_request(98), &work(Question::Discover)), Ok(Some(_))));
        assert!(matches!(checks.add(new_request(99), &work(redeem)), Ok(Some(_))));
    }
}
