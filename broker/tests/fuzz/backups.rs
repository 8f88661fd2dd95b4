//! Backups and the requests of a restore. Checksums and frames are made after the mutation, so it reaches the decoders behind them.

mod bounds;

use std::cell::RefCell;

use bytes::Bytes;
use futures_util::FutureExt as _;
use mqtt_backup::{Keys, Limits, decode_request, pack, restore, scan, verify};
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation, ShardId};
use mqtt_shard::backup::{Failure, RestoreAnswer, RestoreRequest, Restored};
use mqtt_shard::message_queue::{Catalog, QueueCommand};
use mqtt_shard::{Command, Entry, Expected, Numbered, Shard};

use crate::mutation::{MEMORY_BYTES_MAX, fuzz, fuzz_within, joined, parts};

/// Every kind of line and every key, in each format.
const LINES: [&str; 2] =
    [include_str!("../upgrades/golden/backup-1.jsonl"), include_str!("../upgrades/golden/backup-2.jsonl")];
const BLOCK_BYTES_MAX: usize = 64 << 20;
/// The most content of one block within a Zstandard frame.
const FRAME_BLOCK_BYTES: usize = 128 << 10;

/// A backup with a block for each Zstandard frame.
fn file_of_frames(frames: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<u8> {
    let (mut file, mut checksum) = (Vec::new(), 0);
    for frame in frames {
        let frame = frame.as_ref();
        let head = [&b"\x5b\x2a\x4d\x18\x10\0\0\0MQTTBAK2"[..], &(frame.len() as u32).to_le_bytes()].concat();
        checksum = crc32c::crc32c_append(crc32c::crc32c_append(checksum, &head), frame);
        file.extend([&head[..], &checksum.to_le_bytes(), frame].concat());
    }
    file
}

fn frames_of(mut file: &[u8]) -> Vec<&[u8]> {
    let next = || {
        let length = u32::from_le_bytes(file.split_off(..24)?[16..20].try_into().unwrap());
        file.split_off(..length as usize)
    };
    std::iter::from_fn(next).collect()
}

/// A Zstandard frame that has its content uncompressed, and asks for a window of 128 MiB (RFC 8878, section 3.1.1).
fn frame_of(content: &[u8]) -> Vec<u8> {
    let mut frame = [&b"\x28\xb5\x2f\xfd\x80\x88"[..], &(content.len() as u32).to_le_bytes()].concat();
    for block in content.chunks(FRAME_BLOCK_BYTES) {
        frame.extend_from_slice(&(block.len() << 3).to_le_bytes()[..3]);
        frame.extend_from_slice(block);
    }
    frame.extend([1, 0, 0]);
    frame
}

fn file_of_lines(lines: &[u8]) -> Vec<u8> {
    file_of_frames(String::from_utf8_lossy(lines).split_inclusive('\n').map(|line| frame_of(line.as_bytes())))
}

fn packed(lines: &[u8]) -> Vec<u8> {
    let mut file = Vec::new();
    pack(lines, &mut file).unwrap();
    file
}

/// The requests that restore a backup into one shard, if the backup is valid. A node must accept each of them.
fn requests_of(file: &[u8]) -> Option<Vec<Bytes>> {
    let (summary, requests) = (verify(file, drop).ok()?, RefCell::new(Vec::new()));
    let ask = async |request: RestoreRequest| -> Result<RestoreAnswer, Failure> {
        let body = encoded(&request);
        requests.borrow_mut().push(body.clone());
        Ok(match decode_request(&body).unwrap() {
            RestoreRequest::Begin { mut message_queues, .. } => {
                let mut catalog = Catalog::default();
                message_queues.sort_by_key(|queue| !queue.dead_letters);
                for queue in message_queues {
                    catalog.declare(queue, 0, 0).unwrap();
                }
                RestoreAnswer::Begun(1, catalog)
            }
            RestoreRequest::Store(_, batch) => {
                RestoreAnswer::Stored(Restored { records: batch.first + batch.records.len() as u64, obstacle: None })
            }
            _ => RestoreAnswer::Completed,
        })
    };
    restore(&ask, file, &summary, Limits::OfBackup, drop).now_or_never().unwrap().unwrap();
    Some(requests.take())
}

/// A shard of the newest version after these commands.
pub(crate) fn shard_after(commands: impl IntoIterator<Item = Command>) -> Shard {
    let (mut shard, origin) = (Shard::default(), NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) });
    for command in std::iter::once(Command::SetVersion(ClusterVersion::V5)).chain(commands) {
        let Expected::Next(seq) = shard.expected(origin) else { panic!("the shard expects no command") };
        shard.apply_entry(Entry { now_ms: 1_000, commands: vec![Numbered { origin, seq, command }] }, &mut Vec::new());
    }
    shard
}

/// A backup that verifies can be restored, and written again.
#[test]
fn lines_of_backups() {
    let grown = LINES.map(|lines| lines.as_bytes().to_vec());
    assert!(grown.iter().all(|lines| requests_of(&file_of_lines(lines)).is_some()));
    fuzz("backup-lines", grown.to_vec(), |lines| {
        let (file, mut again) = (file_of_lines(lines), Vec::new());
        let _ = (scan(&file[..], drop), requests_of(&file));
        if let Ok(written) = pack(lines, &mut again) {
            assert_eq!(verify(&again[..], drop).unwrap(), written);
        }
    });
}

#[test]
fn compressed_blocks_of_backups() {
    let grown = LINES.map(|lines| joined(frames_of(&packed(lines.as_bytes()))));
    assert!(grown.iter().all(|frames| requests_of(&file_of_frames(parts(frames))).is_some()));
    fuzz_within(BLOCK_BYTES_MAX + MEMORY_BYTES_MAX, "backup-blocks", grown.to_vec(), |frames| {
        let file = file_of_frames(parts(frames));
        let _ = (scan(&file[..], drop), requests_of(&file));
    });
}

#[test]
fn headers_of_encrypted_backups() {
    let digits = "A".repeat(43);
    let file = format!("age-encryption.org/v1\n-> X25519 {digits}\n{digits}\n--- {digits}\n{digits}");
    let refusal = Keys::default().open(file.as_bytes()).err().unwrap().to_string();
    assert!(refusal.contains("--identity"), "{refusal}");
    fuzz("backup-encryption", vec![file.into_bytes()], |file| {
        assert!(!Keys::default().open(file).is_ok_and(|opened| opened.is_encrypted), "opened without a key");
    });
}

/// What a node accepts, a shard applies.
#[test]
fn requests_of_restores() {
    let files = LINES.map(|lines| packed(lines.as_bytes()));
    let mut catalog = Catalog::default();
    catalog.declare(scan(&files[0][..], drop).unwrap().header.message_queues.remove(0), 0, 0).unwrap();
    let grown = files.iter().flat_map(|file| requests_of(file).unwrap()).map(Vec::from).collect();
    fuzz("restore-requests", grown, move |body| {
        if let Ok(RestoreRequest::Store(_, batch)) = decode_request(body) {
            let declare = QueueCommand::Declare { catalog: catalog.clone(), shard: ShardId(0), shards: 1 };
            shard_after([Command::MessageQueues(declare), Command::Restore(batch)]);
        }
    });
}
