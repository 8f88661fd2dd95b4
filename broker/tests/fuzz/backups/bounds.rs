//! Inputs that are made to take much memory, and the largest ones that a backup really has.

use mqtt_backup::{decode_request, scan, verify};
use mqtt_model::encoding::encoded;
use mqtt_model::identity::ShardId;
use mqtt_model::message::{Message, MessageFields};
use mqtt_shard::backup::{Record, RestoreBatch, RestoreRequest};
use mqtt_test_support::memory::within;

use super::{BLOCK_BYTES_MAX, FRAME_BLOCK_BYTES, LINES, file_of_frames, file_of_lines, frame_of, requests_of};

/// The bound on the lists and texts of a line or a request.
const DECODED_BYTES_MAX: usize = 24 << 20;

fn refusal(file: &[u8], bytes_max: usize) -> String {
    within(bytes_max, || format!("{:#}", verify(file, drop).unwrap_err()))
}

fn store(records: Vec<Record>) -> Vec<u8> {
    encoded(&RestoreRequest::Store(ShardId(0), RestoreBatch { records, ..Default::default() })).into()
}

/// A backup of broadcasts, each with so many bytes of Base64 and so many receivers with these keys.
fn broadcasts(sizes: &[(usize, usize)], keys: &str) -> Vec<u8> {
    let line = |(bytes, count): &(usize, usize)| {
        let message = format!(r#"{{"topic":"a","qos":1,"payload":"{}"}}"#, "A".repeat(*bytes));
        let to = vec![format!(r#"{{"client_id":"a","qos":1{keys}}}"#); *count].join(",");
        format!(r#"{{"broadcast":{{"message":{message},"to":[{to}]}}}}"#)
    };
    let header = r#"{"header":{"format":2,"release":"","time_ms":0}}"#.to_owned();
    let end = format!(r#"{{"end":{{"records":{}}}}}"#, sizes.iter().map(|(_, count)| count).sum::<usize>());
    let lines = [header].into_iter().chain(sizes.iter().map(line)).chain([end]);
    file_of_frames(lines.map(|line| frame_of(line.as_bytes())))
}

#[test]
fn k9_a_long_list_is_refused_while_it_is_read() {
    let long_text = format!("\"{}\",", "a".repeat(60_000));
    for (list, item, bytes) in [
        (r#""filters":["#, r#""","#, 6 << 20),
        (r#""filters":["#, &long_text[..], 26 << 20),
        (r#""histories":["#, r#"[0,""],"#, 6 << 20),
        (r#""to":["#, r#"{"client_id":"","qos":0},"#, 6 << 20),
    ] {
        let long = format!("{list}{}", item.repeat(bytes / item.len()));
        let file = file_of_frames(LINES[1].lines().map(|line| frame_of(line.replacen(list, &long, 1).as_bytes())));
        let refusal = refusal(&file, 2 * bytes + DECODED_BYTES_MAX);
        assert!(refusal.contains("limit of 25165824 bytes of memory"), "{list}: {refusal}");
    }
}

#[test]
fn k9_a_long_text_in_any_place_is_neither_copied_nor_quoted() {
    // An error would quote each of these bytes as six.
    let text = format!("\"{}\"", "\x7f".repeat(70_000));
    for lines in LINES {
        let places = lines.match_indices(['{', '[', ',', ':']).map(|(at, _)| at + 1);
        for at in places.chain([0]) {
            let refusal = refusal(&file_of_lines([&lines[..at], &text[..]].concat().as_bytes()), 3 * text.len());
            assert!(refusal.len() < 1_200, "{} bytes after {}", refusal.len(), &lines[..at]);
        }
    }
}

#[test]
fn k9_a_block_takes_no_more_than_its_limit_whatever_it_announces() {
    // Each four bytes stand for 128 KiB of spaces.
    let spaces = [&((FRAME_BLOCK_BYTES << 3) | 2).to_le_bytes()[..3], b" "].concat().repeat(8_192);
    for (head, bytes_max) in
        [(&b"\x00\x88"[..], BLOCK_BYTES_MAX), (b"\x80\x88\0\0\0\x40", 0), (b"\x80\x88\x01\0\0\0", 0)]
    {
        let file = file_of_frames([[&b"\x28\xb5\x2f\xfd"[..], head, &spaces, &[1, 0, 0]].concat()]);
        let refusal = refusal(&file, bytes_max + (1 << 20));
        assert!(refusal.contains("a block has more than"), "{refusal}");
    }
    let mut only_a_head = file_of_frames([b""]);
    only_a_head[16..20].copy_from_slice(&(BLOCK_BYTES_MAX as u32).to_le_bytes());
    assert!(refusal(&only_a_head, 3 << 20).contains("cut short"));
}

#[test]
fn k9_the_last_block_is_bounded_in_a_scan_too() {
    let last = format!(r#"{{"partition":{{"filters":[{}"#, r#""","#.repeat(2 << 20));
    let file = file_of_frames([LINES[0].lines().next().unwrap(), &last[..]].map(|line| frame_of(line.as_bytes())));
    within(last.len() + DECODED_BYTES_MAX, || scan(&file[..], drop).unwrap_err());
}

#[test]
fn k9_a_request_is_refused_while_it_is_read() {
    let topic = "\x7f".repeat(8 << 20).into();
    for (body, words) in [
        ([vec![1, 0, 0, 0, 0x80, 0x80, 0x80, 4], vec![7; 1 << 23]].concat(), "bytes of memory"),
        (store(vec![Record::Complete; 2_049]), "more than 2048 records"),
        (
            store(vec![Record::Retained(Message::new(MessageFields {
                topic,
                payload: "a".into(),
                ..Default::default()
            }))]),
            "not a topic name",
        ),
    ] {
        let refusal = within(DECODED_BYTES_MAX, || format!("{:#}", decode_request(&body).unwrap_err()));
        assert!(refusal.contains(words), "{refusal}");
    }
}

#[test]
fn k9_no_request_makes_a_shard_copy_a_message_for_many_members() {
    let file = broadcasts(&[(400_000, 20)], r#","shared":"$share/g/a""#);
    let sent: usize = requests_of(&file).unwrap().iter().map(|body| body.len()).sum();
    assert_eq!(sent / 300_000, 20, "each copy is in a request");
    let whole = mqtt_backup::Reader::open(&file[..]).unwrap().read().unwrap().unwrap();
    assert!(decode_request(&store(vec![whole])).unwrap_err().to_string().contains("shared subscription"));
}

/// The largest broadcasts that a backup has, one of them at the end of a batch that is almost full.
#[test]
fn k16_the_longest_lists_of_a_backup_are_restored() {
    let identifiers = format!(r#","identifiers":{:?}"#, vec![1; 10_000]);
    assert!(requests_of(&broadcasts(&[(4, 12_000), (4, 55_677)], "")).is_some());
    assert!(requests_of(&broadcasts(&[(4, 63)], &identifiers)).is_some());
}

#[test]
fn k16_a_header_with_the_most_bans_is_read() {
    let ban = |number| {
        let reason = "a".repeat(300);
        format!(r#"{{"kind":"user","value":"{number}","reason":"{reason}","created_at_ms":1,"expires_at_ms":null}}"#)
    };
    let bans = (0..mqtt_shard::limits::BANS_MAX).map(ban).collect::<Vec<_>>().join(",");
    let header = format!(r#"{{"header":{{"release":"","time_ms":1,"bans":[{bans}]}}}}"#);
    let file = file_of_frames([&header[..], r#"{"end":{"records":0}}"#].map(|line| frame_of(line.as_bytes())));
    assert_eq!(verify(&file[..], drop).unwrap().header.bans.len(), mqtt_shard::limits::BANS_MAX);
}
