//! How full the memory is that a fleet may use: the part of the limit from which the shards that this node leads refuse new sessions.

use mqtt_admin_api::monitoring::{EventKind, Severity};
use mqtt_admin_api::node::Fault;
use mqtt_runtime::limits::MEMORY_SHARES_PERCENT;
use mqtt_runtime::progress::size;

use super::journal::Happening;
use super::limits::{FILL_WARNING_PERCENT, MEMORY_LEVEL_SHOWN_MS};

const REFUSED: &str = "new persistent sessions and their subscriptions, first those of the user who has most";
const NEXT_STEP: &str = "Give it more memory (`limits.memory_bytes`; on Kubernetes, `resources.limits.memory`), or delete sessions \
                         (`mqtt-broker ctl session prune`) or retained messages.";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    #[default]
    Enough,
    Filling,
    Full,
}

/// The last measurement at the highest recent level.
#[derive(Default)]
pub(super) struct SessionMemory {
    level: Level,
    steady_ms: u64,
    used_bytes: u64,
    room_bytes: u64,
}

impl SessionMemory {
    /// Takes a measurement of the node `name`. A change of the level is logged, and returned as an event.
    pub(super) fn note(&mut self, name: &str, steady_ms: u64, used_bytes: u64, limit_bytes: u64) -> Option<Happening> {
        let room_bytes = limit_bytes / 100 * MEMORY_SHARES_PERCENT;
        let level = match room_bytes {
            0 => Level::Enough,
            _ if used_bytes > room_bytes => Level::Full,
            _ if used_bytes > room_bytes / 100 * FILL_WARNING_PERCENT => Level::Filling,
            _ => Level::Enough,
        };
        // A new limit shows its effect at once.
        if level < self.level && room_bytes == self.room_bytes && steady_ms < self.steady_ms + MEMORY_LEVEL_SHOWN_MS {
            return None;
        }
        if std::mem::replace(self, SessionMemory { level, steady_ms, used_bytes, room_bytes }).level == level {
            return None;
        }
        let Some(Fault { severity, what, .. }) = self.fault(name) else {
            let what = format!("{name} has enough memory for new sessions again");
            tracing::info!(used_bytes, limit_bytes, "{what}");
            return Some(Happening::new(EventKind::Memory, Severity::Info, what));
        };
        tracing::warn!(used_bytes, limit_bytes, "{what} {NEXT_STEP}");
        Some(Happening::new(EventKind::Memory, severity, what.trim_end_matches('.').to_owned()))
    }

    pub(super) fn fault(&self, name: &str) -> Option<Fault> {
        let (kind, effect) = match self.level {
            Level::Enough => return None,
            Level::Filling => ("memory_filling", format!("at 100 %, {REFUSED} are refused")),
            Level::Full => ("memory_full", format!("the shards that it leads refuse {REFUSED}")),
        };
        let (percent, room) = (self.used_bytes * 100 / self.room_bytes, size(self.room_bytes));
        let what = format!(
            "{name} uses {percent} % of the memory that sessions may fill ({room}, {MEMORY_SHARES_PERCENT} % of its limit): {effect}."
        );
        Some(Fault { kind: kind.to_owned(), severity: Severity::Warning, what, next_step: NEXT_STEP.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_comes_at_four_fifths_of_the_memory_for_sessions_and_does_not_flap() {
        let mut memory = SessionMemory::default();
        for (seconds, used, limit, is_event, kind) in [
            (0, 900, 0, false, ""),
            (1, 560, 1000, false, ""),
            (2, 561, 1000, true, "memory_filling"),
            (3, 500, 1000, false, "memory_filling"),
            (4, 700, 1000, false, "memory_filling"),
            (5, 701, 1000, true, "memory_full"),
            (64, 600, 1000, false, "memory_full"),
            (65, 600, 1000, true, "memory_filling"),
            (66, 600, 2000, true, ""),
        ] {
            let event = memory.note("a", seconds * 1000, used * 1_000_000, limit * 1_000_000);
            let found = memory.fault("a").map(|fault| fault.kind).unwrap_or_default();
            assert_eq!((event.is_some(), found.as_str()), (is_event, kind), "after {seconds} s");
        }
    }
}
