//! Makes the clients of librdkafka, and collects what they report on the side. A client keeps its credentials, so one that has failed
//! is replaced.

use std::fmt::Display;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Result, anyhow};
use mqtt_runtime::mutex::lock;
use rdkafka::config::{FromClientConfigAndContext, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::producer::{BaseProducer, DeliveryResult, Producer as _, ProducerContext};
use rdkafka::{ClientConfig, ClientContext, Message as _};

use super::Access;
use super::limits::{ARENAS_MAX, FETCH_BYTES_MAX};

pub(super) type Producer = BaseProducer<Observer>;
pub(super) type Consumer = BaseConsumer<Observer>;

/// What a client has reported.
pub(super) struct Observer {
    password: Option<String>,
    pub deliveries: Mutex<Vec<Delivery>>,
    trouble: Mutex<Trouble>,
}

/// What has become of a record.
pub(super) struct Delivery {
    pub index: usize,
    pub partition: i32,
    /// Its offset.
    pub outcome: Result<i64, Code>,
}

#[derive(Default)]
struct Trouble {
    last: Option<String>,
    was_down: bool,
    is_refused: bool,
}

impl Access {
    /// Where these topics are, for people.
    pub(super) fn url(&self, topics: &str) -> String {
        format!("kafka://{}/{topics}", self.brokers.split(',').next().unwrap_or_default())
    }

    /// The settings of a consumer that commits nothing by itself, skips nothing, and keeps little in memory.
    pub(super) fn consumer_config(&self, group: &str) -> Result<ClientConfig> {
        let mut config = self.config()?;
        config.set("group.id", group).set("enable.auto.commit", "false").set("auto.offset.reset", "error");
        config.set("fetch.max.bytes", FETCH_BYTES_MAX.to_string()).set("fetch.queue.backoff.ms", "10");
        config.set("queued.max.messages.kbytes", (FETCH_BYTES_MAX >> 10).to_string());
        config.set("queued.min.messages", "10000");
        Ok(config)
    }

    /// The settings of every client, with the password as it is now.
    pub(super) fn config(&self) -> Result<ClientConfig> {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.brokers).set("client.id", "mqtt-bridge");
        config.set("allow.auto.create.topics", "false").set("enable.metrics.push", "false");
        config.set("socket.keepalive.enable", "true").set("reconnect.backoff.max.ms", "2000");
        let transport = if self.has_tls { "ssl" } else { "plaintext" };
        config.set("security.protocol", transport);
        if self.has_tls {
            // The OpenSSL inside the program does not know where the system has its authorities.
            config.set("ssl.ca.location", self.files.ca_file.as_deref().map_or("probe".into(), Path::to_string_lossy));
        }
        if let Some((cert_file, key_file)) = &self.files.client {
            config.set("ssl.certificate.location", cert_file.to_string_lossy());
            config.set("ssl.key.location", key_file.to_string_lossy());
        }
        if let Some(login) = &self.login {
            config.set("security.protocol", format!("sasl_{transport}")).set("sasl.mechanism", login.mechanism);
            config.set("sasl.username", &login.user).set("sasl.password", login.password.read()?);
        }
        config.extend(self.options.clone());
        Ok(config)
    }

    pub(super) fn create<C: FromClientConfigAndContext<Observer>>(config: &ClientConfig) -> Result<C> {
        // librdkafka uses the allocator of the C library, where each of its many threads would keep the freed memory of a batch.
        mqtt_platform::limit_malloc_arenas(ARENAS_MAX);
        let password = config.get("sasl.password").filter(|password| !password.is_empty()).map(str::to_owned);
        let observer = Observer { password, deliveries: Mutex::default(), trouble: Mutex::default() };
        config.create_with_context(observer).map_err(|error| match error {
            KafkaError::ClientConfig(_, why, name, _) => anyhow!("the option {name} is wrong: {why}"),
            KafkaError::ClientCreation(why) => anyhow!("{why}; check the options, caFile, certFile and keyFile"),
            other => other.into(),
        })
    }
}

/// Does work that calls librdkafka on another thread than the event loop.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

/// Sets a property unless the user has.
pub(super) fn set_default(config: &mut ClientConfig, name: &str, value: impl Display) {
    if config.get(name).is_none() {
        config.set(name, value.to_string());
    }
}

/// Hands all that a producer has to report to its observer.
pub(super) fn serve(producer: &Producer) {
    loop {
        let before = producer.in_flight_count();
        producer.poll(Duration::ZERO);
        if producer.in_flight_count() >= before {
            return;
        }
    }
}

/// The error's code, also for the requests of an administrator.
pub(super) fn code_of(error: &KafkaError) -> Code {
    match error {
        KafkaError::AdminOp(code) => *code,
        other => other.rdkafka_error_code().unwrap_or(Code::Fail),
    }
}

impl Observer {
    /// Whether no broker could be reached at some time. Kafka may have been restored then.
    pub(super) fn was_down(&self) -> bool {
        lock(&self.trouble).was_down
    }

    /// Whether Kafka has refused the password, or one side the other's certificate.
    pub(super) fn is_refused(&self) -> bool {
        lock(&self.trouble).is_refused
    }

    /// The first attempt to connect may fail, as to a name with two addresses.
    pub(super) fn forget_trouble(&self) {
        *lock(&self.trouble) = Trouble::default();
    }

    /// A request only times out if the connection fails, so the connection's error is added.
    pub(super) fn explain(&self, what: impl Display) -> anyhow::Error {
        let what = self.without_password(&what.to_string());
        match &*lock(&self.trouble) {
            Trouble { last: Some(last), is_refused: true, .. } => anyhow!("the login has failed: {last}"),
            Trouble { last: Some(last), .. } => anyhow!("{what}: {last}"),
            Trouble { last: None, .. } => anyhow!(what),
        }
    }

    /// A server may quote what it was sent.
    fn without_password(&self, text: &str) -> String {
        self.password.as_ref().map_or_else(|| text.to_owned(), |password| text.replace(password, "***"))
    }
}

impl ClientContext for Observer {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, line: &str) {
        tracing::debug!(facility, "librdkafka: {}", self.without_password(line));
    }

    fn error(&self, error: KafkaError, reason: &str) {
        // Without its durations and counts, an error that lasts stays the same.
        let reason = self.without_password(reason.split(" (after ").next().unwrap_or(reason));
        tracing::debug!("librdkafka: {reason}");
        let mut trouble = lock(&self.trouble);
        match code_of(&error) {
            Code::AllBrokersDown => trouble.was_down = true,
            Code::Authentication | Code::SSL => (trouble.last, trouble.is_refused) = (Some(reason), true),
            // In TLS 1.3, Kafka refuses the bridge's certificate after the handshake.
            _ if reason.contains("SSL alert number") => (trouble.last, trouble.is_refused) = (Some(reason), true),
            _ if trouble.is_refused => {}
            _ => trouble.last = Some(reason),
        }
    }
}

impl ProducerContext for Observer {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, index: usize) {
        let (outcome, record) = match result {
            Ok(record) => (Ok(record.offset()), record),
            Err((error, record)) => (Err(code_of(error)), record),
        };
        lock(&self.deliveries).push(Delivery { index, partition: record.partition(), outcome });
    }
}

impl ConsumerContext for Observer {}
