//! A replicated state machine, and the image of its state from which a snapshot is written.

use std::io;
use std::rc::Rc;

use bytes::Bytes;

use crate::queue_segment::{Segment, SegmentRead};
use crate::spill_buffer::Blob;
use crate::steps::Steps;

/// The replicated state of a group. Implementations are pure: the same entries in the same order give the same state
/// and the same effects on every replica. They must never read a clock or draw a random number.
pub trait StateMachine: 'static {
    /// An effect of an applied entry.
    type Effect: 'static;

    /// The part of a snapshot that [`StateMachine::write_some`] has written so far.
    type Draft: Default;

    /// Applies one entry, or begins to: see [`StateMachine::is_applying`]. `index` grows, not always by one.
    ///
    /// # Errors
    /// When the bytes are not an entry of this version: the state stays as it was, and the replica stops and says so. An entry
    /// is never passed over, for other replicas may have applied it.
    fn apply(&mut self, index: u64, entry: &[u8], effects: &mut Vec<Self::Effect>) -> io::Result<()>;

    /// Whether the last entry is applied in part. Other tasks run, then [`StateMachine::go_on`] is called until it is
    /// whole: no entry keeps heartbeats waiting. Where a part ends must not matter to the state.
    fn is_applying(&self) -> bool {
        false
    }

    /// Applies the next part of the last entry.
    fn go_on(&mut self, _effects: &mut Vec<Self::Effect>) {}

    /// The cost of the last entry, or of its last part, in units of `ENTRIES_WORK_MAX`.
    fn last_work(&self) -> usize {
        0
    }

    /// About how many bytes of a snapshot the part of the state takes that may grow and shrink quickly. The size of the rest is taken
    /// from the last snapshot.
    fn payload_bytes(&self) -> u64 {
        0
    }

    /// The queue segments that the state refers to. A snapshot of it is whole only with these.
    fn segments(&self) -> Vec<Rc<Segment>> {
        Vec::new()
    }

    /// Their size together.
    fn segment_bytes(&self) -> u64 {
        0
    }

    /// The segments that were sealed since the last call, for the replica to store.
    fn take_sealed(&mut self) -> Vec<Rc<Segment>> {
        Vec::new()
    }

    /// The parts of a stored segment that [`StateMachine::go_on`] needs: it makes no progress until they are
    /// [supplied](StateMachine::supply).
    fn awaited_read(&self) -> Option<SegmentRead> {
        None
    }

    /// Takes the bytes of each range of [`StateMachine::awaited_read`].
    ///
    /// # Errors
    /// If they are not what was sealed; the replica stops and reports the error.
    fn supply(&mut self, _parts: Vec<Bytes>) -> io::Result<()> {
        Ok(())
    }

    /// The whole state. Pieces in the spill buffer are not copied. Every replica must return the same bytes.
    fn snapshot(&self) -> Image;

    /// Writes down some more of the state, which stays as it is meanwhile: other tasks run, but no entry is applied.
    /// Returns the same as [`StateMachine::snapshot`] at the end.
    fn write_some(&self, _draft: &mut Self::Draft) -> Option<Image> {
        Some(self.snapshot())
    }

    /// Replaces the state by one from [`StateMachine::snapshot`], of this or another node. The bytes are on disk and
    /// take no memory, so slices of them may be kept.
    ///
    /// # Errors
    /// If the bytes are not a state of this version; the replica stops and reports the error.
    fn restore(&mut self, bytes: &Bytes) -> io::Result<()>;
}

/// The functions of a state that may be too large to be written, loaded or freed while its thread waits.
pub struct Stepwise<S: StateMachine> {
    /// Whether a draft has fixed the moment of its snapshot. From then on entries may be applied between its steps.
    pub is_frozen: fn(&S::Draft) -> bool,
    /// Builds the state of a snapshot, which is to replace this one.
    pub load: fn(&S, Bytes) -> Steps<io::Result<S>>,
    /// Takes the bulk out of a state and frees it. The state must not apply entries or be written afterwards.
    pub dismantle: fn(&mut S) -> Steps<()>,
}

/// A state at one moment: the head, followed by the pieces from the spill buffer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Image {
    /// The copied part, in chunks.
    pub head: Vec<Bytes>,
    /// The part that is shared with the state.
    pub kept: Vec<Rc<Blob>>,
}

impl From<Vec<u8>> for Image {
    fn from(head: Vec<u8>) -> Image {
        Image { head: vec![Bytes::from(head)], kept: Vec::new() }
    }
}

impl Image {
    /// The whole state in one piece in memory; for small states.
    pub fn to_bytes(&self) -> Bytes {
        let mut bytes = self.head.concat();
        for kept in &self.kept {
            bytes.extend_from_slice(&kept.bytes());
        }
        bytes.into()
    }

    /// Size of the head.
    pub fn head_bytes(&self) -> usize {
        self.head.iter().map(Bytes::len).sum()
    }
}
