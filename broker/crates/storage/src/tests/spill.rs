//! Payloads that are moved out of memory stay unchanged, free their space when they are dropped, and stay in memory
//! while the disk is full.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::encoding::encoded;
use mqtt_model::identity::GroupId;
use mqtt_model::spill_buffer::{Blob, SpillBuffer};

use super::{open_with, simulate, small};
use crate::{Disk as _, Faults, FileDisk, Limits, SimulatedDisk};

const KEPT_BYTES_MAX: usize = 10_000;

fn limits() -> Limits {
    Limits { kept_bytes_max: KEPT_BYTES_MAX, ..small() }
}

fn content(number: usize) -> Vec<u8> {
    (0..1000).map(|at| (number + at) as u8).collect()
}

fn keep(spill_buffer: &SpillBuffer, count: usize) -> Vec<Rc<Blob>> {
    (0..count).map(|number| spill_buffer.keep(Default::default(), encoded(&Bytes::from(content(number))))).collect()
}

fn assert_whole(kept: &[Rc<Blob>]) {
    for (number, kept) in kept.iter().enumerate() {
        assert_eq!(postcard::from_bytes::<Bytes>(&kept.bytes()).unwrap(), content(number), "{number}");
    }
}

/// Waits until the memory is within its limit.
async fn within_bound(spill_buffer: &SpillBuffer) {
    let moved = async {
        while spill_buffer.in_memory_bytes() > KEPT_BYTES_MAX {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), moved).await.expect("moved out of memory");
}

fn on_files<T>(test: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, test)
}

/// Mapped files below `path`, linked and deleted ones.
fn mapped(path: &std::path::Path) -> usize {
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    maps.lines().filter(|line| line.contains(path.to_str().unwrap())).count()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn what_is_too_much_for_memory_is_in_files_that_go_with_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data");
    on_files(async {
        let (log, _) = open_with(FileDisk::open(&path).unwrap(), limits()).await.unwrap();
        let spill_buffer = log.spill_buffer();
        let kept = keep(&spill_buffer, 300);
        within_bound(&spill_buffer).await;
        assert_whole(&kept);
        assert!(!path.join("spill").exists(), "it has no name");
        assert_eq!(mapped(&path), 1, "one file");
        let (first, rest) = kept.split_at(1);
        let first = first.to_vec();
        drop(rest.to_vec());
        drop(kept);
        assert_whole(&first);
        assert_eq!(spill_buffer.in_memory_bytes(), 0);
        drop(first);
        drop(spill_buffer);
        log.close().await.unwrap();
        drop(log);
        // The log's task frees the space on the disk at its next turn.
        let freed = async {
            while mapped(&path) > 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), freed).await.expect("the file is gone");
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_file_goes_when_it_is_full_and_nothing_of_it_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    on_files(async {
        let disk = FileDisk::open(directory.path()).unwrap();
        let piece = Bytes::from(vec![1; 5 << 20]);
        let mut spilt = Vec::new();
        for _ in 0..7 {
            spilt.push(disk.spill(vec![piece.clone()]).await.unwrap());
        }
        // Three fit into a file; the last one is still being filled.
        assert_eq!(mapped(directory.path()), 3);
        assert!(spilt.iter().all(|spilt| spilt[0] == piece));
        spilt.drain(..3);
        assert_eq!(mapped(directory.path()), 2);
        spilt.drain(..2);
        assert_eq!(mapped(directory.path()), 2, "one of the second file is kept");
        spilt.drain(..1);
        assert_eq!(mapped(directory.path()), 1);
        // A payload that is larger than a file gets a file of its own.
        let large = Bytes::from(vec![2; 20 << 20]);
        assert_eq!(disk.spill(vec![large.clone()]).await.unwrap(), [large]);
    });
}

#[test]
fn a_file_that_a_killed_process_left_is_removed() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("spill"), "left").unwrap();
    let _disk = FileDisk::open(directory.path()).unwrap();
    assert!(!directory.path().join("spill").exists());
}

#[test]
fn a_mapped_snapshot_outlives_its_file() {
    let directory = tempfile::tempdir().unwrap();
    on_files(async {
        let (log, _) = open_with(FileDisk::open(directory.path()).unwrap(), limits()).await.unwrap();
        let group = log.group(GroupId(1));
        let pieces = |content: u8| (0..4).map(move |_| Bytes::from(vec![content; 100_000]));
        let first = group.write_snapshot(Bytes::new(), pieces(1)).await.unwrap();
        let second = group.write_snapshot(Bytes::new(), pieces(2)).await.unwrap();
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 3, "a lock, a segment, the second");
        assert_eq!(first.data, vec![1; 400_000]);
        let read = group.read_snapshot().await.unwrap().unwrap().map().await.unwrap();
        assert_eq!(read.data, second.data);
    });
}

#[test]
fn while_the_disk_is_full_it_stays_in_memory() {
    simulate(async {
        let disk = SimulatedDisk::new(1, Faults::default());
        let (log, _) = open_with(disk.clone(), limits()).await.unwrap();
        disk.set_capacity_bytes(0);
        let spill_buffer = log.spill_buffer();
        let kept = keep(&spill_buffer, 300);
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert!(spill_buffer.in_memory_bytes() > 300_000);
        assert_whole(&kept);
        disk.set_capacity_bytes(u64::MAX);
        within_bound(&spill_buffer).await;
        assert_whole(&kept);
    });
}
