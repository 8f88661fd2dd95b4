//! Logs that write into zeros after their end.

use std::time::Duration;

use mqtt_model::identity::GroupId;

use super::{append, open_with, payloads, simulate};
use crate::disk::FileName;
use crate::{Crash, Faults, Limits, Log, Recovered, SimulatedDisk, pad_small_writes};

const GROUP: GroupId = GroupId(1);

async fn open(disk: &SimulatedDisk) -> (Log, Recovered) {
    let (log, recovered) =
        open_with(disk.clone(), Limits { segment_bytes_max: 40 << 10, ..Limits::default() }).await.unwrap();
    pad_small_writes(&log);
    (log, recovered)
}

fn lengths(disk: &SimulatedDisk) -> Vec<u64> {
    disk.files().iter().map(|(_, data)| data.len() as u64).collect()
}

#[test]
fn small_writes_rarely_grow_the_file_and_large_ones_get_no_padding() {
    simulate(async {
        let disk = SimulatedDisk::new(1, Faults::default());
        let (log, _) = open(&disk).await;
        let mut seen = Vec::new();
        for _ in 0..80 {
            append(&log.group(GROUP), vec![1; 300]).await.unwrap();
            seen.extend(lengths(&disk));
        }
        seen.dedup();
        assert_eq!(seen, [16 << 10, 32 << 10]);
        append(&log.group(GROUP), vec![1; 8_000]).await.unwrap();
        assert_eq!(lengths(&disk), [log.usage().log_bytes]);
    });
}

#[test]
fn a_segment_that_has_ended_and_a_closed_log_have_the_bytes_of_one_without_padding() {
    simulate(async {
        let mut files = Vec::new();
        for pads in [false, true] {
            let disk = SimulatedDisk::new(1, Faults::default());
            let (log, _) =
                open_with(disk.clone(), Limits { segment_bytes_max: 40 << 10, ..Limits::default() }).await.unwrap();
            pads.then(|| pad_small_writes(&log));
            for number in 0..200 {
                append(&log.group(GROUP), vec![1; if number == 50 { 30_000 } else { 300 }]).await.unwrap();
            }
            log.close().await.unwrap();
            files.push(disk.crash(Crash::PowerCut).files());
        }
        assert!(files[0].len() > 2 && files[0] == files[1]);
    });
}

#[test]
fn a_power_cut_at_any_operation_keeps_what_was_durable_and_damages_nothing() {
    simulate(async {
        let (mut torn, mut segments) = (0, 0);
        for (seed, operations) in (0..8).flat_map(|seed| (1..30).map(move |operations| (seed, operations))) {
            let disk = SimulatedDisk::new(seed * 100 + operations, Faults::default());
            let (log, _) = open(&disk).await;
            disk.halt_after(operations);
            let (mut durable, payload) = (0, |number: usize| vec![number as u8 + 1; 3_500]);
            while tokio::time::timeout(Duration::from_secs(5), append(&log.group(GROUP), payload(durable)))
                .await
                .is_ok()
            {
                durable += 1;
            }
            let (log, recovered) = open(&disk.crash(Crash::PowerCut)).await;
            let (found, case) = (payloads(&log.group(GROUP)).await, format!("seed {seed}, {operations} operations"));
            assert_eq!((recovered.damaged, recovered.unreadable), (vec![], 0), "{case}");
            assert!((durable..=durable + 1).contains(&found.len()), "{case}");
            assert!(found.iter().enumerate().all(|(number, found)| *found == payload(number)), "{case}");
            (torn, segments) = (torn + usize::from(recovered.torn.is_some()), segments.max(recovered.segments));
        }
        assert!(torn > 20 && segments > 2, "{torn} ends were torn, in up to {segments} segments");
    });
}

#[test]
fn a_write_that_is_torn_at_any_byte_is_reported_and_mere_padding_is_not() {
    simulate(async {
        let disk = SimulatedDisk::new(1, Faults::default());
        let (log, _) = open(&disk).await;
        append(&log.group(GROUP), "durable").await.unwrap();
        let begin = log.usage().log_bytes as usize;
        append(&log.group(GROUP), vec![1; 100]).await.unwrap();
        let (end, whole) = (log.usage().log_bytes as usize, disk.files().remove(0).1);
        for cut in begin..=end {
            let (disk, mut data) = (SimulatedDisk::new(2, Faults::default()), whole.clone());
            data[cut..].fill(0);
            let is_blank = cut == end || data[begin..].iter().all(|byte| *byte == 0);
            disk.put(FileName::Segment(1), data);
            let (log, recovered) = open(&disk).await;
            assert_eq!((recovered.torn.is_none(), recovered.damaged), (is_blank, vec![]), "cut at {cut}");
            assert_eq!(log.group(GROUP).next_index(), 1 + u64::from(cut == end), "cut at {cut}");
            assert_eq!(lengths(&disk)[0] as usize, if cut == end { end } else { begin }, "cut at {cut}");
        }
    });
}

#[test]
fn k10_bit_rot_before_the_padding_is_damage() {
    simulate(async {
        let disk = SimulatedDisk::new(1, Faults::default());
        let (log, _) = open(&disk).await;
        append(&log.group(GROUP), "the last").await.unwrap();
        let end = log.usage().log_bytes as usize;
        tokio::time::sleep(Duration::from_secs(2)).await;
        let disk = disk.crash(Crash::Kill);
        disk.flip(FileName::Segment(1), end - 1, 1);
        assert_eq!(open(&disk).await.1.damaged.len(), 1);
    });
}

#[test]
fn a_disk_without_room_for_the_padding_takes_the_record_alone() {
    simulate(async {
        let disk = SimulatedDisk::new(1, Faults::default());
        let (log, _) = open(&disk).await;
        disk.set_capacity_bytes(disk.used_bytes() + 100);
        append(&log.group(GROUP), "refused").await.unwrap_err();
        append(&log.group(GROUP), "stored").await.unwrap();
        assert_eq!(payloads(&open(&disk.crash(Crash::PowerCut)).await.0.group(GROUP)).await, ["stored"]);
    });
}
