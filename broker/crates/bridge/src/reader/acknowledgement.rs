//! The rejections in the PUBACK of a page, within the broker's Maximum Packet Size.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use mqtt_model::protocol::PropertiesBuilder;
use mqtt_pages::{Page, REASON_BYTES_MAX, Rejection};

use crate::position::Position;

/// Bytes of a PUBACK besides its properties.
const HEADER_BYTES_MAX: usize = 12;
/// Offsets in one property, whose value may have 65,535 bytes.
const OFFSETS_MAX: usize = 2_000;

/// Cuts the reasons until they fit, which also makes more of them equal.
pub(super) fn properties(page: &Page<'_>, position: &Position, packet_bytes_max: usize) -> Result<PropertiesBuilder> {
    for reason_bytes_max in [REASON_BYTES_MAX, 64, 24, 0] {
        let mut by_reason = BTreeMap::<&str, Vec<u64>>::new();
        for entry in &page.entries {
            let Some(reason) = position.rejection(entry.place) else { continue };
            let reason = &reason[..reason.floor_char_boundary(reason_bytes_max)];
            let reason = if reason.is_empty() { "rejected by the bridge" } else { reason };
            by_reason.entry(reason).or_default().push(entry.place.offset);
        }
        let mut properties = PropertiesBuilder::new();
        for (reason, offsets) in by_reason {
            for offsets in offsets.chunks(OFFSETS_MAX) {
                let rejection = Rejection { offsets: offsets.to_vec(), reason: without_noncharacters(reason) };
                properties = properties.user(Rejection::PROPERTY, &rejection.value());
            }
        }
        if HEADER_BYTES_MAX + properties.raw().len() <= packet_bytes_max {
            return Ok(properties);
        }
    }
    bail!(
        "the rejected messages of a page do not fit into a packet of {packet_bytes_max} bytes; raise limits.packet_bytes_max"
    )
}

/// A reason may quote a payload, and a broker may refuse these in a property.
fn without_noncharacters(reason: &str) -> String {
    reason.replace(mqtt_model::protocol::is_control_character, " ")
}

#[cfg(test)]
mod tests {
    use mqtt_model::protocol::PropertyValue;
    use mqtt_pages::{Entry, Id};

    use super::*;

    #[test]
    fn reasons_are_cut_until_the_packet_fits_and_no_offset_is_left_out() {
        let places = (0..1000).map(|offset| Id { history: 1, partition: 0, offset });
        let page =
            Page { entries: places.map(|place| Entry { place, ..Entry::default() }).collect(), ..Page::default() };
        let mut position = Position::default();
        for Entry { place, .. } in &page.entries[1..] {
            position.reject(
                *place,
                *place,
                format!("column temp: the value of the message {} is not a number", place.offset).into(),
            );
        }
        for (bytes_max, first) in
            [(1 << 20, "column temp: the value of the message 1 is not a number"), (10_000, "column temp: the value o")]
        {
            let built = properties(&page, &position, bytes_max).unwrap();
            let values = built.properties().iter().map(|(_, value)| match value {
                PropertyValue::Pair("rejected", value) => Rejection::parse(value).unwrap(),
                other => panic!("{other:?}"),
            });
            let rejections: Vec<Rejection> = values.collect();
            assert!(built.raw().len() < bytes_max);
            assert_eq!(rejections[0].reason, first);
            assert_eq!(rejections.iter().map(|rejection| rejection.offsets.len()).sum::<usize>(), 999);
        }
        assert!(properties(&page, &position, 1024).is_err());
    }
}
