//! The mechanisms of flow control and fairness, one of each. `docs/internals/flow-control.md` says where each is used.
//!
//! Deliberately absent: clocks, tasks, and what happens to the work that has to wait.

use std::borrow::Borrow;
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Add, SubAssign};

/// Bounds what is in flight on one hop to about `LIMIT`, and keeps what waits for room in order.
///
/// A window that is not full takes an item of any size, so that a large one cannot wait for ever.
#[derive(Debug)]
pub struct Window<const LIMIT: usize, T = ()> {
    in_flight: usize,
    /// The items that wait for room, oldest first.
    pub waiting: VecDeque<T>,
}

impl<const LIMIT: usize, T> Default for Window<LIMIT, T> {
    fn default() -> Self {
        Window { in_flight: 0, waiting: VecDeque::new() }
    }
}

impl<const LIMIT: usize, T> Window<LIMIT, T> {
    /// The amount that was sent and is not acknowledged.
    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// The amount that is left below the limit.
    pub fn room(&self) -> usize {
        LIMIT.saturating_sub(self.in_flight)
    }

    /// Whether the sender has to wait.
    pub fn is_full(&self) -> bool {
        self.in_flight >= LIMIT
    }

    /// Counts an amount as sent.
    pub fn acquire(&mut self, amount: usize) {
        self.in_flight += amount;
    }

    /// Counts an amount as acknowledged or lost.
    pub fn release(&mut self, amount: usize) {
        self.in_flight = self.in_flight.saturating_sub(amount);
    }

    /// Removes the oldest waiting item if there is room. The caller acquires what it then sends.
    pub fn admit(&mut self) -> Option<T> {
        if self.is_full() { None } else { self.waiting.pop_front() }
    }
}

/// The work that a task may do before it yields to the others of its thread. A step that begins within `LIMIT` is finished.
#[derive(Clone, Copy, Debug, Default)]
pub struct Budget<const LIMIT: usize>(usize);

impl<const LIMIT: usize> Budget<LIMIT> {
    /// Counts work that was done.
    pub fn spend(&mut self, work: usize) {
        self.0 += work;
    }

    /// Whether the task has to yield.
    pub fn is_exhausted(&self) -> bool {
        self.0 >= LIMIT
    }

    /// Begins the next time slice.
    pub fn renew(&mut self) {
        self.0 = 0;
    }
}

/// Spaces events out in time `T` (the generic cell rate algorithm): each reserves the next slot, as long as its cost.
///
/// A caller that lets an event go some time before its slot allows a burst of that length.
#[derive(Clone, Copy, Debug)]
pub struct RateLimiter<T> {
    /// The end of the last slot, if there was one.
    pub reserved_until: Option<T>,
}

impl<T: Copy + Ord> RateLimiter<T> {
    /// A limiter without reservations.
    pub const IDLE: Self = RateLimiter { reserved_until: None };

    /// The start of the next slot.
    pub fn next_slot(&self, now: T) -> T {
        self.reserved_until.map_or(now, |until| until.max(now))
    }

    /// Reserves the next slot, and returns its end.
    pub fn reserve<D>(&mut self, now: T, cost: D) -> T
    where
        T: Add<D, Output = T>,
    {
        *self.reserved_until.insert(self.next_slot(now) + cost)
    }
}

/// A queue for each key, served in rotation: one key with many items delays the others by one item. Round robins can be nested.
#[derive(Debug)]
pub struct RoundRobin<K, Q> {
    queues: BTreeMap<K, Q>,
    order: VecDeque<K>,
}

/// What a [`RoundRobin`] serves.
pub trait Queue: Default {
    /// Its items.
    type Item;
    /// Removes the next item.
    fn pop(&mut self) -> Option<Self::Item>;
    /// Whether it has no items.
    fn is_empty(&self) -> bool;
}

impl<K, Q> Default for RoundRobin<K, Q> {
    fn default() -> Self {
        RoundRobin { queues: BTreeMap::new(), order: VecDeque::new() }
    }
}

impl<K: Clone + Ord, Q: Queue> RoundRobin<K, Q> {
    /// The queue of a key, to which the caller adds an item. A new key is served last.
    pub fn queue(&mut self, key: K) -> &mut Q {
        self.queues.entry(key).or_insert_with_key(|key| {
            self.order.push_back(key.clone());
            Q::default()
        })
    }

    /// Skips a key if it is next: it was just served without waiting here.
    pub fn skip(&mut self, key: &K) {
        if self.order.front() == Some(key) {
            self.order.rotate_left(1);
        }
    }
}

impl<K: Clone + Ord, Q: Queue> Queue for RoundRobin<K, Q> {
    type Item = Q::Item;

    fn pop(&mut self) -> Option<Q::Item> {
        let key = self.order.pop_front()?;
        let queue = self.queues.get_mut(&key)?;
        let item = queue.pop();
        if queue.is_empty() {
            self.queues.remove(&key);
        } else {
            self.order.push_back(key);
        }
        item
    }

    fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

impl<T> Queue for VecDeque<T> {
    type Item = T;

    fn pop(&mut self) -> Option<T> {
        self.pop_front()
    }

    fn is_empty(&self) -> bool {
        VecDeque::is_empty(self)
    }
}

/// A number of items, and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, derive_more::Add, derive_more::AddAssign, derive_more::Sum)]
pub struct Amount {
    /// The number of items.
    pub items: usize,
    /// Their size together.
    pub bytes: usize,
}

impl Amount {
    /// One item of this size.
    pub const fn item(bytes: usize) -> Amount {
        Amount { items: 1, bytes }
    }
}

impl SubAssign for Amount {
    fn sub_assign(&mut self, other: Amount) {
        self.items = self.items.saturating_sub(other.items);
        self.bytes = self.bytes.saturating_sub(other.bytes);
    }
}

/// The usage of a bounded resource by key, such as a user or an address.
#[derive(Clone, Debug, PartialEq)]
pub struct FairShare<K> {
    total: Amount,
    /// Only keys that use something.
    by_key: BTreeMap<K, Amount>,
}

impl<K> Default for FairShare<K> {
    fn default() -> Self {
        FairShare { total: Amount::default(), by_key: BTreeMap::new() }
    }
}

impl<K: Ord> FairShare<K> {
    /// The usage of all keys together.
    pub fn total(&self) -> Amount {
        self.total
    }

    /// The usage of each key that has any.
    pub fn by_key(&self) -> &BTreeMap<K, Amount> {
        &self.by_key
    }

    /// The usage of one key.
    pub fn of<Q: Ord + ?Sized>(&self, key: &Q) -> Amount
    where
        K: Borrow<Q>,
    {
        self.by_key.get(key).copied().unwrap_or_default()
    }

    /// Whether a key may have `more`. It must leave as much of `limit` free as it has, so there is always room for one more key.
    pub fn has_room(&self, key: &K, more: Amount, limit: Amount) -> bool {
        let needed = self.total + self.of(key) + more;
        needed.items <= limit.items && needed.bytes <= limit.bytes
    }

    /// Counts more usage.
    pub fn add(&mut self, key: K, amount: Amount) {
        if amount != Amount::default() {
            self.total += amount;
            *self.by_key.entry(key).or_default() += amount;
        }
    }

    /// The same, with a key that is copied only if it is new.
    pub fn add_borrowed<'k, Q: Ord + ?Sized>(&mut self, key: &'k Q, amount: Amount)
    where
        K: Borrow<Q> + From<&'k Q>,
    {
        let Some(used) = self.by_key.get_mut(key) else { return self.add(key.into(), amount) };
        *used += amount;
        self.total += amount;
    }

    /// Counts less usage.
    pub fn subtract<Q: Ord + ?Sized>(&mut self, key: &Q, amount: Amount)
    where
        K: Borrow<Q>,
    {
        self.total -= amount;
        if let Some(used) = self.by_key.get_mut(key) {
            *used -= amount;
            if *used == Amount::default() {
                self.by_key.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_admits_in_order_and_only_while_it_has_room() {
        let mut window = Window::<10, char>::default();
        window.waiting.extend(['a', 'b']);
        window.acquire(9);
        assert_eq!((window.room(), window.admit()), (1, Some('a')));
        window.acquire(100);
        window.release(99);
        assert_eq!((window.room(), window.admit()), (0, None));
        window.release(1000);
        assert_eq!((window.in_flight(), window.admit()), (0, Some('b')));
    }

    #[test]
    fn k13_each_key_takes_half_of_what_is_left() {
        let (mut shares, one, limit) = (FairShare::default(), Amount::item(1), Amount { items: 256, bytes: 1000 });
        for key in 1..=3 {
            while shares.has_room(&key, one, limit) {
                shares.add(key, one);
            }
        }
        assert_eq!([1, 2, 3].map(|key| shares.of(&key).items), [128, 64, 32]);
        shares.subtract(&3, shares.of(&3));
        assert_eq!((shares.total().items, shares.by_key().len()), (192, 2));
        assert!(!shares.has_room(&4, Amount::item(809), limit) && shares.has_room(&4, Amount::item(808), limit));
    }
}
