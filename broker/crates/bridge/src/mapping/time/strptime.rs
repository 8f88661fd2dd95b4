//! Reads a time in a format of `strptime`, for `parseTime`.
//!
//! jiff reads the fields. It lacks the directives of the C locale and takes only one spelling of a zone, so those are handled here.

use chrono::{DateTime, Datelike as _, FixedOffset};
use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{SignedDuration, Timestamp, civil};

use crate::mapping::value::quoted;

/// The abbreviations that need no zone, with their hours east of UTC. `CST` and `IST` are left out, since each is widely used for several.
const ABBREVIATIONS: [(f32, &[&str]); 19] = [
    (-10.0, &["HST"]),
    (-9.0, &["AKST"]),
    (-8.0, &["AKDT", "PST"]),
    (-7.0, &["PDT", "MST"]),
    (-6.0, &["MDT"]),
    (-5.0, &["CDT", "EST"]),
    (-4.0, &["EDT"]),
    (0.0, &["UTC", "UT", "GMT", "Z", "WET"]),
    (1.0, &["WEST", "BST", "CET"]),
    (2.0, &["CEST", "EET", "SAST"]),
    (3.0, &["EEST", "MSK"]),
    (8.0, &["HKT", "AWST"]),
    (9.0, &["JST", "KST"]),
    (9.5, &["ACST"]),
    (10.0, &["AEST"]),
    (10.5, &["ACDT"]),
    (11.0, &["AEDT"]),
    (12.0, &["NZST"]),
    (13.0, &["NZDT"]),
];

/// All of its fields have their full width.
const SAMPLE: civil::DateTime = civil::datetime(2026, 11, 23, 22, 48, 59, 123_456_789);
/// It takes the place of a zone or of AM and PM in the format and in the text, so that the fields around it stay apart.
const PLACEHOLDER: &str = "|";

/// What a text says about its zone.
#[derive(Default)]
struct WrittenZone<'a> {
    offset: Option<Offset>,
    abbreviation: Option<&'a str>,
    zone: Option<TimeZone>,
}

/// The result has the offset of the device, so its date and its time of day are those of the text.
///
/// A text that has no zone is in `zone`, or else in UTC. Of a time that the clocks show twice, the one nearer to `near` is meant.
pub(in crate::mapping) fn parse(
    text: &str,
    format: &str,
    zone: Option<&str>,
    near: DateTime<FixedOffset>,
) -> Result<DateTime<FixedOffset>, String> {
    let near = Timestamp::from_millisecond(near.timestamp_millis()).unwrap_or_default();
    let parsed = read(text.trim(), format, &zone_named(zone)?, near);
    let (at, offset) = parsed.map_err(|error| format!("{}: {error}", quoted(text)))?;
    let offset = FixedOffset::east_opt(offset.seconds())
        .ok_or_else(|| format!("{}: the offset is a day or more", quoted(text)))?;
    DateTime::from_timestamp_micros(at.as_microsecond())
        .map(|at| at.with_timezone(&offset))
        .filter(|at| at.year() >= 1000)
        .ok_or_else(|| format!("{}: the year is before 1000; write %y for a year of two digits", quoted(text)))
}

/// Fails for a format or a zone with which [`parse`] could read no time. It writes one in the format, and reads it back.
pub(in crate::mapping) fn check(format: Option<&str>, zone: Option<&str>) -> Result<(), String> {
    let zone = zone_named(zone)?;
    let Some(format) = format else { return Ok(()) };
    let read_back = || {
        let sample = SAMPLE.to_zoned(zone.clone()).map_err(reason)?;
        let with_offsets: String =
            pieces(format).map(|piece| if is_zone(&piece) { "+01:00:00".to_owned() } else { piece }).collect();
        let text = strtime::format(&with_offsets, &sample).map_err(reason)?;
        read(text.trim(), format, &zone, sample.timestamp())
    };
    read_back().map(drop).map_err(|error| {
        let remedy = "write directives of strptime for at least the year, month and day, as in \"%Y-%m-%d %H:%M:%S\"";
        format!("the format {} can read no time ({error}); {remedy}", quoted(format))
    })
}

fn read(text: &str, format: &str, zone: &TimeZone, near: Timestamp) -> Result<(Timestamp, Offset), String> {
    let (fields, written) = fields(text, format)?;
    let zone = written.zone.as_ref().unwrap_or(zone);
    if let Some(seconds) = fields.timestamp() {
        let at = Timestamp::new(seconds.as_second(), fields.subsec_nanosecond().unwrap_or(0)).map_err(reason)?;
        return Ok((at, written.offset.unwrap_or_else(|| zone.to_offset(at))));
    }
    let local = fields.to_datetime().map_err(reason)?;
    let offset = match (written.offset, written.abbreviation) {
        (Some(offset), _) => offset,
        (None, Some(name)) => abbreviated_offset(name, local, zone, near)?,
        (None, None) => nearest(possible_offsets(local, zone), local, near).unwrap_or(Offset::UTC),
    };
    Ok((offset.to_timestamp(local).map_err(reason)?, offset))
}

/// Takes the zones out of the text, and lets jiff read the rest. It would make 01:30 of `13:30 AM`, so `%p` beside `%H` is taken out too.
fn fields<'t>(mut rest: &'t str, format: &str) -> Result<(BrokenDownTime, WrittenZone<'t>), String> {
    let (mut plain_format, mut plain_text, mut written) = (String::new(), String::new(), WrittenZone::default());
    let (mut section_start, mut meridiem) = (0, None);
    let has_24_hours = pieces(format)
        .any(|piece| piece.contains("%H") || piece.starts_with('%') && piece.ends_with(['H', 'k', 'R', 'T']));
    for piece in pieces(format) {
        let is_meridiem =
            has_24_hours && piece.starts_with('%') && piece.ends_with(['p', 'P']) && !piece.contains("%I");
        if !is_zone(&piece) && !is_meridiem {
            plain_format.push_str(&piece);
            continue;
        }
        let (_, length) = BrokenDownTime::parse_prefix(&plain_format[section_start..], rest).map_err(reason)?;
        let (section, taken) = rest.split_at_checked(length).ok_or("the text does not have this format")?;
        rest = taken.trim_start();
        if is_meridiem {
            let (half, length) = BrokenDownTime::parse_prefix(&piece, rest).map_err(reason)?;
            (meridiem, rest) = (half.meridiem(), &rest[length..]);
        } else {
            rest = written.read(&piece, rest)?;
        }
        plain_text.extend([section, PLACEHOLDER]);
        plain_format.push_str(PLACEHOLDER);
        section_start = plain_format.len();
    }
    let mut fields = strtime::parse(plain_format, plain_text + rest).map_err(reason)?;
    if meridiem.is_some() && matches!(fields.hour(), Some(1..=12)) {
        fields.set_meridiem(meridiem);
    }
    Ok((fields, written))
}

/// The directives of a format as jiff knows them, and the texts between them.
fn pieces(mut format: &str) -> impl Iterator<Item = String> {
    std::iter::from_fn(move || {
        let length = match format.strip_prefix('%') {
            Some(directive) => {
                let from_letter = directive.trim_start_matches(|flag| "_-^#:.0123456789EO".contains(flag));
                format.len() - from_letter.len() + from_letter.chars().next().map_or(0, char::len_utf8)
            }
            None => format.find('%').unwrap_or(format.len()),
        };
        let piece;
        (piece, format) = format.split_at(length);
        Some(match (piece.starts_with('%'), piece.chars().last()?) {
            (true, 'c') => "%a %b %e %H:%M:%S %Y".to_owned(),
            (true, 'x') => "%m/%d/%y".to_owned(),
            (true, 'X') => "%H:%M:%S".to_owned(),
            (true, 'r') => "%I:%M:%S %p".to_owned(),
            // These modifiers mean nothing in the C locale.
            (true, _) => piece.replace(['E', 'O'], ""),
            (false, _) => piece.to_owned(),
        })
    })
}

fn is_zone(piece: &str) -> bool {
    piece.starts_with('%') && piece.ends_with(['z', 'Z', 'Q'])
}

impl<'a> WrittenZone<'a> {
    /// Reads the zone at the beginning of a text, and returns what follows. Every directive takes an offset.
    fn read(&mut self, directive: &str, text: &'a str) -> Result<&'a str, String> {
        let unfit = |_| format!("{directive} finds no zone in {}", quoted(text));
        if text.starts_with(['+', '-']) {
            let parsed = BrokenDownTime::parse_prefix("%z", text);
            let (fields, length) = parsed.or_else(|_| BrokenDownTime::parse_prefix("%:::z", text)).map_err(unfit)?;
            self.offset = fields.offset();
            return Ok(&text[length..]);
        }
        let (_, name_length) = BrokenDownTime::parse_prefix("%Q", text).map_err(unfit)?;
        if directive.ends_with('Q')
            && let Ok(zone) = TimeZone::get(&text[..name_length])
        {
            self.zone = Some(zone);
            return Ok(&text[name_length..]);
        }
        let letters = text.find(|letter: char| !letter.is_ascii_alphabetic()).unwrap_or(text.len());
        let (name, rest) = text.split_at(if directive.ends_with('Q') { name_length } else { letters });
        self.abbreviation = Some(name);
        Ok(rest)
    }
}

/// A time that the clocks repeat has two. One that they skip has that of before the change, as in PostgreSQL.
fn possible_offsets(local: civil::DateTime, zone: &TimeZone) -> [Offset; 2] {
    match zone.to_ambiguous_timestamp(local).offset() {
        AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Gap { before: offset, .. } => [offset; 2],
        AmbiguousOffset::Fold { before, after } => [after, before],
    }
}

fn nearest(offsets: impl IntoIterator<Item = Offset>, local: civil::DateTime, near: Timestamp) -> Option<Offset> {
    let distance = |at: Timestamp| at.duration_since(near).abs();
    offsets.into_iter().min_by_key(|offset| offset.to_timestamp(local).map_or(SignedDuration::MAX, distance))
}

/// The zone's own meaning comes first: that at this time, or else that around its last changes, for a device that ignores summer time.
fn abbreviated_offset(name: &str, local: civil::DateTime, zone: &TimeZone, near: Timestamp) -> Result<Offset, String> {
    let is_named = |other: &str| other.eq_ignore_ascii_case(name);
    let offsets = possible_offsets(local, zone);
    let at_this_time = offsets.into_iter().filter(|offset| {
        offset.to_timestamp(local).is_ok_and(|at| {
            let info = zone.to_offset_info(at);
            info.offset() == *offset && is_named(info.abbreviation())
        })
    });
    let in_another_season = || {
        let changes = zone.preceding(offsets[0].to_timestamp(local).ok()?);
        changes.take(3).find(|change| is_named(change.abbreviation())).map(|change| change.offset())
    };
    let common = || {
        let (hours, _) = ABBREVIATIONS.iter().find(|(_, names)| names.iter().copied().any(is_named))?;
        Offset::from_seconds((hours * 3600.0) as i32).ok()
    };
    nearest(at_this_time, local, near).or_else(in_another_season).or_else(common).ok_or_else(|| {
        format!("the zone {} is unknown or ambiguous; give parseTime a zone that has this abbreviation", quoted(name))
    })
}

fn zone_named(name: Option<&str>) -> Result<TimeZone, String> {
    name.map_or(Ok(TimeZone::UTC), TimeZone::get).map_err(reason)
}

fn reason(error: jiff::Error) -> String {
    error.to_string()
}
