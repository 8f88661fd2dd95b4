use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use mqtt_model::protocol::{Explained, ReasonCode, ReasonString};

use super::*;
use crate::limits::{DISCONNECTS_BYTES_MAX, REFUSALS_MAX, REFUSALS_PER_ADDRESS_MAX, REFUSALS_PER_CLIENT_MAX};

fn refused(client_id: &str, address: u32) -> ClientEvent<'_> {
    ClientEvent {
        happened: Happened::Refused,
        client_id,
        user: "ann",
        address: Some(SocketAddr::from((Ipv4Addr::from_bits(address), 1234)).into()),
        listener: "mqtt://127.0.0.1:1883",
        version: Some(Version::V5),
        reason: ReasonCode::BAD_USER_NAME_OR_PASSWORD,
        why: format_args!("wrong"),
        topic: "",
    }
}

#[test]
fn k13_a_storm_costs_few_lines_which_say_how_many_were_left_out() {
    let (mut state, start) = (State::default(), Instant::now());
    let (mut lines, mut left_out) = (0, 0);
    let mut add = |written: Option<u64>| {
        if let Some(omitted) = written {
            lines += 1;
            left_out += omitted;
        }
    };
    for number in 0..100_000 {
        let client_id = number.to_string();
        add(state.admit(&refused(&client_id, number), number as usize % ALLOWANCES, start));
    }
    let rate = &mut state.of_all[Happened::Refused as usize];
    assert_eq!(rate.settle(start), None, "not while there are too many");
    add(rate.settle(start + Duration::from_secs(60)));
    assert_eq!(rate.settle(start + Duration::from_secs(120)), None, "once");
    assert_eq!(lines, CLIENT_LINES_BURST + 1);
    assert_eq!(left_out, 100_000 - u64::from(CLIENT_LINES_BURST));
}

#[test]
fn k13_a_client_that_is_refused_all_the_time_leaves_lines_for_others() {
    let (mut state, now) = (State::default(), Instant::now());
    let lines = (0..10_000).filter(|_| state.admit(&refused("again", 1), 1, now).is_some()).count();
    assert_eq!(lines, CLIENT_LINES_OF_ONE_BURST as usize);
    assert!(state.admit(&refused("other", 1), 2, now).is_some());
}

#[test]
fn the_last_refusal_of_each_client_is_remembered_with_its_number_of_times() {
    let log = ClientLog::default();
    for client_id in ["a", "b", "a"] {
        log.record(&refused(client_id, 1));
    }
    log.record(&refused("a", 2));
    log.record(&ClientEvent { happened: Happened::Connected, ..refused("c", 1) });
    let seen = |client_id, address: Option<u32>, count| {
        let address = address.map(|address| Ipv4Addr::from_bits(address).into());
        let refusals = log.refusals(client_id, address, count);
        refusals.iter().map(|refusal| format!("{}{}", refusal.client_id, refusal.times)).collect::<Vec<_>>()
    };
    assert_eq!(seen(None, None, 9), ["a1", "a2", "b1"]);
    assert_eq!(seen(Some("a"), None, 9), ["a1", "a2"]);
    assert_eq!(seen(None, Some(1), 9), ["a2", "b1"]);
    assert_eq!(seen(None, None, 1), ["a1"]);
}

#[test]
fn k13_an_address_with_many_refusals_does_not_push_out_those_of_others() {
    let mut refusals = Refusals::default();
    refusals.put(&refused("victim", 1));
    for number in 0..3 * REFUSALS_MAX {
        refusals.put(&refused(&number.to_string(), 2));
    }
    assert_eq!(refusals.len(), REFUSALS_PER_ADDRESS_MAX + 1);
    assert_eq!(refusals.newest(Some("victim"), None, 1).len(), 1);
    for address in 0..3 * REFUSALS_MAX as u32 {
        refusals.put(&refused("many", address));
    }
    assert_eq!(refusals.len(), REFUSALS_MAX);
    let long = "ü".repeat(30_000);
    refusals.put(&refused(&long, 3));
    assert!(
        refusals.newest(Some(&long), None, 1)[0].client_id.len() <= mqtt_runtime::limits::CLIENT_LOG_TEXT_BYTES_MAX
    );
}

#[test]
fn each_reason_is_counted_apart_and_many_denied_topics_push_out_no_other() {
    let mut refusals = Refusals::default();
    refusals.put(&refused("neighbour", 1));
    for happened in [Happened::Refused, Happened::SubscribeDenied, Happened::Refused] {
        refusals.put(&ClientEvent { happened, ..refused("a", 1) });
    }
    for topic in 0..REFUSALS_MAX {
        let topic = topic.to_string();
        refusals.put(&ClientEvent { happened: Happened::PublishDenied, topic: &topic, ..refused("a", 1) });
    }
    let all = refusals.newest(None, None, usize::MAX);
    assert_eq!(all.len(), REFUSALS_PER_CLIENT_MAX + 1);
    assert_eq!(all[0].topic, (REFUSALS_MAX - 1).to_string());
    let oldest: Vec<_> = all.iter().rev().take(3).map(|one| (&*one.client_id, one.event, one.times)).collect();
    let (refused, denied) = (Happened::Refused, Happened::SubscribeDenied);
    assert_eq!(oldest, [("neighbour", refused, 1), ("a", denied, 1), ("a", refused, 2)]);
}

fn disconnect(happened: Happened, why: Explained, user: Option<&str>) -> Disconnect {
    Disconnect { at_ms: 1, happened, why, address: None, user: user.map(Arc::from) }
}

#[test]
fn the_last_disconnect_has_its_reason_and_its_user() {
    let lost = ReasonCode::UNSPECIFIED_ERROR.with_reason(CONNECTION_LOST);
    let too_large = ReasonCode::PACKET_TOO_LARGE.with_reason(ReasonString::with("the limit is {} bytes", 100_u8));
    for (happened, why, user, words) in [
        (Happened::Left, ReasonCode::SUCCESS.into(), None, "the client has sent DISCONNECT"),
        (Happened::Left, lost, Some("meter-7"), "the connection has ended without a DISCONNECT"),
        (Happened::Disconnected, too_large, Some("ann"), "Packet too large: the limit is 100 bytes"),
    ] {
        let log = ClientLog::default();
        log.record_disconnect("meter-7", disconnect(happened, why, user));
        let last = log.last_disconnect("meter-7").unwrap();
        assert_eq!((last.event, last.reason_code, &*last.why), (happened, why.reason.0, words));
        assert_eq!(last.user.as_deref(), user);
        assert!(log.last_disconnect("meter-8").is_none());
    }
}

#[test]
fn the_last_13_000_disconnects_are_remembered_however_long_their_client_ids_are() {
    let (log, device) = (ClientLog::default(), |number: usize| format!("{number:0200}"));
    for number in 0..40_000_usize {
        let end = disconnect(Happened::Left, ReasonCode::SUCCESS.into(), Some(&device(number)));
        log.record_disconnect(&device(number), end);
        assert!(log.last_disconnect(&device(number.saturating_sub(13_000))).is_some(), "after {number}");
    }
    assert!(log.last_disconnect(&device(0)).is_none());
}

#[test]
fn k13_the_last_disconnect_survives_a_reconnect_storm_and_memory_is_bounded() {
    let log = ClientLog::default();
    let end = |client_id: &str, reason: ReasonCode| {
        let user = format!("user-{client_id}");
        log.record_disconnect(client_id, disconnect(Happened::Left, reason.into(), Some(&user)));
    };
    let last = |client_id: &str| log.last_disconnect(client_id).map(|end| ReasonCode(end.reason_code));
    end("device", ReasonCode::SUCCESS);
    end("device", ReasonCode::KEEP_ALIVE_TIMEOUT);
    assert_eq!(last("device"), Some(ReasonCode::KEEP_ALIVE_TIMEOUT));
    let script = |number: usize| format!("{number:01000}");
    let count = 2 * DISCONNECTS_BYTES_MAX / 1000;
    for number in 0..=count {
        end(&script(number), ReasonCode::SUCCESS);
        end(&"twin".repeat(250), ReasonCode::SESSION_TAKEN_OVER);
    }
    assert_eq!((last(&script(0)), last(&script(count))), (None, Some(ReasonCode::SUCCESS)));
    assert_eq!(last("device"), Some(ReasonCode::KEEP_ALIVE_TIMEOUT));
}
