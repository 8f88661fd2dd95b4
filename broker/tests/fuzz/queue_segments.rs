//! Queue segments: the compressed blocks of a file, behind valid checksums, and the slots and messages in them.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::GroupId;
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::queue_segment::SegmentId;
use mqtt_shard::backup::{QueuedRecord, Record, RestoreBatch, SessionRecord};
use mqtt_shard::limits::SEGMENT_BYTES;
use mqtt_shard::message_queue::Catalog;
use mqtt_shard::{Command, Shard};
use mqtt_storage::disk::FileName;
use mqtt_storage::{Faults, SimulatedDisk};
use mqtt_test_support::memory::within;

use crate::backups::shard_after;
use crate::files::{open, simulate};
use crate::mutation::{fuzz, joined, parts};

const GROUP: GroupId = GroupId(1);
const BLOCK_BYTES: usize = 16 << 10;
const CHECKSUM_BYTES: usize = 4;

/// A store with one segment.
struct Store {
    id: SegmentId,
    segment: Vec<u8>,
    other_files: Vec<(FileName, Vec<u8>)>,
}

impl Store {
    fn with(content: &[u8]) -> Store {
        let id = SegmentId::of(1, content);
        let mut other_files = simulate(async {
            let disk = SimulatedDisk::new(1, Faults::default());
            let (log, _) = open(&disk).await.unwrap();
            log.group(GROUP).queue_segments().write(id, content).await.unwrap();
            log.close().await.unwrap();
            disk.files()
        });
        let at = other_files.iter().position(|(file, _)| *file == FileName::QueueSegment(GROUP, id)).unwrap();
        Store { id, segment: other_files.remove(at).1, other_files }
    }

    /// The blocks of the segment as they are stored.
    fn blocks(&self) -> Vec<&[u8]> {
        let (table, mut rest) = self.segment.split_at(2 * (self.id.bytes as usize).div_ceil(BLOCK_BYTES));
        let lengths = table.chunks(2).map(|length| usize::from(u16::from_le_bytes([length[0], length[1]])));
        lengths.map(|length| &rest.split_off(..CHECKSUM_BYTES + length).unwrap()[CHECKSUM_BYTES..]).collect()
    }

    /// Reads from a file that has these blocks in place of the segment's.
    fn read(&self, blocks: &[&[u8]], ranges: &[Range<u32>]) -> io::Result<Vec<Bytes>> {
        let (id, mut segment) = (self.id, Vec::new());
        let table: Vec<u8> = blocks.iter().flat_map(|block| (block.len() as u16).to_le_bytes()).collect();
        for (number, bytes) in [(u32::MAX, &table[..])].into_iter().chain((0..).zip(blocks.iter().copied())) {
            let place = [id.number, id.bytes.into(), id.checksum.into(), number.into()].map(u64::to_le_bytes);
            segment.extend_from_slice(bytes);
            segment.extend(crc32c::crc32c_append(crc32c::crc32c(place.as_flattened()), bytes).to_le_bytes());
        }
        simulate(async {
            let disk = SimulatedDisk::new(2, Faults::default());
            for (file, bytes) in self.other_files.iter().cloned().chain([(FileName::QueueSegment(GROUP, id), segment)])
            {
                disk.put(file, bytes);
            }
            let (log, _) = open(&disk).await.unwrap();
            log.group(GROUP).queue_segments().read(id, ranges).await
        })
    }
}

/// A shard whose only queue has so many messages of this size that some are in a segment.
fn shard_with_segment(payload_bytes: usize) -> Shard {
    let session = SessionRecord { client_id: "a".into(), expiry_seconds: 60, owner: None, user: None, first_number: 1 };
    let queued = |number: usize| {
        let (topic, payload, qos) = (number.to_string().into(), vec![7; payload_bytes].into(), QoS::AtLeastOnce);
        let message = Message::new(MessageFields { topic, payload, qos, ..Default::default() });
        let (retain, stored_at_ms, shared, number, received) = Default::default();
        let (client_id, identifiers) = ("a".into(), vec![9]);
        Record::Queued(QueuedRecord {
            client_id,
            message,
            qos,
            retain,
            identifiers,
            stored_at_ms,
            shared,
            number,
            received,
        })
    };
    let records = [Record::Session(session)].into_iter().chain((0..2 * SEGMENT_BYTES / payload_bytes).map(queued));
    let batch = |(first, record)| Command::Restore(RestoreBatch { catalog_revision: 0, first, records: vec![record] });
    shard_after((0..).zip(records).map(batch))
}

/// The messages and the slots of a shard's first run.
fn first_run(shard: &Shard) -> [Bytes; 2] {
    shard.export(&Catalog::default()).find_map(|piece| piece.needs()?.in_memory()).unwrap().try_into().unwrap()
}

/// The records of that run, if it had these messages and slots.
fn records(shard: &Shard, run: &[Bytes; 2]) -> Option<Vec<Record>> {
    shard.export(&Catalog::default()).find(|piece| piece.needs().is_some()).unwrap().finish(run)
}

#[test]
fn compressed_blocks_of_queue_segments() {
    let content = (0..3_000).map(|number| format!("sensors/{}/on;", number % 17)).collect::<String>();
    let (store, ranges) = (Store::with(content.as_bytes()), [0..20_000, 20_000..content.len() as u32]);
    assert_eq!(store.read(&store.blocks(), &ranges).unwrap().concat(), content.as_bytes());
    let grown = vec![joined(store.blocks())];
    fuzz("segment-blocks", grown, move |blocks| match store.read(&parts(blocks), &ranges) {
        Ok(read) => assert_eq!(read.concat().len(), content.len()),
        Err(error) => assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}"),
    });
}

/// An input has the slots of a run, and the beginning of its messages.
#[test]
fn runs_of_queue_segments() {
    let shard = shard_with_segment(40_000);
    let run = first_run(&shard);
    let count = records(&shard, &run).unwrap().len();
    let [messages, slots] = run;
    let grown = vec![joined([&slots[..], &messages[..16]])];
    fuzz("segment-runs", grown, move |input| {
        let [slots, beginning, ..] = parts(input)[..] else { return };
        let run = [[beginning, &messages[beginning.len()..]].concat(), slots.to_vec()].map(Bytes::from);
        assert!(records(&shard, &run).is_none_or(|records| records.len() <= count));
    });
}

#[test]
fn k9_ranges_in_any_order_read_no_block_twice() {
    let content: Vec<u8> =
        (0..2_u32 << 14).flat_map(|number| crc32c::crc32c(&number.to_le_bytes()).to_le_bytes()).collect();
    let ranges: Vec<_> = [100_000..100_002, 5..9, 16_000..17_000, 7..7].into_iter().cycle().take(8_000).collect();
    let store = Store::with(&content);
    let read = within(2 << 20, || store.read(&store.blocks(), &ranges).unwrap());
    let expected = ranges.iter().map(|range| &content[range.start as usize..range.end as usize]);
    assert!(read.iter().map(|part| &part[..]).eq(expected));
}

#[test]
fn k9_slots_that_name_the_same_bytes_do_not_multiply_them() {
    let shard = shard_with_segment(1_000);
    let run = first_run(&shard);
    let count = records(&shard, &run).unwrap().len();
    let [messages, slots] = run;
    let (start, length) = (postcard::from_bytes::<i64>(&slots).unwrap(), messages.len() as u32);
    let slot = |gap: i64| encoded(&(gap, length, QoS::AtLeastOnce, false, Vec::<u32>::new(), 0_u64)).to_vec();
    let slots = [slot(start), slot(-i64::from(length)).repeat(count - 1)].concat();
    assert_eq!(within(2 << 20, || records(&shard, &[messages, slots.into()])).unwrap().len(), count);
}
