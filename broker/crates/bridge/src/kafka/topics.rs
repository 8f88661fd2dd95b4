//! Asks Kafka about its topics, and creates that of the positions.

use std::ffi::{CStr, CString, c_int};
use std::ptr;

use anyhow::{Context as _, Result, bail, ensure};
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, ResourceSpecifier, TopicReplication};
use rdkafka::bindings::{self as c, rd_kafka_AclOperation_t as Operation};
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::producer::Producer as _;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::Access;
use super::client::{Observer, Producer, code_of, serve};
use super::limits::{ANSWER_TIMEOUT, POLL_INTERVAL};

/// Small segments, since a starting bridge reads what is not compacted yet. Confluent Cloud allows none smaller, and no larger record.
const OF_POSITIONS: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.bytes", "52428800"), ("max.message.bytes", "8388608")];

const USUAL_REPLICAS: usize = 3;

const SILENCE: &str = "no broker answers; check `brokers`, `tls`, `sasl` and the addresses that Kafka advertises";

/// A client that only asks, for any number of threads. Its offsets include open transactions.
pub(super) struct Probe(Producer);

pub(super) struct Description {
    /// Empty if Kafka has no ids for topics.
    pub id: String,
    pub partitions: usize,
    /// Of its first partition.
    pub replicas: usize,
    /// `None` if Kafka does not tell.
    rights: Option<Vec<Operation>>,
}

/// An object of librdkafka, and the function that destroys it.
struct Owned<T>(*mut T, unsafe extern "C" fn(*mut T));

impl Probe {
    pub(super) fn new(access: &Access) -> Result<Probe> {
        let mut config = access.config()?;
        config.set("isolation.level", "read_uncommitted").set("allow.auto.create.topics", "false");
        Access::create(&config).map(Probe)
    }

    pub(super) fn observer(&self) -> &Observer {
        serve(&self.0);
        self.0.context()
    }

    /// Waits until Kafka answers, and returns its id for itself, which may be empty.
    pub(super) fn greet(&self) -> Result<String> {
        self.ask(None)?;
        Ok(self.0.client().fetch_cluster_id(POLL_INTERVAL).unwrap_or_default())
    }

    /// The replicas that the positions need: as many as the topic of the records has, and three if there are so many nodes.
    pub(super) fn replicas_for_positions(&self, records: Option<&str>) -> Result<usize> {
        let (answer, mut nodes) = (self.ask(None)?, 0);
        // SAFETY: the event is the result of DescribeCluster, and the call writes one number.
        unsafe {
            c::rd_kafka_DescribeCluster_result_nodes(c::rd_kafka_event_DescribeCluster_result(answer.0), &raw mut nodes)
        };
        let of_records =
            records.map(|topic| self.describe_existing(topic)).transpose()?.map_or(1, |topic| topic.replicas);
        Ok(of_records.max(nodes.clamp(1, USUAL_REPLICAS)))
    }

    /// The first offset of a partition, and its high watermark.
    pub(super) fn offsets(&self, topic: &str, partition: i32) -> Result<(i64, i64)> {
        let offsets = self.0.client().fetch_watermarks(topic, partition, ANSWER_TIMEOUT);
        offsets.map_err(|error| self.observer().explain(format!("the topic {topic}: {}", code_of(&error))))
    }

    /// `None`: there is no such topic.
    pub(super) fn describe(&self, topic: &str) -> Result<Option<Description>> {
        match description(&self.ask(Some(&CString::new(topic)?))?) {
            Ok(description) => Ok(Some(description)),
            Err(Code::UnknownTopicOrPartition) => Ok(None),
            Err(Code::TopicAuthorizationFailed) => bail!("the user has no right to the topic {topic}; grant it"),
            Err(code) => bail!("the topic {topic}: {code}"),
        }
    }

    /// The same for a topic that was just created, of which a broker may not know yet.
    pub(super) fn describe_soon(&self, topic: &str) -> Result<Option<Description>> {
        let began = Instant::now();
        loop {
            match self.describe(topic)? {
                None if began.elapsed() < ANSWER_TIMEOUT => std::thread::park_timeout(POLL_INTERVAL),
                description => return Ok(description),
            }
        }
    }

    /// The same for a topic that the bridge does not create.
    pub(super) fn describe_existing(&self, topic: &str) -> Result<Description> {
        self.describe(topic)?.with_context(|| missing(topic))
    }

    /// Asks about a topic, or else about the cluster. The crate `rdkafka` has no call that gives the id of a topic and the rights to it.
    fn ask(&self, topic: Option<&CStr>) -> Result<Owned<c::rd_kafka_event_t>> {
        let client = self.0.client().native_ptr();
        // SAFETY: the client outlives these objects, librdkafka copies the name and the options, and no error text is asked for.
        let queue = unsafe {
            let queue = Owned(c::rd_kafka_queue_new(client), c::rd_kafka_queue_destroy);
            let options = c::rd_kafka_AdminOptions_new(client, c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_ANY);
            let options = Owned(options, c::rd_kafka_AdminOptions_destroy);
            let timeout_ms = ANSWER_TIMEOUT.as_millis() as c_int;
            c::rd_kafka_AdminOptions_set_request_timeout(options.0, timeout_ms, ptr::null_mut(), 0);
            if let Some(name) = topic {
                let topics = c::rd_kafka_TopicCollection_of_topic_names([name.as_ptr()].as_mut_ptr(), 1);
                let topics = Owned(topics, c::rd_kafka_TopicCollection_destroy);
                c::rd_kafka_AdminOptions_set_include_authorized_operations(options.0, 1);
                c::rd_kafka_DescribeTopics(client, topics.0, options.0, queue.0);
            } else {
                c::rd_kafka_DescribeCluster(client, options.0, queue.0);
            }
            queue
        };
        // The request's own timeout ends this.
        while !self.observer().is_refused() {
            // SAFETY: the queue is alive.
            let event = unsafe { c::rd_kafka_queue_poll(queue.0, POLL_INTERVAL.as_millis() as c_int) };
            if !event.is_null() {
                let answer = Owned(event, c::rd_kafka_event_destroy);
                // SAFETY: the event is alive.
                return match Code::from(unsafe { c::rd_kafka_event_error(answer.0) }) {
                    Code::NoError => Ok(answer),
                    Code::OperationTimedOut | Code::BrokerTransportFailure => Err(self.observer().explain(SILENCE)),
                    code => Err(self.observer().explain(code)),
                };
            }
        }
        Err(self.observer().explain(SILENCE))
    }
}

pub(super) fn missing(topic: &str) -> String {
    format!("the topic {topic} does not exist; create it")
}

/// Reads the answer to DescribeTopics for one topic.
fn description(answer: &Owned<c::rd_kafka_event_t>) -> Result<Description, Code> {
    // SAFETY: the event owns all that is read here, and is the result of that request. Each list has the length that comes with it.
    unsafe {
        let mut count = 0;
        let result = c::rd_kafka_event_DescribeTopics_result(answer.0);
        let topics = c::rd_kafka_DescribeTopics_result_topics(result, &raw mut count);
        if count != 1 {
            return Err(Code::BadMessage);
        }
        let error = c::rd_kafka_TopicDescription_error(*topics);
        if !error.is_null() {
            return Err(c::rd_kafka_error_code(error).into());
        }
        let id = c::rd_kafka_TopicDescription_topic_id(*topics);
        let id = match (c::rd_kafka_Uuid_most_significant_bits(id), c::rd_kafka_Uuid_least_significant_bits(id)) {
            (0, 0) => String::new(),
            (high, low) => format!("{high:016x}{low:016x}"),
        };
        let rights = c::rd_kafka_TopicDescription_authorized_operations(*topics, &raw mut count);
        let rights = (!rights.is_null() && count > 0).then(|| std::slice::from_raw_parts(rights, count).to_vec());
        let (partitions, mut replicas) = (c::rd_kafka_TopicDescription_partitions(*topics, &raw mut count), 0);
        if count > 0 {
            c::rd_kafka_TopicPartitionInfo_replicas(*partitions, &raw mut replicas);
        }
        Ok(Description { id, partitions: count, replicas, rights })
    }
}

impl Description {
    pub(super) fn check_read(&self, topic: &str) -> Result<()> {
        self.check(Operation::RD_KAFKA_ACL_OPERATION_READ, "Read", topic)
    }

    pub(super) fn check_write(&self, topic: &str) -> Result<()> {
        self.check(Operation::RD_KAFKA_ACL_OPERATION_WRITE, "Write", topic)
    }

    fn check(&self, operation: Operation, name: &str, topic: &str) -> Result<()> {
        let is_allowed = self.rights.as_ref().is_none_or(|rights| rights.contains(&operation));
        ensure!(is_allowed, "the user lacks the right {name} on the topic {topic}; grant it");
        Ok(())
    }
}

/// Creates the topic of the positions, or only asks whether that would succeed.
pub(super) fn create_positions(access: &Access, topic: &str, replicas: usize, only_asks: bool) -> Result<()> {
    let admin: AdminClient<Observer> = Access::create(&access.config()?)?;
    let options = admin_options().operation_timeout(Some(ANSWER_TIMEOUT / 2)).validate_only(only_asks);
    let new =
        NewTopic { config: OF_POSITIONS.into(), ..NewTopic::new(topic, 1, TopicReplication::Fixed(replicas as i32)) };
    let code = match Handle::current().block_on(admin.create_topics([&new], &options)).map(|mut all| all.pop()) {
        Ok(Some(Ok(_) | Err((_, Code::TopicAlreadyExists))) | None) => return Ok(()),
        Ok(Some(Err((_, code)))) => code,
        Err(error) => code_of(&error),
    };
    bail!(
        "the topic {topic} cannot be created: {code}; create it with one partition, {replicas} replicas and cleanup.policy=compact"
    )
}

/// Retention would delete the position of a partition that has been quiet.
pub(super) fn check_compacted(access: &Access, topic: &str) -> Result<()> {
    let policy = cleanup_policy(access, topic)?;
    ensure!(
        policy == "compact",
        "the topic {topic} has cleanup.policy={policy}, so Kafka would delete positions; set it to compact, \
         or name another positionsTopic"
    );
    Ok(())
}

pub(super) fn cleanup_policy(access: &Access, topic: &str) -> Result<String> {
    let admin: AdminClient<Observer> = Access::create(&access.config()?)?;
    let answer =
        Handle::current().block_on(admin.describe_configs([&ResourceSpecifier::Topic(topic)], &admin_options()));
    let settings = answer.with_context(|| format!("reading the settings of the topic {topic}"))?.pop();
    let policy = settings.and_then(|settings| settings.ok()?.get("cleanup.policy")?.value.clone());
    policy.with_context(|| {
        format!("Kafka does not tell whether the topic {topic} is compacted; grant the right DescribeConfigs on it")
    })
}

fn admin_options() -> AdminOptions {
    AdminOptions::new().request_timeout(Some(ANSWER_TIMEOUT))
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: the object is not null, nobody else has it, and the function is the one for its type.
        unsafe { self.1(self.0) }
    }
}
