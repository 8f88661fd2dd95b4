//! A sequence in a snapshot, whose length is known only after its last item is encoded.

use mqtt_model::encoding::Chunks;
use serde::Serialize;

use super::WORK_BYTES;

#[derive(Default)]
pub(super) struct Sequence {
    count: usize,
    pub items: Chunks,
}

impl Sequence {
    /// Returns the work, as does the next.
    pub(super) fn push(&mut self, item: &impl Serialize) -> usize {
        self.count += 1;
        1 + self.items.push(item) / WORK_BYTES
    }

    pub(super) fn push_encoded(&mut self, item: &[u8]) -> usize {
        self.count += 1;
        1 + self.items.push_encoded(item) / WORK_BYTES
    }

    pub(super) fn append_to(self, chunks: &mut Chunks) {
        chunks.push(&self.count);
        chunks.extend(self.items);
    }
}
