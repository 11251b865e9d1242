//! A member that is alone, with the smallest machine, step by step.

use super::*;
use denc::{Decode, Decoder, DencError, Encode, Encoder};

const US: NodeId = NodeId(5);

#[derive(Clone, Copy, Debug)]
struct Nobody;

impl Encode for Nobody {
    fn encode(&self, _: &mut Encoder) {}
}

impl Decode for Nobody {
    fn decode(_: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(Nobody)
    }
}

impl crate::Identity for Nobody {
    fn is_same(&self, _: &Self) -> bool {
        true
    }
}

fn batch(changes: &[(&str, &str)]) -> Batch {
    let mut b = Batch::default();
    changes.iter().for_each(|(k, v)| b.put(*k, Bytes::copy_from_slice(v.as_bytes())));
    b
}

/// Proposes when it is told to, and derives keys from each change; also from the end of a session, which is a
/// fault.
struct Deriving;

impl Machine for Deriving {
    type Client = Nobody;
    type Event = ();
    type Effect = ();

    fn handle(&mut self, _: Utime, event: Event<Nobody, ()>) -> Vec<Effect<Nobody, ()>> {
        match event {
            Event::Own(()) => {
                vec![Effect::Propose(Proposal { version: 1, batch: batch(&[("a", "1"), ("b", "1")]) })]
            }
            Event::Committed(_) => {
                let mut removal = batch(&[("c", "2")]);
                removal.delete("b");
                vec![Effect::Derived(removal), Effect::Own(()), Effect::Derived(batch(&[("d", "3")]))]
            }
            Event::Closed(_) => vec![Effect::Derived(batch(&[("e", "4")]))],
            _ => vec![],
        }
    }
}

/// Members whose store is instant. Answers what they did, writes included.
struct Alone<M: Machine> {
    member: Member<M>,
    ms: u64,
}

impl<M: Machine> Alone<M> {
    fn new(machine: M) -> Alone<M> {
        let mut a = Alone::founder_of(&["a"], machine);
        while !a.member.info().leads {
            a.give(Input::Tick);
        }

        a
    }

    /// The member `a` with a new store, at its start.
    fn founder_of(names: &[&str], machine: M) -> Alone<M> {
        let loaded = Loaded { meta: quorum::joiner_meta(US), entries: vec![], applied: 0 };
        Alone::started(names, &loaded, machine)
    }

    fn started(names: &[&str], loaded: &Loaded, machine: M) -> Alone<M> {
        let cfg = MemberConfig {
            name: "a".into(),
            cluster: Fsid::default(),
            addrs: AddrVec::default(),
            may_found: loaded.applied == 0,
            quorum: quorum::Config::new(1, 1),
        };

        let now = Now { wall: Utime::from_secs(1000), steady: Moment(0) };
        let mut a = Alone { member: Member::new(cfg, machine, loaded, now).unwrap(), ms: 0 };
        a.member.expect(names.iter().map(|name| (*name).to_owned()).collect());
        a.give(Input::Start);
        a
    }

    fn give(&mut self, input: Input<M::Client, M::Event>) -> Vec<Output<M::Effect>> {
        self.ms += 100;
        let now = Now { wall: Utime::from_secs(1000), steady: Moment(self.ms * 1000) };
        let mut inputs = VecDeque::from([input]);
        let mut all = Vec::new();
        while let Some(input) = inputs.pop_front() {
            for o in self.member.handle(now, input) {
                match &o {
                    Output::Write(Write::Persist(p)) => inputs.push_back(Input::Persisted(p.token)),
                    Output::Write(Write::Apply(index, _)) => inputs.push_back(Input::Applied(*index)),
                    _ => {}
                }
                all.push(o);
            }
        }

        all
    }
}

#[test]
fn derived_keys_are_stored_with_the_change_that_they_follow_from() {
    let mut a = Alone::new(Deriving);
    let outputs = a.give(Input::Machine(Event::Own(())));
    let stored: Vec<&Batch> = outputs
        .iter()
        .filter_map(|o| if let Output::Write(Write::Apply(_, b)) = o { Some(b) } else { None })
        .collect();

    let mut all = batch(&[("a", "1"), ("c", "2"), ("d", "3")]);
    all.delete("b");
    assert_eq!(stored, [&all]);
    assert!(outputs.iter().any(|o| matches!(o, Output::Own(()))), "other effects are carried out");
}

#[test]
fn keys_that_follow_from_no_change_are_reported_and_not_stored() {
    let outputs = Alone::new(Deriving).give(Input::Machine(Event::Closed(1)));
    assert!(outputs.iter().all(|o| !matches!(o, Output::Write(_))), "{outputs:?}");
    assert!(outputs.iter().any(|o| matches!(o, Output::Log(LogLevel::Error, _))), "{outputs:?}");
}

/// Is at format level 2 from its first commit on.
struct Finalizing(u16);

impl Machine for Finalizing {
    type Client = Nobody;
    type Event = ();
    type Effect = ();
    const NEWEST_LEVEL: u16 = 2;

    fn level(&self) -> u16 {
        self.0
    }

    fn handle(&mut self, _: Utime, event: Event<Nobody, ()>) -> Vec<Effect<Nobody, ()>> {
        match event {
            Event::Own(()) => return vec![Effect::Propose(Proposal { version: 1, batch: batch(&[]) })],
            Event::Committed(_) => self.0 = 2,
            _ => {}
        }
        vec![]
    }
}

#[test]
fn a_member_that_does_not_read_the_level_in_use_is_refused_from_the_commit_on() {
    let hello = |session, reads| {
        Input::Heard(session, message(&Hello { name: "b".into(), node: 6, reads, ..Hello::default() }))
    };

    let hangs_up = |outputs: Vec<Output<()>>| outputs.iter().any(|o| matches!(o, Output::HangUp(_)));
    let mut a = Alone::new(Finalizing(1));
    assert_eq!(a.member.hello().reads, 2);
    assert!(!hangs_up(a.give(hello(1, 1))));
    assert!(hangs_up(a.give(Input::Machine(Event::Own(())))));
    assert!(hangs_up(a.give(hello(2, 1))));
    assert!(!hangs_up(a.give(hello(3, 2))));
}

/// Has removed the member 6 by force.
struct Survivor;

impl Machine for Survivor {
    type Client = Nobody;
    type Event = ();
    type Effect = ();

    fn is_retired(&self, node: u64) -> bool {
        node == 6
    }

    fn handle(&mut self, _: Utime, _: Event<Nobody, ()>) -> Vec<Effect<Nobody, ()>> {
        vec![]
    }
}

#[test]
fn a_member_that_was_removed_by_force_is_told_so_and_then_ignored() {
    let mut a = Alone::new(Survivor);
    let outputs = a.give(Input::Heard(1, message(&Hello { name: "b".into(), node: 6, ..Hello::default() })));
    let [Output::Log(..), Output::Reply(1, notice)] = &outputs[..] else { panic!("{outputs:?}") };
    assert_eq!(notice.decode::<Retired>().unwrap().node, 6);
    assert!(a.give(Input::Heard(1, message(&Gone { token: 1 }))).is_empty());
    assert_eq!(a.member.heard.node_of("b"), None);
}

#[test]
fn a_member_stops_for_good_at_a_notice_for_its_own_identity_only() {
    let mut a = Alone::new(Survivor);
    assert!(a.give(Input::Retired("b".into(), Retired { node: US.0 + 1 })).is_empty());
    let outputs = a.give(Input::Retired("b".into(), Retired { node: US.0 }));
    assert!(matches!(outputs[..], [Output::Broken(_), Output::Write(Write::Retire)]), "{outputs:?}");
}

/// Leaves the quorum, or returns to it, as it is told.
struct Obedient;

impl Machine for Obedient {
    type Client = Nobody;
    type Event = bool;
    type Effect = ();

    fn handle(&mut self, _: Utime, event: Event<Nobody, bool>) -> Vec<Effect<Nobody, ()>> {
        match event {
            Event::Own(takes_part) => vec![Effect::TakePart(takes_part)],
            _ => Vec::new(),
        }
    }
}

#[test]
fn a_leader_that_returns_before_it_has_a_successor_is_elected_anew() {
    let mut a = Alone::new(Obedient);
    a.give(Input::Machine(Event::Own(false)));
    assert!(!a.member.info().leads);

    a.give(Input::Machine(Event::Own(true)));
    for _ in 0..100 {
        a.give(Input::Tick);
    }
    assert!(a.member.info().leads);
}

/// The founder of three members, which has heard that `b` belongs to no quorum.
fn founder_with_a_majority() -> Alone<Obedient> {
    let mut a = Alone::founder_of(&["a", "b", "c"], Obedient);
    a.give(Input::Heard(1, message(&Hello { name: "b".into(), node: 6, ..Hello::default() })));
    a
}

#[test]
fn two_wiped_members_found_no_quorum_beside_a_survivor_that_says_hello_last() {
    let mut a = founder_with_a_majority();
    for _ in 0..30 {
        a.give(Input::Tick);
    }

    a.give(Input::Heard(2, message(&Hello { name: "c".into(), node: 7, belongs: true, ..Hello::default() })));
    for _ in 0..100 {
        a.give(Input::Tick);
    }
    assert!(!a.member.belongs());
}

#[test]
fn an_empty_quorum_is_founded_only_with_all_members() {
    let mut a = founder_with_a_majority();
    for _ in 0..1000 {
        a.give(Input::Tick);
    }
    assert!(!a.member.belongs(), "c may have the cluster's only store");

    a.give(Input::Heard(2, message(&Hello { name: "c".into(), node: 7, ..Hello::default() })));
    assert!(a.member.belongs());
}

/// Continues an earlier cluster.
struct Rebuilt;

impl Machine for Rebuilt {
    type Client = Nobody;
    type Event = ();
    type Effect = ();

    fn has_imported_state(&self) -> bool {
        true
    }

    fn handle(&mut self, _: Utime, _: Event<Nobody, ()>) -> Vec<Effect<Nobody, ()>> {
        vec![]
    }
}

#[test]
fn an_imported_state_founds_a_quorum_with_a_majority_after_a_while() {
    let mut a = Alone::founder_of(&["a", "b", "c"], Rebuilt);
    a.give(Input::Heard(1, message(&Hello { name: "b".into(), node: 6, ..Hello::default() })));
    assert!(!a.member.belongs());

    for _ in 0..100 {
        a.give(Input::Tick);
    }
    assert!(a.member.belongs());
}

#[test]
fn a_voter_that_the_others_ignore_says_once_why_that_may_be() {
    let members = [(US, "a"), (NodeId(6), "b"), (NodeId(7), "c")].map(|(id, name)| (id, name.to_owned()));
    let loaded = Loaded { meta: quorum::bootstrap_meta(US, &members), entries: vec![], applied: 1 };
    let mut a = Alone::started(&["a", "b", "c"], &loaded, Obedient);

    let advice_of_a_minute = |a: &mut Alone<Obedient>| {
        let outputs = (0..600).flat_map(|_| a.give(Input::Tick));
        outputs.filter(|o| matches!(o, Output::Log(_, line) if line.contains("needs a new store"))).count()
    };
    assert_eq!(advice_of_a_minute(&mut a), 0, "the others may be down");

    a.give(Input::Reached("b".into()));
    assert_eq!(advice_of_a_minute(&mut a), 1);
}

#[test]
fn a_voter_beside_blank_members_is_not_told_to_give_up_its_store() {
    let members = [(US, "a"), (NodeId(6), "b"), (NodeId(7), "c")].map(|(id, name)| (id, name.to_owned()));
    let loaded = Loaded { meta: quorum::bootstrap_meta(US, &members), entries: vec![], applied: 1 };
    let mut a = Alone::started(&["a", "b", "c"], &loaded, Obedient);
    a.give(Input::Reached("b".into()));
    a.give(Input::Heard(1, message(&Hello { name: "b".into(), node: 9, reads: 1, ..Hello::default() })));

    let outputs = Vec::from_iter((0..600).flat_map(|_| a.give(Input::Tick)));
    let says = |text| outputs.iter().any(|o| matches!(o, Output::Log(_, line) if line.contains(text)));
    assert!(says("KEEP this store") && !says("needs a new store"));
}

#[test]
fn a_scrub_is_repeated_soon_only_while_a_fault_is_not_repaired() {
    let mut a = Alone::new(Deriving);
    let scrub_after = |a: &mut Alone<Deriving>, minutes: u64| {
        a.ms += minutes * 60_000;
        a.give(Input::Tick).into_iter().find_map(|output| match output {
            Output::Write(Write::Scrub(round)) => Some(round),
            _ => None,
        })
    };

    let round = scrub_after(&mut a, 10).expect("the first scrub");
    a.give(Input::Scrubbed(round, Err("rot".to_owned())));

    let round = scrub_after(&mut a, 10).expect("another one after a fault");
    a.give(Input::Scrubbed(round, Ok(Sum::default())));
    assert_eq!(scrub_after(&mut a, 10), None);
}
