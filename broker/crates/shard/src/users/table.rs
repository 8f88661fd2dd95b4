//! The rows of a shard in the order of their keys. Each is one allocation, with the bytes that a snapshot has of it.

use std::borrow::Borrow;
use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use mqtt_model::encoding::encoded;
use serde::{Serialize, Serializer};

use super::{Key, Kind, PasswordHash, Row, State};
use crate::snapshot::Reader;
use crate::snapshot::cow_map::CowMap;

/// The rows of [`State::Deleted`] in a shard. This decides what replicas store, so it changes only with the cluster version.
pub const DELETED_NAMES_MAX: usize = 16_384;
/// The costs of hashes that are counted.
const COSTS_MAX: usize = 64;
/// The most common of them, which refusals imitate.
const SAMPLES_MAX: usize = 4;

#[derive(Default)]
pub(crate) struct Table {
    pub(super) rows: CowMap<Packed, ()>,
    bytes: usize,
    /// The records of each [`Kind`].
    counts: [u64; 2],
    /// How many users have a hash with these parameters, or two of them; and one such hash.
    costs: BTreeMap<(Box<str>, bool), (u64, PasswordHash)>,
    /// How many users have each role.
    bindings: BTreeMap<Arc<str>, u64>,
    /// The rows of [`State::Deleted`], the oldest first.
    deleted: BTreeSet<(u64, Arc<str>)>,
}

/// The length of the key in two bytes, the kind, the name, and the rest of a [`Row`] in postcard. It compares by its key.
#[derive(Clone)]
pub(crate) struct Packed(Box<[u8]>);

impl Table {
    /// The size of all rows.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn count(&self, kind: Kind) -> u64 {
        self.counts[kind as usize]
    }

    pub(super) fn has_users_of(&self, role: &str) -> bool {
        self.bindings.contains_key(role)
    }

    pub(super) fn get(&self, key: &Key) -> Option<Row> {
        self.rows.get_key_value(&key_bytes(key.kind, &key.name)[..])?.0.unpack()
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = Row> {
        self.rows.keys().filter_map(Packed::unpack)
    }

    pub(crate) fn into_rows(self) -> impl Iterator<Item = Packed> {
        self.rows.into_keys()
    }

    /// The rows of a kind after a name.
    pub(super) fn after(&self, kind: Kind, name: &str) -> impl Iterator<Item = &Packed> {
        let (from, to) = (key_bytes(kind, name), [kind as u8 + 1]);
        self.rows.range::<[u8], _>((Bound::Excluded(&from[..]), Bound::Excluded(&to[..]))).map(|(row, ())| row)
    }

    pub(super) fn put(&mut self, row: &Row) {
        self.remove(&row.key);
        self.add(Packed::of(row), row);
        if self.deleted.len() > DELETED_NAMES_MAX
            && let Some((_, oldest)) = self.deleted.pop_first()
        {
            self.remove(&Key::user(oldest));
        }
    }

    pub(super) fn remove(&mut self, key: &Key) {
        let Some((packed, ())) = self.rows.remove_entry(&key_bytes(key.kind, &key.name)[..]) else { return };
        self.bytes -= packed.0.len();
        let Some(row) = packed.unpack() else { return };
        self.tally(&row.state, -1);
        if row.state == State::Deleted {
            self.deleted.remove(&(row.created_at_ms, row.key.name));
        }
    }

    /// See [`HashSamples`](mqtt_model::users::cache::HashSamples).
    pub(super) fn hash_samples(&self) -> Vec<PasswordHash> {
        let mut costs = Vec::from_iter(self.costs.values());
        costs.sort_by_key(|(count, _)| Reverse(*count));
        costs.into_iter().take(SAMPLES_MAX).map(|(_, hash)| hash.clone()).collect()
    }

    pub(super) async fn read(reader: &mut Reader<'_>) -> io::Result<Table> {
        let mut table = Table::default();
        for _ in 0..reader.value::<usize>().await? {
            let packed = Packed(reader.value::<&[u8]>().await?.into());
            let damaged = || io::Error::new(io::ErrorKind::InvalidData, "shard snapshot: a stored user is damaged");
            let row = packed.unpack().ok_or_else(damaged)?;
            table.add(packed, &row);
        }
        Ok(table)
    }

    fn add(&mut self, packed: Packed, row: &Row) {
        self.bytes += packed.0.len();
        self.rows.insert(packed, ());
        self.tally(&row.state, 1);
        if row.state == State::Deleted {
            self.deleted.insert((row.created_at_ms, row.key.name.clone()));
        }
    }

    fn tally(&mut self, state: &State, change: i64) {
        if let State::Present(record) = state {
            self.counts[record.kind() as usize] = self.count(record.kind()).saturating_add_signed(change);
        }
        for role in state.user().into_iter().flat_map(|user| &user.roles) {
            if let count @ 1.. = self.bindings.remove(&role.name).unwrap_or(0).saturating_add_signed(change) {
                self.bindings.insert(role.name.clone(), count);
            }
        }
        let mut first = None;
        for hash in state.user().into_iter().flat_map(|user| user.hashes()) {
            let parameters = parameters(&hash.0);
            let cost = (parameters.into(), first.replace(parameters) == Some(parameters));
            let (count, sample) = self.costs.remove(&cost).unwrap_or_else(|| (0, hash.clone()));
            if let count @ 1.. = count.saturating_add_signed(change)
                && self.costs.len() < COSTS_MAX
            {
                self.costs.insert(cost, (count, sample));
            }
        }
    }
}

/// The text of a hash before its salt. Only bcrypt has no `$` between salt and digest.
fn parameters(hash: &str) -> &str {
    hash.rsplitn(if hash.starts_with("$2") { 2 } else { 3 }, '$').last().unwrap_or_default()
}

fn key_bytes(kind: Kind, name: &str) -> Vec<u8> {
    [&[kind as u8], name.as_bytes()].concat()
}

impl Packed {
    fn of(Row { key, revision, created_at_ms, state }: &Row) -> Packed {
        let (key, rest) = (key_bytes(key.kind, &key.name), encoded(&(revision, created_at_ms, state)));
        Packed([&(key.len() as u16).to_le_bytes()[..], &key, &rest].concat().into())
    }

    pub(super) fn name(&self) -> &str {
        self.key().get(1..).and_then(|name| str::from_utf8(name).ok()).unwrap_or_default()
    }

    pub(super) fn unpack(&self) -> Option<Row> {
        let (key, rest) = self.split()?;
        let kind = *[Kind::User, Kind::Role].get(usize::from(*key.first()?))?;
        let (revision, created_at_ms, state) = postcard::from_bytes(rest).ok()?;
        Some(Row { key: Key { kind, name: self.name().into() }, revision, created_at_ms, state })
    }

    fn key(&self) -> &[u8] {
        self.split().unwrap_or_default().0
    }

    fn split(&self) -> Option<(&[u8], &[u8])> {
        let (length, rest) = self.0.split_first_chunk()?;
        rest.split_at_checked(usize::from(u16::from_le_bytes(*length)))
    }
}

impl Serialize for Packed {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl Borrow<[u8]> for Packed {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Ord for Packed {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(other.key())
    }
}

impl PartialOrd for Packed {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Packed {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Packed {}
