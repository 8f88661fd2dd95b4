//! The times of a schedule. `croner` finds them, in the time zones of this program's version of `jiff`.

use std::cmp::Ordering;

use croner::{
    CivilDate, CivilDateTime, CivilTime, Cron, CronDateTime, CronError, Resolution, Weekday,
    parser::{CronParser, Seconds, Year},
};
use jiff::{
    SignedDuration, Timestamp, Zoned,
    civil::DateTime,
    tz::{AmbiguousOffset, TimeZone},
};

use crate::broker::status::whole_seconds;

/// A cron expression in a time zone.
pub(super) struct Times {
    cron: Cron,
    zone: TimeZone,
}

impl Times {
    /// The error names the field of the resource and the remedy.
    pub(super) fn parse(schedule: &str, zone: Option<&str>, now: Timestamp) -> Result<Self, String> {
        let wrong =
            |why: &str| format!("spec.schedule is {schedule:?}, {why}: write a cron expression such as \"0 3 * * *\"");
        let parser =
            CronParser::builder().seconds(Seconds::Optional).year(Year::Disallowed).sloppy_ranges(true).build();
        let cron = parser.parse(schedule.trim()).map_err(|error| wrong(&format!("which can't be read ({error})")))?;
        let zone = zone.map_or(Ok(TimeZone::UTC), |name| {
            TimeZone::get(name)
                .map_err(|_| format!("spec.timeZone is {name:?}, which is unknown: write a name such as Europe/Berlin"))
        })?;
        let times = Self { cron, zone };
        times.after(now).ok_or_else(|| wrong("which never comes"))?;
        Ok(times)
    }

    /// The first one after a time.
    pub(super) fn after(&self, time: Timestamp) -> Option<Timestamp> {
        Some(self.cron.find_next_occurrence(&self.local(time), false).ok()?.0.timestamp())
    }

    /// The last one up to a time.
    pub(super) fn up_to(&self, time: Timestamp) -> Option<Timestamp> {
        Some(self.cron.find_previous_occurrence(&self.local(time), true).ok()?.0.timestamp())
    }

    fn local(&self, time: Timestamp) -> Local {
        Local(whole_seconds(time).to_zoned(self.zone.clone()))
    }
}

#[derive(Clone)]
struct Local(Zoned);

impl CronDateTime for Local {
    fn to_civil(&self) -> CivilDateTime {
        let at = &self.0;
        let [month, day, hour, minute, second] =
            [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(|part| part.unsigned_abs().into());
        let date = CivilDate::from_parts_unchecked(at.year().into(), month, day);
        CivilDateTime::new(date, CivilTime::from_parts_unchecked(hour, minute, second))
    }

    fn civil_weekday(&self) -> Weekday {
        Weekday::from_days_from_sunday(self.0.weekday().to_sunday_zero_offset().unsigned_abs().into())
    }

    fn resolve_civil(&self, at: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let year = i16::try_from(at.year()).map_err(|_| CronError::InvalidDate)?;
        let [month, day, hour, minute, second] =
            [at.month(), at.day(), at.hour(), at.minute(), at.second()].map(|part| i8::try_from(part).unwrap_or(-1));
        let at = DateTime::new(year, month, day, hour, minute, second, 0).map_err(|_| CronError::InvalidDate)?;
        let ambiguous = self.0.time_zone().to_ambiguous_zoned(at);
        let local = |zoned: Result<Zoned, jiff::Error>| zoned.map(Self).map_err(|_| CronError::InvalidTime);
        Ok(match ambiguous.offset() {
            AmbiguousOffset::Unambiguous { .. } => Resolution::Single(local(ambiguous.unambiguous())?),
            AmbiguousOffset::Fold { .. } => {
                Resolution::Ambiguous(local(ambiguous.clone().earlier())?, local(ambiguous.later())?)
            }
            AmbiguousOffset::Gap { .. } => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(SignedDuration::from_secs(seconds)).ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::now;

    #[test]
    fn a_daily_time_comes_once_also_when_clocks_change() {
        let times = Times::parse(" 30 2 * * * \r\n", Some("Europe/Berlin"), now()).unwrap();
        for (from, next) in [
            ("2026-03-01T12:00:00.5Z", "2026-03-02T01:30:00Z"),
            ("2026-03-28T01:30:00Z", "2026-03-29T01:00:00Z"),
            ("2026-10-24T00:30:00Z", "2026-10-25T00:30:00Z"),
            ("2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"),
        ] {
            let next: Timestamp = next.parse().unwrap();
            assert_eq!(times.after(from.parse().unwrap()), Some(next), "after {from}");
            assert_eq!(times.up_to(next + SignedDuration::from_hours(2)), Some(next));
        }
    }

    #[test]
    fn what_is_wrong_names_its_field() {
        for (schedule, zone, words) in [
            ("@hourly", None, ""),
            ("*/5 * * * * *", None, ""),
            ("61 * * * *", None, "spec.schedule is \"61 * * * *\", which can't be read"),
            ("täglich", None, "spec.schedule"),
            ("0 0 30 2 *", None, "which never comes"),
            ("@daily", Some("Berlin"), "spec.timeZone is \"Berlin\""),
        ] {
            let said = Times::parse(schedule, zone, now()).err().unwrap_or_default();
            assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{schedule}: {said}");
        }
    }
}
