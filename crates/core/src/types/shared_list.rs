//! A list that several states can share without copying it, such as the registry.

use std::ops::{Deref, DerefMut};
use std::rc::Rc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A `Vec` whose clones share their items until one of them is changed. It is encoded like a `Vec`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedList<T>(Rc<Vec<T>>);

impl<T> SharedList<T> {
    /// The items, without a copy.
    pub(crate) fn shared(&self) -> Rc<Vec<T>> {
        Rc::clone(&self.0)
    }
}

impl<T: Eq> SharedList<T> {
    /// Frees these items if the other list has the same ones.
    pub(crate) fn share_if_equal(&mut self, other: &SharedList<T>) {
        if self == other {
            self.0 = other.shared();
        }
    }
}

impl<T> Default for SharedList<T> {
    fn default() -> SharedList<T> {
        SharedList(Rc::default())
    }
}

impl<T> Deref for SharedList<T> {
    type Target = Vec<T>;

    fn deref(&self) -> &Vec<T> {
        &self.0
    }
}

impl<T: Clone> DerefMut for SharedList<T> {
    fn deref_mut(&mut self) -> &mut Vec<T> {
        Rc::make_mut(&mut self.0)
    }
}

impl<T> From<Rc<Vec<T>>> for SharedList<T> {
    fn from(items: Rc<Vec<T>>) -> SharedList<T> {
        SharedList(items)
    }
}

impl<T> From<Vec<T>> for SharedList<T> {
    fn from(items: Vec<T>) -> SharedList<T> {
        SharedList(Rc::new(items))
    }
}

impl<T> FromIterator<T> for SharedList<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> SharedList<T> {
        Vec::from_iter(items).into()
    }
}

impl<'a, T> IntoIterator for &'a SharedList<T> {
    type Item = &'a T;
    type IntoIter = std::slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl<T: PartialEq> PartialEq<Vec<T>> for SharedList<T> {
    fn eq(&self, other: &Vec<T>) -> bool {
        *self.0 == *other
    }
}

impl<T: Serialize> Serialize for SharedList<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for SharedList<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SharedList<T>, D::Error> {
        Vec::deserialize(deserializer).map(SharedList::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::codec;

    #[test]
    fn clone_shares_the_items_until_it_is_changed() {
        let list = SharedList::from(vec![1_u8, 2]);
        let mut clone = list.clone();
        assert_eq!(clone.as_ptr(), list.as_ptr());

        clone.push(3);
        assert_eq!(codec::encode(&list), codec::encode(&vec![1_u8, 2]));
        assert_eq!(clone, vec![1, 2, 3]);
    }

    #[test]
    fn only_equal_lists_come_to_share_their_items() {
        let list = SharedList::from(vec![1, 2]);
        let mut equal = SharedList::from(vec![1, 2]);
        equal.share_if_equal(&list);
        assert_eq!(equal.as_ptr(), list.as_ptr());

        let mut other = SharedList::from(vec![1, 3]);
        other.share_if_equal(&list);
        assert_eq!(other, vec![1, 3]);
    }
}
