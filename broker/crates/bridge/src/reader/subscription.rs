//! A connection to the broker with its subscription to one partition, and the pages that are not acknowledged.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use futures_util::FutureExt as _;
use mqtt_client::{Connection, Error, Event, Options, QoS, ReasonCode, Receipt, RefusedFilter};
use mqtt_model::protocol::{Properties, PropertiesBuilder};
use mqtt_pages::{
    BRIDGE_ID_PREFIX, CHECK_PROPERTY, DEAD_LETTERS_PROPERTY, DISCARDS_PROPERTY, FILTER_PROPERTY, PARTITIONS_PROPERTY,
    PEEK_PROPERTY, Page, Partition, Resume, STRICT_PROPERTY,
};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::acknowledgement;
use super::intake::Intake;
use crate::config::Config;
use crate::evidence::Rejections;
use crate::limits::{PAGE_BYTES_MAX, PAGES_IN_FLIGHT_MAX};
use crate::position::Position;
use crate::trial::rights;

pub(crate) struct Subscription {
    /// The number of the queue's partitions.
    pub partitions: u16,
    pub rejections: Rejections,
    /// The queue's topic filters.
    pub filters: Vec<String>,
    connection: Connection,
    intake: Intake,
    pages: VecDeque<(Bytes, Receipt)>,
    /// Why the connection has ended, until the caller is told.
    failure: Option<Error>,
}

/// Where the pages are to begin.
#[derive(Clone, Copy)]
pub(crate) enum Start<'a> {
    /// At the group's position.
    OfGroup,
    /// After this position of the target, which has nothing without one.
    After(Option<&'a Position>),
    /// The same, but the broker refuses a position that is not of this partition, and none if the group has commits.
    IfProven(Option<&'a Position>),
}

/// The code with which the broker has refused a subscription or ended a connection.
pub(crate) fn reason_code(error: &anyhow::Error) -> Option<ReasonCode> {
    match error.downcast_ref()? {
        Error::Subscription(RefusedFilter { reason, .. }) => Some(reason.code),
        Error::Disconnected(reason) if reason.code == ReasonCode::SESSION_TAKEN_OVER => Some(reason.code),
        _ => None,
    }
}

impl Subscription {
    /// Becomes the only reader of the group in a partition.
    pub(super) async fn open(
        config: &Config,
        index: u16,
        start: Start<'_>,
        large_page: Arc<Semaphore>,
    ) -> Result<Subscription> {
        let resume = |name, position| PropertiesBuilder::new().user(name, &Position::resume(position).value());
        let properties = match start {
            Start::OfGroup => PropertiesBuilder::new(),
            Start::After(position) => resume(Resume::PROPERTY, position),
            Start::IfProven(position) => {
                resume(STRICT_PROPERTY, position).user(Resume::PROPERTY, &Resume::Empty.value())
            }
        };
        let client_id = format!("{BRIDGE_ID_PREFIX}{}-{index}", config.name);
        Subscription::subscribe(config, client_id, index, properties, large_page).await
    }

    /// Gets the messages that wait for the group, beside its reader or its members. Its acknowledgements commit nothing.
    pub(crate) async fn peek(config: &Config, index: u16) -> Result<Subscription> {
        Subscription::peek_with(config, index, PropertiesBuilder::new()).await
    }

    /// The same, but it fails as [`Subscription::open`] would.
    pub(crate) async fn check(config: &Config, index: u16, start: Start<'_>) -> Result<Subscription> {
        let check = |value: &str| PropertiesBuilder::new().user(CHECK_PROPERTY, value);
        let properties = match start {
            Start::OfGroup => check("group"),
            Start::After(position) => check(&Position::resume(position).value()),
            Start::IfProven(position) => check("group").user(STRICT_PROPERTY, &Position::resume(position).value()),
        };
        Subscription::peek_with(config, index, properties).await
    }

    async fn peek_with(config: &Config, index: u16, properties: PropertiesBuilder) -> Result<Subscription> {
        let client_id = rights::client_id(config);
        let properties = properties.user(PEEK_PROPERTY, "true");
        Subscription::subscribe(config, client_id, index, properties, Arc::new(Semaphore::new(1))).await
    }

    async fn subscribe(
        config: &Config,
        client_id: String,
        index: u16,
        properties: PropertiesBuilder,
        large_page: Arc<Semaphore>,
    ) -> Result<Subscription> {
        let (receive_maximum, packet_bytes_max) = (PAGES_IN_FLIGHT_MAX, PAGE_BYTES_MAX);
        let options = Options { client_id, receive_maximum, packet_bytes_max, ..Options::default() };
        let intake = Intake::new(large_page);
        let mut connection = config.broker.connect_with(options, |stream| intake.throttle(stream), |_| ()).await?;
        let filter = Partition { queue: &config.queue, group: &config.group, index }.to_string();
        connection
            .subscribe_with(&[mqtt_client::Subscription::new(filter, QoS::AtLeastOnce)], properties.properties())?;
        let patience = config.broker.patience();
        let answer =
            timeout(patience, suback(&mut connection)).await.map_err(|_| Error::Late("SUBACK", patience))??;
        let property = |name: &'static str| Properties::built(&answer).user_values(name).next();
        let partitions =
            property(PARTITIONS_PROPERTY).and_then(|count| count.parse().ok()).filter(|count| *count > index);
        Ok(Subscription {
            partitions: partitions.context("it has no pages; a bridge reads queues only from mqtt-broker")?,
            rejections: match (property(DEAD_LETTERS_PROPERTY), property(DISCARDS_PROPERTY)) {
                (Some("true"), _) => Rejections::Kept,
                (_, Some("true")) => Rejections::Discarded,
                _ => Rejections::Lost,
            },
            filters: filters_of(Properties::built(&answer))?,
            connection,
            intake,
            pages: VecDeque::new(),
            failure: None,
        })
    }

    /// The pages that are not acknowledged, with all that have arrived. Without any, it waits so long for one. It is cancel-safe.
    pub(crate) async fn pages_within(&mut self, wait_max: Duration) -> Result<Vec<Bytes>> {
        if let Some(failure) = self.failure.take() {
            return Err(failure.into());
        }
        let first = async {
            while self.pages.is_empty() {
                self.receive().await?;
            }
            Ok::<(), Error>(())
        };
        timeout(wait_max, first).await.unwrap_or(Ok(()))?;
        while let Some(received) = self.receive().now_or_never() {
            if let Err(failure) = received {
                self.failure = Some(failure);
                break;
            }
        }
        Ok(self.pages.iter().map(|(page, _)| page.clone()).collect())
    }

    /// Sends acknowledgements and receives further pages until `work` is done.
    pub(super) async fn serve_during<R>(&mut self, mut work: impl Future<Output = R> + Unpin) -> R {
        loop {
            tokio::select! {
                biased;
                received = self.receive(), if self.failure.is_none() => self.failure = received.err(),
                result = &mut work => return result,
            }
        }
    }

    /// Commits the first pages, with the rejections that the position has for them.
    pub(crate) fn acknowledge(&mut self, count: usize, position: &Position) -> Result<()> {
        let bytes_max = self.connection.accepted().packet_bytes_max;
        for (page, receipt) in self.pages.drain(..count) {
            let properties = match position.rejected.is_empty() {
                true => PropertiesBuilder::new(),
                false => acknowledgement::properties(&Page::decode(&page)?, position, bytes_max)?,
            };
            self.connection.acknowledge_with(receipt, ReasonCode::SUCCESS, properties);
            self.intake.release(page.len());
        }
        Ok(())
    }

    /// Sends the acknowledgements that wait, and leaves.
    pub(crate) async fn disconnect(self) {
        drop(self.pages);
        self.intake.release(usize::MAX);
        // What is not committed comes again, and is skipped.
        let _ = self.connection.disconnect().await;
    }

    async fn receive(&mut self) -> Result<(), Error> {
        match self.connection.next().await? {
            Event::Message(message, receipt) => {
                self.intake.hold(message.payload.len());
                self.pages.push_back((message.payload, receipt));
            }
            _ => self.intake.hold(0),
        }
        Ok(())
    }
}

/// The properties of the SUBACK.
async fn suback(connection: &mut Connection) -> Result<Bytes, Error> {
    loop {
        if let Event::Subscribed { granted, properties, .. } = connection.next().await? {
            return Ok(granted.map(|_| properties)?);
        }
    }
}

/// The topic filters in a SUBACK. A broker that names none also lacks what the bridge needs for positions and for expiry.
fn filters_of(suback: Properties<'_>) -> Result<Vec<String>> {
    let filters = Vec::from_iter(suback.user_values(FILTER_PROPERTY).map(str::to_owned));
    ensure!(!filters.is_empty(), "it is older than release 0.8; upgrade the brokers before their bridges");
    Ok(filters)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_that_names_no_filters_is_refused_as_too_old() {
        let old = || PropertiesBuilder::new().user(PARTITIONS_PROPERTY, "4");
        assert!(filters_of(old().properties()).unwrap_err().to_string().contains("upgrade the brokers"));
        assert_eq!(filters_of(old().user(FILTER_PROPERTY, "plant/#").properties()).unwrap(), ["plant/#"]);
    }
}
