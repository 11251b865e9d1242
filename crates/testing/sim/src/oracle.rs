//! [`Oracle`]: what clients may see. Each object's history must be linearizable: every answered request took
//! effect as a whole at one moment between its sending and its answer, once.
//!
//! Just-in-time linearization: the oracle keeps every way in which the requests so far can have taken effect
//! (a [`Linearization`]) and drops those that an answer contradicts. When none is left, an acknowledged write
//! was lost, a read was stale or torn, or a write happened twice.

use crate::model::{Act, ECANCELED, ENOENT, Obj, ReadResult, State, WriteReq};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

/// Linearizations kept for one object; more are a fault of the workload.
const LINEARIZATIONS_MAX: usize = 20_000;

/// A request's name.
pub type RequestId = u64;

#[derive(Clone, Debug)]
enum Pending {
    Write(Rc<WriteReq>),
    Read(Option<u64>),
}

#[derive(Clone, Debug)]
struct Linearization {
    state: Rc<State>,
    /// Writes that have taken effect and are not answered, with the result that they must answer.
    done: BTreeMap<RequestId, i32>,
    /// States that each unanswered read may have seen.
    observed: BTreeMap<RequestId, Vec<Rc<State>>>,
}

impl Linearization {
    fn key(&self) -> u64 {
        let mut h = DefaultHasher::new();
        self.state.hash().hash(&mut h);
        self.done.hash(&mut h);
        for (id, all) in &self.observed {
            id.hash(&mut h);
            all.iter().for_each(|s| s.hash().hash(&mut h));
        }

        h.finish()
    }

    fn with(&self, id: RequestId, req: &WriteReq) -> Linearization {
        let (result, next) = self.state.apply(req);
        let mut linearization = self.clone();
        linearization.done.insert(id, result);

        if let Some(next) = next {
            linearization.state = Rc::new(next);
            for all in linearization.observed.values_mut() {
                if all.iter().all(|s| s.hash() != linearization.state.hash()) {
                    all.push(linearization.state.clone());
                }
            }
        }

        linearization
    }
}

/// One object's history.
#[derive(Clone, Debug)]
struct History {
    linearizations: Vec<Linearization>,
    pending: BTreeMap<RequestId, Pending>,
}

/// The answer to a read.
pub type ReadAnswer = Result<ReadResult, i32>;

/// All objects' histories.
#[derive(Clone, Debug, Default)]
pub struct Oracle {
    objects: BTreeMap<String, History>,
}

impl Oracle {
    fn object(&mut self, name: &str) -> &mut History {
        self.objects.entry(name.to_owned()).or_insert_with(|| History {
            linearizations: vec![Linearization {
                state: Rc::new(State::absent()),
                done: BTreeMap::new(),
                observed: BTreeMap::new(),
            }],
            pending: BTreeMap::new(),
        })
    }

    /// Drops an object's history. None of its open requests may be answered here afterwards.
    pub fn forget(&mut self, name: &str) {
        self.objects.remove(name);
    }

    /// Unanswered writes of an object.
    pub fn writes_open(&self, name: &str) -> usize {
        self.objects
            .get(name)
            .map_or(0, |h| h.pending.values().filter(|p| matches!(p, Pending::Write(_))).count())
    }

    /// True if an unanswered write of the object copies from another.
    pub fn has_open_copy(&self, name: &str) -> bool {
        let is_copy = |pending: &Pending| match pending {
            Pending::Write(request) => matches!(request.acts[..], [Act::CopyFrom(_)]),
            Pending::Read(_) => false,
        };
        self.objects.get(name).is_some_and(|history| history.pending.values().any(is_copy))
    }

    /// Largest size that the object can have now.
    pub fn size_max(&self, name: &str) -> usize {
        let size = |s: &State| s.head.as_ref().map_or(0, |o: &Rc<Obj>| o.data.len());
        self.objects
            .get(name)
            .and_then(|h| h.linearizations.iter().map(|w| size(&w.state)).max())
            .unwrap_or(0)
    }

    /// Value of an xattr in some possible state.
    pub fn some_xattr(&self, name: &str, xattr: &[u8]) -> Option<bytes::Bytes> {
        self.objects.get(name)?.linearizations.first()?.state.head.as_ref()?.xattrs.get(xattr).cloned()
    }

    /// A write leaves its client.
    pub fn begin_write(&mut self, name: &str, id: RequestId, req: Rc<WriteReq>) {
        self.object(name).pending.insert(id, Pending::Write(req));
    }

    /// A read leaves its client.
    pub fn begin_read(&mut self, name: &str, id: RequestId, snap: Option<u64>) {
        let h = self.object(name);
        h.pending.insert(id, Pending::Read(snap));
        for w in &mut h.linearizations {
            w.observed.insert(id, vec![w.state.clone()]);
        }
    }

    /// A write was answered.
    pub fn answer_write(&mut self, name: &str, id: RequestId, result: i32) -> Result<(), String> {
        let h = self.object(name);
        let before = h.clone();
        let guarded = matches!(h.pending.get(&id), Some(Pending::Write(r)) if r.acts.first().is_some_and(|a| matches!(a, Act::CmpXattr(..))));
        let result = if guarded && result == ENOENT { ECANCELED } else { result };
        h.expand(|w| w.done.contains_key(&id))?;
        h.linearizations.retain(|w| w.done.get(&id) == Some(&result));

        for w in &mut h.linearizations {
            w.done.remove(&id);
        }
        h.pending.remove(&id);
        h.settle().map_err(|()| before.explain(name, id, &format!("answered {result}")))
    }

    /// A read was answered.
    pub fn answer_read(&mut self, name: &str, id: RequestId, answer: &ReadAnswer) -> Result<(), String> {
        let h = self.object(name);
        let Some(Pending::Read(snap)) = h.pending.get(&id).cloned() else {
            return Err(format!("{name}: a read was answered twice"));
        };

        let before = h.clone();
        let fits = |s: &State| match (s.at(snap), answer) {
            (None, Err(e)) => *e == crate::model::ENOENT,
            (Some(o), Ok(observed)) => observed.matches(o),
            _ => false,
        };

        let matched = |w: &Linearization| w.observed.get(&id).is_some_and(|all| all.iter().any(|s| fits(s)));
        h.expand(matched)?;
        h.linearizations.retain(matched);
        for w in &mut h.linearizations {
            w.observed.remove(&id);
        }

        h.pending.remove(&id);
        h.settle().map_err(|()| {
            let got = match answer {
                Ok(observed) => observed.brief(),
                Err(e) => format!("error {e}"),
            };
            before.explain(name, id, &format!("read at {snap:?} saw {got}"))
        })
    }
}

impl History {
    /// Lets unanswered writes take effect, in every order, until `enough` holds.
    fn expand(&mut self, enough: impl Fn(&Linearization) -> bool) -> Result<(), String> {
        let mut out = Vec::new();
        let mut known = BTreeSet::new();
        let mut work = std::mem::take(&mut self.linearizations);
        while let Some(w) = work.pop() {
            if !known.insert(w.key()) {
                continue;
            }
            if known.len() > LINEARIZATIONS_MAX {
                return Err("oracle: too many linearizations; too many writes are open".to_owned());
            }

            if !enough(&w) {
                for (id, p) in &self.pending {
                    if let Pending::Write(req) = p
                        && !w.done.contains_key(id)
                    {
                        work.push(w.with(*id, req));
                    }
                }
            }

            out.push(w);
        }

        self.linearizations = out;
        Ok(())
    }

    fn settle(&mut self) -> Result<(), ()> {
        let mut known = BTreeSet::new();
        self.linearizations.retain(|w| known.insert(w.key()));
        if self.linearizations.is_empty() { Err(()) } else { Ok(()) }
    }

    fn explain(&self, name: &str, id: RequestId, what: &str) -> String {
        let mut out = format!("{name}: request {id} {what}; no order of effects explains it.");
        for (n, w) in self.linearizations.iter().take(6).enumerate() {
            out +=
                &format!("\n  possible state {n}: {} (applied, unanswered: {:?})", w.state.brief(), w.done);
            if let Some(observed) = w.observed.get(&id) {
                for s in observed.iter().take(6) {
                    out += &format!("\n    visible to the read: {}", s.brief());
                }
            }
        }

        for (i, p) in &self.pending {
            match p {
                Pending::Write(r) => {
                    let acts: Vec<String> = r.acts.iter().map(act_brief).collect();
                    out += &format!("\n  open write {i}: {acts:?} snapc {}={:?}", r.snap_seq, r.snaps);
                }
                Pending::Read(s) => out += &format!("\n  open read {i} at {s:?}"),
            }
        }

        out
    }
}

/// For people.
pub fn act_brief(a: &crate::model::Act) -> String {
    use crate::model::{Act, digest};

    match a {
        Act::WriteFull(d) => format!("writefull {} ({})", d.len(), digest(d)),
        Act::Write(o, d) => format!("write {o}~{} ({})", d.len(), digest(d)),
        Act::Append(d) => format!("append {} ({})", d.len(), digest(d)),
        Act::CopyFrom(template) => format!("copy from {}", template.name),
        other => format!("{other:?}"),
    }
}
