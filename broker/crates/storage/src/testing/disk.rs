//! A disk for simulations: its time is tokio's, its randomness comes from a seed, and it fails on request.
//!
//! A change is visible at once, and durable when its operation completes. After a power failure, everything durable
//! remains; the seed decides what else does: changes of names in their order, as with a journal, and data by sectors,
//! in any order.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::disk::memory::{overwrite, slice};
use crate::disk::{Disk, Durability, Extent, FileName, Pending, PendingWrite, Space, WriteError};

const SECTOR_BYTES: usize = 512;

/// The speed and size of the disk.
#[derive(Clone, Copy, Debug)]
pub struct Faults {
    /// Every operation takes a random time up to this.
    pub delay_max: Duration,
    /// Capacity of the disk.
    pub capacity_bytes: u64,
}

impl Default for Faults {
    fn default() -> Self {
        Self { delay_max: Duration::ZERO, capacity_bytes: u64::MAX }
    }
}

/// How a simulated node ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// The process is killed; everything written stays.
    Kill,
    /// The power fails; unsynced data is lost completely or in part.
    PowerCut,
}

/// A disk in memory, as one incarnation of a node sees it. After [`SimulatedDisk::crash`], operations through this
/// handle and its clones never complete and change nothing; the returned handle is for the next incarnation.
#[derive(Clone)]
pub struct SimulatedDisk {
    platter: Rc<RefCell<Platter>>,
    incarnation: u64,
}

struct Platter {
    rng: StdRng,
    faults: Faults,
    /// What other programs take of the capacity.
    foreign_bytes: u64,
    incarnation: u64,
    names: BTreeMap<FileName, usize>,
    durable_names: BTreeMap<FileName, usize>,
    /// Changes of names that are not durable yet.
    journal: Vec<NameChange>,
    /// Number of name changes that were ever made durable.
    committed: u64,
    inodes: Vec<Inode>,
    operations: u64,
    syncs: u64,
    halt_at: Option<u64>,
    fail_next_sync: bool,
    next_write_error: Option<WriteError>,
}

#[derive(Clone, Copy)]
enum NameChange {
    Create(FileName, usize),
    Remove(FileName),
    Rename(FileName, FileName),
}

#[derive(Default)]
struct Inode {
    data: Vec<u8>,
    /// Length of the durable part, from the start.
    synced: usize,
    /// Durable bytes that are being truncated.
    going: Vec<u8>,
    /// From here on only the cache has the bytes: a sync failed, and later ones don't write them.
    cached_from: Option<usize>,
}

impl NameChange {
    fn apply(self, names: &mut BTreeMap<FileName, usize>) {
        match self {
            NameChange::Create(file, inode) => {
                names.insert(file, inode);
            }
            NameChange::Remove(file) => {
                names.remove(&file);
            }
            NameChange::Rename(from, to) => {
                if let Some(inode) = names.remove(&from) {
                    names.insert(to, inode);
                }
            }
        }
    }
}

impl Platter {
    fn change(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.journal.push(change);
    }

    /// Number of name changes that were ever made.
    fn changes(&self) -> u64 {
        self.committed + self.journal.len() as u64
    }

    /// Makes the first `changes` of all name changes durable.
    fn commit_names(&mut self, changes: u64) {
        let more = changes.saturating_sub(self.committed);
        self.committed += more;
        for change in self.journal.drain(..more as usize) {
            // No crash brings the file back, and long simulations need the memory.
            if let NameChange::Remove(file) = change
                && let Some(inode) = self.durable_names.get(&file)
                && !self.names.values().any(|named| named == inode)
            {
                self.inodes[*inode] = Inode::default();
            }
            change.apply(&mut self.durable_names);
        }
    }

    fn inode(&mut self, file: FileName) -> usize {
        if let Some(inode) = self.names.get(&file) {
            return *inode;
        }
        let inode = self.inodes.len();
        self.inodes.push(Inode::default());
        self.change(NameChange::Create(file, inode));
        inode
    }

    fn find(&self, file: FileName) -> io::Result<&Inode> {
        Ok(&self.inodes[*self.names.get(&file).ok_or(io::ErrorKind::NotFound)?])
    }

    fn used_bytes(&self) -> u64 {
        self.names.values().map(|inode| self.inodes[*inode].data.len() as u64).sum()
    }

    fn free_bytes(&self) -> u64 {
        self.faults.capacity_bytes.saturating_sub(self.used_bytes() + self.foreign_bytes)
    }

    fn cut_power(&mut self) {
        let changes = self.rng.random_range(self.committed..=self.changes());
        self.commit_names(changes);
        self.journal.clear();
        self.names = self.durable_names.clone();
        for inode in &mut self.inodes {
            inode.lose_unsynced(&mut self.rng);
        }
    }
}

impl Inode {
    /// What is on the disk, whatever the cache says.
    fn on_disk(&self) -> Vec<u8> {
        let mut data = self.data.clone();
        let backed = self.cached_from.unwrap_or(data.len()).min(data.len());
        data[backed..].fill(0);
        data
    }

    fn lose_unsynced(&mut self, rng: &mut StdRng) {
        if self.cached_from.is_some() {
            self.data = self.on_disk();
            self.cached_from = None;
        }
        if !self.going.is_empty() && rng.random() {
            self.data.truncate(self.synced);
            self.data.append(&mut self.going);
        } else if rng.random() {
            // Any length and any of the sectors may have reached the disk.
            let length = rng.random_range(self.synced..=self.data.len());
            self.data.truncate(length);
            let mut from = self.synced;
            while from < length {
                let to = ((from / SECTOR_BYTES + 1) * SECTOR_BYTES).min(length);
                if rng.random() {
                    self.data[from..to].fill(0);
                }
                from = to;
            }
        } else {
            let length = rng.random_range(self.synced..=self.data.len());
            self.data.truncate(length);
        }
        self.going.clear();
        self.synced = self.data.len();
    }
}

impl SimulatedDisk {
    /// An empty disk.
    pub fn new(seed: u64, faults: Faults) -> SimulatedDisk {
        let platter = Platter {
            rng: StdRng::seed_from_u64(seed),
            faults,
            foreign_bytes: 0,
            incarnation: 0,
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            journal: Vec::new(),
            committed: 0,
            inodes: Vec::new(),
            operations: 0,
            syncs: 0,
            halt_at: None,
            fail_next_sync: false,
            next_write_error: None,
        };
        SimulatedDisk { platter: Rc::new(RefCell::new(platter)), incarnation: 0 }
    }

    /// Ends this incarnation of the node.
    pub fn crash(&self, crash: Crash) -> SimulatedDisk {
        let mut platter = self.platter.borrow_mut();
        platter.incarnation += 1;
        platter.halt_at = None;
        platter.fail_next_sync = false;
        if crash == Crash::PowerCut {
            platter.cut_power();
        }
        SimulatedDisk { platter: self.platter.clone(), incarnation: platter.incarnation }
    }

    /// Sets the longest duration of an operation.
    pub fn set_delay_max(&self, delay_max: Duration) {
        self.platter.borrow_mut().faults.delay_max = delay_max;
    }

    /// Changes the capacity. Existing data stays.
    pub fn set_capacity_bytes(&self, capacity_bytes: u64) {
        self.platter.borrow_mut().faults.capacity_bytes = capacity_bytes;
    }

    /// Lets the files of other programs take so much of the capacity.
    pub fn set_foreign_bytes(&self, foreign_bytes: u64) {
        self.platter.borrow_mut().foreign_bytes = foreign_bytes;
    }

    /// The next write reports this error, after its bytes were written.
    #[cfg(test)]
    pub(crate) fn fail_next_write(&self, error: io::Error) {
        self.platter.borrow_mut().next_write_error = Some(WriteError::Write(error));
    }

    /// The next sync reports an error, once.
    pub fn fail_next_sync(&self) {
        self.platter.borrow_mut().fail_next_sync = true;
    }

    /// After `operations` operations, further ones start but never complete, until the crash.
    pub fn halt_after(&self, operations: u64) {
        let mut platter = self.platter.borrow_mut();
        platter.halt_at = Some(platter.operations + operations);
    }

    /// Number of operations that were started.
    pub fn operations(&self) -> u64 {
        self.platter.borrow().operations
    }

    /// Number of used bytes.
    pub fn used_bytes(&self) -> u64 {
        self.platter.borrow().used_bytes()
    }

    /// Number of completed syncs.
    pub fn syncs(&self) -> u64 {
        self.platter.borrow().syncs
    }

    /// The files and their contents.
    pub fn files(&self) -> Vec<(FileName, Vec<u8>)> {
        let platter = self.platter.borrow();
        let files = platter.names.iter();
        files.map(|(file, inode)| (*file, platter.inodes[*inode].data.clone())).collect()
    }

    /// Adds a file as if it had always existed.
    pub fn put(&self, file: FileName, data: Vec<u8>) {
        let mut platter = self.platter.borrow_mut();
        let inode = platter.inode(file);
        let changes = platter.changes();
        platter.commit_names(changes);
        platter.inodes[inode] = Inode { synced: data.len(), data, ..Inode::default() };
    }

    /// Flips bits of one byte, like a failing disk. Has no effect outside of the file.
    pub fn flip(&self, file: FileName, offset: usize, mask: u8) {
        let mut platter = self.platter.borrow_mut();
        let Some(inode) = platter.names.get(&file).copied() else {
            return;
        };
        if let Some(byte) = platter.inodes[inode].data.get_mut(offset) {
            *byte ^= mask;
        }
    }

    /// An operation that changes nothing.
    fn query<T: 'static>(&self, answer: impl FnOnce(&Platter) -> io::Result<T> + 'static) -> Pending<T> {
        self.operation(|_| (), move |platter, ()| answer(platter))
    }

    /// Calls `begin` at once, and returns the result of `end` after a random time.
    fn operation<B: 'static, T: 'static>(
        &self,
        begin: impl FnOnce(&mut Platter) -> B,
        end: impl FnOnce(&mut Platter, B) -> T + 'static,
    ) -> Pin<Box<dyn Future<Output = T>>> {
        let mut platter = self.platter.borrow_mut();
        platter.operations += 1;
        let operation = platter.operations;
        let halted = platter.halt_at.is_some_and(|halt| operation >= halt);
        if platter.incarnation != self.incarnation || platter.halt_at.is_some_and(|halt| operation > halt) {
            return Box::pin(std::future::pending());
        }
        let begun = begin(&mut platter);
        let delay_max = platter.faults.delay_max;
        let delay = match delay_max.is_zero() {
            true => None,
            false => Some(delay_max.mul_f64(platter.rng.random())),
        };
        let disk = self.clone();
        Box::pin(async move {
            if halted {
                std::future::pending::<()>().await;
            }
            match delay {
                Some(delay) => tokio::time::sleep(delay).await,
                // A disk never completes an operation within the turn that started it.
                None => tokio::task::yield_now().await,
            }
            if disk.platter.borrow().incarnation != disk.incarnation {
                std::future::pending::<()>().await;
            }
            end(&mut disk.platter.borrow_mut(), begun)
        })
    }
}

impl Disk for SimulatedDisk {
    fn space(&self) -> Pending<Space> {
        self.query(|platter| {
            let size_bytes = platter.faults.capacity_bytes.min(Space::UNLIMITED_BYTES);
            let own_bytes = platter.used_bytes();
            let free_bytes = size_bytes.saturating_sub(own_bytes + platter.foreign_bytes);
            Ok(Space { size_bytes, free_bytes, own_bytes, reserve_bytes: 0 })
        })
    }

    fn list(&self) -> Pending<Vec<(FileName, u64)>> {
        self.query(|platter| {
            let files = platter.names.iter();
            let length = |inode: usize| platter.inodes[inode].data.len() as u64;
            Ok(files.map(|(file, inode)| (*file, length(*inode))).collect())
        })
    }

    fn read(&self, extents: Vec<Extent>) -> Pending<Vec<Bytes>> {
        self.query(move |platter| {
            let read = extents.into_iter().map(|extent| slice(&platter.find(extent.file)?.data, extent));
            read.collect()
        })
    }

    fn read_from_disk(&self, file: FileName, length: u64) -> Pending<Bytes> {
        self.query(move |platter| {
            slice(&platter.find(file)?.on_disk(), Extent { file, offset: 0, length: length as usize })
        })
    }

    fn map(&self, file: FileName, length: u64) -> Pending<Bytes> {
        self.query(move |platter| slice(&platter.find(file)?.data, Extent { file, offset: 0, length: length as usize }))
    }

    fn spill(&self, pieces: Vec<Bytes>) -> Pending<Vec<Bytes>> {
        self.query(move |platter| {
            // Spilled data does not count, since it is lost with the process anyway.
            let bytes: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
            if bytes > platter.free_bytes() {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let mut file = Bytes::from(pieces.concat());
            Ok(pieces.iter().map(|piece| file.split_to(piece.len())).collect())
        })
    }

    fn touch(&self, _pieces: Vec<Bytes>) -> Pending<()> {
        self.query(|_| Ok(()))
    }

    fn write(&self, file: FileName, offset: u64, buffers: Vec<Bytes>, durability: Durability) -> PendingWrite {
        let begin = move |platter: &mut Platter| {
            let inode = platter.inode(file);
            let free = platter.free_bytes();
            let data = &mut platter.inodes[inode].data;
            let bytes: usize = buffers.iter().map(Bytes::len).sum();
            let fits = (free as usize).saturating_add(data.len()).saturating_sub(offset as usize);
            let mut left = bytes.min(fits);
            let parts = buffers.iter().map(|buffer| {
                let part = buffer.slice(..left.min(buffer.len()));
                left -= part.len();
                part
            });
            let parts: Vec<Bytes> = parts.collect();
            overwrite(data, offset as usize, &parts);
            let written = &mut platter.inodes[inode];
            written.synced = written.synced.min(offset as usize);
            let full = bytes > fits;
            (inode, written.data.len(), platter.changes(), full)
        };
        self.operation(begin, move |platter, (inode, length, changes, full)| {
            if full {
                return Err(WriteError::Write(io::ErrorKind::StorageFull.into()));
            }
            if let Some(error) = platter.next_write_error.take() {
                return Err(error);
            }
            if durability == Durability::None {
                return Ok(());
            }
            if std::mem::take(&mut platter.fail_next_sync) {
                let failed = &mut platter.inodes[inode];
                failed.cached_from = failed.cached_from.or(Some(failed.synced));
                return Err(WriteError::Sync(io::Error::other("simulated sync failure")));
            }
            platter.syncs += 1;
            let synced = &mut platter.inodes[inode];
            synced.synced = synced.synced.max(length.min(synced.data.len()));
            if durability == Durability::DataAndName {
                platter.commit_names(changes);
            }
            Ok(())
        })
    }

    fn truncate(&self, file: FileName, length: u64) -> Pending<()> {
        let begin = move |platter: &mut Platter| {
            let inode = platter.names.get(&file).copied()?;
            let cut = &mut platter.inodes[inode];
            let length = (length as usize).min(cut.data.len());
            cut.going = cut.data[length..cut.synced.max(length)].to_vec();
            cut.data.truncate(length);
            cut.synced = cut.synced.min(length);
            cut.cached_from = cut.cached_from.filter(|from| *from < length);
            Some(inode)
        };
        self.operation(begin, |platter, inode| {
            let inode = inode.ok_or(io::ErrorKind::NotFound)?;
            let cut = &mut platter.inodes[inode];
            cut.going.clear();
            cut.synced = cut.data.len();
            Ok(())
        })
    }

    fn rename(&self, from: FileName, to: FileName) -> Pending<()> {
        let begin = move |platter: &mut Platter| {
            let found = platter.names.contains_key(&from);
            if found {
                platter.change(NameChange::Rename(from, to));
            }
            (found, platter.changes())
        };
        self.operation(begin, |platter, (found, changes)| {
            if !found {
                return Err(io::ErrorKind::NotFound.into());
            }
            platter.commit_names(changes);
            Ok(())
        })
    }

    fn remove(&self, file: FileName) -> Pending<()> {
        let begin = move |platter: &mut Platter| {
            if platter.names.contains_key(&file) {
                platter.change(NameChange::Remove(file));
            }
            platter.changes()
        };
        self.operation(begin, |platter, changes| {
            platter.commit_names(changes);
            Ok(())
        })
    }
}
