//! The arguments of `mqtt-broker ctl events` and `ctl history`.

use clap::Subcommand;
use jiff::{Span, SpanRelativeTo, Unit};

/// What `mqtt-broker ctl` can ask about the last hours.
#[derive(Clone, Debug, Subcommand)]
pub enum MonitoringQuestion {
    /// What has happened: lost nodes, reloads, actions of administrators, dropped messages
    Events {
        /// Only those of this last time, such as 90s, 15m or 2h [default: all that are remembered]
        #[arg(long, value_name = "DURATION", value_parser = seconds)]
        since: Option<u32>,
        /// Only those of this kind, such as node_lost, reload_failed, admin_action or messages_dropped
        #[arg(long)]
        kind: Option<String>,
        /// Go on printing new ones; in JSON, one line for each
        #[arg(long, short)]
        follow: bool,
        /// Stop following after so many seconds
        #[arg(long = "for", value_name = "SECONDS", requires = "follow")]
        seconds: Option<u64>,
        /// Show at most so many, the newest
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = super::at_least_one)]
        limit: usize,
    },
    /// Clients, message rates and queued messages of the last hours
    History {
        /// How far back, such as 15m; at most 24h
        #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = seconds)]
        since: u32,
    },
}

/// Reads a duration; a plain number is one of seconds.
pub fn seconds(text: &str) -> Result<u32, String> {
    let with_units = || text.parse::<Span>().ok()?.total((Unit::Second, SpanRelativeTo::days_are_24_hours())).ok();
    let seconds = text.parse().ok().or_else(|| u32::try_from(with_units()? as i64).ok());
    seconds
        .filter(|seconds| *seconds > 0)
        .ok_or_else(|| "write a duration from 1s to 49710d, such as 90s, 1h30m or 7d".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_units_or_is_one_of_seconds() {
        assert_eq!(["90", "15m", "1h30m", "1d"].map(seconds), [90, 900, 5_400, 86_400].map(Ok));
        assert!(["", "0", "-5m", "soon", "49711d"].into_iter().all(|wrong| seconds(wrong).is_err()));
    }
}
