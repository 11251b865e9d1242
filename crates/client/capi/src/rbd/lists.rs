//! Lists that programs allocate, of records that own texts.

use crate::ffi::{Given, Out};
use ::rados::Errno;
use std::ffi::c_int;

/// A record of such a list. Its texts are the program's until it gives them back.
pub trait Record: Copy {
    /// One without texts.
    const EMPTY: Self;
    fn texts(&self) -> impl IntoIterator<Item = Given>;
}

/// Declares records as C has them: first the texts, then the rest.
macro_rules! record {
    ($(#[$doc:meta])* $name:ident { $($field:ident: $ty:ty = $empty:expr),* $(,)? } owns $($text:ident),*) => {
        $(#[$doc])*
        #[repr(C)]
        #[derive(Clone, Copy)]
        pub struct $name {
            $(pub $field: $ty),*
        }
        impl $crate::rbd::lists::Record for $name {
            const EMPTY: $name = $name { $($field: $empty),* };
            fn texts(&self) -> impl IntoIterator<Item = $crate::ffi::Given> {
                [$(self.$text),*]
            }
        }
    };
}

pub(crate) use record;

/// Gives a list, and the number of its entries. ERANGE, with that number, when the array is too small.
/// (The array is cleared first: programs free what is in it even after an error.)
pub fn give<T: Record, N, I>(
    to: Out<T>,
    count: Out<N>,
    list: impl FnOnce() -> Result<Vec<I>, Errno>,
    record: impl Fn(&I) -> T,
) -> Result<usize, Errno>
where
    N: Copy + TryInto<usize> + TryFrom<usize>,
{
    let capacity = count.get()?.try_into().map_err(|_| Errno::EINVAL)?;
    (0..capacity).for_each(|i| to.at(i).set(T::EMPTY));
    let list = list()?;
    count.set(list.len().try_into().map_err(|_| Errno::ERANGE)?);
    if list.len() > capacity {
        return Err(Errno::ERANGE);
    }

    list.iter().enumerate().for_each(|(i, item)| to.at(i).set(record(item)));
    Ok(list.len())
}

/// The same for a list whose end is marked by an empty record. Its number is only given when the array is too
/// small; the answer does not count the mark.
pub fn give_ended<T: Record, I>(
    to: Out<T>,
    count: Out<c_int>,
    list: impl FnOnce() -> Result<Vec<I>, Errno>,
    record: impl Fn(&I) -> T,
) -> Result<c_int, Errno> {
    let capacity = count.get()?;
    let list = || Ok(Vec::from_iter(list()?.into_iter().map(Some).chain([None])));
    let given = give(to, count, list, |item| item.as_ref().map_or(T::EMPTY, &record))?;
    count.set(capacity);
    Ok(given as c_int - 1)
}

/// Takes the texts of records back.
pub fn free<T: Record>(records: Out<T>, count: usize) {
    for i in 0..count {
        let Ok(record) = records.at(i).replace(T::EMPTY) else { return };
        record.texts().into_iter().for_each(Given::free);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    record! {
        /// For the test.
        Named { name: Given = Given::NONE, number: u64 = 0 } owns name
    }

    #[test]
    fn a_list_that_is_too_long_says_how_long_it_is() {
        let to = Given::array::<Named>(2);
        let n = Given::array::<usize>(1);
        to.set(Named { name: Given::NONE, number: 7 });
        n.set(2);

        let record = |number: &u64| Named { name: Given::text(b"x"), number: *number };
        assert_eq!(give(to, n, || Ok(vec![1, 2, 3]), record), Err(Errno::ERANGE));
        assert_eq!((n.get(), to.get().unwrap().number), (Ok(3), 0));

        n.set(2);
        assert_eq!(give(to, n, || Ok(vec![1]), record), Ok(1));
        assert!(!to.get().unwrap().name.is_none() && to.at(1).get().unwrap().name.is_none());
        assert_eq!(give_ended(to, Out::<c_int>::NONE, || Ok(vec![1]), record), Err(Errno::EINVAL));

        free(to, 2);
        assert!(to.get().unwrap().name.is_none());
        [Given::from(to), Given::from(n)].into_iter().for_each(Given::free);
    }
}
