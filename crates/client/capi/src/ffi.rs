//! The FFI boundary: arguments as types that check themselves, results as numbers, and no panic beyond it.
//!
//! Whoever calls a C function promises that its pointers are null or lead to what their types name: until it
//! returns, or for the buffers of an asynchronous call until that is complete. Only such a call makes the
//! types here, so their methods may rely on that promise. It is the reason in each `SAFETY` that says "the
//! caller".

use bytes::Bytes;
use std::collections::BTreeMap;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::slice;
use std::sync::{Arc, OnceLock};
use types::Errno;

unsafe extern "C" {
    fn malloc(size: usize) -> *mut c_void;
    fn free(memory: *mut c_void);
    fn atexit(call: extern "C" fn()) -> c_int;
}

/// Work for the process's end.
static AT_EXIT: OnceLock<fn()> = OnceLock::new();

extern "C" fn exiting() {
    answer(|| {
        AT_EXIT.get().inspect(|work| work());
        Ok(())
    });
}

/// Does something when the process ends by itself. It is always the same, and done once.
pub fn at_exit(work: fn()) {
    AT_EXIT.get_or_init(|| {
        // SAFETY: the library is never unloaded, so the function stays.
        unsafe { atexit(exiting) };
        work
    });
}

/// A result that can say an error.
pub trait Code {
    /// The result that stands for it.
    fn failed(errno: Errno) -> Self;
}

impl Code for c_int {
    fn failed(errno: Errno) -> c_int {
        errno.negated()
    }
}

impl Code for i64 {
    fn failed(errno: Errno) -> i64 {
        errno.negated().into()
    }
}

impl Code for isize {
    fn failed(errno: Errno) -> isize {
        errno.negated() as isize
    }
}

macro_rules! silent {
    ($($ty:ty = $value:expr),*) => {
        $(impl Code for $ty {
            fn failed(_: Errno) -> $ty {
                $value
            }
        })*
    };
}

silent!(() = (), u32 = 0, u64 = 0);

impl<T> Code for Handle<T> {
    fn failed(_: Errno) -> Handle<T> {
        Handle(std::ptr::null())
    }
}

impl<T> Code for Owned<T> {
    fn failed(_: Errno) -> Owned<T> {
        Owned(std::ptr::null_mut())
    }
}

/// The body of each C function. A panic ends here: it was printed, and the caller gets EIO.
pub fn answer<C: Code>(body: impl FnOnce() -> Result<C, Errno>) -> C {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or(Err(Errno::EIO)).unwrap_or_else(C::failed)
}

/// A text that ends with a zero.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Text(*const c_char);

impl Text {
    /// Null.
    pub const NONE: Text = Text(std::ptr::null());

    /// A text that lives on, with its zero.
    pub fn lent(text: &[u8]) -> Text {
        if text.last() == Some(&0) { Text(text.as_ptr().cast()) } else { Text::NONE }
    }

    /// Its bytes; `None` for null.
    pub fn given(&self) -> Option<&[u8]> {
        // SAFETY: the caller gave null or a text.
        (!self.0.is_null()).then(|| unsafe { CStr::from_ptr(self.0) }.to_bytes())
    }

    /// Its bytes. Null is EINVAL.
    pub fn bytes(&self) -> Result<&[u8], Errno> {
        self.given().ok_or(Errno::EINVAL)
    }

    /// The same as a name that lasts.
    pub fn name(&self) -> Result<Bytes, Errno> {
        self.bytes().map(Bytes::copy_from_slice)
    }

    /// The text. What is not UTF-8 is EINVAL, as null is.
    pub fn str(&self) -> Result<&str, Errno> {
        std::str::from_utf8(self.bytes()?).map_err(|_| Errno::EINVAL)
    }

    /// A path or an argument of any bytes ([`runtime::escaped`]). Null is EINVAL.
    pub fn escaped(&self) -> Result<String, Errno> {
        self.bytes().map(runtime::escaped::from_bytes)
    }

    /// So many texts, one behind the other.
    pub fn row(&self, count: usize) -> Result<Vec<String>, Errno> {
        let mut at = Text(self.0);
        (0..count).map(|_| at.take()).collect()
    }

    fn take(&mut self) -> Result<String, Errno> {
        let text = self.str()?.to_owned();
        // SAFETY: the text ends with its zero, so this is at most one byte past it.
        self.0 = unsafe { self.0.add(text.len() + 1) };
        Ok(text)
    }

    /// The first bytes of a key that may have zeros in it.
    pub fn key(&self, len: usize) -> Result<&[u8], Errno> {
        array(self.0.cast(), len)
    }
}

/// Texts one behind the other, key and value in turn. An empty key ends them.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Dict(*const c_char);

impl Dict {
    /// The pairs. What is not UTF-8 is EINVAL.
    pub fn pairs(&self) -> Result<BTreeMap<String, String>, Errno> {
        let mut at = Text(self.0);
        let mut pairs = BTreeMap::new();
        loop {
            let key = at.take()?;
            if key.is_empty() {
                return Ok(pairs);
            }
            pairs.insert(key, at.take()?);
        }
    }
}

/// Values that are read; their number is another argument.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct List<T>(*const T);

impl<T> List<T> {
    /// Null.
    pub const NONE: List<T> = List(std::ptr::null());

    /// Values that live on. None are null.
    pub fn lent(items: &[T]) -> List<T> {
        if items.is_empty() { List::NONE } else { List(items.as_ptr()) }
    }

    /// True for null.
    pub fn is_null(&self) -> bool {
        self.0.is_null()
    }

    /// The same memory, where C has a `void *` and another argument tells the type.
    pub fn cast<U>(&self) -> List<U> {
        List(self.0.cast())
    }

    /// The memory itself, when the program gives back what it got from us.
    pub fn given(&self) -> Given {
        Given(self.0.cast_mut().cast())
    }

    /// The values. Null is EINVAL unless there are none.
    pub fn items(&self, count: usize) -> Result<&[T], Errno> {
        array(self.0, count)
    }
}

/// See [`List::items`], which binds the lifetime to an argument of the call.
fn array<'a, T>(first: *const T, count: usize) -> Result<&'a [T], Errno> {
    if count == 0 {
        return Ok(&[]);
    }
    if first.is_null() || count.checked_mul(size_of::<T>()).is_none_or(|n| n > isize::MAX as usize) {
        return Err(Errno::EINVAL);
    }

    // SAFETY: the caller gave an array of so many values.
    Ok(unsafe { slice::from_raw_parts(first, count) })
}

/// Bytes that are read.
pub type Input = List<u8>;

impl Input {
    /// The bytes. Null is EINVAL unless there are none.
    pub fn bytes(&self, len: usize) -> Result<&[u8], Errno> {
        self.items(len)
    }

    /// A copy, for requests that outlast the call.
    pub fn copy(&self, len: usize) -> Result<Bytes, Errno> {
        let bytes = self.items(len)?;
        let mut copy = Vec::with_capacity(len);
        pieces_to_copy(bytes, copy.as_ptr()).for_each(|piece| copy.extend_from_slice(piece));
        Ok(copy.into())
    }
}

/// The pieces in which bytes are best copied to a destination: mostly one.
///
/// glibc copies from 2 KiB up to the size of the L2 cache by `rep movsb`. On AMD's Zen 3 that takes ten times
/// as long when the target lies a few bytes further into its page than the source. This is common: frames'
/// data and guests' buffers begin at a page, and large blocks of `malloc` 16 bytes behind one.
fn pieces_to_copy(bytes: &[u8], to: *const u8) -> std::slice::Chunks<'_, u8> {
    let ahead = to.addr().wrapping_sub(bytes.as_ptr().addr()) % 4096;
    let is_slow = (1..32).contains(&ahead) && bytes.len() < 1 << 20;
    bytes.chunks(if is_slow { 2048 } else { usize::MAX })
}

/// An out-parameter for one result. Null when the caller does not want it.
#[repr(transparent)]
pub struct Out<T>(*mut T);

impl<T> Clone for Out<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Out<T> {}
// SAFETY: the caller leaves the memory to us until the call is complete, whichever thread fills it.
unsafe impl<T: Send> Send for Out<T> {}

impl<T> Out<T> {
    /// Null.
    pub const NONE: Out<T> = Out(std::ptr::null_mut());

    /// EINVAL for null.
    pub fn needed(self) -> Result<Out<T>, Errno> {
        if self.0.is_null() { Err(Errno::EINVAL) } else { Ok(self) }
    }

    /// Gives the result.
    pub fn set(self, value: T) {
        if !self.0.is_null() {
            // SAFETY: the caller gave null or a valid pointer to space for one. (What is there is no value
            // yet.)
            unsafe { self.0.write(value) }
        }
    }

    /// The value that the caller left there.
    pub fn get(self) -> Result<T, Errno>
    where
        T: Copy,
    {
        // SAFETY: the caller gave null or a value.
        self.needed().map(|out| unsafe { *out.0 })
    }

    /// Puts a value in place of the one that is there.
    pub fn replace(self, value: T) -> Result<T, Errno> {
        // SAFETY: the caller gave null or a value.
        self.needed().map(|out| unsafe { out.0.replace(value) })
    }

    /// The out-parameter for the value at an index of an array.
    pub fn at(self, index: usize) -> Out<T> {
        // (An address beyond the array is never used.)
        Out(if self.0.is_null() { self.0 } else { self.0.wrapping_add(index) })
    }
}

impl<T> Out<Owned<T>> {
    /// What the program has there already.
    pub fn get_owned(self) -> Result<Owned<T>, Errno> {
        // SAFETY: the caller gave null or a pointer that `Owned::new` made. Two `Owned` are no harm: they do
        // nothing when they go.
        self.needed().map(|out| unsafe { out.0.read() })
    }
}

/// An output buffer for bytes; its size is another argument.
pub type OutBuffer = Out<u8>;

impl OutBuffer {
    /// Copies bytes there. ERANGE when they are more than `size`.
    pub fn fill(self, size: usize, bytes: &[u8]) -> Result<(), Errno> {
        if bytes.len() > size {
            return Err(Errno::ERANGE);
        }

        if !bytes.is_empty() {
            let buffer = self.needed()?;
            let mut at = 0;
            for piece in pieces_to_copy(bytes, buffer.0) {
                // SAFETY: the caller gave a buffer this large, and we own the bytes.
                unsafe { std::ptr::copy_nonoverlapping(piece.as_ptr(), buffer.0.add(at), piece.len()) }
                at += piece.len();
            }
        }

        Ok(())
    }

    /// Fills it with zeros.
    pub fn zero(self, size: usize) -> Result<(), Errno> {
        if size > 0 {
            let buffer = self.needed()?;
            // SAFETY: the caller gave a buffer this large.
            unsafe { std::ptr::write_bytes(buffer.0, 0, size) }
        }
        Ok(())
    }

    /// The same memory, to be read.
    pub fn as_input(self) -> Input {
        List(self.0)
    }

    /// A text with its zero, into a buffer whose size the caller gave in `size`. That is then what the text
    /// needs.
    pub fn give_text(self, size: Out<usize>, text: &[u8]) -> Result<(), Errno> {
        let capacity = size.get()?;
        size.set(text.len() + 1);
        self.fill_text(capacity, text)
    }

    /// The same for a text, with its zero.
    pub fn fill_text(self, size: usize, text: &[u8]) -> Result<(), Errno> {
        if text.len() >= size {
            return Err(Errno::ERANGE);
        }
        self.fill(size, text)?;
        self.at(text.len()).set(0);
        Ok(())
    }
}

/// Memory that the caller frees with `free` or `rados_buffer_free`.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Given(*mut c_void);

// SAFETY: the memory is the program's alone.
unsafe impl Send for Given {}

impl Given {
    /// Null, which stands for nothing.
    pub const NONE: Given = Given(std::ptr::null_mut());

    /// A copy of bytes. None are null.
    pub fn copy(bytes: &[u8]) -> Given {
        if bytes.is_empty() {
            return Given::NONE;
        }

        // SAFETY: `malloc` gives memory of this size or null.
        let memory = unsafe { malloc(bytes.len()) };
        if !memory.is_null() {
            // SAFETY: the allocation is new.
            unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), memory.cast(), bytes.len()) }
        }

        Given(memory)
    }

    /// A copy of a text, with its zero.
    pub fn text(text: &[u8]) -> Given {
        Given::copy(&[text, b"\0"].concat())
    }

    /// True for null.
    pub fn is_none(&self) -> bool {
        self.0.is_null()
    }

    /// Memory for an array, not filled yet.
    pub fn array<T>(count: usize) -> Out<T> {
        let size = count.saturating_mul(size_of::<T>());
        // SAFETY: `malloc` gives memory of this size or null.
        Out(if size == 0 { std::ptr::null_mut() } else { unsafe { malloc(size) }.cast() })
    }

    /// Takes it back.
    pub fn free(self) {
        // SAFETY: the caller got it from `malloc` by way of us.
        unsafe { free(self.0) }
    }
}

impl From<&str> for Given {
    /// A copy of a text, with its zero.
    fn from(text: &str) -> Given {
        Given::text(text.as_bytes())
    }
}

impl<T> From<Out<T>> for Given {
    fn from(array: Out<T>) -> Given {
        Given(array.0.cast())
    }
}

/// Gives bytes and their number, as many functions do.
pub fn give(buffer: Out<Given>, len: Out<usize>, bytes: &[u8]) {
    buffer.set(Given::copy(bytes));
    len.set(bytes.len());
}

/// Gives several lists of texts, each into its buffer, with the sizes that they need. ERANGE when one of them
/// does not fit; then none is given.
pub fn give_all<const N: usize>(
    buffers: [(OutBuffer, Out<usize>); N],
    texts: [Vec<u8>; N],
) -> Result<(), Errno> {
    let mut fits = true;
    for ((_, size), text) in buffers.iter().zip(&texts) {
        fits &= text.len() <= size.get()?;
        size.set(text.len());
    }

    if !fits {
        return Err(Errno::ERANGE);
    }

    buffers.iter().zip(&texts).try_for_each(|((buffer, _), text)| buffer.fill(text.len(), text))
}

/// Something shared that programs name by a pointer, from [`Handle::new`] to [`Handle::close`].
#[repr(transparent)]
pub struct Handle<T>(*const T);

impl<T> Clone for Handle<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Handle<T> {}
// SAFETY: it is an `Arc` in another form.
unsafe impl<T: Send + Sync> Send for Handle<T> {}

impl<T> Handle<T> {
    /// A new name, which keeps it alive.
    pub fn new(of: Arc<T>) -> Handle<T> {
        Handle(Arc::into_raw(of))
    }

    /// A name for somebody who knows that it lives.
    pub fn lent(of: &Arc<T>) -> Handle<T> {
        Handle(Arc::as_ptr(of))
    }

    /// What it names. Null is EINVAL.
    pub fn get(&self) -> Result<&T, Errno> {
        // SAFETY: the caller gave null or a name that is not closed.
        unsafe { self.0.as_ref() }.ok_or(Errno::EINVAL)
    }

    /// The same, for longer than the call.
    pub fn share(self) -> Result<Arc<T>, Errno> {
        self.get()?;
        // SAFETY: the name is of an `Arc` that lives. One more is counted before it is made.
        Ok(unsafe {
            Arc::increment_strong_count(self.0);
            Arc::from_raw(self.0)
        })
    }

    /// Ends the name.
    pub fn close(self) -> Option<Arc<T>> {
        // SAFETY: the caller gave null or a name that is not closed, and uses it no more.
        (!self.0.is_null()).then(|| unsafe { Arc::from_raw(self.0) })
    }
}

/// Something that belongs to the program, which uses it from one thread at a time.
#[repr(transparent)]
pub struct Owned<T>(*mut T);

impl<T> Owned<T> {
    /// Gives it away.
    pub fn new(value: T) -> Owned<T> {
        Owned(Box::into_raw(Box::new(value)))
    }

    /// Uses it. Null is EINVAL.
    pub fn with<R>(&self, f: impl FnOnce(&mut T) -> R) -> Result<R, Errno> {
        // SAFETY: the caller gave null or what `new` gave, and nobody else uses it now.
        unsafe { self.0.as_mut() }.map(f).ok_or(Errno::EINVAL)
    }

    /// Takes it back.
    pub fn close(self) {
        if !self.0.is_null() {
            // SAFETY: the caller gave what `new` gave, and uses it no more.
            drop(unsafe { Box::from_raw(self.0) });
        }
    }
}

/// Anything that a program wants back in its callbacks. We never look at it.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Arg(*mut c_void);

impl Default for Arg {
    fn default() -> Arg {
        Arg::NONE
    }
}

impl Arg {
    pub const NONE: Arg = Arg(std::ptr::null_mut());

    /// What the program gave, for its functions that are no completions.
    pub fn raw(self) -> *mut c_void {
        self.0
    }
}

// SAFETY: we only carry it; programs know that callbacks come on other threads.
unsafe impl Send for Arg {}
// SAFETY: as above.
unsafe impl Sync for Arg {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panics_and_errors_are_numbers_beyond_the_ffi_boundary() {
        let fails = |e| answer::<c_int>(|| Err(e));
        assert_eq!(fails(Errno::ENOENT), -2);
        assert_eq!(answer::<c_int>(|| panic!("as a test")), -5);
        assert_eq!(answer::<u64>(|| Err(Errno::EIO)), 0);
    }

    #[test]
    fn nulls_are_refused_and_rooms_are_not_overrun() {
        assert_eq!(Text::NONE.bytes(), Err(Errno::EINVAL));
        assert_eq!(Input::NONE.items(1), Err(Errno::EINVAL));
        assert_eq!(Input::NONE.items(0), Ok(&[][..]));
        assert_eq!(Handle::<u8>(std::ptr::null()).get(), Err(Errno::EINVAL));

        let mut memory = [7u8; 4];
        let buffer = Out(memory.as_mut_ptr());
        assert_eq!(buffer.fill_text(3, b"abc"), Err(Errno::ERANGE));
        assert_eq!(buffer.fill_text(3, b"ab"), Ok(()));
        assert_eq!(OutBuffer::NONE.fill(3, b"ab"), Err(Errno::EINVAL));
        assert_eq!(memory, *b"ab\0\x07");
    }

    #[test]
    fn a_dictionary_ends_with_an_empty_key() {
        let texts = b"a\0x\0b\0\0\0";
        let pairs = Dict(texts.as_ptr().cast()).pairs().unwrap();
        assert_eq!(
            pairs.into_iter().collect::<Vec<_>>(),
            [("a".into(), "x".into()), ("b".into(), "".into())]
        );
    }

    #[test]
    fn a_buffer_is_filled_exactly_at_each_distance_from_the_source() {
        let bytes: Vec<u8> = (0..5000).map(|i| (i % 251 + 1) as u8).collect();
        for at in 0..4096 {
            let mut memory = vec![0; 9100];
            let buffer: OutBuffer = Out(memory[at..].as_mut_ptr());
            buffer.fill(5000, &bytes).unwrap();
            assert!(buffer.as_input().copy(5000).unwrap() == bytes);
            assert!(memory == [&[0; 4096][..at], &bytes, &[0; 4100][at..]].concat());
        }
    }
}
