//! A cache for one value, which is computed again only when its inputs have changed.

use std::cell::RefCell;
use std::rc::Rc;

/// The last value, with the key for which it was computed.
pub struct Memo<K, V>(RefCell<Option<(K, Rc<V>)>>);

impl<K: PartialEq, V> Memo<K, V> {
    /// The value for `key`, which must hold all that `compute` depends on.
    pub fn get(&self, key: K, compute: impl FnOnce() -> V) -> Rc<V> {
        // An outdated value is dropped here, before the new one takes up memory.
        let kept = self.0.take().filter(|(kept_key, _)| *kept_key == key);
        let value = match kept {
            Some((_, value)) => value,
            None => Rc::new(compute()),
        };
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
