//! Whether an import has copied all. MQTT cannot say, so only a count confirms it: the user's, or the one in the source's `$SYS`.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, RangeInclusive};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use mqtt_model::message::QoS;
use mqtt_runtime::note;
use tokio::time::Instant;

use super::listing::{Listing, REMEDY, is_wanted};
use super::source::{Arrival, Source};
use crate::flags::ImportSource;

/// EMQX sends retained messages in batches of this size, and drops the rest when a batch exceeds its rate. By default the second does.
const EMQX_BATCH: usize = 1_000;
/// How long a count may be out of date: Mosquitto renews it every ten seconds.
const COUNT_AGE_MAX: Duration = Duration::from_secs(12);
/// Bytes of topics in `$SYS`. A source with more has no count.
const SYS_TOPICS_BYTES_MAX: usize = 1 << 20;
const MOSQUITTO_COUNT: &str = "$SYS/broker/retained messages/count";
/// How the topics with the number of retained messages end.
const COUNT_ENDS: [&str; 3] = [MOSQUITTO_COUNT, "/retained/count", "/retained.count"];

/// What the retained messages in `$SYS` say of the source.
#[derive(Default)]
struct Description {
    /// Its retained messages, without and with those in `$SYS`.
    count: Option<RangeInclusive<usize>>,
    is_emqx: bool,
    /// It is Mosquitto or this broker, which do not limit the messages of a filter.
    is_unlimited: bool,
}

/// Fails if messages are missing, or very likely so. Otherwise returns whether a count confirms that none is. `gone` were listed, but
/// not sent when they were asked for by name.
pub(super) fn check(
    source: &mut Source<'_>,
    flags: &ImportSource,
    listing: &Listing,
    copied: usize,
    gone: &[&str],
) -> Result<bool> {
    let unfit = listing.unfit_count;
    ensure!(unfit == 0, "{unfit} retained messages are not copied, because no broker here could hold them");
    check_gone(source, flags, gone)?;
    match flags.expect {
        Some(expected) if copied < expected => bail!(
            "only {copied} of the {expected} expected retained messages are copied; check that the user may read all; {REMEDY}"
        ),
        Some(expected) if copied == expected => return Ok(true),
        _ => {}
    }
    let (listed, wants_all) = (copied + gone.len(), flags.filter.iter().any(|filter| filter == "#"));
    let accept = format!("If {copied} is right, say so with --expect {copied}");
    let (begun, mut description) = (Instant::now(), Description::of(source));
    while let Some(count) =
        description.count.as_ref().map(|count| *count.start()).filter(|count| wants_all && *count > listed)
    {
        ensure!(
            begun.elapsed() < COUNT_AGE_MAX,
            "only {copied} of the {count} retained messages that the broker counts are copied; check that the user may read all, and \
             name topics that begin with $ with --filter; {REMEDY}. {accept}"
        );
        source.pause(1);
        description.count = Description::of(source).count.or(description.count);
    }
    let confirms = |count: &RangeInclusive<usize>| [copied, listed].contains(count.start()) || *count.end() == copied;
    if copied > 0 && description.count.as_ref().is_some_and(confirms) {
        return Ok(true);
    }
    if let Some((filter, count)) =
        flags.filter.iter().zip(&listing.counts).find(|(_, count)| description.may_stop_at(**count))
    {
        bail!(
            "{filter:?} has brought exactly {count} retained messages, where a rate limit ends a subscription, so more are probably \
             missing; {REMEDY}. {accept}"
        );
    }
    note!(
        "cannot verify that these are all: the broker shows no current count for these filters. Compare {copied} with its own figure, \
         or give that with --expect"
    );
    Ok(false)
}

fn check_gone(source: &mut Source<'_>, flags: &ImportSource, gone: &[&str]) -> Result<()> {
    let Some(first) = gone.first() else { return Ok(()) };
    let listing = Listing::of(source, &flags.filter)?;
    let topics = listing.topics();
    if let Some(kept) = gone.iter().find(|topic| topics.binary_search(topic).is_ok()) {
        bail!(
            "{} retained messages are not copied, such as {kept:?}, which the broker lists but does not send by name; check that the \
             user may subscribe to it, or raise --wait; {REMEDY}",
            gone.len()
        );
    }
    note!(
        "{} were listed but not sent again, such as {first:?}: they have expired or were deleted meanwhile",
        gone.len()
    );
    Ok(())
}

impl Description {
    /// Empty if the source refuses `$SYS`, as many do.
    fn of(source: &mut Source<'_>) -> Description {
        Description::read(source).unwrap_or_default()
    }

    fn read(source: &mut Source<'_>) -> Result<Description> {
        let (mut topics, mut bytes, mut count, mut is_unlimited) = (BTreeSet::new(), 0, None::<usize>, false);
        source.connect()?.retained(&["$SYS/#", MOSQUITTO_COUNT], QoS::AtMostOnce, |arrival| {
            if let Arrival::Message(message) = arrival
                && !is_wanted(&message.topic)
            {
                bytes += message.topic.len();
                ensure!(bytes <= SYS_TOPICS_BYTES_MAX, "$SYS has too many topics");
                topics.insert(message.topic.clone());
                is_unlimited |= message.topic == "$SYS/broker/version"
                    && ["mosquitto", "mqtt-broker"].iter().any(|name| message.payload.starts_with(name.as_bytes()));
                if COUNT_ENDS.iter().any(|end| message.topic.ends_with(end)) {
                    count = count.max(str::from_utf8(&message.payload).ok().and_then(|text| text.trim().parse().ok()));
                }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(Description {
            count: count.map(|count| count.saturating_sub(topics.len())..=count),
            is_emqx: topics.iter().any(|topic| topic.starts_with("$SYS/brokers")),
            is_unlimited,
        })
    }

    fn may_stop_at(&self, count: usize) -> bool {
        match self.is_emqx {
            true => count > 0 && count.is_multiple_of(EMQX_BATCH),
            false => count == EMQX_BATCH && !self.is_unlimited,
        }
    }
}
