//! The file of a backup.

mod broadcasts;

use crate::{Reader, pack, scan, verify};

/// A backup of format 1 with every kind of line and every key, and its lines. Later releases must read both.
const GOLDEN: &[u8] = include_bytes!("../../../tests/upgrades/golden/backup-1.zst");
const LINES: &str = include_str!("../../../tests/upgrades/golden/backup-1.jsonl");

fn packed(lines: &str) -> Result<Vec<u8>, String> {
    let mut file = Vec::new();
    pack(lines.as_bytes(), &mut file).map(|_| file).map_err(|error| format!("{error:#}"))
}

fn unpacked(file: &[u8]) -> String {
    String::from_utf8(zstd::decode_all(file).unwrap()).unwrap()
}

/// The errors of the quick and of the thorough check.
fn errors(file: &[u8]) -> [String; 2] {
    [scan(file, drop), verify(file, drop)].map(|checked| format!("{:#}", checked.unwrap_err()))
}

#[test]
fn the_golden_backup_is_read_and_its_records_are_written_as_the_same_lines() {
    let records = |file: &[u8]| {
        let mut reader = Reader::open(file).unwrap();
        std::iter::from_fn(|| reader.read().unwrap()).collect::<Vec<_>>()
    };
    let again = packed(LINES).unwrap();
    assert_eq!((unpacked(GOLDEN).as_str(), unpacked(&again).as_str()), (LINES, LINES));
    assert_eq!(records(GOLDEN), records(&again));
    let summary = verify(GOLDEN, drop).unwrap();
    assert_eq!((summary.counts.records(), summary.bytes), (LINES.lines().count() as u64 - 2, GOLDEN.len() as u64));
    assert_eq!(scan(GOLDEN, drop).unwrap(), summary);
}

#[test]
fn k16_every_flipped_bit_and_every_early_end_is_refused_with_its_place() {
    for at in 0..GOLDEN.len() {
        let mut flipped = GOLDEN.to_vec();
        flipped[at] ^= 1 << (at % 8);
        assert!(errors(&flipped).iter().all(|error| error.contains("at byte")), "{at}: {:?}", errors(&flipped));
        let cut_short = format!("cut short at byte {at};");
        assert!(errors(&GOLDEN[..at]).iter().all(|error| error.contains(&cut_short)), "{:?}", errors(&GOLDEN[..at]));
    }
    assert!(errors(&GOLDEN.repeat(2)).iter().all(|error| error.contains(&format!("at byte {}", GOLDEN.len()))));
}

#[test]
fn many_records_take_many_blocks_and_none_can_be_left_out() {
    let retained = |number| {
        format!(r#"{{"retained":{{"message":{{"topic":"t/{number}","payload":"{}","qos":1}}}}}}"#, "QUJD".repeat(250))
    };
    let lines = (0..3_000).map(retained).collect::<Vec<_>>().join("\n");
    let file =
        packed(&format!("{}\n{lines}\n{{\"end\":{{\"records\":3000}}}}", LINES.lines().next().unwrap())).unwrap();
    let mut ends = Vec::new();
    assert_eq!(verify(&file[..], |bytes| ends.push(bytes as usize)).unwrap().counts.retained_messages, 3_000);
    assert!(ends.len() >= 3, "{ends:?}");
    let without_one = [&file[..ends[0]], &file[ends[1]..]].concat();
    assert!(
        errors(&without_one).iter().all(|error| error.contains(&format!("damaged in block 3 at byte {}", ends[0])))
    );
}

#[test]
fn lines_as_people_save_them_are_packed_like_clean_ones() {
    let saved = format!("\u{feff}{}", LINES.trim_end().replace('\n', " \r\n\r\n"));
    assert_eq!(packed(&saved), packed(LINES));
}

#[test]
fn the_bans_of_a_header_are_kept_and_checked() {
    let bans = r#"}]}],"bans":[{"kind":"address","value":"192.0.2.0/24","reason":"floods","created_at_ms":1,"expires_at_ms":null}]}}"#;
    let lines = LINES.replacen("}]}]}}", bans, 1);
    assert!(lines != LINES && unpacked(&packed(&lines).unwrap()) == lines);
    let refused = packed(&lines.replace("2.0/24", "2.0/33")).unwrap_err();
    assert!(refused.contains("line 1 is invalid: a ban: \"192.0.2.0/33\" is not an IP address"), "{refused}");
}

#[test]
fn k21_the_restriction_of_a_subscription_is_kept_with_its_suspension() {
    let restriction = r#"{"restriction":{"filter":"pumps/+","reads":[{"deny":"pumps/1"},{"allow":"pumps/+"}],"why":"a rule","grace_ms":9,"suspended":[7,[{"allow":"pumps/+"}]]}}"#;
    let lines = LINES.replacen("{\"queued\"", &format!("{restriction}\n{{\"queued\""), 1);
    assert!(lines != LINES && unpacked(&packed(&lines).unwrap()) == lines);
    let refused = packed(&lines.replace("a rule", &"a".repeat(201))).unwrap_err();
    assert!(refused.contains("why has over 200 bytes"), "{refused}");
}

#[test]
fn k16_wills_and_open_exchanges_are_kept_and_checked() {
    let exchange = r#"{"exchange":{"packet_id":7,"digest":9}}"#;
    let will = r#"{"will":{"client_id":"valve","message":{"topic":"gone","payload":"b24=","qos":1,"publisher":"valve"},"delay_seconds":3,"expiry_seconds":4,"author":{"user":"ann","certified":true}}}"#;
    let lines = LINES.replacen("{\"queued\"", &format!("{exchange}\n{will}\n{{\"queued\""), 1);
    assert!(lines != LINES && unpacked(&packed(&lines).unwrap()) == lines);
    for (right, wrong, error) in [
        (r#""packet_id":7"#, r#""packet_id":0"#, "0 is not a packet id"),
        (r#""client_id":"valve""#, r#""client_id":"""#, "\"\" is not a client id"),
        (r#""topic":"gone""#, r#""topic":"gone/+""#, "\"gone/+\" is not a topic name"),
        (r#"{"session""#, &format!("{exchange}\n{{\"session\""), "it does not follow a session"),
    ] {
        let refused = packed(&lines.replacen(right, wrong, 1)).unwrap_err();
        assert!(refused.contains(error), "{refused}");
    }
}

#[test]
fn the_source_of_an_owner_is_kept_and_checked() {
    let lines = LINES.replacen(r#""owner":"""#, r#""owner":"ann","source":"auth.password_file""#, 1);
    assert!(lines != LINES && unpacked(&packed(&lines).unwrap()) == lines);
    for (right, wrong, error) in [(r#""owner":"ann","#, "", "which is missing"), ("auth.password_file", "", "is empty")]
    {
        let refused = packed(&lines.replacen(right, wrong, 1)).unwrap_err();
        assert!(refused.contains(error), "{refused}");
    }
}

#[test]
fn a_wrong_line_is_named() {
    for (right, wrong, error) in [
        (r#""client_id":"pump""#, r#""client_id":"""#, "line 2 is invalid: \"\" is not a client id"),
        (r#""filter":"pumps/+""#, r#""filter":"pumps/#/x""#, "line 3 is invalid: \"pumps/#/x\" is not a topic filter"),
        (r#""no_local""#, r#""nolocal""#, "line 3 is invalid: unknown field `nolocal`"),
        (r#""topic":"pumps/1""#, r#""topic":"pumps/+""#, "line 5 is invalid: \"pumps/+\" is not a topic name"),
        (r#""payload":"b24=""#, r#""payload":"on!""#, "line 5 is invalid: no base64"),
        (r#""properties":"AQE=""#, r#""properties":"/w==""#, "line 5 is invalid: the properties"),
        (r#""index":1"#, r#""index":2"#, "declares no queue \"jobs\" with a partition 2"),
        (r#""records":10"#, r#""records":11"#, "the end counts 11 records, and there are 10"),
    ] {
        let refused = packed(&LINES.replacen(right, wrong, 1)).unwrap_err();
        assert!(refused.contains(error), "{refused}");
    }
    let (without_end, _) = LINES.trim_end().rsplit_once('\n').unwrap();
    assert!(packed(without_end).unwrap_err().contains("not complete"));
}
