//! Times as devices write them: a number since the Unix epoch, or RFC 3339 and its close relatives.

pub(super) mod strptime;

use chrono::{DateTime, Datelike as _, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, SecondsFormat, Utc};

use super::value::number_in;

/// As seconds this is the year 5138, and as milliseconds 1973.
const SECONDS_MAX: f64 = 1e11;
/// A number that gives a later year is no time in any unit.
const GUESSED_YEAR_MAX: i32 = 2261;

/// A number of parts of a second since the Unix epoch, to the microsecond.
pub(super) fn of_unix(number: f64, per_second: u32) -> Option<DateTime<Utc>> {
    let micros = (number * (1e6 / f64::from(per_second))).round();
    DateTime::from_timestamp_micros(micros as i64).filter(|at| micros.is_finite() && (1..=9999).contains(&at.year()))
}

/// Seconds, milliseconds, microseconds or nanoseconds: the first of them that gives a time up to the year 2261.
///
/// The digits of a date, such as 20260701 or 20260701123000, are that date. As a count they would lie decades from it.
pub(super) fn of_number(number: f64) -> Option<DateTime<Utc>> {
    let mut units = [1, 1_000, 1_000_000, 1_000_000_000].into_iter();
    of_digits(number).or_else(|| {
        let at = of_unix(number, units.find(|per_second| number.abs() < SECONDS_MAX * f64::from(*per_second))?);
        at.filter(|at| at.year() <= GUESSED_YEAR_MAX)
    })
}

/// A date with the year first, alone or with minutes or seconds.
fn of_digits(number: f64) -> Option<DateTime<Utc>> {
    let scale = [1e6, 1e2, 1.0]
        .into_iter()
        .find(|scale| (1970e10..2200e10).contains(&(number * scale)) && number.fract() == 0.0)?;
    NaiveDateTime::parse_from_str(&(number * scale).to_string(), "%Y%m%d%H%M%S").ok().map(|naive| naive.and_utc())
}

/// [`of_text`], with the offset that is written there.
pub(crate) fn as_written(text: &str) -> Option<DateTime<FixedOffset>> {
    let at = of_text(text)?;
    Some(text.trim().trim_matches('"').parse().unwrap_or(at.into()))
}

/// A number, or a date with the year first. A time without an offset is in UTC.
pub(crate) fn of_text(text: &str) -> Option<DateTime<Utc>> {
    if let Some((_, number)) = number_in(text) {
        return of_number(number);
    }
    let text = text.trim().trim_matches('"');
    if let Ok(at) = text.parse::<DateTime<Utc>>() {
        return Some(at).filter(|at| (1000..=9999).contains(&at.year()));
    }
    let naive = text.replacen(' ', "T", 1).parse::<NaiveDateTime>();
    let naive = naive.or_else(|_| text.parse::<NaiveDate>().map(|day| day.and_time(NaiveTime::MIN)));
    // `01-02-03` would pass for the year 1.
    naive.ok().map(|naive| naive.and_utc()).filter(|at| (1000..=9999).contains(&at.year()))
}

/// RFC 3339, in UTC.
pub(crate) fn to_text(at: DateTime<FixedOffset>) -> String {
    at.to_utc().to_rfc3339_opts(SecondsFormat::AutoSi, true)
}
