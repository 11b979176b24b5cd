//! A value that is computed again only when what it follows from has changed.

use std::cell::RefCell;
use std::rc::Rc;

/// The last value, with the key for which it was computed.
pub struct Memo<K, V>(RefCell<Option<(K, Rc<V>)>>);

impl<K: PartialEq, V> Memo<K, V> {
    /// The value for `key`, which must hold all that `compute` depends on.
    pub fn get(&self, key: K, compute: impl FnOnce() -> V) -> Rc<V> {
        let kept = self.0.take().filter(|(kept, _)| *kept == key);
        let value = kept.map_or_else(|| Rc::new(compute()), |(_, value)| value);
        self.0.replace(Some((key, Rc::clone(&value))));
        value
    }
}

impl<K, V> Default for Memo<K, V> {
    fn default() -> Memo<K, V> {
        Memo(RefCell::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_computed_again_only_for_another_key() {
        let memo = Memo::default();
        let values =
            [(1, 'a'), (1, 'b'), (2, 'c'), (1, 'd')].map(|(key, it)| *memo.get(key, || it));
        assert_eq!(values, ['a', 'a', 'c', 'd']);
    }
}
