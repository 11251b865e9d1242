//! [`Lookup`]: a persistent map without an order.
//!
//! In a large cloud a search of a binary tree misses the processor's cache at each of some twenty levels. A
//! hash trie has a quarter of them. It cannot be iterated, so nothing depends on the hash's random key.

use rpds::HashTrieMap;
use std::borrow::Borrow;
use std::hash::Hash;

/// Children of a node. A change copies the nodes on its path, so wider ones make it dearer.
const DEGREE: u8 = 16;

/// Values by their keys. A copy shares all nodes.
#[derive(Debug)]
pub(crate) struct Lookup<K: Eq + Hash, V>(HashTrieMap<K, V>);

impl<K: Eq + Hash, V> Default for Lookup<K, V> {
    fn default() -> Self {
        Lookup(HashTrieMap::new_with_degree(DEGREE))
    }
}

impl<K: Eq + Hash, V> Clone for Lookup<K, V> {
    fn clone(&self) -> Self {
        Lookup(self.0.clone())
    }
}

impl<K: Eq + Hash, V> Lookup<K, V> {
    pub fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key)
    }

    pub fn insert(&mut self, key: K, value: V) {
        self.0.insert_mut(key, value);
    }

    pub fn remove<Q: Eq + Hash + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        self.0.remove_mut(key);
    }
}
