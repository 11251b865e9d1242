//! [`Delta`]: the step between two states of some tables, as one transaction of netlink messages.
//!
//! `nft` reads all sets and chains of a host before it changes one. So it only translates here: it loads
//! [`Delta::source`] into an empty network namespace, and the kernel's notifications of that become the
//! requests of [`Delta::batch`]. The numbers are those of `linux/netfilter/nf_tables.h`.

use crate::netlink::{self, Batch};
use crate::notices::signature_table;
use crate::table::{Set, Table, is_hooked};
use std::collections::BTreeSet;

const NEW_TABLE: u8 = 0;
const DELETE_TABLE: u8 = 2;
const NEW_CHAIN: u8 = 3;
const DELETE_CHAIN: u8 = 5;
const NEW_RULE: u8 = 6;
const DELETE_RULE: u8 = 8;
const NEW_SET: u8 = 9;
const DELETE_SET: u8 = 11;
const NEW_ELEMENT: u8 = 12;
const DELETE_ELEMENT: u8 = 14;

/// Attributes. The first two have the same numbers in the messages of sets, elements and rules.
const TABLE: u16 = 1;
const SET_OR_CHAIN: u16 = 2;
const CHAIN_NAME: u16 = 3;
const ELEMENTS: u16 = 3;
const SET_ID: u16 = 10;
/// Those of a rule that a request needs: table, chain, expressions, comment.
const OF_RULE: [u16; 4] = [1, 2, 4, 7];
/// The same of a set: all up to its description, its timeouts, and `nft`'s notes on its types.
const OF_SET: [u16; 12] = [1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 13];

/// In the source, a set with this prefix has the elements to remove from its namesake.
const GONE: &str = "gone-";

#[derive(Debug)]
struct TableDelta {
    /// The new rules and elements, and empty declarations of all that they may name.
    source: Table,
    new_sets: BTreeSet<String>,
    new_chains: Vec<String>,
    /// The chains that change or go.
    flushed: Vec<String>,
    gone_chains: Vec<String>,
    gone_sets: Vec<String>,
}

impl TableDelta {
    fn between(old: &Table, new: &Table) -> Option<TableDelta> {
        let mut source = Table::new(&new.name);
        for (name, set) in &new.sets {
            let empty = Set { elements: Default::default(), ..set.clone() };
            let before = old.sets.get(name).unwrap_or(&empty);
            let only = |a: &Set, b: &Set| {
                a.elements.clone().into_iter().filter(|(k, v)| b.elements.get(k) != Some(v)).collect()
            };
            let gone = Set { elements: only(before, set), ..empty.clone() };
            if !gone.elements.is_empty() {
                source.set(format!("{GONE}{name}"), Set::of(&set.key).with(gone.elements.keys()));
            }

            source.set(name, Set { elements: only(set, before), ..empty.clone() });
        }

        let is_new = |of: &Table, name: &String, lines: &Vec<String>| of.chains.get(name) != Some(lines);
        let flushed: Vec<_> = old.chains.iter().filter(|(name, lines)| is_new(new, name, lines)).collect();
        let filled = new.chains.iter().filter(|(name, lines)| is_new(old, name, lines));
        if filled.chain(flushed.iter().copied()).any(|(_, lines)| is_hooked(lines)) {
            return None;
        }

        for (name, lines) in &new.chains {
            source.chain(name, if is_new(old, name, lines) { lines.clone() } else { Vec::new() });
        }

        Some(TableDelta {
            source,
            new_sets: new.sets.keys().filter(|name| !old.sets.contains_key(*name)).cloned().collect(),
            new_chains: new.chains.keys().filter(|name| !old.chains.contains_key(*name)).cloned().collect(),
            flushed: flushed.into_iter().map(|(name, _)| name.clone()).collect(),
            gone_chains: old.chains.keys().filter(|name| !new.chains.contains_key(*name)).cloned().collect(),
            gone_sets: old.sets.keys().filter(|name| !new.sets.contains_key(*name)).cloned().collect(),
        })
    }

    fn add_requests(&self, notifications: &[u8], batch: &mut Batch) {
        let table = &netlink::text(&self.source.name)[..];
        let named = |batch: &mut Batch, kind: u8, attribute: u16, names: &[String]| {
            names
                .iter()
                .for_each(|name| batch.add(kind, [(TABLE, table), (attribute, &netlink::text(name))]));
        };

        let of = |kind: u8| {
            let all =
                netlink::messages(notifications).filter(move |m| m.is(kind) && m.get(TABLE) == Some(table));
            all.filter_map(|m| Some((m, m.name(SET_OR_CHAIN)?)))
        };

        for (m, name) in of(NEW_ELEMENT) {
            let Some((set, elements)) = name.strip_prefix(GONE).zip(m.get(ELEMENTS)) else { continue };
            batch.add(
                DELETE_ELEMENT,
                [(TABLE, table), (SET_OR_CHAIN, &netlink::text(set)), (ELEMENTS, elements)],
            );
        }

        named(batch, DELETE_RULE, SET_OR_CHAIN, &self.flushed);
        named(batch, NEW_CHAIN, CHAIN_NAME, &self.new_chains);
        for (m, _) in of(NEW_SET).filter(|(_, name)| self.new_sets.contains(*name)) {
            let id = batch.count().to_be_bytes();
            batch.add(
                NEW_SET,
                m.attributes().filter(|(kind, _)| OF_SET.contains(kind)).chain([(SET_ID, &id[..])]),
            );
        }

        for (m, _) in of(NEW_RULE) {
            batch.add(NEW_RULE, m.attributes().filter(|(kind, _)| OF_RULE.contains(kind)));
        }

        for (m, _) in of(NEW_ELEMENT).filter(|(_, name)| !name.starts_with(GONE)) {
            batch.add(NEW_ELEMENT, m.attributes());
        }
        named(batch, DELETE_CHAIN, CHAIN_NAME, &self.gone_chains);
        named(batch, DELETE_SET, SET_OR_CHAIN, &self.gone_sets);
    }
}

/// The changes of some tables. Their chains without hooks must have no anonymous sets.
#[derive(Debug)]
pub struct Delta(Vec<TableDelta>);

impl Delta {
    /// `None` if a chain at a hook differs: then the tables must be loaded whole.
    pub fn between(old: &[Table], new: &[Table]) -> Option<Delta> {
        let changed = old.iter().zip(new).filter(|(old, new)| old != new);
        changed.map(|(old, new)| TableDelta::between(old, new)).collect::<Option<_>>().map(Delta)
    }

    /// True if nothing changes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The text for `nft` in an empty namespace.
    pub fn source(&self) -> String {
        self.0.iter().map(|delta| delta.source.to_string()).collect()
    }

    /// The transaction, out of the notifications that [`Delta::source`] has caused. It begins as
    /// [`crate::notices::signature`] does.
    pub fn batch(&self, tag: &str, notifications: &[u8]) -> Vec<u8> {
        let mut batch = Batch::default();
        let signature = netlink::text(&signature_table(tag));
        for kind in [NEW_TABLE, DELETE_TABLE] {
            batch.add(kind, [(TABLE, &signature[..])]);
        }
        self.0.iter().for_each(|delta| delta.add_requests(notifications, &mut batch));
        batch.finish()
    }
}
