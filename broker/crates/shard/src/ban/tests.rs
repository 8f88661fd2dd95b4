//! Whom bans name, for how long, and how many there may be.

use super::BanKind::{Address, ClientId, User};
use super::*;

fn ban(kind: BanKind, value: &str, expires_at_ms: Option<u64>) -> Ban {
    Ban { kind, value: value.into(), reason: "".into(), created_at_ms: 0, expires_at_ms }.checked().unwrap()
}

fn bans(all: Vec<Ban>) -> Bans {
    let mut bans = Bans::default();
    bans.change(&BanChange::Add(all), 0).unwrap();
    bans
}

fn naming<'b>(bans: &'b Bans, address: &str, now_ms: u64) -> Option<&'b str> {
    bans.find("", None, Some(address.parse().unwrap()), now_ms).map(|ban| &*ban.value)
}

#[test]
fn an_address_is_stored_in_one_spelling() {
    for (written, stored) in [
        ("192.0.2.7/32", "192.0.2.7"),
        ("192.0.2.7/24", "192.0.2.0/24"),
        ("::ffff:192.0.2.7", "192.0.2.7"),
        ("::FFFF:c000:207/120", "192.0.2.0/24"),
        ("::ffff:192.0.2.7/95", "::fffe:0:0/95"),
        ("1.2.3.4/0", "0.0.0.0/0"),
        ("2001:DB8:0::1/32", "2001:db8::/32"),
    ] {
        assert_eq!([written, stored].map(|text| Address.canonical(text).unwrap()), [stored; 2].map(Arc::<str>::from));
    }
    for wrong in ["", "pump", "192.0.2.7:1883", "192.0.2.0/33", "192.0.2.0/", "192.0.2.0/+8", "192.0.2.0/08", "::/129"]
    {
        assert!(Address.canonical(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn a_ban_names_only_its_own_kind_and_family() {
    let values = [(ClientId, "pump"), (User, "192.0.3.1"), (Address, "192.0.2.0/24"), (Address, "::/0")];
    let bans = bans(values.map(|(kind, value)| ban(kind, value, None)).into());
    assert!(bans.find("pump", None, None, 0).is_some() && bans.find("", Some("192.0.3.1"), None, 0).is_some());
    assert_eq!(bans.find("192.0.3.1", Some("pump"), None, 0), None);
    let found =
        ["192.0.2.255", "::ffff:192.0.2.1", "192.0.3.1", "2001:db8::1"].map(|address| naming(&bans, address, 0));
    assert_eq!(found, [Some("192.0.2.0/24"), Some("192.0.2.0/24"), None, Some("::/0")]);
}

#[test]
fn an_expired_ban_names_nobody_and_hides_no_wider_one() {
    let mut bans = bans(vec![ban(Address, "10.0.0.1", Some(5)), ban(Address, "10.0.0.0/8", Some(9))]);
    assert_eq!([4, 5, 9].map(|now_ms| naming(&bans, "10.0.0.1", now_ms)), [Some("10.0.0.1"), Some("10.0.0.0/8"), None]);
    assert_eq!([4, 5, 9].map(|now_ms| bans.in_force(now_ms).count()), [2, 1, 0]);
    assert_eq!(bans.change(&BanChange::Remove(Address, "10.0.0.1".into()), 5), Err(BanError::Unknown));
    bans.change(&BanChange::Remove(Address, "10.0.0.0/8".into()), 5).unwrap();
    assert_eq!(bans, Bans::default());
}

#[test]
fn bans_are_bounded_in_number_and_size_and_expired_ones_make_room() {
    let add = |value| BanChange::Add(vec![ban(ClientId, value, None)]);
    let mut full = bans((0..BANS_MAX).map(|number| ban(ClientId, &number.to_string(), Some(5))).collect());
    assert_eq!(full.change(&add("one more"), 4), Err(BanError::Full));
    assert_eq!(full.find("one more", None, None, 4), None);
    assert_eq!([full.change(&add("7"), 4), full.change(&add("one more"), 5)], [Ok(()), Ok(())]);
    assert_eq!(full.in_force(0).count(), 2);

    let long = |number| ban(User, &format!("{number:0>BAN_VALUE_CHARS_MAX$}"), None);
    let mut large = bans((0..BANS_BYTES_MAX / BAN_VALUE_CHARS_MAX).map(long).collect());
    assert_eq!(large.change(&add("x"), 0), Err(BanError::Full));
    assert!(User.canonical(&"x".repeat(BAN_VALUE_CHARS_MAX + 1)).is_err());
    let with_reason = |length| Ban { reason: "ü".repeat(length).into(), ..long(0) }.checked().is_ok();
    assert_eq!([BAN_REASON_CHARS_MAX, BAN_REASON_CHARS_MAX + 1].map(with_reason), [true, false]);
}
