//! An HTTP server as the target: at least once, and one request at a time for each partition.
//!
//! A [`format`] makes a record of each message, the [delivery](crate::delivery) decides which records a request gets, the [`endpoint`]
//! sends it, and [`answer`] says what came of it.

mod answer;
mod endpoint;
mod fields;
mod format;
mod influxdb;
mod json_lines;
mod line_protocol;
mod single;

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;

use hyper::Method;
use mqtt_runtime::clock::Clock;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use self::endpoint::Endpoint;
pub(crate) use self::endpoint::Login;
pub(crate) use self::format::Format;
use self::format::Record;
use self::influxdb::Floats;
pub(crate) use self::line_protocol::Points;
pub(crate) use self::single::Single;
use crate::batch::{Batch, Ticket};
use crate::delivery::{Answer, Bounds, Deliveries};
use crate::limits::{BACKOFF, HTTP_BODY_BYTES_MAX, HTTP_ENDPOINT_AGE_MAX, HTTP_PROBE_INTERVAL, HTTP_TIMEOUT_SECONDS};
use crate::mapping::Message;
use crate::position::Position;
use crate::target::{Failure, Target};

/// A smaller message does not time out for its size.
const SLOW_MESSAGE_BYTES_MIN: usize = 16 << 10;

/// The section `to.http`.
pub(crate) struct Settings {
    pub login: Login,
    pub method: Method,
    pub format: Format,
    pub timeout: Duration,
    /// The most messages of a request.
    pub batch_size: usize,
    /// The statuses beside 2xx that are a delivery.
    pub success_statuses: Vec<u64>,
}

pub(crate) struct Http {
    settings: Settings,
    /// What the files said, and when.
    endpoint: RefCell<Option<(Rc<Endpoint>, Instant)>>,
    deliveries: Deliveries,
    floats: Floats,
    /// The size of a large message whose request has timed out, and how often. It cannot be halved, and a proxy may hide its progress.
    slow_message: Cell<(usize, u32)>,
    /// Until when the server has asked all partitions to wait, and its words.
    pause: RefCell<Option<(Instant, String)>>,
    /// When the server was last known to be there.
    reached_at: Cell<Option<Instant>>,
    /// The last probe. One runs at a time, for all partitions that wait for it.
    probe: Mutex<Option<(Instant, Result<(), String>)>>,
    clock: Clock,
}

impl Http {
    pub(crate) fn new(settings: Settings) -> Http {
        let (endpoint, deliveries, floats, slow_message, pause, reached_at, probe) = Default::default();
        Http { settings, endpoint, deliveries, floats, slow_message, pause, reached_at, probe, clock: Clock::system() }
    }

    fn endpoint(&self) -> Result<Rc<Endpoint>, String> {
        let known = self.endpoint.borrow().clone().filter(|(_, read_at)| read_at.elapsed() < HTTP_ENDPOINT_AGE_MAX);
        if let Some((endpoint, _)) = known {
            return Ok(endpoint);
        }
        let Settings { login, format, .. } = &self.settings;
        let endpoint = Rc::new(Endpoint::read(login, format).map_err(|error| format!("{error:#}"))?);
        self.endpoint.replace(Some((endpoint.clone(), Instant::now())));
        Ok(endpoint)
    }

    /// After a failure, the files are read again, and new connections are opened.
    fn fail(&self, error: String) -> Failure {
        self.endpoint.take();
        Failure::Unavailable(error)
    }

    /// The end of the pause that the server has asked for. One that is too long to sleep through is an error, which the status shows.
    fn pause_end(&self) -> Result<Option<Instant>, String> {
        match &*self.pause.borrow() {
            Some((end, words)) if *end > Instant::now() + BACKOFF.max => Err(words.clone()),
            pause => Ok(pause.as_ref().map(|(end, _)| *end).filter(|end| *end > Instant::now())),
        }
    }

    /// Whether the server takes connections. A request could have effects, so none is sent.
    async fn reach(&self) -> Result<(), String> {
        if self.reached_at.get().is_some_and(|at| at.elapsed() < HTTP_PROBE_INTERVAL) {
            return Ok(());
        }
        let (asked_at, mut last) = (Instant::now(), self.probe.lock().await);
        if let Some((_, found)) = last.as_ref().filter(|(ended_at, _)| *ended_at > asked_at) {
            return found.clone();
        }
        let found = self.endpoint()?.probe(self.settings.timeout).await;
        self.reached_at.set(found.is_ok().then(Instant::now));
        *last = Some((Instant::now(), found.clone()));
        found
    }

    async fn send(&self, records: &[&Record]) -> Result<Answer, String> {
        while let Some(end) = self.pause_end()? {
            sleep_until(end).await;
        }
        let (endpoint, Settings { method, format, timeout, success_statuses, .. }) = (self.endpoint()?, &self.settings);
        let (bytes, (slow_bytes, timeouts)) = (records[0].body.len(), self.slow_message.get());
        let timeouts = if bytes == slow_bytes { timeouts } else { 0 };
        let timeout =
            timeout.saturating_mul(2_u32.saturating_pow(timeouts)).min(Duration::from_secs(HTTP_TIMEOUT_SECONDS.1));
        let begun_at = Instant::now();
        let sent = endpoint.send(method, format.request(records), timeout).await;
        if sent.is_err() && records.len() == 1 && bytes >= SLOW_MESSAGE_BYTES_MIN && begun_at.elapsed() >= timeout {
            self.slow_message.set((bytes, timeouts + 1));
        }
        self.reached_at.set(sent.is_ok().then(Instant::now));
        let response = match sent {
            Ok(response) => response,
            Err(error) => return Ok(Answer::Missing(error)),
        };
        if response.status().is_success()
            && matches!(format, Format::LineProtocol(_))
            && let Some(answer) = answer::of_web_page(&response)
        {
            return Ok(answer);
        }
        if response.status().is_success() || success_statuses.contains(&response.status().as_u16().into()) {
            return Ok(Answer::Accepted);
        }
        let mut numerals = records.iter().flat_map(|record| &record.numerals);
        if let Some((_, numeral)) = numerals.find(|(_, numeral)| numeral.is_refused_in(response.body())) {
            return Ok(Answer::Unavailable(numeral.conflict()));
        }
        let lines = Vec::from_iter(records.iter().map(|record| record.lines));
        let answer = answer::meaning(&response, &lines, |body| endpoint.without_secrets(body));
        if let (Answer::Unavailable(words), Some(pause)) = (&answer, answer::pause(&response, self.clock.wall_ms())) {
            self.pause.replace(Some((Instant::now() + pause, words.clone())));
        }
        Ok(answer)
    }

    /// Fails at a message whose text would go beside a field of numbers. Release 0.7 took it for one, and queries would miss it.
    async fn check_numerals(
        &self,
        batch: &mut Batch<'_>,
        tickets: &[Ticket<'_>],
        records: &[Record],
    ) -> Result<(), Failure> {
        if records.iter().all(|record| record.numerals.is_empty()) {
            return Ok(());
        }
        let mut of_batch = HashSet::new();
        for (ticket, record) in tickets.iter().zip(records) {
            of_batch.extend(record.floats.iter().copied());
            for numeral in &record.numerals {
                let endpoint = self.endpoint().map_err(Failure::Unavailable)?;
                let has_floats = self.floats.include(numeral, &of_batch, &endpoint, self.settings.timeout).await;
                match has_floats.map_err(|error| self.fail(error))? {
                    Some(true) => return Err(batch.wait_at(ticket, format!("{} ({ticket})", numeral.1.conflict()))),
                    Some(false) => {}
                    None => batch.tally.warning = Some(NUMERALS_ARE_TEXTS),
                }
            }
        }
        Ok(())
    }
}

const NUMERALS_ARE_TEXTS: &str = "numbers in quotes are written as texts, and the server does not tell whether their fields have \
                                  numbers; if they are readings, write `NAME: double(json.NAME)` in to.http.fields";

impl Target for Http {
    const STORES_POSITIONS: bool = false;

    fn description(&self) -> String {
        self.settings.login.origin().unwrap_or_else(|| "the server of to.http.urlFile".to_owned())
    }

    async fn position(&self, partition: u16) -> Result<Option<Position>, Failure> {
        self.pause_end().map_err(Failure::Unavailable)?;
        self.reach().await.map_err(|error| self.fail(error))?;
        Ok(self.deliveries.position(partition))
    }

    async fn write(&self, batch: &mut Batch<'_>) -> Result<(), Failure> {
        let Settings { format, timeout, batch_size, .. } = &self.settings;
        let mut records = Vec::new();
        batch.messages_max = batch.messages_max.min(*batch_size);
        let tickets = batch.filter_map(|message| Ok(format.record(message)?.map(|record| records.push(record))))?;
        batch.tally.warning = records.iter().find_map(|record| record.warning);
        self.check_numerals(batch, &tickets, &records).await?;
        let bytes_of = &|index: usize| records[index].body.len();
        let bounds = Bounds { messages_max: *batch_size, bytes_max: HTTP_BODY_BYTES_MAX, bytes_of, timeout: *timeout };
        let send =
            async |indexes: &[usize]| self.send(&Vec::from_iter(indexes.iter().map(|index| &records[*index]))).await;
        self.deliveries.deliver(batch, &tickets, bounds, send).await.inspect_err(|_| _ = self.endpoint.take())?;
        self.floats.note_written(records.iter().flat_map(|record| &record.floats));
        Ok(())
    }

    async fn check(&self) -> Result<String, Failure> {
        self.reach().await.map_err(Failure::Unavailable)?;
        if let Format::LineProtocol(points) = &self.settings.format {
            let endpoint = self.endpoint().map_err(Failure::Unavailable)?;
            influxdb::check(points, &endpoint, self.settings.timeout).await.map_err(Failure::Unavailable)?;
        }
        Ok(format!(
            "{}: it takes connections; the path and the credentials need a request to be tested",
            self.description()
        ))
    }

    async fn preview(&self) -> impl Fn(&Message<'_>) -> Result<String, String> {
        let Settings { method, format, .. } = &self.settings;
        move |message: &Message<'_>| format.preview(method, message)
    }
}

#[cfg(test)]
mod tests;
