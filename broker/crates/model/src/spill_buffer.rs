//! Encoded messages of queues, which may stay for long. They are in memory or in a mapped file; users see no
//! difference, except that reading may wait for the disk.
//!
//! A [`SpillBuffer`] counts the bytes in memory and knows the oldest; `storage` moves those to files. Deliberately
//! absent: files, and the meaning of the bytes.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::identity::Map;

/// Bytes in a [`SpillBuffer`]. They never change, but may move between memory and a file.
#[derive(derive_more::Debug)]
#[debug("{} bytes", self.len())]
pub struct Blob {
    bytes: RefCell<Bytes>,
    in_memory: Cell<bool>,
    /// How many queues it stands in.
    queues: Cell<u32>,
    spill_buffer: SpillBuffer,
    /// It always stays in memory.
    pub header: Header,
}

/// What a queue has to know of a message without reading its bytes. The shard gives the fields their meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The size that counts for limits.
    pub size: u32,
    /// When and for whom it was stored.
    pub marks: u32,
    /// When it expires.
    pub expires_at_ms: u64,
}

impl Blob {
    /// The bytes: a cheap clone. Reading them may wait for a disk.
    pub fn bytes(&self) -> Bytes {
        self.bytes.borrow().clone()
    }

    /// The bytes, if they are in a file.
    pub fn stored_bytes(&self) -> Option<Bytes> {
        (!self.in_memory.get()).then(|| self.bytes())
    }

    /// Number of bytes. Never waits.
    pub fn len(&self) -> usize {
        self.bytes.borrow().len()
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether it stands in more than one place of the queues.
    pub fn is_in_several_queues(&self) -> bool {
        self.queues.get() > 1
    }

    /// It stands in one more queue. True if that is the only one.
    pub fn enter_queue(&self) -> bool {
        self.queues.replace(self.queues.get() + 1) == 0
    }

    /// It has left a queue. True if that was the last.
    pub fn leave_queue(&self) -> bool {
        self.queues.set(self.queues.get() - 1);
        self.queues.get() == 0
    }

    /// Replaces the bytes in memory by the same bytes in a file.
    pub fn move_to(&self, bytes: Bytes) {
        debug_assert_eq!(*self.bytes.borrow(), bytes, "bytes that are kept never change");
        if self.in_memory.replace(false) {
            self.spill_buffer.leave_memory(bytes.len());
        }
        self.bytes.replace(bytes);
    }
}

/// Reads the bytes of a blob in place. Their first [clone](Blob::bytes) would allocate a reference count.
pub fn read_blob<T>(blob: &Blob, read: impl FnOnce(&[u8]) -> T) -> T {
    read(&blob.bytes.borrow())
}

impl Drop for Blob {
    fn drop(&mut self) {
        if self.in_memory.get() {
            self.spill_buffer.leave_memory(self.bytes.get_mut().len());
        }
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Blob) -> bool {
        *self.bytes.borrow() == *other.bytes.borrow()
    }
}

/// The encoded messages of all shards of a node. Clones share the same buffer.
#[derive(Clone, Default)]
pub struct SpillBuffer {
    account: Rc<Account>,
}

#[derive(Default)]
struct Account {
    /// Limit of the bytes in memory; `None` if nothing is moved to files.
    bytes_max: Option<usize>,
    bytes: Cell<usize>,
    count: Cell<usize>,
    /// All blobs in memory, oldest first; some may have been dropped or moved to a file.
    oldest: RefCell<VecDeque<Weak<Blob>>>,
    /// The limit is exceeded.
    over: Notify,
}

/// Entries of [`Account::oldest`] that are no longer in memory are removed when they outnumber the others by this many.
const DEAD_MAX: usize = 1024;

impl SpillBuffer {
    /// A buffer that asks for space ([`SpillBuffer::over`]) when more than `bytes_max` are in memory.
    pub fn bounded(bytes_max: usize) -> SpillBuffer {
        SpillBuffer { account: Rc::new(Account { bytes_max: Some(bytes_max), ..Account::default() }) }
    }

    /// Adds bytes that are in memory.
    pub fn keep(&self, header: Header, bytes: Bytes) -> Rc<Blob> {
        self.put(header, bytes, true)
    }

    /// Adds bytes that are already in a file.
    pub fn add_stored(&self, header: Header, bytes: Bytes) -> Rc<Blob> {
        self.put(header, bytes, false)
    }

    fn put(&self, header: Header, bytes: Bytes, in_memory: bool) -> Rc<Blob> {
        let length = bytes.len();
        let kept = Rc::new(Blob {
            bytes: RefCell::new(bytes),
            in_memory: Cell::new(in_memory),
            queues: Cell::new(0),
            spill_buffer: self.clone(),
            header,
        });
        if in_memory {
            let account = &self.account;
            account.bytes.set(account.bytes.get() + length);
            account.count.set(account.count.get() + 1);
            if let Some(bytes_max) = account.bytes_max {
                let mut oldest = account.oldest.borrow_mut();
                oldest.push_back(Rc::downgrade(&kept));
                if oldest.len() > 2 * account.count.get() + DEAD_MAX {
                    oldest.retain(|kept| kept.upgrade().is_some_and(|kept| kept.in_memory.get()));
                }
                if account.bytes.get() > bytes_max {
                    account.over.notify_one();
                }
            }
        }
        kept
    }

    fn leave_memory(&self, length: usize) {
        self.account.bytes.set(self.account.bytes.get() - length);
        self.account.count.set(self.account.count.get() - 1);
    }

    /// Number of bytes in memory.
    pub fn in_memory_bytes(&self) -> usize {
        self.account.bytes.get()
    }

    fn is_over(&self) -> bool {
        self.account.bytes_max.is_some_and(|bytes_max| self.account.bytes.get() > bytes_max)
    }

    /// Waits until the limit is exceeded. For one caller.
    pub async fn over(&self) {
        while !self.is_over() {
            self.account.over.notified().await;
        }
    }

    /// Takes the oldest blobs in memory: as many as exceed the limit, in portions of at most `bytes_max` (a larger blob
    /// comes alone). The caller moves them to a file or [puts them back](SpillBuffer::put_back).
    pub fn take_oldest(&self, bytes_max: usize) -> Vec<Rc<Blob>> {
        let over = self.account.bytes.get().saturating_sub(self.account.bytes_max.unwrap_or(usize::MAX));
        let mut oldest = self.account.oldest.borrow_mut();
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while bytes < over.min(bytes_max)
            && let Some(next) = oldest.pop_front()
        {
            let Some(kept) = next.upgrade().filter(|kept| kept.in_memory.get()) else { continue };
            bytes += kept.len();
            if bytes > bytes_max && !taken.is_empty() {
                oldest.push_front(next);
                break;
            }
            taken.push(kept);
        }
        taken
    }

    /// Puts back blobs that could not be moved.
    pub fn put_back(&self, taken: &[Rc<Blob>]) {
        let mut oldest = self.account.oldest.borrow_mut();
        for kept in taken.iter().rev() {
            oldest.push_front(Rc::downgrade(kept));
        }
    }
}

/// Numbers blobs from 0, in the order in which they are first seen.
#[derive(Default)]
pub struct BlobIndex {
    /// The blobs, by number.
    pub all: Vec<Rc<Blob>>,
    /// The numbers of those that have several holders, by address.
    shared: Map<usize, usize>,
}

impl BlobIndex {
    /// The number of a blob, and whether it is new. To be called once for each of its holders.
    pub fn place(&mut self, kept: &Rc<Blob>) -> (usize, bool) {
        let next = self.all.len();
        let is_shared = Rc::strong_count(kept) > 1;
        let place = if is_shared { *self.shared.entry(Rc::as_ptr(kept).addr()).or_insert(next) } else { next };
        if place == next {
            self.all.push(kept.clone());
        }
        (place, place == next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::encoded;

    fn shelf_of(bytes_max: usize, count: usize) -> (SpillBuffer, Vec<Rc<Blob>>) {
        let spill_buffer = SpillBuffer::bounded(bytes_max);
        let kept =
            (0..count).map(|number| spill_buffer.keep(Header::default(), encoded(&[number as u8; 10]))).collect();
        (spill_buffer, kept)
    }

    #[test]
    fn what_has_been_in_memory_for_longest_is_taken_until_the_bound_is_kept() {
        let (spill_buffer, kept) = shelf_of(50, 10);
        assert_eq!(spill_buffer.in_memory_bytes(), 100);
        let taken = spill_buffer.take_oldest(usize::MAX);
        assert_eq!(taken.len(), 5);
        for (taken, kept) in taken.iter().zip(&kept) {
            assert!(Rc::ptr_eq(taken, kept));
            taken.move_to(Bytes::from(taken.bytes().to_vec()));
        }
        assert_eq!(spill_buffer.in_memory_bytes(), 50);
        assert!(spill_buffer.take_oldest(usize::MAX).is_empty());
        drop(taken);
        drop(kept);
        assert_eq!(spill_buffer.in_memory_bytes(), 0);
    }

    #[test]
    fn what_could_not_be_moved_is_taken_again_in_the_same_order() {
        let (spill_buffer, kept) = shelf_of(0, 4);
        let taken = spill_buffer.take_oldest(20);
        assert_eq!(taken.len(), 2);
        spill_buffer.put_back(&taken);
        let again = spill_buffer.take_oldest(usize::MAX);
        assert_eq!(again.len(), 4);
        assert!(again.iter().zip(&kept).all(|(again, kept)| Rc::ptr_eq(again, kept)));
    }

    #[test]
    fn the_dead_are_forgotten() {
        let spill_buffer = SpillBuffer::bounded(usize::MAX);
        let lasting = spill_buffer.keep(Header::default(), encoded(&1));
        for number in 0..100_000_u32 {
            spill_buffer.keep(Header::default(), encoded(&number));
        }
        assert!(spill_buffer.account.oldest.borrow().len() <= DEAD_MAX + 4);
        drop(lasting);
        assert_eq!((spill_buffer.in_memory_bytes(), spill_buffer.account.count.get()), (0, 0));
    }

    #[test]
    fn those_that_a_snapshot_has_moved_are_forgotten_too() {
        let (spill_buffer, kept) = shelf_of(usize::MAX, 4 * DEAD_MAX);
        kept.iter().for_each(|kept| kept.move_to(kept.bytes()));
        let more: Vec<_> = (0..10).map(|number| spill_buffer.keep(Header::default(), encoded(&number))).collect();
        assert_eq!(
            spill_buffer.account.oldest.borrow().len(),
            more.len(),
            "or each message would go through all of them"
        );
    }

    #[test]
    fn places_are_given_once_in_each_count() {
        let (_shelf, kept) = shelf_of(0, 3);
        let mut places = BlobIndex::default();
        let second_holder = kept[2].clone();
        assert_eq!(
            [&kept[2], &kept[0], &second_holder].map(|kept| places.place(kept)),
            [(0, true), (1, true), (0, false)]
        );
        let mut others = BlobIndex::default();
        assert_eq!([&kept[0], &kept[2]].map(|kept| others.place(kept)), [(0, true), (1, true)]);
    }
}
